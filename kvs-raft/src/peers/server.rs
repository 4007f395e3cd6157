//! Accepts TCP connections from other members, and serves their requests. It passes Raft messages to openraft, submits
//! forwarded client operations, and writes received snapshots to disk.
//!
//! Invariants:
//! * the requests of one connection start in order, and their responses are sent in order;
//! * a member that has lost acknowledged entries fails at the first request of its leader, and acknowledges nothing more;
//! * an entry or an operation that this member does not know never reaches the log.

use std::fmt::Display;
use std::future::{Future, ready};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::{Complete, Completion, Error, KvsEngine as _, Operation, Outcome};
use openraft::EntryPayload;
use openraft::alias::SnapshotOf;
use openraft::errors::RaftError;
use openraft::raft::AppendEntriesRequest;
use serde_json::value::RawValue;
use tokio::sync::{mpsc, oneshot};

use super::connection::halves;
use super::hello::Lead;
use super::snapshot::receive_files;
use super::{Request, Response, VERSION, read_message, write_line};
use crate::election::may_vote_for;
use crate::lock::Lock as _;
use crate::node::{Leader, Node};
use crate::platform::{Listener, Stream};
use crate::queue::{Forwarding, Origin};
use crate::snapshot::Snapshot;
use crate::tasks::{sleep, spawn, timeout};
use crate::types::{Entry, Types, entry_id};
use crate::wire_result::WireResult;

/// Maximum number of pending requests of one connection.
const REQUESTS_IN_FLIGHT: usize = 64;

const NOT_LEADER: &str = "this member is not the leader";

type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Accepts connections until the member stops.
pub(crate) async fn accept(mut listener: Listener, node: Arc<Node>) {
    loop {
        match listener.accept().await {
            Ok(stream) => {
                let node = Arc::clone(&node);
                spawn(async move {
                    if let Err(error) = serve(stream, &node).await {
                        tracing::debug!(%error, "the connection of another member broke");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection of another member");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve(stream: Stream, node: &Arc<Node>) -> io::Result<()> {
    let stream = timeout(node.own.timing.outage(), node.own.security.accept(stream)).await??;
    node.network.hurry();
    let ((mut reader, mut writer), mut line, mut forwarded_in) = (halves(stream), Vec::new(), None);
    let (sender, mut responses) = mpsc::channel::<ResponseFuture>(REQUESTS_IN_FLIGHT);
    spawn(async move {
        while let Some(response) = responses.recv().await {
            if write_line(&mut writer, &response.await).await.is_err() {
                return;
            }
        }
    });
    while let Some(request) = read_message(&mut reader, &mut line).await? {
        let raft = node.raft.clone();
        let response: ResponseFuture = match request {
            Request::Hello { version: VERSION, lead } => hello(lead.as_ref(), node),
            Request::Hello { version, .. } => {
                refuse(format!("this member supports version {VERSION} of the protocol, not {version}"))
            }
            Request::Append(request) => match check_append(&request, node) {
                Ok(()) => start(append(request, Arc::clone(node))),
                Err(cause) => refuse(cause),
            },
            Request::Vote(request) | Request::PreVote(request)
                if !request.leadership_transfer && !may_vote_for(node, request.last_log_id.map(entry_id)) =>
            {
                refuse("another member has newer entries".to_owned())
            }
            Request::Vote(request) => {
                node.requested_term.fetch_max(request.vote.leader_id().term, Ordering::Relaxed);
                start(async move { raft.vote(request).await.map(Response::Vote) })
            }
            Request::PreVote(request) => start(async move { raft.pre_vote(request).await.map(Response::Vote) }),
            Request::TransferLeader(request) => {
                start(async move { raft.handle_transfer_leader(request).await.map(|_| Response::Done) })
            }
            Request::Snapshot { vote, meta, files } => {
                let snapshot = Snapshot::Received(receive_files(&mut reader, &files, &node.frontend.store).await?);
                let snapshot = SnapshotOf::<Types, _> { meta, snapshot };
                start(async move { raft.install_full_snapshot(vote, snapshot).await.map(Response::Snapshot) })
            }
            Request::Submit(operations) => match submit(&operations, node, &mut forwarded_in) {
                Ok(response) => response,
                Err(cause) => {
                    // Stop reading from this connection. The other member resends this batch and all later batches, so
                    // none of the later batches may run here.
                    let _ = sender.send(refuse(cause)).await;
                    break;
                }
            },
        };
        if sender.send(response).await.is_err() {
            break;
        }
    }
    Ok(())
}

fn refuse(cause: String) -> ResponseFuture {
    Box::pin(ready(Response::Refused(cause)))
}

/// Spawns a task for a request, without waiting for earlier responses. The tasks start in the order of the calls.
fn start<E: Display>(work: impl Future<Output = Result<Response, E>> + Send + 'static) -> ResponseFuture {
    let task = spawn(async move { work.await.unwrap_or_else(|error| Response::Refused(error.to_string())) });
    Box::pin(async move { task.await.unwrap_or_else(|error| Response::Refused(error.to_string())) })
}

/// Responds to a `Hello` request, which has `lead` if it comes from a leader.
fn hello(lead: Option<&Lead>, node: &Node) -> ResponseFuture {
    let term = node.local().term();
    if let Some(lead) = lead.filter(|lead| lead.term >= term) {
        if lead.shows_loss(*node.raft.node_id(), term, node.frontend.leadership.last_entry()) {
            node.local().fail_as_outdated(&node.frontend.store.data);
            return refuse("this member has lost entries".to_owned());
        }
        node.own.liveness.record_majority(lead.term, lead.has_majority);
        if lead.has_majority {
            node.own.liveness.record_message(lead.term);
        }
    }
    Box::pin(ready(Response::Hello(Box::new(node.hello()))))
}

/// Checks that this member can apply the entries of a request. Once stored, an unknown entry would stop every start.
fn check_append(request: &AppendEntriesRequest<Types>, node: &Node) -> Result<(), String> {
    let is_unknown =
        |entry: &Entry| matches!(&entry.payload, EntryPayload::Normal(proposal) if proposal.check().is_err());
    if request.entries.iter().any(is_unknown) {
        let cause = io::Error::other("it has an operation that this version does not know; upgrade this server");
        node.local().fail(Error::io("receiving an entry from the leader", cause));
    }
    node.local().failure().map_or(Ok(()), |error| Err(error.to_string()))
}

async fn append(request: AppendEntriesRequest<Types>, node: Arc<Node>) -> Result<Response, RaftError<Types>> {
    let (term, committed) = (request.vote.leader_id().term, request.leader_commit.map_or(0, |last| last.index()));
    if term >= node.local().term() {
        node.own.liveness.record_message(term);
    }
    let response = node.raft.append_entries(request).await?;
    if response.is_success() {
        node.frontend.leadership.record_committed(committed);
    }
    Ok(Response::Append(response))
}

/// Submits forwarded operations in the same way as operations of local clients. An error means that none of the
/// operations was submitted. A connection forwards operations for only one term, which `forwarded_in` records.
fn submit(texts: &[Box<RawValue>], node: &Node, forwarded_in: &mut Option<u64>) -> Result<ResponseFuture, String> {
    let forwarding = match node.leader() {
        Leader::Local { term } if *forwarded_in.get_or_insert(term) == term && node.frontend.is_open() => {
            Arc::new(Forwarding { term, is_too_late: AtomicBool::new(false) })
        }
        _ => return Err(NOT_LEADER.to_owned()),
    };
    let operations: Result<Vec<Operation>, _> = texts.iter().map(|text| serde_json::from_str(text.get())).collect();
    let operations = operations.map_err(|error| error.to_string())?;
    let (sender, receiver) = oneshot::channel();
    let count = operations.len();
    let are_reads: Vec<bool> = operations.iter().map(|operation| matches!(operation, Operation::Get { .. })).collect();
    let results = Mutex::new(vec![WireResult::OutcomeUnknown; count]);
    let collector = Arc::new(ResultCollector { results, sender: Some(sender) });
    for (number, operation) in (0..).zip(operations) {
        let origin = Origin::Forwarded(Arc::clone(&forwarding));
        node.frontend.enqueue(operation, origin, Completion::new(Arc::clone(&collector) as Arc<dyn Complete>, number));
    }
    node.frontend.queue.wake();
    node.frontend.store.get().kick();
    let forwarded = Arc::clone(&node.forwarded);
    Ok(Box::pin(async move {
        let results = receiver.await.unwrap_or_else(|_| vec![WireResult::OutcomeUnknown; count]);
        drop(forwarded);
        let has_no_effect =
            || results.iter().zip(are_reads).all(|(result, is_read)| is_read || *result == WireResult::NoLeader);
        if forwarding.is_too_late.load(Ordering::Acquire) && has_no_effect() {
            return Response::Refused(NOT_LEADER.to_owned());
        }
        Response::Submit(results)
    }))
}

/// Collects the results of forwarded operations. Each completion holds a reference to the collector. When the last
/// reference is dropped, the collector sends all results.
struct ResultCollector {
    results: Mutex<Vec<WireResult>>,
    sender: Option<oneshot::Sender<Vec<WireResult>>>,
}

impl Complete for ResultCollector {
    fn complete(&self, token: u64, result: kvs_engine::Result<Outcome>) {
        let index = usize::try_from(token).expect("the token is an index into the results");
        self.results.locked()[index] = result.into();
    }
}

impl Drop for ResultCollector {
    fn drop(&mut self) {
        // The other member may have disconnected.
        let _ = self.sender.take().map(|sender| sender.send(std::mem::take(&mut *self.results.locked())));
    }
}
