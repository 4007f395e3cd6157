//! A *flush* removes the keys of a database at one moment, however many they are. It stores one internal key, its
//! *record*, which *hides* each covered key with a lower sequence. A hidden key reads like an expired one. A *sweep* then
//! removes the hidden keys in ordinary rounds, and finally the record.
//!
//! Invariants:
//! * a record is the only change of its round, and is written while all keys are locked;
//! * two running flushes never share a database;
//! * a reader takes the [`Flushes`] before it looks up a key, because the sweep may end meanwhile.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};

use crate::execution::cause::Cause;
use crate::interface::database::{DATABASES, is_internal, split, stored_key};
use crate::interface::text;
use crate::system::sync::Lock as _;

/// The hidden channel on which a flush reports that it has taken effect. The message is empty.
pub const BEGUN_CHANNEL: &[u8] = b"\0kvs/shard/\0flush-begun";
/// The hidden channel on which a sweep reports that it has removed the record. The message is empty.
pub const SWEPT_CHANNEL: &[u8] = b"\0kvs/shard/\0flush-swept";
/// The start of the keys of records.
pub const RECORDS: &[u8] = b"\0kvs/page/own/flush/";
/// The start of the keys of the replication, which no flush covers.
const GROUP_PREFIX: &[u8] = b"\0raft/";
/// The expiry with which a hidden key is read. It has always passed, and no stored key has it.
pub(crate) const FLUSHED_AT: u64 = 0;

/// The removal of all keys with a prefix. Its JSON is the value of its record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Flush {
    /// A random number, which tells the flush from later ones.
    pub id: u64,
    /// `None` for all databases.
    pub database: Option<u8>,
    /// The beginning of the keys, as clients see them.
    #[serde(with = "text")]
    pub prefix: Vec<u8>,
}

impl Flush {
    /// The numbers of the flushed databases.
    pub fn databases(&self) -> impl Iterator<Item = u8> + use<> {
        databases(self.database)
    }

    /// Whether the flush concerns a stored key.
    pub(crate) fn covers(&self, stored_key: &[u8]) -> bool {
        let (database, name) = split(stored_key);
        let is_of_client = !is_internal(stored_key) && !stored_key.starts_with(GROUP_PREFIX);
        is_of_client && self.concerns(Some(database)) && name.starts_with(&self.prefix)
    }

    /// The start of all stored keys that the flush covers.
    pub(crate) fn stored_prefix(&self) -> Vec<u8> {
        self.database.map_or_else(Vec::new, |database| stored_key(database, &self.prefix).into_owned())
    }

    /// The cause of the flush's removals.
    pub(crate) fn cause(&self) -> Cause {
        if self.prefix.is_empty() { Cause::Flush } else { Cause::PrefixFlush }
    }

    pub(crate) fn record_key(&self) -> Vec<u8> {
        record_key(self.database)
    }

    pub(crate) fn to_record(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("numbers and texts can be written as JSON")
    }

    /// The flush in a record; `None` if the key and the value are not a record.
    #[must_use]
    pub fn of_record(key: &[u8], value: &[u8]) -> Option<Self> {
        let flush: Self = serde_json::from_slice(value).ok()?;
        (flush.database.is_none_or(|database| database < DATABASES) && flush.record_key() == key).then_some(flush)
    }

    fn concerns(&self, database: Option<u8>) -> bool {
        self.database.is_none() || database.is_none() || self.database == database
    }
}

/// Whether a stored key is that of a record.
#[inline]
#[must_use]
pub fn is_record(key: &[u8]) -> bool {
    key.starts_with(RECORDS)
}

/// Whether a stored key is that of the record of a flush that concerns a database.
#[must_use]
pub fn is_record_for(key: &[u8], database: u8) -> bool {
    [Some(database), None].into_iter().any(|flushed| key == record_key(flushed))
}

/// All keys that a record can have.
pub(crate) fn record_keys() -> impl Iterator<Item = Vec<u8>> {
    (0..DATABASES).map(Some).chain([None]).map(record_key)
}

fn record_key(database: Option<u8>) -> Vec<u8> {
    let name = database.map_or_else(|| "all".to_owned(), |number| number.to_string());
    [RECORDS, name.as_bytes()].concat()
}

fn databases(choice: Option<u8>) -> impl Iterator<Item = u8> {
    choice.map_or(0..DATABASES, |database| database..database + 1)
}

/// The flushes of a store at one moment. In all methods, a database of `None` stands for all.
#[derive(Debug, Clone, Default)]
pub struct Flushes {
    running: Vec<RunningFlush>,
    /// How often a flush of each database has begun or ended.
    changes: [u64; DATABASES as usize],
}

/// A flush whose record exists.
#[derive(Debug, Clone)]
pub(crate) struct RunningFlush {
    pub(crate) flush: Flush,
    /// The sequence of the record.
    pub(crate) sequence: u64,
}

impl Flushes {
    /// The flushes that may hide keys of a database.
    pub fn running_in(&self, database: Option<u8>) -> impl Iterator<Item = &Flush> {
        self.running.iter().map(|running| &running.flush).filter(move |flush| flush.concerns(database))
    }

    /// Whether a flush may hide keys of a database.
    #[must_use]
    pub fn is_running_in(&self, database: Option<u8>) -> bool {
        self.running_in(database).next().is_some()
    }

    /// A number that grows whenever a flush of a database begins or ends.
    #[must_use]
    pub fn changes_in(&self, database: Option<u8>) -> u64 {
        databases(database).map(|database| self.changes[usize::from(database)]).sum()
    }

    /// The flush that hides a key whose record has this sequence.
    pub(crate) fn hiding(&self, key: &[u8], sequence: u64) -> Option<&RunningFlush> {
        self.of_database(split(key).0).filter(|running| sequence < running.sequence && running.flush.covers(key))
    }

    /// The sequence of the newest record; 0 if there is none.
    pub(crate) fn last_sequence(&self) -> u64 {
        self.running.iter().map(|running| running.sequence).max().unwrap_or(0)
    }

    /// The running flush of a database.
    pub(crate) fn of_database(&self, database: u8) -> Option<&RunningFlush> {
        self.running.iter().find(|running| running.flush.concerns(Some(database)))
    }

    /// The cause of the removal of a hidden key.
    pub(crate) fn cause_for(&self, key: &[u8]) -> Cause {
        self.of_database(split(key).0).map_or(Cause::Request, |running| running.flush.cause())
    }

    fn count_change(&mut self, flush: &Flush) {
        for database in flush.databases() {
            self.changes[usize::from(database)] += 1;
        }
    }
}

/// The present [`Flushes`] of a store.
#[derive(Default)]
pub(crate) struct CurrentFlushes {
    /// Saves the lock while no flush is running.
    is_running: AtomicBool,
    /// Last in the lock order.
    flushes: Mutex<Arc<Flushes>>,
}

impl CurrentFlushes {
    pub(crate) fn get(&self) -> Arc<Flushes> {
        Arc::clone(&self.flushes.locked())
    }

    #[inline]
    pub(crate) fn is_running(&self) -> bool {
        self.is_running.load(Ordering::SeqCst)
    }

    /// Like [`get`](Self::get); `None` if no key is hidden.
    #[inline]
    pub(crate) fn if_running(&self) -> Option<Arc<Flushes>> {
        self.is_running().then(|| self.get())
    }

    /// Notes that the record of a flush has been stored with this sequence.
    pub(crate) fn begin(&self, flush: Flush, sequence: u64) {
        self.change(|flushes| {
            debug_assert!(!flushes.is_running_in(flush.database), "two running flushes never share a database");
            flushes.count_change(&flush);
            flushes.running.push(RunningFlush { flush, sequence });
        });
    }

    /// Notes that a record has been removed.
    pub(crate) fn end(&self, record_key: &[u8]) {
        self.change(|flushes| {
            if let Some(place) = flushes.running.iter().position(|running| running.flush.record_key() == record_key) {
                let ended = flushes.running.remove(place);
                flushes.count_change(&ended.flush);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Flushes)) {
        let mut flushes = self.flushes.locked();
        change(Arc::make_mut(&mut flushes));
        self.is_running.store(!flushes.running.is_empty(), Ordering::SeqCst);
    }
}

impl std::fmt::Debug for CurrentFlushes {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.get().fmt(formatter)
    }
}
