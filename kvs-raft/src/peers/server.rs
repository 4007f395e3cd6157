//! Serves the requests of other members.
//!
//! Invariant: the requests of one connection start in order, and their responses are sent in order.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_engine::{Complete, Completion, KvsEngine as _, Operation, Outcome};
use openraft::alias::SnapshotOf;
use openraft::raft::AppendEntriesResponse;
use serde_json::value::RawValue;
use tokio::io::{BufReader, split};
use tokio::sync::{mpsc, oneshot};

use super::snapshot::receive_files;
use super::{Request, Response, VERSION, read_message, write_line};
use crate::machine::{Listener, Stream};
use crate::node::Node;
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
    let (reader, writer) = split(stream);
    let (sender, mut responses) = mpsc::channel::<ResponseFuture>(REQUESTS_IN_FLIGHT);
    spawn(async move {
        let mut writer = writer;
        while let Some(response) = responses.recv().await {
            if write_line(&mut writer, &response.await).await.is_err() {
                return;
            }
        }
    });
    let (mut reader, mut line) = (BufReader::new(reader), Vec::new());
    while let Some(request) = read_message(&mut reader, &mut line).await? {
        if let Request::Snapshot { vote, meta, files } = request {
            let received = receive_files(&mut reader, &files, &node.frontend.store).await?;
            let (raft, snapshot) =
                (node.raft.clone(), SnapshotOf::<Types, _> { meta, snapshot: Snapshot::Received(received) });
            let installed: ResponseFuture = Box::pin(async move {
                let installed = raft.install_full_snapshot(vote, snapshot).await;
                installed.map_or_else(|error| Response::Refused(error.to_string()), Response::Snapshot)
            });
            if sender.send(installed).await.is_err() {
                break;
            }
            continue;
        }
        let (response, continues) = match request {
            Request::Submit(operations) => match submit(&operations, node) {
                Ok(response) => (response, true),
                // Stop reading from this connection. The other member resends this batch and all later batches, so none
                // of the later batches may run here.
                Err(cause) => (Box::pin(std::future::ready(Response::Refused(cause))) as ResponseFuture, false),
            },
            request => (begin(request, node), true),
        };
        if sender.send(response).await.is_err() || !continues {
            break;
        }
    }
    Ok(())
}

/// Starts a request, and returns the future of its response.
fn begin(request: Request, node: &Arc<Node>) -> ResponseFuture {
    let refused = |error: &dyn std::fmt::Display| Response::Refused(error.to_string());
    let (raft, frontend) = (node.raft.clone(), Arc::clone(&node.frontend));
    // Spawning starts the request without waiting for earlier responses. Tasks start in the order of spawning.
    let spawned = |response: ResponseFuture| -> ResponseFuture {
        let task = spawn(response);
        Box::pin(async move { task.await.unwrap_or_else(|error| Response::Refused(error.to_string())) })
    };
    match request {
        Request::Hello { version } => {
            let response = if version == VERSION {
                Response::Hello(node.hello())
            } else {
                Response::Refused(format!("this member supports version {VERSION} of the protocol, not {version}"))
            };
            Box::pin(std::future::ready(response))
        }
        Request::Append(request) => spawned(Box::pin(async move {
            let committed = request.leader_commit.map_or(0, |last| last.index());
            let appended = raft.append_entries(request).await;
            if appended.as_ref().is_ok_and(AppendEntriesResponse::is_success) {
                frontend.leadership.record_heartbeat(committed);
            }
            appended.map_or_else(|error| refused(&error), Response::Append)
        })),
        Request::Vote(request) => {
            spawned(Box::pin(
                async move { raft.vote(request).await.map_or_else(|error| refused(&error), Response::Vote) },
            ))
        }
        Request::PreVote(request) => spawned(Box::pin(async move {
            raft.pre_vote(request).await.map_or_else(|error| refused(&error), Response::Vote)
        })),
        Request::TransferLeader(request) => spawned(Box::pin(async move {
            raft.handle_transfer_leader(request).await.map_or_else(|error| refused(&error), |_| Response::Done)
        })),
        Request::Snapshot { .. } | Request::Submit(_) => unreachable!("`serve` handles these requests"),
    }
}

/// Submits forwarded operations like those of local clients. On an error, no operation was submitted.
fn submit(texts: &[Box<RawValue>], node: &Node) -> Result<ResponseFuture, String> {
    if !node.frontend.accepts_operations() {
        return Err("this member is not the leader".to_owned());
    }
    let operations: Result<Vec<Operation>, _> = texts.iter().map(|text| serde_json::from_str(text.get())).collect();
    let operations = operations.map_err(|error| error.to_string())?;
    let (sender, receiver) = oneshot::channel();
    let missing = operations.len();
    let collected = Collected { results: vec![WireResult::OutcomeUnknown; missing], missing, sender: Some(sender) };
    let collector = Arc::new(ResultCollector(Mutex::new(collected)));
    for (number, operation) in (0..).zip(operations) {
        node.frontend.enqueue(operation, Completion::new(Arc::clone(&collector) as Arc<dyn Complete>, number));
    }
    node.frontend.queue.kick();
    node.frontend.store.get().kick();
    let forwarded = Arc::clone(&node.forwarded);
    Ok(Box::pin(async move {
        let results = receiver.await.unwrap_or_else(|_| vec![WireResult::OutcomeUnknown; missing]);
        drop(forwarded);
        Response::Submit(results)
    }))
}

/// Collects the results of forwarded operations.
struct ResultCollector(Mutex<Collected>);

struct Collected {
    results: Vec<WireResult>,
    missing: usize,
    sender: Option<oneshot::Sender<Vec<WireResult>>>,
}

impl Complete for ResultCollector {
    fn complete(&self, token: u64, result: kvs_engine::Result<Outcome>) {
        let mut collected = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Collected { results, missing, sender } = &mut *collected;
        let index = usize::try_from(token).expect("the token is an index into the results");
        results[index] = result.into();
        *missing -= 1;
        if *missing == 0
            && let Some(sender) = sender.take()
        {
            // The other member may have disconnected.
            let _ = sender.send(std::mem::take(results));
        }
    }
}
