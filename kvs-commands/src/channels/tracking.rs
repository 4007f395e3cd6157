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
use kvs_engine::feed::Event;
use kvs_protocol::resp::Version;

use super::Channels;
use super::inbox::{Frame, Inbox, Loss};
use crate::encoding::write_value;
use crate::scope::Scope;
use crate::value::Value;

/// The channel on which a client of RESP2 receives invalidations.
const CHANNEL: &[u8] = b"__redis__:invalidate";
/// The memory of the remembered keys, in bytes. Beyond it, a sixteenth of them is invalidated.
const MAX_BYTES: usize = 16 * 1024 * 1024;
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
    /// To the connection with this number, while it is subscribed to [`CHANNEL`].
    Subscriber(u64),
}

/// The options of `CLIENT TRACKING`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) mode: Mode,
    pub(crate) prefixes: Vec<Vec<u8>>,
    pub(crate) redirect: Option<u64>,
    pub(crate) no_loop: bool,
}

/// Which keys a connection tracks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Those that it reads.
    #[default]
    Reads,
    /// Those that it reads after `CLIENT CACHING YES`.
    OptIn,
    /// Those that it reads, except after `CLIENT CACHING NO`.
    OptOut,
    /// Those with one of its prefixes.
    Broadcast,
}

/// A connection tracks keys until this value is dropped.
#[derive(Debug)]
pub(crate) struct Tracker {
    number: u64,
    channels: Arc<Channels>,
    pub(crate) options: Options,
}

impl Tracker {
    pub(crate) fn new(number: u64, channels: &Arc<Channels>) -> Self {
        channels.keep_strings();
        Self { number, channels: Arc::clone(channels), options: Options::default() }
    }

    /// Begins to track, or changes the options.
    pub(crate) fn set(&mut self, options: Options, receiver: Receiver) {
        let mut table = self.channels.tracking.lock();
        table.receivers.insert(self.number, receiver);
        if options.mode == Mode::Broadcast {
            table.prefixes.insert(self.number, options.prefixes.clone());
        }
        self.channels.tracking.is_used.store(true, Ordering::SeqCst);
        self.options = options;
    }

    /// Remembers stored keys that the connection is about to read.
    pub(crate) fn remember(&self, keys: impl Iterator<Item = Vec<u8>>) {
        let table = &mut *self.channels.tracking.lock();
        for key in keys {
            let key_bytes = KEY_BYTES + key.len();
            let readers = table.readers.entry(key).or_default();
            table.bytes += if readers.is_empty() { key_bytes } else { 0 };
            table.bytes += if readers.insert(self.number) { READER_BYTES } else { 0 };
            while table.bytes > MAX_BYTES {
                let keys: Vec<_> = table.readers.keys().take(table.readers.len().div_ceil(16)).cloned().collect();
                keys.iter().for_each(|key| table.invalidate(&self.channels, key, false));
            }
        }
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        let mut table = self.channels.tracking.lock();
        table.receivers.remove(&self.number);
        table.prefixes.remove(&self.number);
        if table.receivers.is_empty() {
            *table = Table::default();
            self.channels.tracking.is_used.store(false, Ordering::SeqCst);
        }
    }
}

impl Tracking {
    /// Invalidates the keys that have changed.
    #[inline]
    pub(super) fn report(&self, channels: &Channels, events: &[Event]) {
        if self.is_used.load(Ordering::SeqCst) {
            let mut table = self.lock();
            for event in events {
                if let Event::Change { key, .. } = event {
                    table.invalidate(channels, key, true);
                }
            }
        }
    }

    /// Invalidates all keys, because some have come or gone without events.
    pub(super) fn invalidate_all(&self, channels: &Channels) {
        let mut table = self.lock();
        (table.readers, table.bytes) = (HashMap::new(), 0);
        table.receivers.values().for_each(|receiver| receiver.send(channels, &Value::Nil, Scope::NOTHING));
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
    /// Forgets a stored key, and tells its readers. If it has changed, also tells those who follow its prefix.
    fn invalidate(&mut self, channels: &Channels, stored: &[u8], has_changed: bool) {
        let ((database, key), readers) = (split(stored), self.readers.remove(stored).unwrap_or_default());
        if !readers.is_empty() {
            self.bytes -= KEY_BYTES + stored.len() + readers.len() * READER_BYTES;
        }
        let follows = |prefixes: &[Vec<u8>]| has_changed && prefixes.iter().any(|prefix| key.starts_with(prefix));
        let followers = self.prefixes.iter().filter(|(_, prefixes)| follows(prefixes)).map(|(number, _)| number);
        for receiver in readers.iter().chain(followers).filter_map(|number| self.receivers.get(number)) {
            receiver.send(channels, &Value::strings([key]), Scope::database(database));
        }
    }
}

impl Receiver {
    fn send(&self, channels: &Channels, keys: &Value, needed: Scope) {
        let push = |inbox: &Inbox, start: &[&[u8]], version| {
            let (words, mut frame) = (start.iter().copied().map(Value::bytes).chain([keys.clone()]), Vec::new());
            write_value(&mut frame, &Value::Array(words.collect()), version);
            inbox.push_message(&Frame::of_message(frame, &channels.held_bytes), needed);
        };
        match self {
            Self::Pushes(inbox) => push(inbox, &[b"invalidate"], Version::Three),
            Self::Subscriber(number) => {
                let lists = channels.lock();
                let inbox = lists.channels.get(CHANNEL).and_then(|audience| audience.inboxes.get(number));
                inbox.inspect(|inbox| push(inbox, &[b"message", CHANNEL], Version::Two));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_invalidates_each_key_that_it_forgets() {
        let (channels, inbox, mut pushed) = (Arc::<Channels>::default(), Arc::<Inbox>::default(), Vec::new());
        inbox.set_scope(Scope::ALL);
        let mut tracker = Tracker::new(1, &channels);
        tracker.set(Options::default(), Receiver::Pushes(Arc::clone(&inbox)));
        tracker.remember((0..120_000).map(|number| format!("key/{number}").into_bytes()));
        inbox.write(Version::Three, 0, usize::MAX, &mut pushed);
        let (table, invalidated) = (channels.tracking.lock(), pushed.iter().filter(|byte| **byte == b'>').count());
        assert!(table.bytes <= MAX_BYTES && invalidated > 0);
        assert_eq!(table.readers.len() + invalidated, 120_000);
    }
}
