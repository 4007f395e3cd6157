//! `ListPlace`: the place in a list at which its next page begins. Pushes and pops at the head shift all indexes, so
//! pages overlap, and a page continues after the *anchor*, which is the last element of the previous page.
//!
//! Invariant: in a list of distinct elements, each element that stays is read once, or the place becomes uncertain.

use crate::connection::redis::Reply;
use crate::transfer::collection::endpoint::{Command, REPLY_BYTES, command};

/// The number of elements that a search for the anchor visits. That blocks Redis for a few milliseconds.
const SEARCHED_ELEMENTS: usize = 250_000;
/// The number of searches for one anchor.
const MAX_SEARCHES: u8 = 5;
/// An anchor that disappears before this index was probably popped, together with all elements before it.
const HEAD_ELEMENTS: usize = 1000;

#[derive(Debug, Clone, Default)]
pub(super) struct ListPlace {
    /// The index after the anchor, when it was last seen.
    index: usize,
    /// `None` at the beginning, and after an element that is too long to be read twice.
    anchor: Option<Vec<u8>>,
    length: usize,
    /// The number of elements that may still be read, so that a growing list has an end.
    allowance: usize,
    searches: u8,
    is_uncertain: bool,
}

/// What follows a page.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Read,
    Search,
    End,
}

impl ListPlace {
    /// Whether elements may have been missed or repeated.
    pub(super) const fn is_uncertain(&self) -> bool {
        self.is_uncertain
    }

    /// The commands that read about `count` further elements.
    pub(super) fn read(&self, key: &[u8], count: usize) -> Vec<Command> {
        let (first, last) = (self.first(count).to_string(), (self.index + count - 1).to_string());
        vec![command(&[b"LRANGE", key, first.as_bytes(), last.as_bytes()]), command(&[b"LLEN", key])]
    }

    /// Takes the replies to [`read`](Self::read), and returns the further elements.
    pub(super) fn advance(&mut self, mut page: Vec<Vec<u8>>, length: usize, count: usize) -> (Vec<Vec<u8>>, Step) {
        let (first, end) = (self.first(count), self.first(count) + page.len());
        let expected = self.index - first;
        let places: Vec<_> = (1..=page.len()).filter(|after| self.anchor.as_ref() == page.get(after - 1)).collect();
        let found = places.iter().copied().min_by_key(|after| after.abs_diff(expected));
        let is_lost = self.anchor.is_some() && found.is_none();
        if is_lost && self.searches < MAX_SEARCHES && self.index < SEARCHED_ELEMENTS {
            self.searches += 1;
            return (Vec::new(), Step::Search);
        }
        let overlap = found.unwrap_or(expected);
        if self.index == 0 {
            self.allowance = 2 * length.max(page.len());
        } else {
            self.is_uncertain |= is_lost || (places.len() != 1 && (overlap != expected || length != self.length));
        }
        self.anchor = page.last().filter(|last| last.len() <= REPLY_BYTES).cloned();
        page.drain(..overlap.min(page.len()));
        self.allowance = self.allowance.saturating_sub(page.len());
        let step = if end < self.index + count || self.allowance == 0 { Step::End } else { Step::Read };
        (self.index, self.length, self.searches) = (end, length, 0);
        (page, step)
    }

    /// The command that finds an anchor that has left the overlap.
    pub(super) fn search(&self, key: &[u8]) -> Command {
        let (anchor, limit) = (self.anchor.as_deref().unwrap_or_default(), SEARCHED_ELEMENTS.to_string());
        command(&[b"LPOS", key, anchor, b"COUNT", b"2", b"MAXLEN", limit.as_bytes()])
    }

    /// The place after the reply to [`search`](Self::search), which is an error before Redis 6.0.6.
    pub(super) fn after_search(self, reply: Reply) -> Self {
        let indexes: Option<Vec<_>> = reply.into_array().map(|found| found.iter().filter_map(Reply::count).collect());
        match indexes.as_deref() {
            Some([index]) => Self { index: index + 1, ..self },
            Some([]) if self.index < HEAD_ELEMENTS && !self.is_uncertain => {
                Self { is_uncertain: true, ..Self::default() }
            }
            _ => Self { anchor: None, is_uncertain: true, ..self },
        }
    }

    fn first(&self, count: usize) -> usize {
        self.index.saturating_sub(if self.anchor.is_some() { 1 + count / 8 } else { 0 })
    }
}
