//! `SpaceManager` decides which writes are accepted as the volume fills up. It also grows, shrinks and deletes the
//! ballast file, which reserves disk space.
//!
//! Growth is refused before the volume is full: when less than the *reserve* is free. Workers of a queue use that space
//! to finish their jobs, and compactions return it meanwhile.
//!
//! Invariants:
//! * while the ballast file is below its full size, writes that make the data larger are refused;
//! * ballast space that was released for a compaction is not used for anything else until that compaction has ended.

use super::ballast::{self, Sizes};
use crate::error::{Error, Result};
use crate::storage::Storage;
use crate::system::log_throttle::LogThrottle;
use crate::system::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex, MutexGuard};

/// The reserve is this fraction of the volume, up to [`MAX_RESERVE_BYTES`].
const RESERVE_SHARE: u64 = 8;
const MAX_RESERVE_BYTES: u64 = 256 * 1024 * 1024;

/// The reserve of a volume of this size, in bytes.
pub(crate) fn reserve_of(volume_bytes: u64) -> u64 {
    (volume_bytes / RESERVE_SHARE).min(MAX_RESERVE_BYTES)
}

/// The effect of a record on the size of the data. It decides whether the record is accepted on a full disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The record makes the data larger, and is refused when the disk is full.
    Grow,
    /// The record makes the data smaller, and may use the remaining space.
    Shrink,
}

/// Which writes are accepted.
#[derive(Debug, Clone)]
pub(super) enum SpaceState {
    /// All writes are accepted.
    Available,
    /// Writes that make the data larger are refused. Less than the reserve is free, or the log could not create the
    /// ballast or the next segment, because it ran out of disk space or file descriptors.
    GrowthRefused(Error),
    /// All writes are refused, except removals that still fit into the active segment.
    AllRefused(Error),
}

pub(crate) struct SpaceManager {
    storage: Arc<dyn Storage>,
    sizes: Sizes,
    /// Whether a compaction is using the ballast. This lock is taken before the manifest's lock. It is held across I/O
    /// while space is reserved for the ballast or for a segment.
    is_lent: Mutex<bool>,
    /// The length of the ballast file.
    ballast_bytes: AtomicU64,
    /// This lock is the last in the lock order, and is never held across I/O.
    state: Mutex<SpaceState>,
    /// Whether `state` is `Available`. A write checks this flag to avoid locking `state`. Set while `state` is locked.
    is_available: AtomicBool,
    /// The live bytes and the usable reserve when growth was first seen to be refused. Last in the lock order.
    when_refused: Mutex<Option<(u64, u64)>>,
    /// Rate-limits the warning that a compaction is using the ballast. On a full disk, every compaction would log this
    /// warning.
    loan_warnings: LogThrottle,
}

/// A lock guard. Only the thread that holds it may reserve disk space.
pub(super) struct SpaceGuard<'a> {
    space: &'a SpaceManager,
    is_lent: MutexGuard<'a, bool>,
}

impl SpaceManager {
    /// `ballast_bytes` is the current length of the ballast file.
    pub(super) fn new(storage: Arc<dyn Storage>, segment_bytes: u64, ballast_bytes: u64) -> Self {
        Self {
            storage,
            sizes: Sizes::new(segment_bytes),
            is_lent: Mutex::new(false),
            ballast_bytes: AtomicU64::new(ballast_bytes),
            state: Mutex::new(SpaceState::Available),
            is_available: AtomicBool::new(true),
            when_refused: Mutex::new(None),
            loan_warnings: LogThrottle::default(),
        }
    }

    /// Refuses a record that makes the data larger if there is no space for it.
    pub(super) fn check(&self, purpose: Purpose) -> Result<()> {
        if self.is_available.load(Ordering::Acquire) {
            return Ok(());
        }
        match &*self.state.locked() {
            SpaceState::GrowthRefused(error) | SpaceState::AllRefused(error) if purpose == Purpose::Grow => {
                Err(error.clone())
            }
            _ => Ok(()),
        }
    }

    /// The error for a write that makes the data larger, which says whether space or file descriptors are missing.
    pub(crate) fn check_growth(&self) -> Result<()> {
        self.check(Purpose::Grow)
    }

    /// Whether writes that make the data larger are refused.
    pub(crate) fn is_read_only(&self) -> bool {
        self.check_growth().is_err()
    }

    fn reserve_bytes(&self) -> u64 {
        reserve_of(self.storage.volume_bytes())
    }

    /// Whether less than two reserves are free, so that growth may soon be refused.
    pub(crate) fn nears_reserve(&self) -> bool {
        let reserve_bytes = self.reserve_bytes();
        reserve_bytes > 0 && self.storage.free_bytes() < 2 * reserve_bytes
    }

    /// Refuses growth if less than the reserve is free. The reserve is never larger than the log's `live_bytes`, so
    /// that an empty store accepts writes.
    pub(super) fn check_reserve(&self, live_bytes: impl FnOnce() -> u64) -> Result<()> {
        let (reserve_bytes, free_bytes) = (self.reserve_bytes(), self.storage.free_bytes());
        if free_bytes < reserve_bytes && free_bytes < live_bytes() { Err(Error::NoSpace) } else { Ok(()) }
    }

    /// Whether writes need the `stranded_bytes` of copies, if the next segment takes `next_bytes`.
    pub(super) fn needs_back(&self, stranded_bytes: u64, next_bytes: u64, live_bytes: u64) -> bool {
        let (reserve_bytes @ 1.., free_bytes) = (self.reserve_bytes(), self.storage.free_bytes()) else { return false };
        // A volume that is full in any case can still be backed up, as long as workers and compactions have room.
        let kept_bytes = Some(reserve_bytes.min(live_bytes)).filter(|kept| free_bytes + stranded_bytes >= *kept);
        free_bytes < kept_bytes.unwrap_or(0).max(self.sizes.sum()) + next_bytes
    }

    /// By how many whole quarters of the reserve the data has grown since growth was refused; `None` without a reserve.
    /// Free space would be the wrong measure, because it drops during each compaction.
    pub(super) fn used_quarters(&self, live_bytes: u64, segment_bytes: u64) -> Option<u64> {
        let reserve_bytes = self.reserve_bytes();
        if reserve_bytes == 0 || self.refuses_removals() {
            return (reserve_bytes > 0).then_some(4);
        }
        // If other files have taken the reserve, only the active segment is left.
        let now = (live_bytes, reserve_bytes.min(self.storage.free_bytes().saturating_add(segment_bytes)));
        let (before_bytes, usable_bytes) = *self.when_refused.locked().get_or_insert(now);
        Some(live_bytes.saturating_sub(before_bytes) * 4 / usable_bytes)
    }

    /// Whether even removals are refused.
    pub(crate) fn refuses_removals(&self) -> bool {
        matches!(*self.state.locked(), SpaceState::AllRefused(_))
    }

    pub(super) fn set_state(&self, state: SpaceState) {
        let mut current = self.state.locked();
        if let (SpaceState::Available, SpaceState::GrowthRefused(error) | SpaceState::AllRefused(error)) =
            (&*current, &state)
        {
            tracing::error!(%error, "the log has no room to grow: writes are refused, reads continue");
        }
        self.is_available.store(matches!(state, SpaceState::Available), Ordering::Release);
        *current = state;
        drop(current);
        if !self.is_read_only() {
            *self.when_refused.locked() = None;
        }
    }

    /// Takes the lock that a thread must hold to reserve disk space.
    pub(super) fn lock(&self) -> SpaceGuard<'_> {
        SpaceGuard { space: self, is_lent: self.is_lent.locked() }
    }

    /// The size of the ballast file, in bytes.
    pub(crate) fn ballast_bytes(&self) -> u64 {
        self.ballast_bytes.load(Ordering::Relaxed)
    }

    /// How many bytes a compaction must be able to free to be worth running on a full disk; 0 if all writes are accepted.
    pub(crate) fn missing_bytes(&self) -> u64 {
        match *self.state.locked() {
            SpaceState::Available => return 0,
            // Report just one byte. Any freed space lets some removals succeed, and those removals make more space
            // reclaimable.
            SpaceState::AllRefused(_) => return 1,
            SpaceState::GrowthRefused(_) => {}
        }
        // Wait for a thread that is reserving space: its attempt may fill the volume temporarily.
        let _guard = self.lock();
        // Writes need the full ballast and a new segment. Use `for_compactions` as the size of that segment, because it
        // has room for one segment and a new manifest.
        let wanted_bytes = self.sizes.sum().saturating_sub(self.ballast_bytes()) + self.sizes.for_compactions;
        let missing_bytes = wanted_bytes.saturating_sub(self.storage.free_bytes());
        // Workers use up the reserve unless compactions keep returning their space, even in small amounts.
        if self.reserve_bytes() > 0 { self.sizes.for_removals } else { missing_bytes }
    }

    /// Deletes the ballast file, so that a compaction can use its space. The file is not recreated before
    /// [`end_loan`](Self::end_loan).
    pub(crate) fn lend_ballast(&self) {
        let mut guard = self.lock();
        *guard.is_lent = true;
        if guard.release()
            && let Some(times) = self.loan_warnings.count()
        {
            tracing::warn!(times, "the disk is full: compaction uses the ballast file");
        }
    }

    /// Records that a compaction has finished using the ballast's space, so that the ballast can be restored.
    pub(crate) fn end_loan(&self) {
        *self.lock().is_lent = false;
    }

    /// Restores the ballast after a compaction has used it. If the disk is still too full, the segment thread restores
    /// the ballast before it prepares the next segment.
    pub(super) fn restore_after_loan(&self) {
        if self.ballast_bytes() < self.sizes.sum() {
            let _ = self.lock().restore_ballast();
        }
    }

    /// Deletes the ballast file after a write to a preallocated segment has failed because the disk is full. That can
    /// happen on a copy-on-write file system, for example after a snapshot. Returns whether the ballast file existed.
    pub(super) fn release_for_write(&self) -> bool {
        // Under the lock, so that the state of an earlier reservation can't replace this one.
        let guard = self.lock();
        self.set_state(SpaceState::GrowthRefused(Error::NoSpace));
        guard.release()
    }
}

impl SpaceGuard<'_> {
    /// Grows the ballast to its full size.
    pub(super) fn restore_ballast(&self) -> std::io::Result<()> {
        if *self.is_lent {
            return Err(std::io::ErrorKind::StorageFull.into());
        }
        // Restore the part for compactions first, because compactions free space.
        let sizes = self.space.sizes;
        [sizes.for_compactions, sizes.sum()].into_iter().try_for_each(|bytes| {
            let length = ballast::grow(self.space.storage.as_ref(), bytes)?;
            self.space.ballast_bytes.store(length, Ordering::Relaxed);
            Ok(())
        })
    }

    /// Releases the part of the ballast that is reserved for removals. Returns the size for the next segment, which is
    /// `for_removals / 2`. Other files, such as a growing checkpoint, may take the other half.
    pub(super) fn release_for_removals(&self) -> std::io::Result<u64> {
        let Sizes { for_compactions, for_removals } = self.space.sizes;
        if *self.is_lent || self.space.ballast_bytes() < for_compactions {
            return Err(std::io::ErrorKind::StorageFull.into());
        }
        let length = ballast::shrink(self.space.storage.as_ref(), for_compactions)?;
        self.space.ballast_bytes.store(length, Ordering::Relaxed);
        Ok(for_removals / 2)
    }

    fn release(&self) -> bool {
        self.space.ballast_bytes.store(0, Ordering::Relaxed);
        ballast::release(self.space.storage.as_ref())
    }
}
