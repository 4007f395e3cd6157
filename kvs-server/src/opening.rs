//! Opens the store on a separate thread, so that the server can react to signals while it loads a large log.
//! Creates or updates `identity.json` in the data directory. With replication, starts the Raft member, which listens
//! for the other members. Without replication, deletes the keys that record a Raft membership, which a restored backup
//! may contain.
//!
//! Invariant: a server that is asked to stop before its store is open stops at once. This is safe, because the server
//! has acknowledged no write, and the next start recovers from an interrupted open.

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use kvs_commands::{Channels, Scripts};
use kvs_engine::{Backend, KvStore, Options};
use kvs_protocol::events::{Event, EventKind, RecentEvents};
use kvs_protocol::group_view::GroupView;
use kvs_protocol::names::EngineName;
use kvs_protocol::status;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::data_dir::identity::Identity;
use crate::data_dir::last_failure::LastFailure;
use crate::data_dir::{DataDir, restored};
use crate::error::ServerError;
use crate::handler::group_log::ReadLog;
use crate::settings::{ReplicationSettings, Settings, cache};
use crate::shards;
use crate::stop::{Stop, Urgency};

/// Information about how the store was opened. `Server::serve` receives an already open engine, and uses the defaults.
#[derive(Default)]
pub(crate) struct Opened {
    pub(crate) identity: Option<Identity>,
    /// The time that it took to open the store.
    pub(crate) took: Duration,
    /// The Unix time, in seconds, at which an earlier server process exited after a storage failure; 0 if none did.
    pub(crate) last_failure_s: u64,
    pub(crate) replication: Option<ReplicationSource>,
    pub(crate) read_log: Option<ReadLog>,
    pub(crate) shard: Option<Arc<shards::Member>>,
    /// The scripts of this server's clients, and those that other members have sent.
    pub(crate) scripts: Arc<Scripts>,
    /// The subscriptions of this server's clients. A leader also counts them for the requests of other members.
    pub(crate) channels: Arc<Channels>,
    /// The events that only this server has a record of.
    pub(crate) events: Arc<RecentEvents>,
    group_events: Option<GroupEvents>,
    group_view: Option<Arc<dyn Fn() -> GroupView + Send + Sync>>,
    received_store_id: Option<ReceivedStoreId>,
}

/// Returns the events that all members of a group have.
type GroupEvents = Box<dyn Fn() -> Vec<Event> + Send + Sync>;

/// Returns the store id of the last snapshot that a member has received.
type ReceivedStoreId = Arc<dyn Fn() -> Option<String> + Send + Sync>;

impl Opened {
    /// For an engine that is already open.
    pub(crate) fn with_scripts(scripts: Arc<Scripts>) -> Self {
        Self { scripts, ..Self::default() }
    }

    /// The events of this server and of its group, oldest first.
    pub(crate) fn all_events(&self) -> Vec<Event> {
        let mut events = self.events.all();
        if let Some(group_events) = &self.group_events {
            events.extend(group_events());
        }
        events.sort_by_key(|event| event.at_ms);
        events
    }

    /// Returns a function for the current store id. A member that has received a snapshot uses the id of the snapshot.
    pub(crate) fn store_id(&self) -> impl Fn() -> Option<String> + Send + Sync + use<> {
        let own = self.identity.as_ref().map(|identity| identity.store_id.clone());
        let received = self.received_store_id.clone();
        move || received.as_ref().and_then(|received| received()).or_else(|| own.clone())
    }

    /// Returns a function for the current view of this server's group.
    pub(crate) fn group_view(&self) -> impl Fn() -> GroupView + Send + Sync + use<> {
        let view = self.group_view.clone();
        move || view.as_ref().map_or_else(GroupView::of_single_server, |view| view())
    }

    /// Returns a function for the replication state, as in `/status`. Its result is `None` without replication.
    pub(crate) fn replication_status(&self) -> impl Fn() -> Option<status::Replication> + Send + Sync + use<> {
        let replication = self.replication.clone();
        move || replication.as_ref().map(|replication| replication().status)
    }
}

/// Returns the current state of a member of a replicated store.
pub(crate) type ReplicationSource = Arc<dyn Fn() -> Replication + Send + Sync>;

/// The replication state, as this member reports it.
pub(crate) struct Replication {
    pub(crate) status: status::Replication,
    /// The index and the time of the last applied entry that may have changed a key.
    pub(crate) last_change: Option<(u64, u64)>,
    /// The addresses of the members that have announced their shutdown in the last seconds.
    pub(crate) stopping_members: Vec<String>,
}

/// Opens the store, and creates or updates `identity.json` in the data directory.
pub(crate) fn open(
    data_dir: &DataDir,
    settings: &Settings,
    options: Options,
) -> Result<(Arc<dyn Backend>, Opened), ServerError> {
    let (path, began) = (&data_dir.path, Instant::now());
    let mut opened = Opened::with_scripts(settings.scripts());
    let store: Arc<dyn Backend> = match (data_dir.engine, &settings.replication) {
        (EngineName::Sled, _) if settings.cache.is_some() => {
            return Err(ServerError::Configuration(cache::NEEDS_KVS.to_owned()));
        }
        (EngineName::Sled, _) => open_sled(path, options)?,
        (EngineName::Kvs, Some(group)) => open_member(data_dir, options, group, settings, &mut opened)?,
        (EngineName::Kvs, None) => {
            let store = KvStore::open_with(path, options)?;
            shards::leave(&store, path)?;
            store.leave_group()?;
            Arc::new(store)
        }
    };
    opened.took = began.elapsed();
    opened.last_failure_s = LastFailure::read(path).map_or(0, |failure| {
        tracing::warn!(at_s = failure.at_s, error = failure.cause, "the engine of an earlier server failed");
        failure.at_s
    });
    // Writing the identity is safe here, because the open engine holds the lock on the directory.
    opened.identity = Some(Identity::establish(path, data_dir.engine, settings.store.as_deref())?);
    restored::record_opened(path);
    // A group has its restore in its id.
    if settings.replication.is_none()
        && let Some(at_ms) = restored::first_opened_ms(path)
    {
        opened.events.record(at_ms, EventKind::Restore { keys: None });
    }
    if let Some(classes) = &settings.notify_keyspace_events {
        opened.channels.configure_notifications(classes);
    }
    crate::data_dir::notifications::keep(path, &opened.channels);
    Ok((store, opened))
}

/// Opens a store with the sled engine.
#[cfg(feature = "sled")]
pub(crate) fn open_sled(path: &Path, options: Options) -> Result<Arc<dyn Backend>, ServerError> {
    Ok(Arc::new(kvs_engine::SledEngine::open_with(path, options)?))
}

#[cfg(not(feature = "sled"))]
pub(crate) fn open_sled(_path: &Path, _options: Options) -> Result<Arc<dyn Backend>, ServerError> {
    Err(ServerError::Configuration("this server was built without the sled engine; use --engine kvs".into()))
}

/// Opens a member of a replicated store, and adds the access to its group to `opened`.
#[cfg(feature = "replication")]
fn open_member(
    data_dir: &DataDir,
    options: Options,
    settings: &ReplicationSettings,
    server: &Settings,
    opened: &mut Opened,
) -> Result<Arc<dyn Backend>, ServerError> {
    let scripts = Arc::clone(&opened.scripts);
    let channels = Arc::clone(&opened.channels);
    let ReplicationSettings { members, own, is_founded, domain, .. } = settings.clone();
    let setting = is_founded.then(|| "recreate the KvsStore, or remove the setting replication.founded".to_owned());
    let record = crate::data_dir::known::reset_step_of_member(data_dir, members.first() == Some(&own))?;
    let reset_steps = record.map(|step| format!("{step} on {own}")).into_iter().chain(setting).collect();
    let (secrets, checks_clients) = (settings.secrets()?, server.needs_authentication());
    let group = kvs_raft::Group { members, own, secrets, checks_clients, reset_steps };
    let round_trip = Duration::from_millis(settings.round_trip_ms.unwrap_or(crate::settings::DEFAULT_ROUND_TRIP_MS));
    let unexpiring = options.cache.as_ref().map(|cache| cache.unexpiring.clone()).unwrap_or_default();
    let programs = Arc::new(crate::forwarded::Forwarded { scripts, channels, unexpiring });
    let shard = shards::for_replication(server.shards.as_ref(), &group.secrets)?;
    let path = &data_dir.path;
    // Otherwise the data would count as that of a single server that grows, which does not wait for a majority.
    if !data_dir.is_member() && restored::is_unopened(path) {
        kvs_raft::found_at_next_start(path)
            .map_err(|error| ServerError::io(format!("cannot write into {}", path.display()), error))?;
    }
    let member = kvs_raft::ReplicatedStore::open_shard(path, options, group, round_trip, domain, programs, shard)?;
    opened.channels.join(member.link());
    member.set_client_address(server.addr);
    if settings.archived == Some(true) {
        member.expect_archive();
    }
    let (store, reloaded, read) = (Arc::new(member.clone()), member.clone(), member.clone());
    let name = server.store.clone().or_else(|| Identity::read(path).ok()??.store);
    let read_log: ReadLog = Arc::new(move |after, send| {
        Ok(kvs_protocol::archive::Page { store: name.clone(), ..read.read_log(after, send)? })
    });
    let reload =
        Box::new(move |config: &kvs_protocol::config::ShardsConfig| reloaded.want_shards(shards::wanted(Some(config))));
    let shard = shards::Member { status: member.shard_status(), reload };
    let observed = member.clone();
    opened.group_events = Some(Box::new(move || observed.events()));
    let viewed = member.clone();
    opened.group_view = Some(Arc::new(move || viewed.view()));
    let receiver = member.clone();
    opened.received_store_id = Some(Arc::new(move || {
        let identity: Identity = serde_json::from_slice(&receiver.received_identity()?).ok()?;
        Some(identity.store_id)
    }));
    let source = move || {
        // In this order, `last_change` includes all writes of the stopping members.
        let stopping_members = member.stopping_members();
        let last_change = member.last_change();
        Replication { status: member.report(), last_change, stopping_members }
    };
    opened.replication = Some(Arc::new(source));
    opened.read_log = Some(read_log);
    opened.shard = Some(Arc::new(shard));
    Ok(store)
}

#[cfg(not(feature = "replication"))]
fn open_member(
    _data_dir: &DataDir,
    _options: Options,
    _settings: &ReplicationSettings,
    _: &Settings,
    _: &mut Opened,
) -> Result<Arc<dyn Backend>, ServerError> {
    Err(ServerError::Configuration("this server was built without replication; leave out its settings".into()))
}

/// Runs `open` on a separate thread. Returns `None` if the server is asked to stop first. In that case the thread keeps
/// running, and the caller must exit the process without joining it.
pub(crate) fn unless_stopped<T: Send + 'static>(
    runtime: &Runtime,
    stop: &Stop,
    open: impl FnOnce() -> Result<T, ServerError> + Send + 'static,
) -> Result<Option<T>, ServerError> {
    let (sender, opened) = oneshot::channel();
    thread::Builder::new()
        .name("kvs-open".to_owned())
        // The receiver is dropped if the server was asked to stop.
        .spawn(move || drop(sender.send(open())))
        .map_err(|source| ServerError::io("cannot start the thread that opens the store", source))?;
    runtime.block_on(async {
        tokio::select! {
            biased;
            opened = opened => opened.expect("the thread that opens the store does not panic").map(Some),
            () = stop.requested(Urgency::Drain) => Ok(None),
        }
    })
}
