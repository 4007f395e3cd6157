//! Defines `Core`, the state that the handles and threads of a store share.

use super::checkpoint::scheduler::CheckpointScheduler;
use super::compaction::state::State;
use super::compaction::trigger::bytes_per_second;
use super::index::Index;
use crate::completion::Completion;
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::commit::Waiter;
use crate::operation::{Operation, Outcome};
use crate::options::Options;
use crate::stats::Stats;
use crate::storage::Storage;
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Arc, Mutex, MutexGuard, PoisonError, StdArc};

/// Whether a store was opened read-only or for writing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// State shared by handles and threads.
pub(super) struct Core {
    pub(super) storage: Arc<dyn Storage>,
    pub(super) options: Options,
    pub(super) index: Index,
    pub(super) log: Log<PendingResponse>,
    /// The size in bytes of all records (`record_bytes`) and of the records that the index refers to (`live_bytes`).
    /// These approximate totals only decide when to wake the compaction thread, which then sums the segments.
    pub(super) record_bytes: AtomicU64,
    pub(super) live_bytes: AtomicU64,
    /// The number of index entries (`keys`) and the memory of the index's tables (`index_bytes`). These are atomics so
    /// that statistics need no shard lock: an append holds that lock for as long as the disk hangs.
    pub(super) keys: AtomicU64,
    pub(super) index_bytes: AtomicU64,
    pub(super) compaction: State,
    pub(super) checkpoints: CheckpointScheduler,
    /// Statistics about recovery, compactions and checkpoints. This lock is never held together with another lock or
    /// across I/O.
    pub(super) counters: Mutex<Stats>,
    pub(super) access: Access,
    pub(super) closed: AtomicBool,
    /// Locks the directory against other processes until the store is closed and all copies of the lock are dropped.
    pub(super) lock: Mutex<Option<DirectoryLock>>,
    /// A test sets this flag to cause a panic after the next record is appended, before the index refers to it.
    #[cfg(test)]
    pub(super) fault: AtomicBool,
}

/// Locks the directory against other processes until the last copy is dropped.
pub(super) type DirectoryLock = StdArc<dyn Send + Sync>;

/// A response that waits until the data it depends on is durable.
pub(super) struct PendingResponse {
    pub(super) completion: Completion,
    pub(super) result: Result<Outcome>,
}

impl Waiter for PendingResponse {
    fn notify(self, committed: Result<()>) {
        self.completion.complete(committed.and(self.result));
    }
}

impl Core {
    /// Returns [`Error::Closed`] if the store is closing or closed.
    pub(super) fn check_open(&self) -> Result<()> {
        if self.closed.load(Ordering::Acquire) { Err(Error::Closed) } else { Ok(()) }
    }

    /// Refuses every access to a closed store, and writes to a store that was opened for reading.
    pub(super) fn check_access(&self, wanted: Access) -> Result<()> {
        self.check_open()?;
        if (self.access, wanted) == (Access::Read, Access::Write) {
            let context = format!("{} was opened for reading", self.storage.path("").display());
            return Err(Error::io(context, std::io::ErrorKind::ReadOnlyFilesystem.into()));
        }
        Ok(())
    }

    /// Refuses an operation that is too large, or that the store does not allow at present.
    pub(super) fn check(&self, operation: &Operation) -> Result<()> {
        self.options.limits.check_operation(operation)?;
        self.check_access(if matches!(operation, Operation::Get { .. }) { Access::Read } else { Access::Write })
    }

    /// Starts an operation and blocks until its response arrives.
    pub(super) fn wait(&self, begin: impl FnOnce(Completion)) -> Result<Outcome> {
        let (completion, waiter) = Completion::awaited();
        begin(completion);
        if !waiter.has_result() {
            self.log.commit.commit();
        }
        waiter.wait()
    }

    /// Keeps the directory locked until the result is dropped, even if the store is closed meanwhile. Call this before
    /// accessing files by name. Reads of keys do not need the lock: they use open files, and sealed files are not
    /// overwritten while they are in use.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub(super) fn hold_directory_lock(&self) -> Result<DirectoryLock> {
        let lock = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        lock.clone().filter(|_| !self.closed.load(Ordering::Acquire)).ok_or(Error::Closed)
    }

    pub(super) fn counters(&self) -> MutexGuard<'_, Stats> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Refuses further operations and stops the store's threads, which the caller joins.
    pub(super) fn stop(&self) {
        self.closed.store(true, Ordering::Release);
        self.compaction.stop();
        self.log.close();
    }

    /// The size in bytes of the records that the index does not refer to, which are obsolete values and removals.
    pub(super) fn unused_bytes(&self) -> u64 {
        self.record_bytes.load(Ordering::Relaxed).saturating_sub(self.live_bytes.load(Ordering::Relaxed))
    }

    /// Counts bytes of appended records, and wakes the compaction thread if a compaction or a checkpoint may be due.
    pub(super) fn count_appended(&self, bytes: u64) {
        self.record_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.compaction.maybe_wake(self.unused_bytes());
        if self.checkpoints.count(bytes) {
            self.compaction.wake();
        }
    }

    /// The current rate limit of background work. Read it again at every step, because it increases if compactions are
    /// behind.
    pub(super) fn background_bytes_per_second(&self) -> u64 {
        let dead_bytes = self.unused_bytes().saturating_sub(self.compaction.kept_bytes.load(Ordering::Relaxed));
        let record_bytes = self.record_bytes.load(Ordering::Relaxed);
        bytes_per_second(dead_bytes, record_bytes, self.log.space.is_read_only(), &self.options)
    }
}
