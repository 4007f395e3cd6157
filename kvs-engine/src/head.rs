//! Defines `Head`, the value that a collection stores under its key, and the keys of its pages and its trash. A head
//! holds the roots of the collection's trees, so a small collection needs no other key. FORMAT.md describes the text.
//!
//! Invariants:
//! * a collection keeps its id once it has one, and never uses a page number twice;
//! * each page has one owner: an entry in a head, in another page, or in a trash record.

pub(crate) mod entry;
pub(crate) mod node;

use std::rc::Rc;

use self::entry::{Entry, Parser, write_number};
use self::node::Node;
use crate::database::{PAGES, TRASH};
use crate::error::{Error, Result};

/// Room for the fields before the roots, in bytes.
const FIELDS_BYTES: usize = 96;

/// A removal frees up to this many pages itself, so that jobs and sessions never reach the trash.
const MAX_PAGES_FREED_AT_ONCE: usize = 16;

/// The value of a collection's key. A trash record is a head too, whose root holds the entries to free.
#[derive(Debug, Clone, Default)]
pub(crate) struct Head {
    /// The number of changes, so that a change in a page also changes the head.
    pub(crate) revision: u64,
    /// The random part of the keys of the pages; 0 until the collection needs a page.
    pub(crate) id: u128,
    pub(crate) next_page: u64,
    /// The greatest id that a stream has had.
    pub(crate) last_id: u128,
    /// The second root has the scores of a sorted set, or the consumer groups of a stream. The copies of a head share a
    /// root until it changes.
    pub(crate) roots: [Rc<Node>; 2],
}

impl Head {
    /// Returns `None` if the text is damaged.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut parser = Parser(text);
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
        let second = if parser.0.is_empty() { Node::default() } else { Node::parse(&mut parser)? };
        parser.0.is_empty().then_some(Self { revision, id, next_page, last_id, roots: [first, second].map(Rc::new) })
    }

    /// About the length of the text, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.roots.iter().map(|root| root.bytes()).sum()
    }

    pub(crate) fn to_text(&self) -> Vec<u8> {
        let Self { revision, id, next_page, last_id, roots: [first, second] } = self;
        let mut text = Vec::with_capacity(FIELDS_BYTES + self.bytes());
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
        text
    }
}

pub(crate) fn parse_head(text: &[u8]) -> Result<Head> {
    Head::parse(text).ok_or_else(|| Error::corrupt("collection", "the head is damaged"))
}

/// Whether the head of a stream has consumer groups. Most heads need no parsing, because a second root follows a `]`.
#[must_use]
pub fn has_groups(head: &[u8]) -> bool {
    memchr::memchr_iter(b']', head).any(|at| head.get(at + 1).is_some_and(u8::is_ascii_digit))
        && Head::parse(head).is_some_and(|head| !head.roots[1].is_empty())
}

/// The trash records, as keys and values, through which all pages of a removed head are freed later. A damaged head has
/// none; `repair` removes its pages.
#[must_use]
pub fn trash_of(value_of_head: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let Head { id, next_page, roots, .. } = Head::parse(value_of_head).unwrap_or_default();
    roots.into_iter().filter_map(|root| trash_record(id, next_page, root)).collect()
}

/// The changes that free all pages of a removed head: removals of a few pages, or else trash records with their values.
/// A damaged head has none; `repair` removes its pages.
pub(crate) fn disposal_of(value_of_head: &[u8]) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
    let Head { id, next_page, roots, .. } = Head::parse(value_of_head).unwrap_or_default();
    let pages = || roots.iter().flat_map(|root| root.entries()).flat_map(Entry::owned_pages);
    if roots.iter().all(|root| root.is_leaf()) && pages().count() <= MAX_PAGES_FREED_AT_ONCE {
        return pages().map(|page| (page_key(id, page), None)).collect();
    }
    roots
        .into_iter()
        .filter_map(|root| trash_record(id, next_page, root))
        .map(|(key, value)| (key, Some(value)))
        .collect()
}

/// The trash record for the pages of a node's entries; `None` if they have no pages. The key is unique, because it
/// names one of these pages.
pub(crate) fn trash_record(id: u128, next_page: u64, node: Rc<Node>) -> Option<(Vec<u8>, Vec<u8>)> {
    let key = numbered_key(TRASH, id, node.first_page()?);
    Some((key, Head { id, next_page, roots: [node, Rc::default()], ..Head::default() }.to_text()))
}

pub(crate) fn page_key(id: u128, page: u64) -> Vec<u8> {
    numbered_key(PAGES, id, page)
}

/// The text of a stream's id: `<milliseconds>-<sequence>`.
pub(crate) fn stream_id_label(id: u128) -> String {
    format!("{}-{}", id >> 64, id & u128::from(u64::MAX))
}

pub(crate) fn parse_stream_id(label: &[u8]) -> Option<u128> {
    let (milliseconds, sequence) = str::from_utf8(label).ok()?.split_once('-')?;
    Some(u128::from(milliseconds.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?))
}

pub(crate) fn parse_hex(digits: &[u8]) -> Option<u128> {
    let add = |number: u128, &digit: &u8| Some(number << 4 | u128::from(char::from(digit).to_digit(16)?));
    digits.iter().try_fold(0, add).filter(|_| (1..=32).contains(&digits.len()))
}

fn numbered_key(prefix: &[u8], id: u128, page: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(64);
    key.extend_from_slice(prefix);
    write_id(id, &mut key);
    key.push(b'/');
    write_number(page, &mut key);
    key
}

pub(crate) fn write_id(id: u128, text: &mut Vec<u8>) {
    let digits = |byte: u8| [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]);
    text.extend_from_slice(id.to_be_bytes().map(digits).as_flattened());
}
