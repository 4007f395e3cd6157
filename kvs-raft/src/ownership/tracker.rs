//! Defines `Tracker`, which collects the moving keys, pages and trash records that change during a copy.
//!
//! Invariant: each change of a page of a live collection changes its head in the same entry. So the tracker knows the id
//! of a collection from its first change on, even before the scan has found its head.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use kvs_engine::Change;
use kvs_engine::database::is_internal;
use kvs_engine::moving::{id_in_head, id_in_key};
use kvs_protocol::shards::Slots;

use super::fence::slot_of_stored;
use crate::base::keys::RESERVED_PREFIX;
use crate::base::lock::Lock as _;

/// The memory of a changed key besides its bytes.
const OVERHEAD_BYTES: usize = 48;

pub(crate) struct Tracker {
    slots: Slots,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The ids of the moving collections, each with whether the target has got its mark.
    ids: BTreeMap<u128, bool>,
    changed: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl Tracker {
    pub(crate) fn new(slots: Slots) -> Self {
        Self { slots, state: Mutex::default() }
    }

    /// Whether a stored key belongs to the copy.
    pub(crate) fn is_moving(&self, key: &[u8]) -> bool {
        match is_internal(key) {
            true => id_in_key(key).is_some_and(|id| self.state.locked().ids.contains_key(&id)),
            false => !key.starts_with(RESERVED_PREFIX) && self.slots.contains(slot_of_stored(key)),
        }
    }

    /// Adds the changes of an entry that the store has.
    pub(super) fn add(&self, changes: &[Change]) {
        for (key, held) in changes {
            if let Some(id) = held.as_ref().and_then(id_in_head).filter(|_| self.is_moving(key)) {
                self.state.locked().ids.entry(id).or_default();
            }
        }
        for (key, _) in changes.iter().filter(|(key, _)| self.is_moving(key)) {
            let mut state = self.state.locked();
            if state.changed.insert(key.clone()) {
                state.bytes += key.len() + OVERHEAD_BYTES;
            }
        }
    }

    /// Adds the id of a moving collection. Returns `true` only the first time, when the target needs its mark.
    pub(crate) fn mark(&self, id: u128) -> bool {
        self.state.locked().ids.insert(id, true) != Some(true)
    }

    /// The memory of the changed keys, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.state.locked().bytes
    }

    /// The keys that have changed since the last call.
    pub(crate) fn take(&self) -> BTreeSet<Vec<u8>> {
        let mut state = self.state.locked();
        state.bytes = 0;
        std::mem::take(&mut state.changed)
    }
}
