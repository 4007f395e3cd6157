//! `Scan`: reads all keys with a prefix, page by page. A scan with values returns only strings, so the collections
//! need a second scan without values. `SeenStrings` tells which of its keys may be collections.
//!
//! Invariants: a key that exists during the whole scan is returned exactly once. A cursor is valid only in the server
//! process that issued it: if the server restarts, the scan fails instead of skipping keys.

use std::hash::{BuildHasher as _, RandomState};

use kvs_protocol::limits::MAX_PAGE_ENTRIES;
use kvs_protocol::{Answer, Entry, Page, Verb};

use crate::databases;
use crate::error::Error;
use crate::session::Session;

/// The maximum number of keys in [`SeenStrings`]. They take 32 MiB.
const MAX_SEEN_KEYS: usize = 4 * 1024 * 1024;

/// A scan in progress.
pub(crate) struct Scan {
    database: u8,
    prefix: Vec<u8>,
    values: bool,
    /// The cursor of the next page; `None` before the first page and after the last.
    pub(crate) cursor: Option<String>,
    /// Whether the last page was read.
    is_complete: bool,
}

impl Scan {
    /// Scans the keys with a prefix in a database, with or without their values.
    pub(crate) fn new(database: u8, prefix: Vec<u8>, values: bool) -> Self {
        Self { database, prefix, values, cursor: None, is_complete: false }
    }

    /// Reads the next page, of at most `limit` keys; `None` after the last one. A page can be empty although more pages
    /// follow.
    pub(crate) async fn next_page(&mut self, session: &mut Session, limit: u64) -> Result<Option<Vec<Entry>>, Error> {
        if self.is_complete {
            return Ok(None);
        }
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).clamp(1, MAX_PAGE_ENTRIES);
        let (prefix, cursor) = (self.prefix.clone(), self.cursor.clone());
        let verb = Verb::Scan { prefix, cursor, limit: Some(limit), values: self.values, numbered: false };
        let Answer::Page(Page { entries, cursor }) = session.call_in(self.database, verb).await? else {
            return Err(session.unexpected("scan"));
        };
        self.is_complete = cursor.is_none();
        self.cursor = cursor;
        Ok(Some(entries))
    }

    /// Counts the keys.
    pub(crate) async fn count(mut self, session: &mut Session) -> Result<u64, Error> {
        if self.prefix.is_empty() {
            return databases::count(session, self.database).await;
        }
        let mut count = 0;
        while let Some(page) = self.next_page(session, u64::MAX).await? {
            count += page.len() as u64;
        }
        Ok(count)
    }
}

/// The hashes of the keys that a scan with values has returned. They save asking the server for the type of each key.
#[derive(Default)]
pub(crate) struct SeenStrings {
    hasher: RandomState,
    hashes: Vec<u64>,
    is_sorted: bool,
}

impl SeenStrings {
    /// Records the keys of a page, as far as there is room.
    pub(crate) fn add(&mut self, page: &[Entry]) {
        let room = MAX_SEEN_KEYS - self.hashes.len();
        self.hashes.extend(page.iter().take(room).map(|entry| self.hasher.hash_one(&entry.key)));
        self.is_sorted = false;
    }

    /// The keys of a page that were not recorded.
    pub(crate) fn others(&mut self, page: Vec<Entry>) -> Vec<Vec<u8>> {
        if !std::mem::replace(&mut self.is_sorted, true) {
            self.hashes.sort_unstable();
        }
        let keys = page.into_iter().map(|entry| entry.key);
        keys.filter(|key| self.hashes.binary_search(&self.hasher.hash_one(key)).is_err()).collect()
    }
}
