//! `Reader`: reads collections from a store or from Redis, in parts of limited size.
//!
//! The first pages of many keys are read in one pipeline, which completes the small collections. Each other collection
//! is then read on its own, from its beginning, with pages that suit the size of its elements.
//!
//! Invariants: a collection that takes one page is a snapshot. Of a larger hash, set, sorted set or stream, each element
//! that exists all the time is read. Pushes and pops shift the indexes of a list, so a list is read as one page if it
//! fits into a reply.

mod page;

use std::collections::VecDeque;

use kvs_protocol::Expiry;

use super::endpoint::{Endpoint, transact};
use super::kind::Kind;
use super::part::{PIECE_BYTES, Part, bytes_of};
use crate::error::Error;
use crate::escape::excerpt;

pub(crate) use page::ExpiryForm;
use page::{Page, Start};

/// The number of elements in the first page of a key.
const FIRST_COUNT: usize = 128;
/// The maximum number of elements in a later page. Redis serves no other client while it reads them.
const MAX_COUNT: usize = 10_000;
/// A list of up to this estimated size is read in one command. It is the largest reply of a store, in bytes.
const SNAPSHOT_BYTES: usize = 64 * 1024 * 1024;
/// What an element of a list counts towards [`SNAPSHOT_BYTES`] besides its size, as in a store.
const ELEMENT_BYTES: usize = 48;
/// A count that covers any list, also one that has grown since it was measured.
const ALL: usize = i32::MAX as usize;
/// The number of keys in a pipeline doubles up to `MAX_KEYS`, while the replies stay below `PIPELINE_BYTES`.
const MAX_KEYS: usize = 1_024;
const PIPELINE_BYTES: usize = 4 * 1024 * 1024;

/// Reads the collections of one database at a time.
pub(crate) struct Reader {
    form: ExpiryForm,
    database: u32,
    /// The keys that have not been read yet.
    waiting: VecDeque<(Vec<u8>, Kind)>,
    /// The collections that need more than a first page. Only the first of them is in progress.
    large: VecDeque<Reading>,
    /// The number of keys in the next pipeline.
    pipeline_keys: usize,
    /// The lists whose length has changed between two pages.
    shifted: Tally,
}

/// The progress in a large collection.
struct Reading {
    key: Vec<u8>,
    kind: Kind,
    start: Start,
    /// The number of elements in the next page, and in the earlier ones.
    count: usize,
    before: usize,
    /// The length of a list at the previous page, and whether it has changed.
    length: Option<usize>,
    has_shifted: bool,
}

/// A number of keys, and the first of them.
#[derive(Default)]
struct Tally(u64, String);

impl Tally {
    fn add(&mut self, key: &[u8]) {
        if self.0 == 0 {
            self.1 = excerpt(key);
        }
        self.0 += 1;
    }
}

impl Reader {
    pub(crate) fn new(form: ExpiryForm) -> Self {
        let (waiting, large, shifted) = Default::default();
        Self { form, database: 0, waiting, large, pipeline_keys: 8, shifted }
    }

    /// Names the next keys to read. The earlier ones must be complete.
    pub(crate) fn begin(&mut self, database: u32, keys: Vec<(Vec<u8>, Kind)>) {
        (self.database, self.waiting) = (database, keys.into());
    }

    /// Whether all keys are complete.
    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.large.is_empty()
    }

    /// Reads the next parts. There may be none although the reader is not idle yet.
    pub(crate) async fn next(&mut self, endpoint: &mut impl Endpoint) -> Result<Vec<Part>, Error> {
        match self.large.pop_front() {
            Some(reading) => Ok(self.continue_large(endpoint, reading).await?.into_iter().collect()),
            None => self.read_first_pages(endpoint).await,
        }
    }

    /// Warnings about the collections that were read.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let (Tally(count, key), text) =
            (&self.shifted, "long lists changed while they were copied, so their copies may lack or repeat elements");
        (*count > 0).then(|| format!("{count} {text} (such as '{key}')")).into_iter().collect()
    }

    async fn read_first_pages(&mut self, endpoint: &mut impl Endpoint) -> Result<Vec<Part>, Error> {
        let keys: Vec<_> = self.waiting.drain(..self.pipeline_keys.min(self.waiting.len())).collect();
        let transactions =
            keys.iter().map(|(key, kind)| Start::of(*kind).commands(key, FIRST_COUNT, self.form)).collect();
        let outcomes = transact(endpoint, self.database, transactions).await?;
        let (mut parts, mut bytes) = (Vec::new(), 0);
        for ((key, kind), outcome) in keys.into_iter().zip(outcomes) {
            let start = Start::of(kind);
            let page = outcome.and_then(|replies| Page::parse(replies, kind, (&start, FIRST_COUNT), self.form));
            bytes += page.iter().flatten().map(|page| bytes_of(&page.elements)).sum::<usize>();
            let count = match page {
                Ok(None) => continue,
                Ok(Some(page)) if page.next.is_none() => {
                    parts.push(part_of(key, kind, 0, page));
                    continue;
                }
                Ok(Some(page)) if fits_one_reply(&page) => ALL,
                Ok(Some(page)) => count_after(&page),
                // The reply may have been too large. Another error comes again, and is reported then.
                Err(_) => 1,
            };
            self.large.push_back(Reading { key, kind, start, count, before: 0, length: None, has_shifted: false });
        }
        self.pipeline_keys =
            if bytes < PIPELINE_BYTES { self.pipeline_keys * 2 } else { self.pipeline_keys / 2 }.clamp(1, MAX_KEYS);
        Ok(parts)
    }

    /// Reads the next page of a large collection, and puts the collection back unless it is complete.
    async fn continue_large(
        &mut self,
        endpoint: &mut impl Endpoint,
        mut reading: Reading,
    ) -> Result<Option<Part>, Error> {
        let Reading { kind, count, before, .. } = reading;
        let commands = reading.start.commands(&reading.key, count, self.form);
        let outcome = transact(endpoint, self.database, vec![commands]).await?.remove(0);
        let page = match outcome.and_then(|replies| Page::parse(replies, kind, (&reading.start, count), self.form)) {
            Ok(Some(page)) => page,
            // The earlier parts can't be taken back, so an expiry in the past ends the collection.
            Ok(None) => {
                let (key, elements, expiry) = (reading.key, Vec::new(), Expiry::At(1));
                return Ok((before > 0).then_some(Part {
                    key,
                    kind,
                    elements,
                    groups: Vec::new(),
                    before,
                    is_last: true,
                    expiry,
                    last_id: None,
                }));
            }
            Err(_) if count > 1 => {
                self.large.push_front(Reading { count: count.min(FIRST_COUNT).div_ceil(8), ..reading });
                return Ok(None);
            }
            Err(text) => return Err(endpoint.refused(&format!("{text} (key '{}')", excerpt(&reading.key)))),
        };
        reading.has_shifted |= reading.length.is_some() && reading.length != page.length;
        let key = reading.key.clone();
        match page.next.clone() {
            Some(start) => {
                let (count, before) = (count_after(&page), before + page.elements.len() + page.groups.len());
                self.large.push_front(Reading { start, count, before, length: page.length, ..reading });
            }
            None if reading.has_shifted => self.shifted.add(&key),
            None => {}
        }
        Ok(Some(part_of(key, kind, before, page)).filter(|part| part.is_last || part.end() > before))
    }
}

fn part_of(key: Vec<u8>, kind: Kind, before: usize, page: Page) -> Part {
    let Page { elements, next, expiry, last_id, groups, .. } = page;
    Part { key, kind, elements, groups, before, is_last: next.is_none(), expiry, last_id }
}

/// The average size of a page's elements, in bytes; `None` for an empty page.
fn element_bytes(page: &Page) -> Option<usize> {
    bytes_of(&page.elements).checked_div(page.elements.len())
}

/// Whether this is a list that probably fits into one reply, judging by the elements of one page.
fn fits_one_reply(page: &Page) -> bool {
    let estimate =
        page.length.zip(element_bytes(page)).map(|(length, bytes)| length.saturating_mul(bytes + ELEMENT_BYTES));
    estimate.is_some_and(|bytes| bytes <= SNAPSHOT_BYTES)
}

/// The number of elements for the page after this one.
fn count_after(page: &Page) -> usize {
    element_bytes(page).map_or(FIRST_COUNT, |bytes| (PIECE_BYTES / bytes).clamp(1, MAX_COUNT))
}
