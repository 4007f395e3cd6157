//! Defines the messages between members, and reads and writes them as lines of JSON over TCP. Each request gets one
//! response, and the responses are sent in the order of the requests.

pub(crate) mod client;
pub(crate) mod connection;
pub(crate) mod forward;
pub(crate) mod secure;
pub(crate) mod server;
mod snapshot;

use std::io;

use openraft::alias::SnapshotMetaOf;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::group_id::GroupId;
use crate::types::{Types, Vote};
use crate::wire_result::WireResult;

/// The version of the protocol between members. A member refuses a version that it does not support.
pub(crate) const VERSION: u32 = 1;

/// The state that a member reports at the start of each connection.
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
    /// Whether the member's disk has space for writes.
    pub(crate) has_space: bool,
    /// The list of members in the member's configuration.
    pub(crate) members: Vec<String>,
    /// The node ids of the voters if the member is the leader; otherwise empty.
    #[serde(rename = "leads")]
    pub(crate) voters: Vec<u64>,
    /// The node ids of the learners.
    pub(crate) learners: Vec<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "")]
pub(crate) enum Request {
    /// The first request on each connection.
    Hello {
        version: u32,
    },
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    TransferLeader(TransferLeaderRequest<Types>),
    /// A snapshot of the store. The contents of the files follow this JSON message, in the order of `files`.
    Snapshot {
        vote: Vote,
        meta: SnapshotMetaOf<Types>,
        files: Vec<(String, u64)>,
    },
    /// Client operations that a member forwards to the leader.
    Submit(Vec<Box<RawValue>>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", bound = "")]
pub(crate) enum Response {
    Hello(Hello),
    Append(AppendEntriesResponse<Types>),
    Vote(VoteResponse<Types>),
    Snapshot(SnapshotResponse<Types>),
    Done,
    Submit(Vec<WireResult>),
    /// The member is not the leader, or is stopping.
    Refused(String),
}

pub(crate) async fn write_line(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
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
    Ok(Some(message))
}
