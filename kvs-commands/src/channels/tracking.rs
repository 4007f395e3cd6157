//! `Tracking` tells the clients that cache values when a key has changed. The changes come from the engine's feed, so
//! they include writes through other members, expiries and evictions.
//!
//! Invariants:
//! * a key is remembered before its read runs, and forgotten only with an invalidation. So the connection must write an
//!   invalidation after the replies to all commands that it had read by then;
//! * a client that would miss an invalidation is disconnected instead.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_engine::database::split;
use kvs_engine::feed::{Cause, Event};
use kvs_engine::flushes::BEGUN_CHANNEL;
use kvs_memory::caps;

use super::inbox::{Inbox, Loss, Needed};
use crate::value::Value;

/// What a key takes besides its bytes, and what each of its readers takes.
const KEY_BYTES: usize = 160;
const READER_BYTES: usize = 16;

/// The connections that track keys, and the keys that they have read.
#[derive(Debug, Default)]
pub(crate) struct Tracking {
    is_used: AtomicBool,
    /// Taken before the lock of the subscriptions.
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// By the number of the connection.
    receivers: BTreeMap<u64, Receiver>,
    /// The prefixes of each connection in the mode `BCAST`.
    prefixes: BTreeMap<u64, Vec<Vec<u8>>>,
    /// The connections that have read each stored key. Some may have ended.
    readers: HashMap<Vec<u8>, BTreeSet<u64>>,
    bytes: usize,
}

/// Where the invalidations of a connection go.
#[derive(Debug)]
pub(crate) enum Receiver {
    /// To a connection of RESP3.
    Pushes(Arc<Inbox>),
    /// To the connection with this number, while it is subscribed to the channel of invalidations.
    Subscriber(u64),
}

/// Delivers invalidations.
pub(super) trait Courier {
    /// Sends a list of keys, or nil for all keys, if the receiver has the `needed` rights.
    fn deliver(&self, receiver: &Receiver, keys: &Value, needed: Needed);
}

impl Tracking {
    /// Begins to track for a connection, or changes how. It has `prefixes` in the mode `BCAST`.
    pub(super) fn begin(&self, number: u64, receiver: Receiver, prefixes: Option<Vec<Vec<u8>>>) {
        let mut table = self.lock();
        table.receivers.insert(number, receiver);
        table.prefixes.extend(prefixes.map(|prefixes| (number, prefixes)));
        self.is_used.store(true, Ordering::SeqCst);
    }

    pub(super) fn end(&self, number: u64) {
        let mut table = self.lock();
        table.receivers.remove(&number);
        table.prefixes.remove(&number);
        if table.receivers.is_empty() {
            *table = Table::default();
            self.is_used.store(false, Ordering::SeqCst);
        }
    }

    /// Remembers stored keys that a connection is about to read.
    pub(super) fn remember(&self, courier: &dyn Courier, number: u64, keys: impl Iterator<Item = Vec<u8>>) {
        let table = &mut *self.lock();
        for key in keys {
            let key_bytes = KEY_BYTES + key.len();
            let readers = table.readers.entry(key).or_default();
            table.bytes += if readers.is_empty() { key_bytes } else { 0 };
            table.bytes += if readers.insert(number) { READER_BYTES } else { 0 };
            while table.bytes > caps::TRACKED_KEYS.bytes() {
                let keys: Vec<_> = table.readers.keys().take(table.readers.len().div_ceil(16)).cloned().collect();
                keys.iter().for_each(|key| table.invalidate(courier, key, false));
            }
        }
    }

    /// Invalidates the keys that have changed.
    #[inline]
    pub(super) fn report(&self, courier: &dyn Courier, events: &[Event]) {
        if self.is_used.load(Ordering::SeqCst) {
            let mut table = self.lock();
            for event in events {
                match event {
                    // The message of the flush has invalidated the key.
                    Event::Change { cause: Cause::Flush, .. } => {}
                    Event::Change { key, .. } => table.invalidate(courier, key, true),
                    Event::Message { channel, .. } if channel == BEGUN_CHANNEL => table.invalidate_all(courier),
                    Event::Message { .. } => {}
                }
            }
        }
    }

    /// Invalidates all keys, because some have come or gone without events.
    pub(super) fn invalidate_all(&self, courier: &dyn Courier) {
        self.lock().invalidate_all(courier);
    }

    /// Disconnects the receivers of pushes, because the server has skipped changes.
    pub(super) fn report_gap(&self) {
        for receiver in self.lock().receivers.values() {
            if let Receiver::Pushes(inbox) = receiver {
                inbox.lose(Loss::Gap);
            }
        }
    }

    /// The number of connections that track keys.
    pub(super) fn clients(&self) -> usize {
        self.lock().receivers.len()
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn invalidate_all(&mut self, courier: &dyn Courier) {
        (self.readers, self.bytes) = (HashMap::new(), 0);
        self.receivers.values().for_each(|receiver| courier.deliver(receiver, &Value::Nil, Needed::Nothing));
    }

    /// Forgets a stored key, and tells its readers. If it has changed, also tells those who follow its prefix.
    fn invalidate(&mut self, courier: &dyn Courier, stored: &[u8], has_changed: bool) {
        let ((database, key), readers) = (split(stored), self.readers.remove(stored).unwrap_or_default());
        if !readers.is_empty() {
            self.bytes -= KEY_BYTES + stored.len() + readers.len() * READER_BYTES;
        }
        let follows = |prefixes: &[Vec<u8>]| has_changed && prefixes.iter().any(|prefix| key.starts_with(prefix));
        let followers = self.prefixes.iter().filter(|(_, prefixes)| follows(prefixes)).map(|(number, _)| number);
        for receiver in readers.iter().chain(followers).filter_map(|number| self.receivers.get(number)) {
            courier.deliver(receiver, &Value::strings([key]), Needed::Key { database, name: key });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    impl Courier for Cell<usize> {
        fn deliver(&self, _: &Receiver, _: &Value, _: Needed) {
            self.set(self.get() + 1);
        }
    }

    #[test]
    fn a_full_table_invalidates_each_key_that_it_forgets() {
        let (tracking, invalidated) = (Tracking::default(), Cell::new(0));
        tracking.begin(1, Receiver::Subscriber(1), None);
        tracking.remember(&invalidated, 1, (0..120_000).map(|number| format!("key/{number}").into_bytes()));
        let table = tracking.lock();
        assert!(table.bytes <= caps::TRACKED_KEYS.bytes() && invalidated.get() > 0);
        assert_eq!(table.readers.len() + invalidated.get(), 120_000);
    }
}
