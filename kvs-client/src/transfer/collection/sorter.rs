//! `Sorter`: brings the elements of a large hash, set or sorted set into the order in which a store keeps them. In any
//! other order, each element would make the store rewrite a page of 2 KiB.
//!
//! Invariant: of two elements with the same name, the later one is stored.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

use super::kind::Kind;
use super::part::{Element, PIECE_BYTES, bytes_of};

/// The memory of the elements that are sorted together, in bytes: about two million short ones. The store writes each
/// page once for each such window.
const WINDOW_BYTES: usize = 256 * 1024 * 1024;
/// The memory of an element besides its words.
const ELEMENT_BYTES: usize = 80;

/// Collects the elements of one collection.
pub(super) struct Sorter {
    kind: Kind,
    /// The key of the hash function, from `OBJECT SEED`.
    seed: u64,
    /// Each element with the hash of its name.
    elements: Vec<(u64, Element)>,
    bytes: usize,
}

impl Sorter {
    pub(super) const fn new(kind: Kind, seed: u64) -> Self {
        Self { kind, seed, elements: Vec::new(), bytes: 0 }
    }

    /// Adds elements. Returns whether the window is full.
    pub(super) fn add(&mut self, elements: &[Element]) -> bool {
        for element in elements {
            // FORMAT.md defines this hash.
            let mut hasher = SipHasher13::new_with_keys(self.seed, 0);
            hasher.write(&element[0]);
            self.elements.push((hasher.finish() >> 32, element.clone()));
        }
        self.bytes += bytes_of(elements);
        self.bytes + self.elements.len() * ELEMENT_BYTES >= WINDOW_BYTES
    }

    /// Takes the elements, in order.
    pub(super) fn take(&mut self) -> Vec<Element> {
        let (mut elements, bytes) = (std::mem::take(&mut self.elements), std::mem::take(&mut self.bytes));
        elements.reverse();
        elements.sort_by(|(one, first), (other, second)| one.cmp(other).then_with(|| first[0].cmp(&second[0])));
        elements.dedup_by(|(_, one), (_, other)| one[0] == other[0]);
        if self.kind == Kind::SortedSet {
            // A sorted set has two trees, by hash and by score. A transaction gets a narrow range of both.
            let stripes = (bytes / PIECE_BYTES).isqrt() as u64 + 1;
            elements.sort_by_cached_key(|(hash, element)| ((hash * stripes) >> 32, score_order(&element[1])));
        }
        elements.into_iter().map(|(_, element)| element).collect()
    }
}

/// A number that sorts as the score does.
fn score_order(score: &[u8]) -> u64 {
    let bits = str::from_utf8(score).ok().and_then(|text| text.parse().ok()).map_or(0, f64::to_bits);
    if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_score_of_a_member_wins() {
        let element = |(member, score): (&str, &str)| vec![member.into(), score.into()];
        let mut sorter = Sorter::new(Kind::SortedSet, 7);
        sorter.add(&[("a", "9"), ("b", "-1"), ("c", "-inf")].map(element));
        sorter.add(&[("a", "0.5")].map(element));
        assert_eq!(sorter.take(), [("c", "-inf"), ("b", "-1"), ("a", "0.5")].map(element));
    }
}
