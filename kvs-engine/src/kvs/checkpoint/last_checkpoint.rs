//! `LastCheckpoint` tracks the size and contents of the checkpoint file, and decides whether the next write appends a
//! delta or replaces the file. It does no I/O.

use std::collections::BTreeMap;

use super::lines::Covered;

/// Deltas are appended until their total size reaches the size of the first part divided by this number. Allowing more
/// would use more disk space and slow down recovery. Allowing less would write full checkpoints more often.
const DELTA_DIVISOR: u64 = 2;
/// The maximum number of deltas. This limit is reached first if the deltas are small, for example if the same few keys
/// are always written. Recovery makes about 1,000 small reads for each delta.
const MAX_DELTAS: u32 = 32;

/// The state of the checkpoint file. The default value makes the next checkpoint a full one.
#[derive(Debug, Clone, Default)]
pub(in crate::kvs) struct LastCheckpoint {
    /// Size of the first part, which has the whole index.
    pub(in crate::kvs) full_bytes: u64,
    /// Size of all parts.
    pub(in crate::kvs) bytes: u64,
    /// How many deltas this process has appended.
    pub(super) deltas: u32,
    /// For each segment number, the offset at which the visible records ended when the last part was started. The
    /// checkpoint includes the index entries of all records before that offset. The map is empty if an earlier process
    /// wrote the checkpoint: a delta is impossible then, because the shards have not recorded the removals after that
    /// checkpoint.
    pub(super) ends: BTreeMap<u64, u64>,
}

impl LastCheckpoint {
    /// Whether the file has at least one delta.
    pub(super) fn has_deltas(&self) -> bool {
        self.bytes > self.full_bytes
    }

    /// Whether the next part is appended as a delta, instead of a new checkpoint.
    pub(super) fn takes_delta(&self) -> bool {
        !self.ends.is_empty()
            && self.deltas < MAX_DELTAS
            && self.bytes - self.full_bytes < self.full_bytes / DELTA_DIVISOR
    }

    /// For each slot, the offset in its segment from which the records are not in the checkpoint yet.
    pub(super) fn new_from(&self, segments: &[Covered]) -> Vec<u64> {
        let mut new_from = vec![0; segments.iter().map(|segment| segment.slot as usize + 1).max().unwrap_or(0)];
        for Covered { slot, id, .. } in segments {
            new_from[*slot as usize] = self.ends.get(id).copied().unwrap_or(0);
        }
        new_from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
