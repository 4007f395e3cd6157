//! Applies a mutation: finds the key, locks its shard of the index, appends the record and points the index at it.
//! `batch.rs` does this for several keys, and `update.rs` for operations that depend on the current values.
//!
//! Invariants: the append and the index update happen under the shard's lock, before another thread can see the key. A
//! lookup is validated under that lock. So operations on one key take effect in the order of their sequences, a
//! pipeline reads its own writes, and of two removals of one key only one succeeds.

use super::core::{Core, PendingResponse};
use super::index::{KeyHash, Shard};
use super::location::Location;
use super::read::Found;
use super::record;
use crate::completion::Completion;
use crate::error::{Error, Result};
use crate::log::commit::Placed;
use crate::log::space::Purpose;
use crate::operation::{Mutation, Operation, Outcome};
use crate::sync::MutexGuard;
use crate::sync::atomic::Ordering;

/// The text of the error after a panic between the append and the index update. Such a panic poisons the log, because
/// readers would not find the acknowledged record.
pub(super) const APPEND_AND_INDEX: &str = "appending a record and updating the index";
/// The panic message for a missing completion. A mutation hands over its completion only in its last step, so the
/// completion is never missing.
pub(super) const PENDING: &str = "the response is still pending";

/// A key's lookup and the lock of its shard, which keeps the lookup valid.
type Locked<'a> = (Found, MutexGuard<'a, Shard>);

impl Core {
    /// Applies a mutation under its key's lock. The response waits until the record is durable, but this does not
    /// request a commit.
    pub(super) fn mutate(&self, operation: Operation, completion: Completion) {
        let mut completion = Some(completion);
        let done = match operation {
            Operation::Get { key } => return self.get(key, completion.take().expect(PENDING)),
            Operation::Set { key, value } => self.set(&Mutation::Set { key, value }, &mut completion),
            Operation::Remove { key } => self.remove(key, &mut completion),
            Operation::Batch(mutations) => self.batch(&mutations, &mut completion),
            operation => return self.decide(operation, completion.take().expect(PENDING)),
        };
        if let (Err(error), Some(completion)) = (done, completion) {
            self.refuse(error, completion);
        }
    }

    /// Sends the error of a failed write.
    pub(super) fn refuse(&self, error: Error, completion: Completion) {
        if matches!(error, Error::NoSpace) && self.log.space.refuses_removals() {
            // Usually, appending a record wakes the compaction thread. While even removals are refused, no record is
            // appended, so wake the thread here.
            self.compaction.wake();
        }
        completion.complete(Err(error));
    }

    fn set(&self, mutation: &Mutation, completion: &mut Option<Completion>) -> Result<()> {
        let payload = record::encode(mutation);
        self.write(self.find_and_lock(mutation.key())?, &payload, Purpose::Grow, Ok(Outcome::Done), completion)
    }

    fn remove(&self, key: Vec<u8>, completion: &mut Option<Completion>) -> Result<()> {
        let (found, shard) = self.find_and_lock(&key)?;
        if found.place.is_none() {
            drop(shard);
            self.respond_when_visible(found.sequence, Err(Error::KeyNotFound), completion.take().expect(PENDING));
            return Ok(());
        }
        let result = if found.is_expired(&self.options.clock) { Err(Error::KeyNotFound) } else { Ok(Outcome::Done) };
        let payload = record::encode(&Mutation::Remove { key });
        self.write((found, shard), &payload, Purpose::Shrink, result, completion)
    }

    /// Appends a record of a key, updates the index and releases the lock. With [`Purpose::Grow`], the record is the
    /// key's new value; with [`Purpose::Shrink`], it removes the key.
    #[inline]
    fn write(
        &self,
        (found, mut shard): Locked<'_>,
        payload: &[u8],
        purpose: Purpose,
        result: Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<()> {
        let _poison_on_panic = self.log.commit.or_poison(APPEND_AND_INDEX);
        let placed = self.append(payload, purpose, result, completion)?;
        let is_set = matches!(purpose, Purpose::Grow);
        let new = is_set.then(|| Location::new(placed.segment.slot(), placed.offset, false, placed.bytes));
        self.update_index(&mut shard, found.hash, found.place, new, placed.sequence);
        drop(shard);
        self.count_appended(placed.bytes);
        Ok(())
    }

    /// Looks up a key and locks its shard. Repeats this if the key was changed in between.
    fn find_and_lock(&self, key: &[u8]) -> Result<Locked<'_>> {
        let hash = self.index.hash(key);
        loop {
            // Do not hold the shard's lock during the lookup, because the lookup may read from the disk.
            let found = self.find(hash, key, false)?;
            let shard = self.index.lock(hash);
            if found.candidates.are_unchanged_in(&shard, hash) {
                return Ok((found, shard));
            }
        }
    }

    /// Appends a record. `result` is sent to `completion` once the record is durable. After an error, the caller still
    /// has `completion`.
    pub(super) fn append(
        &self,
        payload: &[u8],
        purpose: Purpose,
        result: Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<Placed> {
        self.check_open()?;
        self.log
            .commit
            .append(payload, purpose, |_| PendingResponse { completion: completion.take().expect(PENDING), result })
    }

    /// Replaces a key's old record by its new one in the index, and updates the totals.
    pub(super) fn update_index(
        &self,
        shard: &mut Shard,
        hash: KeyHash,
        old: Option<Location>,
        new: Option<Location>,
        sequence: u64,
    ) {
        #[cfg(test)]
        assert!(!self.fault.swap(false, Ordering::Relaxed), "a panic injected by a test");
        let view = self.log.segments.view();
        if let Some(old) = old {
            let segment = view.segment(old.slot());
            segment.live_bytes.fetch_sub(old.charge_bytes(), Ordering::Relaxed);
            self.live_bytes.fetch_sub(old.charge_bytes(), Ordering::Relaxed);
        }
        if let Some(new) = new {
            let segment = view.segment(new.slot());
            segment.live_bytes.fetch_add(new.charge_bytes(), Ordering::Relaxed);
            self.live_bytes.fetch_add(new.charge_bytes(), Ordering::Relaxed);
        }
        match (old, new) {
            (Some(old), Some(new)) => {
                let replaced = shard.replace(hash, old, new);
                debug_assert!(replaced, "the candidates were compared under this lock");
            }
            (None, Some(new)) => {
                let before_bytes = shard.heap_bytes() as u64;
                shard.insert(hash, new);
                self.keys.fetch_add(1, Ordering::Relaxed);
                let after_bytes = shard.heap_bytes() as u64;
                if after_bytes != before_bytes {
                    // A rebuilt table may be smaller. In that case the difference wraps around, and adding it to the
                    // total still gives the correct result.
                    self.index_bytes.fetch_add(after_bytes.wrapping_sub(before_bytes), Ordering::Relaxed);
                }
            }
            (Some(old), None) => {
                let removed = shard.remove(hash, old);
                debug_assert!(removed, "the candidates were compared under this lock");
                self.keys.fetch_sub(u64::from(removed), Ordering::Relaxed);
            }
            (None, None) => {}
        }
        if new.is_none() {
            shard.removed_at = sequence;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;
    use crate::log::segments::segment::Segment;
    use crate::storage::MemoryStorage;
    use crate::sync::Arc;
    use crate::{KvStore, KvsEngine as _, Options};

    #[test]
    fn a_panic_between_append_and_index_update_poisons_the_store() {
        for change in ["set", "remove", "take", "batch"] {
            let disk = MemoryStorage::new();
            let store = KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap();
            store.set(b"k".to_vec(), b"v".to_vec()).unwrap();
            store.core().fault.store(true, Ordering::Relaxed);
            let outcome = catch_unwind(AssertUnwindSafe(|| match change {
                "set" => store.set(b"k".to_vec(), b"w".to_vec()),
                "remove" => store.remove(b"k".to_vec()),
                "take" => store.take(b"k".to_vec()).map(drop),
                _ => store.write_batch(vec![Mutation::Set { key: b"k".to_vec(), value: b"w".to_vec() }]),
            }));
            assert!(outcome.is_err(), "{change}: the panic must reach the caller");
            assert!(matches!(store.fatal(), Some(Error::Poisoned { .. })), "{change}");
            assert!(store.set(b"other".to_vec(), b"v".to_vec()).is_err(), "{change}: nothing more is acknowledged");
            drop(store);
            KvStore::open_storage(Arc::new(disk), Options::default()).unwrap();
        }
    }

    /// The statistics have their own counters, so that reading the statistics needs no lock of the index.
    #[test]
    fn index_statistics_match_the_index() {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        let key = |number: u32| number.to_string().into_bytes();
        let set = |number| Mutation::Set { key: key(number), value: b"v".to_vec() };
        let remove = |number| Mutation::Remove { key: key(number) };
        store.write_batch((0..5_000).map(set).collect()).unwrap();
        store.write_batch((0..5_000).step_by(2).map(remove).collect()).unwrap();
        let stats = store.stats();
        assert_eq!((stats.keys, stats.index_bytes), store.core().index.size());
    }

    /// Writers use this total to detect that a compaction is due. If the total never decreased, no compaction would
    /// start.
    #[test]
    fn total_live_bytes_equal_the_sum_over_segments() {
        let options = Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        let set = |number: u32| Mutation::Set { key: number.to_string().into_bytes(), value: vec![b'v'; 60] };
        for round in 0..3 {
            (0..100).step_by(2).for_each(|number| store.set(number.to_string(), format!("round {round}")).unwrap());
            store.write_batch((0..100).step_by(3).map(set).collect()).unwrap();
            store.remove("3").unwrap();
            store.compact().unwrap();
            let live_bytes = |segment: Arc<Segment>| segment.live_bytes.load(Ordering::Relaxed);
            let of_segments: u64 = store.core().log.segments.all().into_iter().map(live_bytes).sum();
            assert_eq!(store.core().live_bytes.load(Ordering::Relaxed), of_segments, "round {round}");
        }
    }
}
