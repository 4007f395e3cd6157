//! Defines what servers, clients and the operator know about the shards of a store: the slot of a key, the map that
//! names the owner of each slot, and the status that a server reports.
//!
//! Invariant: a map is only a hint. A shard serves a key only while its own log says that it owns the key's slot.

mod map;
mod moved;
mod slot;
mod slots;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use map::{Map, Move, Shard};
pub use moved::{Moved, NO_OWNER};
pub use slot::{SLOTS, slot_of};
pub use slots::Slots;

/// The highest number of shards of a store.
pub const MAX_SHARDS: u32 = 32;

/// What a server reports about shards, in `/status` and in `info`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Status {
    /// The number of this server's shard.
    pub number: u32,
    /// The number of shards that should own slots.
    pub count: u32,
    /// The slots that this shard serves.
    pub slots: Slots,
    /// The part of this shard in a move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<MoveStep>,
    /// On the leader of a shard that gives slots away: the records that it has copied in this move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copied_records: Option<u64>,
    /// `None` until shard 0 has reached a second shard. Until then, shard 0 has all keys, and the others serve nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub map: Option<Map>,
    /// Why the store does not reach its number of shards, or why slots have no owner. Before there is a map, only the
    /// leader of shard 0 reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The number of requests whose keys were in several slots, by the name of their command.
    pub cross_slot_requests: BTreeMap<String, u64>,
}

/// How far the part of a shard in a move has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MoveStep {
    /// The source copies its keys.
    Copying,
    /// The source has stopped serving the slots.
    Released,
    /// The target stores the keys.
    Importing,
    /// The shard removes what the move has left.
    #[serde(other)]
    Purging,
}

/// The host and the port of `HOST:PORT`. Cluster clients get an IPv6 address without its brackets.
#[must_use]
pub fn split_address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_name = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let host = bracketed.filter(|host| host.parse::<std::net::Ipv6Addr>().is_ok()).or(is_name.then_some(host))?;
    Some((host.to_owned(), port.parse().ok().filter(|port| *port != 0)?))
}
