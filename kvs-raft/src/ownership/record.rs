//! Defines `Record`, in which a shard's own log says which slots it owns, and how far its move has come.

use kvs_engine::moving::SHARD_KEY;
use kvs_engine::{Change, Error, Held, KvStore, Result};
use kvs_protocol::shards::{Map, Move, MoveStep, Slots};
use serde::{Deserialize, Serialize};

use crate::base::group_id::GroupId;

/// The value of [`SHARD_KEY`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Record {
    /// A random number that all shards of the store share.
    pub(crate) store: u64,
    pub(crate) number: u32,
    /// The group that may serve the slots.
    pub(crate) group: GroupId,
    pub(crate) slots: Slots,
    /// The epoch of the last move that has brought slots.
    pub(crate) accepted: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) step: Option<Step>,
    /// The moves that this shard has aborted since it last gave slots away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) aborts: Option<Aborts>,
    pub(crate) map: Map,
}

/// The record that the store has.
pub(crate) struct Applied {
    pub(crate) record: Record,
    /// Whether this group has written the record. After a restore or `recover`, it may name slots that have moved on.
    pub(crate) is_confirmed: bool,
}

/// The part of a shard in a move. `id` is a random number for each attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(crate) enum Step {
    /// The source copies its keys. Only the leader of `term` knows which of them have changed since.
    Copying { id: u64, plan: Move, term: u64 },
    /// The source has stopped serving the slots, after this many batches. This entry decides the move.
    Released { id: u64, plan: Move, batches: u64 },
    /// The target has this many batches. `is_complete` says that the source has paused for the last one.
    Importing { id: u64, plan: Move, batches: u64, is_complete: bool },
    /// The target owns the marked collections, and removes their marks.
    Unmarking { purges_next: bool },
    /// The shard removes the keys of other shards, and the marked collections.
    Purging,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Aborts {
    pub(crate) count: u32,
    /// The cause of the last one; `None` for a change of the leader.
    pub(crate) cause: Option<String>,
}

impl Record {
    /// The record of a shard that has no part in a move yet.
    pub(crate) fn new(store: u64, number: u32, group: GroupId, slots: Slots, map: Map) -> Self {
        Self { store, number, group, slots, accepted: 0, step: None, aborts: None, map }
    }

    /// The record of a shard that has lost its data, and serves its slots again. Slots that were on their way to it
    /// return to their source, which still has the keys.
    pub(crate) fn without_keys(store: u64, number: u32, group: GroupId, map: Map) -> Self {
        let granted = map.shard(number).map(|shard| shard.slots.clone()).unwrap_or_default();
        let arriving = map.moving.as_ref().filter(|plan| plan.target == number).map(|plan| plan.slots.clone());
        Self::new(store, number, group, granted.without(&arriving.unwrap_or_default()), map)
    }

    pub(crate) fn read(store: &KvStore) -> Result<Option<Self>> {
        let record = store.read(SHARD_KEY, true)?.map(|held| serde_json::from_slice(&held.value));
        record.transpose().map_err(|error| Error::io("reading the record of the shard", std::io::Error::from(error)))
    }

    /// The change that stores the record.
    pub(crate) fn to_change(&self) -> Change {
        let text = serde_json::to_vec(self).expect("numbers and texts can be written as JSON");
        (SHARD_KEY.to_vec(), Some(Held::new(text, None)))
    }

    /// Gives slots to the shard `owner`, which may be this one, in the map of at least this epoch.
    pub(crate) fn assign(&mut self, slots: &Slots, owner: u32, epoch: u64) {
        self.slots = if owner == self.number { self.slots.with(slots) } else { self.slots.without(slots) };
        self.map.assign(slots, owner);
        self.map.epoch = self.map.epoch.max(epoch);
    }

    /// Takes over the slots of a complete import.
    pub(crate) fn accept(&mut self, plan: &Move) {
        self.assign(&plan.slots, self.number, plan.epoch);
        (self.accepted, self.step) = (plan.epoch, Some(Step::Unmarking { purges_next: false }));
    }

    /// Ends a move that has not happened. The target finds that out by itself.
    pub(crate) fn abort(&mut self, cause: Option<String>) {
        self.aborts = Some(Aborts { count: self.aborts.as_ref().map_or(0, |aborts| aborts.count) + 1, cause });
        self.step = None;
    }

    /// Makes a restored or recovered record that of `group`. It keeps the slots that `map` still gives it.
    pub(crate) fn confirm(&mut self, group: GroupId, map: &Map) {
        let granted = map.shard(self.number).map(|shard| shard.slots.clone()).unwrap_or_default();
        if let Some(Step::Importing { plan, is_complete: true, .. }) = self.step.clone()
            && plan.slots.without(&granted).is_empty()
        {
            self.accept(&plan);
        }
        let has_lost = !self.slots.without(&granted).is_empty();
        self.step = match self.step.take() {
            Some(Step::Unmarking { .. }) => Some(Step::Unmarking { purges_next: true }),
            released @ Some(Step::Released { .. }) => released,
            step => (step.is_some() || has_lost).then_some(Step::Purging),
        };
        (self.group, self.slots) = (group, self.slots.within(&granted));
    }
}

impl Step {
    /// See [`Status::step`](kvs_protocol::shards::Status::step).
    pub(super) fn outline(&self) -> MoveStep {
        match self {
            Self::Copying { .. } => MoveStep::Copying,
            Self::Released { .. } => MoveStep::Released,
            Self::Importing { .. } => MoveStep::Importing,
            Self::Unmarking { .. } | Self::Purging => MoveStep::Purging,
        }
    }

    /// The id and the plan of the move in which this shard is the source.
    pub(crate) fn outgoing(&self) -> Option<(u64, &Move)> {
        match self {
            Self::Copying { id, plan, .. } | Self::Released { id, plan, .. } => Some((*id, plan)),
            _ => None,
        }
    }
}
