//! `SegmentTable` maps slots to segments. A slot is a small number that the index stores instead of the segment number.
//! Readers use an immutable copy of the table, a `View`.
//!
//! Invariants: as long as the index refers to a slot, the slot holds the same segment; a view needs no lock.

use super::segment::Segment;
use crate::system::sync::{Arc, StdArc};

/// A free slot is reused only after the table has grown to this many slots. This delays reuse, so that a reader with a
/// stale index entry does not find a different segment in the slot.
const MIN_SLOTS: usize = 1024;

/// Maps slots to segments.
#[derive(Debug, Clone, Default)]
pub(crate) struct SegmentTable {
    slots: Vec<Option<Arc<Segment>>>,
    /// Where the search for a free slot continues.
    next: usize,
}

/// The segments at one moment, by slot. They stay readable while the view exists, even if their files were deleted.
/// Keep a view only for one read or one prefetched batch, because the disk space of a deleted segment is not freed
/// while a view refers to it.
pub(crate) type View = arc_swap::Guard<StdArc<SegmentTable>>;

impl SegmentTable {
    /// The segment in a slot. A slot that the index refers to is never empty.
    pub(crate) fn segment(&self, slot: u32) -> &Arc<Segment> {
        self.slots[slot as usize].as_ref().expect("the index refers only to existing segments")
    }

    /// The segment in a slot that the index may have received after this view was taken.
    pub(crate) fn get(&self, slot: u32) -> Option<&Arc<Segment>> {
        self.slots.get(slot as usize)?.as_ref()
    }

    /// Assigns a segment the next free slot in round-robin order. Adds a new slot instead if the table has fewer than
    /// `MIN_SLOTS` slots or is more than half full.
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
    use crate::log::preallocation::Preallocation;
    use crate::storage::MemoryStorage;

    /// A few segments are long-lived and all others are short-lived, as in a store whose keys are overwritten for days.
    #[test]
    fn slot_is_reused_only_after_many_other_segments() {
        const LONG: u64 = MIN_SLOTS as u64 / 2;
        let storage = MemoryStorage::new();
        let mut table = SegmentTable::default();
        let (mut permanent, mut temporary) = (Vec::new(), VecDeque::new());
        let mut free_since = BTreeMap::<u32, u64>::new();
        for id in 1..=8 * LONG {
            let segment = Arc::new(Segment::create(&storage, "log", id, 0, Preallocation::Zeros).unwrap());
            table.insert(Arc::clone(&segment));
            let slot = segment.slot();
            let free_for = free_since.remove(&slot).map(|since| id - since);
            assert!(free_for.is_none_or(|segments| segments > LONG), "slot {slot} was free for {free_for:?} segments");
            if id.is_multiple_of(20) {
                permanent.push(segment);
            } else {
                temporary.push_back(segment);
            }
            if temporary.len() > 100 {
                let removed = temporary.pop_front().expect("the queue is not empty");
                table.remove(&removed);
                free_since.insert(removed.slot(), id);
            }
        }
        assert_eq!(table.slots.len(), MIN_SLOTS, "slots are reused");
        for segment in permanent.iter().chain(&temporary) {
            assert_eq!(table.segment(segment.slot()).id, segment.id);
        }
    }
}
