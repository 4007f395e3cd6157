//! `SegmentTable`: which segment is in which slot, and a `View` of it for readers.
//!
//! Invariants: as long as the index names a slot, the slot holds the same segment; a view needs no lock.

use super::segment::Segment;
use crate::sync::{Arc, StdArc};

/// Slots are reused only when there are at least this many. So an old index entry that a reader still has never refers
/// to another segment.
const MIN_SLOTS: usize = 1024;

/// Every segment by its slot. A slot is a small number that the index stores instead of the segment number.
#[derive(Debug, Clone, Default)]
pub(crate) struct SegmentTable {
    slots: Vec<Option<Arc<Segment>>>,
    /// Where the search for a free slot continues.
    next: usize,
}

/// The segments at one moment, by slot. They stay readable while the view exists, even if their files were deleted.
/// Keep a view only for one read, or for a few that are prefetched together: it prevents the file system from freeing
/// the space.
pub(crate) type View = arc_swap::Guard<StdArc<SegmentTable>>;

impl SegmentTable {
    /// The segment in a slot. A slot that the index refers to is never empty.
    pub(crate) fn segment(&self, slot: u32) -> &Arc<Segment> {
        self.slots[slot as usize].as_ref().expect("the index refers only to existing segments")
    }

    /// Assigns a segment the slot that has been free for the longest time, or a new one.
    pub(crate) fn insert(&mut self, segment: Arc<Segment>) {
        let count = self.slots.len();
        let used = self.iter().count();
        let free = if count < MIN_SLOTS || used * 2 > count {
            None
        } else {
            (0..count).map(|step| (self.next + step) % count).find(|slot| self.slots[*slot].is_none())
        };
        let slot = free.unwrap_or(count);
        self.next = slot + 1;
        self.insert_at(u32::try_from(slot).expect("far fewer segments than slots"), segment);
    }

    /// Assigns a segment the given slot, and replaces any segment in it. Call it before another thread can see the
    /// segment.
    pub(crate) fn insert_at(&mut self, slot: u32, segment: Arc<Segment>) {
        self.slots.resize(self.slots.len().max(slot as usize + 1), None);
        segment.set_slot(slot);
        self.slots[slot as usize] = Some(segment);
    }

    /// Frees a segment's slot.
    pub(crate) fn remove(&mut self, segment: &Segment) {
        self.slots[segment.slot() as usize] = None;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.slots.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, VecDeque};

    use super::*;
    use crate::log::segments::preallocation::Preallocation;
    use crate::storage::MemoryStorage;

    /// A few segments stay forever while the others come and go, as in a store that is overwritten for days.
    #[test]
    fn a_slot_is_used_again_only_after_it_was_free_for_long() {
        const LONG: u64 = MIN_SLOTS as u64 / 2;
        let storage = MemoryStorage::new();
        let mut table = SegmentTable::default();
        let (mut staying, mut going) = (Vec::new(), VecDeque::new());
        let mut free_since = BTreeMap::<u32, u64>::new();
        for id in 1..=8 * LONG {
            let segment = Arc::new(Segment::create(&storage, "log", id, 0, Preallocation::Zeros).unwrap());
            table.insert(Arc::clone(&segment));
            let slot = segment.slot();
            let free_for = free_since.remove(&slot).map(|since| id - since);
            assert!(free_for.is_none_or(|segments| segments > LONG), "slot {slot} was free for {free_for:?} segments");
            if id.is_multiple_of(20) {
                staying.push(segment);
            } else {
                going.push_back(segment);
            }
            if going.len() > 100 {
                let gone = going.pop_front().expect("there are some");
                table.remove(&gone);
                free_since.insert(gone.slot(), id);
            }
        }
        assert_eq!(table.slots.len(), MIN_SLOTS, "slots are used again");
        for segment in staying.iter().chain(&going) {
            assert_eq!(table.segment(segment.slot()).id, segment.id);
        }
    }
}
