//! The messages between members: lines of JSON over TCP, each request with one response, in order.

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

use crate::answer::Answer;
use crate::group_id::GroupId;
use crate::types::{Types, Vote};

/// The version of the messages. A member refuses a version that it does not support.
pub(crate) const VERSION: u32 = 1;

/// How a member introduces itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Hello {
    pub(crate) node: u64,
    /// Whether it belongs to a group already.
    pub(crate) has_group: bool,
    /// The name of that group, once the member has its data.
    pub(crate) group: Option<GroupId>,
    /// Whether its store has keys, or comes from a group that it left with `recover`.
    pub(crate) has_data: bool,
    /// Whether its disk has space for writes.
    pub(crate) has_space: bool,
    /// The addresses of all members, as its configuration has them.
    pub(crate) members: Vec<String>,
    /// The numbers of the voters, if it is the leader.
    pub(crate) leads: Vec<u64>,
    /// The numbers of the members that do not vote.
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
    /// A copy of the store. The bytes of its files follow, one after the other.
    Snapshot {
        vote: Vote,
        meta: SnapshotMetaOf<Types>,
        files: Vec<(String, u64)>,
    },
    /// Operations of another member's clients, for the leader.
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
    Submit(Vec<Answer>),
    /// The member does not lead, or stops.
    Refused(String),
}

pub(crate) async fn write_line(to: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line).await?;
    to.flush().await
}

/// Reads one message; `None` if the other end closed the connection. If the call is dropped, `line` keeps what came so
/// far, for the next call.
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
