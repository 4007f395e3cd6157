//! Implements `Shard`, one part of the index. A shard is an open-addressing hash table that keeps its entries sorted by
//! hash. The home slot of an entry is the slot at which a search for its hash starts.
//!
//! The table does not wrap around: entries that overflow the last home slot go into spare slots at the end.
//!
//! Invariants:
//! * no entry is before its home slot;
//! * no empty slot is between an entry and its home slot;
//! * at most 7/8 of the table is used, so that searches stay short.
//!
//! Source: ordered hash tables with linear probing (Amble and Knuth, The Computer Journal 17, 1974). Because the
//! entries are sorted, a search for a missing key ends early, and a table grows in one pass from front to back.

use super::key_hash::KeyHash;
use super::residents::Residents;
use crate::kvs::location::Location;
use crate::system::prefetch::Span;

/// The smallest number of home slots of a table that is not empty.
const MIN_HOMES: usize = 8;
/// Initial number of slots after the last home slot.
const SPARE_SLOTS: usize = 16;
/// How many slots to prefetch, starting at the home slot. The wanted entry is almost always within this distance, and
/// the next free slot usually is too.
const NEAR_SLOTS: usize = 20;
/// The list of removed hashes holds at most `BASE_REMOVALS + entries / 4` hashes. A full list is deduplicated, and is
/// dropped if it is still more than half full. The removals between two checkpoint writes usually fit into the list.
const BASE_REMOVALS: usize = 4096;

/// One part of the index.
#[derive(Debug, Default)]
pub(crate) struct Shard {
    /// 32 bits of each entry's hash; zero is an empty slot.
    hashes: Vec<u32>,
    /// Each entry's [`Location`].
    places: Vec<u64>,
    /// The number of home slots. The slots after them are spare slots for overflowing entries.
    homes: usize,
    used: usize,
    /// The sequence of the last removal in this shard. A response that reports a key as missing must wait until this
    /// sequence is durable.
    pub(crate) removed_at: u64,
    /// Hashes of removed entries since the last call of [`take_removed`](Self::take_removed). The list is `None` before
    /// the first call, and after it has overflowed.
    removed: Option<Vec<u32>>,
    pub(crate) residents: Residents,
}

impl Shard {
    /// Builds a table from entries that are sorted by hash, and reserves room for `more` additional entries.
    pub(crate) fn from_sorted(entries: impl ExactSizeIterator<Item = (u32, Location)>, more: usize) -> Self {
        let count = entries.len() + more;
        // The table is less than 5/6 full, so that it has room for a few more entries.
        Self::with_homes(if count == 0 { 0 } else { (count * 6 / 5).max(MIN_HOMES) }, entries)
    }

    /// Builds a table with this many home slots from entries that are sorted by hash.
    fn with_homes(homes: usize, entries: impl Iterator<Item = (u32, Location)>) -> Self {
        let slots = if homes == 0 { 0 } else { homes + SPARE_SLOTS };
        let mut shard = Self { hashes: vec![0; slots], places: vec![0; slots], homes, ..Self::default() };
        let mut next = 0;
        for (bits, place) in entries {
            next = shard.home(bits).max(next);
            shard.extend_to(next);
            shard.put(next, bits, place.to_bits());
            shard.used += 1;
            next += 1;
        }
        shard
    }

    /// Number of entries.
    pub(crate) fn len(&self) -> usize {
        self.used
    }

    /// The memory of the table, in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.hashes.capacity() * size_of::<u32>() + self.places.capacity() * size_of::<u64>()
    }

    /// The locations of all records that may belong to the key with this hash. There is more than one only if hashes
    /// collide, which is rare.
    pub(crate) fn candidates(&self, hash: KeyHash) -> impl Iterator<Item = Location> + '_ {
        self.run(hash.bits).filter_map(|slot| Location::from_bits(self.places[slot]))
    }

    /// The slots that a search for this hash reads: they often span two cache lines.
    pub(crate) fn slots_near(&self, hash: KeyHash) -> [Span; 2] {
        let home = self.home(hash.bits);
        [Span::of(&self.hashes, home..home + NEAR_SLOTS), Span::of(&self.places, home..home + NEAR_SLOTS)]
    }

    /// Iterates over the entries whose hash is at least `bits`, in ascending hash order.
    pub(crate) fn entries_from(&self, bits: u32) -> impl Iterator<Item = (u32, Location)> + '_ {
        let start = self.home(bits);
        let slots = self.hashes[start..].iter().zip(&self.places[start..]);
        let used = slots.filter(move |(found, _)| **found >= bits.max(1));
        used.filter_map(|(found, place)| Some((*found, Location::from_bits(*place)?)))
    }

    /// Returns the next entries for a scan, sorted by hash and starting at the hash `from`. Also returns the hash at
    /// which the next call continues; that position stays valid if the table grows. The result has at least `least`
    /// entries. The exception is the end of the shard: there the result may be shorter, and the returned hash is
    /// `None`.
    pub(crate) fn slice(&self, from: u32, least: usize) -> (Vec<(u32, Location)>, Option<u32>) {
        let mut entries: Vec<(u32, Location)> = Vec::with_capacity(least);
        for (bits, place) in self.entries_from(from) {
            if entries.len() >= least.max(1) && entries.last().is_some_and(|(last, _)| *last != bits) {
                return (entries, Some(bits));
            }
            entries.push((bits, place));
        }
        (entries, None)
    }

    /// The hashes of entries that were removed since the last call, in no order; `None` if they were not recorded.
    pub(crate) fn take_removed(&mut self) -> Option<Vec<u32>> {
        self.removed.replace(Vec::new())
    }

    /// Returns this shard's delta for a checkpoint, sorted by hash. A hash has changed if it has a new entry or is in
    /// `removed`. The delta has all entries of each changed hash. A hash without entries gets a tombstone.
    pub(crate) fn delta(&self, removed: Vec<u32>, is_new: impl Fn(Location) -> bool) -> Vec<(u32, Location)> {
        let new = self.entries_from(0).filter(|(_, place)| is_new(*place)).map(|(bits, _)| bits);
        let mut hashes: Vec<u32> = new.chain(removed).collect();
        hashes.sort_unstable();
        hashes.dedup();
        let mut delta = Vec::with_capacity(hashes.len());
        for bits in hashes {
            let before = delta.len();
            delta.extend(self.candidates(KeyHash::at(0, bits)).map(|place| (bits, place)));
            if delta.len() == before {
                delta.push((bits, Location::tombstone(0, 1, false)));
            }
        }
        delta
    }

    /// Adds an entry after those with the same hash. Does not check whether the key has an entry already.
    pub(crate) fn insert(&mut self, hash: KeyHash, place: Location) {
        if (self.used + 1) * 8 > self.homes * 7 {
            self.grow();
        }
        let mut slot = self.home(hash.bits);
        while self.hashes.get(slot).is_some_and(|found| *found != 0 && *found <= hash.bits) {
            slot += 1;
        }
        let mut hole = slot;
        while self.hashes.get(hole).is_some_and(|found| *found != 0) {
            hole += 1;
        }
        self.extend_to(hole);
        self.hashes.copy_within(slot..hole, slot + 1);
        self.places.copy_within(slot..hole, slot + 1);
        self.put(slot, hash.bits, place.to_bits());
        self.used += 1;
    }

    /// Replaces `old` by `new`; returns whether `old` was there.
    pub(crate) fn replace(&mut self, hash: KeyHash, old: Location, new: Location) -> bool {
        let Some(slot) = self.slot_of(hash, old) else { return false };
        self.places[slot] = new.to_bits();
        true
    }

    /// Removes an entry; returns whether it was there.
    pub(crate) fn remove(&mut self, hash: KeyHash, old: Location) -> bool {
        let Some(slot) = self.slot_of(hash, old) else { return false };
        self.remove_slot(slot);
        self.remember_removed(hash.bits);
        true
    }

    fn remember_removed(&mut self, bits: u32) {
        let most = BASE_REMOVALS + self.used / 4;
        let Some(removed) = &mut self.removed else { return };
        removed.push(bits);
        if removed.len() > most {
            // The list has duplicates if the same keys are added and removed repeatedly.
            removed.sort_unstable();
            removed.dedup();
            if removed.len() > most / 2 {
                self.removed = None;
            }
        }
    }

    /// Removes every entry for which `keep` returns `false`. Does not record the removals.
    pub(crate) fn retain(&mut self, keep: impl Fn(Location) -> bool) {
        let gone: Vec<_> = self.entries_from(0).filter(|(_, place)| !keep(*place)).collect();
        if gone.len() <= self.used / 8 {
            // If only a few entries are affected, remove them one by one. A rebuilt table would take longer to make,
            // and would have fewer free slots.
            for (bits, place) in gone {
                let slot = self.slot_of(KeyHash::at(0, bits), place).expect("the entry was found above");
                self.remove_slot(slot);
            }
            return;
        }
        let kept: Vec<_> = self.entries_from(0).filter(|(_, place)| keep(*place)).collect();
        let residents = std::mem::take(&mut self.residents);
        *self = Self { removed_at: self.removed_at, residents, ..Self::from_sorted(kept.into_iter(), 0) };
    }

    fn slot_of(&self, hash: KeyHash, place: Location) -> Option<usize> {
        self.run(hash.bits).find(|slot| self.places[*slot] == place.to_bits())
    }

    /// The slots of the entries with this hash.
    fn run(&self, bits: u32) -> impl Iterator<Item = usize> + '_ {
        (self.home(bits)..self.hashes.len())
            .take_while(move |slot| (1..=bits).contains(&self.hashes[*slot]))
            .filter(move |slot| self.hashes[*slot] == bits)
    }

    /// The home slot of a hash. The slot's position in the table is proportional to the hash.
    fn home(&self, bits: u32) -> usize {
        usize::try_from((u64::from(bits) * self.homes as u64) >> 32).expect("below the table's length")
    }

    fn put(&mut self, slot: usize, bits: u32, place: u64) {
        self.hashes[slot] = bits;
        self.places[slot] = place;
    }

    /// Makes sure that a slot exists.
    fn extend_to(&mut self, slot: usize) {
        if slot >= self.hashes.len() {
            let more = slot + 1 - self.hashes.len() + SPARE_SLOTS;
            self.hashes.reserve_exact(more);
            self.hashes.resize(self.hashes.len() + more, 0);
            self.places.reserve_exact(more);
            self.places.resize(self.places.len() + more, 0);
        }
    }

    /// Empties a slot, and shifts the following entries back by one. The shift stops at an empty slot, or at an entry
    /// that is in its home slot.
    fn remove_slot(&mut self, slot: usize) {
        let mut end = slot + 1;
        while self.hashes.get(end).is_some_and(|bits| *bits != 0 && self.home(*bits) < end) {
            end += 1;
        }
        self.hashes.copy_within(slot + 1..end, slot);
        self.places.copy_within(slot + 1..end, slot);
        self.put(end - 1, 0, 0);
        self.used -= 1;
    }

    /// Makes the table an eighth larger. Such a small step wastes little memory, and copying a shard is fast.
    fn grow(&mut self) {
        let homes = (self.homes * 9 / 8).max(self.homes + MIN_HOMES);
        let (removed_at, removed) = (self.removed_at, self.removed.take());
        let residents = std::mem::take(&mut self.residents);
        *self = Self { removed_at, removed, residents, ..Self::with_homes(homes, self.entries_from(0)) };
    }
}

#[cfg(test)]
mod tests;
