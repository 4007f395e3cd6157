//! `Lookups` remembers where the records of a request's keys are, so that writing a key does not read its record again.
//!
//! Invariant: the request holds the locks of these keys. So only a compaction can outdate a lookup, and the writer
//! detects that under the shard's lock.

use super::read::{Found, Reader};
use crate::draft::Held;
use crate::error::Result;

/// Only so many keys are remembered, because each read searches all of them.
const MAX_KEYS: usize = 16;

/// The lookups of one request.
pub(super) struct Lookups<'a> {
    reader: &'a Reader,
    /// These lookups hold no values.
    known: Vec<(Vec<u8>, Found)>,
    /// The request's result may be sent once the log is durable up to this sequence.
    pub(super) sequence: u64,
}

impl<'a> Lookups<'a> {
    pub(super) const fn new(reader: &'a Reader) -> Self {
        Self { reader, known: Vec::new(), sequence: 0 }
    }

    /// See [`Source::read`](crate::Source::read).
    pub(super) fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        let known = self.place_of(key);
        if let (Some(place), false) = (known, wants_value) {
            return Ok(self.known[place].1.held.clone());
        }
        let mut found = self.reader.find(self.reader.index.hash(key), key, wants_value)?;
        self.sequence = self.sequence.max(found.sequence);
        let held = found.held.take();
        if known.is_none() && self.known.len() < MAX_KEYS {
            self.known.push((key.to_vec(), Found { held: held.as_ref().map(|held| held.copy(false)), ..found }));
        }
        Ok(held)
    }

    /// Removes the lookup of a key, and returns it.
    pub(super) fn take(&mut self, key: &[u8]) -> Option<Found> {
        self.place_of(key).map(|place| self.known.swap_remove(place).1)
    }

    fn place_of(&self, key: &[u8]) -> Option<usize> {
        self.known.iter().position(|(known, _)| known == key)
    }
}
