//! Prepares a batch: locks its keys, and encodes it as a group of lines, which the log commits atomically.
//!
//! If a batch changes a key several times, only the last mutation is written, because no reader could see the others.
//!
//! Each mutation has its own line. A shared line would save about 40 bytes for each key, but a lookup must read, verify
//! and search a whole line. Older versions wrote such lines, so readers still accept them.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use super::index::{KeyHash, Shard};
use super::read::{Found, Reader};
use super::record::{self, Write};
use crate::error::Result;
use crate::interface::operation::Mutation;
use crate::log::space::Purpose;
use crate::system::sync::MutexGuard;

/// The locked shards of a batch, in ascending order.
pub(super) struct Shards<'a>(Vec<(usize, MutexGuard<'a, Shard>)>);

impl Shards<'_> {
    /// The shard of one of the batch's keys.
    pub(super) fn of(&mut self, hash: KeyHash) -> &mut Shard {
        let place = self.0.binary_search_by_key(&hash.shard, |(number, _)| *number).expect("the shard was locked");
        &mut self.0[place].1
    }
}

/// The writes of a batch, at most one for each key, and their records.
pub(super) struct EncodedBatch<'a> {
    pub(super) writes: &'a [Write<'a>],
    pub(super) purpose: Purpose,
    json: Vec<u8>,
    /// The place of each write's record in `json`.
    records: Vec<Range<usize>>,
}

impl<'a> EncodedBatch<'a> {
    pub(super) fn of(writes: &'a [Write<'a>], purpose: Purpose) -> Self {
        let count_keys = || writes.iter().map(|write| write.key).collect::<BTreeSet<_>>().len();
        debug_assert_eq!(count_keys(), writes.len(), "no key occurs twice");
        let mut json = Vec::with_capacity(writes.iter().map(Write::usual_record_bytes).sum());
        let mut records = Vec::with_capacity(writes.len());
        for write in writes {
            let start = json.len();
            record::append(*write, &mut json);
            records.push(start..json.len());
        }
        Self { writes, purpose, json, records }
    }

    /// The record of each write.
    pub(super) fn payloads(&self) -> impl ExactSizeIterator<Item = &[u8]> + Clone {
        self.records.iter().map(|record| &self.json[record.clone()])
    }
}

/// Which space the writes may use. If `uses_ballast` is true, sets may also use the space that is reserved for removals.
pub(super) fn purpose_of<'a>(mut writes: impl Iterator<Item = Write<'a>>, uses_ballast: bool) -> Purpose {
    if uses_ballast || writes.all(|write| write.value.is_none()) { Purpose::Shrink } else { Purpose::Grow }
}

/// Locks the shards of a batch in ascending order. `found` has a lookup for each write. Outdated lookups are repeated,
/// and all stay valid while the locks are held.
pub(super) fn lock_shards<'a>(reader: &'a Reader, writes: &[Write<'_>], found: &mut [Found]) -> Result<Shards<'a>> {
    loop {
        let mut numbers: Vec<usize> = found.iter().map(|found| found.hash.shard).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let mut shards = Shards(numbers.iter().map(|number| (*number, reader.index.lock_shard(*number))).collect());

        let is_outdated = |found: &Found| !found.candidates.are_unchanged_in(shards.of(found.hash), found.hash);
        let outdated: Vec<bool> = found.iter().map(is_outdated).collect();
        if !outdated.contains(&true) {
            return Ok(shards);
        }

        // Repeating all lookups might never end while a compaction keeps moving records.
        drop(shards);
        for ((found, write), is_outdated) in found.iter_mut().zip(writes).zip(outdated) {
            if is_outdated {
                *found = reader.find(reader.index.hash(write.key), write.key, false)?;
            }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_mutation_of_a_key_is_written() {
        let set = |key: &str, value: &str| Mutation::Set { key: key.into(), value: value.into() };
        let mutations = [set("a", "1"), set("b", "1"), Mutation::Remove { key: b"a".to_vec() }];
        assert_eq!(last_of_each_key(&mutations), [&mutations[1], &mutations[2]]);
    }
}
