//! `ExpiryRemover` removes expired keys, to free their space. It reads segment files, and appends removal records to
//! the log; a replicated store sends the removals through its Raft log. Readers do not depend on this removal: they
//! treat an expired key as missing at once.
//!
//! No list of expiring keys is kept in memory. Instead, the background thread searches a segment when the first of its
//! keys expires. It searches the segment again once a quarter of the remaining expiring keys have expired. Searches are
//! spaced so that they take about 5 % of the thread's time, or 50 % if expired keys pile up.
//!
//! The same search finds the hashes with expired fields, and runs a [`Trim`] for them. That writes a new head, whose
//! segment is then searched when the next field expires.
//!
//! Invariant: a search waits for each small batch of removals, so a client's request queues behind at most one.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use super::background::Background;
use super::read::Reader;
use super::record::{self, Part};
use super::removals::in_batches;
use super::update::Updater;
use crate::collection::Trim;
use crate::error::{Error, Result};
use crate::execution::draft::version_of;
use crate::execution::round::Work;
use crate::interface::completion::Completion;
use crate::interface::operation::{Operation, Outcome};
use crate::log::format::group;
use crate::log::lines::Lines;
use crate::log::segments::segment::Segment;
use crate::options::{RemoveExpired, ReplicateTrim};
use crate::system::sync::Arc;
use crate::system::sync::atomic::Ordering;

/// After a search, the next search is delayed by `search duration * PAUSE_FACTOR`.
const PAUSE_FACTOR: u32 = 20;
/// Replaces `PAUSE_FACTOR` after a search has reached `MAX_SEARCH_TIME`. In that case, keys expire faster than they are
/// removed.
const PAUSE_FACTOR_BEHIND: u32 = 1;
/// A segment is searched again when `1 / EXPIRED_SHARE` of its expiring keys have expired. Searching at every expiry
/// would mean reading some segments continuously.
const EXPIRED_SHARE: usize = 4;
/// The expired fields of a hash wait at most this long for that share, in milliseconds.
const MAX_TRIM_DELAY_MS: u64 = 30_000;
/// The delay before an incomplete search of a segment is repeated, in milliseconds.
const RETRY_MS: u64 = 1_000;
/// The delay before a damaged segment is searched again, in milliseconds.
const RETRY_DAMAGED_MS: u64 = 60_000;
/// A search removes the expired keys that it has found when it has this many.
const KEYS_AT_ONCE: usize = 250;
/// A search ends if a batch of removals takes longer. The batch may wait for space that only a compaction can free.
const MAX_REMOVAL_TIME: Duration = Duration::from_secs(2);
/// How often a wait for removals checks whether the store is closing.
const CLOSE_CHECK: Duration = Duration::from_millis(20);
/// The time limit of one search. It is checked between segments, and between trims.
const MAX_SEARCH_TIME: Duration = Duration::from_millis(500);

pub(super) struct ExpiryRemover {
    pub(super) reader: Reader,
    pub(super) updater: Updater,
    pub(super) background: Arc<Background>,
    /// See [`Options::remove_expired`](crate::Options::remove_expired).
    pub(super) replicate: Option<RemoveExpired>,
    pub(super) replicate_trim: Option<ReplicateTrim>,
}

impl ExpiryRemover {
    /// Searches the segments that may have expired keys, and removes these keys. Does nothing before the time
    /// `next_search`, and sets that time for the next call.
    pub(super) fn remove_expired(&self, next_search: &mut Instant) {
        if !self.reader.log.segments.may_have_expiry() || Instant::now() < *next_search {
            return;
        }
        // Wait for any compaction on another thread. The index does not refer to the compaction's output segment yet,
        // so a search would miss the keys in that segment.
        let _running = self.background.begin_job();
        let began = Instant::now();
        let now = self.reader.clock.now();
        for segment in self.segments_to_search(now) {
            if self.background.is_closed() || began.elapsed() > MAX_SEARCH_TIME {
                break;
            }
            let next = self.remove_expired_of(&segment, now).unwrap_or_else(|error| {
                // A removal may also meet damage in another segment, or on the leader.
                if matches!(&error, Error::Corruption { file, .. } if *file == segment.path(&*self.reader.log.storage))
                {
                    segment.report_damage(&error);
                }
                tracing::debug!(segment = segment.id, %error, "could not remove expired keys");
                let is_damaged = matches!(error, Error::Corruption { .. } | Error::Io { .. });
                now.saturating_add(if is_damaged { RETRY_DAMAGED_MS } else { RETRY_MS })
            });
            segment.first_expiry.fetch_min(next, Ordering::Relaxed);
        }
        let took = began.elapsed();
        *next_search = Instant::now() + took * if took > MAX_SEARCH_TIME { PAUSE_FACTOR_BEHIND } else { PAUSE_FACTOR };
    }

    /// Makes the next search read every segment.
    pub(super) fn search_again(&self) {
        self.reader.log.segments.all().iter().for_each(|segment| segment.first_expiry.store(0, Ordering::Relaxed));
    }

    /// The segments in which a key may have expired, beginning with the earliest expiry.
    fn segments_to_search(&self, now: u64) -> Vec<Arc<Segment>> {
        let mut due = self.reader.log.segments.all();
        due.retain(|segment| segment.first_expiry.load(Ordering::Relaxed) <= now);
        // Writers may change `first_expiry` during the sort, so read each sort key only once.
        due.sort_by_cached_key(|segment| segment.first_expiry.load(Ordering::Relaxed));
        due
    }

    /// Removes the expired keys of a segment. Returns when to search it again; `u64::MAX` if no other key expires.
    fn remove_expired_of(&self, segment: &Arc<Segment>, now: u64) -> Result<u64> {
        // It is safe to reset `first_expiry` during a concurrent write. A writer first appends its record, and then
        // lowers `first_expiry`. If the writer lowers it after the reset, the new value stays. Otherwise, the record's
        // offset is below `appended`, so this search or its retry reads the record.
        segment.first_expiry.swap(u64::MAX, Ordering::AcqRel);
        let appended = segment.appended.load(Ordering::Relaxed);
        // A member delays its writes, so a busy segment would otherwise be searched again after each `RETRY_MS`.
        if segment.written.load(Ordering::Acquire) < appended {
            self.reader.log.commit.commit();
        }
        let mut expired = Vec::new();
        let mut hashes = Vec::new();
        let mut later = Vec::new();
        let mut next_trim = u64::MAX;
        let remove = |keys: Vec<Vec<u8>>| {
            self.reads_of(keys).try_for_each(|reads| {
                self.await_removal(|completion| self.read_and_remove_expired(reads, completion)).map(drop)
            })
        };
        let collect = |Part { key, element }: Part<'_>, _, _| {
            if let Some(at) = element.first_expiry().filter(|at| *at > now) {
                later.push(at);
                next_trim = element.field_times().map_or(next_trim, |times| next_trim.min(times.first));
            } else if element.ends_at().is_some_and(|at| at <= now) {
                expired.push(key.into_owned());
            } else {
                hashes.push(key.into_owned());
            }
            if expired.len() < KEYS_AT_ONCE { Ok(()) } else { remove(std::mem::take(&mut expired)) }
        };
        let end = self.search(segment, |part| part.element.first_expiry().is_some(), collect)?;
        if !expired.is_empty() {
            remove(expired)?;
        }
        let are_trimmed = self.trim_all(&hashes)?;
        if !are_trimmed || end < appended || self.reader.log.space.refuses_removals() {
            return Ok(now.saturating_add(RETRY_MS));
        }
        let place = later.len() / EXPIRED_SHARE;
        let next_share = if later.is_empty() { u64::MAX } else { *later.select_nth_unstable(place).1 };
        Ok(next_share.min(next_trim.saturating_add(MAX_TRIM_DELAY_MS)))
    }

    /// Removes the expired fields of these hashes. Returns `false` if the time of a search was not enough.
    fn trim_all(&self, hashes: &[Vec<u8>]) -> Result<bool> {
        let began = Instant::now();
        let mut batches = hashes.chunks(Trim::MAX_KEYS).peekable();
        while let Some(keys) = batches.peek() {
            if began.elapsed() > MAX_SEARCH_TIME {
                return Ok(false);
            }
            self.background.check_open()?;
            if self.await_removal(|completion| self.trim(keys, completion))? != Trim::UNFINISHED {
                batches.next();
            }
        }
        Ok(true)
    }

    fn trim(&self, keys: &[Vec<u8>], completion: Completion) {
        let trim = Trim(keys.to_vec());
        match (&self.replicate_trim, &self.replicate) {
            (Some(replicate), _) => replicate(trim, completion),
            (None, Some(_)) => completion.complete(Ok(Outcome::Done)),
            (None, None) => self.updater.run(Work::Program(Box::new(trim)), completion),
        }
    }

    /// Like [`trimmed_version`](crate::collection::trimmed_version), without a draft for other keys than such hashes.
    pub(super) fn trimmed_version(&self, key: &[u8]) -> Result<u64> {
        let mut held = self.reader.unexpired(key)?;
        if held.as_ref().is_some_and(|held| held.has_expired_fields(self.reader.clock.now())) {
            self.trim(&[key.to_vec()], Completion::call(drop));
            self.reader.log.commit.request_commit();
            held = self.reader.unexpired(key)?;
        }
        Ok(version_of(held.as_ref()))
    }

    /// Passes the wanted live records of a segment to `visit`, each with its offset and sequence. Returns the offset at
    /// which the search has ended.
    pub(super) fn search(
        &self,
        segment: &Segment,
        is_wanted: impl Fn(&Part<'_>) -> bool,
        mut visit: impl FnMut(Part<'_>, u64, u64) -> Result<()>,
    ) -> Result<u64> {
        self.each_part(segment, |part, offset, sequence| {
            let is_live = || self.reader.index.entry_at(segment.slot(), offset, &part.key).is_some();
            if is_wanted(&part) && is_live() { visit(part, offset, sequence) } else { Ok(()) }
        })
    }

    /// Like [`search`](Self::search), for all records that set a key, live or not.
    pub(super) fn each_part(
        &self,
        segment: &Segment,
        mut visit: impl FnMut(Part<'_>, u64, u64) -> Result<()>,
    ) -> Result<u64> {
        Lines::all(&self.reader.log, segment).walk(|offset, line| {
            self.background.check_open()?;
            let corrupt = |reason| segment.corruption(self.reader.log.storage.as_ref(), offset, line.sequence, reason);
            if group::announced(line.payload).is_some() {
                return Ok(());
            }
            for part in record::parts(line.payload).map_err(|error| corrupt(error.to_string()))?.0 {
                if part.sets() {
                    visit(part, offset, line.sequence)?;
                }
            }
            Ok(())
        })
    }

    /// Calls `begin`, which must begin a batch of removals, and waits for that batch.
    pub(super) fn await_removal(&self, begin: impl FnOnce(Completion)) -> Result<Outcome> {
        let ((sender, done), began) = (mpsc::channel(), Instant::now());
        begin(Completion::call(move |result| drop(sender.send(result))));
        self.reader.log.commit.request_commit();
        while began.elapsed() < MAX_REMOVAL_TIME {
            match done.recv_timeout(CLOSE_CHECK) {
                Ok(result) => return result,
                Err(_) => self.background.check_open()?,
            }
        }
        Err(Error::OutcomeUnknown)
    }

    /// Removes the expired keys among `keys`, by running a get for each key: a get removes a key that has expired. Does
    /// not wait until the removals are durable.
    pub(super) fn remove_if_expired(&self, keys: Vec<Vec<u8>>) {
        for reads in self.reads_of(keys) {
            self.read_and_remove_expired(reads, Completion::call(drop));
            self.reader.log.commit.request_commit();
        }
    }

    /// The gets of these keys, in [batches](in_batches).
    fn reads_of(&self, keys: Vec<Vec<u8>>) -> impl Iterator<Item = Operation> {
        in_batches(&self.reader, keys).map(|keys| Operation::all(keys.into_iter().map(|key| Operation::Get { key })))
    }

    /// Runs a read operation, which also removes any expired key that it reads. A replicated store sends the operation
    /// through its Raft log.
    pub(super) fn read_and_remove_expired(&self, operation: Operation, completion: Completion) {
        match &self.replicate {
            Some(remove) => remove(operation, completion),
            None => self.updater.run(Work::Operation(operation), completion),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;
    use crate::backend::Backend as _;
    use crate::engine_calls::EngineCalls as _;
    use crate::storage::MemoryStorage;
    use crate::system::sync::atomic::AtomicU64;
    use crate::{Clock, Held, KvStore, KvsEngine as _, Limits, Options, Step};

    const KEYS: u64 = 300;

    /// Opens a store with small segments that compacts only on request. The store's clock reads the time from `now`.
    fn open(disk: &MemoryStorage, now: &Arc<AtomicU64>) -> KvStore {
        let now = Arc::clone(now);
        let clock = Clock::new(move || now.load(Ordering::SeqCst));
        let options =
            Options { segment_bytes: 8 * 1024, compaction_threshold_bytes: u64::MAX, clock, ..Options::default() };
        KvStore::open_storage(Arc::new(disk.clone()), options).unwrap()
    }

    fn search(store: &KvStore) {
        store.core().remover.remove_expired(&mut Instant::now());
    }

    #[test]
    fn the_clock_is_not_read_without_expiring_keys() {
        let reads = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&reads);
        let clock = Clock::new(move || counter.fetch_add(1, Ordering::SeqCst));
        let options = Options { clock, ..Options::default() };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        store.set("key", "value").unwrap();
        store.get("key").unwrap();
        store.show_values(&[b"key"], &mut |value| value.is_some());
        assert_eq!(store.entries("").count(), 1);
        store.remove("key").unwrap();
        search(&store);
        store.compact().unwrap();
        assert_eq!(reads.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn a_segment_is_not_read_again_for_each_key_that_expires() {
        // Write few keys, so that they fit into one segment.
        const KEYS: u64 = 40;
        let now = Arc::new(AtomicU64::new(0));
        let store = open(&MemoryStorage::new(), &now);
        (1..KEYS).for_each(|number| store.set_until(number.to_string(), "value", number).unwrap());
        now.store(KEYS / 2, Ordering::SeqCst);
        // The store's own thread may search as well.
        while store.count(None).unwrap() >= KEYS / 2 {
            search(&store);
        }
        // This call waits until the background search has ended.
        search(&store);
        // Of the 19 keys that are left, the first expires next.
        let least = KEYS / 2 + 1 + 19 / EXPIRED_SHARE as u64;
        assert!(store.core().remover.segments_to_search(least - 1).is_empty());
        assert!(!store.core().remover.segments_to_search(least).is_empty());
    }

    #[test]
    fn one_search_covers_the_records_that_a_member_has_not_written_yet() {
        let store = open(&MemoryStorage::new(), &Arc::new(AtomicU64::new(0)));
        let (remover, expires_at) = (&store.core().remover, 10 * RETRY_MS);
        let put = Step::Put(b"key".into(), Held::new(Vec::new(), Some(expires_at)));
        // Only this thread searches. If the idle log begins to write the record by itself, the search may miss it.
        let _running = store.core().background.begin_job();
        let next_search = |_| {
            store.flush().unwrap();
            store.apply_steps(vec![put.clone()], 0, Limits::default()).unwrap();
            let segments = remover.segments_to_search(expires_at);
            segments.iter().map(|segment| remover.remove_expired_of(segment, 0).unwrap()).min()
        };
        assert!((0..10).map(next_search).any(|at| at == Some(expires_at)));
    }

    #[test]
    fn a_search_waits_for_each_batch_and_repeats_one_that_has_failed() {
        let (now, (sender, batches)) = (Arc::new(AtomicU64::new(0)), mpsc::channel());
        let time = Arc::clone(&now);
        let options = Options {
            clock: Clock::new(move || time.load(Ordering::SeqCst)),
            remove_expired: Some(Arc::new(move |reads, completion| drop(sender.send((reads, completion))))),
            ..Options::default()
        };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        (0..3 * KEYS_AT_ONCE).for_each(|number| store.set_until(number.to_string(), "value", 1).unwrap());
        now.store(1, Ordering::SeqCst);
        let (first, completion) = batches.recv().unwrap();
        assert!(batches.recv_timeout(Duration::from_millis(50)).is_err());
        completion.complete(Err(Error::NoLeader));
        now.fetch_add(RETRY_MS, Ordering::SeqCst);
        assert_eq!(batches.recv().unwrap().0, first);
    }

    /// During a compaction, the index does not refer to the output segment yet. So a search must wait for the
    /// compaction, or it would miss the keys in that segment.
    #[test]
    fn a_search_waits_for_a_compaction_on_another_thread() {
        let now = Arc::new(AtomicU64::new(0));
        let store = open(&MemoryStorage::new(), &now);
        store.set_until("key", "value", 1).unwrap();
        now.store(1, Ordering::SeqCst);
        let compaction = store.core().background.begin_job();
        thread::scope(|scope| {
            let searching = scope.spawn(|| search(&store));
            thread::sleep(Duration::from_millis(50));
            assert!(!searching.is_finished());
            drop(compaction);
        });
        assert_eq!(store.count(None).unwrap(), 0);
    }

    #[test]
    fn a_search_during_a_compaction_misses_no_key() {
        let now = Arc::new(AtomicU64::new(0));
        let store = open(&MemoryStorage::new(), &now);
        for round in 0..30 {
            let time = now.load(Ordering::SeqCst) + 1;
            (0..KEYS).for_each(|number| store.set_until(number.to_string(), round.to_string(), time).unwrap());
            thread::scope(|scope| {
                scope.spawn(|| store.compact().unwrap());
                now.store(time, Ordering::SeqCst);
                (0..10).for_each(|_| search(&store));
            });
            let began = Instant::now();
            while store.count(None).unwrap() > 0 {
                assert!(
                    began.elapsed() < Duration::from_secs(20),
                    "round {round}: {} keys",
                    store.count(None).unwrap()
                );
                now.fetch_add(RETRY_MS, Ordering::SeqCst);
                search(&store);
            }
        }
    }

    #[test]
    fn closing_during_a_search_loses_no_data() {
        let disk = MemoryStorage::new();
        for round in 1..20 {
            let now = Arc::new(AtomicU64::new(0));
            let store = open(&disk, &now);
            (0..KEYS).for_each(|number| store.set_until(number.to_string(), "value", 1).unwrap());
            store.set("stays", round.to_string()).unwrap();
            now.store(1, Ordering::SeqCst);
            thread::scope(|scope| {
                scope.spawn(|| search(&store));
                store.close().unwrap();
            });
            drop(store);
            let store = open(&disk, &now);
            assert_eq!(store.get("stays").unwrap(), Some(round.to_string().into_bytes()));
            assert_eq!(store.entries("").count(), 1, "round {round}");
        }
    }
}
