//! `CheckpointScheduler` decides when the next part of the checkpoint (a full checkpoint or a delta) is due.

use crate::system::sync::atomic::{AtomicU64, Ordering};

/// A checkpoint write is due only after the log has grown by at least `full checkpoint size / GROWTH_DIVISOR` bytes. So
/// a large store writes checkpoints less often. This saves work, because even a delta requires a search of the whole
/// index. Recovery then replays more of the log, but that adds little to a large store's startup time.
pub(super) const GROWTH_DIVISOR: u64 = 2;

#[derive(Debug)]
pub(in crate::kvs) struct CheckpointScheduler {
    /// The configured minimum growth of the log between two checkpoint writes, in bytes.
    min_bytes: u64,
    /// The bytes that appends and compactions have added to the log since the last checkpoint write.
    grown_bytes: AtomicU64,
    /// The value of `grown_bytes` at which the next checkpoint write is due.
    due_bytes: AtomicU64,
}

impl CheckpointScheduler {
    /// Creates the scheduler for a store whose last full checkpoint has `full_bytes` bytes. `grown_bytes` is the size
    /// of the records that are newer than the checkpoint.
    pub(in crate::kvs) fn new(min_bytes: u64, full_bytes: u64, grown_bytes: u64) -> Self {
        let min_bytes = min_bytes.max(1);
        let due_bytes = AtomicU64::new(min_bytes.max(full_bytes / GROWTH_DIVISOR));
        Self { min_bytes, grown_bytes: AtomicU64::new(grown_bytes), due_bytes }
    }

    /// Adds `bytes` to the growth of the log, and returns whether a checkpoint write has just become due. This method
    /// runs after each mutation, so it must be cheap.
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

    /// Records a finished checkpoint write, which covers `grown_bytes` of log growth. `full_bytes` is the size of the
    /// last full checkpoint.
    pub(super) fn finish(&self, grown_bytes: u64, full_bytes: u64) {
        self.grown_bytes.fetch_sub(grown_bytes, Ordering::Relaxed);
        self.due_bytes.store(self.min_bytes.max(full_bytes / GROWTH_DIVISOR), Ordering::Relaxed);
    }

    /// Postpones the next attempt after a failed checkpoint write. No data is at risk, because the log has all records.
    pub(super) fn postpone(&self, grown_bytes: u64) {
        self.due_bytes.store(grown_bytes.saturating_add(self.min_bytes), Ordering::Relaxed);
    }
}
