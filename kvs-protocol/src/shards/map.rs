//! Defines `Map`, which names the owner of each slot. The leader of shard 0 builds it, and every shard keeps a copy.

use serde::{Deserialize, Serialize};

use super::slot::SLOTS;
use super::slots::Slots;

/// The shards of a store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Map {
    /// Grows whenever slots get another owner. Of two maps, the one with the higher epoch is newer.
    pub epoch: u64,
    /// The number of shards that should own slots. Shards with this or a higher number give theirs away.
    pub count: u32,
    /// The shards, in the order of their numbers, from 0 on and without a gap.
    pub shards: Vec<Shard>,
    /// The move that is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving: Option<Move>,
    /// Whether each shard has its share of the slots, and no shard has a part of a move left to do.
    pub is_settled: bool,
    /// The slots whose shard does not respond, or has lost them.
    #[serde(default, skip_serializing_if = "Slots::is_empty")]
    pub without_owner: Slots,
    /// Why the store does not reach its number of shards, or why slots have no owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// One group of members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Shard {
    /// The number of the shard.
    pub number: u32,
    /// The `HOST:PORT` for its clients.
    pub address: String,
    /// The addresses at which the other shards reach its members.
    pub members: Vec<String>,
    /// The slots that it owns.
    pub slots: Slots,
}

/// Slots that one shard gives to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Move {
    /// The epoch of the map after the move.
    pub epoch: u64,
    /// The number of the shard that gives the slots.
    pub source: u32,
    /// The number of the shard that receives them.
    pub target: u32,
    /// The slots.
    pub slots: Slots,
}

impl Map {
    /// The shard with this number.
    #[must_use]
    pub fn shard(&self, number: u32) -> Option<&Shard> {
        self.shards.get(number as usize)
    }

    /// The shard that owns a slot.
    #[must_use]
    pub fn owner(&self, slot: u16) -> Option<&Shard> {
        self.shards.iter().find(|shard| shard.slots.contains(slot))
    }

    /// The shards that own a slot, and so may have keys.
    pub fn owners(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().filter(|shard| !shard.slots.is_empty())
    }

    /// How many slots the shard with this number should own.
    #[must_use]
    pub fn share(&self, number: u32) -> u32 {
        let (slots, count) = (u32::from(SLOTS), self.count.max(1));
        if number < count { slots / count + u32::from(number < slots % count) } else { 0 }
    }

    /// How many slots still need another owner.
    #[must_use]
    pub fn slots_to_move(&self) -> u32 {
        self.shards.iter().map(|shard| shard.slots.len().saturating_sub(self.share(shard.number))).sum()
    }

    /// Gives slots to the shard with this number, and takes them from all others.
    pub fn assign(&mut self, slots: &Slots, number: u32) {
        for shard in &mut self.shards {
            shard.slots = if shard.number == number { shard.slots.with(slots) } else { shard.slots.without(slots) };
        }
    }
}
