//! Defines the types with which openraft is configured, and the payload of log entries.

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex};

use kvs_engine::{Operation, Outcome};
use openraft::raft::responder::Responder;
use openraft::{BasicNode, EntryPayload, OptionalSend, RaftTypeConfig};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::lock::Lock as _;
use crate::platform::Runtime;

/// The type configuration of openraft.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Types;

impl RaftTypeConfig for Types {
    type D = Proposal;
    type R = Results;
    type NodeId = u64;
    type Node = BasicNode;
    type Term = u64;
    // A term has one leader, so an entry needs only its term and its index.
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Payload = EntryPayload<Proposal, u64, BasicNode>;
    type Entry = openraft::Entry<openraft::alias::CommittedLeaderIdOf<Self>, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = Callback<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

pub(crate) type LogId = openraft::alias::LogIdOf<Types>;
pub(crate) type Vote = openraft::alias::VoteOf<Types>;
pub(crate) type Entry = openraft::alias::EntryOf<Types>;
pub(crate) type Membership = openraft::Membership<u64, BasicNode>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<Types>;
pub(crate) type Metrics = openraft::alias::WatchReceiverOf<Types, openraft::RaftMetrics<Types>>;

/// The term and the index of a log entry. Of two logs, the one whose last entry has the higher id is newer.
pub(crate) type EntryId = (u64, u64);

pub(crate) fn entry_id(id: LogId) -> EntryId {
    (**id.committed_leader_id(), id.index())
}

/// Client operations, as the JSON text of a [`Batch`]. The leader encodes the batch once, and all members store that
/// text in their logs.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Proposal {
    text: Arc<RawValue>,
    /// The result of [`check`](Self::check), until the entry is applied.
    #[serde(skip)]
    decoded: Arc<Mutex<Option<Batch<Operation>>>>,
}

/// Operations that are applied together.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Batch<O> {
    /// The leader's time in milliseconds since 1970. All members use this time for expiry.
    pub(crate) at: u64,
    /// The maximum value size in the leader's configuration, in bytes.
    pub(crate) max_value_bytes: usize,
    pub(crate) operations: Vec<O>,
}

impl Proposal {
    pub(crate) fn new(batch: &Batch<&RawValue>) -> Self {
        let text = to_raw_value(batch).expect("numbers and JSON texts can be written as JSON").into();
        Self { text, decoded: Arc::default() }
    }

    /// # Errors
    /// `InvalidData` if the entry can't be decoded, for example because a newer server version wrote it.
    pub(crate) fn batch(&self) -> io::Result<Batch<Operation>> {
        let decoded = self.decoded.locked().take();
        Ok(decoded.map_or_else(|| serde_json::from_str(self.text.get()), Ok)?)
    }

    /// Decodes the batch in advance.
    ///
    /// # Errors
    /// As [`batch`](Self::batch).
    pub(crate) fn check(&self) -> io::Result<()> {
        self.batch().map(|batch| *self.decoded.locked() = Some(batch))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.text.get().len()
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.bytes())
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// The size of the operations in an entry, in bytes.
pub(crate) fn proposed_bytes(entry: &Entry) -> usize {
    if let EntryPayload::Normal(proposal) = &entry.payload { proposal.bytes() } else { 0 }
}

/// The results of a batch, for the member that proposed it. The results are never serialized.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Results {
    #[serde(skip)]
    pub(crate) of_operations: Vec<kvs_engine::Result<Outcome>>,
}

/// Receives the result of a proposal.
pub(crate) struct Callback<T>(pub(crate) Box<dyn FnOnce(T) + Send>);

impl<T: OptionalSend + 'static> Responder<Types, T> for Callback<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}
