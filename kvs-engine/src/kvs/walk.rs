//! Reads the live records of a store in the order of its files. A scan goes by hash instead, which costs a read of the
//! disk for each key that is not cached.
//!
//! The index says which lines are live, so a walk skips obsolete records, and their damage does not matter.
//!
//! Invariant: the store is at rest. The caller ensures that neither a write nor a compaction runs during a walk.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use super::index::{KeyHash, shards_of};
use super::location::Location;
use super::read::Reader;
use super::record::{self, Part, RecordError, Text};
use crate::error::{Error, Result};
use crate::execution::draft::Held;
use crate::interface::kind::Kind;
use crate::interface::scan::Entry;
use crate::log::lines::Lines;
use crate::log::segments::segment::Segment;
use crate::system::progress::Progress;

/// The entries of the index are sorted in this many portions, which limits the memory to a byte for each key.
const PORTIONS: usize = 32;
/// The smallest portion, in entries. Each portion costs a pass over the index.
const MIN_PORTION: usize = 64 * 1024;

/// A live record. It may have expired, or be hidden.
pub(super) struct Live<'a> {
    pub(super) part: &'a Part<'a>,
    pub(super) sequence: u64,
    corruption: &'a dyn Fn(RecordError) -> Error,
}

impl Live<'_> {
    /// The record as a scan returns it.
    pub(super) fn to_entry(&self, wants_value: bool) -> Result<Entry> {
        let Part { key, element } = self.part;
        let value = element.value.filter(|_| wants_value && element.kind == Kind::String);
        let value = value.map(Text::to_bytes).transpose().map_err(self.corruption)?;
        Ok(Entry { key: key.to_vec(), value: value.map(Cow::into_owned), expires_at: element.expires_at })
    }

    /// The head of a collection or of a paged string; `None` for a string in one record.
    pub(super) fn head(&self) -> Result<Option<Held>> {
        let element = &self.part.element;
        let text = element.value.filter(|_| element.kind != Kind::String).map(Text::to_bytes).transpose();
        let text = text.map_err(self.corruption)?;
        Ok(text.map(|text| Held::of_kind(element.kind, text.into_owned(), element.expires_at)))
    }
}

type Visit<'v> = dyn FnMut(Live<'_>) -> Result<ControlFlow<()>> + 'v;
/// Gets a segment and its entries of the index, sorted by their offsets.
type VisitSegment<'v> = dyn FnMut(&Segment, &[(KeyHash, Location)]) -> Result<ControlFlow<()>> + 'v;

/// Visits the records of these spaces of the index, in the segments that `is_wanted` accepts.
pub(super) fn walk(
    reader: &Reader,
    spaces: Range<usize>,
    is_wanted: impl Fn(&Segment) -> bool,
    visit: &mut Visit<'_>,
) -> Result<()> {
    for_each_segment(reader, spaces, is_wanted, &mut |segment, entries| walk_segment(reader, segment, entries, visit))
}

/// Like [`walk`], but reads no record.
pub(super) fn for_each_segment(
    reader: &Reader,
    spaces: Range<usize>,
    is_wanted: impl Fn(&Segment) -> bool,
    visit: &mut VisitSegment<'_>,
) -> Result<()> {
    let view = reader.log.segments.view();
    let mut counts: BTreeMap<u32, usize> = view.iter().filter(|it| is_wanted(it)).map(|it| (it.slot(), 0)).collect();
    for_each_entry(reader, &spaces, |_, place| {
        counts.entry(place.slot()).and_modify(|count| *count += 1);
    });
    let total: usize = counts.values().sum();
    let progress = Progress::new("reading the keys", total as u64);
    for slots in portions(&counts, MIN_PORTION.max(total / PORTIONS)) {
        let mut entries = Vec::new();
        for_each_entry(reader, &spaces, |hash, place| {
            if slots.contains(&place.slot()) && counts.contains_key(&place.slot()) {
                entries.push((hash, place));
            }
        });
        entries.sort_unstable_by_key(|(_, place)| (place.slot(), place.offset()));
        for entries in entries.chunk_by(|(_, one), (_, next)| one.slot() == next.slot()) {
            if visit(view.segment(entries[0].1.slot()), entries)?.is_break() {
                return Ok(());
            }
            progress.add(entries.len() as u64);
        }
    }
    Ok(())
}

fn for_each_entry(reader: &Reader, spaces: &Range<usize>, mut visit: impl FnMut(KeyHash, Location)) {
    for shard in reader.index.spaces().filter(|space| spaces.contains(space)).flat_map(shards_of) {
        for (bits, place) in reader.index.lock_shard(shard).entries_from(0) {
            visit(KeyHash::at(shard, bits), place);
        }
    }
}

/// Divides the slots into ranges that end once they have `size` entries.
fn portions(counts: &BTreeMap<u32, usize>, size: usize) -> Vec<Range<u32>> {
    let mut portions = Vec::new();
    let (mut first, mut entries) = (0, 0);
    for (slot, count) in counts {
        entries += count;
        if entries >= size {
            portions.push(first..slot + 1);
            (first, entries) = (slot + 1, 0);
        }
    }
    portions.extend((entries > 0).then_some(first..u32::MAX));
    portions
}

/// Visits the records of one segment, whose entries are sorted by their offsets.
pub(super) fn walk_segment(
    reader: &Reader,
    segment: &Segment,
    entries: &[(KeyHash, Location)],
    visit: &mut Visit<'_>,
) -> Result<ControlFlow<()>> {
    let mut lines = Lines::all(&reader.log, segment);
    for entries in entries.chunk_by(|(_, one), (_, next)| one.offset() == next.offset()) {
        let offset = entries[0].1.offset();
        lines.skip_to(offset);
        let line = lines.next()?.line;
        let corruption =
            &|error: RecordError| segment.corruption(&*reader.log.storage, offset, line.sequence, error.to_string());
        let (parts, _) = record::parts(line.payload).map_err(corruption)?;
        let hashes: Vec<_> = parts.iter().map(|part| reader.index.hash(&part.key).in_first_space()).collect();
        for (hash, _) in entries {
            let position = hashes.iter().position(|found| *found == hash.in_first_space());
            let part = &parts[position.ok_or_else(|| corruption(RecordError::Misplaced))?];
            if part.sets() && visit(Live { part, sequence: line.sequence, corruption })?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slot_with_entries_is_in_one_portion() {
        let counts = BTreeMap::from([(0, 4), (1, 7), (3, 20), (4, 0), (6, 1)]);
        assert_eq!(portions(&counts, 10), [0..2, 2..4, 4..u32::MAX]);
    }
}
