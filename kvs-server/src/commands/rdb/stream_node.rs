//! `Node` collects consecutive entries of a stream, and encodes them as one listpack, as Redis keeps them in memory.
//!
//! | part | elements |
//! |---|---|
//! | start | the number of entries, 0 deleted entries, the number of the first entry's fields, these fields, 0 |
//! | an entry with the same fields | [`SAME_FIELDS`], its id, its values, the number of these elements |
//! | another entry | 0, its id, the number of its fields, its fields and values in turn, the number of these elements |
//!
//! An id is two elements: its milliseconds and its sequence, each minus that of the first entry.

use super::listpack::{BackLength, Listpack};

/// The most entries in a node, as with the default of Redis.
const MAX_ENTRIES: usize = 100;
/// The most bytes of fields and values in a node with several entries, about as with the default of Redis.
const MAX_BYTES: usize = 4096;
/// The flag of an entry that has the fields of the first entry.
const SAME_FIELDS: i64 = 2;
/// The elements of an entry's flag and id.
const HEAD_ELEMENTS: usize = 3;

/// An id, and its fields and values in turn.
pub(super) type StreamEntry = (u128, Vec<Vec<u8>>);

/// The milliseconds and the sequence of an id.
pub(super) fn split_id(id: u128) -> (u64, u64) {
    let half = |bits: u128| u64::try_from(bits).expect("half of an id has 64 bits");
    (half(id >> u64::BITS), half(id & u128::from(u64::MAX)))
}

/// One or more entries.
pub(super) struct Node {
    entries: Vec<StreamEntry>,
    /// The size of their fields and values.
    bytes: usize,
}

impl Node {
    pub(super) fn new(first: StreamEntry) -> Self {
        Self { bytes: size_of_entry(&first), entries: vec![first] }
    }

    pub(super) fn has_room_for(&self, entry: &StreamEntry) -> bool {
        self.entries.len() < MAX_ENTRIES && self.bytes + size_of_entry(entry) <= MAX_BYTES
    }

    pub(super) fn push(&mut self, entry: StreamEntry) {
        self.bytes += size_of_entry(&entry);
        self.entries.push(entry);
    }

    pub(super) fn first_id(&self) -> u128 {
        self.entries[0].0
    }

    pub(super) fn to_listpack(&self, back_length: BackLength) -> Vec<u8> {
        let first_words = &self.entries[0].1;
        let mut listpack = Listpack::new(back_length);
        listpack.push_count(self.entries.len());
        listpack.push_count(0);
        listpack.push_count(first_words.len() / 2);
        fields(first_words).for_each(|field| listpack.push_string(field));
        listpack.push_count(0);

        for (id, words) in &self.entries {
            let has_same_fields = fields(words).eq(fields(first_words));
            listpack.push_integer(if has_same_fields { SAME_FIELDS } else { 0 });
            self.push_id(&mut listpack, *id);
            if has_same_fields {
                words.iter().skip(1).step_by(2).for_each(|value| listpack.push_string(value));
                listpack.push_count(HEAD_ELEMENTS + words.len() / 2);
            } else {
                listpack.push_count(words.len() / 2);
                words.iter().for_each(|word| listpack.push_string(word));
                listpack.push_count(HEAD_ELEMENTS + 1 + words.len());
            }
        }
        listpack.into_bytes()
    }

    fn push_id(&self, listpack: &mut Listpack, id: u128) {
        let (first_milliseconds, first_sequence) = split_id(self.first_id());
        let (milliseconds, sequence) = split_id(id);
        listpack.push_integer(milliseconds.wrapping_sub(first_milliseconds).cast_signed());
        listpack.push_integer(sequence.wrapping_sub(first_sequence).cast_signed());
    }
}

fn fields(words: &[Vec<u8>]) -> impl Iterator<Item = &Vec<u8>> {
    words.iter().step_by(2)
}

fn size_of_entry((_, words): &StreamEntry) -> usize {
    words.iter().map(Vec::len).sum()
}
