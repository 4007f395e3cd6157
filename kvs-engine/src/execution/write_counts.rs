//! `WriteCounts` counts the writes of each database, so that an export can tell whether the keys have changed meanwhile.
//! The removal of expired keys and other upkeep don't count. The counts are only in memory, on the
//! server that runs the rounds.
//!
//! Invariant: a write is counted before its keys are unlocked.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::interface::database::{DATABASES, is_internal, split};
use crate::system::random::random_id;

/// The counts of one store.
pub struct WriteCounts {
    epoch: AtomicU64,
    counts: [AtomicU64; DATABASES as usize],
}

impl Default for WriteCounts {
    fn default() -> Self {
        Self { epoch: AtomicU64::new(random_id()), counts: Default::default() }
    }
}

impl WriteCounts {
    /// A random number. Only the counts of one epoch are comparable.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Relaxed)
    }

    /// Call it when the leader changes, because another member may count the next writes.
    pub(super) fn begin_epoch(&self) {
        self.epoch.store(random_id(), Ordering::Relaxed);
    }

    /// The count of each database.
    #[must_use]
    pub fn counts(&self) -> [u64; DATABASES as usize] {
        self.counts.each_ref().map(|count| count.load(Ordering::Relaxed))
    }

    /// Counts one write in each of these databases.
    #[inline]
    pub(super) fn count(&self, WrittenDatabases(mut bits): WrittenDatabases) {
        while bits != 0 {
            self.counts[bits.trailing_zeros() as usize].fetch_add(1, Ordering::Relaxed);
            bits &= bits - 1;
        }
    }
}

/// The databases in which a round has written a key, with one bit for each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct WrittenDatabases(u16);

impl WrittenDatabases {
    /// Adds the database of a stored key.
    #[inline]
    pub(super) fn add(&mut self, key: &[u8]) {
        if !is_internal(key) {
            self.0 |= 1 << split(key).0;
        }
    }

    pub(super) fn add_all(&mut self, databases: impl Iterator<Item = u8>) {
        databases.for_each(|database| self.0 |= 1 << database);
    }
}
