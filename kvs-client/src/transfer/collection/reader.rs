//! `Reader`: reads collections from a store or from Redis, in parts of limited size.
//!
//! The keys are measured first. The first pages of many small ones are read in one pipeline, which completes most of
//! them. Each other collection is read on its own, from its beginning, with pages that suit the size of its elements.
//!
//! Invariants: a collection that takes one page is a snapshot. Of a larger one, each element that exists all the time is
//! read; `list` has the exceptions. The times of a hash's fields follow each page, and a field that has gone by then is
//! left out. The replies to a pipeline are planned to take [`REPLY_BYTES`].

mod list;
mod page;

use std::collections::VecDeque;

use kvs_protocol::Expiry;

use super::endpoint::{Endpoint, REPLY_BYTES, command, take_pipeline};
use super::field_times::{add_times, with_fields};
use super::kind::Kind;
use super::part::{PIECE_BYTES, Part, bytes_of};
use crate::error::Error;
use crate::escape::excerpt;

pub(crate) use page::ExpiryForm;
use page::{Page, Start};

/// The number of elements in the first page of a small key.
const FIRST_COUNT: usize = 128;
/// The number of elements in the first page of a large key, and the factor by which a page may exceed the previous one.
const GROWTH: usize = 8;
/// The maximum number of elements in a page. Redis serves no other client while it reads them.
const MAX_COUNT: usize = 1_000;
/// A page must fit into the free memory of Redis even if its elements suddenly have this size, in bytes.
const LARGE_ELEMENT_BYTES: usize = 128 * 1024;
/// The number of keys that are measured in one pipeline.
const MEASURED_KEYS: usize = 1_000;
/// The size of a key if the server refuses `MEMORY USAGE`, in bytes.
const ASSUMED_BYTES: usize = REPLY_BYTES / 16;

/// Reads the collections of one database at a time.
pub(crate) struct Reader {
    form: ExpiryForm,
    database: u32,
    unmeasured: VecDeque<Reading>,
    /// The keys that wait for their first page, each with its size in bytes.
    measured: VecDeque<(Reading, usize)>,
    /// The collections that need more than a first page. Only the first of them is in progress.
    large: VecDeque<Reading>,
    /// The lists in which the place was lost between two pages.
    shifted: Tally,
}

/// The progress in a collection.
struct Reading {
    key: Vec<u8>,
    kind: Kind,
    start: Start,
    /// The number of elements in the next page, in any page, and in the earlier parts.
    count: usize,
    max_count: usize,
    before: usize,
    /// The number of elements of a large key; 0 if it was not measured.
    length: usize,
}

impl Reading {
    const fn new(key: Vec<u8>, kind: Kind, start: Start) -> Self {
        Self { key, kind, start, count: FIRST_COUNT, max_count: MAX_COUNT, before: 0, length: 0 }
    }

    /// Chooses the size of the next page from the elements of this one.
    fn adapt(&mut self, page: &Page) {
        if let Some(bytes) = bytes_of(&page.elements).checked_div(page.elements.len()) {
            self.count = (REPLY_BYTES / bytes).min(self.count * GROWTH).clamp(1, self.max_count);
        }
    }

    /// The part with the content of a page; `None` if there is nothing to store.
    fn part(&self, page: Page) -> Option<Part> {
        let Page { elements, next, expiry, last_id, groups, .. } = page;
        let (key, kind, before) = (self.key.clone(), self.kind, self.before);
        let part = Part { key, kind, elements, groups, before, is_last: next.is_none(), expiry, last_id };
        // Only a stream exists without elements, and it has a last id.
        (part.end() > before || (part.is_last && (before > 0 || last_id.is_some()))).then_some(part)
    }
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
        let (unmeasured, measured, large, shifted) = Default::default();
        Self { form, database: 0, unmeasured, measured, large, shifted }
    }

    /// Names the next keys to read, in place of any incomplete ones.
    pub(crate) fn begin(&mut self, database: u32, keys: Vec<(Vec<u8>, Kind)>) {
        self.unmeasured = keys.into_iter().map(|(key, kind)| Reading::new(key, kind, Start::of(kind))).collect();
        (self.database, self.measured, self.large) = (database, VecDeque::new(), VecDeque::new());
    }

    /// A reader for the last ids and the consumer groups of streams, without their entries.
    pub(crate) fn of_groups(database: u32, streams: impl Iterator<Item = Vec<u8>>) -> Self {
        let unmeasured = streams.map(|key| Reading::new(key, Kind::Stream, Start::after_entries())).collect();
        Self { database, unmeasured, ..Self::new(ExpiryForm::TimeLeft) }
    }

    /// Whether all keys are complete.
    pub(crate) fn is_idle(&self) -> bool {
        self.unmeasured.is_empty() && self.measured.is_empty() && self.large.is_empty()
    }

    /// How much of the collection in progress has been read, if all of it counts as `whole`.
    pub(super) fn share_of(&self, whole: u64) -> u64 {
        let share = |reading: &Reading| (whole * reading.before as u64).checked_div(reading.length as u64);
        self.large.front().and_then(share).unwrap_or(0).min(whole)
    }

    /// Reads the next parts. There may be none although the reader is not idle yet.
    pub(crate) async fn next(&mut self, endpoint: &mut impl Endpoint) -> Result<Vec<Part>, Error> {
        match self.large.pop_front() {
            Some(reading) => Ok(self.continue_large(endpoint, reading).await?.into_iter().collect()),
            None if self.measured.is_empty() => self.measure(endpoint).await.map(|()| Vec::new()),
            None => self.read_first_pages(endpoint).await,
        }
    }

    /// Describes the lists whose copies a write may have damaged.
    pub(crate) fn shifted_lists(&self) -> Option<String> {
        let Tally(count, key) = &self.shifted;
        let text = "long lists changed while they were copied, so their copies may lack or repeat elements";
        (*count > 0).then(|| format!("{count} {text} (such as '{key}')"))
    }

    async fn measure(&mut self, endpoint: &mut impl Endpoint) -> Result<(), Error> {
        let keys: Vec<_> = self.unmeasured.drain(..MEASURED_KEYS.min(self.unmeasured.len())).collect();
        let samples = FIRST_COUNT.to_string().into_bytes();
        let commands: Vec<_> =
            keys.iter().map(|it| command(&[b"MEMORY", b"USAGE", &it.key, b"SAMPLES", &samples])).collect();
        let sizes = endpoint.send(self.database, &commands).await?;
        for (reading, size) in keys.into_iter().zip(sizes) {
            let bytes = size.count().unwrap_or(ASSUMED_BYTES);
            if bytes <= REPLY_BYTES {
                self.measured.push_back((reading, bytes));
                continue;
            }
            let counting = command(&[reading.kind.counting_command().as_bytes(), &reading.key]);
            let length = endpoint.send(self.database, &[counting]).await?.remove(0).count().unwrap_or(0);
            let safe_count = endpoint.room().map_or(MAX_COUNT, |room| room / LARGE_ELEMENT_BYTES);
            let max_count =
                (length.saturating_mul(REPLY_BYTES) / bytes).clamp(1, safe_count.clamp(2 * GROWTH, MAX_COUNT));
            self.large.push_back(Reading { count: GROWTH.min(max_count), max_count, length, ..reading });
        }
        Ok(())
    }

    async fn read_first_pages(&mut self, endpoint: &mut impl Endpoint) -> Result<Vec<Part>, Error> {
        let keys = take_pipeline(&mut self.measured);
        let reads: Vec<_> = keys.iter().map(|(it, _)| it.start.commands(&it.key, it.count, self.form)).collect();
        let mut replies = endpoint.send(self.database, &reads.concat()).await?.into_iter();
        let mut parts = Vec::new();
        for ((mut reading, _), read) in keys.into_iter().zip(reads) {
            let replies = replies.by_ref().take(read.len()).collect();
            match Page::parse(replies, reading.kind, (&reading.start, reading.count), self.form) {
                Ok(None) => {}
                Ok(Some(page)) if page.next.is_none() => parts.extend(reading.part(page)),
                Ok(Some(page)) => {
                    reading.adapt(&page);
                    self.large.push_back(reading);
                }
                // The reply may have been too large. Another error comes again, and is reported then.
                Err(_) => self.large.push_back(Reading { count: 1, ..reading }),
            }
        }
        self.with_field_times(endpoint, parts).await
    }

    /// Completes the hashes among whole collections. A hash that has lost a field meanwhile is read again, on its own.
    async fn with_field_times(&mut self, endpoint: &mut impl Endpoint, parts: Vec<Part>) -> Result<Vec<Part>, Error> {
        let (hashes, mut parts): (Vec<_>, Vec<_>) = parts.into_iter().partition(|part| part.kind == Kind::Hash);
        if hashes.is_empty() || !endpoint.has_field_times().await? {
            parts.extend(hashes);
            return Ok(parts);
        }
        let name = self.form.command_for_fields();
        let commands: Vec<_> = hashes.iter().map(|hash| with_fields(&[name, &hash.key], &hash.elements)).collect();
        for (mut hash, reply) in hashes.into_iter().zip(endpoint.send(self.database, &commands).await?) {
            let fields = hash.elements.len();
            match add_times(&mut hash.elements, reply, |time| self.form.expiry(time)) {
                Ok(()) if hash.elements.len() == fields => parts.push(hash),
                _ => self.large.push_back(Reading::new(hash.key, Kind::Hash, Start::of(Kind::Hash))),
            }
        }
        Ok(parts)
    }

    /// Completes a page of a large hash.
    async fn add_field_times(&self, endpoint: &mut impl Endpoint, key: &[u8], page: &mut Page) -> Result<(), Error> {
        if page.elements.is_empty() || !endpoint.has_field_times().await? {
            return Ok(());
        }
        let command = with_fields(&[self.form.command_for_fields(), key], &page.elements);
        let reply = endpoint.send(self.database, &[command]).await?.remove(0);
        add_times(&mut page.elements, reply, |time| self.form.expiry(time))
            .map_err(|text| endpoint.refused(&format!("{text} (key '{}')", excerpt(key))))
    }

    /// Reads the pages of the next part of a large collection, and puts the collection back unless it is complete.
    async fn continue_large(
        &mut self,
        endpoint: &mut impl Endpoint,
        mut reading: Reading,
    ) -> Result<Option<Part>, Error> {
        let (mut elements, mut bytes) = (Vec::new(), 0);
        let page = loop {
            // The earlier parts of a removed collection can't be taken back, so an expiry in the past ends it.
            let Some(mut page) = self.read_page(endpoint, &mut reading).await? else {
                break Page::empty(Expiry::At(1));
            };
            reading.adapt(&page);
            if reading.kind == Kind::Hash {
                self.add_field_times(endpoint, &reading.key, &mut page).await?;
            }
            bytes += bytes_of(&page.elements);
            elements.append(&mut page.elements);
            match page.next.take_if(|start| !start.is_in_groups() && bytes + REPLY_BYTES <= PIECE_BYTES) {
                Some(start) => reading.start = start,
                None => break Page { elements, ..page },
            }
        };
        if page.next.is_none() && page.is_uncertain {
            self.shifted.add(&reading.key);
        }
        let (next, part) = (page.next.clone(), reading.part(page));
        if let Some(start) = next {
            self.large.push_front(Reading {
                start,
                before: part.as_ref().map_or(reading.before, Part::end),
                ..reading
            });
        }
        Ok(part)
    }

    /// Reads one page; `None` if the key is gone. After an error it tries fewer elements, because a store limits replies.
    async fn read_page(&self, endpoint: &mut impl Endpoint, reading: &mut Reading) -> Result<Option<Page>, Error> {
        loop {
            let commands = reading.start.commands(&reading.key, reading.count, self.form);
            let replies = endpoint.send(self.database, &commands).await?;
            match Page::parse(replies, reading.kind, (&reading.start, reading.count), self.form) {
                Ok(page) => return Ok(page),
                Err(_) if reading.count > 1 => reading.count = reading.count.div_ceil(GROWTH),
                Err(text) => return Err(endpoint.refused(&format!("{text} (key '{}')", excerpt(&reading.key)))),
            }
        }
    }
}
