//! Defines `LaterWrites`, which counts the writes of some keys after the point of a restore. `kvs-server history` counts
//! them, and the restore of some keys selects by them and names those that it would undo.
//!
//! Invariant: a key appears only as a hash, because the result may pass through the log of a Job.

use std::collections::BTreeMap;

use kvs_protocol::shards::{Slots, slot_of};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use super::changes::{Event, Line};
use crate::selection::Selection;

/// The most different flushes of one mistake. Each key is compared with all of them.
const MAX_FLUSHES: usize = 1_000;

/// What to count.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Query {
    /// The keys.
    pub selection: Selection,
    /// The end of the mistake. If it is set, only the keys that have changed by then count.
    pub changed_until_ms: Option<u64>,
    /// The highest number of keys in the result.
    pub max_keys: usize,
}

/// The result of a [`Query`]. Writes that were committed together count as one, and a removal is a write.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LaterWrites {
    /// For each changed key, by its hash: its number of writes after the mistake, or else after the point.
    keys: BTreeMap<u64, u64>,
    /// The writes of keys that have not been seen in the mistake so far. The shards are read one after the other.
    #[serde(skip)]
    undecided: BTreeMap<u64, u64>,
    /// The flushes of the mistake. Their keys have changed, also if the archive has no removal of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    flushes: Vec<Flushed>,
    /// Whether more keys have changed than the result may have.
    pub has_too_many_keys: bool,
    /// The first time from which writes are not counted, as in a gap.
    pub incomplete_from_ms: Option<u64>,
    /// The end of the archive.
    pub end_ms: Option<u64>,
}

/// The keys of a flush.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Flushed {
    prefix_bytes: usize,
    prefix_hash: u64,
    slots: Slots,
}

impl Flushed {
    fn has(&self, key: &[u8]) -> bool {
        key.get(..self.prefix_bytes).is_some_and(|start| hash(start) == self.prefix_hash)
            && self.slots.contains(slot_of(key))
    }
}

impl LaterWrites {
    /// Adds a line of the history of a database.
    pub fn add(&mut self, query: &Query, key: &[u8], Line { at_ms, event }: Line) {
        match event {
            Event::Written(_) | Event::Removed if query.selection.has(query.selection.database, key) => {
                self.count(query, key, at_ms);
            }
            Event::Hidden { prefix, slots } if query.changed_until_ms.is_some_and(|end| at_ms <= end) => {
                self.add_flush(Flushed { prefix_bytes: prefix.len(), prefix_hash: hash(&prefix), slots }, at_ms);
            }
            Event::Gap { .. } | Event::Error { .. } | Event::Start { .. } => self.miss(at_ms),
            Event::End => self.end_ms = Some(at_ms),
            _ => {}
        }
    }

    fn add_flush(&mut self, flush: Flushed, at_ms: u64) {
        if self.flushes.len() == MAX_FLUSHES {
            self.miss(at_ms);
        } else if !self.flushes.contains(&flush) {
            self.flushes.push(flush);
        }
    }

    fn is_flushed(&self, key: &[u8]) -> bool {
        self.flushes.iter().any(|flush| flush.has(key))
    }

    fn count(&mut self, query: &Query, key: &[u8], at_ms: u64) {
        let is_after = query.changed_until_ms.map(|end| at_ms > end);
        let writes = u64::from(is_after != Some(false));
        let is_of_mistake = is_after != Some(true) || self.is_flushed(key);
        let key = hash(key);
        if let Some(known) = self.keys.get_mut(&key) {
            *known += writes;
        } else if is_of_mistake && self.keys.len() < query.max_keys {
            self.keys.insert(key, writes + self.undecided.remove(&key).unwrap_or(0));
        } else if is_of_mistake {
            self.has_too_many_keys = true;
        } else if self.undecided.len() < query.max_keys {
            *self.undecided.entry(key).or_default() += 1;
        } else {
            self.miss(at_ms);
        }
    }

    fn miss(&mut self, at_ms: u64) {
        self.incomplete_from_ms = Some(self.incomplete_from_ms.map_or(at_ms, |first| first.min(at_ms)));
    }

    /// The number of changed keys.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.keys.len() as u64
    }

    /// Removes a key. If it has changed, returns the number of its later writes.
    pub fn take(&mut self, key: &[u8]) -> Option<u64> {
        self.keys.remove(&hash(key)).or_else(|| self.is_flushed(key).then_some(0))
    }
}

fn hash(key: &[u8]) -> u64 {
    SipHasher13::new().hash(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::selection::Pattern;

    #[test]
    fn a_flush_of_the_mistake_selects_its_keys_before_the_archive_has_their_removals() {
        let selection = Selection { database: 0, patterns: vec![Pattern { start: Vec::new(), is_prefix: true }] };
        let query = Query { selection, changed_until_ms: Some(10), max_keys: 100 };
        let hidden = |prefix: &str, slots| Event::Hidden { prefix: prefix.into(), slots };

        let mut later = LaterWrites::default();
        later.add(&query, b"", Line { at_ms: 9, event: hidden("old:", Slots::all()) });
        later.add(&query, b"", Line { at_ms: 9, event: hidden("other shard:", Slots::default()) });
        later.add(&query, b"old:written", Line { at_ms: 11, event: Event::Removed });
        later.add(&query, b"", Line { at_ms: 11, event: hidden("late:", Slots::all()) });

        let mut later: LaterWrites = serde_json::from_str(&serde_json::to_string(&later).unwrap()).unwrap();
        let keys = ["old:hidden", "old:written", "other shard:1", "late:1"];
        assert_eq!(keys.map(|key| later.take(key.as_bytes())), [Some(0), Some(1), None, None]);
    }
}
