//! `LiveLines` lists the lines of some sealed segments that the index refers to. One pass over the index is faster than
//! a lookup for each record, unless the index is much larger than the segments.
//!
//! Invariant: the list may have lines that became obsolete later, but it lacks no live line. Only a compaction adds index
//! entries for a sealed segment, and compactions run one after another.

use crate::kvs::index::Index;
use crate::log::segments::segment::Segment;
use crate::system::sync::Arc;

/// A lookup with its hash takes longer than passing this many index entries.
const ENTRIES_PER_LOOKUP: u64 = 32;

/// The slots and offsets of the live lines, sorted.
pub(super) struct LiveLines(Vec<(u32, u64)>);

impl LiveLines {
    /// Returns `None` if lookups are faster.
    pub(super) fn of(index: &Index, segments: &[Arc<Segment>]) -> Option<Self> {
        let records: u64 = segments.iter().filter_map(|segment| segment.sealed.get()).map(|it| it.records).sum();
        (index.size().0 <= records * ENTRIES_PER_LOOKUP).then(|| {
            let (slots, mut lines) = (Vec::from_iter(segments.iter().map(|segment| segment.slot())), Vec::new());
            index.for_each_shard(|shard| {
                let positions = shard.entries_from(0).map(|(_, place)| (place.slot(), place.offset()));
                lines.extend(positions.filter(|(slot, _)| slots.contains(slot)));
            });
            lines.sort_unstable();
            lines.dedup();
            Self(lines)
        })
    }

    /// Returns a function that tells whether a line of a segment is listed. Call it with ascending offsets.
    pub(super) fn in_segment(&self, slot: u32) -> impl FnMut(u64) -> bool {
        let mut lines = self.0[self.0.partition_point(|line| line.0 < slot)..].iter().peekable();
        move |offset| {
            while lines.next_if(|line| **line < (slot, offset)).is_some() {}
            lines.peek() == Some(&&(slot, offset))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_calls::EngineCalls as _;
    use crate::storage::MemoryStorage;
    use crate::{KvStore, KvsEngine as _, Mutation, Options};

    #[test]
    fn a_compaction_keeps_the_same_keys_with_and_without_the_list() {
        for (other_keys, has_list) in [(0, true), (1000, false)] {
            let disk = MemoryStorage::new();
            let options = Options { compaction_threshold_bytes: u64::MAX, ..Options::default() };
            let open = || KvStore::open_storage(Arc::new(disk.clone()), options.clone()).unwrap();
            let set = |key: &str, value: &str| Mutation::Set { key: key.into(), value: value.into() };
            let store = open();
            let others = (0..other_keys).map(|number: u32| set(&number.to_string(), "v"));
            store.write_batch(others.chain([set("removed", "v")]).collect()).unwrap();
            store.core().reader.log.seal_active();
            store.write_batch(vec![set("a", "old"), Mutation::Remove { key: "removed".into() }]).unwrap();
            store.write_batch(vec![set("b", "old"), set("c", "new")]).unwrap();
            [("a", "old"), ("a", "new"), ("b", "new")]
                .into_iter()
                .for_each(|(key, value)| store.set(key, value).unwrap());
            let (reader, compactor) = (&store.core().reader, &store.core().compactor);
            reader.log.seal_active();
            let sealed = reader.log.segments.all().into_iter().filter(|segment| segment.sealed.get().is_some());
            let inputs = Vec::from_iter(sealed.max_by_key(|segment| segment.id));
            assert_eq!(LiveLines::of(&reader.index, &inputs).map(|lines| lines.0.len()), has_list.then_some(3));
            assert!(compactor.compact(&inputs).unwrap());
            drop((inputs, store));

            let store = open();
            let values = ["a", "b", "c", "removed"].map(|key| store.get(key).unwrap());
            assert_eq!(values, [Some("new"), Some("new"), Some("new"), None].map(|value| value.map(Vec::from)));
        }
    }
}
