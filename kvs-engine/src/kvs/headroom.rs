//! `Headroom` measures how far a store with a [`Cache`] is from refusing writes. The evictor acts on it, and writers wait
//! while the evictor is behind.
//!
//! A *step* is the space that the next segments take at once. As the free space falls:
//!
//! | free space below | effect |
//! |---|---|
//! | the reserve and 3 steps; without a size for the data, also a quarter of the volume | the cache is evicted |
//! | the reserve and 2 steps | writes to the cache wait |
//! | the reserve and 1 step | all writes wait |
//! | the reserve | the log refuses writes |
//!
//! Space that only a copy holds counts as free: eviction can't free it, and the log takes it back when writes need it.
//!
//! Invariant: a write waits only while the evictor frees something.

use super::response::StoreLog;
use super::usage::Usage;
use crate::backend::KeyIterator;
use crate::execution::cache::{Cache, EvictionCause};
use crate::log::space::reserve_of;
use crate::system::sync::Arc;
use crate::system::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The evictor keeps `1 / FREE_SHARE` of the volume free.
const FREE_SHARE: u64 = 4;
/// Writers measure the volume each time they have appended `1 / MEASUREMENTS` of a segment.
const MEASUREMENTS: u64 = 16;
/// Writes to the cache wait when the keys or the data exceed their limit by `1 / EXCESS_SHARE`.
const EXCESS_SHARE: u64 = 8;

/// What the evictor must free.
#[derive(Clone, Copy)]
pub(super) struct Shortage {
    pub(super) cause: EvictionCause,
    /// The missing space on the disk, which compaction may free too.
    pub(super) missing_bytes: u64,
    /// Whether the live data exceeds a limit, so that only eviction helps.
    pub(super) has_excess: bool,
}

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
    /// Whether the evictor, during the present shortage, has found only keys that stay because they have no expiry.
    is_blocked: AtomicBool,
}

impl Headroom {
    pub(super) fn new(cache: Cache, log: Arc<StoreLog>, usage: Arc<Usage>, segment_bytes: u64) -> Self {
        let (unmeasured_bytes, free_steps) = (AtomicU64::new(0), AtomicU64::new(u64::MAX));
        let (is_freeing, is_blocked) = (AtomicBool::new(true), AtomicBool::new(false));
        Self { cache, log, usage, segment_bytes, unmeasured_bytes, free_steps, is_freeing, is_blocked }
    }

    /// Counts appended bytes. Returns whether the evictor has work.
    pub(super) fn count(&self, bytes: u64) -> bool {
        let unmeasured_bytes = self.unmeasured_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        unmeasured_bytes >= self.segment_bytes / MEASUREMENTS && self.measure().is_some()
    }

    /// Asks the file system. Returns `None` if the store is within all its limits.
    pub(super) fn measure(&self) -> Option<Shortage> {
        self.unmeasured_bytes.store(0, Ordering::Relaxed);
        let space = self.missing_here().into_iter().chain(self.missing_elsewhere()).max_by_key(|(_, bytes)| *bytes);
        let (cause, missing_bytes) = space.filter(|(_, bytes)| *bytes > 0).unzip();
        self.usage.needs_space.store(cause.is_some(), Ordering::Relaxed);
        let excess = self.excess(|max| max);
        Some(Shortage {
            cause: excess.or(cause)?,
            missing_bytes: missing_bytes.unwrap_or(0),
            has_excess: excess.is_some(),
        })
    }

    /// The bytes that this volume lacks.
    fn missing_here(&self) -> Option<(EvictionCause, u64)> {
        let volume_bytes @ 1.. = self.log.storage.volume_bytes() else { return None };
        let free_bytes = self.log.segments.stranded_bytes() + self.log.storage.free_bytes();
        let free_steps = free_bytes.saturating_sub(reserve_of(volume_bytes)) / self.step_bytes();
        self.free_steps.store(free_steps, Ordering::Relaxed);
        let is_shared = free_bytes + self.own_bytes() < volume_bytes / 2;
        let cause = if is_shared { EvictionCause::OtherFiles } else { EvictionCause::Volume };
        Some((cause, self.kept_free_bytes(volume_bytes).saturating_sub(free_bytes)))
    }

    /// The bytes that the smallest volume of the group would lack with a copy of this store. A member that is away can't
    /// evict for itself, and must be able to return.
    fn missing_elsewhere(&self) -> Option<(EvictionCause, u64)> {
        let volume_bytes = self.cache.smallest_volume_bytes.as_ref()?()?;
        let needed_bytes = self.own_bytes() + self.kept_free_bytes(volume_bytes);
        Some((EvictionCause::SmallerMember, needed_bytes.saturating_sub(volume_bytes)))
    }

    /// The least space that this store takes: its records, and a step each for the ballast and the next segments.
    fn own_bytes(&self) -> u64 {
        self.usage.record_bytes.load(Ordering::Relaxed) + 2 * self.step_bytes()
    }

    fn step_bytes(&self) -> u64 {
        // The replication log of a member grows as fast as its store.
        self.segment_bytes * if self.cache.replicate.is_some() { 2 } else { 1 }
    }

    fn kept_free_bytes(&self, volume_bytes: u64) -> u64 {
        let share_bytes = if self.cache.max_data_bytes.is_some() { 0 } else { volume_bytes / FREE_SHARE };
        share_bytes.max(reserve_of(volume_bytes) + 3 * self.step_bytes())
    }

    /// The limit of the live data that is exceeded even after `widen`.
    fn excess(&self, widen: impl Fn(u64) -> u64) -> Option<EvictionCause> {
        let exceeds = |used: u64, max: Option<u64>| max.is_some_and(|max| used > widen(max));
        let memory = exceeds(self.usage.entries(), self.cache.max_keys).then_some(EvictionCause::Memory);
        let live_bytes = self.usage.live_bytes.load(Ordering::Relaxed);
        memory.or(exceeds(live_bytes, self.cache.max_data_bytes).then_some(EvictionCause::MaxDataBytes))
    }

    pub(super) fn set_freeing(&self, is_freeing: bool) {
        self.is_freeing.store(is_freeing, Ordering::Relaxed);
    }

    pub(super) fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    /// Whether writes to the cache must wait.
    pub(super) fn is_behind(&self) -> bool {
        (self.free_steps.load(Ordering::Relaxed) < 2 || self.excess(|max| max + max / EXCESS_SHARE).is_some())
            && self.is_freeing.load(Ordering::Relaxed)
    }

    /// Whether a write of these keys must wait.
    pub(super) fn holds(&self, mut keys: &mut KeyIterator<'_>) -> bool {
        self.is_behind()
            && (self.free_steps.load(Ordering::Relaxed) == 0 || (&mut keys).any(|key| self.cache.has(&key)))
    }
}
