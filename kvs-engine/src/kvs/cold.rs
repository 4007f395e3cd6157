//! Finds *cold* records, which are not in the page cache, so that a caller can read them side by side, and on a thread
//! that may wait.
//!
//! Asking the kernel takes as long as a cached read. So only a few requests are checked, until one of them has a cold
//! record. Then all are checked, until many in a row had none.
//!
//! Which pages of a collection a request needs is known only when it runs. So the request is *rehearsed*: it runs on a
//! draft that is discarded, and stops at its first cold page.
//!
//! A paged string counts as one record with the pages that its head names, because a get has no rehearsal.
//!
//! Invariant: this module never changes a result. A cold record that it misses is read by the thread that needs it.

mod sampler;

use std::time::Instant;

use super::location::Location;
use super::prefetch::BATCH_BYTES;
use super::read::{Indexed, Reader};
use crate::backend::{DiskRead, KeyIterator};
use crate::error::Error;
use crate::execution::draft::Draft;
use crate::interface::limits::Limits;
use crate::log::segments::segment::Segment;
use crate::pages::head::entry::Entry;
use crate::pages::head::page_key;
use crate::pages::node_cache::ReadAhead;
use crate::system::page_cache;
use crate::system::sync::Arc;
use sampler::Sampler;

/// The number of keys that are checked after a cold record.
const KEYS_AFTER_COLD: u32 = 16_384;
/// The number of requests that are rehearsed after a cold page. Together they take about as long as a few slow reads.
const REHEARSALS_AFTER_COLD: u32 = 1024;
/// A rehearsal without a cold page postpones the next sample by this many times its duration.
const PAUSE_FACTOR: u32 = 500;
/// A rehearsal ends after this many records, so that a long request does not run twice.
const MAX_REHEARSED_RECORDS: usize = 32;

/// Decides which requests are checked.
#[derive(Debug)]
pub(super) struct ColdRecords {
    keys: Sampler,
    rehearsals: Sampler,
}

impl ColdRecords {
    pub(super) fn new() -> Self {
        Self { keys: Sampler::new(), rehearsals: Sampler::new() }
    }

    /// Implements [`Backend::disk_read_for`](crate::Backend::disk_read_for).
    #[inline]
    pub(super) fn find(&self, reader: &Reader, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        let mut left = self.keys.checks_left()?;
        let mut cold = Vec::new();
        let mut heads = Vec::new();
        while left > 0
            && let Some(key) = keys.next()
        {
            let before = cold.len();
            cold.extend(cold_record(reader, &key));
            match reader.may_be_paged(&key) {
                true if cold.len() > before => heads.push(key.into_owned()),
                true => cold.extend(cold_pages(reader, &key)),
                false => {}
            }
            left = if cold.len() > before { KEYS_AFTER_COLD } else { left - 1 };
        }
        self.keys.set_checks_left(left);
        (!cold.is_empty())
            .then(|| Box::new(RecordsAndPages { records: Records(cold), heads, reader: reader.clone() }) as _)
    }

    /// Whether the record of a key is cold. Like [`find`](Self::find), it checks only some keys.
    pub(super) fn contains(&self, reader: &Reader, key: &[u8]) -> bool {
        let is_cold = self.keys.checks_left().is_some() && cold_record(reader, key).is_some();
        if is_cold {
            self.keys.set_checks_left(KEYS_AFTER_COLD);
        }
        is_cold
    }

    /// Implements [`Backend::may_rehearse`](crate::Backend::may_rehearse).
    pub(super) fn may_rehearse(&self) -> bool {
        self.rehearsals.allows_check()
    }

    /// Implements [`Backend::rehearse`](crate::Backend::rehearse).
    pub(super) fn rehearse(
        &self,
        reader: &Reader,
        limits: Limits,
        request: &dyn Fn(&mut Draft<'_>),
    ) -> Option<Box<dyn DiskRead>> {
        if !reader.log.segments.may_have_collections() {
            return None;
        }
        let left = self.rehearsals.checks_left()?;
        let (began, mut cold, mut records) = (Instant::now(), Vec::new(), 0);
        // Any error ends the request, and nobody sees it.
        let mut read = |key: &[u8], wants_value| {
            records += 1;
            if records > MAX_REHEARSED_RECORDS {
                return Err(Error::Closed);
            }
            if let Some(record) = cold_record(reader, key) {
                cold.push(record);
                return Err(Error::Closed);
            }
            reader.find(reader.index.hash(key), key, wants_value).map(|found| found.content)
        };
        request(&mut Draft::new(&mut read, limits, reader.clock.now()));
        if cold.is_empty() {
            self.rehearsals.set_checks_left(left - 1);
            self.rehearsals.pause(began.elapsed() * PAUSE_FACTOR);
            return None;
        }
        self.rehearsals.set_checks_left(REHEARSALS_AFTER_COLD);
        Some(Box::new(Records(cold)))
    }
}

/// The function that brings the cold records of some keys into memory.
pub(super) fn read_ahead(reader: &Reader) -> ReadAhead {
    let reader = reader.clone();
    Box::new(move |keys| Records(keys.iter().filter_map(|key| cold_record(&reader, key)).collect()).run())
}

/// Requests all pages of a record at once if it is cold. Returns whether it is.
pub(super) fn request_if_cold(segment: &Segment, place: Location) -> bool {
    let line = mapped_line(segment, place).filter(|line| !page_cache::contains(line));
    line.inspect(|line| page_cache::request(line)).is_some()
}

/// The cold records of one call.
#[derive(Default)]
pub(super) struct Records(Vec<(Arc<Segment>, Location)>);

impl Records {
    pub(super) fn add_if_cold(&mut self, reader: &Reader, key: &[u8]) {
        self.0.extend(cold_record(reader, key));
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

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

/// Cold records, and then the pages of those that turn out to be paged strings.
struct RecordsAndPages {
    records: Records,
    /// The keys whose records may be such heads.
    heads: Vec<Vec<u8>>,
    reader: Reader,
}

impl DiskRead for RecordsAndPages {
    fn pages(&self) -> usize {
        self.records.pages()
    }

    fn begin(&self) {
        self.records.begin();
    }

    fn wait(&self) {
        self.records.wait();
        Records(self.heads.iter().flat_map(|key| cold_pages(&self.reader, key)).collect()).run();
    }
}

/// The cold pages among those that the head of a paged string names.
fn cold_pages(reader: &Reader, key: &[u8]) -> Vec<(Arc<Segment>, Location)> {
    let Some(paged) = reader.paged_head(key).and_then(|content| content.to_collection()) else { return Vec::new() };
    let head = &paged.head;
    let pages = head.roots[0].entries().flat_map(Entry::owned_pages);
    pages.filter_map(|page| cold_record(reader, &page_key(head.id, page))).collect()
}

/// The record of a key, if it is cold and the key has no resident with a value.
fn cold_record(reader: &Reader, key: &[u8]) -> Option<(Arc<Segment>, Location)> {
    let Indexed::Records(lookup) = reader.look_up_key(reader.index.hash(key), key, true) else { return None };
    let place = lookup.candidates.iter().next()?;
    let segment = lookup.view.segment(place.slot());
    (!page_cache::contains(mapped_line(segment, place)?)).then(|| (Arc::clone(segment), place))
}

/// The line of a record; `None` or empty if it is not in a mapped file.
fn mapped_line(segment: &Segment, place: Location) -> Option<&[u8]> {
    let rest = segment.mapped()?.get(usize::try_from(place.offset()).ok()?..)?;
    Some(&rest[..place.line_bytes_at_most().unwrap_or(BATCH_BYTES).min(rest.len())])
}
