//! `Shards` holds what a server with the settings `shards.*` tells cluster clients, and keeps each request in one slot.
//! A store with one shard only counts the requests across slots. The engine decides whether this shard owns a key.
//!
//! Invariant: a server without these settings has no `Shards`, and computes no slot.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_engine::Error;
use kvs_protocol::shards::{MoveStep, Moved, NO_OWNER, SLOTS, Slots, Status, slot_of};

use crate::value::{Failure, Result};

/// The name under which a script counts that accesses a key outside of the slot of its declared keys.
const UNDECLARED_KEYS: &str = "script with undeclared keys";

/// The store as cluster clients see it: one primary for each shard. All members of a shard report the same.
#[derive(Debug)]
pub struct Shards {
    store: String,
    /// The host and port for clients while there is no map; `None` is the address at which each client has arrived.
    pub(crate) address: Option<(String, u16)>,
    status: Mutex<Arc<Status>>,
    is_split: AtomicBool,
    /// The number of requests across slots, by the name of their command.
    cross_slot: Mutex<BTreeMap<&'static str, u64>>,
}

impl Shards {
    /// The only shard of the store with this name.
    #[must_use]
    pub fn new(store: &str, address: Option<(String, u16)>) -> Self {
        let status = Mutex::new(Arc::new(Status { count: 1, slots: Slots::all(), ..Status::default() }));
        Self { store: store.to_owned(), address, status, is_split: false.into(), cross_slot: Mutex::default() }
    }

    /// Takes note of the state that this member has applied.
    pub fn update(&self, status: Status) {
        let has_all = status.slots.len() == u32::from(SLOTS) && status.step.is_none();
        self.is_split.store(status.number > 0 || status.count > 1 || !has_all, Ordering::Relaxed);
        *lock(&self.status) = Arc::new(status);
    }

    /// What this server reports about its shard.
    #[must_use]
    pub fn status(&self) -> Status {
        let counts = self.cross_slot_requests().into_iter().map(|(command, count)| (command.to_owned(), count));
        Status { cross_slot_requests: counts.collect(), ..Status::clone(&self.current()) }
    }

    /// Whether the store has or is getting several shards, so that this server is not the whole store.
    #[inline]
    #[must_use]
    pub fn is_split(&self) -> bool {
        self.is_split.load(Ordering::Relaxed)
    }

    /// Whether slots move, or are about to. Keys may then be on two shards, or change their shard during a request.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        let status = self.current();
        let is_planned =
            |map: &kvs_protocol::shards::Map| map.moving.is_some() || !map.is_settled && map.problem.is_none();
        status.step.is_some() || status.map.as_ref().is_some_and(is_planned)
    }

    /// The number of requests across slots, by the name of their command.
    #[must_use]
    pub(crate) fn cross_slot_requests(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.cross_slot).clone()
    }

    pub(crate) fn current(&self) -> Arc<Status> {
        Arc::clone(&lock(&self.status))
    }

    /// The node id of a shard, in 40 hex digits. The stores of the further shards of `orders` are named `orders-sN`.
    pub(crate) fn node_id(&self, number: u32) -> String {
        let suffix = format!("-s{}", self.current().number);
        let store = self.store.strip_suffix(&suffix).filter(|_| suffix != "-s0").unwrap_or(&self.store);
        sha1_smol::Sha1::from(format!("shard {number} of {store}")).hexdigest()
    }

    /// Counts a request if its keys are in several slots, and refuses it in a split store.
    pub(crate) fn check<'a>(&self, command: &'static str, keys: impl IntoIterator<Item = &'a [u8]>) -> Result<()> {
        let mut slots = keys.into_iter().map(slot_of);
        if slots.next().is_none_or(|first| slots.all(|slot| slot == first)) {
            return Ok(());
        }
        self.refuse(command, || Error::CrossSlot.to_string())
    }

    /// Like [`check`](Self::check), for a script that accesses a slot in which it has declared no key.
    pub(crate) fn refuse_undeclared(&self) -> Result<()> {
        self.refuse(UNDECLARED_KEYS, || {
            "ERR Script attempted to access keys that do not hash to the same slot as its declared keys".to_owned()
        })
    }

    /// Refuses a shard channel or a key of another shard, as far as this member knows. A target admits all, because its
    /// slots may be on their way.
    pub(crate) fn check_owner(&self, name: &[u8]) -> kvs_engine::Result<()> {
        let (status, slot) = (self.current(), slot_of(name));
        if status.slots.contains(slot) || status.step == Some(MoveStep::Importing) {
            return Ok(());
        }
        let owner = status.map.as_ref().and_then(|map| map.owner(slot)).filter(|it| it.number != status.number);
        Err(match owner {
            Some(owner) => Error::Moved { slot, address: Moved::to(slot, owner).address },
            None => Error::ClusterDown { reason: NO_OWNER.into() },
        })
    }

    /// Redirects a command of a transaction when it is queued. Some clients would repeat only a redirected `EXEC`.
    pub(crate) fn check_queued(&self, key: Option<&[u8]>) -> Result<()> {
        match key.map(|key| self.check_owner(key)) {
            Some(Err(error @ Error::Moved { .. })) => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn refuse(&self, command: &'static str, text: impl FnOnce() -> String) -> Result<()> {
        *lock(&self.cross_slot).entry(command).or_default() += 1;
        if self.is_split() { Err(Failure::new(text())) } else { Ok(()) }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
