//! `Writer` applies sets, removals and batches. It locks and looks up each key, locks the key's shard, appends a
//! record and points the index at that record. The response waits until the record is durable; the caller requests the
//! commit.
//!
//! This direct path is only for strings that nobody watches. If a key has a head, if the feed wants strings, or if
//! the [rules](crate::WriteRules) give no permit, the write is [left to a draft](Path::Draft), which computes the trash, the stamps and
//! the events.
//!
//! Invariants:
//! * the append and the index update happen under the shard's lock, before another thread can see the key;
//! * a lookup is validated under the same lock.
//!
//! So operations on one key take effect in the order of their sequences, and a pipeline reads its own writes. If two
//! operations remove the same key, only one succeeds.

use super::background::Background;
use super::batch::{EncodedBatch, Shards, last_of_each_key, lock_shards, purpose_of};
use super::checkpoint::scheduler::CheckpointScheduler;
use super::flush_records;
use super::headroom::Headroom;
use super::index::{KeyHash, PAGE_SPACE, SPACES, Shard, space_of};
use super::key_locks::KeyLocks;
use super::loader::Loader;
use super::location::Location;
use super::read::{Found, Reader};
use super::record::{self, Write};
use super::response::{PendingResponse, respond_when_visible};
use super::usage::Usage;
use crate::error::{Error, Result};
use crate::execution::feed::Feed;
use crate::execution::flushes::is_record;
use crate::execution::listings::ExistsUntil;
use crate::execution::moving::SHARD_KEY;
use crate::execution::write_rules::Permit;
use crate::interface::completion::Completion;
use crate::interface::kind::Kind;
use crate::interface::operation::{Mutation, Outcome};
use crate::log::commit::Placed;
use crate::log::format::{
    COLLECTIONS_VERSION, DATABASES_VERSION, EXPIRY_VERSION, FIELD_TIMES_VERSION, GROUPS_VERSION, JOURNAL_VERSION,
    PAGED_STRINGS_VERSION, SHARDS_VERSION,
};
use crate::log::space::Purpose;
use crate::pages::head::{has_groups, has_journal, paged_length};
use crate::pages::node_cache::NodeCache;
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, MutexGuard, StdArc};

/// The error text for a panic between the append and the index update. Such a panic poisons the log, because readers
/// would not find the acknowledged record.
const APPEND_AND_INDEX: &str = "appending a record and updating the index";
/// The panic message for a missing completion. A mutation hands over its completion only in its last step, so the
/// completion is never missing.
pub(super) const PENDING: &str = "the response is still pending";

/// The result of looking up a key, with the lock that keeps the result valid.
type Locked<'a> = (Found, MutexGuard<'a, Shard>);

/// Which path a write takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    /// The writer has handled the write.
    Direct,
    /// The writer has done nothing. The caller must run the write on a draft.
    Draft,
}

/// Write access to the keys of a store. A method takes the completion out of its `Option` only on success. After an
/// error, the caller passes the completion to [`refuse`](Self::refuse).
pub(super) struct Writer {
    pub(super) reader: Reader,
    pub(super) nodes: StdArc<NodeCache>,
    pub(super) key_locks: KeyLocks,
    pub(super) usage: Arc<Usage>,
    pub(super) checkpoints: Arc<CheckpointScheduler>,
    pub(super) background: Arc<Background>,
    pub(super) feed: StdArc<Feed>,
    /// `None` without a cache.
    pub(super) headroom: Option<Headroom>,
    /// A test sets this flag to cause a panic after the next record is appended, before the index refers to it.
    #[cfg(test)]
    pub(super) fault: crate::system::sync::atomic::AtomicBool,
}

impl Writer {
    #[inline]
    pub(super) fn loader(&self) -> Loader<'_> {
        Loader { reader: &self.reader, nodes: &self.nodes }
    }

    /// Sends the error of a failed write. Does nothing after a success.
    pub(super) fn refuse(&self, written: Result<()>, completion: Option<Completion>) {
        let (Err(error), Some(completion)) = (written, completion) else { return };
        if matches!(error, Error::NoSpace) && self.reader.log.space.refuses_removals() {
            // Usually, appending a record wakes the compactor. But the disk is too full even for removals, so nothing
            // can be appended. Wake the compactor here instead.
            self.background.wake();
        }
        completion.complete(Err(error));
    }

    /// Stores a string, and responds with `outcome`.
    pub(super) fn set(&self, write: Write<'_>, outcome: Outcome, completion: &mut Option<Completion>) -> Result<Path> {
        let response = || Some(PendingResponse::new(completion.take().expect(PENDING), Ok(outcome)));
        self.set_hashed(write, self.reader.index.hash(write.key), &mut Vec::new(), response)
    }

    /// Like [`set`](Self::set), but the response is optional. `payload` is a buffer for the record.
    #[inline]
    pub(super) fn set_hashed(
        &self,
        write: Write<'_>,
        hash: KeyHash,
        payload: &mut Vec<u8>,
        response: impl FnOnce() -> Option<PendingResponse>,
    ) -> Result<Path> {
        let key = write.key;
        self.raise_version_for(write)?;
        let _key_lock = self.key_locks.lock(hash);
        let found = self.reader.find(hash, key, false)?;
        // A draft would encode the value again.
        if found.is_head() {
            return Ok(Path::Draft);
        }

        record::encode_into(write, payload);
        let locked = self.lock_shard(key, found)?;
        let Some(permit) = self.permit_direct([(key, &locked.0)].into_iter()) else { return Ok(Path::Draft) };
        self.write_one(permit, locked, write, payload, Purpose::Grow, response).map(|()| Path::Direct)
    }

    /// Permits the writes of these keys; `None` if they must run on a draft. Call it under the locks of their shards. A
    /// scan that begins after the feed was switched on then either sees the writes, or the feed reports them.
    #[inline]
    fn permit_direct<'k>(&self, keys: impl Iterator<Item = (&'k [u8], &'k Found)> + Clone) -> Option<Permit> {
        if self.feed.wants_strings() || keys.clone().any(|(_, found)| found.is_head()) {
            return None;
        }
        self.feed.write_rules.direct(keys.map(|(key, _)| key))
    }

    /// Raises the format version if older programs would misread a write. Call it before locking a shard.
    #[inline]
    pub(super) fn raise_version_for(&self, write: Write<'_>) -> Result<()> {
        match version_for(write) {
            Needs::Nothing => Ok(()),
            Needs::Version(version) => self.reader.log.raise_version(version),
            Needs::FlushMark => self.reader.log.mark_flush(),
        }
    }

    fn has_version_for(&self, write: Write<'_>) -> bool {
        let segments = &self.reader.log.segments;
        match version_for(write) {
            Needs::Nothing => true,
            Needs::Version(version) => segments.version() >= version,
            Needs::FlushMark => segments.has_flush_mark(),
        }
    }

    pub(super) fn remove(&self, key: &[u8], completion: &mut Option<Completion>) -> Result<Path> {
        let hash = self.reader.index.hash(key);
        let key_lock = self.key_locks.lock(hash);
        let (found, shard) = self.lock_shard(key, self.reader.find(hash, key, false)?)?;
        let Some(permit) = self.permit_direct([(key, &found)].into_iter()) else { return Ok(Path::Draft) };
        if found.place.is_none() {
            drop((shard, key_lock));
            respond_when_visible(
                &self.reader.log,
                found.sequence,
                Err(Error::KeyNotFound),
                completion.take().expect(PENDING),
            );
            return Ok(Path::Direct);
        }
        let result = if found.is_expired(&self.reader.clock) { Err(Error::KeyNotFound) } else { Ok(Outcome::Done) };
        let write = Write::plain(key, None);
        let response = || PendingResponse::new(completion.take().expect(PENDING), result);
        self.write_one(permit, (found, shard), write, &record::encode(write), Purpose::Shrink, response)
            .map(|()| Path::Direct)
    }

    /// Appends `payload`, which is the record of `write`, updates the index and releases the shard's lock.
    #[inline]
    pub(super) fn write_one<R: Into<Option<PendingResponse>>>(
        &self,
        permit: Permit,
        (found, mut shard): Locked<'_>,
        write: Write<'_>,
        payload: &[u8],
        purpose: Purpose,
        response: impl FnOnce() -> R,
    ) -> Result<()> {
        debug_assert!(self.has_version_for(write), "the manifest's version covers the record");
        let _poison_on_panic = self.reader.log.commit.or_poison(APPEND_AND_INDEX);
        let placed = self.reader.log.commit.append(payload, purpose, |_| {
            self.usage.add_keys(found.hash.space(), keys_added_by(&write, &found));
            response()
        })?;
        self.update_index(&mut shard, &found, &write, &placed);
        self.feed.write_rules.commit(permit, [&write].into_iter().map(existence_after));
        drop(shard);
        self.count_appended(placed.bytes);
        Ok(())
    }

    /// Applies mutations together under the locks of all their keys; the response waits until they are durable.
    pub(super) fn batch(&self, mutations: &[Mutation], completion: &mut Option<Completion>) -> Result<Path> {
        if mutations.is_empty() {
            completion.take().expect(PENDING).complete(Ok(Outcome::Done));
            return Ok(Path::Direct);
        }
        let writes: Vec<Write<'_>> = last_of_each_key(mutations).into_iter().map(Write::from).collect();
        let hashes: Vec<KeyHash> = writes.iter().map(|write| self.reader.index.hash(write.key)).collect();
        writes.iter().try_for_each(|write| self.raise_version_for(*write))?;
        let batch = EncodedBatch::of(&writes, purpose_of(writes.iter().copied(), false));

        let _key_locks = self.key_locks.lock_some(&hashes);
        let mut found = Vec::with_capacity(writes.len());
        for (write, hash) in writes.iter().zip(hashes) {
            found.push(self.reader.find(hash, write.key, false)?);
        }
        let shards = lock_shards(&self.reader, &writes, &mut found)?;
        let keys = writes.iter().map(|write| write.key);
        let Some(permit) = self.permit_direct(keys.zip(&found)) else { return Ok(Path::Draft) };
        let response = || PendingResponse::new(completion.take().expect(PENDING), Ok(Outcome::Done));
        self.write_all(permit, &batch, &found, shards, response).map(|()| Path::Direct)
    }

    /// Appends the lines of a batch, and makes the index refer to them. `found` has the lookup of each key.
    pub(super) fn write_all(
        &self,
        permit: Permit,
        batch: &EncodedBatch<'_>,
        found: &[Found],
        mut shards: Shards<'_>,
        response: impl FnOnce() -> PendingResponse,
    ) -> Result<()> {
        debug_assert_eq!(found.len(), batch.writes.len(), "each write has one lookup");
        // Each count changes once, so that a reader never sees a part of the batch.
        let mut added_keys = [0; SPACES];
        for (write, found) in batch.writes.iter().zip(found) {
            added_keys[found.hash.space()] += keys_added_by(write, found);
        }

        let _poison_on_panic = self.reader.log.commit.or_poison(APPEND_AND_INDEX);
        let (placed, bytes) = self.reader.log.commit.append_atomic(batch.payloads(), batch.purpose, || {
            for (space, added) in added_keys.into_iter().enumerate() {
                self.usage.add_keys(space, added);
            }
            response()
        })?;
        debug_assert_eq!(placed.len(), batch.writes.len(), "each write has one place");
        self.feed.write_rules.commit(permit, batch.writes.iter().map(existence_after));

        for ((write, found), placed) in batch.writes.iter().zip(found).zip(&placed) {
            self.update_index(shards.of(found.hash), found, write, placed);
        }
        drop(shards);
        self.count_appended(bytes);
        Ok(())
    }

    /// Counts bytes of appended records, and wakes the background thread if it may have work.
    fn count_appended(&self, bytes: u64) {
        self.usage.record_bytes.fetch_add(bytes, Ordering::Relaxed);
        let must_evict = self.headroom.as_ref().is_some_and(|headroom| headroom.count(bytes));
        if self.checkpoints.count(bytes) || self.usage.is_over_wake_threshold() || must_evict {
            self.background.wake();
        }
    }

    /// Locks the shard of a locked key. Repeats the lookup if a compaction has moved the record since then.
    #[inline]
    pub(super) fn lock_shard(&self, key: &[u8], mut found: Found) -> Result<Locked<'_>> {
        loop {
            let shard = self.reader.index.lock(found.hash);
            if found.candidates.are_unchanged_in(&shard, found.hash) {
                return Ok((found, shard));
            }

            // Do not hold the shard's lock during the lookup, because the lookup may read from the disk.
            drop(shard);
            found = self.reader.find(self.reader.index.hash(key), key, false)?;
        }
    }

    /// Replaces a key's old record by its new one in the index, and updates its resident and the totals.
    fn update_index(&self, shard: &mut Shard, found: &Found, write: &Write<'_>, placed: &Placed) {
        #[cfg(test)]
        assert!(!self.fault.swap(false, Ordering::Relaxed), "a panic injected by a test");
        debug_assert!(placed.sequence > found.sequence, "a record is newer than the one that it replaces");
        let Found { hash, place: old, .. } = *found;
        let new = write.value.map(|_| Location::new(placed.segment.slot(), placed.offset, false, placed.bytes));
        if let Some(at) = write.first_expiry() {
            placed.segment.first_expiry.fetch_min(at, Ordering::Release);
        }
        if write.is_queue() {
            placed.segment.has_queues.store(true, Ordering::Release);
        }

        if let Some(old) = old {
            let view = self.reader.log.segments.view();
            let segment = view.segment(old.slot());
            segment.live_bytes.fetch_sub(old.charge_bytes(), Ordering::Relaxed);
        }
        self.usage.replace_live(old, new.map(|new| (&*placed.segment, new)));
        shard.residents.write(hash.bits, write.key, write.content, placed.sequence, &self.nodes.residents);

        match (old, new) {
            (Some(old), Some(new)) => {
                let replaced = shard.replace(hash, old, new);
                debug_assert!(replaced, "the candidates were compared under this lock");
            }
            (None, Some(new)) => {
                let before_bytes = shard.heap_bytes() as u64;
                shard.insert(hash, new);
                let after_bytes = shard.heap_bytes() as u64;
                if after_bytes != before_bytes {
                    // A rebuilt table may be smaller. The subtraction then wraps around, but the wrapping addition
                    // still gives the correct total.
                    self.usage.index_bytes.fetch_add(after_bytes.wrapping_sub(before_bytes), Ordering::Relaxed);
                }
            }
            (Some(old), None) => {
                let removed = shard.remove(hash, old);
                debug_assert!(removed, "the candidates were compared under this lock");
            }
            (None, None) => {}
        }
        if new.is_none() {
            shard.removed_at = placed.sequence;
        }
        if hash.space() == PAGE_SPACE && is_record(write.key) {
            flush_records::follow(&self.reader, &self.feed.write_rules, write, placed.sequence);
        }
    }
}

/// What the manifest must say before a record is written.
enum Needs {
    Nothing,
    Version(u32),
    FlushMark,
}

#[inline]
fn version_for(write: Write<'_>) -> Needs {
    Needs::Version(match space_of(write.key) {
        _ if write.value.is_none() => return Needs::Nothing,
        PAGE_SPACE if is_record(write.key) => return Needs::FlushMark,
        _ if write.value.is_some_and(|value| paged_length(write.kind, value).is_some()) => PAGED_STRINGS_VERSION,
        _ if write.field_times().is_some() => FIELD_TIMES_VERSION,
        _ if write.kind != Kind::String && write.value.is_some_and(has_journal) => JOURNAL_VERSION,
        _ if write.kind == Kind::Stream && write.value.is_some_and(has_groups) => GROUPS_VERSION,
        space if space >= PAGE_SPACE || write.kind != Kind::String => COLLECTIONS_VERSION,
        1.. => DATABASES_VERSION,
        0 if write.expires_at.is_some() => EXPIRY_VERSION,
        0 if write.key == SHARD_KEY => SHARDS_VERSION,
        0 => return Needs::Nothing,
    })
}

fn existence_after<'a>(write: &Write<'a>) -> (&'a [u8], ExistsUntil) {
    (write.key, ExistsUntil::of(write.value.is_some(), write.expires_at))
}

/// 1 if the write creates its key, -1 if it removes the key, and 0 otherwise.
fn keys_added_by(write: &Write<'_>, found: &Found) -> i64 {
    i64::from(write.value.is_some()) - i64::from(found.place.is_some())
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;
    use crate::backend::Backend as _;
    use crate::engine_calls::EngineCalls as _;
    use crate::log::segments::segment::Segment;
    use crate::storage::MemoryStorage;
    use crate::{KvStore, KvsEngine as _, Options};

    #[test]
    fn a_panic_between_append_and_index_update_poisons_the_store() {
        for change in ["set", "remove", "take", "batch"] {
            let disk = MemoryStorage::new();
            let store = KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap();
            store.set(b"k".to_vec(), b"v".to_vec()).unwrap();
            store.core().writer.fault.store(true, Ordering::Relaxed);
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
        assert_eq!((stats.keys, stats.index_bytes), store.core().reader.index.size());
    }

    #[test]
    fn a_count_sees_all_or_none_of_a_batch() {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        let keys = |round: u32| (0..100).map(move |number| format!("{round} {number}").into_bytes());
        let sets = |round| keys(round).map(|key| Mutation::Set { key, value: Vec::new() });
        store.write_batch(sets(0).collect()).unwrap();

        std::thread::scope(|scope| {
            let renamer = scope.spawn(|| {
                for round in 0..200 {
                    let removals = keys(round).map(|key| Mutation::Remove { key });
                    store.write_batch(removals.chain(sets(round + 1)).collect()).unwrap();
                }
            });
            while !renamer.is_finished() {
                assert_eq!(store.count(None).unwrap(), 100);
            }
        });
        assert_eq!(store.count(Some(0)).unwrap(), 100);
    }

    /// Writers use the total of live bytes to detect that a compaction is due. If the total never decreased, no
    /// compaction would start.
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
            let of_segments: u64 = store.core().reader.log.segments.all().into_iter().map(live_bytes).sum();
            assert_eq!(store.core().writer.usage.live_bytes.load(Ordering::Relaxed), of_segments, "round {round}");
        }
    }
}
