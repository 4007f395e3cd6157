//! `Index` maps the hash of each key to the position of its record, in memory.
//!
//! A slot of the index's hash tables takes 12 bytes, whatever the length of the key. For comparison, a
//! `HashMap<String, LogPointer>` takes about 117 bytes for a key of 24 bytes.
//!
//! One part of the hash selects a [`Shard`], which has its own lock. The shard stores another 32 bits of the hash. Two
//! keys can have the same shard and the same 32 bits, so a hit is only a candidate: the caller compares the key in the
//! record. The caller releases the shard's lock first, because the comparison may read from the disk.
//!
//! Each [database](crate::interface::database) has its own *space* of shards, so the index alone can count and list its keys. The
//! pages of collections and the trash have one space each. The shards of all spaces are numbered consecutively.
//!
//! A key's entry is in the space of its database, with one exception. A program without databases puts every key into
//! the first space, even if the key has the prefix of a database, and its checkpoint does not reveal such a *stray*
//! entry. So a lookup that misses in another space also tries [`KeyHash::in_first_space`].

mod key_hash;
mod residents;
mod shard;

use std::ops::Range;

use siphasher::sip::SipHasher13;

use super::location::Location;
use crate::interface::database::{DATABASES, TRASH, is_internal, split};
use crate::system::prefetch::{Span, prefetch};
use crate::system::sync::{Lock as _, Mutex, MutexGuard, OnceLock};
pub(crate) use key_hash::{KeyHash, SHARDS, shards_of};
pub(crate) use residents::{MAX_UNRESIDENT_BYTES, Resident};
pub(crate) use shard::Shard;

/// The space of the pages of collections. Each lower space `n` has the keys of database `n`.
pub(crate) const PAGE_SPACE: usize = DATABASES as usize;
/// The space of the trash.
pub(crate) const TRASH_SPACE: usize = PAGE_SPACE + 1;
/// The number of spaces.
pub(crate) const SPACES: usize = TRASH_SPACE + 1;
/// How many keys are prefetched together. With more keys, the prefetched data would not fit into the L1 cache.
pub(crate) const PREFETCHED_KEYS: usize = 32;

/// The index of a store.
pub(crate) struct Index {
    /// The shards of the first space. A shard's lock is taken after the key locks and before every other lock, and several shards are
    /// locked in ascending order. The lock is never held while reading from the disk. But an append may hold the lock
    /// while it waits for room in the commit queue, or for the next segment.
    shards: Box<[Mutex<Shard>]>,
    /// The shards of the other spaces, which are created on their first use.
    other_spaces: [OnceLock<Box<[Mutex<Shard>]>>; SPACES - 1],
    hash_key: HashKey,
}

/// The secret key of the hash. It is random, so that no client can choose keys that collide. The checkpoint stores the
/// hash key, because the checkpoint's entries are valid only with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HashKey(pub(crate) [u8; 16]);

impl HashKey {
    /// Creates a random key.
    pub(crate) fn random() -> Self {
        let mut key = [0; 16];
        getrandom::fill(&mut key).expect("the kernel has random numbers");
        Self(key)
    }
}

/// The space of a key.
#[inline]
pub(super) fn space_of(key: &[u8]) -> usize {
    match is_internal(key) {
        true if key.starts_with(TRASH) => TRASH_SPACE,
        true => PAGE_SPACE,
        false => split(key).0.into(),
    }
}

/// The spaces that have the keys of one database, or else of all.
pub(super) fn spaces_of(database: Option<u8>) -> Range<usize> {
    database.map_or(0..PAGE_SPACE, |database| database.into()..usize::from(database) + 1)
}

fn empty_space() -> Box<[Mutex<Shard>]> {
    (0..SHARDS).map(|_| Mutex::new(Shard::default())).collect()
}

impl Index {
    /// An empty index.
    pub(crate) fn new(hash_key: HashKey) -> Self {
        Self { shards: empty_space(), other_spaces: Default::default(), hash_key }
    }

    /// The secret key of the hash.
    pub(crate) fn hash_key(&self) -> HashKey {
        self.hash_key
    }

    /// The hash of a key.
    pub(crate) fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = SipHasher13::new_with_key(&self.hash_key.0).hash(key);
        KeyHash {
            shard: space_of(key) * SHARDS + usize::try_from(hash >> 32).expect("32 bits") % SHARDS,
            bits: u32::try_from(hash & u64::from(u32::MAX)).expect("32 bits").max(1),
        }
    }

    /// Whether a key has this hash, in any space.
    pub(crate) fn has_hash(&self, key: &[u8], hash: KeyHash) -> bool {
        self.hash(key).in_first_space() == hash.in_first_space()
    }

    /// A fingerprint of the hash key, to detect scan cursors of another index.
    pub(crate) fn fingerprint(&self) -> u32 {
        self.hash(b"").bits
    }

    /// Locks the shard of a hash.
    pub(crate) fn lock(&self, hash: KeyHash) -> MutexGuard<'_, Shard> {
        self.lock_shard(hash.shard)
    }

    /// Locks a shard by its number. To lock several, use ascending order.
    pub(crate) fn lock_shard(&self, shard: usize) -> MutexGuard<'_, Shard> {
        self.shards.get(shard).unwrap_or_else(|| self.shard_of_other_space(shard)).locked()
    }

    #[inline(never)]
    fn shard_of_other_space(&self, shard: usize) -> &Mutex<Shard> {
        &self.other_spaces[shard / SHARDS - 1].get_or_init(empty_space)[shard % SHARDS]
    }

    /// The spaces that were created, in ascending order. The other spaces have no entries.
    pub(crate) fn spaces(&self) -> impl Iterator<Item = usize> + '_ {
        (0..SPACES).filter(|space| *space == 0 || self.other_spaces[space - 1].get().is_some())
    }

    /// Whether a space has had an entry since the store was opened. A lookup creates a space, but does not count.
    pub(crate) fn is_used(&self, space: usize) -> bool {
        shards_of(space).any(|shard| self.lock_shard(shard).heap_bytes() > 0)
    }

    /// The number of entries of a space.
    pub(crate) fn entries_in(&self, space: usize) -> u64 {
        let shards = self.spaces().filter(|created| *created == space).flat_map(shards_of);
        shards.map(|shard| self.lock_shard(shard).len() as u64).sum()
    }

    /// The index entry of a key, if the entry points at the line at `offset` in a segment. `slot` is the segment's slot
    /// in the segment table.
    pub(crate) fn entry_at(&self, slot: u32, offset: u64, key: &[u8]) -> Option<(KeyHash, Location)> {
        let is_here = |place: &Location| place.slot() == slot && place.offset() == offset;
        let entry = |hash| Some((hash, self.lock(hash).candidates(hash).find(is_here)?));
        let hash = self.hash(key);
        entry(hash).or_else(|| entry(hash.stray()?))
    }

    /// Prefetches the slots that searches for these hashes read.
    pub(crate) fn prefetch(&self, hashes: impl Iterator<Item = KeyHash>) {
        let mut hashes = hashes.peekable();
        while hashes.peek().is_some() {
            let mut spans = [[Span::default(); 2]; PREFETCHED_KEYS];
            spans.iter_mut().zip(&mut hashes).for_each(|(spans, hash)| *spans = self.lock(hash).slots_near(hash));
            prefetch(spans.as_flattened());
        }
    }

    /// Visits all shards, one after another.
    pub(crate) fn for_each_shard(&self, mut visit: impl FnMut(&mut Shard)) {
        for shard in self.spaces().flat_map(shards_of) {
            visit(&mut self.lock_shard(shard));
        }
    }

    /// Returns the number of entries, and the memory of the shards' tables in bytes.
    pub(crate) fn size(&self) -> (u64, u64) {
        let (mut entries, mut bytes) = (0, 0);
        self.for_each_shard(|shard| {
            entries += shard.len() as u64;
            bytes += shard.heap_bytes() as u64;
        });
        (entries, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::super::location::Location;
    use super::*;

    #[test]
    fn an_entry_costs_at_most_16_bytes() {
        let index = Index::new(HashKey([7; 16]));
        for number in 0..400_000_u64 {
            let hash = index.hash(&number.to_le_bytes());
            index.lock(hash).insert(hash, Location::new(0, 100 + number, false, 50));
        }
        let (entries, bytes) = index.size();
        assert_eq!(entries, 400_000);
        assert!(bytes / entries <= 16, "{bytes} bytes for {entries} entries");
    }

    #[test]
    fn the_hash_is_deterministic_and_depends_on_the_hash_key() {
        let (first, second) = (Index::new(HashKey([1; 16])), Index::new(HashKey([2; 16])));
        assert_eq!(first.hash(b"key"), Index::new(HashKey([1; 16])).hash(b"key"));
        assert_ne!(first.hash(b"key"), second.hash(b"key"));
        assert_ne!(HashKey::random(), HashKey::random());
    }
}
