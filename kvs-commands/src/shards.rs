//! `Shards` holds what a server with the setting `shards.count` tells cluster clients, and counts the requests whose
//! keys are in several slots. A store with one shard runs these requests, and one with more shards could not.
//!
//! Invariant: a server without that setting has no `Shards`, and computes no slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_protocol::shards::slot_of;

/// The name under which a script counts that accesses a key outside of the slot of its declared keys.
const UNDECLARED_KEYS: &str = "script with undeclared keys";

/// The store as cluster clients see it: one primary that has all slots. All members report the same.
#[derive(Debug)]
pub struct Shards {
    /// 40 hex digits.
    pub(crate) node_id: String,
    /// The host and port that clients connect to; `None` is the address at which each client has arrived.
    pub(crate) address: Option<(String, u16)>,
    /// The number of requests across slots, by the name of their command.
    cross_slot: Mutex<BTreeMap<&'static str, u64>>,
}

impl Shards {
    /// The only shard of the store with this name.
    #[must_use]
    pub fn new(store: &str, address: Option<(String, u16)>) -> Self {
        let node_id = sha1_smol::Sha1::from(format!("shard 0 of {store}")).hexdigest();
        Self { node_id, address, cross_slot: Mutex::default() }
    }

    /// The number of requests that several shards would have refused, by the name of their command.
    #[must_use]
    pub fn cross_slot_requests(&self) -> BTreeMap<&'static str, u64> {
        self.lock().clone()
    }

    /// Counts a request if its keys are in several slots.
    pub(crate) fn observe<'a>(&self, command: &'static str, keys: impl IntoIterator<Item = &'a [u8]>) {
        let mut slots = keys.into_iter().map(slot_of);
        if slots.next().is_some_and(|first| slots.any(|slot| slot != first)) {
            self.count(command);
        }
    }

    /// Counts a script that has accessed other slots than those of its declared keys.
    pub(crate) fn observe_script(&self, declared: &[&[u8]], accessed: &BTreeSet<u16>) {
        if !accessed.is_subset(&declared.iter().copied().map(slot_of).collect()) {
            self.count(UNDECLARED_KEYS);
        }
    }

    fn count(&self, command: &'static str) {
        *self.lock().entry(command).or_default() += 1;
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        self.cross_slot.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
