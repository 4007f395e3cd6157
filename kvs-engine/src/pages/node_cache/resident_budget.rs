//! Defines `ResidentBudget`, the part of a store's cache that its residents take.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use kvs_memory::caps;

/// One resident may take `1 / LARGEST_SHARE` of the budget.
const LARGEST_SHARE: usize = 8;
/// Idle residents go when less than `1 / FREE_SHARE` of the budget is free.
const FREE_SHARE: usize = 8;

/// Counts the memory of residents. It never grows beyond its limit, which shrinks while memory is short.
#[derive(Debug)]
pub(crate) struct ResidentBudget {
    used_bytes: AtomicUsize,
    limit_bytes: usize,
    /// Counts the shards that have dropped their idle residents.
    hand: AtomicUsize,
}

impl ResidentBudget {
    pub(super) const fn new(limit_bytes: usize) -> Self {
        Self { used_bytes: AtomicUsize::new(0), limit_bytes, hand: AtomicUsize::new(0) }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Relaxed)
    }

    /// Whether a resident of this size can ever fit.
    pub(crate) const fn permits(&self, bytes: usize) -> bool {
        bytes <= self.limit_bytes / LARGEST_SHARE
    }

    /// Counts a resident of `new` bytes in place of one of `old` bytes. Returns `false`, and counts nothing, if it does
    /// not fit.
    #[inline]
    pub(crate) fn exchange(&self, old: usize, new: usize) -> bool {
        let exchanged = |used: usize| Some(used - old + new).filter(|used| *used <= caps::now(self.limit_bytes));
        self.permits(new) && self.used_bytes.try_update(Relaxed, Relaxed, exchanged).is_ok()
    }

    pub(crate) fn release(&self, bytes: usize) {
        self.used_bytes.fetch_sub(bytes, Relaxed);
    }

    /// If the budget is nearly used up, a number that says which shard must drop its idle residents.
    pub(crate) fn next_turn(&self) -> Option<usize> {
        let limit_bytes = caps::now(self.limit_bytes);
        let is_short = self.used_bytes() > limit_bytes - limit_bytes / FREE_SHARE;
        is_short.then(|| self.hand.fetch_add(1, Relaxed))
    }
}
