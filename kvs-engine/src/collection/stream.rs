//! Implements streams, as a tree whose labels are the ids of the entries. The name of an element holds all fields and
//! values of its entry, each as `<length>:<bytes>`, separated by spaces.

use std::ops::Range;

use super::groups::Groups;
use super::opened::Opened;
use super::records::Records;
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::draft::btree::Target;
use crate::execution::draft::btree::order::Order;
use crate::execution::draft::btree::pages::Pages;
use crate::interface::kind::Kind;
use crate::pages::head::entry::{Entry, Item, Parser};
use crate::pages::head::{parse_stream_id, stream_id_label};

const ID_TOO_LOW: Error = Error::wrong_value("the id is lower than the id of the last entry of the stream");

/// An id, and its fields and values in turn.
type StreamEntry = (u128, Vec<Vec<u8>>);

/// Entries in the order of their ids. An id is `milliseconds << 64 | sequence`. A stream keeps its key when it is
/// empty.
pub struct Stream<'a, 's>(Opened<'a, 's>);

impl<'a, 's> Stream<'a, 's> {
    /// Opens the stream of a key. Fails if the key has another type.
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        Opened::new(draft, key, Kind::Stream).map(Self)
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// Whether the key exists.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    /// The greatest id that was appended or set, even if its entry was removed; 0 if there was none.
    #[must_use]
    pub fn last_id(&self) -> u128 {
        self.0.head.last_id
    }

    /// Sets the last id, and creates a missing stream. Fails if an entry has a greater id.
    pub fn set_last_id(&mut self, id: u128) -> Result<()> {
        if self.exists() && id == self.last_id() {
            return Ok(());
        }
        if self.count_below(id, true)? < self.len() {
            return Err(ID_TOO_LOW);
        }
        self.0.head.last_id = id;
        self.0.save()
    }

    /// Adds an entry with fields and values in turn. Fails if an entry has the same or a greater id.
    pub fn append(&mut self, id: u128, fields: &[&[u8]]) -> Result<()> {
        fields.iter().try_for_each(|field| self.0.check_length(field))?;
        let length = self.len();
        if id <= self.last_id() && self.count_below(id, false)? < length {
            return Err(ID_TOO_LOW);
        }
        let (label, packed) = (stream_id_label(id), pack(fields));
        let item = self.0.pages.store(&packed)?;
        self.0.tree(Order::StreamId)?.insert(length, Entry::element(label.as_bytes(), item, None))?;
        self.0.head.last_id = id.max(self.last_id());
        self.0.save()
    }

    /// The number of entries with a lower id, or also with the same id.
    pub fn count_below(&mut self, id: u128, includes_equal: bool) -> Result<u64> {
        self.0.tree(Order::StreamId)?.count_below(Target { number: Some(id), name: None }, includes_equal)
    }

    /// The entries at these ranks.
    pub fn range(&mut self, ranks: Range<u64>) -> Result<Vec<StreamEntry>> {
        self.0.range(Order::StreamId, ranks, stream_entry_of)
    }

    /// Removes the entries at these ranks. The cost does not depend on their number.
    pub fn remove_range(&mut self, ranks: Range<u64>) -> Result<()> {
        self.0.remove_range(Order::StreamId, ranks)
    }

    /// The consumer groups. Adding one creates a missing stream.
    pub fn groups(&mut self) -> Groups<'_, 'a, 's> {
        Groups(Records(&mut self.0))
    }
}

fn stream_entry_of(pages: &mut Pages<'_, '_>, entry: Entry<'_>) -> Result<StreamEntry> {
    let fields = unpack(&pages.load(entry.name)?);
    parse_stream_id(entry.label).zip(fields).ok_or_else(|| pages.damaged("an entry of a stream is damaged"))
}

fn pack(fields: &[&[u8]]) -> Vec<u8> {
    let mut packed = Vec::new();
    for field in fields {
        Item::Inline(field).write(&mut packed);
        packed.push(b' ');
    }
    packed.pop();
    packed
}

/// The fields and values of an entry; `None` if the text is damaged.
pub(super) fn unpack(packed: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut parser, mut fields) = (Parser(packed), Vec::new());
    while !parser.0.is_empty() {
        let length = (fields.is_empty() || parser.skip(b' ')).then(|| parser.number())??;
        fields.push(parser.item(length)?.inline()?.to_vec());
    }
    Some(fields)
}
