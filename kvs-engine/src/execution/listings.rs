//! `Listings` finds the keys that a database has at one moment, while writes go on. A listing scans the database, and the
//! engine notes each write meanwhile. The notes correct the pages, so the result is the state at the end of the scan.
//!
//! Invariant: the engine notes all writes of a batch at once, before a scan that has seen one of them ends its page.

use std::collections::HashMap;
use std::mem::take;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use crate::error::Result;
use crate::execution::draft::Change;
use crate::execution::flushes::Flush;
use crate::interface::database::{belongs_to, split};
use crate::interface::limits::MAX_PAGE_KEYS;
use crate::interface::scan::{Page, Scan};
use crate::system::clock::Clock;
use crate::system::sync::Lock as _;

/// The keys that a caller wants.
#[derive(Clone, Copy)]
pub struct Listing<'a> {
    /// The database.
    pub database: u8,
    /// The beginning of the keys, as clients see them.
    pub prefix: &'a [u8],
    /// Chooses among the keys with that prefix.
    pub is_wanted: &'a dyn Fn(&[u8]) -> bool,
    /// Whether the caller accepts this number of keys, with this number of bytes.
    pub fits: &'a dyn Fn(usize, usize) -> bool,
}

/// The time until which a key exists, in milliseconds since 1970.
#[derive(Clone, Copy)]
pub(crate) struct ExistsUntil(u64);

impl ExistsUntil {
    pub(crate) fn of(exists: bool, expires_at: Option<u64>) -> Self {
        Self(if exists { expires_at.unwrap_or(u64::MAX) } else { 0 })
    }

    /// The key of a change, and its state afterwards.
    pub(crate) fn after((key, held): &Change) -> (&[u8], Self) {
        (key, Self::of(held.is_some(), held.as_ref().and_then(|held| held.expires_at)))
    }
}

/// The running listings of one store.
#[derive(Default)]
pub(super) struct Listings {
    /// Saves the lock while no listing is running.
    is_running: AtomicBool,
    /// Taken under the locks of the engine, and before those of the notes.
    running: Mutex<Vec<Arc<Notes>>>,
}

/// The writes since the last page of one listing.
struct Notes {
    database: u8,
    prefix: Vec<u8>,
    writes: Mutex<Vec<Note>>,
}

enum Note {
    Write(Vec<u8>, ExistsUntil),
    /// All keys with this prefix are gone.
    Flush(Vec<u8>),
}

/// Notes writes until it is dropped.
struct Noting<'a> {
    listings: &'a Listings,
    notes: Arc<Notes>,
}

impl Listings {
    /// Notes the writes of one batch, by their stored keys.
    #[inline]
    pub(super) fn note<'k>(&self, writes: impl Iterator<Item = (&'k [u8], ExistsUntil)> + Clone) {
        if self.is_running.load(Ordering::SeqCst) {
            self.note_for_all(writes);
        }
    }

    #[cold]
    fn note_for_all<'k>(&self, writes: impl Iterator<Item = (&'k [u8], ExistsUntil)> + Clone) {
        for notes in &*self.running.locked() {
            let mut noted = notes.writes.locked();
            for (key, until) in writes.clone() {
                let name = split(key).1;
                if belongs_to(key, notes.database) && name.starts_with(&notes.prefix) {
                    noted.push(Note::Write(name.to_vec(), until));
                }
            }
        }
    }

    /// Notes a flush that hides its keys.
    pub(super) fn note_flush(&self, flush: &Flush) {
        for notes in &*self.running.locked() {
            if flush.databases().any(|database| database == notes.database) {
                notes.writes.locked().push(Note::Flush(flush.prefix.clone()));
            }
        }
    }

    /// Implements [`Backend::list_at_once`](crate::Backend::list_at_once), but does not wait until the noted writes
    /// are durable. `read_page` scans the listing's database.
    pub(super) fn list(
        &self,
        listing: Listing<'_>,
        clock: &Clock,
        read_page: impl Fn(&Scan) -> Result<Page>,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        let noting = Noting::begin(self, listing);
        let mut found = Found::default();
        let mut scan =
            Scan { prefix: listing.prefix.to_vec(), values: false, max_keys: MAX_PAGE_KEYS, ..Scan::default() };

        loop {
            let page = read_page(&scan)?;
            let written = take(&mut *noting.notes.writes.locked());
            let now = clock.now();

            let scanned =
                page.entries.into_iter().map(|entry| Note::Write(entry.key, ExistsUntil::of(true, entry.expires_at)));
            for note in scanned.chain(written) {
                match note {
                    Note::Write(key, until) if (listing.is_wanted)(&key) => found.update(key, until, now),
                    Note::Write(..) => {}
                    Note::Flush(prefix) => found.remove_with_prefix(&prefix),
                }
            }
            if !(listing.fits)(found.keys.len(), found.bytes) {
                return Ok(None);
            }

            scan.after = page.next;
            if scan.after.is_none() {
                return Ok(Some(found.existing_at(now)));
            }
        }
    }
}

impl<'a> Noting<'a> {
    fn begin(listings: &'a Listings, Listing { database, prefix, .. }: Listing<'_>) -> Self {
        let notes = Arc::new(Notes { database, prefix: prefix.to_vec(), writes: Mutex::default() });
        let mut running = listings.running.locked();
        running.push(Arc::clone(&notes));
        listings.is_running.store(true, Ordering::SeqCst);
        Self { listings, notes }
    }
}

impl Drop for Noting<'_> {
    fn drop(&mut self) {
        let mut running = self.listings.running.locked();
        running.retain(|notes| !Arc::ptr_eq(notes, &self.notes));
        self.listings.is_running.store(!running.is_empty(), Ordering::SeqCst);
    }
}

/// The keys of a listing so far, and their size.
#[derive(Default)]
struct Found {
    keys: HashMap<Vec<u8>, ExistsUntil>,
    bytes: usize,
}

impl Found {
    fn update(&mut self, key: Vec<u8>, until: ExistsUntil, now: u64) {
        let bytes = key.len();
        let previous = if until.0 > now {
            self.bytes += bytes;
            self.keys.insert(key, until)
        } else {
            self.keys.remove(&key)
        };
        if previous.is_some() {
            self.bytes -= bytes;
        }
    }

    fn remove_with_prefix(&mut self, prefix: &[u8]) {
        self.keys.retain(|key, _| !key.starts_with(prefix));
        self.bytes = self.keys.keys().map(Vec::len).sum();
    }

    fn existing_at(self, now: u64) -> Vec<Vec<u8>> {
        self.keys.into_iter().filter(|(_, until)| until.0 > now).map(|(key, _)| key).collect()
    }
}
