//! `Ledger`: the keys of Redis that are copies of the store's keys. A removal is mirrored only for these keys, so the
//! keys of other applications stay. Their number also reveals that Redis has lost or gained keys, without a scan.
//!
//! Invariant: a key is recorded before it is written, and dropped after it is deleted.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};

#[derive(Default)]
pub(super) struct Ledger {
    hasher: RandomState,
    /// By the number of the database in Redis.
    databases: BTreeMap<u32, Copies>,
}

#[derive(Default)]
struct Copies {
    /// Whether each copy is permanent, which means that nothing in it expires. By the hash of the key, so that long keys
    /// take no memory.
    is_permanent: HashMap<u64, bool>,
    permanent: u64,
}

impl Ledger {
    pub(super) fn record(&mut self, database: u32, key: &[u8], is_permanent: bool) {
        let copies = self.databases.entry(database).or_default();
        let was_permanent = copies.is_permanent.insert(self.hasher.hash_one(key), is_permanent) == Some(true);
        copies.permanent = copies.permanent + u64::from(is_permanent) - u64::from(was_permanent);
    }

    pub(super) fn forget(&mut self, database: u32, key: &[u8]) {
        let copies = self.databases.entry(database).or_default();
        let was_permanent = copies.is_permanent.remove(&self.hasher.hash_one(key)) == Some(true);
        copies.permanent -= u64::from(was_permanent);
    }

    /// Prepares another copy of all keys. Until a key is copied again, Redis may lack it.
    pub(super) fn reset_permanence(&mut self) {
        for copies in self.databases.values_mut() {
            copies.is_permanent.values_mut().for_each(|is_permanent| *is_permanent = false);
            copies.permanent = 0;
        }
    }

    /// Whether the copy of a key is permanent; `None` if the key is not a copy.
    pub(super) fn get(&self, database: u32, key: &[u8]) -> Option<bool> {
        self.databases.get(&database)?.is_permanent.get(&self.hasher.hash_one(key)).copied()
    }

    /// Redis has at most this many copies in a database.
    pub(super) fn count(&self, database: u32) -> u64 {
        self.databases.get(&database).map_or(0, |copies| copies.is_permanent.len() as u64)
    }

    /// Redis must have at least this many keys without an expiry in a database.
    pub(super) fn count_permanent(&self, database: u32) -> u64 {
        self.databases.get(&database).map_or(0, |copies| copies.permanent)
    }
}
