//! Defines `Hello`, in which a member reports its state. Members request it at the start of each connection, and
//! several times a second as a *probe*.
//!
//! Invariant: a member ignores the fields of a `Hello` that it does not know, and every field of level 2 or higher is
//! optional. So a member can read the level of any other one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::group_id::GroupId;
use crate::base::level::FIRST_LEVEL;
use crate::storage::types::EntryId;
use kvs_engine::text::Key;
use kvs_protocol::link::Subscriptions;

/// The events that the clients of a member want.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Interests {
    #[serde(flatten)]
    pub(crate) subscriptions: Subscriptions,
    /// The prefixes of the running watches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) watched: Vec<Key>,
}

/// The state that a member reports.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Hello {
    pub(crate) node: u64,
    /// Whether the member belongs to a group.
    pub(crate) has_group: bool,
    /// The id of the member's group; `None` until the member has the data of the group.
    pub(crate) group: Option<GroupId>,
    /// Whether the member's store has keys, or the member has left a group with `recover`.
    pub(crate) has_data: bool,
    /// See [`Group::reset_steps`](crate::Group::reset_steps). Only a member without a group sends them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) reset_steps: Vec<String>,
    /// Whether the member's disk has space for writes.
    pub(crate) has_space: bool,
    /// The list of members in the member's configuration.
    pub(crate) members: Vec<String>,
    /// The node ids of the voters if the member is the leader; otherwise empty.
    #[serde(rename = "leads")]
    pub(crate) voters: Vec<u64>,
    /// The node ids of the learners.
    pub(crate) learners: Vec<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) level: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_entry: Option<EntryId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lead: Option<Lead>,
    /// How long the member has run rounds since it started, in milliseconds. Forwarded requests wait meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rounds_ms: Option<u64>,
    /// Only for a forwarder that has asked for receipts: the one term in which its requests can reach the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) receipts_term: Option<u64>,
    /// The keyspace notifications that the member's clients want; `None` if they want none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) subscriptions: Option<Interests>,
    /// Whether the member has found damage in its data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_damaged: bool,
    /// Whether files of the member are missing, so that its next start will lack what it acknowledges.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_files: bool,
    /// The node ids of the damaged members after whose report this member has verified its whole store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) scrubbed_for: Vec<u64>,
    /// Whether the member's clients must authenticate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checks_clients: Option<bool>,
    /// The address at which clients reach the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) client_address: Option<String>,
    /// The size of the member's volume, if it has a cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) volume_bytes: Option<u64>,
}

impl Hello {
    pub(crate) fn level(&self) -> u32 {
        self.level.unwrap_or(FIRST_LEVEL)
    }
}

/// The clocks of a member, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Time {
    /// The clock of the machine.
    pub(crate) machine: u64,
    /// The clock by which keys expire.
    pub(crate) store: u64,
    /// The [lead](kvs_engine::Clock::lead_ms) of the store's clock.
    pub(crate) lead_ms: u64,
}

/// The state of a leader. The leader sends it in its `Hello`, and with each request for the `Hello` of another member.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Lead {
    pub(crate) term: u64,
    /// Whether a majority responds to the leader.
    pub(crate) has_majority: bool,
    /// The last committed entry.
    pub(crate) committed: Option<EntryId>,
    /// The last entry that each member has reported as durable, by node id.
    pub(crate) acknowledged: BTreeMap<u64, EntryId>,
}

impl Lead {
    /// Whether a member, whose log now ends with `last_entry`, has lost entries that it had reported as durable.
    /// `term` is the term of that member, because a newer leader may have removed entries from its log.
    pub(crate) fn shows_loss(&self, node: u64, term: u64, last_entry: Option<EntryId>) -> bool {
        self.term >= term && self.acknowledged.get(&node).copied() > last_entry
    }

    /// Whether a member has all committed entries.
    pub(crate) fn is_complete_on(&self, node: u64) -> bool {
        self.acknowledged.get(&node).copied() >= self.committed
    }
}
