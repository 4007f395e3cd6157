//! Decides whether the next checkpoint write is a delta or a full checkpoint. Also merges a shard's deltas into the
//! entries of the full checkpoint. This module does no I/O.
//!
//! Invariant: if a part (the full checkpoint or a delta) mentions a hash, the part has all entries of that hash. So for
//! each hash, only the newest part that mentions the hash counts.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::lines::Covered;
use crate::kvs::location::Location;

/// Deltas are appended until they total `full checkpoint size / DELTA_DIVISOR` bytes. A higher limit would use more
/// disk space and slow down recovery. A lower limit would cause more full checkpoints.
const DELTA_DIVISOR: u64 = 2;
/// The maximum number of deltas, because recovery makes about 1,000 small reads for each delta. Small deltas reach this
/// count before they reach the size limit, for example if clients keep writing the same few keys.
const MAX_DELTAS: u32 = 32;

/// The state of the checkpoint file. The default value makes the next checkpoint a full one.
#[derive(Debug, Clone, Default)]
pub(in crate::kvs) struct LastCheckpoint {
    /// The size of the full checkpoint at the start of the file.
    pub(in crate::kvs) full_bytes: u64,
    /// The size of the full checkpoint plus all deltas.
    pub(in crate::kvs) bytes: u64,
    /// How many deltas this process has appended.
    pub(super) deltas: u32,
    /// Maps each segment number to the end offset of the segment's visible records, as of the start of the last
    /// checkpoint write. The checkpoint includes the index entries of all records before that offset.
    ///
    /// The map is empty if an earlier process wrote the checkpoint. A delta is impossible then, because the shards have
    /// not recorded the removals after that checkpoint. The checkpointer also clears the map to force a full
    /// checkpoint.
    pub(super) ends: BTreeMap<u64, u64>,
}

impl LastCheckpoint {
    /// Whether the file has at least one delta.
    pub(super) fn has_deltas(&self) -> bool {
        self.bytes > self.full_bytes
    }

    /// Whether the next checkpoint write appends a delta instead of writing a full checkpoint.
    pub(super) fn takes_delta(&self) -> bool {
        !self.ends.is_empty()
            && self.deltas < MAX_DELTAS
            && self.bytes - self.full_bytes < self.full_bytes / DELTA_DIVISOR
    }

    /// For each slot, the offset of the segment's first record that the checkpoint does not cover yet.
    pub(super) fn new_from(&self, segments: &[Covered]) -> Vec<u64> {
        let mut new_from = vec![0; segments.iter().map(|segment| segment.slot as usize + 1).max().unwrap_or(0)];
        for Covered { slot, id, .. } in segments {
            new_from[*slot as usize] = self.ends.get(id).copied().unwrap_or(0);
        }
        new_from
    }
}

/// Merges the parts of a checkpoint for one shard. `parts` must be ordered oldest first, and each part must be sorted
/// by hash. The result may contain tombstones for removed hashes, which the caller must drop.
pub(super) fn merge(mut parts: Vec<Vec<(u32, Location)>>) -> Vec<(u32, Location)> {
    if parts.len() < 2 {
        return parts.pop().unwrap_or_default();
    }
    let mut all = Vec::with_capacity(parts.iter().map(Vec::len).sum());
    for (part, entries) in (0_u32..).zip(parts) {
        all.extend(entries.into_iter().map(|(hash, place)| (hash, Reverse(part), place)));
    }
    // A stable merge sort, which is fast here because each part is sorted already.
    all.sort_by_key(|(hash, part, _)| (*hash, *part));
    let of_each_hash = all.chunk_by(|one, next| one.0 == next.0);
    let newest = of_each_hash.flat_map(|entries| entries.iter().take_while(|(_, part, _)| *part == entries[0].1));
    newest.map(|(hash, _, place)| (*hash, *place)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::kvs::index::{KeyHash, Shard};

    fn sorted(mut entries: Vec<(u32, Location)>) -> Vec<(u32, u64)> {
        entries.retain(|(_, place)| !place.is_tombstone());
        let mut entries: Vec<_> = entries.into_iter().map(|(hash, place)| (hash, place.to_bits())).collect();
        entries.sort_unstable();
        entries
    }

    proptest! {
        /// Runs a random sequence of sets, removals and checkpoint writes. Many keys share a hash.
        #[test]
        fn merged_deltas_equal_the_shard(steps in proptest::collection::vec((0_u32..6, 0_u32..40), 0..200)) {
            let mut shard = Shard::default();
            shard.take_removed();
            let mut places = BTreeMap::<u32, Location>::new();
            let (mut parts, mut known, mut next) = (vec![Vec::new()], 1, 1);
            // End with a checkpoint write, so that the checkpoint includes all steps.
            for (step, key) in steps.into_iter().chain([(0, 0)]) {
                let hash = KeyHash::at(0, 1 + key % 16);
                match (step, places.get(&key).copied()) {
                    (0, _) => {
                        let removed = shard.take_removed().unwrap();
                        parts.push(shard.delta(removed, |place| place.offset() >= known));
                        known = next;
                    }
                    (1 | 2, Some(old)) => {
                        prop_assert!(shard.remove(hash, old));
                        places.remove(&key);
                    }
                    (_, old) => {
                        let new = Location::new(0, next, false, 50);
                        next += 1;
                        match old {
                            Some(old) => prop_assert!(shard.replace(hash, old, new)),
                            None => shard.insert(hash, new),
                        }
                        places.insert(key, new);
                    }
                }
            }
            prop_assert_eq!(sorted(merge(parts)), sorted(shard.entries_from(0).collect()));
        }
    }

    #[test]
    fn the_newest_part_wins_for_each_hash() {
        let place = |offset| Location::new(0, offset, false, 50);
        let gone = Location::tombstone(0, 1, false);
        let old = vec![(1, place(10)), (2, place(20)), (2, place(21)), (3, place(30)), (4, place(40))];
        assert_eq!(merge(vec![old.clone()]), old);
        let parts = vec![old, vec![(2, place(22)), (3, gone), (5, place(50))], vec![(3, place(31)), (5, gone)]];
        assert_eq!(merge(parts), [(1, place(10)), (2, place(22)), (3, place(31)), (4, place(40)), (5, gone)]);
    }

    #[test]
    fn deltas_are_limited_by_size_and_count() {
        let takes_delta = |bytes, deltas| {
            LastCheckpoint { full_bytes: 1_000_000, bytes, deltas, ends: BTreeMap::from([(1, 100)]) }.takes_delta()
        };
        assert!(takes_delta(1_000_000, 0) && takes_delta(1_499_999, MAX_DELTAS - 1));
        assert!(!takes_delta(1_500_000, 1), "the deltas are half as long as the first part");
        assert!(!takes_delta(1_000_000 + 2_500 * u64::from(MAX_DELTAS), MAX_DELTAS), "there are too many deltas");
        assert!(
            !LastCheckpoint { full_bytes: 1_000_000, bytes: 1_000_000, ..LastCheckpoint::default() }.takes_delta(),
            "another process wrote the checkpoint"
        );
    }
}
