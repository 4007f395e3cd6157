//! What a restore asks of the store that it has just written: which keys it has, and how many of them have expired.
//!
//! Invariant: the caller is the only user of the store, and its clock stands at 0, so that no key expires.

use std::ops::ControlFlow;

use super::index::{KeyHash, PAGE_SPACE};
use super::location::Location;
use super::store::KvStore;
use super::summaries::{Summaries, Summary};
use super::walk::{for_each_segment, walk, walk_segment};
use crate::error::Result;
use crate::execution::moving::id_in_head;
use crate::interface::database::PAGES;
use crate::log::segments::segment::Segment;
use crate::pages::head::write_id;
use crate::system::sync::atomic::Ordering;

/// A key that has a record. It may have expired.
#[derive(Debug)]
pub struct StoredKey<'a> {
    /// The key, with the prefix of its database.
    pub key: &'a [u8],
    /// When it expires, or when its last field does.
    pub ends_at: Option<u64>,
    /// Whether a flush has removed it for clients.
    pub is_hidden: bool,
    /// The start of the keys of its pages and of its journal, if it may have any.
    pub pages: Option<Vec<u8>>,
}

impl KvStore {
    /// For each of two times, the number of keys that have expired by then. Reads only the segments that have such
    /// records and no summaries.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn count_expired(&self, times: [u64; 2], summaries: Option<&Summaries>) -> Result<[u64; 2]> {
        let (reader, _at_rest) = (&self.core().reader, self.core().background.begin_job());
        let has_expired = |segment: &Segment| segment.first_expiry.load(Ordering::Relaxed) <= times[0].max(times[1]);
        let mut counts = [0; 2];
        let mut count = |end: u64| {
            for (count, time) in counts.iter_mut().zip(times) {
                *count += u64::from(end <= time && end < u64::MAX);
            }
        };
        for_each_segment(reader, 0..PAGE_SPACE, has_expired, &mut |segment, entries| {
            if let Some(ends) = summaries.and_then(|summaries| ends_of(entries, &summaries.of_segment(segment.id))) {
                ends.into_iter().for_each(&mut count);
                return Ok(ControlFlow::Continue(()));
            }
            walk_segment(reader, segment, entries, &mut |live| {
                count(live.part.element.ends_at().unwrap_or(u64::MAX));
                Ok(ControlFlow::Continue(()))
            })
        })?;
        Ok(counts)
    }

    /// Visits the keys of all databases, in the order of the files.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn for_each_stored_key(&self, visit: &mut dyn FnMut(StoredKey<'_>)) -> Result<()> {
        let (reader, _at_rest) = (&self.core().reader, self.core().background.begin_job());
        let flushes = reader.flushes.get();
        walk(reader, 0..PAGE_SPACE, |_| true, &mut |live| {
            let key = &*live.part.key;
            let pages = live.head()?.as_ref().and_then(id_in_head).map(start_of_pages);
            let is_hidden = flushes.hiding(key, live.sequence).is_some();
            visit(StoredKey { key, ends_at: live.part.element.ends_at(), is_hidden, pages });
            Ok(ControlFlow::Continue(()))
        })
    }
}

/// When the key of each entry ends; `None` if the summaries don't show that. They can't tell the keys of a batch apart.
fn ends_of(entries: &[(KeyHash, Location)], summaries: &[Summary]) -> Option<Vec<u64>> {
    let end_of = |(_, place): &(KeyHash, Location)| {
        let position = summaries.binary_search_by_key(&place.offset(), |summary| summary.offset).ok()?;
        (!place.is_batch()).then_some(summaries[position].ends_at)
    };
    entries.iter().map(end_of).collect()
}

fn start_of_pages(id: u128) -> Vec<u8> {
    let mut start = PAGES.to_vec();
    write_id(id, &mut start);
    start.push(b'/');
    start
}
