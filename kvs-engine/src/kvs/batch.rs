//! Prepares a batch: locks its keys, and encodes it as a group of short lines, which the log commits atomically.
//!
//! If a batch changes a key several times, only the last mutation is written, because no reader could see the others.
//!
//! [`LINE_BYTES`] limits the size of a line, which is a trade-off. Each extra line costs 41 bytes on disk. But long
//! lines make reads slow, because a lookup must read, verify and search a whole line. In a measurement, a get took
//! 0.9 us with one mutation per line, 1.4 us with three or four, and 400 us with 1,000.
//!
//! Invariant: the keys of a line have different hashes, whatever their databases.
//! An index entry consists of a hash and a line's position, so it identifies exactly one key.

use std::collections::HashMap;
use std::ops::Range;

use super::index::{KeyHash, Shard};
use super::read::{Found, Reader};
use super::record::{self, Write};
use crate::error::Result;
use crate::interface::operation::Mutation;
use crate::log::space::Purpose;
use crate::system::sync::MutexGuard;

/// A line is full when its mutations have this many bytes.
pub(super) const LINE_BYTES: usize = 640;

/// The locked shards of a batch, in ascending order.
pub(super) type Shards<'a> = Vec<(usize, MutexGuard<'a, Shard>)>;

/// The writes of a batch, at most one for each key, encoded as JSON and split into lines.
pub(super) struct EncodedBatch<'a> {
    pub(super) writes: &'a [Write<'a>],
    /// The length of the JSON of each write.
    pub(super) element_bytes: Vec<usize>,
    pub(super) lines: Vec<Range<usize>>,
    pub(super) payloads: Vec<Vec<u8>>,
    pub(super) purpose: Purpose,
}

impl<'a> EncodedBatch<'a> {
    /// Encodes one line at a time, so that a large batch is in memory only once.
    pub(super) fn of(writes: &'a [Write<'a>], hashes: &[KeyHash], purpose: Purpose) -> Self {
        let (mut element_bytes, mut lines, mut payloads) = (Vec::with_capacity(writes.len()), Vec::new(), Vec::new());
        split_into_lines(writes.iter().map(|write| record::encode(*write)), hashes, |line, elements| {
            element_bytes.extend(elements.iter().map(Vec::len));
            lines.push(line);
            payloads.push(record::join(elements));
        });
        Self { writes, element_bytes, lines, payloads, purpose }
    }
}

/// Which space the writes may use. If `uses_ballast` is true, sets may also use the space that is reserved for removals.
pub(super) fn purpose_of<'a>(mut writes: impl Iterator<Item = Write<'a>>, uses_ballast: bool) -> Purpose {
    if uses_ballast || writes.all(|write| write.value.is_none()) { Purpose::Shrink } else { Purpose::Grow }
}

/// Looks up the keys, which must be distinct, and locks their shards in ascending order. The lookup results stay valid
/// while the locks are held. `earlier` may return an earlier lookup of a key.
pub(super) fn find_and_lock_all<'a>(
    reader: &'a Reader,
    keys: &[&[u8]],
    hashes: &[KeyHash],
    earlier: impl FnMut(&[u8]) -> Option<Found>,
) -> Result<(Vec<Found>, Shards<'a>)> {
    let mut found: Vec<Option<Found>> = keys.iter().copied().map(earlier).collect();
    loop {
        for ((found, key), hash) in found.iter_mut().zip(keys).zip(hashes) {
            if found.is_none() {
                *found = Some(reader.find(*hash, key, false)?);
            }
        }
        let mut numbers: Vec<usize> = found.iter().flatten().map(|found| found.hash.shard).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let shards: Shards<'_> = numbers.iter().map(|number| (*number, reader.index.lock_shard(*number))).collect();
        // Repeat the lookup only for keys that changed before their shards were locked. Retrying all keys might never
        // end while a compaction keeps moving records.
        for slot in &mut found {
            slot.take_if(|Found { hash, candidates, .. }| {
                let place = shards.binary_search_by_key(&hash.shard, |(shard, _)| *shard).expect("it was locked");
                !candidates.are_unchanged_in(&shards[place].1, *hash)
            });
        }
        if found.iter().all(Option::is_some) {
            return Ok((found.into_iter().flatten().collect(), shards));
        }
    }
}

/// The last mutation of each key, in order.
pub(super) fn last_of_each_key(mutations: &[Mutation]) -> Vec<&Mutation> {
    let last: HashMap<&[u8], usize> =
        mutations.iter().enumerate().map(|(place, mutation)| (mutation.key(), place)).collect();
    let is_last = |(place, mutation): &(usize, &Mutation)| last[mutation.key()] == *place;
    mutations.iter().enumerate().filter(is_last).map(|(_, mutation)| mutation).collect()
}

/// Passes the range and the elements of each line to `add_line`.
fn split_into_lines(
    elements: impl Iterator<Item = Vec<u8>>,
    hashes: &[KeyHash],
    mut add_line: impl FnMut(Range<usize>, &[Vec<u8>]),
) {
    let (mut line, mut start, mut bytes) = (Vec::new(), 0, 0);
    for (place, element) in elements.enumerate() {
        let full = bytes >= LINE_BYTES || bytes > 0 && bytes + element.len() > LINE_BYTES * 2;
        if full || hashes[start..place].iter().any(|hash| hash.in_first_space() == hashes[place].in_first_space()) {
            add_line(start..place, &line);
            line.clear();
            (start, bytes) = (place, 0);
        }
        bytes += element.len();
        line.push(element);
    }
    add_line(start..hashes.len(), &line);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_of(elements: &[Vec<u8>], hashes: &[KeyHash]) -> Vec<Range<usize>> {
        let mut lines = Vec::new();
        split_into_lines(elements.iter().cloned(), hashes, |line, _| lines.push(line));
        lines
    }

    #[test]
    fn lines_are_split_by_size_and_at_duplicate_hashes() {
        let hash = |bits| KeyHash { shard: 0, bits };
        let elements = vec![vec![b'x'; 300]; 7];
        let hashes: Vec<KeyHash> = [1, 2, 3, 4, 5, 5, 6].map(hash).to_vec();
        assert_eq!(lines_of(&elements, &hashes), [0..3, 3..5, 5..7]);
        let elements = vec![vec![b'x'; 10], vec![b'x'; 5000], vec![b'x'; 10]];
        assert_eq!(lines_of(&elements, &hashes[..3]), [0..1, 1..2, 2..3]);
    }

    #[test]
    fn only_the_last_mutation_of_a_key_is_written() {
        let set = |key: &str, value: &str| Mutation::Set { key: key.into(), value: value.into() };
        let mutations = [set("a", "1"), set("b", "1"), Mutation::Remove { key: b"a".to_vec() }];
        assert_eq!(last_of_each_key(&mutations), [&mutations[1], &mutations[2]]);
    }
}
