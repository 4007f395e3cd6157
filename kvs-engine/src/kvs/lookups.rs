//! `Lookups` remembers where the records of a round's keys are, so that writing a key does not read its record again.
//!
//! Invariant: the round holds the locks of these keys. So only a compaction can outdate a lookup, and the writer
//! detects that under the shard's lock.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::loader::Loader;
use super::read::Found;
use crate::error::Result;
use crate::execution::draft::Content;

/// Only so many keys are remembered, so that a long read needs no memory for them.
const MAX_KEYS: usize = 1024;

/// The lookups of one round.
pub(super) struct Lookups<'a> {
    loader: Loader<'a>,
    /// These lookups hold no values. A key with a resident needs none.
    known: HashMap<Vec<u8>, Found, RandomState>,
    /// The number of keys that the round probably reads.
    expected_keys: usize,
    /// The round's results may be sent once the log is durable up to this sequence.
    pub(super) sequence: u64,
}

impl<'a> Lookups<'a> {
    pub(super) fn new(loader: Loader<'a>, expected_keys: usize) -> Self {
        Self { loader, known: HashMap::default(), expected_keys, sequence: 0 }
    }

    /// See [`Source::read`](crate::Source::read).
    pub(super) fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        if !wants_value && let Some(known) = self.known.get(key) {
            return Ok(known.content.clone());
        }
        let mut found = self.loader.find(self.loader.reader.index.hash(key), key, wants_value)?;
        self.sequence = self.sequence.max(found.sequence);

        let content = found.content.take();
        if !found.is_resident() && self.known.len() < MAX_KEYS {
            found.content = content.as_ref().map(Content::without_value);
            self.known.reserve(std::mem::take(&mut self.expected_keys));
            self.known.insert(key.to_vec(), found);
        }
        Ok(content)
    }

    /// Removes the lookup of a key, and returns it. Looks the key up if it is not remembered.
    pub(super) fn take(&mut self, key: &[u8]) -> Result<Found> {
        let reader = self.loader.reader;
        let known = if self.known.is_empty() { None } else { self.known.remove(key) };
        known.map_or_else(|| reader.find(reader.index.hash(key), key, false), Ok)
    }
}
