//! `Usage` totals the sizes of a store's records and index, so that writers and statistics need no lock to read them.
//!
//! The record totals are approximate. They decide when to wake the compactor, which then computes exact totals from the
//! segments, and how much of the reserve of a full volume is used.

use super::compaction_trigger::bytes_per_second;
use super::index::{Index, PAGE_SPACE, SPACES};
use super::location::Location;
use crate::log::segments::segment::Segment;
use crate::options::Options;
use crate::system::sync::Arc;
use crate::system::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Default)]
pub(super) struct Usage {
    /// The size of all records, in bytes.
    pub(super) record_bytes: AtomicU64,
    /// The size of the records that the index refers to, in bytes.
    pub(super) live_bytes: AtomicU64,
    /// The size of the removal records that compactions could not drop, in bytes, as of the compactor's last check.
    pub(super) kept_bytes: AtomicU64,
    /// The number of entries in each space. Counting them in the index would need all shard locks, and an append can
    /// hold a shard lock for as long as the disk hangs.
    keys: [AtomicU64; SPACES],
    /// The memory of the index's tables, in bytes.
    pub(super) index_bytes: AtomicU64,
    /// Writers wake the compactor when `unused_bytes()` reaches this value. The compactor raises the value when no
    /// segment is worth compacting.
    pub(super) wake_threshold_bytes: AtomicU64,
    /// Whether a compaction is in progress.
    pub(super) is_compacting: AtomicBool,
    /// Whether the volume is so full that the cache is evicted.
    pub(super) needs_space: AtomicBool,
}

impl Usage {
    /// The totals of a store that was just opened.
    pub(super) fn of(index: &Index, segments: &[Arc<Segment>]) -> Self {
        let sum = |bytes: fn(&Arc<Segment>) -> u64| AtomicU64::new(segments.iter().map(bytes).sum());
        Self {
            record_bytes: sum(|segment| segment.record_bytes()),
            live_bytes: sum(|segment| segment.live_bytes.load(Ordering::Relaxed)),
            kept_bytes: sum(|segment| segment.kept_bytes()),
            keys: std::array::from_fn(|space| AtomicU64::new(index.entries_in(space))),
            index_bytes: AtomicU64::new(index.size().1),
            ..Self::default()
        }
    }

    /// The number of keys in all databases.
    pub(super) fn keys(&self) -> u64 {
        (0..PAGE_SPACE).map(|space| self.keys_in(space)).sum()
    }

    /// The number of entries of the index: keys, pages and trash.
    pub(super) fn entries(&self) -> u64 {
        (0..SPACES).map(|space| self.keys_in(space)).sum()
    }

    /// The number of keys in a space of the index. It includes every acknowledged write,
    /// but also queued ones. So wait for the log's last sequence before a client sees it.
    pub(super) fn keys_in(&self, space: usize) -> u64 {
        self.keys[space].load(Ordering::Relaxed)
    }

    /// Changes the number of keys in a space. Call it within the append, under the lock of the log's write buffer:
    /// the write can be acknowledged before the index is updated.
    #[inline]
    pub(super) fn add_keys(&self, space: usize, added: i64) {
        if added != 0 {
            // The addition wraps around for a negative number.
            let before = self.keys[space].fetch_add(added.cast_unsigned(), Ordering::Relaxed);
            debug_assert!(before.checked_add_signed(added).is_some(), "no count falls below zero");
        }
    }

    /// Counts `new` in its segment, and in the store instead of `old`. No reader of the total sees both or neither.
    pub(super) fn replace_live(&self, old: Option<Location>, new: Option<(&Segment, Location)>) {
        let old_bytes = old.map_or(0, Location::charge_bytes);
        let new_bytes = new.map_or(0, |(_, place)| place.charge_bytes());
        if let Some((segment, _)) = new {
            segment.live_bytes.fetch_add(new_bytes, Ordering::Relaxed);
        }
        self.live_bytes.fetch_add(new_bytes.wrapping_sub(old_bytes), Ordering::Relaxed);
    }

    /// The bytes that a compaction would keep. A sum over the segments would count a record twice while it moves.
    pub(super) fn needed_bytes(&self) -> u64 {
        self.live_bytes.load(Ordering::Relaxed) + self.kept_bytes.load(Ordering::Relaxed)
    }

    /// The size in bytes of obsolete values and removals: all records that the index does not refer to.
    pub(super) fn unused_bytes(&self) -> u64 {
        self.record_bytes.load(Ordering::Relaxed).saturating_sub(self.live_bytes.load(Ordering::Relaxed))
    }

    /// Whether a compaction may be due. Called after each mutation, so it must be cheap.
    pub(super) fn is_over_wake_threshold(&self) -> bool {
        self.unused_bytes() >= self.wake_threshold_bytes.load(Ordering::Relaxed)
            && !self.is_compacting.load(Ordering::Relaxed)
    }

    /// The current rate limit of background work. Read it again at every step, because the limit increases if
    /// compactions are behind.
    pub(super) fn background_bytes_per_second(&self, is_disk_full: bool, options: &Options) -> u64 {
        let reclaimable_bytes = self.unused_bytes().saturating_sub(self.kept_bytes.load(Ordering::Relaxed));
        let is_urgent = is_disk_full || self.needs_space.load(Ordering::Relaxed);
        bytes_per_second(reclaimable_bytes, self.record_bytes.load(Ordering::Relaxed), is_urgent, options)
    }
}
