//! Defines `NodeCache`, which keeps the journals and the parsed nodes of large collections between rounds.
//! It shares its memory with the residents of the store, which may take half of it.
//!
//! Invariants:
//! * the cache is never dirty. The store has everything, so any node or collection may be dropped at any time;
//! * a collection is valid only for its [`Version`]. So failovers, moves and discarded rounds need no invalidation;
//! * the list of collections is locked before a collection.

mod cached;
mod resident_budget;

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use kvs_memory::caps;

use self::cached::Totals;
pub(crate) use self::cached::{Cached, ChangedNodes, Step, Version};
pub(crate) use self::resident_budget::ResidentBudget;
use crate::pages::journal::Journal;
use crate::system::sync::Lock as _;

/// A collection gives up the excess and this part of the cache at once.
const SHED_PARTS: usize = 32;
/// The journal of a collection is retired after this time without a change.
const IDLE_MS: u64 = 10_000;

/// A collection that drafts share. Nothing is read from the store under its lock.
pub(crate) type Shared = Arc<Mutex<Cached>>;

/// Reads the records of these keys from the disk side by side.
pub(crate) type ReadAhead = Box<dyn Fn(&[Vec<u8>]) + Send + Sync>;

pub(crate) struct NodeCache {
    collections: Mutex<Collections>,
    totals: Arc<Totals>,
    limit_bytes: usize,
    pub(crate) residents: ResidentBudget,
    pub(crate) read_ahead: ReadAhead,
}

#[derive(Default)]
struct Collections {
    by_id: BTreeMap<u128, Shared>,
    /// The id of the collection that has shed nodes last.
    hand: u128,
}

impl NodeCache {
    pub(crate) fn new(limit_bytes: usize, read_ahead: ReadAhead) -> Self {
        let residents = ResidentBudget::new(limit_bytes / 2);
        Self { collections: Mutex::default(), totals: Arc::default(), limit_bytes, residents, read_ahead }
    }

    /// The memory that the residents leave for nodes and journals.
    fn own_limit_bytes(&self) -> usize {
        caps::now(self.limit_bytes).saturating_sub(self.residents.used_bytes())
    }

    pub(crate) fn get(&self, id: u128) -> Option<Shared> {
        self.collections.locked().by_id.get(&id).cloned()
    }

    /// A collection without nodes. It takes the place of an earlier one with this id only if `replaces` is set.
    pub(crate) fn add(
        &self,
        id: u128,
        key: &[u8],
        revision: u64,
        journal: Journal,
        now: u64,
        replaces: bool,
    ) -> Shared {
        self.make_room();
        let shared = Arc::new(Mutex::new(Cached::new(key, revision, journal, now, Arc::clone(&self.totals))));
        let by_id = &mut self.collections.locked().by_id;
        if replaces || !by_id.contains_key(&id) {
            by_id.insert(id, Arc::clone(&shared));
        }
        shared
    }

    pub(crate) fn forget(&self, id: u128) {
        let forgotten = self.collections.locked().by_id.remove(&id);
        drop(forgotten);
    }

    /// The bytes that journals may still take. All of them together get half of what the residents leave.
    pub(crate) fn room_for_journals(&self) -> usize {
        (self.own_limit_bytes() / 2).saturating_sub(self.totals.journal_bytes.load(Relaxed))
    }

    /// Drops nodes that were not used lately, and then their collections. Returns whether the cache has room.
    pub(crate) fn make_room(&self) -> bool {
        let has_room = || self.totals.bytes() < self.own_limit_bytes();
        if has_room() {
            return true;
        }
        let Collections { by_id, hand } = &mut *self.collections.locked();
        // The first turn may only find that every node was used.
        for _ in 0..2 * by_id.len() {
            let next = by_id.range((Excluded(*hand), Unbounded)).next().or(by_id.first_key_value());
            let Some((&id, shared)) = next.filter(|_| !has_room()) else { break };
            let mut cached = shared.locked();
            cached.shed(self.totals.bytes().saturating_sub(self.own_limit_bytes()) + self.limit_bytes / SHED_PARTS);
            // A journal is slow to load, and goes by itself when it is idle.
            let may_go = cached.journal().bytes() == 0 || self.room_for_journals() == 0;
            let is_dropped = may_go && !cached.has_nodes() && Arc::strong_count(shared) == 1;
            drop(cached);
            if is_dropped {
                by_id.remove(&id);
            }
            *hand = id;
        }
        has_room()
    }

    /// The keys of the collections whose journal should be retired. A collection that has not changed since the last
    /// call is dropped instead: it has another key, another leader, a full disk or a damaged page.
    pub(crate) fn idle(&self, now: u64) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        if self.totals.journal_bytes.load(Relaxed) > 0 {
            self.collections.locked().by_id.retain(|_, shared| {
                let mut cached = shared.locked();
                let is_idle = cached.journal().bytes() > 0 && cached.pause_ms(now) >= IDLE_MS;
                !is_idle || cached.offer().map(|key| keys.push(key)).is_some()
            });
        }
        keys
    }

    pub(crate) fn node_and_journal_bytes(&self) -> (u64, u64) {
        (self.totals.other_bytes.load(Relaxed) as u64, self.totals.journal_bytes.load(Relaxed) as u64)
    }

    /// The memory in use, in bytes.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.totals.bytes()
    }
}
