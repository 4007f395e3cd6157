//! Sends the messages of openraft to another member: appends, votes, snapshots and leadership transfers.
//!
//! Invariants:
//! * every failure is reported as "unreachable", so that openraft backs off before it retries;
//! * every wait for a response to an append or a vote has a timeout, because openraft does not cancel these calls.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt as _, stream};
use openraft::alias::SnapshotOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, Instant as _, OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::connection::unexpected;
use super::local_member::LocalMember;
use super::network::Network;
use super::route::Lease;
use super::snapshot::send_snapshot;
use super::{Request, Response, pacer};
use crate::base::tasks::{Instant, timeout};
use crate::base::timing::{Timing, allowance};
use crate::storage::snapshot::Snapshot;
use crate::storage::store::CurrentStore;
use crate::storage::types::{LogId, Types, Vote, proposed_bytes};

/// Maximum number of append requests in flight to one member.
const APPENDS_IN_FLIGHT: usize = 16;

/// The client for one other member. openraft uses a separate client for each kind of message.
pub(crate) struct Peer {
    node: u64,
    address: String,
    peers: Peers,
}

impl Peer {
    async fn connection(&self) -> Result<Lease, Unreachable<Types>> {
        let Peers { network, store, .. } = &self.peers;
        let connection = network.take(&self.address, self.node).await.map_err(|error| Unreachable::new(&error))?;
        store.check_flush_level(connection.level).map_err(Unreachable::from_string)?;
        Ok(connection)
    }

    /// Records a success. Adds the end of the member's log to a conflict, so that openraft need not search for it.
    fn record(&self, mut result: AppendResult<Types>) -> AppendResult<Types> {
        let Peers { network, own, .. } = &self.peers;
        match (&mut result, own.metrics.get().map(|metrics| metrics.borrow_watched())) {
            (Ok(last), Some(metrics)) => {
                own.followers.acknowledge(self.node, *last, metrics.id, metrics.membership_config.membership());
            }
            (Err(AppendError::Conflict { hint, .. }), _) => {
                let last = network.last_entry(&self.address, self.node);
                *hint = last.map(|(term, index)| ConflictHint::new(vec![LogId::new_term_index(term, index)]));
            }
            _ => {}
        }
        result
    }

    async fn call(&self, request: Request) -> Result<Response, Unreachable<Types>> {
        let mut connection = self.connection().await?;
        match timeout(self.peers.own.timing.patience(), connection.call(&request)).await.flatten() {
            Ok(Response::Refused(cause)) => Err(Unreachable::from_string(cause)),
            response => response.map_err(|error| Unreachable::new(&error)),
        }
    }
}

fn unexpected_response<E: From<Unreachable<Types>>>() -> E {
    Unreachable::from_string("an unexpected response").into()
}

type AppendResults<'a> = Pin<Box<dyn Stream<Item = Result<AppendResult<Types>, RPCError<Types>>> + Send + 'a>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Snapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (before, last) = (request.prev_log_id, request.last_log_id());
        match self.call(Request::Append(request)).await? {
            Response::Append(response) => response.into_result(before, last).ok_or_else(unexpected_response),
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
            let (peer, connection, timing) = (&*self, self.connection().await?, self.peers.own.timing);
            // A follower needs time to report its listeners to a new leader.
            let reports_from = Instant::now() + timing.silence();
            let requests = pacer::pace(requests, &peer.peers.own.followers, peer.node, reports_from);
            let appends = Appends { requests, has_sent_all: false, connection, timing, sent: VecDeque::new() };
            // The stream ends after an error, and after an append that the member has rejected.
            let responses: AppendResults<'a> = Box::pin(stream::try_unfold(Some(appends), move |appends| async move {
                let Some(mut appends) = appends else { return Ok(None) };
                let result = appends.next().await.map_err(|error| Unreachable::new(&error))?;
                let rest = matches!(result, Some(Ok(_))).then_some(appends);
                Ok(result.map(|result| (peer.record(result), rest)))
            }));
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Request::Vote(request.into())).await? {
            Response::Vote(response) => Ok(response),
            _ => Err(unexpected_response()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Request::PreVote(request.into())).await? {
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
        let connection = self.connection().await?.keep().await.map_err(|error| Unreachable::new(&error))?;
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

/// The pipelined appends to one member.
struct Appends<S> {
    requests: S,
    has_sent_all: bool,
    connection: Lease,
    timing: Timing,
    sent: VecDeque<SentAppend>,
}

/// An append request that waits for its response.
struct SentAppend {
    /// The entry before the first entry of the request, and the last entry of the request.
    before: Option<LogId>,
    last: Option<LogId>,
    bytes: usize,
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Appends<S> {
    /// Waits for the next response, and sends further appends in the meantime. Returns `None` after the last response.
    async fn next(&mut self) -> io::Result<Option<AppendResult<Types>>> {
        let (connection, sent) = (&mut self.connection, &mut self.sent);
        let time_limit = |sent: &VecDeque<SentAppend>| {
            self.timing.patience() + allowance(sent.iter().map(|append| append.bytes).sum())
        };
        loop {
            let may_send = !self.has_sent_all && sent.len() < APPENDS_IN_FLIGHT;
            if sent.is_empty() && !may_send {
                return Ok(None);
            }
            tokio::select! {
                biased;
                response = timeout(time_limit(sent), connection.receive()), if !sent.is_empty() => {
                    let SentAppend { before, last, .. } =
                        sent.pop_front().expect("this branch runs only if an append was sent");
                    return match response?? {
                        Response::Append(response) => {
                            response.into_result(before, last).map(Some).ok_or(io::ErrorKind::InvalidData.into())
                        }
                        other => Err(unexpected(other)),
                    };
                }
                request = self.requests.next(), if may_send => match request {
                    None => self.has_sent_all = true,
                    Some(request) => {
                        let bytes = request.entries.iter().map(proposed_bytes).sum();
                        sent.push_back(SentAppend { before: request.prev_log_id, last: request.last_log_id(), bytes });
                        timeout(time_limit(sent), connection.send(&Request::Append(request))).await??;
                    }
                }
            }
        }
    }
}

/// The network factory that openraft calls to create a [`Peer`].
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) network: Arc<Network>,
    pub(crate) own: Arc<LocalMember>,
    pub(crate) store: Arc<CurrentStore>,
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, node: u64, at: &BasicNode) -> Peer {
        Peer { node, address: at.addr.clone(), peers: self.clone() }
    }
}
