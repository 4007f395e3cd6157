//! `Headroom` measures how far a store with a [`Cache`] is from refusing writes. The evictor acts on it, and writers wait
//! while the evictor is behind.
//!
//! A *step* is the space that the next segments take at once. As the free space falls:
//!
//! | free space below | effect |
//! |---|---|
//! | a quarter of the volume, or the reserve and 3 steps | the cache is evicted |
//! | the reserve and 2 steps | writes to the cache wait |
//! | the reserve and 1 step | all writes wait |
//! | the reserve | the log refuses writes |
//!
//! Space that only a copy holds counts as free: eviction can't free it, and the log takes it back when writes need it.
//!
//! Invariant: a write waits only while the evictor frees something.

use super::response::StoreLog;
use super::usage::Usage;
use crate::cache::Cache;
use crate::engine::KeyIterator;
use crate::log::space::reserve_of;
use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The evictor keeps `1 / FREE_SHARE` of the volume free.
const FREE_SHARE: u64 = 4;
/// Writers measure the volume each time they have appended `1 / MEASUREMENTS` of a segment.
const MEASUREMENTS: u64 = 16;
/// Writes to the cache wait when the index exceeds its number of keys by `1 / EXCESS_SHARE`.
const EXCESS_SHARE: u64 = 8;

pub(super) struct Headroom {
    pub(super) cache: Cache,
    log: Arc<StoreLog>,
    usage: Arc<Usage>,
    pub(super) segment_bytes: u64,
    /// The bytes that were appended since the last measurement.
    unmeasured_bytes: AtomicU64,
    /// The whole steps that are free above the reserve.
    free_steps: AtomicU64,
    /// Whether the evictor has freed something at its last attempt.
    is_freeing: AtomicBool,
}

impl Headroom {
    pub(super) fn new(cache: Cache, log: Arc<StoreLog>, usage: Arc<Usage>, segment_bytes: u64) -> Self {
        let (unmeasured_bytes, free_steps) = (AtomicU64::new(0), AtomicU64::new(u64::MAX));
        Self { cache, log, usage, segment_bytes, unmeasured_bytes, free_steps, is_freeing: AtomicBool::new(true) }
    }

    /// Counts appended bytes. Returns whether the evictor has work.
    pub(super) fn count(&self, bytes: u64) -> bool {
        let unmeasured_bytes = self.unmeasured_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        unmeasured_bytes >= self.segment_bytes / MEASUREMENTS && (self.measure() > 0 || self.has_excess_keys())
    }

    /// Asks the file system, and returns the bytes that the evictor must free.
    pub(super) fn measure(&self) -> u64 {
        self.unmeasured_bytes.store(0, Ordering::Relaxed);
        let volume_bytes @ 1.. = self.log.storage.volume_bytes() else { return 0 };
        let free_bytes = self.log.segments.stranded_bytes() + self.log.storage.free_bytes();
        // The replication log of a member grows as fast as its store.
        let step_bytes = self.segment_bytes * if self.cache.replicate.is_some() { 2 } else { 1 };
        let reserve_bytes = reserve_of(volume_bytes);
        self.free_steps.store(free_bytes.saturating_sub(reserve_bytes) / step_bytes, Ordering::Relaxed);
        let missing_bytes = (volume_bytes / FREE_SHARE).max(reserve_bytes + 3 * step_bytes).saturating_sub(free_bytes);
        self.usage.needs_space.store(missing_bytes > 0, Ordering::Relaxed);
        missing_bytes
    }

    /// Whether the index has more keys than it has memory for.
    pub(super) fn has_excess_keys(&self) -> bool {
        self.cache.max_keys.is_some_and(|max| self.usage.keys.load(Ordering::Relaxed) > max)
    }

    pub(super) fn set_freeing(&self, is_freeing: bool) {
        self.is_freeing.store(is_freeing, Ordering::Relaxed);
    }

    /// Whether writes to the cache must wait.
    pub(super) fn is_behind(&self) -> bool {
        let is_crowded = |max: u64| self.usage.keys.load(Ordering::Relaxed) > max + max / EXCESS_SHARE;
        (self.free_steps.load(Ordering::Relaxed) < 2 || self.cache.max_keys.is_some_and(is_crowded))
            && self.is_freeing.load(Ordering::Relaxed)
    }

    /// Whether a write of these keys must wait.
    pub(super) fn holds(&self, mut keys: &mut KeyIterator<'_>) -> bool {
        self.is_behind()
            && (self.free_steps.load(Ordering::Relaxed) == 0 || (&mut keys).any(|key| self.cache.has(&key)))
    }
}
