//! `FileKeys` collects the keys of one file, whose bytes arrive in pieces of any size.
//!
//! Invariant: its memory is bounded. It gives up on a file with too many keys, a very long line or an unknown form.

use std::collections::btree_map::{BTreeMap, Entry};

use super::forms::Key;

/// The memory that a key takes in a map, besides its bytes.
const ENTRY_BYTES: usize = 88;
/// The memory for the keys of one file. A segment of 8 MiB with the shortest records needs that much.
const MAX_KEY_BYTES: usize = 16 << 20;
/// The longest line that is put together from its pieces.
const MAX_LINE_BYTES: usize = 4 << 20;

/// A line without its newline.
pub(super) struct Line<'a> {
    pub(super) offset: u64,
    pub(super) bytes: &'a [u8],
}

/// Reads the keys of a line, and what a list keeps about them.
pub(super) type ReadLine<V> = fn(Line<'_>) -> Option<(Vec<Key>, V)>;

pub(super) struct FileKeys<V> {
    read_line: ReadLine<V>,
    /// The greatest value of each key; `None` after giving up.
    keys: Option<BTreeMap<Key, V>>,
    key_bytes: usize,
    /// The start of the next line, and its offset in the file.
    unfinished: Vec<u8>,
    offset: u64,
}

/// The memory that a key takes in a list.
pub(super) fn memory_of(key: &Key) -> usize {
    key.0.len() + ENTRY_BYTES
}

impl<V: Copy + Ord> FileKeys<V> {
    pub(super) const fn new(read_line: ReadLine<V>) -> Self {
        Self { read_line, keys: Some(BTreeMap::new()), key_bytes: 0, unfinished: Vec::new(), offset: 0 }
    }

    /// Takes the next bytes of the file.
    pub(super) fn write(&mut self, bytes: &[u8]) {
        if self.keys.is_some() && self.split(bytes).is_none() {
            (self.keys, self.unfinished) = (None, Vec::new());
        }
    }

    /// The keys of the whole file; `None` if they are not known.
    pub(super) fn finish(self) -> Option<BTreeMap<Key, V>> {
        self.keys.filter(|_| self.unfinished.is_empty())
    }

    fn split(&mut self, mut bytes: &[u8]) -> Option<()> {
        while let Some(end) = memchr::memchr(b'\n', bytes) {
            let mut line = std::mem::take(&mut self.unfinished);
            if line.is_empty() {
                self.add_line(&bytes[..end])?;
            } else {
                line.extend_from_slice(&bytes[..end]);
                self.add_line(&line)?;
            }
            bytes = &bytes[end + 1..];
        }
        self.unfinished.extend_from_slice(bytes);
        (self.unfinished.len() <= MAX_LINE_BYTES).then_some(())
    }

    fn add_line(&mut self, bytes: &[u8]) -> Option<()> {
        let (keys, value) = (self.read_line)(Line { offset: self.offset, bytes })?;
        self.offset += bytes.len() as u64 + 1;
        let known = self.keys.as_mut()?;
        for key in keys {
            match known.entry(key) {
                Entry::Occupied(mut old) => *old.get_mut() = value.max(*old.get()),
                Entry::Vacant(new) => {
                    self.key_bytes += memory_of(new.key());
                    new.insert(value);
                }
            }
        }
        (self.key_bytes <= MAX_KEY_BYTES).then_some(())
    }
}
