//! Defines `KvStore`, the public handle of a store, with its operations, statistics and shutdown. The code that opens a
//! store is in `store/open.rs`.
//!
//! Invariant: when a store is closed, or its last handle is dropped, its threads are stopped first and the log is
//! sealed last.

mod open;

use std::path::PathBuf;

use super::compaction::trigger::backlog_bytes;
use super::core::{Access, Core};
use crate::backup::Backup;
use crate::completion::Completion;
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::log::segments::missing::missing_files;
use crate::log::segments::segment::Segment;
use crate::operation::{Operation, Outcome};
use crate::scan::{Page, Scan};
use crate::stats::Stats;
use crate::storage::Storage;
use crate::sync::atomic::Ordering;
use crate::sync::thread::JoinHandle;
use crate::sync::{Arc, Mutex, OnceLock, PoisonError};
use crate::threads;

/// A persistent key-value store: a handle that is cheap to clone. Dropping the last handle closes the store.
///
/// ```
/// use kvs_engine::{KvStore, KvsEngine};
///
/// let dir = tempfile::tempdir()?;
/// let store = KvStore::open(dir.path())?;
/// store.set("key", "value")?;
/// assert_eq!(store.get("key")?, Some(b"value".to_vec()));
/// drop(store);
/// assert_eq!(KvStore::open(dir.path())?.get("key")?, Some(b"value".to_vec()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct KvStore {
    handle: Arc<Handle>,
}

impl std::fmt::Debug for KvStore {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("KvStore").finish_non_exhaustive()
    }
}

/// Owns the store's threads.
struct Handle {
    core: Arc<Core>,
    /// Locked during `close`, so that a concurrent `close` waits.
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// The result of closing the store, with the files that were missing at that time. Later calls return this result,
    /// because other processes may change the directory after the close.
    closed: OnceLock<Result<Vec<PathBuf>>>,
}

impl KvStore {
    /// State shared by handles and threads.
    pub(super) fn core(&self) -> &Core {
        &self.handle.core
    }

    /// Applies operations of a replicated log in order, as one atomic step. The results depend only on the store, the
    /// operations, the time in milliseconds since 1970 and the limits, so that every copy of the store stays the same.
    ///
    /// Does not wait until the changes are durable. Call [`kick`](KvsEngine::kick) to write them.
    ///
    /// The operations may use the space that is reserved for removals, so that no copy falls behind on a full disk. The
    /// caller must therefore stop adding data while [`is_read_only`](Self::is_read_only) is true.
    ///
    /// ```
    /// use kvs_engine::{KvStore, Limits, Operation, Outcome};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// let set = Operation::Set { key: b"key".to_vec(), value: b"value".to_vec() };
    /// let get = Operation::Get { key: b"key".to_vec() };
    /// let results = store.apply(vec![set, get], 0, Limits::default())?;
    /// assert_eq!(results, [Ok(Outcome::Done), Ok(Outcome::Value(Some(b"value".to_vec())))]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`set`](KvsEngine::set): none of the operations took effect.
    pub fn apply(&self, operations: Vec<Operation>, now: u64, limits: Limits) -> Result<Vec<Result<Outcome>>> {
        self.core().check_access(Access::Write)?;
        self.core().apply(operations, now, limits)
    }

    /// Whether the store refuses writes that add data, because the disk is full.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.core().log.space.is_read_only()
    }

    /// Rewrites every segment with reclaimable space, and returns when that is done. Reads and writes continue
    /// meanwhile.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Poisoned`], [`Error::Closed`], [`Error::Corruption`] and I/O errors. The data
    /// is unchanged in all cases.
    pub fn compact(&self) -> Result<()> {
        self.core().check_access(Access::Write)?;
        self.core().compact_all()
    }
}

impl KvsEngine for KvStore {
    const NAME: &'static str = "kvs";

    fn submit(&self, operation: Operation, completion: Completion) {
        let mutates = !matches!(operation, Operation::Get { .. });
        self.enqueue(operation, completion);
        if mutates {
            self.kick();
        }
    }

    fn enqueue(&self, operation: Operation, completion: Completion) {
        match self.core().check(&operation) {
            Ok(()) => self.core().mutate(operation, completion),
            Err(error) => completion.complete(Err(error)),
        }
    }

    fn kick(&self) {
        self.core().log.commit.request_commit();
    }

    fn prefetch(&self, keys: &[&[u8]]) {
        self.core().prefetch(keys);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let core = self.core();
        if core.check_open().is_ok() {
            core.show(core.options.limits.keys_within(keys), show);
        }
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        let core = self.core();
        core.check_access(Access::Read)?;
        core.options.limits.check_key(key)?;
        core.version(key)
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.core().value_bytes_at_most(key)
    }

    fn execute(&self, operation: Operation) -> Result<Outcome> {
        let core = self.core();
        core.check(&operation)?;
        match operation {
            Operation::Get { key } => core.get_and_wait(key),
            operation => core.wait(|completion| core.mutate(operation, completion)),
        }
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        self.core().scan(scan)
    }

    fn count(&self) -> Result<u64> {
        self.core().count_keys()
    }

    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.backup_storage(target, also)
    }

    fn stats(&self) -> Stats {
        let core = self.core();
        // Read the counters first, so that the sizes include the effect of every counted compaction and checkpoint.
        let counters = *core.counters();
        let segments = core.log.segments.all();
        let (appended_bytes, syncs) = core.log.commit.counters();
        let sum = |bytes: fn(&Segment) -> u64| segments.iter().map(|one| bytes(one)).sum::<u64>();
        let live_bytes = sum(|segment| segment.live_bytes.load(Ordering::Relaxed));
        let record_bytes = sum(Segment::record_bytes);
        let dead_bytes = record_bytes.saturating_sub(live_bytes);
        let kept_bytes = sum(Segment::kept_bytes);
        Stats {
            keys: core.keys.load(Ordering::Relaxed),
            live_bytes: live_bytes.min(record_bytes),
            dead_bytes,
            compaction_backlog_bytes: backlog_bytes(dead_bytes, kept_bytes, record_bytes, &core.options),
            disk_bytes: sum(Segment::disk_bytes) + core.log.space.ballast_bytes() + core.checkpoints.file_bytes(),
            segments: segments.len() as u64,
            damaged_segments: segments.iter().filter(|segment| segment.is_damaged()).count() as u64,
            index_bytes: core.index_bytes.load(Ordering::Relaxed),
            appended_bytes,
            syncs,
            compacting: core.compaction.compacting.load(Ordering::Relaxed),
            read_only: core.log.space.is_read_only(),
            append_stall_us: core.log.commit.stall_us(),
            ..counters
        }
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let core = self.core();
        if let Some(closed) = self.handle.closed.get() {
            return closed.clone();
        }
        let _lock = core.hold_directory_lock()?;
        let missing = missing_files(&core.log.segments, |segment| core.log.commit.is_active(segment));
        // A concurrent close changes files, which then appear to be missing.
        core.check_open()?;
        // After a fatal error, the list is unreliable, because either the old or the new manifest may be on disk.
        core.log.commit.poisoned().map_or(Ok(missing), Err)
    }

    fn flush(&self) -> Result<()> {
        self.core().log.commit.flush()
    }

    fn close(&self) -> Result<()> {
        self.handle.close()
    }

    fn fatal(&self) -> Option<Error> {
        self.core().log.commit.poisoned()
    }
}

impl Handle {
    fn close(&self) -> Result<()> {
        let mut threads = self.threads.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(closed) = self.closed.get() {
            return closed.clone().map(drop);
        }
        self.core.stop();
        threads::join(&mut threads);
        // Wait for a compaction that runs on a caller's thread: sealing must be the manifest's last change.
        let _running = self.core.compaction.running.lock().unwrap_or_else(PoisonError::into_inner);
        let sealed = match self.core.access {
            Access::Read => Ok(()),
            Access::Write => self.core.log.seal_all().inspect(|()| self.core.checkpoint_at_close()),
        };
        let closed = sealed.map(|()| missing_files(&self.core.log.segments, |_| false));
        // From here on, only callers of `hold_directory_lock` access the directory.
        drop(self.core.lock.lock().unwrap_or_else(PoisonError::into_inner).take());
        self.closed.get_or_init(|| closed).clone().map(drop)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(%error, "the store was not closed cleanly; it recovers when it is opened again");
        }
    }
}
