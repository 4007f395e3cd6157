//! Defines `Overlay`, which holds the effects of the rounds that the leader has appended to its log, but has not applied
//! yet. The next round reads the overlay before the store, so it does not wait for a commit. When an entry is
//! applied, its contents replace the residents of their keys, so a hot key is not parsed again.
//!
//! Invariant: a round leaves the overlay only after the store has its effects. A request that times out changes nothing
//! here, because its entry may still be committed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_engine::{Content, Kind, Permit, WriteRules};
use kvs_memory::caps;

use crate::execution::collect::Changes;
use crate::requests::turns::LARGE_BYTES;

/// The leader begins no round while the overlay is at its cap, or has this many rounds, which limits the time of a read.
const MAX_ROUNDS: usize = 1024;
/// It also waits for this many keys, and for one entry of this size. Applying them takes much memory, which the next
/// request would count as free before, and as used meanwhile.
const MAX_KEYS: usize = 32 * 1024;
const LARGE_ENTRY_BYTES: usize = 8 * 1024 * 1024;

/// The unapplied rounds of one term, oldest first.
#[derive(Default)]
pub(crate) struct Overlay {
    term: u64,
    layers: VecDeque<Layer>,
    bytes: usize,
    keys: usize,
    has_collections: bool,
}

struct Layer {
    changes: Changes,
    bytes: usize,
    is_applied: Arc<AtomicBool>,
}

impl Overlay {
    /// Prepares for a round of `term`: drops the applied rounds, and all rounds of other terms.
    pub(crate) fn trim(&mut self, term: u64) {
        if self.term != term {
            *self = Self { term, ..Self::default() };
        }
        while let Some(layer) = self.layers.front().filter(|layer| layer.is_applied.load(Ordering::Acquire)) {
            self.bytes -= layer.bytes;
            self.keys -= layer.changes.all().len();
            self.layers.pop_front();
        }
    }

    /// Adds the effects of a round whose entry has `bytes` bytes. Set `is_applied` when the entry is applied.
    pub(crate) fn push(
        &mut self,
        rules: &WriteRules,
        permit: Permit,
        changes: Changes,
        bytes: usize,
        is_applied: Arc<AtomicBool>,
    ) {
        rules.commit_unstored(permit);
        if !changes.all().is_empty() || bytes >= LARGE_BYTES {
            self.keys += changes.all().len();
            self.bytes += bytes;
            self.has_collections |=
                changes.all().iter().flat_map(|(_, content)| content).any(|it| it.kind != Kind::String);
            self.layers.push_back(Layer { changes, bytes, is_applied });
        }
    }

    /// The newest change of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Option<Content>> {
        self.layers.iter().rev().find_map(|layer| layer.changes.get(key))
    }

    /// The keys that the rounds have changed.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.layers.iter().flat_map(|layer| layer.changes.keys())
    }

    /// The keys that the rounds have changed, each with whether it exists after the last round.
    pub(crate) fn existence(&self) -> BTreeMap<&[u8], bool> {
        let mut existence = BTreeMap::new();
        for layer in &self.layers {
            existence.extend(layer.changes.all().iter().map(|(key, content)| (&key[..], content.is_some())));
        }
        existence
    }

    /// Whether a round of this term has stored a collection.
    pub(crate) fn has_collections(&self) -> bool {
        self.has_collections
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.layers.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= caps::UNAPPLIED_ROUNDS.bytes()
            || self.layers.len() >= MAX_ROUNDS
            || self.keys >= MAX_KEYS
            || self.layers.back().is_some_and(|layer| layer.bytes >= LARGE_ENTRY_BYTES)
    }
}
