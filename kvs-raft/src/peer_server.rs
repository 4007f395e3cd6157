//! Accepts TCP connections from other members, and serves their requests. It passes Raft messages to openraft, submits
//! forwarded client operations, and writes received snapshots to disk.
//!
//! Invariants:
//! * the requests of one connection start in order, and their responses are sent in order, except those of reads;
//! * a member that has lost acknowledged entries fails at the first request of its leader, and acknowledges nothing more;
//! * a member whose committed entries contradict those of its leader fails before openraft gets the request;
//! * no Raft message of a member that is too old reaches openraft;
//! * an entry or an operation that this member does not know never reaches the log.

use std::fmt::Display;
use std::future::{Future, ready};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::stream::{BoxStream, once};
use futures::{FutureExt as _, StreamExt as _};
use kvs_engine::Error;
use openraft::EntryPayload;
use openraft::alias::SnapshotOf;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::RaftError;
use openraft::raft::AppendEntriesRequest;
use serde_json::value::RawValue;
use tokio::io::AsyncBufRead;
use tokio::sync::mpsc;

use crate::base::level::{self, FIRST_LEVEL};
use crate::base::lock::Lock as _;
use crate::base::platform::{Listener, Stream};
use crate::base::tasks::{sleep, spawn, timeout};
use crate::clients::{counting, questions};
use crate::execution::remote_reads::RemoteReads;
use crate::execution::remote_scan;
use crate::execution::submit::{Grant, prepare, submit};
use crate::group::copied;
use crate::group::election::may_vote_for;
use crate::node::Node;
use crate::peers::connection::halves;
use crate::peers::hello::{Hello, Lead};
use crate::peers::secure::Peer;
use crate::peers::snapshot::receive_files;
use crate::peers::{Request, Response, VERSION, read_message, write_line};
use crate::requests::programs::Programs;
use crate::shards;
use crate::storage::diverged::contradicts;
use crate::storage::snapshot::Snapshot;
use crate::storage::types::{LogId, Types, Vote, entry_id};

/// Maximum number of pending requests of one connection.
const REQUESTS_IN_FLIGHT: usize = 64;
/// How often a follower with a full backlog checks for room.
const BACKLOG_CHECK: Duration = Duration::from_millis(1);

/// The responses to one request. Only forwarded requests can have several.
type Responses = BoxStream<'static, Response>;

/// Accepts connections until the member stops.
pub(crate) async fn accept(mut listener: Listener, node: Arc<Node>, programs: Arc<dyn Programs>) {
    loop {
        match listener.accept().await {
            Ok(stream) => {
                let (node, programs) = (Arc::clone(&node), Arc::clone(&programs));
                spawn(async move {
                    if let Err(error) = serve(stream, &node, &programs).await {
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

async fn serve(stream: Stream, node: &Arc<Node>, programs: &Arc<dyn Programs>) -> io::Result<()> {
    let (stream, peer) = timeout(node.own.timing.outage(), node.own.security.accept(stream)).await??;
    node.network.hurry();
    let ((mut reader, mut writer), mut line, mut grant) = (halves(stream), Vec::new(), Grant::default());
    let (sender, mut responses) = mpsc::channel::<Responses>(REQUESTS_IN_FLIGHT);
    spawn(async move {
        while let Some(mut parts) = responses.recv().await {
            while let Some(response) = parts.next().await {
                if write_line(&mut writer, &response).await.is_err() {
                    return;
                }
            }
        }
    });
    // The message that was read after a series of forwarded ones.
    let mut ahead = None;
    let mut remote_reads: Option<RemoteReads> = None;
    let mut registration = None;
    let mut sender_level = None;
    while let Some(request) = match ahead.take() {
        Some(read) => read?,
        None => read_message(&mut reader, &mut line).await?,
    } {
        if let Err(cause) = check_sender(&request, sender_level, node) {
            // The files of a snapshot may follow, so the connection ends here.
            drop(sender.send(refuse(cause)).await);
            break;
        }
        let raft = node.raft.clone();
        let response: Responses = match request {
            Request::Shard(envelope) => {
                let answer = shards::requests::serve(Arc::clone(node), *envelope);
                start(async move { answer.await.map(|answer| Response::Shard(Box::new(answer))) })
            }
            _ if peer == Peer::Shard => refuse("the secret of the shards does not permit this request".to_owned()),
            Request::Hello { version: VERSION, level, lead, forwarder, receipts } => {
                sender_level = level;
                if let Some(sender) = forwarder {
                    grant = Grant::new(node, sender, receipts);
                }
                hello(lead.as_ref(), receipts.and(grant.term()), node)
            }
            Request::Hello { version, .. } => {
                refuse(format!("this member supports version {VERSION} of the protocol, not {version}"))
            }
            Request::Append(request) => {
                wait_for_backlog(&request, node).await?;
                check_append(&request, node).map_or_else(refuse, |()| start_here(append(request, Arc::clone(node))))
            }
            Request::Vote(request) | Request::PreVote(request)
                if !request.leadership_transfer && !may_vote_for(node, request.last_log_id.map(entry_id)) =>
            {
                refuse("another member has newer entries".to_owned())
            }
            Request::Vote(request) => {
                node.own.ticker.record_activity();
                node.requested_term.fetch_max(request.vote.leader_id().term, Ordering::Relaxed);
                let request = request.into_request(node.local().metadata().vote());
                start(async move { raft.vote(request).await.map(Response::Vote) })
            }
            Request::PreVote(request) => {
                start(async move { raft.pre_vote(request.into_request(None)).await.map(Response::Vote) })
            }
            Request::TransferLeader(request) => {
                start(async move { raft.handle_transfer_leader(request).await.map(|_| Response::Done) })
            }
            Request::Snapshot { vote, meta, files } => {
                check_history(&vote, meta.last_log_id, node).map_err(io::Error::other)?;
                let snapshot = Snapshot::Received(receive_files(&mut reader, &files, &node.frontend.store).await?);
                let snapshot = SnapshotOf::<Types, _> { meta, snapshot };
                start(async move { raft.install_full_snapshot(vote, snapshot).await.map(Response::Snapshot) })
            }
            Request::Listen(follower) => {
                node.own.followers.hurry(follower, node.own.timing.silence());
                once(ready(Response::Done)).boxed()
            }
            Request::Read(reads) => {
                let is_first = remote_reads.is_none();
                let remote_reads = remote_reads.get_or_insert_default();
                remote_reads.serve(reads, node, programs);
                if !is_first {
                    continue;
                }
                remote_reads.responses().boxed()
            }
            Request::Subscribers(report) => match counting::count(node, &mut registration, report).await {
                Ok(position) => once(ready(Response::Position(position))).boxed(),
                Err(cause) => refuse(cause),
            },
            Request::Ask { question, until } => start(questions::answer(Arc::clone(node), question, until)),
            Request::Scan(scan) => start(remote_scan::serve(Arc::clone(node), scan)),
            Request::Submit(texts) => {
                let mut messages = vec![texts];
                ahead = add_arrived(&mut reader, &mut line, &mut messages);
                for message in prepare(messages, node, &grant, programs).await {
                    let submitted = message.and_then(|message| submit(message, node, &mut grant));
                    let is_refused = submitted.is_err();
                    let response = submitted.map_or_else(refuse, |response| Box::pin(response));
                    // After a refusal, stop serving this connection. The other member resends this batch and all
                    // later batches, so none of the later batches may run here.
                    if sender.send(response).await.is_err() || is_refused {
                        return timeout(node.own.timing.patience(), discard_input(&mut reader)).await?;
                    }
                }
                continue;
            }
        };
        if sender.send(response).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// Refuses the Raft messages of a member that is too old. Otherwise it could become a leader that this member can't
/// reach. `level` is from the `Hello` request of the connection.
fn check_sender(request: &Request, level: Option<u32>, node: &Node) -> Result<(), String> {
    if !request.is_of_raft() {
        return Ok(());
    }
    let level = level.unwrap_or(FIRST_LEVEL);
    level::check(level).map_err(|cause| format!("the sender {cause}"))?;
    Ok(node.frontend.store.check_flush_level(level)?)
}

/// Reads until the other member closes the connection. Closing it with unread input would reset it, and drop the
/// results that are not sent yet. Those of reads have no receipts.
async fn discard_input(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<()> {
    tokio::io::copy_buf(reader, &mut tokio::io::sink()).await.map(drop)
}

/// Adds the forwarded messages that have already arrived, so that they share one wait for the disk. If the reading ends
/// with something else, returns that.
fn add_arrived(
    reader: &mut (impl AsyncBufRead + Unpin),
    line: &mut Vec<u8>,
    messages: &mut Vec<Vec<Box<RawValue>>>,
) -> Option<io::Result<Option<Request>>> {
    while messages.len() < REQUESTS_IN_FLIGHT {
        match read_message(reader, line).now_or_never()? {
            Ok(Some(Request::Submit(texts))) => messages.push(texts),
            other => return Some(other),
        }
    }
    None
}

fn refuse(cause: String) -> Responses {
    once(ready(Response::Refused(cause))).boxed()
}

/// Spawns a task for a request, without waiting for earlier responses. The tasks start in the order of the calls.
fn start<E: Display>(work: impl Future<Output = Result<Response, E>> + Send + 'static) -> Responses {
    let task = spawn(async move { work.await.unwrap_or_else(|error| Response::Refused(error.to_string())) });
    once(async move { task.await.unwrap_or_else(|error| Response::Refused(error.to_string())) }).boxed()
}

/// Like [`start`], without a task, for work that only waits for its response after its first step.
fn start_here<E: Display>(work: impl Future<Output = Result<Response, E>> + Send + 'static) -> Responses {
    let mut work = Box::pin(work.map(|result| result.unwrap_or_else(|error| Response::Refused(error.to_string()))));
    match tokio::task::unconstrained(&mut work).now_or_never() {
        Some(response) => once(ready(response)).boxed(),
        None => once(work).boxed(),
    }
}

/// Responds to a `Hello` request, which has `lead` if it comes from a leader.
fn hello(lead: Option<&Lead>, receipts_term: Option<u64>, node: &Node) -> Responses {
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
    once(ready(Response::Hello(Box::new(Hello { receipts_term, ..node.hello() })))).boxed()
}

/// Delays entries while the backlog is full; heartbeats pass on other connections. Fails when the leader is about to send
/// the entries again.
async fn wait_for_backlog(request: &AppendEntriesRequest<Types>, node: &Node) -> io::Result<()> {
    let must_wait = || {
        let applied = node.frontend.leadership.applied_index();
        // A backlog without a committed entry may need this request to shrink.
        let is_applying =
            || node.raft.metrics().borrow_watched().local_committed.is_some_and(|it| it.index() > applied);
        node.backlog.locked().is_full_after(applied) && is_applying()
    };
    if request.entries.is_empty() || !must_wait() {
        return Ok(());
    }
    let room = async {
        while must_wait() {
            sleep(BACKLOG_CHECK).await;
        }
    };
    timeout(node.own.timing.patience(), room).await
}

/// Checks that this member can apply the entries of a request, and adds them to the backlog. Once stored, an unknown entry
/// would stop every start.
fn check_append(request: &AppendEntriesRequest<Types>, node: &Node) -> Result<(), String> {
    let checked = request.entries.iter().try_for_each(|entry| {
        let EntryPayload::Normal(proposal) = &entry.payload else { return Ok(()) };
        proposal.check().map(|items| node.backlog.locked().push(entry.log_id.index(), items))
    });
    if checked.is_err() {
        let cause = io::Error::other("it has an operation that this version does not know; upgrade this server");
        node.local().fail(Error::io("receiving an entry from the leader", cause));
    }
    let entries = request.entries.iter().map(|entry| entry.log_id);
    check_history(&request.vote, entries.chain(request.prev_log_id).chain(request.leader_commit), node)
}

/// Checks that a leader with these entries can have all that this member has committed, and that it has not failed.
fn check_history(leader: &Vote, entries: impl IntoIterator<Item = LogId>, node: &Node) -> Result<(), String> {
    copied::check_leader(node, leader.leader_id().term)?;
    // After a snapshot, the store can be ahead of the committed entries.
    let applied = (node.frontend.leadership.applied_term(), node.frontend.leadership.applied_index());
    let own = applied.max(node.raft.metrics().borrow_watched().local_committed.map(entry_id).unwrap_or_default());
    // A deposed leader may have entries that were never committed.
    let is_current = leader.leader_id().term >= node.local().term().max(own.0);
    if own.0 > 0 && is_current && entries.into_iter().any(|entry| contradicts(entry_id(entry), own)) {
        node.local().fail_as_diverged(&node.frontend.store.data);
    }
    node.local().failure().map_or(Ok(()), |error| Err(error.to_string()))
}

async fn append(request: AppendEntriesRequest<Types>, node: Arc<Node>) -> Result<Response, RaftError<Types>> {
    let (term, committed) = (request.vote.leader_id().term, request.leader_commit.map_or(0, |last| last.index()));
    if term >= node.local().term() {
        node.own.liveness.record_message(term);
    }
    if !request.entries.is_empty() {
        node.own.ticker.record_activity();
    }

    let response = node.raft.append_entries(request).await?;
    if response.is_ok() {
        node.frontend.leadership.record_committed(committed);
    }
    Ok(Response::Append(response.into()))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt as _, BufReader, duplex};

    use super::*;

    #[tokio::test]
    async fn arrived_messages_are_taken_in_order_and_an_incomplete_one_is_kept() {
        let (mut sender, receiver) = duplex(1024);
        let (mut reader, mut line, mut messages) = (BufReader::new(receiver), Vec::new(), Vec::new());
        sender.write_all(b"{\"submit\":[1]}\n{\"submit\":[2]}\n{\"sub").await.unwrap();
        assert!(add_arrived(&mut reader, &mut line, &mut messages).is_none());
        assert_eq!(messages.len(), 2);
        sender.write_all(b"mit\":[3]}\n{\"hello\":{\"version\":1}}\n{\"submit\":[4]}\n").await.unwrap();
        let ahead = add_arrived(&mut reader, &mut line, &mut messages);
        assert!(matches!(ahead, Some(Ok(Some(Request::Hello { .. })))));
        assert_eq!(messages.iter().flatten().map(|text| text.get()).collect::<Vec<_>>(), ["1", "2", "3"]);
    }
}
