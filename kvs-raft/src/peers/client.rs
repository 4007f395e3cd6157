//! Sends the messages of openraft to another member: appends, votes, snapshots and leadership transfers. If the peer
//! reports that `recover` has replaced the group, this member stops with a fatal error.
//!
//! Invariants: the client checks the peer's node id when it connects, because another node may have taken over the
//! address. Every failure is reported as "unreachable", so that openraft backs off before it retries.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use kvs_engine::Error;
use openraft::alias::SnapshotOf;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::connection::{Connection, LocalMember, unexpected};
use super::snapshot::send_snapshot;
use super::{Hello, Request, Response};
use crate::snapshot::Snapshot;
use crate::store::CurrentStore;
use crate::tasks::timeout;
use crate::types::{LogId, Types, Vote};

/// Timeout for a response. It is long enough for a temporarily busy disk.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of append requests in flight to one member.
const APPENDS_IN_FLIGHT: usize = 16;

/// The client for one other member. openraft uses a separate client for each kind of message.
pub(crate) struct Peer {
    node: u64,
    address: String,
    peers: Peers,
    connection: Option<Connection>,
}

impl Peer {
    async fn connect(&mut self) -> io::Result<Connection> {
        if let Some(connection) = self.connection.take() {
            return Ok(connection);
        }
        let (connection, hello) = Connection::open(&self.address, &self.peers.own, None).await?;
        self.peers.fail_if_replaced(&self.address, &hello);
        if hello.node != self.node {
            let cause = format!("{} is member {}, not {}", self.address, hello.node, self.node);
            return Err(io::Error::other(cause));
        }
        Ok(connection)
    }

    async fn call(&mut self, request: Request) -> Result<Response, Unreachable<Types>> {
        let calling = async {
            let mut connection = self.connect().await?;
            let response = connection.call(&request).await?;
            self.connection = Some(connection);
            io::Result::Ok(response)
        };
        match timeout(TIMEOUT, calling).await.flatten() {
            Ok(Response::Refused(cause)) => Err(Unreachable::from_string(cause)),
            response => response.map_err(|error| Unreachable::new(&error)),
        }
    }
}

fn unexpected_response<E: From<Unreachable<Types>>>() -> E {
    Unreachable::from_string("an unexpected response").into()
}

type AppendResult = Result<StreamAppendResult<Types>, RPCError<Types>>;
type AppendResults<'a> = Pin<Box<dyn Stream<Item = AppendResult> + Send + 'a>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Snapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        match self.call(Request::Append(request)).await? {
            Response::Append(response) => Ok(response),
            _ => Err(unexpected_response()),
        }
    }

    /// Pipelines appends: sends each append without waiting for the earlier responses.
    fn stream_append<'a, S>(
        &'a mut self,
        requests: S,
        _: RPCOption,
    ) -> Pin<Box<dyn Future<Output = Result<AppendResults<'a>, RPCError<Types>>> + Send + 'a>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let connection = self.connect().await.map_err(|error| Unreachable::new(&error))?;
            let (connection, idle_connection) = (Some(connection), &mut self.connection);
            let appends = Appends { requests, has_sent_all: false, connection, idle_connection, sent: VecDeque::new() };
            // The stream ends after an error, and after an append that the member has rejected.
            let responses: AppendResults<'a> = Box::pin(stream::try_unfold(Some(appends), |appends| async move {
                let Some(mut appends) = appends else { return Ok(None) };
                let result = appends.next().await.map_err(|error| Unreachable::new(&error))?;
                let rest = matches!(result, Some(Ok(_))).then_some(appends);
                Ok(result.map(|result| (result, rest)))
            }));
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Request::Vote(request)).await? {
            Response::Vote(response) => Ok(response),
            _ => Err(unexpected_response()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Request::PreVote(request)).await? {
            Response::Vote(response) => Ok(response),
            _ => Err(unexpected_response()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Snapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let connection = self.connect().await.map_err(|error| Unreachable::new(&error))?;
        tokio::select! {
            biased;
            sent = send_snapshot(connection, vote, snapshot.meta, snapshot.snapshot) => {
                sent.map_err(|error| Unreachable::new(&error).into())
            }
            closed = cancel => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.call(Request::TransferLeader(request)).await? {
            Response::Done => Ok(Ok(())),
            _ => Err(unexpected_response()),
        }
    }
}

/// The pipelined appends to one member. On drop, the connection returns to its [`Peer`] if no response is outstanding.
struct Appends<'a, S> {
    requests: S,
    has_sent_all: bool,
    /// The connection. It is `None` after an error, and while a request is being written.
    connection: Option<Connection>,
    /// The slot in the [`Peer`] that gets the connection back when this struct is dropped.
    idle_connection: &'a mut Option<Connection>,
    /// The append requests in flight, each as `(id of the preceding log entry, id of the request's last entry)`.
    sent: VecDeque<(Option<LogId>, Option<LogId>)>,
}

impl<S> Drop for Appends<'_, S> {
    fn drop(&mut self) {
        if self.sent.is_empty() {
            *self.idle_connection = self.connection.take();
        }
    }
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Appends<'_, S> {
    /// Waits for the next response, and sends further appends in the meantime. Returns `None` after the last response.
    async fn next(&mut self) -> io::Result<Option<StreamAppendResult<Types>>> {
        let (connection, sent) = (&mut self.connection, &mut self.sent);
        loop {
            let may_send = !self.has_sent_all && sent.len() < APPENDS_IN_FLIGHT;
            if sent.is_empty() && !may_send {
                return Ok(None);
            }
            let Some(open) = connection else { return Err(io::ErrorKind::BrokenPipe.into()) };
            tokio::select! {
                biased;
                response = timeout(TIMEOUT, open.receive()), if !sent.is_empty() => {
                    let response = response.flatten();
                    if response.is_err() {
                        *connection = None;
                    }
                    let (before, last) = sent.pop_front().expect("this branch runs only if an append was sent");
                    return match response? {
                        Response::Append(response) => Ok(Some(response.into_stream_result(before, last))),
                        other => Err(unexpected(other)),
                    };
                }
                request = self.requests.next(), if may_send => match request {
                    None => self.has_sent_all = true,
                    Some(request) => {
                        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
                        sent.push_back((request.prev_log_id, last));
                        let mut open = connection.take().expect("the connection was checked above");
                        timeout(TIMEOUT, open.send(&Request::Append(request))).await??;
                        *connection = Some(open);
                    }
                }
            }
        }
    }
}

/// The network factory that openraft calls to create a [`Peer`].
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) own: Arc<LocalMember>,
    pub(crate) store: Arc<CurrentStore>,
}

impl Peers {
    /// Stops this member with a fatal error if `recover` has replaced its group. When a member of the old group comes
    /// back online, it connects to all voters during its first election. The member therefore detects the new group
    /// before it can serve outdated data.
    fn fail_if_replaced(&self, address: &str, hello: &Hello) {
        if hello.group.as_ref().zip(self.store.group()).is_some_and(|(theirs, ours)| theirs.replaces(&ours)) {
            let cause =
                format!("`recover` has replaced its group; empty this directory to join the group of {address}");
            self.own.local.fail(Error::io(self.store.data.display().to_string(), io::Error::other(cause)));
        }
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, node: u64, at: &BasicNode) -> Peer {
        Peer { node, address: at.addr.clone(), peers: self.clone(), connection: None }
    }
}
