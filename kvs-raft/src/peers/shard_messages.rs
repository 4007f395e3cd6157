//! Defines the requests between shards. Only the leader of a shard answers them. Each request but `Publish` can be
//! repeated, or can arrive late, without harm.

use kvs_protocol::shards::{Map, Move};
use serde::{Deserialize, Serialize};

use crate::ownership::record::Record;
use crate::storage::proposal::{Message, Proposal};

/// A request, with the shard that it is meant for, because another server may have got that shard's IP address.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Envelope {
    /// See [`Record::store`]; 0 if the sender has no record yet.
    pub(crate) store: u64,
    pub(crate) shard: u32,
    /// The level of the sender; `None` if it is too old.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) level: Option<u32>,
    pub(crate) request: Ask,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Ask {
    Report,
    /// Shard 0 sends the map. It gives a new shard its record. With `confirms`, a restored shard may serve again.
    Adopt {
        map: Map,
        confirms: bool,
        /// Whether a user has said that the sender replaces a shard 0 at other addresses.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_consent: bool,
    },
    /// Shard 0 asks the source to begin a move.
    Begin(Move),
    /// The source asks the target to import.
    Import {
        id: u64,
        plan: Move,
    },
    /// The source sends a raw batch of keys. Their numbers count from 1.
    Batch {
        id: u64,
        number: u64,
        is_last: bool,
        keys: Proposal,
    },
    /// The source has released the slots, after this many batches.
    Accept {
        id: u64,
        epoch: u64,
        batches: u64,
    },
    /// Messages that were published in the sender's shard.
    Publish(Vec<Message>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Answer {
    Report(Report),
    Done,
    /// The leader has decided against the request. A repetition would not help.
    Rejected(String),
}

/// The state of a shard, which its majority has confirmed after the request arrived.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    pub(crate) record: Option<Box<Record>>,
    /// See [`Applied::is_confirmed`](crate::ownership::record::Applied::is_confirmed).
    pub(crate) is_confirmed: bool,
    /// Why a group without a record can't become a shard.
    pub(crate) obstacle: Option<String>,
    /// Whether a group without a record takes the slots that the map gives it, because a user has given up their keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_forfeited: bool,
    /// The level of the leader. A link begins with a report, so a later release can refuse this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) level: Option<u32>,
}
