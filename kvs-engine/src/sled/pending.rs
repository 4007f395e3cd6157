//! `PendingKeys` tracks the keys of writes that are not durable yet.
//!
//! Invariant: once a reader can see a change, the key is pending until the change is durable. After a hash collision,
//! an unchanged key may also appear pending. That only delays a read of the key by one fsync.
//!
//! At most two commit groups are pending at a time: the group that the committer is fsyncing, and the next group, which
//! is collecting writes. So each shard has two sets of hashes, and old entries need no cleanup.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard};

use crate::system::sync::Lock as _;

/// Number of shards: at most 64, because a batch collects its shards in a 64-bit mask.
const SHARDS: usize = 64;

/// The hashes of keys with changes that are not durable, in shards.
pub(super) struct PendingKeys {
    /// Each shard's lock orders the writes to the shard's keys. A writer holds the lock while it applies a write to
    /// sled and queues the result. These locks are taken before the queue's lock, and in ascending order. sled may do
    /// I/O while one is held.
    shards: Vec<Mutex<Shard>>,
    hasher: RandomState,
}

/// The keys of one shard with changes that are not durable.
#[derive(Default)]
pub(super) struct Shard {
    /// The commit group that the hashes in `current` belong to. `previous` holds the hashes of the preceding group.
    generation: u64,
    current: HashSet<u64>,
    previous: HashSet<u64>,
}

impl PendingKeys {
    pub(super) fn new() -> Self {
        let shards = (0..SHARDS).map(|_| Mutex::new(Shard::default())).collect();
        Self { shards, hasher: RandomState::new() }
    }

    /// The hash of a key.
    pub(super) fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }

    /// Locks the shard of one key.
    pub(super) fn lock(&self, hash: u64) -> MutexGuard<'_, Shard> {
        self.shards[index(hash)].locked()
    }

    /// Waits until every write in progress has marked its key as pending.
    pub(super) fn wait_for_writers(&self) {
        self.shards.iter().for_each(|shard| drop(shard.locked()));
    }

    /// Locks the shards of several keys. Locks each shard once, in ascending order, to prevent deadlocks between
    /// batches.
    pub(super) fn lock_some(&self, keys: &[impl AsRef<[u8]>]) -> Locked<'_> {
        self.lock_mask(keys.iter().fold(0, |mask, key| mask | 1 << index(self.hash(key.as_ref()))))
    }

    /// Locks all shards.
    pub(super) fn lock_all(&self) -> Locked<'_> {
        self.lock_mask(u64::MAX)
    }

    fn lock_mask(&self, mask: u64) -> Locked<'_> {
        let shards = self.shards.iter().enumerate();
        Locked(shards.map(|(index, shard)| (mask >> index & 1 == 1).then(|| shard.locked())).collect())
    }
}

/// The locked shards of a batch, by index.
pub(super) struct Locked<'a>(Vec<Option<MutexGuard<'a, Shard>>>);

impl Locked<'_> {
    /// The shard of `hash`, which must be locked.
    pub(super) fn of(&mut self, hash: u64) -> &mut Shard {
        self.0[index(hash)].as_mut().expect("the shards of all hashes were locked")
    }
}

impl Shard {
    /// Records that the newest change of a key belongs to group `generation`. Callers must never pass a lower
    /// `generation` than in an earlier call.
    pub(super) fn mark(&mut self, hash: u64, generation: u64) {
        if generation > self.generation {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
            if generation > self.generation + 1 {
                // The hashes in `previous` are at least two groups old, so their writes are durable.
                self.previous.clear();
            }
            self.generation = generation;
        }
        self.current.insert(hash);
    }

    /// Whether the key has a change in a group after `visible_generation`, the last durable group.
    pub(super) fn contains(&self, hash: u64, visible_generation: u64) -> bool {
        (self.generation > visible_generation && self.current.contains(&hash))
            || (self.generation > visible_generation + 1 && self.previous.contains(&hash))
    }
}

fn index(hash: u64) -> usize {
    usize::try_from(hash % SHARDS as u64).expect("less than the number of shards")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_pending_until_its_group_is_durable() {
        let mut shard = Shard::default();
        shard.mark(7, 1);
        assert!(shard.contains(7, 0));
        assert!(!shard.contains(7, 1));
        assert!(!shard.contains(8, 0));
    }

    #[test]
    fn two_consecutive_groups_are_tracked_separately() {
        let mut shard = Shard::default();
        shard.mark(7, 4);
        shard.mark(8, 5);
        assert!(shard.contains(7, 3) && shard.contains(8, 3));
        assert!(!shard.contains(7, 4) && shard.contains(8, 4));
        assert!(!shard.contains(7, 5) && !shard.contains(8, 5));
    }

    #[test]
    fn a_mark_is_dropped_after_two_groups() {
        let mut shard = Shard::default();
        shard.mark(7, 1);
        shard.mark(8, 3);
        assert!(!shard.contains(7, 2));
        shard.mark(7, 4);
        assert!(shard.contains(7, 3), "changed again");
        assert!(!shard.contains(8, 3));
    }

    #[test]
    fn a_batch_marks_every_shard_that_it_locked() {
        let pending = PendingKeys::new();
        let hashes: Vec<u64> = (0..200_u64).map(|number| pending.hash(&number.to_le_bytes())).collect();
        let mut locked = pending.lock_some(&(0..200_u64).map(u64::to_le_bytes).collect::<Vec<_>>());
        hashes.iter().for_each(|&hash| locked.of(hash).mark(hash, 1));
        drop(locked);
        assert!(hashes.iter().all(|&hash| pending.lock(hash).contains(hash, 0)));
    }
}
