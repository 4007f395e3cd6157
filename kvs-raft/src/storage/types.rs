//! Defines the types with which openraft is configured.

use kvs_engine::Outcome;
use openraft::raft::responder::Responder;
use openraft::{BasicNode, EntryPayload, OptionalSend, RaftTypeConfig};
use serde::{Deserialize, Serialize};

use crate::base::platform::Runtime;
use crate::storage::proposal::Proposal;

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
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, BasicNode>;
    type Payload = EntryPayload<Proposal, Membership>;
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
