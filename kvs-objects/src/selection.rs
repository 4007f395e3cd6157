//! Defines `Selection`, the keys that a user wants back from a backup or an archive.

use std::collections::BTreeSet;

use kvs_protocol::queues::{HOLD_INDEX, held_key, queue_of_held};
use serde::{Deserialize, Serialize};

/// The environment variable that passes a [`Selection`] to `kvs-server restore`, as JSON. An older server ignores it.
/// A pod template can't set a name that begins with `KVS_`.
pub const VARIABLE: &str = "ARYAVARTH_RESTORE_SELECTION";

/// Why old data has fewer of the selected keys than a user expects. `kvs-server restore` reports it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Absent {
    /// The number of selected keys that have expired since.
    pub expired_keys: u64,
    /// The other databases that have keys with the selected names.
    pub other_databases: BTreeSet<u8>,
}

/// Some keys of one database.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Selection {
    /// The number of the database.
    pub database: u8,
    /// A key is selected if it matches any of them.
    pub patterns: Vec<Pattern>,
}

/// One key, or all keys with a prefix.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Pattern {
    /// The key or the prefix.
    pub start: Vec<u8>,
    /// Whether longer keys match too.
    pub is_prefix: bool,
}

impl Pattern {
    /// Whether the pattern names a key.
    #[must_use]
    pub fn matches(&self, key: &[u8]) -> bool {
        if self.is_prefix { key.starts_with(&self.start) } else { key == self.start }
    }

    /// A pattern for the keys with the held jobs of the queues that this one names.
    fn of_holds(&self) -> Self {
        let start = if self.is_prefix { [b"{", &self.start[..]].concat() } else { held_key(&self.start) };
        Self { start, is_prefix: self.is_prefix }
    }
}

impl Selection {
    /// Whether a key of a database is selected.
    #[must_use]
    pub fn has(&self, database: u8, key: &[u8]) -> bool {
        database == self.database && self.patterns.iter().any(|pattern| pattern.matches(key))
    }

    /// Whether a key has the held jobs of a selected queue, or is the index of such keys.
    #[must_use]
    pub fn has_holds_in(&self, database: u8, key: &[u8]) -> bool {
        database == self.database && key == HOLD_INDEX || queue_of_held(key).is_some_and(|it| self.has(database, it))
    }

    /// A selection that has at least these keys and [their holds](Self::has_holds_in).
    #[must_use]
    pub fn with_holds(&self) -> Self {
        let mut wider = self.clone();
        wider.patterns.extend(self.patterns.iter().map(Pattern::of_holds));
        wider.patterns.push(Pattern { start: HOLD_INDEX.to_vec(), is_prefix: false });
        wider
    }

    /// Prefixes whose scans find each selected key exactly once.
    #[must_use]
    pub fn prefixes(&self) -> Vec<&[u8]> {
        let mut starts: Vec<&[u8]> = self.patterns.iter().map(|pattern| &pattern.start[..]).collect();
        starts.sort_unstable();
        starts.dedup_by(|later, earlier| later.starts_with(earlier));
        starts
    }
}
