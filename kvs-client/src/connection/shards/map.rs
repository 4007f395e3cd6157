//! Asks a server about the shards of its store, and opens a session with one of them.

use kvs_protocol::shards::Status;
use kvs_protocol::{Answer, Verb};
use serde_json::Value;

use crate::connection::session::{Session, Target};
use crate::error::Error;
use crate::escape;

/// The section of `info` with the shards.
const SECTION: &str = "shards";

/// Reads what a server reports about shards; `None` if its store has none.
pub(crate) async fn status(session: &mut Session) -> Result<Option<Status>, Error> {
    let Answer::Info(mut info) = session.call(Verb::Info { section: Some(SECTION.to_owned()) }).await? else {
        return Ok(None);
    };
    let fields = info.sections.remove(SECTION).unwrap_or_default();
    if fields.is_empty() {
        return Ok(None);
    }
    serde_json::from_value(Value::from_iter(fields)).map(Some).map_err(|_| session.unexpected("info"))
}

/// Like [`status`], for a session at the address of shard `number`. Fails if another shard is there.
pub(crate) async fn status_of(session: &mut Session, number: u32) -> Result<Status, Error> {
    let causes = match status(session).await? {
        Some(status) if status.number == number => return Ok(status),
        Some(status) => format!("it is in shard {}, not in shard {number}; check shards.groups", status.number),
        None => format!("it has no shards, but should be shard {number}; check shards.groups"),
    };
    Err(Error::NotReady { place: session.place(), causes })
}

/// A session with shard `number`, with the TLS options, token, database and time limit of `session`. It connects on
/// demand, and its requests about all keys name that shard. `status` must come from `session`.
///
/// The shard of `session` keeps the address that the user gave. Another shard is reached at its address in the map, or,
/// for a KvsStore, through a forwarded port of its own pods.
pub(crate) fn session_of(session: &Session, status: &Status, number: u32) -> Result<Session, Error> {
    let target = match session.target() {
        own if number == status.number => own.clone(),
        Target::Store(store) => Target::Store(Box::new(store.sibling(status.number, number))),
        Target::Address { options, .. } => {
            let shard = status.map.as_ref().and_then(|map| map.shard(number));
            let text = shard.map_or("", |shard| &shard.address);
            let address = text.parse().map_err(|_| Error::NotReady {
                place: session.target_name(),
                causes: format!("'{}' is not an address for shard {number}; check shards.groups", escape::line(text)),
            })?;
            Target::Address { address, options: options.clone() }
        }
    };
    Ok(session.with_shard(target, number))
}
