//! Defines `Head`, the value that a collection stores under its key, and the keys of its pages and its trash. A head
//! holds the roots of the collection's trees, so a small collection needs no other key. FORMAT.md describes the text.
//!
//! Invariants:
//! * a collection keeps its id once it has one, and never uses the number of a page or of a journal record twice;
//! * each page has one owner: an entry in a head, in another page, or in a trash record.

pub(crate) mod entry;
pub(crate) mod field_times;
pub(crate) mod lazy_leaf;
pub(crate) mod node;
pub(crate) mod page_map;
pub(crate) mod paged_string;
mod short_entry;

use std::ops::Range;
use std::sync::Arc;

use self::entry::{Entry, Parser, write_number};
pub use self::field_times::FieldTimes;
use self::node::Node;
pub use self::paged_string::paged_length;
use crate::error::{Error, Result};
use crate::interface::database::{PAGES, TRASH};

/// Room for the fields before the roots, in bytes.
const FIELDS_BYTES: usize = 96;

/// What precedes the number in the key of a journal record.
const JOURNAL: &[u8] = b"log/";

/// A removal frees up to this many pages and as many journal records itself, so that jobs and sessions never reach
/// the trash.
const MAX_PAGES_FREED_AT_ONCE: usize = 16;

/// The value of a collection's key. A trash record is a head too, whose root or journal is to be freed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Head {
    /// `None` unless the collection is a hash with a field that expires.
    pub(crate) field_times: Option<FieldTimes>,
    /// `None` unless the list holds a [paged string](paged_string).
    pub(crate) string_length: Option<usize>,
    /// Differs after each change, so that a change in a page also changes the head.
    pub(crate) revision: u64,
    /// The random part of the keys of the pages; 0 until the collection needs a page.
    pub(crate) id: u128,
    pub(crate) next_page: u64,
    /// The greatest id that a stream has had.
    pub(crate) last_id: u128,
    /// The second root has the scores of a sorted set, the times of a hash's fields, or the consumer groups of a stream.
    /// The copies of a head share a root until it changes.
    pub(crate) roots: [Arc<Node>; 2],
    /// The numbers of the records in the journal; `0..0` until the collection has had one.
    pub(crate) journal: Range<u64>,
}

impl Head {
    /// Returns `None` if the text is damaged.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let (mut head, second_leaf) = Self::parse_start(text)?;
        if let Some(text) = second_leaf {
            head.roots[1] = Arc::new(Node::parse_whole(text)?);
        }
        Some(head)
    }

    /// Like [`parse`](Self::parse), but if the second root is a leaf, leaves it empty and returns its unchecked text.
    pub(crate) fn parse_start(text: &[u8]) -> Option<(Self, Option<&[u8]>)> {
        let mut parser = Parser(text);
        let field_times = if parser.skip(b'@') { Some(FieldTimes::parse(&mut parser)?) } else { None };
        let string_length = if parser.skip(b'$') { Some(paged_string::parse(&mut parser)?) } else { None };
        let revision = parser.number().filter(|_| parser.skip(b','))?;
        let id = match parser.word()? {
            b"" => 0,
            digits => parse_hex(digits)?,
        };
        let next_page = parser.number().filter(|_| parser.skip(b','))?;
        let last_id = match parser.word()? {
            b"" => 0,
            label => parse_stream_id(label)?,
        };
        let first = Node::parse(&mut parser)?;
        let (second, second_leaf) = match without_journal(parser.0) {
            [] => (Node::default(), None),
            leaf @ [b'0', b'[', .., b']'] => (Node::default(), parser.0.split_off(..leaf.len())),
            _ => (Node::parse(&mut parser)?, None),
        };

        let mut journal = 0..0;
        if parser.skip(b'+') {
            journal = parser.number().filter(|_| parser.skip(b'-'))?..parser.number()?;
        }
        let has_all_parts = string_length.is_none_or(|length| paged_string::count_parts(length) == first.count());
        let is_sound = parser.0.is_empty() && journal.start <= journal.end && has_all_parts;
        let roots = [first, second].map(Arc::new);
        let head = Self { field_times, string_length, revision, id, next_page, last_id, roots, journal };
        is_sound.then_some((head, second_leaf))
    }

    /// Whether a tree has nodes in pages.
    pub(crate) fn has_nodes(&self) -> bool {
        self.roots.iter().any(|root| !root.is_leaf())
    }

    /// The changes that free the journal: removals of a few records, or else a trash record with its value.
    pub(crate) fn journal_disposal(&self) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        match self.journal.end - self.journal.start <= MAX_PAGES_FREED_AT_ONCE as u64 {
            true => self.journal.clone().map(|number| (journal_key(self.id, number), None)).collect(),
            false => self.journal_trash().map(|(key, value)| (key, Some(value))).into_iter().collect(),
        }
    }

    /// The trash record for the journal; `None` if that is empty.
    pub(crate) fn journal_trash(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let Self { id, journal, .. } = self;
        let value = || Self { id: *id, journal: journal.clone(), ..Self::default() }.to_text();
        (!journal.is_empty()).then(|| (numbered_key(TRASH, *id, JOURNAL, journal.start), value()))
    }

    /// The changes that free the pages and the journal of a removed head.
    pub(crate) fn disposal(&self) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
        let pages = || self.roots.iter().flat_map(|root| root.entries()).flat_map(Entry::owned_pages);
        let mut changes = self.journal_disposal();
        if !self.has_nodes() && pages().count() <= MAX_PAGES_FREED_AT_ONCE {
            changes.extend(pages().map(|page| (page_key(self.id, page), None)));
        } else {
            changes.extend(self.tree_trash().map(|(key, value)| (key, Some(value))));
        }
        changes
    }

    pub(crate) fn tree_trash(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.roots.iter().filter_map(|root| trash_record(self.id, self.next_page, Arc::clone(root)))
    }

    /// About the length of the text, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.roots.iter().map(|root| root.bytes()).sum()
    }

    pub(crate) fn to_text(&self) -> Vec<u8> {
        let Self { field_times, string_length, revision, id, next_page, last_id, roots: [first, second], journal } =
            self;
        let mut text = Vec::with_capacity(FIELDS_BYTES + self.bytes());
        if let Some(times) = field_times {
            times.write(&mut text);
        }
        if let Some(length) = string_length {
            paged_string::write(*length, &mut text);
        }
        write_number(*revision, &mut text);
        text.push(b',');
        if *id != 0 {
            write_id(*id, &mut text);
        }
        text.push(b',');
        write_number(*next_page, &mut text);
        text.push(b',');
        if *last_id != 0 {
            text.extend_from_slice(stream_id_label(*last_id).as_bytes());
        }
        text.push(b',');
        first.write(&mut text);
        if !second.is_empty() {
            second.write(&mut text);
        }
        if journal.end > 0 {
            for (mark, number) in [(b'+', journal.start), (b'-', journal.end)] {
                text.push(mark);
                write_number(number, &mut text);
            }
        }
        text
    }
}

pub(crate) fn parse_head(text: &[u8]) -> Result<Head> {
    Head::parse(text).ok_or_else(damaged_head)
}

pub(crate) fn damaged_head() -> Error {
    Error::corrupt("collection", "the head is damaged")
}

/// The error for a collection whose pages or journal are damaged.
pub(crate) fn damaged(id: u128, reason: &str) -> Error {
    Error::corrupt(format!("collection {id:032x}"), reason)
}

/// The node in the text of a page.
pub(crate) fn parse_page(text: &[u8], id: u128, page: u64) -> Result<Node> {
    Node::parse_whole(text).ok_or_else(|| damaged(id, &format!("page {page} is not a node")))
}

/// Whether the head of a stream has consumer groups. Most heads need no parsing, because a second root follows a `]`.
#[must_use]
pub fn has_groups(head: &[u8]) -> bool {
    memchr::memchr_iter(b']', head).any(|at| head.get(at + 1).is_some_and(u8::is_ascii_digit))
        && Head::parse(head).is_some_and(|head| !head.roots[1].is_empty())
}

/// Whether the collection of a head has ever had a journal.
#[must_use]
pub fn has_journal(head: &[u8]) -> bool {
    without_journal(head).len() < head.len()
}

/// The text of a head without the numbers of its journal, which change without a change of the elements.
pub(crate) fn without_journal(head: &[u8]) -> &[u8] {
    let digits = head.iter().rev().take_while(|byte| byte.is_ascii_digit() || **byte == b'-').count();
    head[..head.len() - digits].strip_suffix(b"+").unwrap_or(head)
}

/// The trash record for the pages of a node's entries; `None` if they have no pages. The key is unique, because it
/// names one of these pages.
pub(crate) fn trash_record(id: u128, next_page: u64, node: Arc<Node>) -> Option<(Vec<u8>, Vec<u8>)> {
    let key = numbered_key(TRASH, id, b"", node.first_page()?);
    Some((key, Head { id, next_page, roots: [node, Arc::default()], ..Head::default() }.to_text()))
}

pub(crate) fn page_key(id: u128, page: u64) -> Vec<u8> {
    numbered_key(PAGES, id, b"", page)
}

pub(crate) fn journal_key(id: u128, number: u64) -> Vec<u8> {
    numbered_key(PAGES, id, JOURNAL, number)
}

/// The text of a stream's id: `<milliseconds>-<sequence>`.
pub(crate) fn stream_id_label(id: u128) -> String {
    format!("{}-{}", id >> 64, id & u128::from(u64::MAX))
}

pub(crate) fn parse_stream_id(label: &[u8]) -> Option<u128> {
    let (milliseconds, sequence) = str::from_utf8(label).ok()?.split_once('-')?;
    Some(u128::from(milliseconds.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?))
}

/// Parses an integer in its canonical form: without leading zeros, spaces or a plus sign.
pub(crate) fn parse_integer(text: &[u8]) -> Option<i64> {
    let is_canonical = matches!(text, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(text).ok().filter(|_| is_canonical)?.parse().ok()
}

pub(crate) fn parse_hex(digits: &[u8]) -> Option<u128> {
    let add = |number: u128, &digit: &u8| Some(number << 4 | u128::from(char::from(digit).to_digit(16)?));
    digits.iter().try_fold(0, add).filter(|_| (1..=32).contains(&digits.len()))
}

/// Like [`parse_hex`], for all digits at once. Accepts only what [`hex_digits`] returns.
#[inline]
pub(crate) fn parse_hex_digits(digits: [u8; 8]) -> Option<u64> {
    const EACH_BYTE: u64 = u64::MAX / 255;
    let text = u64::from_be_bytes(digits);
    let nibbles = ((text & (15 * EACH_BYTE)) + 9 * (text >> 6 & EACH_BYTE)) & (15 * EACH_BYTE);
    let bytes = (nibbles | nibbles >> 4) & 0x00ff_00ff_00ff_00ff;
    let halves = (bytes | bytes >> 8) & 0x0000_ffff_0000_ffff;
    let letters = (nibbles + 6 * EACH_BYTE) >> 4 & EACH_BYTE;
    (nibbles + 0x30 * EACH_BYTE + 0x27 * letters == text).then_some((halves | halves >> 16) & 0xffff_ffff)
}

/// A hash or a checksum as text, in lower case.
pub(crate) fn hex_digits(number: u32) -> [u8; 8] {
    std::array::from_fn(|place| b"0123456789abcdef"[(number >> (28 - 4 * place) & 15) as usize])
}

fn numbered_key(prefix: &[u8], id: u128, infix: &[u8], page: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(64);
    key.extend_from_slice(prefix);
    write_id(id, &mut key);
    key.push(b'/');
    key.extend_from_slice(infix);
    write_number(page, &mut key);
    key
}

pub(crate) fn write_id(id: u128, text: &mut Vec<u8>) {
    let digits = |byte: u8| [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]);
    text.extend_from_slice(id.to_be_bytes().map(digits).as_flattened());
}
