//! Implements `KvsEngine` for one member of a replicated store. `ReplicatedStore` starts the Raft thread, submits
//! operations to it, and serves scans and backups from the local store.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kvs_engine::backup::Backup;
use kvs_engine::storage::Storage;
use kvs_engine::{Completion, Error, KvStore, KvsEngine, Operation, Options, Outcome, Page, Result, Scan, Stats};
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::frontend::Frontend;
use crate::lock::Lock as _;
use crate::log::last_entry;
use crate::member::{Group, Member};
use crate::node::{Leader, Node, leader};
use crate::platform::Listener;
use crate::run::run;
use crate::state::{POSITION_KEY, Position, RESERVED_PREFIX};
use crate::status::{Metrics, Status};

/// How long a scan waits for this member to apply the newest entries, and the polling interval.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const CATCH_UP_CHECK: Duration = Duration::from_micros(200);

/// A handle to this member of a replicated store. It is cheap to clone.
#[derive(Clone)]
pub struct ReplicatedStore {
    shared: Arc<Shared>,
}

struct Shared {
    frontend: Arc<Frontend>,
    metrics: Metrics,
    /// Whether this member is being removed from the group, which is the case if its own member list omits it.
    is_leaving: bool,
    /// The Raft thread. The lock is held while the store is being closed.
    thread: Mutex<Option<JoinHandle<()>>>,
    closed: OnceLock<Result<()>>,
}

impl ReplicatedStore {
    /// Opens this member's data, and joins the other members. Damaged data is deleted if the other members can replace
    /// it.
    ///
    /// # Errors
    /// As [`KvStore::open_with`], and I/O errors if the address can't be used.
    pub fn open(directory: &Path, options: Options, group: Group) -> Result<Self> {
        let is_leaving = !group.members.contains(&group.own);
        let (sender, started) = mpsc::channel();
        let directory = directory.to_owned();
        let serve = async move {
            match start(&directory, &options, group).await {
                Ok((node, listener)) => {
                    let _ = sender.send(Ok((Arc::clone(&node.frontend), node.raft.metrics())));
                    run(node, listener).await;
                }
                Err(error) => drop(sender.send(Err(error))),
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(not_started)?;
        let thread = thread::Builder::new().name("kvs-raft".to_owned()).spawn(move || runtime.block_on(serve));
        let thread = Mutex::new(Some(thread.map_err(not_started)?));
        let (frontend, metrics) = started.recv().map_err(|_| not_started(io::Error::other("its thread ended")))??;
        Ok(Self { shared: Arc::new(Shared { frontend, metrics, is_leaving, thread, closed: OnceLock::new() }) })
    }

    /// This member's view of the group.
    #[must_use]
    pub fn status(&self) -> Status {
        let Shared { frontend, metrics, .. } = &*self.shared;
        let has_leader = match leader(&metrics.borrow_watched()) {
            Leader::Local => true,
            Leader::Remote { .. } => frontend.leadership.has_recent_heartbeat(),
            Leader::Unknown => false,
        };
        Status::new(metrics, has_leader, last_entry(&frontend.log))
    }

    /// The content of the founding member's `identity.json`, which arrives with a snapshot. `None` if this member has
    /// not received a snapshot.
    #[must_use]
    pub fn received_identity(&self) -> Option<Arc<Vec<u8>>> {
        self.shared.frontend.store.received_identity.load_full()
    }

    /// Whether clients should use this member: it is a voter, has caught up, has not failed and is not being removed.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let Shared { frontend, metrics, is_leaving, .. } = &*self.shared;
        !is_leaving && frontend.is_ready(&metrics.borrow_watched())
    }

    /// Waits until this member has applied all earlier writes. A write is earlier if, before this call, any member
    /// acknowledged it or it was submitted to this member.
    fn catch_up(&self) -> Result<()> {
        let (sender, receiver) = mpsc::channel();
        let read = Operation::Get { key: POSITION_KEY.to_vec() };
        self.shared.frontend.enqueue(read, Completion::call(move |result| drop(sender.send(result))));
        self.kick();
        let Outcome::Value(Some(position)) = receiver.recv().map_err(|_| Error::Closed)?? else { return Ok(()) };
        let position: Position = serde_json::from_slice(&position)
            .map_err(|error| Error::io("reading the leader's position", io::Error::from(error)))?;
        let begin = Instant::now();
        // Wait for the entry after `position` too. That entry contains the read of `POSITION_KEY` above, and may also
        // contain writes that were submitted before the read.
        while self.shared.frontend.leadership.applied_index() <= position.index {
            if begin.elapsed() > CATCH_UP_TIMEOUT {
                return Err(Error::NoLeader);
            }
            thread::sleep(CATCH_UP_CHECK);
        }
        Ok(())
    }

    /// Reads the store of this member.
    fn read<T>(&self, read: impl FnOnce(&KvStore) -> Result<T>) -> Result<T> {
        let store = &self.shared.frontend.store;
        store.local.fail_on_corruption(read(&store.get()))
    }

    /// Refuses operations that are too large, or that access a reserved key.
    fn check(&self, operation: &Operation) -> Result<()> {
        self.shared.frontend.store.options.limits.check_operation(operation)?;
        let is_reserved = match operation {
            Operation::Get { key } | Operation::Set { key, .. } => key.starts_with(RESERVED_PREFIX),
            operation => operation.keys().iter().any(|key| key.starts_with(RESERVED_PREFIX)),
        };
        if is_reserved {
            return Err(Error::WrongValue { reason: "keys that begin with \\0raft/ belong to the replication" });
        }
        Ok(())
    }
}

async fn start(directory: &Path, options: &Options, group: Group) -> Result<(Arc<Node>, Listener)> {
    let Member { frontend, own, listener } = Member::open(directory, options, group).await?;
    Ok((Node::start(frontend, own).await.map_err(not_started)?, listener))
}

fn not_started(error: io::Error) -> Error {
    Error::io("starting the replication", error)
}

impl KvsEngine for ReplicatedStore {
    const NAME: &'static str = KvStore::NAME;

    fn submit(&self, operation: Operation, completion: Completion) {
        self.enqueue(operation, completion);
        self.kick();
    }

    fn enqueue(&self, operation: Operation, completion: Completion) {
        if let Err(error) = self.check(&operation) {
            return completion.complete(Err(error));
        }
        self.shared.frontend.enqueue(operation, completion);
    }

    fn kick(&self) {
        self.shared.frontend.queue.wake();
    }

    fn prefetch(&self, keys: &[&[u8]]) {
        self.shared.frontend.store.get().prefetch(keys);
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.shared.frontend.store.get().value_bytes_at_most(key)
    }

    /// Blocks until this member has the newest entries.
    fn version(&self, key: &[u8]) -> Result<u64> {
        self.catch_up()?;
        self.read(|store| store.version(key))
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        self.catch_up()?;
        let mut page = self.read(|store| store.scan(scan))?;
        page.entries.retain(|entry| !entry.key.starts_with(RESERVED_PREFIX));
        Ok(page)
    }

    /// The backup has every write that was acknowledged before the call.
    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.catch_up()?;
        self.read(|store| store.backup_into(target, also))
    }

    fn stats(&self) -> Stats {
        let stats = self.shared.frontend.store.get().stats();
        let log = self.shared.frontend.log.stats();
        Stats {
            disk_bytes: stats.disk_bytes + log.disk_bytes,
            syncs: log.syncs,
            read_only: stats.read_only || log.read_only,
            ..stats
        }
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        self.shared.frontend.store.get().missing_files()
    }

    /// Returns the fatal error, if there is one. Nothing needs to be flushed, because every acknowledged write is
    /// already durable on a majority.
    fn flush(&self) -> Result<()> {
        self.fatal().map_or(Ok(()), Err)
    }

    fn close(&self) -> Result<()> {
        let Shared { frontend, thread, closed, .. } = &*self.shared;
        let Frontend { store, log, stop, .. } = &**frontend;
        let mut thread = thread.locked();
        stop.notify_one();
        if let Some(thread) = thread.take() {
            // The panic hook has already reported a panic of the thread.
            let _ = thread.join();
        }
        closed.get_or_init(|| store.get().close().and(log.close())).clone()
    }

    fn fatal(&self) -> Option<Error> {
        let Frontend { store, log, .. } = &*self.shared.frontend;
        store.get().fatal().or_else(|| log.fatal()).or_else(|| store.local.failure().cloned())
    }
}
