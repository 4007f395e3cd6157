//! `KeyLocks` keeps other writers away from the keys of a request, from its first read until its changes are in the
//! index. A get takes no key lock, because the changes of a request become visible together.
//!
//! These locks are taken before every other lock, and may be held during a read from the disk.

use super::index::KeyHash;
use crate::system::sync::{Lock as _, Mutex, MutexGuard};

/// The number of locks. Keys share a lock by their hash. A script takes all of them, so more locks make it slower.
const LOCKS: usize = if cfg!(shuttle) { 4 } else { 64 };

/// A lock that is held until it is dropped.
pub(super) type KeyGuard<'a> = MutexGuard<'a, ()>;

/// The key locks of a store.
pub(super) struct KeyLocks {
    locks: [Mutex<()>; LOCKS],
    /// Held while a thread waits for a lock, or takes several. A thread that runs one script after another therefore
    /// can't take the locks again before a waiting writer had its turn.
    turn: Mutex<()>,
}

impl KeyLocks {
    pub(super) fn new() -> Self {
        Self { locks: std::array::from_fn(|_| Mutex::new(())), turn: Mutex::new(()) }
    }

    /// Locks one key.
    #[inline]
    pub(super) fn lock(&self, hash: KeyHash) -> KeyGuard<'_> {
        let lock = &self.locks[number_of(hash)];
        // After a program's panic, the error of `try_lock` holds the lock. So drop the error before waiting.
        if let Ok(guard) = lock.try_lock() {
            return guard;
        }
        let _turn = self.turn.locked();
        lock.locked()
    }

    /// Locks some keys.
    pub(super) fn lock_some(&self, hashes: &[KeyHash]) -> Vec<KeyGuard<'_>> {
        if let [hash] = hashes {
            return vec![self.lock(*hash)];
        }
        let mut is_wanted = [false; LOCKS];
        hashes.iter().for_each(|hash| is_wanted[number_of(*hash)] = true);
        let _turn = self.turn.locked();
        self.locks.iter().zip(is_wanted).filter(|(_, is_wanted)| *is_wanted).map(|(lock, _)| lock.locked()).collect()
    }

    /// Locks all keys.
    pub(super) fn lock_all(&self) -> Vec<KeyGuard<'_>> {
        let _turn = self.turn.locked();
        self.locks.iter().map(|lock| lock.locked()).collect()
    }
}

fn number_of(hash: KeyHash) -> usize {
    hash.bits as usize % LOCKS
}
