//! Accepts TCP connections from other members, and serves their requests. It passes Raft messages to openraft, submits
//! forwarded client operations, and writes received snapshots to disk.
//!
//! Invariant: the requests of one connection start in order, and their responses are sent in order.

use std::fmt::Display;
use std::future::{Future, ready};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::{Complete, Completion, KvsEngine as _, Operation, Outcome};
use openraft::alias::SnapshotOf;
use openraft::errors::RaftError;
use openraft::raft::AppendEntriesRequest;
use serde_json::value::RawValue;
use tokio::sync::{mpsc, oneshot};

use super::connection::Connection;
use super::snapshot::receive_files;
use super::{Request, Response, VERSION, read_message, write_line};
use crate::lock::Lock as _;
use crate::node::Node;
use crate::platform::{Listener, Stream};
use crate::snapshot::Snapshot;
use crate::tasks::{sleep, spawn, timeout};
use crate::types::Types;
use crate::wire_result::WireResult;

/// Maximum number of pending requests of one connection.
const REQUESTS_IN_FLIGHT: usize = 64;

/// How long another member may take to authenticate.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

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
    let stream = timeout(HANDSHAKE_TIMEOUT, node.own.security.accept(stream)).await??;
    let Connection { mut reader, mut writer, mut line } = Connection::new(stream);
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
            Request::Hello { version: VERSION } => Box::pin(ready(Response::Hello(node.hello()))),
            Request::Hello { version } => {
                refuse(format!("this member supports version {VERSION} of the protocol, not {version}"))
            }
            Request::Append(request) => start(append(request, Arc::clone(node))),
            Request::Vote(request) => start(async move { raft.vote(request).await.map(Response::Vote) }),
            Request::PreVote(request) => start(async move { raft.pre_vote(request).await.map(Response::Vote) }),
            Request::TransferLeader(request) => {
                start(async move { raft.handle_transfer_leader(request).await.map(|_| Response::Done) })
            }
            Request::Snapshot { vote, meta, files } => {
                let snapshot = Snapshot::Received(receive_files(&mut reader, &files, &node.frontend.store).await?);
                let snapshot = SnapshotOf::<Types, _> { meta, snapshot };
                start(async move { raft.install_full_snapshot(vote, snapshot).await.map(Response::Snapshot) })
            }
            Request::Submit(operations) => match submit(&operations, node) {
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

async fn append(request: AppendEntriesRequest<Types>, node: Arc<Node>) -> Result<Response, RaftError<Types>> {
    let committed = request.leader_commit.map_or(0, |last| last.index());
    let response = node.raft.append_entries(request).await?;
    if response.is_success() {
        node.frontend.leadership.record_heartbeat(committed);
    }
    Ok(Response::Append(response))
}

/// Submits forwarded operations in the same way as operations of local clients. An error means that none of the
/// operations was submitted.
fn submit(texts: &[Box<RawValue>], node: &Node) -> Result<ResponseFuture, String> {
    if !node.frontend.accepts_operations() {
        return Err("this member is not the leader".to_owned());
    }
    let operations: Result<Vec<Operation>, _> = texts.iter().map(|text| serde_json::from_str(text.get())).collect();
    let operations = operations.map_err(|error| error.to_string())?;
    let (sender, receiver) = oneshot::channel();
    let count = operations.len();
    let results = Mutex::new(vec![WireResult::OutcomeUnknown; count]);
    let collector = Arc::new(ResultCollector { results, sender: Some(sender) });
    for (number, operation) in (0..).zip(operations) {
        node.frontend.enqueue(operation, Completion::new(Arc::clone(&collector) as Arc<dyn Complete>, number));
    }
    node.frontend.queue.wake();
    node.frontend.store.get().kick();
    let forwarded = Arc::clone(&node.forwarded);
    Ok(Box::pin(async move {
        let results = receiver.await.unwrap_or_else(|_| vec![WireResult::OutcomeUnknown; count]);
        drop(forwarded);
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
