//! `SparseIndex` finds log entries by their sequence. For each segment of a [`FramedLog`](crate::log::FramedLog), the
//! index stores the position of the first line and of one line every few kilobytes. A read can therefore begin near the
//! requested entry.
//!
//! Invariants: segments and positions ascend by sequence; an entry is indexed before its sequence is visible to other
//! threads, because [`SparseIndex::add`] runs under the lock that assigns sequences.

use std::collections::VecDeque;

use crate::log::lines::Position;
use crate::log::segments::segment::Segment;
use crate::system::sync::Arc;

/// The minimum distance between two indexed lines, in bytes. At this distance, the index needs 16 bytes of memory for
/// each 4 KiB of log.
const ENTRY_DISTANCE_BYTES: u64 = 4 * 1024;

/// The index of one non-empty segment.
#[derive(Debug)]
pub(super) struct SegmentIndex {
    pub(super) segment: Arc<Segment>,
    /// The indexed lines in order. The segment's first line is always indexed.
    entries: Vec<Position>,
}

impl SegmentIndex {
    pub(super) fn new(segment: Arc<Segment>, first: Position) -> Self {
        Self { segment, entries: vec![first] }
    }

    /// The sequence of the segment's first line.
    fn first(&self) -> u64 {
        self.entries[0].sequence
    }

    /// Indexes the segment's next line, unless it is closer than `ENTRY_DISTANCE_BYTES` to the last indexed line.
    pub(super) fn add(&mut self, entry: Position) {
        let last = self.entries.last().expect("the first line is always indexed");
        if entry.offset - last.offset >= ENTRY_DISTANCE_BYTES {
            self.entries.push(entry);
        }
    }
}

/// Where to begin reading to find an entry.
#[derive(Debug, Clone)]
pub(super) struct Start {
    pub(super) segment: Arc<Segment>,
    /// The nearest indexed line at or before the entry.
    pub(super) entry: Position,
    /// The segment's first line.
    pub(super) first: Position,
    /// The sequence of the segment's last line.
    pub(super) last: u64,
}

/// The positions of all entries of a log.
#[derive(Debug)]
pub(super) struct SparseIndex {
    segments: VecDeque<SegmentIndex>,
    /// The sequence of the next entry.
    pub(super) next_sequence: u64,
    /// Number of truncations and full purges. A read that spans several segments stops if this counter changes.
    pub(super) end_changes: u64,
}

impl SparseIndex {
    /// Creates the index of an empty log.
    pub(super) const fn new(next_sequence: u64) -> Self {
        Self { segments: VecDeque::new(), next_sequence, end_changes: 0 }
    }

    /// The lowest sequence that can be read; the sequence of the next entry if the log is empty.
    pub(super) fn first_sequence(&self) -> u64 {
        self.segments.front().map_or(self.next_sequence, SegmentIndex::first)
    }

    /// Adds the next entry.
    pub(super) fn add(&mut self, segment: &Arc<Segment>, offset: u64, sequence: u64) {
        let entry = Position { sequence, offset };
        match self.segments.back_mut() {
            Some(last) if last.segment.id == segment.id => last.add(entry),
            _ => self.segments.push_back(SegmentIndex::new(Arc::clone(segment), entry)),
        }
        self.next_sequence = sequence + 1;
    }

    /// Updates the references to segments after recovery, which may have reopened the last segment.
    pub(super) fn rebind(&mut self, segments: &[Arc<Segment>]) {
        for part in &mut self.segments {
            let found = segments.iter().find(|segment| segment.id == part.segment.id);
            part.segment = Arc::clone(found.expect("a segment with entries is part of the log"));
        }
    }

    /// Where to find an entry; `None` if there is no entry with that sequence.
    pub(super) fn locate(&self, sequence: u64) -> Option<Start> {
        if !(self.first_sequence()..self.next_sequence).contains(&sequence) {
            return None;
        }
        let number = self.segments.partition_point(|part| part.first() <= sequence) - 1;
        let part = &self.segments[number];
        let entry = part.entries[part.entries.partition_point(|entry| entry.sequence <= sequence) - 1];
        let last = self.end_of(number) - 1;
        Some(Start { segment: Arc::clone(&part.segment), entry, first: part.entries[0], last })
    }

    /// The sequence number after the last entry of `segments[number]`.
    fn end_of(&self, number: usize) -> u64 {
        self.segments.get(number + 1).map_or(self.next_sequence, SegmentIndex::first)
    }

    /// The segments whose entries are all below `sequence`, oldest first.
    pub(super) fn below(&self, sequence: u64) -> Vec<Arc<Segment>> {
        let count = (0..self.segments.len()).take_while(|number| self.end_of(*number) <= sequence).count();
        self.segments.iter().take(count).map(|part| Arc::clone(&part.segment)).collect()
    }

    /// Drops the `count` oldest segments.
    pub(super) fn drop_oldest(&mut self, count: usize) {
        self.segments.drain(..count);
    }

    /// Removes all segments that begin at or after `from`, appends `last` if there is one, and sets `next_sequence`.
    pub(super) fn move_end(&mut self, from: u64, last: Option<SegmentIndex>, next_sequence: u64) {
        self.segments.retain(|part| part.first() < from);
        self.segments.extend(last);
        self.next_sequence = next_sequence;
        self.end_changes += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::preallocation::Preallocation;
    use crate::storage::MemoryStorage;

    fn segment(storage: &MemoryStorage, id: u64) -> Arc<Segment> {
        Arc::new(Segment::create(storage, "log", id, 4096, Preallocation::Zeros).unwrap())
    }

    /// An index with entries 10 to 19 in one segment and 20 to 24 in the next. Each entry takes 2 KiB.
    fn example() -> SparseIndex {
        let storage = MemoryStorage::new();
        let segments = [segment(&storage, 1), segment(&storage, 2)];
        let mut index = SparseIndex::new(10);
        for sequence in 10..25 {
            let (segment, number) = if sequence < 20 { (0, sequence - 10) } else { (1, sequence - 20) };
            index.add(&segments[segment], 100 + number * 2048, sequence);
        }
        index
    }

    #[test]
    fn locate_returns_the_nearest_preceding_index_entry() {
        let index = example();
        assert_eq!((index.first_sequence(), index.next_sequence), (10, 25));
        let start = index.locate(13).unwrap();
        assert_eq!(start.entry, Position { sequence: 12, offset: 100 + 2 * 2048 });
        assert_eq!((start.segment.id, start.first.sequence, start.last), (1, 10, 19));
        let start = index.locate(24).unwrap();
        assert_eq!((start.segment.id, start.entry.sequence, start.last), (2, 24, 24));
        assert!(index.locate(9).is_none() && index.locate(25).is_none());
    }

    #[test]
    fn below_returns_only_segments_entirely_below_the_sequence() {
        let mut index = example();
        let ids = |index: &SparseIndex, sequence| index.below(sequence).iter().map(|one| one.id).collect::<Vec<_>>();
        assert_eq!(ids(&index, 19), [0; 0]);
        assert_eq!(ids(&index, 20), [1]);
        assert_eq!(ids(&index, 25), [1, 2]);
        index.drop_oldest(1);
        assert_eq!((index.first_sequence(), index.next_sequence), (20, 25));
    }

    #[test]
    fn truncation_removes_later_segments() {
        let mut index = example();
        index.move_end(20, None, 20);
        assert_eq!((index.first_sequence(), index.next_sequence, index.end_changes), (10, 20, 1));
        index.move_end(10, None, 10);
        assert_eq!((index.first_sequence(), index.next_sequence), (10, 10));
        assert!(index.locate(10).is_none());
    }
}
