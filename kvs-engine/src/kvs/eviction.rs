//! `Evictor` frees space and memory by removing the keys of the [`Cache`](crate::execution::cache::Cache). It uses the search and
//! the paced removal of [expiry](super::expiry), and takes the segments in the order of their oldest such key.
//!
//! Each turn evicts one [`Portion`] of a segment's cache, and compacts one step. It evicts nothing if compaction alone can
//! free the missing space cheaply.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use super::compaction::{CHEAP_PERCENT, Compactor};
use super::expiry::ExpiryRemover;
use super::headroom::{Headroom, Shortage};
use super::index::TRASH_SPACE;
use super::removals::in_batches;
use crate::error::Result;
use crate::execution::cache::{Evict, EvictionCause};
use crate::execution::round::Work;
use crate::interface::kind::Kind;
use crate::log::segments::segment::Segment;
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, Lock as _};

/// How long the evictor waits for the sweep to free the pages of evicted collections.
const SWEEP_TIME: Duration = Duration::from_secs(2);
/// Replaces `SWEEP_TIME` when nothing else is left to evict.
const LAST_SWEEP_TIME: Duration = Duration::from_secs(30);
/// The pause of a turn that waits for the sweep.
const SWEEP_CHECK: Duration = Duration::from_millis(20);
/// How long the evictor waits for its own member to apply an eviction, and how often it checks.
const APPLY_TIME: Duration = Duration::from_millis(500);
const APPLY_CHECK: Duration = Duration::from_millis(2);
/// One turn evicts `1 / BUSY_SHARE` of the collections in the active segment, because each may be large.
const BUSY_SHARE: usize = 4;
/// An active segment without such collections is searched again when it has grown by `1 / SEARCHES` of its size.
const SEARCHES: u64 = 4;

/// The keys that one turn evicts. Their records lie in one segment, and the pages of their strings take about as much.
struct Portion {
    keys: Vec<Vec<u8>>,
    has_heads: bool,
    /// The bytes that further pages may take.
    room_bytes: u64,
}

impl Portion {
    const fn new(segment_bytes: u64) -> Self {
        Self { keys: Vec::new(), has_heads: false, room_bytes: segment_bytes }
    }

    const fn is_full(&self) -> bool {
        self.room_bytes == 0
    }

    /// `paged_length` is the length of a paged string.
    fn add(&mut self, key: Vec<u8>, kind: Kind, paged_length: Option<usize>) {
        self.keys.push(key);
        self.has_heads |= kind != Kind::String;
        self.room_bytes = self.room_bytes.saturating_sub(paged_length.unwrap_or(0) as u64);
    }
}

pub(super) struct Evictor<'a> {
    headroom: &'a Headroom,
    remover: &'a ExpiryRemover,
    compactor: &'a Compactor,
    /// For each segment that was searched, the sequence of its oldest key of the cache; `u64::MAX` if it has none.
    oldest: HashMap<u64, u64>,
    /// The segments whose last search has found a key that stays only because it has no expiry.
    with_spared_keys: HashSet<u64>,
    collections_evicted_at: Option<Instant>,
    /// The id and the filled part of the active segment when it had nothing to evict.
    searched_in_vain: Option<(u64, u64)>,
    logged_causes: HashSet<EvictionCause>,
}

impl<'a> Evictor<'a> {
    pub(super) fn new(headroom: &'a Headroom, remover: &'a ExpiryRemover, compactor: &'a Compactor) -> Self {
        Self {
            headroom,
            remover,
            compactor,
            oldest: HashMap::new(),
            with_spared_keys: HashSet::new(),
            collections_evicted_at: None,
            searched_in_vain: None,
            logged_causes: HashSet::new(),
        }
    }

    /// Takes one turn if space or memory is short. Wakes the background thread for the next one.
    pub(super) fn take_turn(&mut self) {
        let Some(shortage) = self.headroom.measure() else {
            self.headroom.set_blocked(false);
            return self.headroom.set_freeing(true);
        };
        let has_freed = self.free(shortage).unwrap_or_else(|error| {
            tracing::debug!(%error, "could not evict keys; will retry");
            false
        });
        self.headroom.measure();
        self.headroom.set_freeing(has_freed);
        if has_freed {
            self.remover.background.wake();
        }
    }

    fn free(&mut self, Shortage { cause, missing_bytes, has_excess }: Shortage) -> Result<bool> {
        let has_garbage = self.compactor.reclaimable_bytes(CHEAP_PERCENT) >= missing_bytes;
        let needs_eviction = !has_garbage || has_excess;
        if needs_eviction {
            self.report(cause);
        }
        let has_evicted = needs_eviction
            && (self.awaits_sweep(SWEEP_TIME)?
                || self.evict_oldest()?
                || self.evict_busy()?
                || self.awaits_sweep(LAST_SWEEP_TIME)?);
        if needs_eviction && !has_evicted {
            self.headroom.set_blocked(!self.with_spared_keys.is_empty());
        }

        let has_compacted = missing_bytes > 0 && self.compactor.free_space()?;
        Ok(has_evicted || has_garbage && has_compacted)
    }

    /// Shows the cause in the statistics, and logs its first occurrence.
    fn report(&mut self, cause: EvictionCause) {
        self.compactor.counters.locked().eviction_cause = Some(cause);
        if !self.logged_causes.insert(cause) {
            return;
        }
        match cause {
            EvictionCause::Volume => tracing::info!("evicting the cache, because the volume runs short"),
            EvictionCause::OtherFiles => tracing::warn!(
                "evicting the cache, because other files fill the volume; free space on it, or set cache.maxDataBytes"
            ),
            EvictionCause::SmallerMember => tracing::info!("evicting the cache, to fit the volume of another member"),
            EvictionCause::MaxDataBytes => tracing::info!("evicting the cache, because of cache.maxDataBytes"),
            EvictionCause::Memory => tracing::info!("evicting the cache, because the index runs short of memory"),
        }
    }

    /// Whether evicted collections still hold their pages. Evicting more meanwhile could empty the whole cache.
    fn awaits_sweep(&self, longest: Duration) -> Result<bool> {
        let is_recent = self.collections_evicted_at.is_some_and(|at| at.elapsed() < longest);
        if is_recent && self.remover.reader.index.entries_in(TRASH_SPACE) > 0 {
            return self.remover.background.pause(SWEEP_CHECK).map(|()| true);
        }
        Ok(false)
    }

    /// Evicts the cache of the segment that has its oldest key. Returns `false` if no sealed segment has such a key.
    fn evict_oldest(&mut self) -> Result<bool> {
        let _running = self.remover.background.begin_job();
        let mut segments = self.remover.reader.log.segments.all();
        self.with_spared_keys =
            segments.iter().map(|it| it.id).filter(|id| self.with_spared_keys.contains(id)).collect();
        segments.retain(|segment| segment.sealed.get().is_some() && !segment.is_damaged());
        let known = std::mem::take(&mut self.oldest);
        self.oldest.extend(segments.iter().filter_map(|segment| Some((segment.id, *known.get(&segment.id)?))));
        loop {
            segments.sort_by_cached_key(|segment| self.age_of(segment));
            let Some(segment) = segments.first().filter(|segment| self.age_of(segment) < u64::MAX) else {
                return Ok(false);
            };
            // A segment that can't be read must not keep the others from being evicted.
            self.oldest.insert(segment.id, u64::MAX);
            self.with_spared_keys.remove(&segment.id);
            let mut portion = Portion::new(self.headroom.segment_bytes);
            let (mut oldest, mut oldest_left) = (u64::MAX, u64::MAX);
            let (cache, mut last_offset) = (&self.headroom.cache, 0);
            self.remover.search(
                segment,
                |part| cache.covers(&part.key, part.element.client_kind()),
                |part, offset, sequence| {
                    if cache.unexpiring.spares(&part.key, part.element.client_kind(), part.element.expires_at) {
                        self.with_spared_keys.insert(segment.id);
                        return Ok(());
                    }
                    oldest = oldest.min(sequence);
                    if portion.is_full() {
                        oldest_left = oldest_left.min(sequence);
                        return Ok(());
                    }
                    last_offset = offset;
                    portion.add(part.key.into_owned(), part.element.kind, part.element.paged_length());
                    Ok(())
                },
            )?;
            self.oldest.insert(segment.id, oldest);
            // A compaction mixes old and new records, so the search may show that another segment has older keys.
            if let Some(last) = portion.keys.last()
                && segments.get(1).is_none_or(|next| oldest <= self.age_of(next))
            {
                self.evict_all(&portion)?;
                self.oldest.insert(segment.id, oldest_left);
                return self.await_applied(segment, last_offset, last).map(|()| true);
            }
        }
    }

    /// Waits until an evicted record has left the index. A follower may get the leader's response before that, and would
    /// then evict again for the same shortage. The key of another shard never leaves.
    fn await_applied(&self, segment: &Segment, offset: u64, key: &[u8]) -> Result<()> {
        let (index, began) = (&self.remover.reader.index, Instant::now());
        while index.entry_at(segment.slot(), offset, key).is_some() && began.elapsed() < APPLY_TIME {
            self.remover.background.pause(APPLY_CHECK)?;
        }
        Ok(())
    }

    /// Evicts some of the collections that were changed in the active segment, and returns whether there were any. The head
    /// of a growing collection always lies there, while its pages fill the sealed segments.
    fn evict_busy(&mut self) -> Result<bool> {
        let (reader, _running) = (&self.remover.reader, self.remover.background.begin_job());
        let active = reader.log.active();
        let place = Some((active.id, active.written.load(Ordering::Relaxed) * SEARCHES / self.headroom.segment_bytes));
        if place == self.searched_in_vain {
            return Ok(false);
        }
        let (mut seen, mut keys) = (HashSet::new(), Vec::new());
        let cache = &self.headroom.cache;
        self.with_spared_keys.remove(&active.id);
        self.remover.each_part(&active, |part, _, _| {
            let key = &part.key[..];
            let is_new = part.element.kind != Kind::String && cache.has(key) && seen.insert(key.to_vec());
            if is_new
                && let Some(held) = reader.find(reader.index.hash(key), key, false)?.content
                && cache.covers(key, held.client_kind())
            {
                if cache.unexpiring.spares(key, held.client_kind(), held.expires_at) {
                    self.with_spared_keys.insert(active.id);
                } else {
                    keys.push((key.to_vec(), held.kind, held.string_length()));
                }
            }
            Ok(())
        })?;
        if keys.is_empty() {
            self.searched_in_vain = place;
            return Ok(false);
        }
        keys.truncate(keys.len().div_ceil(BUSY_SHARE));
        let mut portion = Portion::new(self.headroom.segment_bytes);
        for (key, kind, length) in keys {
            if !portion.is_full() {
                portion.add(key, kind, length);
            }
        }
        self.evict_all(&portion).map(|()| true)
    }

    /// A lower bound for the sequences of a segment's keys of the cache.
    fn age_of(&self, segment: &Arc<Segment>) -> u64 {
        self.oldest.get(&segment.id).copied().or(segment.sealed.get().map(|sealed| sealed.first)).unwrap_or(u64::MAX)
    }

    fn evict_all(&mut self, Portion { keys, has_heads, .. }: &Portion) -> Result<()> {
        self.headroom.set_freeing(true);
        in_batches(&self.remover.reader, keys.clone()).try_for_each(|keys| self.evict(keys))?;
        self.collections_evicted_at = has_heads.then(Instant::now);
        Ok(())
    }

    fn evict(&self, keys: Vec<Vec<u8>>) -> Result<()> {
        let eviction = Evict { keys, unexpiring: self.headroom.cache.unexpiring.clone() };
        self.remover.await_removal(|completion| match &self.headroom.cache.replicate {
            Some(replicate) => replicate(eviction, completion),
            None => self.remover.updater.run(Work::Program(Box::new(eviction)), completion),
        })?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use crate::backend::Backend as _;
    use crate::engine_calls::EngineCalls as _;
    use crate::execution::cache::Cache;
    use crate::storage::MemoryStorage;
    use crate::system::sync::Arc;
    use crate::{KvStore, KvsEngine as _, Options};

    const MAX_KEYS: u64 = 1_000;

    fn open() -> KvStore {
        let cache = Cache { prefixes: vec![b"view:".to_vec()], max_keys: Some(MAX_KEYS), ..Cache::default() };
        let options = Options { segment_bytes: 8 * 1024, cache: Some(cache), ..Options::default() };
        KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap()
    }

    fn until(is_done: impl Fn() -> bool) {
        let began = Instant::now();
        while !is_done() {
            assert!(began.elapsed() < Duration::from_secs(30), "the evictor has not caught up");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    #[test]
    fn the_oldest_keys_of_the_cache_go_when_the_index_is_full() {
        let store = open();
        for number in 0..3 * MAX_KEYS {
            store.set(format!("view:{number}"), "page").unwrap();
            if number % 10 == 0 {
                store.set(format!("job:{number}"), "work").unwrap();
            }
        }
        until(|| store.count(None).unwrap() <= MAX_KEYS);
        let has = |number| store.get(format!("view:{number}")).unwrap().is_some();
        assert!(!(0..2 * MAX_KEYS).any(has) && (3 * MAX_KEYS - 300..3 * MAX_KEYS).all(has));
        assert_eq!(store.entries("job:").count() as u64, 3 * MAX_KEYS / 10);
    }

    #[test]
    fn without_a_cache_to_evict_no_write_waits_and_no_key_goes() {
        let store = open();
        (0..2 * MAX_KEYS).for_each(|number| store.set(format!("job:{number}"), "work").unwrap());
        until(|| !store.awaits_eviction(&mut std::iter::once(b"view:1"[..].into())));
        assert_eq!(store.count(None).unwrap(), 2 * MAX_KEYS);
    }
}
