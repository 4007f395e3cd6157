//! Chooses the segments of a compaction: those with the largest share of reclaimable space, as many as fit into one new
//! segment.
//!
//! Invariant: if a segment is damaged or too large for the free space, the other segments are still compacted.

use std::time::Duration;

use crate::log::format::MAX_FILE_BYTES;
use crate::log::format::header::MAX_HEADER_BYTES;
use crate::log::segments::segment::Segment;
use crate::system::sync::Arc;

/// One compaction step reads at most `MAX_INPUT_SEGMENTS * segment_bytes` bytes of input.
const MAX_INPUT_SEGMENTS: u64 = 16;
/// How long a damaged segment is skipped before it is tried again. Each attempt reports the damage again.
pub(super) const DAMAGE_RETRY: Duration = Duration::from_mins(1);

/// Selects the sealed segments that are worth compacting and whose output would take at most `room_bytes` bytes. Skips
/// segments in which a compaction recently found damage.
pub(super) fn candidates(mut segments: Vec<Arc<Segment>>, min_percent: u64, room_bytes: u64) -> Vec<Arc<Segment>> {
    segments.retain(|segment| segment.sealed.get().is_some() && is_worth_compacting(segment, min_percent));
    segments.retain(|segment| !is_recently_damaged(segment) && segment.estimated_output_bytes() <= room_bytes);
    segments
}

/// Returns the candidates with the largest share of reclaimable space, as many as fit into one new segment. A damaged
/// candidate would make the whole step fail, so it is returned alone.
pub(super) fn choose(mut candidates: Vec<Arc<Segment>>, segment_bytes: u64) -> Vec<Arc<Segment>> {
    if let Some(damaged) = candidates.iter().find(|segment| segment.is_damaged()) {
        return vec![Arc::clone(damaged)];
    }
    let share = |segment: &Segment| segment.reclaimable_bytes() * 1000 / segment.record_bytes().max(1);
    // Concurrent writers change each segment's reclaimable share. Read each share only once, because a sort panics if
    // its keys change.
    candidates.sort_by_cached_key(|segment| std::cmp::Reverse(share(segment)));
    candidates.truncate(fitting(&candidates, segment_bytes));
    candidates
}

/// Whether the segment has reclaimable bytes, and they make up at least `min_percent` percent of its records.
pub(super) fn is_worth_compacting(segment: &Segment, min_percent: u64) -> bool {
    let reclaimable_bytes = segment.reclaimable_bytes();
    reclaimable_bytes > 0 && reclaimable_bytes * 100 >= segment.record_bytes() * min_percent
}

/// Whether a compaction found damage in the segment within the last [`DAMAGE_RETRY`].
pub(super) fn is_recently_damaged(segment: &Segment) -> bool {
    segment.damaged_since().is_some_and(|time| time < DAMAGE_RETRY)
}

/// Whether a damaged segment prevents compactions from dropping removals. A damaged segment can't be rewritten, so its
/// obsolete values stay on disk. Compactions must keep every removal that may apply to those values, or the values
/// would reappear. Without this check, the compactor would keep repeating a compaction that frees nothing.
pub(super) fn damage_pins_removals(segments: &[Arc<Segment>]) -> bool {
    let sealed_of = |segment: &Arc<Segment>| segment.sealed.get().copied();
    let kept = segments.iter().filter(|segment| segment.kept_bytes() > 0).filter_map(sealed_of);
    let Some(last) = kept.map(|sealed| sealed.last).max() else { return false };
    let mut damaged = segments.iter().filter(|segment| segment.is_damaged()).filter_map(sealed_of);
    damaged.any(|sealed| sealed.may_hold_older(last))
}

/// Returns how many segments from the start of the list fit into one output segment, counting only the records to keep.
/// The first segment is always included. The input size is limited too, because the output is a single file and the
/// size of the kept removals is unknown in advance.
pub(super) fn fitting(segments: &[Arc<Segment>], segment_bytes: u64) -> usize {
    let max_bytes = segment_bytes.saturating_mul(MAX_INPUT_SEGMENTS).min(MAX_FILE_BYTES - MAX_HEADER_BYTES as u64);
    let (mut estimated_output_bytes, mut read_bytes) = (0, 0);
    let count = segments.iter().take_while(|segment| {
        estimated_output_bytes += segment.estimated_output_bytes();
        read_bytes += segment.record_bytes();
        estimated_output_bytes <= segment_bytes && read_bytes <= max_bytes
    });
    count.count().max(1).min(segments.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::preallocation::Preallocation;
    use crate::storage::MemoryStorage;
    use crate::system::sync::atomic::Ordering;

    #[test]
    fn segments_are_chosen_while_writers_change_their_live_bytes() {
        const RECORD_BYTES: u64 = 1_000;
        let storage = MemoryStorage::new();
        let create = |id| {
            let segment = Segment::create(&storage, "log", id, 0, Preallocation::Zeros).unwrap();
            segment.appended.store(segment.header_bytes + RECORD_BYTES, Ordering::Relaxed);
            Arc::new(segment)
        };
        let segments: Vec<_> = (1..=200).map(create).collect();
        std::thread::scope(|scope| {
            let chooser = scope.spawn(|| (0..1_000).all(|_| !choose(segments.clone(), RECORD_BYTES).is_empty()));
            for (step, segment) in (0..).zip(segments.iter().cycle()).take_while(|_| !chooser.is_finished()) {
                segment.live_bytes.store(step * 37 % 997, Ordering::Relaxed);
            }
            assert!(chooser.join().unwrap());
        });
    }
}
