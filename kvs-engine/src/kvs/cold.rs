//! Finds *cold* records, which are not in the page cache, so that a caller can read them side by side, and on a thread
//! that may wait.
//!
//! Asking the kernel takes as long as a cached read. So only one request in each millisecond is checked, until one of
//! them has a cold record. Then all are checked, until many in a row had none.
//!
//! Invariant: this module never changes a result. A cold record that it misses is read by the thread that needs it.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Instant;

use super::location::Location;
use super::prefetch::BATCH_BYTES;
use super::read::Reader;
use crate::engine::{DiskRead, KeyIterator};
use crate::log::segments::segment::Segment;
use crate::page_cache;
use crate::stats::microseconds;
use crate::sync::Arc;

/// The time between two samples, in microseconds. If the samples counted requests, a burst of cold requests would block
/// its thread for that many reads.
const SAMPLE_US: u64 = 1000;
/// The number of keys that a sample checks.
const SAMPLED_KEYS: u32 = 4;
/// The number of keys that are checked after a cold record.
const CHECKS_AFTER_COLD: u32 = 16_384;

/// Decides which calls are checked. Threads may overwrite each other's numbers, which only moves the checks.
#[derive(Debug)]
pub(super) struct ColdRecords {
    created: Instant,
    /// When the next sample is due, in microseconds after `created`.
    next_sample_us: AtomicU64,
    /// The number of keys that are still checked after the last cold record.
    checks_left: AtomicU32,
}

impl ColdRecords {
    /// Begins with a sample.
    pub(super) fn new() -> Self {
        Self { created: Instant::now(), next_sample_us: AtomicU64::new(0), checks_left: AtomicU32::new(0) }
    }

    /// Implements [`KvsEngine::disk_read_for`](crate::KvsEngine::disk_read_for).
    #[inline]
    pub(super) fn find(&self, reader: &Reader, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        let mut left = self.checks_left.load(Ordering::Relaxed);
        if left == 0 {
            let now_us = microseconds(self.created.elapsed());
            if now_us < self.next_sample_us.load(Ordering::Relaxed) {
                return None;
            }
            self.next_sample_us.store(now_us + SAMPLE_US, Ordering::Relaxed);
            left = SAMPLED_KEYS;
        }
        let mut cold = Vec::new();
        while left > 0
            && let Some(key) = keys.next()
        {
            let record = cold_record(reader, &key);
            left = if record.is_some() { CHECKS_AFTER_COLD } else { left - 1 };
            cold.extend(record);
        }
        self.checks_left.store(left, Ordering::Relaxed);
        (!cold.is_empty()).then(|| Box::new(Records(cold)) as _)
    }
}

/// The cold records of one call.
struct Records(Vec<(Arc<Segment>, Location)>);

impl Records {
    fn lines(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().filter_map(|(segment, place)| mapped_line(segment, *place))
    }
}

impl DiskRead for Records {
    fn pages(&self) -> usize {
        self.lines().map(page_cache::pages).sum()
    }

    fn begin(&self) {
        self.lines().for_each(page_cache::request);
    }

    fn wait(&self) {
        self.lines().for_each(page_cache::wait_for);
    }
}

/// The record of a key, if it is cold.
fn cold_record(reader: &Reader, key: &[u8]) -> Option<(Arc<Segment>, Location)> {
    let lookup = reader.look_up(reader.index.hash(key));
    let place = lookup.candidates.iter().next()?;
    let segment = lookup.view.segment(place.slot());
    (!page_cache::contains(mapped_line(segment, place)?)).then(|| (Arc::clone(segment), place))
}

/// The line of a record; `None` or empty if it is not in a mapped file.
fn mapped_line(segment: &Segment, place: Location) -> Option<&[u8]> {
    let rest = segment.mapped()?.get(usize::try_from(place.offset()).ok()?..)?;
    Some(&rest[..place.line_bytes_at_most().unwrap_or(BATCH_BYTES).min(rest.len())])
}
