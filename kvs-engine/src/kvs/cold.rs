//! Finds *cold* records, which are not in the page cache, so that a caller can read them side by side, and on a thread
//! that may wait.
//!
//! Asking the kernel takes as long as a cached read. So only a sample of the requests is checked, until one of them has
//! a cold record. Then all are checked, until many in a row had none.
//!
//! Invariant: this module never changes a result. A cold record that it misses is read by the thread that needs it.

use std::sync::atomic::{AtomicU32, Ordering};

use super::location::Location;
use super::prefetch::BATCH_BYTES;
use super::read::Reader;
use crate::engine::{DiskRead, KeyIterator};
use crate::log::segments::segment::Segment;
use crate::page_cache;
use crate::sync::Arc;

/// While all records are cached, one call in this many is checked.
const SAMPLE: u32 = 256;
/// The number of keys that are checked after a cold record.
const CHECKS_AFTER_COLD: u32 = 16_384;

/// Decides which calls are checked.
#[derive(Debug)]
pub(super) struct ColdRecords {
    /// The keys, and then the calls, since the last cold record.
    /// Threads may overwrite each other's counts, which only moves the sample.
    calls: AtomicU32,
}

impl ColdRecords {
    /// Begins with a sample.
    pub(super) const fn new() -> Self {
        Self { calls: AtomicU32::new(CHECKS_AFTER_COLD) }
    }

    /// Implements [`KvsEngine::disk_read_for`](crate::KvsEngine::disk_read_for).
    #[inline]
    pub(super) fn find(&self, reader: &Reader, keys: &mut KeyIterator<'_>) -> Option<DiskRead> {
        let calls = self.calls.load(Ordering::Relaxed);
        self.calls
            .store(if calls < CHECKS_AFTER_COLD + SAMPLE { calls + 1 } else { CHECKS_AFTER_COLD }, Ordering::Relaxed);
        if calls > CHECKS_AFTER_COLD {
            return None;
        }
        let mut checked = calls;
        let cold: Vec<_> = keys.inspect(|_| checked += 1).filter_map(|key| cold_record(reader, &key)).collect();
        if cold.is_empty() {
            self.calls.store(checked.clamp(calls + 1, CHECKS_AFTER_COLD + 1), Ordering::Relaxed);
            return None;
        }
        self.calls.store(0, Ordering::Relaxed);
        Some(Box::new(move || {
            let lines = || cold.iter().filter_map(|(segment, place)| mapped_line(segment, *place));
            // Touching a page reads only that page, and waits for it.
            if cold.len() > 1 || lines().any(|line| !page_cache::is_one_page(line)) {
                lines().for_each(page_cache::request);
            }
            lines().for_each(page_cache::wait_for);
        }))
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
