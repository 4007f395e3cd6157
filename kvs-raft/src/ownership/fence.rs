//! Defines `Fence`, which refuses the keys that this shard does not own. Its errors have the texts of Redis Cluster.

use std::sync::Arc;

use kvs_engine::database::{is_internal, split};
use kvs_engine::{Admission, Error, Kind, Result};
use kvs_protocol::hand_over::Successor;
use kvs_protocol::shards::{Moved, NO_OWNER, slot_of};

use super::record::{Applied, Record, Step};

/// Why a group serves no key.
#[derive(Clone, Copy)]
pub(crate) enum Closure {
    /// The shard is new.
    NoRecord,
    /// The shard's record may be outdated.
    Unconfirmed,
    /// The server has the wrong data directory.
    OtherNumber,
    /// The store was handed over.
    Sealed(Successor),
}

impl Closure {
    /// The cause, for users.
    pub(super) fn reason(self) -> String {
        match self {
            Self::NoRecord => "this shard has no slots until shard 0 has reached all shards".to_owned(),
            Self::Unconfirmed => {
                "this shard was restored or recovered, and serves nothing until shard 0 has reached all shards"
                    .to_owned()
            }
            Self::OtherNumber => "the data of this server belongs to another shard than shards.number".to_owned(),
            Self::Sealed(to) => format!("this store was handed over to {to}; connect to that store"),
        }
    }

    #[cold]
    fn error(self) -> Error {
        match self {
            Self::Sealed(_) => Error::ReadOnly { reason: self.reason() },
            _ => Error::ClusterDown { reason: self.reason().into() },
        }
    }
}

/// The keys that a member may serve at one moment.
pub(crate) enum Fence {
    /// The group is the whole store.
    Open,
    /// The group serves no key, for this reason.
    Closed(Closure),
    Slots(Arc<Applied>),
}

/// The slot of a stored key of a client.
pub(crate) fn slot_of_stored(key: &[u8]) -> u16 {
    slot_of(split(key).1)
}

impl Fence {
    /// Whether this shard serves a stored key. A page is reached only through its head, so it always passes.
    #[inline]
    pub(crate) fn admits(&self, key: &[u8]) -> bool {
        match self {
            Self::Open => true,
            Self::Closed(_) => false,
            Self::Slots(applied) => is_internal(key) || applied.record.slots.contains(slot_of_stored(key)),
        }
    }

    /// Refuses a key that this shard does not serve.
    #[inline]
    pub(crate) fn check(&self, key: &[u8]) -> Result<()> {
        match self {
            Self::Slots(applied) if !self.admits(key) => Err(refusal(&applied.record, slot_of_stored(key))),
            _ => self.check_open(),
        }
    }

    /// Refuses everything if this shard serves nothing.
    #[inline]
    pub(crate) fn check_open(&self) -> Result<()> {
        if let Self::Closed(closure) = self { Err(closure.error()) } else { Ok(()) }
    }

    /// Checks the keys that a request has changed.
    pub(crate) fn check_changes(&self, request: &Admission<'_>) -> Result<()> {
        request.keys().try_for_each(|(key, _)| self.check(key))?;
        let Self::Slots(applied) = self else { return Ok(()) };
        let Some(Step::Copying { plan, .. }) = &applied.record.step else { return Ok(()) };
        // A rename must not carry pages into or out of a copy. A member that lags may not have refused it yet.
        let has = |moves| request.keys().any(|(key, _)| plan.slots.contains(slot_of_stored(key)) == moves);
        let stores_collection = request.keys().any(|(_, kind)| kind.is_some_and(|kind| kind != Kind::String));
        if stores_collection && has(true) && has(false) { Err(Error::CrossSlot) } else { Ok(()) }
    }

    /// Whether no record was applied between two fences.
    pub(crate) fn is_same(&self, later: &Self) -> bool {
        match (self, later) {
            (Self::Slots(one), Self::Slots(other)) => Arc::ptr_eq(one, other),
            (Self::Open, Self::Open) => true,
            _ => false,
        }
    }
}

fn refusal(record: &Record, slot: u16) -> Error {
    if matches!(&record.step, Some(Step::Importing { plan, is_complete: true, .. }) if plan.slots.contains(slot)) {
        return Error::SlotArriving;
    }
    match record.map.owner(slot).filter(|owner| owner.number != record.number) {
        Some(owner) => Error::Moved { slot, address: Moved::to(slot, owner).address },
        None => Error::ClusterDown { reason: NO_OWNER.into() },
    }
}
