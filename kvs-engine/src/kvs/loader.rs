//! Defines `Loader`, which reads keys for clients, and gives a key a [`Resident`] at its second
//! use. Scans, backups, compactions and plain sets use only the [`Reader`], so they add no resident.
//!
//! Invariant: a resident is added only if its shard has had no write since the record was looked up.

use super::index::{KeyHash, MAX_UNRESIDENT_BYTES, Resident, SHARDS};
use super::read::{Found, Reader};
use crate::error::{Error, Result};
use crate::execution::draft::Content;
use crate::execution::flushes::FLUSHED_AT;
use crate::interface::kind::Kind;
use crate::interface::operation::Outcome;
use crate::pages::node_cache::NodeCache;

/// A key with a longer record gets a resident even if its readers need no value.
const MAX_PEEKED_RECORD_BYTES: u64 = 4096;

#[derive(Clone, Copy)]
pub(super) struct Loader<'a> {
    pub(super) reader: &'a Reader,
    pub(super) nodes: &'a NodeCache,
}

/// A record that was just read.
pub(super) struct Sighting<'a> {
    pub(super) key: &'a [u8],
    pub(super) hash: KeyHash,
    /// See [`Lookup::writes`](super::read::Lookup::writes).
    pub(super) writes: u64,
    pub(super) sequence: u64,
    pub(super) kind: Kind,
    /// The size of the value; 0 if it was not read.
    pub(super) value_bytes: usize,
}

impl Loader<'_> {
    /// Like [`Reader::find`].
    #[inline]
    pub(super) fn find(self, hash: KeyHash, key: &[u8], wants_value: bool) -> Result<Found> {
        let mut found = self.reader.find(hash, key, wants_value)?;
        let Found { hash, place: Some(place), content: Some(content), writes: Some(writes), sequence, .. } = &mut found
        else {
            return Ok(found);
        };

        let value_bytes = content.bytes();
        let sighting =
            Sighting { key, hash: *hash, writes: *writes, sequence: *sequence, kind: content.kind, value_bytes };
        if wants_value {
            if let Some(decoded) = self.offer(&sighting, || content.clone()) {
                *content = decoded;
            }
        } else if place.charge_bytes() > MAX_PEEKED_RECORD_BYTES
            && !content.has_value()
            && self.is_read_again(&sighting)
        {
            self.add(&sighting, content.clone());
        }
        Ok(found)
    }

    /// Returns the result of a get and a sequence. The caller may send the result to the client once the log is durable
    /// up to that sequence. Returns `None` if the get needs a draft, which removes an expired key or joins a paged string.
    #[inline]
    pub(super) fn get(self, key: &[u8]) -> Result<Option<(Result<Outcome>, u64)>> {
        let found = self.find(self.reader.index.hash(key), key, true)?;
        if found.is_expired(&self.reader.clock) || found.content.as_ref().is_some_and(Content::is_paged) {
            return Ok(None);
        }
        if found.is_head() {
            return Ok(Some((Err(Error::WrongType), found.sequence)));
        }
        let value = found.content.map(|content| content.into_held().value);
        Ok(Some((Ok(Outcome::Value(value)), found.sequence)))
    }

    /// Counts the use of a value. At the second use, makes it a resident, and returns it decoded.
    #[inline]
    pub(super) fn offer(self, sighting: &Sighting<'_>, content: impl FnOnce() -> Content) -> Option<Content> {
        let is_short_string = sighting.kind == Kind::String && sighting.value_bytes <= MAX_UNRESIDENT_BYTES;
        if is_short_string || !self.nodes.residents.permits(sighting.value_bytes) || !self.is_read_again(sighting) {
            return None;
        }
        content().decoded().inspect(|decoded| self.add(sighting, decoded.clone()))
    }

    /// Drops every resident.
    pub(super) fn drop_residents(self) {
        self.reader.index.for_each_shard(|shard| shard.residents.drop_all(&self.nodes.residents));
    }

    fn is_read_again(self, Sighting { hash, value_bytes, .. }: &Sighting<'_>) -> bool {
        self.reader.index.lock(*hash).residents.is_read_again(hash.bits, *value_bytes > 0)
    }

    fn add(self, &Sighting { key, hash, writes, sequence, .. }: &Sighting<'_>, content: Content) {
        if content.expires_at == Some(FLUSHED_AT) {
            return;
        }
        let resident = Resident::new(key, content, sequence);
        self.reader.index.lock(hash).residents.add(hash.bits, resident, writes, &self.nodes.residents);
        self.make_room();
    }

    /// While the budget is short, each new resident makes one shard of each space drop its idle ones.
    fn make_room(self) {
        let (index, budget) = (&self.reader.index, &self.nodes.residents);
        if let Some(turn) = budget.next_turn() {
            for space in index.spaces() {
                index.lock_shard(space * SHARDS + turn % SHARDS).residents.drop_idle(budget);
            }
        }
        self.nodes.make_room();
    }
}
