//! `CheckpointScheduler` decides when the next part of the checkpoint is due.

use super::Start;
use super::last_checkpoint::LastCheckpoint;
use crate::sync::atomic::{AtomicU64, Ordering};
use crate::sync::{Mutex, MutexGuard, PoisonError};

/// The next part is written only after the log has grown by the size of a full checkpoint divided by this number. So a
/// large store writes parts less often. That saves work, because writing a part searches the whole index, and adds
/// little to the time that a large store needs to open.
pub(super) const GROWTH_DIVISOR: u64 = 2;

#[derive(Debug)]
pub(in crate::kvs) struct CheckpointScheduler {
    /// The configured growth of the log between two parts, in bytes.
    min_bytes: u64,
    /// Bytes that were appended or written by compactions since the last part.
    grown_bytes: AtomicU64,
    /// The value of `grown_bytes` at which the next part is due.
    due_bytes: AtomicU64,
    /// Size of the checkpoint file.
    file_bytes: AtomicU64,
    /// The state of the checkpoint file. It is changed only under the compaction lock. No other lock is taken while
    /// this one is held, and it is never held across I/O.
    last: Mutex<LastCheckpoint>,
}

impl CheckpointScheduler {
    /// Creates the scheduler for a store that was opened with this checkpoint. `unknown_bytes` is the size of the
    /// records that are newer than the checkpoint.
    pub(in crate::kvs) fn new(min_bytes: u64, checkpoint: &Start, unknown_bytes: u64) -> Self {
        let Start { full_bytes, bytes, .. } = *checkpoint;
        let min_bytes = min_bytes.max(1);
        Self {
            min_bytes,
            grown_bytes: AtomicU64::new(unknown_bytes),
            due_bytes: AtomicU64::new(min_bytes.max(full_bytes / GROWTH_DIVISOR)),
            file_bytes: AtomicU64::new(bytes),
            last: Mutex::new(LastCheckpoint { full_bytes, bytes, ..LastCheckpoint::default() }),
        }
    }

    /// Adds to the growth of the log; returns whether a part has just become due. Called after each mutation, so it
    /// must be cheap.
    pub(in crate::kvs) fn count(&self, bytes: u64) -> bool {
        let before = self.grown_bytes.fetch_add(bytes, Ordering::Relaxed);
        let due_bytes = self.due_bytes.load(Ordering::Relaxed);
        before < due_bytes && before + bytes >= due_bytes
    }

    pub(in crate::kvs) fn is_due(&self) -> bool {
        self.grown_bytes() >= self.due_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn grown_bytes(&self) -> u64 {
        self.grown_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn last(&self) -> MutexGuard<'_, LastCheckpoint> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a written part, which covers `grown_bytes` of log growth.
    pub(super) fn finish(&self, grown_bytes: u64, written: LastCheckpoint) {
        self.file_bytes.store(written.bytes, Ordering::Relaxed);
        self.grown_bytes.fetch_sub(grown_bytes, Ordering::Relaxed);
        self.due_bytes.store(self.min_bytes.max(written.full_bytes / GROWTH_DIVISOR), Ordering::Relaxed);
        *self.last() = written;
    }

    /// Postpones a part that could not be written. No data is at risk, because the log has all records.
    pub(super) fn postpone(&self, grown_bytes: u64) {
        self.due_bytes.store(grown_bytes.saturating_add(self.min_bytes), Ordering::Relaxed);
    }

    /// Size of the checkpoint file, without a new one that is being written.
    pub(in crate::kvs) fn file_bytes(&self) -> u64 {
        self.file_bytes.load(Ordering::Relaxed)
    }
}
