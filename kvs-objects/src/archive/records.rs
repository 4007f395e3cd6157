//! Defines the objects `BEGIN`, `END` and `OUTCOME`, which link the timelines of a shard.

use kvs_protocol::hand_over::{HandOver, Successor};
use serde::{Deserialize, Serialize};

use super::layout::{ObjectName, TimelineId};

/// What a timeline continues. It is written before all other objects of the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Begin {
    /// One more than that of the timeline before it, so that the order depends on no clock.
    pub generation: u64,
    /// The time of the leader's wall clock.
    pub at: u64,
    /// Where the data comes from.
    pub start: Start,
    /// The timeline whose data this one continues, and the last entry of that data.
    pub parent: Option<(TimelineId, u64)>,
    /// The timeline whose data a user has replaced by this one's.
    pub replaced: Option<TimelineId>,
    /// The `namespace/name` of the whole store.
    pub store: Option<String>,
    /// The id of the shard's data.
    pub store_id: Option<String>,
    /// The number of keys at the time `at`.
    pub keys: u64,
    /// Another archiver may take over after this time without an upload, in milliseconds.
    pub silence_ms: u64,
}

/// How a store came to the data with which a timeline begins. Only a restore is a user's choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Start {
    /// From an archive or a backup, or by `recover`.
    Restored,
    /// It had no data.
    Empty,
    /// Its log lacks entries that the archive has of the same group.
    OlderDisk,
    /// It had lost the path to another store.
    Returned,
    /// It ran while another store wrote the path.
    Beside,
    /// It had data of an unknown origin.
    #[serde(other)]
    Unknown,
}

impl Start {
    /// What happened, as a clause.
    #[must_use]
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Restored => "the store was restored",
            Self::Empty => "the store started empty",
            Self::OlderDisk => "the store started from an older copy of its disk",
            Self::Returned => "a former store took the path back",
            Self::Beside => "a second store took over the path",
            Self::Unknown => "the store started with data of an unknown origin",
        }
    }
}

/// Tells the archiver of a timeline that it has lost the path. It is never replaced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The last entry of the timeline.
    pub index: u64,
    /// The timeline that has taken over.
    pub successor: Option<TimelineId>,
    /// The standby to which a user has handed the store over. Entries after `index` then don't count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Successor>,
    /// With `to`, the time of the object that ends with `index`.
    #[serde(default)]
    pub at: u64,
    /// With `to`, whether the timeline includes the seal of its store, and so all writes. A forced hand-over may not.
    #[serde(default, rename = "sealed", skip_serializing_if = "std::ops::Not::not")]
    pub is_sealed: bool,
    /// With `to`, the earlier timeline whose data the standby continues, because this one has started with other data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former: Option<TimelineId>,
}

impl End {
    /// Hands a store over after a run of its log.
    #[must_use]
    pub const fn after(run: ObjectName, to: Successor) -> Self {
        Self { index: run.last, successor: None, to: Some(to), at: run.at, is_sealed: false, former: None }
    }

    /// `None` if the timeline has only lost its path.
    #[must_use]
    pub fn hand_over(&self) -> Option<HandOver> {
        self.to.map(|to| HandOver { to, index: self.index })
    }
}

/// Which store may serve after a hand-over. It is never replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    /// The standby.
    Taken,
    /// The sealed store, after a restore.
    Cancelled,
}
