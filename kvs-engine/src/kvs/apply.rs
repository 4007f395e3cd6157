//! Stores the changes of committed entries on a member of a group. The leader has decided each change, and has included
//! its trash, so they need no draft.
//!
//! Invariants:
//! * the changes of one call are one atomic batch, which has only the last change of each key;
//! * the stored data and the results don't depend on which entries a member applies together. The caller
//!   passes the entry that begins a flush alone, because a batch does not keep the order of its changes.

use std::collections::hash_map::{Entry, HashMap};
use std::hash::{BuildHasherDefault, Hash, Hasher};

use super::batch::{EncodedBatch, lock_shards};
use super::index::{KeyHash, MAX_UNRESIDENT_BYTES, PREFETCHED_KEYS};
use super::mutate::Writer;
use super::prefetch::hash_and_prefetch;
use super::read::{Found, Reader};
use super::record::Write;
use super::response::PendingResponse;
use super::summaries::Summaries;
use crate::error::Result;
use crate::execution::cause::Cause;
use crate::execution::draft::{Change, ContentChange};
use crate::execution::flushes::FLUSHED_AT;
use crate::execution::write_rules::Permit;
use crate::interface::completion::Completion;
use crate::interface::kind::Kind;
use crate::interface::operation::Outcome;
use crate::interface::stats::{Observer, observe};
use crate::log::space::Purpose;
use crate::pages::head::page_map::PageHasher;

/// The changes of one entry, in their order.
#[derive(Debug, Clone, Copy)]
pub struct TimedChanges<'a> {
    /// A change with an expiry at or before `now` removes its key.
    pub changes: &'a [Change],
    /// On the leader that has run the entry, the last change of each key as it has it in memory, in ascending key order.
    /// Otherwise empty.
    pub contents: &'a [ContentChange],
    /// The time of the entry, in milliseconds since 1970.
    pub now: u64,
}

/// The state of a key just before a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The store lacks the key.
    Missing,
    /// The store has the key, but it has expired. The expiry of fields does not count, because the leader decides on it.
    Expired,
    /// The store has the key, but its whole database was flushed.
    Flushed,
    /// The key exists.
    Live,
}

impl Presence {
    fn of_stored(expires_at: Option<u64>, now: u64) -> Self {
        if expires_at.is_some_and(|at| at <= now) { Self::Expired } else { Self::Live }
    }

    fn of_hidden(cause: Cause) -> Self {
        if cause == Cause::Flush { Self::Flushed } else { Self::Live }
    }
}

/// Implements [`KvStore::apply_changes`](crate::KvStore::apply_changes). With `summaries`, the results ignore flushes.
pub(super) fn apply(
    writer: &Writer,
    observer: &dyn Observer,
    entries: &[TimedChanges<'_>],
    summaries: Option<&Summaries>,
) -> Result<Vec<Presence>> {
    let hashes = hash_keys(&writer.reader, entries);
    let _locks = writer.key_locks.lock_some(&hashes);

    let mut last_writes = LastWrites::with_capacity(&writer.reader, summaries, hashes.len());
    let mut presences = Vec::with_capacity(hashes.len());
    let mut expired_keys = 0;
    for &TimedChanges { changes, contents, now } in entries {
        for change @ (key, held) in changes {
            let is_expired = held.as_ref().is_some_and(|held| held.is_expired(now));
            let mut write = if is_expired { Write::plain(key, None) } else { Write::from(change) };
            // A short string gets no resident, so it needs no search.
            if write.value.is_some_and(|value| write.kind != Kind::String || value.len() > MAX_UNRESIDENT_BYTES) {
                let place = contents.binary_search_by_key(&key, |(key, _)| key);
                write.content = place.ok().and_then(|place| contents[place].1.as_ref());
            }
            let presence = last_writes.add(write, hashes[presences.len()], now)?;
            expired_keys += u64::from(held.is_none() && presence == Presence::Expired);
            presences.push(presence);
        }
    }

    last_writes.append(writer)?;
    if expired_keys > 0 {
        observe(observer, |observer| observer.expired(expired_keys));
    }
    Ok(presences)
}

/// The hash of each change's key. Also prefetches the old records.
fn hash_keys(reader: &Reader, entries: &[TimedChanges<'_>]) -> Vec<KeyHash> {
    let keys: Vec<&[u8]> = entries.iter().flat_map(|entry| entry.changes).map(|(key, _)| &key[..]).collect();
    let mut hashes = Vec::with_capacity(keys.len());
    for keys in keys.chunks(PREFETCHED_KEYS) {
        hashes.extend_from_slice(&hash_and_prefetch(reader, keys)[..keys.len()]);
    }
    hashes
}

/// A key with its hash in the index. That hash has a secret key, so a map can use it as it is.
#[derive(PartialEq, Eq)]
struct HashedKey<'a>(KeyHash, &'a [u8]);

impl Hash for HashedKey<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.bits.into());
    }
}

/// The last write of each key so far.
struct LastWrites<'a> {
    reader: &'a Reader,
    summaries: Option<&'a Summaries>,
    writes: Vec<Write<'a>>,
    /// The lookup of each write's key.
    found: Vec<Found>,
    /// The place of each key in both lists.
    places: HashMap<HashedKey<'a>, usize, BuildHasherDefault<PageHasher>>,
}

impl<'a> LastWrites<'a> {
    fn with_capacity(reader: &'a Reader, summaries: Option<&'a Summaries>, keys: usize) -> Self {
        let places = HashMap::with_capacity_and_hasher(keys, BuildHasherDefault::new());
        Self { reader, summaries, writes: Vec::with_capacity(keys), found: Vec::with_capacity(keys), places }
    }

    /// Adds a write, and returns the state of its key before it. The caller holds the key's lock.
    fn add(&mut self, write: Write<'a>, hash: KeyHash, now: u64) -> Result<Presence> {
        let presence = match self.places.entry(HashedKey(hash, write.key)) {
            Entry::Occupied(place) => {
                let earlier = std::mem::replace(&mut self.writes[*place.get()], write);
                earlier.value.map(|_| Presence::of_stored(earlier.expires_at, now))
            }
            Entry::Vacant(place) => {
                let found = match self.summaries.and_then(|it| it.find(self.reader, hash, write.key)) {
                    Some(found) => found,
                    None => self.reader.find(hash, write.key, false)?,
                };
                let presence = found.content.as_ref().map(|old| match old.expires_at {
                    Some(FLUSHED_AT) => Presence::of_hidden(self.reader.flushes.get().cause_for(write.key)),
                    expires_at => Presence::of_stored(expires_at, now),
                });
                place.insert(self.writes.len());
                self.writes.push(write);
                self.found.push(found);
                presence
            }
        };
        Ok(presence.unwrap_or(Presence::Missing))
    }

    /// Appends the writes as one batch. It may use the reserved space, because a committed entry must not fail.
    fn append(mut self, writer: &Writer) -> Result<()> {
        self.drop_needless_removals();
        if self.writes.is_empty() {
            return Ok(());
        }
        for write in &self.writes {
            writer.raise_version_for(*write)?;
        }

        let batch = EncodedBatch::of(&self.writes, Purpose::Shrink);
        let shards = lock_shards(self.reader, &self.writes, &mut self.found)?;
        let response = || PendingResponse::new(Completion::call(drop), Ok(Outcome::Done));
        writer.write_all(Permit::of_upkeep(), &batch, &self.found, shards, response)
    }

    /// A key without a record needs no record of its removal.
    fn drop_needless_removals(&mut self) {
        for place in (0..self.writes.len()).rev() {
            if self.writes[place].value.is_none() && self.found[place].place.is_none() {
                self.writes.swap_remove(place);
                self.found.swap_remove(place);
            }
        }
    }
}
