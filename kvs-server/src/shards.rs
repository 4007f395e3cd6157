//! Connects the shard of a member to the rest of the server: its settings go down to the replication, and its state
//! goes up to the commands and to the waiting clients.

use std::path::Path;
use std::sync::Arc;

use kvs_commands::Shards;
use kvs_engine::moving::SHARD_KEY;
use kvs_engine::{Error, KvStore, KvsEngine as _};
use kvs_protocol::config::ShardsConfig;
use kvs_protocol::shards::{Slots, Status, split_address};
use serde_json::Value;
use tokio::sync::watch;

#[cfg(feature = "replication")]
use crate::error::ServerError;
use crate::settings::Settings;
use crate::settings::shards::{groups, is_enabled};
use crate::shared::Shared;

/// Applies reloaded settings.
type Reload = Box<dyn Fn(&ShardsConfig) + Send + Sync>;

/// The shard of a member.
pub(crate) struct Member {
    pub(crate) status: watch::Receiver<Status>,
    pub(crate) reload: Reload,
}

/// What the commands know about shards; `None` for a server that has nothing to do with them. A shard whose settings
/// have disappeared stays a shard, so that no client takes it for the whole store.
pub(crate) fn for_commands(settings: &Settings, member: Option<&Member>) -> Option<Arc<Shards>> {
    let config = settings.shards.clone().unwrap_or_default();
    let listed = groups(&config).ok().and_then(|groups| groups.into_iter().nth(config.number.unwrap_or(0) as usize));
    let address = listed.map(|shard| shard.address).or_else(|| config.address.clone());
    let shards = Shards::new(settings.store.as_deref().unwrap_or_default(), address.and_then(|it| split_address(&it)));
    member.into_iter().for_each(|member| shards.update(member.status.borrow().clone()));
    (is_enabled(&config) || shards.is_split()).then(|| Arc::new(shards))
}

/// Passes each new state to the commands. Blocked clients and subscribers of slots that have left get redirected.
pub(crate) async fn follow(shared: Arc<Shared>, mut statuses: watch::Receiver<Status>) {
    let Some(shards) = shared.handler.server_info().shards.clone() else { return };
    let mut before = None;
    loop {
        let status = statuses.borrow_and_update().clone();
        let now = Some((status.slots.clone(), status.step));
        shards.update(status);
        if std::mem::replace(&mut before, now) != before {
            shared.handler.waiting().waiters.wake_all();
            shared.handler.waiting().channels.invalidate_all();
            shared.resp_clients.end_foreign_subscriptions();
        }
        if statuses.changed().await.is_err() {
            return;
        }
    }
}

/// Prepares the store in `directory` for a server without replication: removes the record of its shard.
///
/// # Errors
/// [`Error::WrongFolder`] unless the shard has all slots and no part in a move, and the errors of the store.
pub(crate) fn leave(store: &KvStore, directory: &Path) -> kvs_engine::Result<()> {
    let Some(text) = store.get(SHARD_KEY)? else { return Ok(()) };
    let record: Value = serde_json::from_slice(&text).unwrap_or_default();
    if record["slots"] == Slots::all().to_string() && record["step"].is_null() {
        return store.remove(SHARD_KEY);
    }
    let number = &record["number"];
    let reason = format!("holds only shard {number} of a store; start it with replication.members and shards.number");
    Err(Error::WrongFolder { folder: directory.to_owned(), reason })
}

/// The settings for the replication, with the secrets from their file.
///
/// # Errors
/// [`ServerError::Configuration`] if the secrets can't be read, or if the members use one of them too.
#[cfg(feature = "replication")]
pub(crate) fn for_replication(
    config: Option<&ShardsConfig>,
    member_secrets: &[Vec<u8>],
) -> Result<kvs_raft::ShardSettings, ServerError> {
    let path = config.and_then(|config| config.secret_file.as_ref());
    let secrets = crate::settings::replication::read_secrets("shards-secret-file", path)?;
    if secrets.iter().any(|secret| member_secrets.contains(secret)) {
        let cause = "shards-secret-file has a secret of replication-secret-file; generate another one for the shards";
        return Err(ServerError::Configuration(cause.to_owned()));
    }
    Ok(kvs_raft::ShardSettings {
        number: config.and_then(|it| it.number).unwrap_or(0),
        secrets,
        wanted: wanted(config),
    })
}

/// The shards that checked settings ask for.
#[cfg(feature = "replication")]
pub(crate) fn wanted(config: Option<&ShardsConfig>) -> Option<kvs_raft::Wanted> {
    Some(kvs_raft::Wanted { count: config?.count?, shards: groups(config?).ok()? })
}
