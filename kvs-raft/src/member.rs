//! `Member`: opens the files of a member, before it takes part in its group.
//!
//! Invariant: a member without a vote belongs to no group, and has no log. So one write of `member.json` leaves a group.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use kvs_engine::limits::HIGHEST_MAX_PAYLOAD_BYTES;
use kvs_engine::log::{FramedLog, LogOptions};
use kvs_engine::storage::RealStorage;
use kvs_engine::{Error, Options, Result, SyncPolicy};

use crate::front::Front;
use crate::home::{FOLDER, Home};
use crate::machine::Listener;
use crate::peers::connection::Own;
use crate::peers::secure::Security;
use crate::queue::Queue;
use crate::rebuild::discard_if_replaceable;
use crate::recover::leave_if_ordered;
use crate::store::CurrentStore;

/// The members of a store.
#[derive(Clone, PartialEq, Eq)]
pub struct Group {
    /// The addresses at which the members reach each other.
    pub members: Vec<String>,
    /// The address of this member.
    pub own: String,
    /// The secrets with which members authenticate, of at least 32 bytes each. A member uses the first one, and accepts all
    /// of them. Without a secret, every client that reaches the addresses can change the data.
    pub secrets: Vec<Vec<u8>>,
    /// Whether the store exists already. If no member has data then, the first one fails instead of beginning an empty store.
    pub is_founded: bool,
}

/// The files and the address of a member.
pub(crate) struct Member {
    pub(crate) front: Arc<Front>,
    pub(crate) own: Arc<Own>,
    pub(crate) listener: Listener,
}

impl Member {
    /// Opens the data. Damaged data is deleted if the other members can replace it.
    ///
    /// # Errors
    /// As [`KvStore::open_with`](kvs_engine::KvStore::open_with), and I/O errors if the address can't be used.
    pub(crate) async fn open(folder: &Path, options: &Options, group: Group) -> Result<Self> {
        let Group { members, own: address, secrets, is_founded } = group;
        let listener = Listener::bind(&address).await;
        let listener =
            listener.map_err(|error| Error::io(format!("listening on {address} for the other members"), error))?;
        let raft = folder.join(FOLDER);
        RealStorage::create(folder).and_then(|_| RealStorage::create(&raft)).map_err(failed("creating", &raft))?;
        let home = Arc::new(Home::open(raft.clone()).map_err(failed("opening", &raft))?);
        let security = Security::new(&secrets).map_err(failed("securing", &raft))?;
        let own = Arc::new(Own { home: Arc::clone(&home), address, security, members, is_founded });
        let mut opened = open_files(folder, options, &home).await;
        let needs_rebuild = match &opened {
            Ok(_) => home.facts().needs_rebuild,
            Err(error) => matches!(error, Error::Corruption { .. }),
        };
        if needs_rebuild && discard_if_replaceable(&own).await.map_err(failed("replacing the data of", &raft))? {
            drop(opened);
            opened = open_files(folder, options, &home).await;
        }
        Ok(Self { front: Arc::new(opened?), own, listener })
    }
}

async fn open_files(folder: &Path, options: &Options, home: &Arc<Home>) -> Result<Front> {
    let raft = folder.join(FOLDER);
    let queue = Arc::new(Queue::default());
    let store = Arc::new(CurrentStore::open(folder, &raft, store_options(options, &queue), Arc::clone(home))?);
    let log_folder = raft.join("log");
    let open_log = || FramedLog::open(&log_folder, log_options(options));
    leave_if_ordered(&raft, open_log, &store).await?;
    if home.facts().vote().is_none() {
        // The store may come from a former group, or from the backup of one.
        store.get().leave_group()?;
        if log_folder.exists() {
            fs::remove_dir_all(&log_folder).map_err(failed("removing", &log_folder))?;
        }
    }
    let (log, facts) = (open_log()?, home.facts());
    if log.last_sequence() == 0 && facts.vote().is_some_and(|vote| vote.leader_id().voted_for == facts.node) {
        // The member ended while it founded its group, before the first entry was durable. It begins again.
        home.leave_group(facts.store, facts.former_group).map_err(failed("leaving the group of", &raft))?;
        store.get().leave_group()?;
    }
    Ok(Front::new(store, log, queue))
}

fn store_options(options: &Options, queue: &Arc<Queue>) -> Options {
    let queue = Arc::clone(queue);
    Options {
        // The log of the replication is fsynced, and restores the writes that the store loses.
        sync: SyncPolicy::Os,
        remove_expired: Some(Arc::new(move |operation, completion| {
            queue.push(&operation, 0, completion);
            queue.kick();
        })),
        ..options.clone()
    }
}

fn log_options(options: &Options) -> LogOptions {
    LogOptions {
        segment_bytes: options.segment_bytes,
        // The longest value fits, even if its JSON text is several times as long.
        payload_bytes: HIGHEST_MAX_PAYLOAD_BYTES,
        // On a full disk, the leader refuses writes that need more space, and removals still go through the log.
        uses_reserve: true,
        ..LogOptions::default()
    }
}

fn failed(action: &str, folder: &Path) -> impl FnOnce(io::Error) -> Error {
    let context = format!("{action} {}", folder.display());
    move |error| Error::io(context, error)
}
