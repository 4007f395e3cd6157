//! Defines the messages between members, and reads and writes them as lines of JSON over TCP. Each request gets one
//! response, and the responses are sent in the order of the requests. [`Request::Read`] is the exception.

pub(crate) mod client;
pub(crate) mod connection;
pub(crate) mod dial;
pub(crate) mod followers;
pub(crate) mod forward;
pub(crate) mod hello;
mod in_flight;
mod leader_link;
pub(crate) mod liveness;
pub(crate) mod local_member;
pub(crate) mod network;
mod pacer;
pub(crate) mod page;
mod probe;
pub(crate) mod raft_messages;
mod read_link;
mod route;
pub(crate) mod secure;
pub(crate) mod shard_messages;
pub(crate) mod snapshot;
mod subjects;

use std::io;

use openraft::alias::SnapshotMetaOf;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteResponse};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::storage::types::{EntryId, Types, Vote};
use crate::storage::wire_result::WireResult;
use hello::{Hello, Lead};
use kvs_protocol::link::Subject;
use page::{WirePage, WireScan};
use raft_messages::{Appended, Candidacy};
use shard_messages::{Answer, Envelope};

/// The version of the protocol between members. A member refuses a version that it does not support. Compatible changes
/// raise the [level](crate::base::level) instead.
pub(crate) const VERSION: u32 = 1;
/// A connection keeps at most this many bytes of its buffer between two messages.
const BUFFER_BYTES: usize = 2 * 1024 * 1024;
/// A `Hello`, or the append of a short write, fits into a buffer of this size.
const SHORT_MESSAGE_BYTES: usize = 1024;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "")]
pub(crate) enum Request {
    /// The first request on each connection, and the request of a probe.
    Hello {
        version: u32,
        /// The level of the sender; `None` if it is too old.
        #[serde(skip_serializing_if = "Option::is_none")]
        level: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        lead: Option<Lead>,
        /// The node id of the sender, if it forwards requests only on this connection from now on.
        #[serde(skip_serializing_if = "Option::is_none")]
        forwarder: Option<u64>,
        /// The id of the connection, if the forwarder asks for [receipts](crate::storage::receipts).
        #[serde(skip_serializing_if = "Option::is_none")]
        receipts: Option<u64>,
    },
    Append(AppendEntriesRequest<Types>),
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(TransferLeaderRequest<Types>),
    /// A snapshot of the store. The contents of the files follow this JSON message, in the order of `files`.
    Snapshot {
        vote: Vote,
        meta: SnapshotMetaOf<Types>,
        files: Vec<(String, u64)>,
    },
    /// The operations and programs that a member forwards to the leader.
    Submit(Vec<Box<RawValue>>),
    /// Reads of a follower's clients. After the first such request, the connection carries only reads and their results.
    Read(Reads),
    /// The subscribers of a member. They count until the connection ends.
    Subscribers(SubscriberReport),
    /// A question about the receiver's clients. It is void after `until`, in milliseconds of the store's clock.
    Ask {
        question: String,
        until: u64,
    },
    /// The follower with this node id has listeners, and needs the entries and commits of the next second at once.
    Listen(u64),
    /// The next page of a scan that began on the receiver.
    Scan(WireScan),
    /// A request of another shard. It needs no `Hello` before it.
    Shard(Box<Envelope>),
}

impl Request {
    /// Whether the request is a Raft message of a leader or a candidate.
    pub(crate) const fn is_of_raft(&self) -> bool {
        matches!(
            self,
            Self::Append(_) | Self::Vote(_) | Self::PreVote(_) | Self::TransferLeader(_) | Self::Snapshot { .. }
        )
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "")]
pub(crate) enum Response {
    Hello(Box<Hello>),
    Append(Appended),
    Vote(VoteResponse<Types>),
    Snapshot(SnapshotResponse<Types>),
    Done,
    Submit(Vec<WireResult>),
    /// The first results of a `Submit` request. Further responses follow for the others.
    Part(Vec<WireResult>),
    /// Some results of `Read` requests, each with the number of its read on the connection.
    Read(Vec<(u64, WireResult)>),
    /// The last entry whose round has not counted the reported subscribers.
    Position(EntryId),
    Answer(String),
    Page(WirePage),
    Shard(Box<Answer>),
    /// The member is not the leader, or is stopping.
    Refused(String),
}

/// The reads of clients that have no other request in flight.
#[derive(Serialize, Deserialize)]
pub(crate) struct Reads {
    pub(crate) follower: u64,
    /// The term of the follower's vote, at a time after the reads arrived.
    pub(crate) term: u64,
    /// The reads of each client.
    pub(crate) clients: Vec<Vec<Box<RawValue>>>,
}

/// The numbers of a member's subscribers. The first report of a connection has all, and each later one those that have
/// changed.
#[derive(Serialize, Deserialize)]
pub(crate) struct SubscriberReport {
    pub(crate) member: u64,
    /// The term of the member's vote, at a time after the changes.
    pub(crate) term: u64,
    #[serde(with = "subjects")]
    pub(crate) counts: Vec<(Subject, usize)>,
    /// Whether a client waits for the position, which must then be confirmed.
    pub(crate) awaited: bool,
}

pub(crate) async fn write_line(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = Vec::with_capacity(SHORT_MESSAGE_BYTES);
    serde_json::to_writer(&mut line, message)?;
    line.push(b'\n');
    to.write_all(&line).await?;
    to.flush().await
}

/// Reads one message; `None` if the peer closed the connection. If the call is cancelled, `line` keeps the received
/// bytes for the next call.
pub(crate) async fn read_message<T: DeserializeOwned>(
    from: &mut (impl AsyncBufRead + Unpin),
    line: &mut Vec<u8>,
) -> io::Result<Option<T>> {
    from.read_until(b'\n', line).await?;
    if line.is_empty() {
        return Ok(None);
    }
    let message = serde_json::from_slice(line)?;
    line.clear();
    line.shrink_to(BUFFER_BYTES);
    Ok(Some(message))
}
