//! `Scan`: reads all keys with a prefix, page by page. A scan with values returns only strings, so the collections
//! need a second scan without values. `SeenStrings` tells which of its keys may be collections.
//!
//! Invariants: a key that exists during the whole scan is returned exactly once. A cursor is valid only in the server
//! process that issued it: if the server restarts, the scan fails instead of skipping keys. It reads one shard after the
//! other, and also fails if slots have moved by its end.

use std::hash::{BuildHasher as _, RandomState};

use kvs_protocol::limits::MAX_PAGE_ENTRIES;
use kvs_protocol::{Answer, Entry, Page, Verb};

use crate::connection::databases;
use crate::connection::retry::Retry;
use crate::connection::shards::{Layout, Router, needs_shard};
use crate::error::Error;
use crate::escape::excerpt;

/// The maximum number of keys in [`SeenStrings`]. They take 32 MiB.
const MAX_SEEN_KEYS: usize = 4 * 1024 * 1024;

/// A scan in progress.
pub(crate) struct Scan {
    database: u8,
    prefix: Vec<u8>,
    values: bool,
    /// The server's cursor of the next page; `None` before the first page of a shard and after its last.
    cursor: Option<String>,
    /// Whether the last page of the shard was read.
    is_complete: bool,
    /// In a store with several shards: the epoch at the start of the scan, and the shard that it reads.
    place: Option<(u64, u32)>,
    /// The shards, once they were compared with `place`.
    layout: Option<Layout>,
}

impl Scan {
    /// Scans the keys with a prefix in a database, with or without their values.
    pub(crate) fn new(database: u8, prefix: Vec<u8>, values: bool) -> Self {
        Self { database, prefix, values, cursor: None, is_complete: false, place: None, layout: None }
    }

    /// The start of the next page, for [`seek`](Self::seek); `None` before the first page of a shard and after its last.
    pub(crate) fn cursor(&self) -> Option<String> {
        let cursor = self.cursor.as_ref()?;
        Some(self.place.map_or_else(|| cursor.clone(), |(epoch, shard)| format!("{epoch} {shard} {cursor}")))
    }

    /// Continues an earlier scan.
    pub(crate) fn seek(&mut self, cursor: &str) {
        let in_shard = cursor.split_once(' ').and_then(|(epoch, rest)| {
            let (shard, rest) = rest.split_once(' ')?;
            Some(((epoch.parse().ok()?, shard.parse().ok()?), rest))
        });
        self.place = in_shard.map(|(place, _)| place);
        self.cursor = Some(in_shard.map_or(cursor, |(_, rest)| rest).to_owned());
    }

    /// Reads the next page, of at most `limit` keys; `None` after the last one. A page can be empty although more pages
    /// follow.
    pub(crate) async fn next_page(&mut self, session: &mut Router, limit: u64) -> Result<Option<Vec<Entry>>, Error> {
        if self.layout.is_none() && (self.place.is_some() || session.map().is_some() && !self.is_complete) {
            self.check_layout(session).await?;
        }
        if self.is_complete && !self.begin_next_shard(session).await? {
            return Ok(None);
        }
        match self.read_page(session, limit).await {
            Err(error) if needs_shard(&error) => {
                self.check_layout(session).await?;
                self.read_page(session, limit).await.map(Some)
            }
            page => page.map(Some),
        }
    }

    async fn read_page(&mut self, session: &mut Router, limit: u64) -> Result<Vec<Entry>, Error> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).clamp(1, MAX_PAGE_ENTRIES);
        let (prefix, cursor) = (self.prefix.clone(), self.cursor.clone());
        let verb = Verb::Scan { prefix, cursor, limit: Some(limit), values: self.values };
        let session = session.shard(self.place.map_or(0, |(_, shard)| shard))?;
        let Answer::Page(Page { entries, cursor }) = session.call_in(self.database, verb).await? else {
            return Err(session.unexpected("scan"));
        };
        self.is_complete = cursor.is_none();
        self.cursor = cursor;
        Ok(entries)
    }

    /// Reads the shards, and fails if slots have moved since the scan began.
    async fn check_layout(&mut self, session: &mut Router) -> Result<(), Error> {
        let layout = session.layout().await?;
        match self.place {
            None if self.cursor.is_none() => self.place = Some((layout.epoch, layout.owners[0])),
            Some((epoch, _)) if epoch == layout.epoch => {}
            _ => return Err(Error::SlotsMoved { place: session.target_name() }),
        }
        self.layout = Some(layout);
        Ok(())
    }

    /// Returns `false` after the last shard.
    async fn begin_next_shard(&mut self, session: &mut Router) -> Result<bool, Error> {
        let (Some((epoch, shard)), Some(layout)) = (self.place, &self.layout) else { return Ok(false) };
        let Some(&next) = layout.owners.iter().find(|number| **number > shard) else {
            return self.check_layout(session).await.map(|()| false);
        };
        (self.place, self.is_complete) = (Some((epoch, next)), false);
        Ok(true)
    }

    /// Counts the keys. Starts again if slots move meanwhile.
    pub(crate) async fn count(self, session: &mut Router) -> Result<u64, Error> {
        if self.prefix.is_empty()
            && let (counts, false) = databases::counts(session, &[self.database]).await?
        {
            return Ok(counts[0]);
        }
        let mut retry = Retry::new(session.timeout);
        loop {
            let (mut scan, mut count) = (Self::new(self.database, self.prefix.clone(), false), 0);
            loop {
                match scan.next_page(session, u64::MAX).await {
                    Ok(Some(page)) => count += page.len() as u64,
                    Ok(None) => return Ok(count),
                    Err(Error::SlotsMoved { .. }) if retry.pause().await => break,
                    Err(error) => return Err(error),
                }
            }
        }
    }
}

/// Refuses a prefix with a `*` that no key of these databases has, because it was meant as a pattern.
pub(crate) async fn refuse_pattern(session: &mut Router, databases: &[u8], prefix: &[u8]) -> Result<(), Error> {
    if prefix.contains(&b'*') && !has_prefix(session, databases, prefix).await? {
        return Err(no_wildcard(prefix));
    }
    Ok(())
}

/// Whether a key of these databases has the prefix.
pub(crate) async fn has_prefix(session: &mut Router, databases: &[u8], prefix: &[u8]) -> Result<bool, Error> {
    for &database in databases {
        let mut scan = Scan::new(database, prefix.to_vec(), false);
        while let Some(page) = scan.next_page(session, u64::MAX).await? {
            if !page.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The error for a prefix with a `*` that no key has.
pub(crate) fn no_wildcard(prefix: &[u8]) -> Error {
    let cause = format!("no key has the prefix '{}'", excerpt(prefix));
    Error::Condition(format!("{cause}; `*` is not a wildcard, so use --prefix without it"))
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
