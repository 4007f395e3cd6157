//! Opens the store, the log and the listener of a member, before the member joins its group. Opening creates missing
//! directories, and carries out a pending `recover`. If the member needs a rebuild, opening contacts the other members
//! and may delete the store and the log (see `rebuild.rs`).
//!
//! Invariant: a member without a stored Raft vote belongs to no group, and deletes its log at startup. Leaving a group
//! therefore takes only one atomic write, which removes the vote from `member.json`.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES;
use kvs_engine::log::{FramedLog, LogOptions};
use kvs_engine::storage::RealStorage;
use kvs_engine::{Error, Options, Result, SyncPolicy};

use crate::frontend::Frontend;
use crate::local_state::{DIRECTORY, LocalState};
use crate::peers::connection::LocalMember;
use crate::peers::secure::Security;
use crate::platform::Listener;
use crate::queue::Queue;
use crate::rebuild::discard_if_replaceable;
use crate::recover::leave_if_requested;
use crate::store::CurrentStore;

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
    /// Whether the group was founded earlier, and so should have data. If this is set and all members are empty, the
    /// first member in `members` reports an error instead of creating an empty store.
    pub is_founded: bool,
}

/// The open files and the listener of a member that has not yet joined its group.
pub(crate) struct Member {
    pub(crate) frontend: Arc<Frontend>,
    pub(crate) own: Arc<LocalMember>,
    pub(crate) listener: Listener,
}

impl Member {
    /// Opens the member's files. Deletes damaged data if the other members can replace it.
    ///
    /// # Errors
    /// As [`KvStore::open_with`](kvs_engine::KvStore::open_with), and I/O errors if the address can't be used.
    pub(crate) async fn open(directory: &Path, options: &Options, group: Group) -> Result<Self> {
        let Group { members, own: address, secrets, is_founded } = group;
        let listener = Listener::bind(&address).await;
        let listener =
            listener.map_err(|error| Error::io(format!("listening on {address} for the other members"), error))?;
        let raft = directory.join(DIRECTORY);
        RealStorage::create(directory).and_then(|_| RealStorage::create(&raft)).map_err(failed("creating", &raft))?;
        let local = Arc::new(LocalState::open(raft.clone()).map_err(failed("opening", &raft))?);
        let security = Security::new(&secrets).map_err(failed("securing", &raft))?;
        let own = Arc::new(LocalMember { local: Arc::clone(&local), address, security, members, is_founded });
        let mut opened = open_files(directory, options, &local).await;
        let needs_rebuild = match &opened {
            Ok(_) => local.metadata().needs_rebuild,
            Err(error) => matches!(error, Error::Corruption { .. }),
        };
        if needs_rebuild && discard_if_replaceable(&own).await.map_err(failed("replacing the data of", &raft))? {
            drop(opened);
            opened = open_files(directory, options, &local).await;
        }
        Ok(Self { frontend: Arc::new(opened?), own, listener })
    }
}

/// Opens the store and the log. Deletes the log if the member belongs to no group.
async fn open_files(directory: &Path, options: &Options, local: &Arc<LocalState>) -> Result<Frontend> {
    let raft = directory.join(DIRECTORY);
    let queue = Arc::new(Queue::default());
    let store = Arc::new(CurrentStore::open(directory, &raft, store_options(options, &queue), Arc::clone(local))?);
    let log_directory = raft.join("log");
    let open_log = || FramedLog::open(&log_directory, log_options(options));
    leave_if_requested(&raft, open_log, &store).await?;
    if local.metadata().vote().is_none() {
        // The store may contain the Raft state of a former group, for example after a restore. Remove that state.
        store.get().leave_group()?;
        if log_directory.exists() {
            fs::remove_dir_all(&log_directory).map_err(failed("removing", &log_directory))?;
        }
    }
    let (log, metadata) = (open_log()?, local.metadata());
    if log.last_sequence() == 0 && metadata.vote().is_some_and(|vote| vote.leader_id().voted_for == metadata.node) {
        // The member crashed while founding its group, before the first entry was durable. The founding starts again.
        local.leave_group(metadata.store, metadata.former_group).map_err(failed("leaving the group of", &raft))?;
        store.get().leave_group()?;
    }
    Ok(Frontend::new(store, log, queue))
}

fn store_options(options: &Options, queue: &Arc<Queue>) -> Options {
    let queue = Arc::clone(queue);
    Options {
        // The store does not need an fsync per write, because the member fsyncs the Raft log and replays it after a
        // crash.
        sync: SyncPolicy::Os,
        remove_expired: Some(Arc::new(move |operation, completion| {
            queue.push(&operation, 0, completion);
            queue.wake();
        })),
        ..options.clone()
    }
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
        ..LogOptions::default()
    }
}

fn failed(action: &str, directory: &Path) -> impl FnOnce(io::Error) -> Error {
    let context = format!("{action} {}", directory.display());
    move |error| Error::io(context, error)
}
