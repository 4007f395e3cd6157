//! Defines `LaterWrites`, which counts the writes of some keys after the point of a restore. `kvs-server history` counts
//! them, and the restore of some keys selects by them and names those that it would undo.
//!
//! Invariant: a key appears only as a hash, because the result may pass through the log of a Job.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use super::changes::{Event, Line};
use crate::selection::Selection;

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
    /// Whether more keys have changed than the result may have.
    pub has_too_many_keys: bool,
    /// The first time from which writes are not counted, as in a gap.
    pub incomplete_from_ms: Option<u64>,
    /// The end of the archive.
    pub end_ms: Option<u64>,
}

impl LaterWrites {
    /// Adds a line of the history of a database.
    pub fn add(&mut self, query: &Query, key: &[u8], Line { at_ms, event }: Line) {
        match event {
            Event::Written(_) | Event::Removed if query.selection.has(query.selection.database, key) => {
                self.count(query, hash(key), at_ms);
            }
            Event::Gap { .. } | Event::Error { .. } | Event::Start { .. } => self.miss(at_ms),
            Event::End => self.end_ms = Some(at_ms),
            _ => {}
        }
    }

    fn count(&mut self, query: &Query, key: u64, at_ms: u64) {
        let is_after = query.changed_until_ms.map(|end| at_ms > end);
        let writes = u64::from(is_after != Some(false));
        if let Some(known) = self.keys.get_mut(&key) {
            *known += writes;
        } else if is_after != Some(true) && self.keys.len() < query.max_keys {
            self.keys.insert(key, writes + self.undecided.remove(&key).unwrap_or(0));
        } else if is_after != Some(true) {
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
        self.keys.remove(&hash(key))
    }
}

fn hash(key: &[u8]) -> u64 {
    SipHasher13::new().hash(key)
}
