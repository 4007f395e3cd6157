//! Defines `Order`, the way in which a tree sorts its elements. A sorted tree compares their labels as numbers, and
//! then their names as bytes.

use crate::head::entry::{Entry, Item};
use crate::head::node::Node;
use crate::head::{parse_hex, parse_stream_id};

/// The longest name that a branch repeats, in bytes. Longer names would leave room for too few children.
const MAX_SEPARATOR_NAME_BYTES: usize = 128;

/// The meaning of the labels in a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// The elements have no labels, and stay where they were inserted.
    Position,
    /// The keyed hash of the name.
    Hash,
    Score,
    StreamId,
    /// The elements have no labels, and are sorted by their names.
    Name,
}

impl Order {
    /// The position of such a tree among the roots of a head.
    pub(super) fn root(self) -> usize {
        usize::from(matches!(self, Self::Score | Self::Name))
    }

    /// The number by which a label is sorted; `None` if the label is damaged.
    pub(super) fn number(self, label: &[u8]) -> Option<u128> {
        match self {
            Self::Position | Self::Name => label.is_empty().then_some(0),
            Self::Hash => parse_hex(label),
            Self::Score => parse_score(label).map(score_number),
            Self::StreamId => parse_stream_id(label),
        }
    }

    /// The entry of a branch for a node, without the child. It repeats the label of the node's first element. Where
    /// equal labels are common, it repeats a short name too.
    pub(super) fn separator(self, node: &Node) -> Entry<'_> {
        let Entry { label, name, .. } = node.entry(0);
        let is_short = |name: &Item<'_>| name.inline().is_some_and(|name| name.len() <= MAX_SEPARATOR_NAME_BYTES);
        Entry {
            label,
            name: name.filter(|name| matches!(self, Self::Score | Self::Name) && is_short(name)),
            ..Entry::default()
        }
    }
}

/// The shortest text that parses to the same score. -0 becomes 0.
pub(super) fn score_label(score: f64) -> String {
    let mut label = format!("{:?}", score + 0.0);
    label.truncate(label.strip_suffix(".0").unwrap_or(&label).len());
    label
}

pub(super) fn parse_score(label: &[u8]) -> Option<f64> {
    // Most scores are times or priorities. A double holds 15 digits exactly.
    if (1..=15).contains(&label.len()) && label.iter().all(u8::is_ascii_digit) {
        return Some(label.iter().fold(0u64, |number, digit| number * 10 + u64::from(digit - b'0')) as f64);
    }
    str::from_utf8(label).ok()?.parse().ok().filter(|score: &f64| !score.is_nan())
}

/// A number that sorts as the score does. -0 and 0 have the same number.
pub(super) fn score_number(score: f64) -> u128 {
    let bits = (score + 0.0).to_bits();
    u128::from(if score < 0.0 { !bits } else { bits | 1 << 63 })
}
