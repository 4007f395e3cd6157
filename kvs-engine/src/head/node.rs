//! Defines `Node`, a leaf or a branch of a counted B+tree. Its text is `<height>[<entries>]`. In memory, the entries
//! stay in this form beside an index of their ends, so a change copies bytes and allocates nothing for each entry.
//!
//! Invariants:
//! * a leaf has height 0, and none of its entries has a child;
//! * each entry of a branch has a child.

use std::ops::Range;

use super::entry::{Entry, Parser, write_number};

/// The greatest height of a node. It limits the recursion in a damaged tree; a billion elements need about 10.
const MAX_HEIGHT: u64 = 32;
/// The greatest number of elements below a node, so that a damaged count can't overflow.
const MAX_COUNT: u64 = 1 << 59;

/// The spare room of a copy, in bytes and in entries. A node is copied to be changed, and most changes add one entry.
const SPARE_BYTES: usize = 256;
const SPARE_ENTRIES: usize = 2;
/// The memory of a cached node beside its text and its ends.
const CACHED_BYTES: usize = 160;

/// Where a tree is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Front,
    Back,
    Anywhere,
}

/// The sums over an entry and all entries before it.
#[derive(Debug, Clone, Copy, Default)]
struct End {
    bytes: usize,
    count: u64,
}

/// A sequence of entries. The default is an empty leaf.
#[derive(Debug, Default)]
pub(crate) struct Node {
    height: u64,
    text: Vec<u8>,
    ends: Vec<End>,
}

impl Clone for Node {
    fn clone(&self) -> Self {
        Self {
            height: self.height,
            text: with_room(&self.text, SPARE_BYTES),
            ends: with_room(&self.ends, SPARE_ENTRIES),
        }
    }
}

impl PartialEq for Node {
    fn eq(&self, other: &Self) -> bool {
        self.height == other.height && self.text == other.text
    }
}

impl Node {
    pub(crate) fn new<'a>(height: u64, entries: impl IntoIterator<Item = Entry<'a>>) -> Self {
        let mut node = Self { height, ..Self::default() };
        entries.into_iter().for_each(|entry| node.push(entry));
        node
    }

    /// Returns `None` if the text is damaged.
    pub(crate) fn parse(parser: &mut Parser<'_>) -> Option<Self> {
        let height = parser.number().filter(|&height| height <= MAX_HEIGHT && parser.skip(b'['))?;
        let text = parser.0;
        let (mut ends, mut end) = (Vec::with_capacity(text.len().min(1024) / 16), End::default());
        while !parser.skip(b']') {
            let child = parser.entry()?.child;
            end = End { bytes: text.len() - parser.0.len(), count: end.count + child.map_or(1, |child| child.count) };
            if child.is_some() != (height > 0) || end.count > MAX_COUNT {
                return None;
            }
            ends.push(end);
        }
        (height == 0 || !ends.is_empty()).then(|| Self { height, text: text[..end.bytes].to_vec(), ends })
    }

    pub(crate) fn write(&self, text: &mut Vec<u8>) {
        text.reserve(self.text.len() + "32[]".len());
        write_number(self.height, text);
        text.push(b'[');
        text.extend_from_slice(&self.text);
        text.push(b']');
    }

    pub(crate) fn height(&self) -> u64 {
        self.height
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.height == 0
    }

    /// The number of entries.
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The length of the text of all entries.
    pub(crate) fn bytes(&self) -> usize {
        self.text.len()
    }

    /// The memory that the node takes in a cache.
    pub(crate) fn memory_bytes(&self) -> usize {
        CACHED_BYTES + self.text.capacity() + self.ends.capacity() * size_of::<End>()
    }

    /// Where the text of an entry begins.
    pub(crate) fn offset(&self, index: usize) -> usize {
        self.start(index).bytes
    }

    /// The text of some entries.
    pub(crate) fn text(&self, indexes: Range<usize>) -> &[u8] {
        &self.text[self.offset(indexes.start)..self.offset(indexes.end)]
    }

    /// The number of entries that end at or before an offset.
    pub(crate) fn entries_before(&self, offset: usize) -> usize {
        self.ends.partition_point(|end| end.bytes <= offset)
    }

    /// The number of elements in the subtree.
    pub(crate) fn count(&self) -> u64 {
        self.start(self.len()).count
    }

    /// The ranks of the elements of an entry, within the subtree.
    pub(crate) fn ranks(&self, index: usize) -> Range<u64> {
        self.start(index).count..self.ends[index].count
    }

    /// The index of the entry that holds the element with this rank; the number of entries if the rank is too high.
    pub(crate) fn index_of(&self, rank: u64) -> usize {
        self.ends.partition_point(|end| end.count <= rank)
    }

    pub(crate) fn entry(&self, index: usize) -> Entry<'_> {
        Parser(&self.text[self.start(index).bytes..]).entry().expect("the text was parsed or written before")
    }

    /// The label of an entry, without parsing its other parts.
    pub(crate) fn label(&self, index: usize) -> &[u8] {
        let mut parser = Parser(&self.text[self.start(index).bytes..]);
        if parser.skip(b'#') { parser.word().unwrap_or_default() } else { &[] }
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        (0..self.len()).map(|index| self.entry(index))
    }

    /// The first page that belongs to an entry of this node.
    pub(crate) fn first_page(&self) -> Option<u64> {
        self.entries().flat_map(Entry::owned_pages).next()
    }

    pub(crate) fn push(&mut self, entry: Entry<'_>) {
        let count = self.count() + entry.child.map_or(1, |child| child.count);
        self.text.reserve(entry.bytes_at_most());
        entry.write(&mut self.text);
        self.ends.push(End { bytes: self.text.len(), count });
    }

    /// Replaces the entries at `indexes` with all entries of `new`.
    pub(crate) fn splice(&mut self, indexes: Range<usize>, new: &Self) {
        let (start, old_end) = (self.start(indexes.start), self.start(indexes.end));
        for end in &mut self.ends[indexes.end..] {
            end.bytes = end.bytes - old_end.bytes + start.bytes + new.bytes();
            end.count = end.count - old_end.count + start.count + new.count();
        }
        let moved = |end: &End| End { bytes: start.bytes + end.bytes, count: start.count + end.count };
        self.ends.splice(indexes, new.ends.iter().map(moved));
        // `Vec::splice` would copy byte by byte.
        let (length, new_end) = (self.text.len(), start.bytes + new.bytes());
        let new_length = length - old_end.bytes + new_end;
        self.text.resize(length.max(new_length), 0);
        self.text.copy_within(old_end.bytes..length, new_end);
        self.text[start.bytes..new_end].copy_from_slice(&new.text);
        self.text.truncate(new_length);
    }

    pub(crate) fn append(&mut self, other: &Self) {
        self.splice(self.len()..self.len(), other);
    }

    /// Removes the entries from `index` on, and returns them.
    pub(crate) fn split_off(&mut self, index: usize) -> Self {
        let start = self.start(index);
        let moved = |end: End| End { bytes: end.bytes - start.bytes, count: end.count - start.count };
        let ends = self.ends.drain(index..).map(moved).collect();
        let text = self.text.split_off(start.bytes);
        // A cache would keep the room of the whole node for its first part.
        self.text.shrink_to_fit();
        self.ends.shrink_to_fit();
        Self { height: self.height, text, ends }
    }

    /// Splits the node until each part has at most `max_bytes` or one entry. An empty node has no parts. If it grows at
    /// one end, the parts towards the other end are full.
    pub(crate) fn into_parts(mut self, max_bytes: usize, place: Place, parts: &mut Vec<Self>) {
        if self.bytes() > max_bytes && self.len() > 1 {
            let index = match place {
                Place::Front => self.entries_before(self.bytes() - max_bytes - 1) + 1,
                Place::Back => self.entries_before(max_bytes),
                Place::Anywhere => self.entries_before(self.bytes() / 2),
            };
            let right = self.split_off(index.clamp(1, self.len() - 1));
            self.into_parts(max_bytes, place, parts);
            right.into_parts(max_bytes, place, parts);
        } else if !self.is_empty() {
            parts.push(self);
        }
    }

    fn start(&self, index: usize) -> End {
        index.checked_sub(1).map_or_else(End::default, |previous| self.ends[previous])
    }
}

fn with_room<T: Copy>(items: &[T], room: usize) -> Vec<T> {
    let mut copy = Vec::with_capacity(items.len() + room);
    copy.extend_from_slice(items);
    copy
}
