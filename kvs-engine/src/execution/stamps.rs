//! `Stamps` records when watched keys were last written, so that `EXEC` notices a write that has restored an old value.
//! A *stamp* is a number that grows with each such write. `WATCH` gets the current stamp, and `EXEC` looks for a later one.
//!
//! The records are only in memory, on the server that runs the rounds. `EXEC` also compares values, for the keys that
//! have expired or were flushed.
//!
//! Invariants:
//! * a write is recorded only if its request and its round are kept, and before its key is unlocked;
//! * a missing record, or a stamp from another server or term, always reports a write.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::mem::take;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use crate::system::random::random_id;
use crate::system::sync::Lock as _;

/// The maximum number of records in each of the two generations. Together they take about 6 MB.
const GENERATION_RECORDS: usize = 100_000;

/// The stamp of a store that records no writes. `EXEC` then only compares values.
pub const NO_STAMP: u64 = 0;

/// A keyed hash of 64 bits, so that the size of a record does not depend on its key.
type KeyHash = u64;

/// The records of one store.
#[derive(Default)]
pub(super) struct Stamps {
    hasher: RandomState,
    /// Saves the hash and the lock while there is no record.
    has_records: AtomicBool,
    /// Last in the lock order.
    records: Mutex<Records>,
}

/// The stamp of the last write of each watched key. The creation of a record counts as a write.
struct Records {
    young: BTreeMap<KeyHash, u64>,
    old: BTreeMap<KeyHash, u64>,
    /// A random number, so that the stamps of other servers and terms lie outside of `first..=latest`.
    first: u64,
    latest: u64,
    /// Whether a full generation has aged since the last call of [`Stamps::age`].
    has_aged_early: bool,
}

impl Default for Records {
    fn default() -> Self {
        let first = random_id() / 2 + 1;
        Self { young: BTreeMap::new(), old: BTreeMap::new(), first, latest: first, has_aged_early: false }
    }
}

impl Records {
    fn find(&mut self, hash: KeyHash) -> Option<&mut u64> {
        self.young.get_mut(&hash).or_else(|| self.old.get_mut(&hash))
    }

    fn next_stamp(&mut self) -> u64 {
        self.latest += 1;
        self.latest
    }

    fn age(&mut self) {
        self.old = take(&mut self.young);
    }
}

impl Stamps {
    /// Records the later writes of a key, and returns the current stamp. Read the key's version afterwards.
    pub(super) fn watch(&self, key: &[u8]) -> u64 {
        let hash = self.hasher.hash_one(key);
        let mut records = self.records.locked();
        // An earlier record of the key may have ended, and so missed a write.
        let last_write = records.find(hash).copied().unwrap_or_else(|| records.next_stamp());

        if records.young.len() >= GENERATION_RECORDS && !records.young.contains_key(&hash) {
            records.age();
            records.has_aged_early = true;
        }
        records.young.insert(hash, last_write);
        self.has_records.store(true, Ordering::SeqCst);
        records.latest
    }

    /// Ends the records of the keys that were last watched before the previous call.
    pub(super) fn age(&self) {
        let mut records = self.records.locked();
        // After an early aging, the old generation has keys that were watched a moment ago.
        if !take(&mut records.has_aged_early) {
            records.age();
        }
        self.has_records.store(!records.old.is_empty(), Ordering::SeqCst);
    }

    /// Ends all records. Call it when the leader changes, because a recorded write may then never be committed.
    pub(super) fn clear(&self) {
        let mut records = self.records.locked();
        *records = Records::default();
        self.has_records.store(false, Ordering::SeqCst);
    }

    /// Whether a key has a record. Call it under the key's lock.
    #[inline]
    pub(super) fn is_watched(&self, key: &[u8]) -> bool {
        self.has_records.load(Ordering::SeqCst) && self.has_record(key)
    }

    #[inline(never)]
    fn has_record(&self, key: &[u8]) -> bool {
        let hash = self.hasher.hash_one(key);
        self.records.locked().find(hash).is_some()
    }
}

/// The writes of watched keys in one draft. Other drafts see them once the [permit](crate::Permit) of its round is committed.
#[derive(Default)]
pub struct DraftStamps {
    /// `None` in a draft that serves no client, such as a rehearsal.
    shared: Option<Arc<Stamps>>,
    /// The keys that the running request has written, each with the number of such keys before it.
    running: BTreeMap<KeyHash, usize>,
    /// The stamp of each key that an earlier request has written.
    kept: BTreeMap<KeyHash, u64>,
}

impl DraftStamps {
    pub(super) fn of(stamps: &Arc<Stamps>) -> Self {
        Self { shared: Some(Arc::clone(stamps)), ..Self::default() }
    }

    /// See [`WriteRules::watch`](crate::WriteRules::watch).
    #[must_use]
    pub fn watch(&self, key: &[u8]) -> u64 {
        self.shared.as_ref().map_or(NO_STAMP, |shared| shared.watch(key))
    }

    /// Whether an earlier request may have written a key after it was watched with this stamp.
    #[must_use]
    pub fn may_be_written_since(&self, key: &[u8], stamp: u64) -> bool {
        let Some(shared) = self.shared.as_ref().filter(|_| stamp != NO_STAMP) else { return false };
        let hash = shared.hasher.hash_one(key);
        let mut records = shared.records.locked();
        let Some(recorded) = records.find(hash).copied() else { return true };

        let last_write = self.kept.get(&hash).map_or(recorded, |kept| recorded.max(*kept));
        !(last_write..=records.latest).contains(&stamp)
    }

    /// Stores the writes of the kept requests in the records.
    #[inline]
    pub(super) fn commit(self) {
        let Some(shared) = self.shared.filter(|_| !self.kept.is_empty()) else { return };
        let mut records = shared.records.locked();
        for (hash, stamp) in self.kept {
            let is_of_this_term = (records.first..=records.latest).contains(&stamp);
            if is_of_this_term && let Some(last_write) = records.find(hash) {
                *last_write = stamp.max(*last_write);
            }
        }
    }

    #[inline]
    pub(crate) fn record_write(&mut self, key: &[u8]) {
        if let Some(shared) = self.shared.as_ref().filter(|shared| shared.is_watched(key)) {
            let position = self.running.len();
            self.running.entry(shared.hasher.hash_one(key)).or_insert(position);
        }
    }

    /// A point within the running request, for [`roll_back`](Self::roll_back). A request begins at 0.
    pub(crate) fn savepoint(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn roll_back(&mut self, savepoint: usize) {
        if self.running.len() > savepoint {
            self.running.retain(|_, position| *position < savepoint);
        }
    }

    /// Gives the writes of the running request the next stamp.
    #[inline]
    pub(crate) fn keep_request(&mut self) {
        let Some(shared) = self.shared.as_ref().filter(|_| !self.running.is_empty()) else { return };
        let mut records = shared.records.locked();
        let stamp = records.next_stamp();
        for hash in take(&mut self.running).into_keys() {
            self.kept.insert(hash, stamp);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(stamps: &Arc<Stamps>, key: &[u8]) -> DraftStamps {
        let mut draft = DraftStamps::of(stamps);
        draft.record_write(key);
        draft.keep_request();
        draft
    }

    #[test]
    fn a_write_counts_in_its_own_round_and_after_its_commit() {
        let stamps = Arc::<Stamps>::default();
        let before = stamps.watch(b"key");
        let discarded = write(&stamps, b"key");
        assert!(discarded.may_be_written_since(b"key", before));
        assert!(!DraftStamps::of(&stamps).may_be_written_since(b"key", before));

        let kept = write(&stamps, b"key");
        let after = kept.watch(b"key");
        kept.commit();
        assert_eq!(
            [before, after].map(|stamp| DraftStamps::of(&stamps).may_be_written_since(b"key", stamp)),
            [true, false]
        );
    }

    #[test]
    fn a_stamp_of_another_term_always_reports_a_write() {
        let stamps = Arc::<Stamps>::default();
        for _ in 0..20 {
            let former = stamps.watch(b"key");
            let late = write(&stamps, b"key");
            stamps.clear();
            let current = stamps.watch(b"key");
            late.commit();
            assert!(!DraftStamps::of(&stamps).may_be_written_since(b"key", current));
            assert!(DraftStamps::of(&stamps).may_be_written_since(b"key", former));
        }
    }

    #[test]
    fn a_record_ends_by_age_unless_its_key_is_watched_again() {
        let stamps = Arc::<Stamps>::default();
        let first = stamps.watch(b"again");
        stamps.watch(b"once");
        write(&stamps, b"again").commit();
        stamps.age();
        assert!(stamps.is_watched(b"once"));

        stamps.watch(b"again");
        stamps.age();
        assert!(!stamps.is_watched(b"once"));
        assert!(DraftStamps::of(&stamps).may_be_written_since(b"again", first));

        stamps.age();
        assert!(!stamps.has_records.load(Ordering::SeqCst));
    }

    #[test]
    fn an_ended_record_reports_a_write_also_after_another_watch() {
        let stamps = Arc::<Stamps>::default();
        let first = stamps.watch(b"key");
        stamps.age();
        stamps.age();
        assert!(DraftStamps::of(&stamps).may_be_written_since(b"key", first));

        let second = stamps.watch(b"key");
        assert_eq!(
            [first, second].map(|stamp| DraftStamps::of(&stamps).may_be_written_since(b"key", stamp)),
            [true, false]
        );
    }

    #[test]
    fn a_full_generation_does_not_shorten_the_time_of_a_record() {
        let stamps = Stamps::default();
        for key in (1..GENERATION_RECORDS).map(usize::to_le_bytes) {
            stamps.watch(&key);
        }
        stamps.watch(b"last of its generation");
        stamps.watch(b"first of the next");
        stamps.age();
        assert!(stamps.is_watched(b"last of its generation"));
    }

    #[test]
    fn the_oldest_records_end_when_the_table_is_full() {
        let stamps = Stamps::default();
        let keys = || (0..=2 * GENERATION_RECORDS).map(usize::to_le_bytes);
        for key in keys() {
            stamps.watch(&key);
        }
        assert!(keys().filter(|key| stamps.is_watched(key)).eq(keys().skip(GENERATION_RECORDS)));
    }
}
