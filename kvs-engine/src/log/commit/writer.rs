//! `GroupWriter` does the I/O of a commit. It writes one group to the segment files, fsyncs them, and reports the
//! duration and size of both steps to the `Observer` from the options. If a write fails because the disk is full, it
//! deletes the ballast file and retries the write once.
//!
//! Invariants: an fsync is never retried; after an error, the content of the files is unknown, so the caller must
//! poison the log.

use std::io;
use std::time::Instant;

use super::buffer::CommitBatch;
use crate::error::is_full;
use crate::interface::stats::{Observer, observe};
use crate::log::segments::segment::Segment;
use crate::log::space::SpaceManager;
use crate::storage::{Storage, write_all_at};
use crate::system::sync::Arc;
use crate::system::sync::atomic::{AtomicU64, Ordering};

pub(super) struct GroupWriter {
    storage: Arc<dyn Storage>,
    pub(super) observer: Arc<dyn Observer>,
    /// Number of fsyncs since the log was opened.
    pub(super) syncs: AtomicU64,
    /// Moving average of the size of a group, in bytes.
    pub(super) group_bytes: AtomicU64,
}

impl GroupWriter {
    pub(super) fn new(storage: Arc<dyn Storage>, observer: Arc<dyn Observer>) -> Self {
        Self { storage, observer, syncs: AtomicU64::new(0), group_bytes: AtomicU64::new(0) }
    }

    /// Writes a group, and fsyncs the files if `batch.to_sync` is set. `started` is the current time. On failure,
    /// returns an error message. The caller must then poison the log with that message.
    pub(super) fn write(&self, batch: &CommitBatch, space: &SpaceManager, started: Instant) -> Result<(), String> {
        for chunk in batch.chunks.iter() {
            let write = || write_all_at(chunk.segment.file.as_ref(), &chunk.bytes, chunk.offset);
            // The retry writes the same bytes at the same offset, so a partial first write does no harm.
            let retry = |error| if is_full(&error) && space.release_for_write() { write() } else { Err(error) };
            write().or_else(retry).map_err(|error| self.failure("writing", &chunk.segment, &error))?;
        }
        let write_time = started.elapsed();
        for segment in batch.to_sync.iter().flat_map(|unsynced| &unsynced.segments) {
            segment.file.sync_data().map_err(|error| self.failure("syncing", segment, &error))?;
            self.syncs.fetch_add(1, Ordering::Relaxed);
        }
        let sync_time = started.elapsed().saturating_sub(write_time);

        let average = self.group_bytes.load(Ordering::Relaxed);
        self.group_bytes.store((average * 7 + batch.bytes) / 8, Ordering::Relaxed);
        if batch.bytes > 0 {
            observe(self.observer.as_ref(), |observer| observer.written(write_time, batch.bytes));
        }
        if let Some(synced) = &batch.to_sync {
            observe(self.observer.as_ref(), |observer| observer.synced(sync_time, batch.records, synced.bytes));
        }
        Ok(())
    }

    fn failure(&self, action: &str, segment: &Segment, error: &io::Error) -> String {
        format!("{action} {} failed: {error}", segment.path(self.storage.as_ref()).display())
    }
}
