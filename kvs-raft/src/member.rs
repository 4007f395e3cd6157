//! Opens the store, the log and the listener of a member, before the member joins its group. Opening creates missing
//! directories, and carries out a pending `recover`. It contacts the other members, and may delete the store and the log
//! if they can't be trusted (see `rebuild.rs`).
//!
//! Invariant: a member without a stored Raft vote belongs to no group, and deletes its log at startup. Leaving a group
//! therefore takes only one atomic write, which removes the vote from `member.json`.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join;
use kvs_engine::cache::{Cache, Evict, ReplicateEviction};
use kvs_engine::collection::Trim;
use kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES;
use kvs_engine::log::{FramedLog, LogOptions};
use kvs_engine::storage::RealStorage;
use kvs_engine::{Completion, Error, KvStore, Observer, Operation, Options, Outcome, Result, SyncPolicy, Work};
use tokio::sync::Notify;

use crate::base::platform::{Listener, may_queue};
use crate::base::ticker::Ticker;
use crate::base::timing::Timing;
use crate::group::rebuild::{self, Inspection};
use crate::group::recover::{self, leave_if_requested};
use crate::ownership::{Ownership, ShardSettings};
use crate::peers::followers::Followers;
use crate::peers::liveness::Liveness;
use crate::peers::local_member::LocalMember;
use crate::peers::network::Network;
use crate::peers::secure::Security;
use crate::requests::frontend::Frontend;
use crate::requests::pending::Origin;
use crate::requests::queue::Queue;
use crate::storage::local_state::{DIRECTORY, LOG_DIRECTORY, LocalState, Metadata};
use crate::storage::source;
use crate::storage::store::CurrentStore;

/// The replication settings: the members of the group, and how they authenticate each other.
#[derive(Clone, PartialEq, Eq)]
pub struct Group {
    /// The addresses at which the members reach each other.
    pub members: Vec<String>,
    /// The address of this member.
    pub own: String,
    /// The secrets that authenticate the members, of at least 32 bytes each. A member proves its own identity with the
    /// first secret, and accepts any of the secrets from other members. Without a secret, every client that can reach
    /// the addresses can change the data.
    pub secrets: Vec<Vec<u8>>,
    /// Whether the member's clients must authenticate. If so, it adds no member without `secrets`.
    pub checks_clients: bool,
    /// If the group is known to have had data: what a user must do to start empty. If any member has a step and all
    /// are empty, the first member in `members` reports an error instead of creating an empty store.
    pub reset_steps: Vec<String>,
}

/// The open files and the listener of a member that has not yet joined its group.
pub(crate) struct Member {
    pub(crate) frontend: Arc<Frontend>,
    pub(crate) own: Arc<LocalMember>,
    pub(crate) network: Arc<Network>,
    pub(crate) listener: Listener,
}

impl Member {
    /// Opens the member's files. Deletes data that can't be trusted, if the other members can replace it.
    ///
    /// # Errors
    /// As [`KvStore::open_with`], and I/O errors if another member is too old, the address
    /// can't be used, or the data can't be trusted.
    pub(crate) async fn open(
        directory: &Path,
        options: &Options,
        group: Group,
        timing: Timing,
        domain: Option<String>,
        shard: ShardSettings,
    ) -> Result<Self> {
        let Group { members, own: address, secrets, checks_clients, reset_steps } = group;
        let raft = directory.join(DIRECTORY);
        let security = Security::new(&secrets, &shard.secrets).map_err(failed("securing", &raft))?;
        let ownership = Arc::new(Ownership::new(shard.number, shard.wanted));
        let (clock, liveness, metrics) = (options.clock.clone(), Liveness::new(timing), OnceLock::new());
        let own = Arc::new(LocalMember {
            address,
            security,
            checks_clients,
            members,
            reset_steps,
            domain,
            timing,
            clock,
            liveness,
            ticker: Ticker::new(),
            followers: Followers::default(),
            metrics,
            client_address: OnceLock::new(),
            subscriptions_changed: Notify::new(),
        });
        let network = Network::open(&own);
        let options = &with_volumes_of(&network, options.clone());
        // Ask before listening. Otherwise members that start together would wait for each other's responses.
        let ask_leader = async { if raft.exists() { rebuild::ask_leader(&network).await } else { None } };
        let (levels, lead) = join(network.check_levels(), ask_leader).await;
        levels.map_err(|refusal| Error::io("joining the group", io::Error::other(refusal)))?;
        let listener = Listener::bind(&own.address).await;
        let listener = listener
            .map_err(|error| Error::io(format!("listening on {} for the other members", own.address), error))?;
        RealStorage::create(directory).and_then(|_| RealStorage::create(&raft)).map_err(failed("creating", &raft))?;

        let (local, damage) =
            read_metadata(directory, own.members == [own.address.as_str()]).map_err(failed("opening", &raft))?;
        let inspection = Inspection { data: directory, own: &own, network: &network, local: &local };
        let kept = match damage {
            Some(damage) => inspection.discard_without_metadata(&damage, options).await.map(|()| None)?,
            None => inspection.keep_or_discard(open_files(directory, options, &local, &ownership).await, lead).await?,
        };
        let frontend = match kept {
            Some(frontend) => frontend,
            None => open_files(directory, options, &local, &ownership).await?,
        };
        local.find_data_aside();
        Ok(Self { frontend: Arc::new(frontend), own, network, listener })
    }
}

/// Reads `member.json`. If it is damaged, returns the state of a new member, and the damage.
fn read_metadata(data: &Path, is_alone: bool) -> io::Result<(Arc<LocalState>, Option<io::Error>)> {
    let state = |metadata| {
        let mut local = LocalState::new(data.join(DIRECTORY), metadata);
        local.is_alone = is_alone;
        Arc::new(local)
    };
    match Metadata::read(&data.join(DIRECTORY)) {
        Ok(metadata) => Ok((state(metadata), None)),
        Err(error) if error.kind() != io::ErrorKind::InvalidData => Err(error),
        Err(_) if recover::is_requested(data) => {
            let local = state(None);
            recover::replace_metadata(data, &local).map(|()| (local, None))
        }
        Err(damage) => Ok((state(None), Some(damage))),
    }
}

/// Opens the store and the log. Deletes the log if the member belongs to no group.
async fn open_files(
    directory: &Path,
    options: &Options,
    local: &Arc<LocalState>,
    ownership: &Arc<Ownership>,
) -> Result<Frontend> {
    let raft = directory.join(DIRECTORY);
    let queue = Arc::new(Queue::default());
    let store_options = store_options(options, &queue, ownership, local);
    let store =
        Arc::new(CurrentStore::open(directory, &raft, store_options, Arc::clone(local), Arc::clone(ownership))?);
    // The open store holds the lock of the directory, so no other server uses the file.
    local.change(|_| ()).map_err(failed("opening", &raft))?;
    let log_directory = raft.join(LOG_DIRECTORY);
    let open_log = || FramedLog::open(&log_directory, log_options(options));
    // The log is created before the first vote. Opening it would hide its loss.
    if local.metadata().vote().is_some() && !KvStore::is_in(&log_directory) {
        tracing::error!(
            "{} is missing, so this member may lack writes that it has acknowledged",
            log_directory.display()
        );
        local.change(|metadata| metadata.is_outdated = true).map_err(failed("writing into", &raft))?;
    }
    leave_if_requested(&raft, open_log, &store).await?;
    if local.metadata().vote().is_none() {
        local.damaged.set(false).and_then(|()| local.diverged.set(false)).map_err(failed("writing into", &raft))?;
        // The store may contain the Raft state of a former group, for example after a restore. Remove that state.
        source::record_parent(&store).map_err(failed("writing into", &raft))?;
        store.get().leave_group()?;
        if log_directory.exists() {
            fs::remove_dir_all(&log_directory).map_err(failed("removing", &log_directory))?;
        }
    }
    let (log, metadata) = (open_log()?, local.metadata());
    let is_founder = metadata.vote().is_some_and(|vote| vote.leader_id().voted_for == metadata.node);
    if log.last_sequence() == 0 && is_founder && !metadata.is_outdated {
        // The member crashed while founding its group, before the first entry was durable. The founding starts again.
        local.leave_group(metadata.store, metadata.former_group).map_err(failed("leaving the group of", &raft))?;
        store.get().leave_group()?;
    }
    Ok(Frontend::new(store, log, queue))
}

/// Makes the cache fit the volumes of the other members.
fn with_volumes_of(network: &Arc<Network>, mut options: Options) -> Options {
    if let Some(cache) = &mut options.cache {
        let network = Arc::downgrade(network);
        cache.smallest_volume_bytes = Some(Arc::new(move || network.upgrade()?.smallest_volume_bytes()));
    }
    options
}

fn store_options(
    options: &Options,
    queue: &Arc<Queue>,
    ownership: &Arc<Ownership>,
    local: &Arc<LocalState>,
) -> Options {
    let cache =
        options.cache.clone().map(|cache| Cache { replicate: Some(evictions(queue, ownership, local)), ..cache });
    let replicate_trim = trims(Arc::clone(queue), Arc::clone(ownership));
    let (queue, ownership) = (Arc::clone(queue), Arc::clone(ownership));
    Options {
        cache,
        replicate_trim: Some(Arc::new(replicate_trim)),
        // The store does not need an fsync per write, because the member fsyncs the Raft log and replays it after a
        // crash.
        sync: SyncPolicy::Os,
        remove_expired: Some(Arc::new(move |mut operation, completion| {
            if !may_queue() {
                return completion.complete(Err(Error::Closed));
            }
            // One key of another shard would make the leader refuse all reads.
            if let Operation::Transaction { operations, .. } = &mut operation {
                let fence = ownership.fence();
                operations.retain(|read| read.keys().into_iter().all(|key| fence.admits(key)));
                if operations.is_empty() {
                    return completion.complete(Ok(Outcome::All(Vec::new())));
                }
            }
            queue.push(Work::Operation(operation), Origin::Local, completion);
            queue.wake();
        })),
        ..options.clone()
    }
}

/// Sends the removal of expired fields the way of expired keys.
fn trims(queue: Arc<Queue>, ownership: Arc<Ownership>) -> impl Fn(Trim, Completion) {
    move |Trim(mut keys), completion| {
        if !may_queue() {
            return completion.complete(Err(Error::Closed));
        }
        let fence = ownership.fence();
        keys.retain(|key| fence.admits(key));
        if keys.is_empty() {
            return completion.complete(Ok(Outcome::Done));
        }
        queue.push(Work::Program(Box::new(Trim(keys))), Origin::Local, completion);
        queue.wake();
    }
}

/// Sends evictions the way of expired keys. So any member whose volume runs short evicts for the whole group.
fn evictions(queue: &Arc<Queue>, ownership: &Arc<Ownership>, local: &Arc<LocalState>) -> ReplicateEviction {
    let (queue, ownership, local) = (Arc::clone(queue), Arc::clone(ownership), Arc::clone(local));
    Arc::new(move |mut eviction: Evict, completion| {
        // No eviction reaches a store that is being replaced, so its evictor would empty the cache of the group.
        if local.is_receiving() {
            return completion.complete(Err(Error::Closed));
        }
        let fence = ownership.fence();
        eviction.keys.retain(|key| fence.admits(key));
        queue.push(Work::Program(Box::new(eviction)), Origin::Local, completion);
        queue.wake();
    })
}

fn log_options(options: &Options) -> LogOptions {
    LogOptions {
        segment_bytes: options.segment_bytes,
        // Allow the largest possible entries, because the JSON text of a value can be several times as long as the
        // value.
        payload_bytes: HIGHEST_MAX_PAYLOAD_BYTES,
        // Let the log use the reserved disk space, so that clients can still remove keys when the disk is full. While
        // its disk is full, the leader refuses writes that need more space.
        uses_reserve: true,
        observer: Arc::new(DiskEvents(Arc::clone(&options.observer))),
        ..LogOptions::default()
    }
}

/// Reports the writes and fsyncs of the Raft log. Its other events do not concern the requests of clients.
struct DiskEvents(Arc<dyn Observer>);

impl Observer for DiskEvents {
    fn written(&self, took: Duration, bytes: u64) {
        self.0.written(took, bytes);
    }

    fn synced(&self, took: Duration, records: u64, bytes: u64) {
        self.0.synced(took, records, bytes);
    }
}

fn failed(action: &str, directory: &Path) -> impl FnOnce(io::Error) -> Error {
    let context = format!("{action} {}", directory.display());
    move |error| Error::io(context, error)
}

#[cfg(test)]
mod tests {
    use kvs_engine::Completion;

    use super::*;

    #[test]
    fn a_member_evicts_nothing_while_it_receives_a_copy() {
        let data = tempfile::tempdir().unwrap();
        let local = Arc::new(LocalState::new(data.path().to_owned(), None));
        let evict = evictions(&Arc::default(), &Arc::default(), &local);
        let store = CurrentStore::open(data.path(), data.path(), Options::default(), local, Arc::default()).unwrap();
        let (received, (sender, results)) = (store.new_directory().unwrap(), std::sync::mpsc::channel());
        evict(Evict::all(vec![b"view".to_vec()]), Completion::call(move |result| drop(sender.send(result))));
        assert_eq!(results.try_recv(), Ok(Err(Error::Closed)));
        store.replace(received).unwrap();
        assert!(!store.local.is_receiving());
    }
}
