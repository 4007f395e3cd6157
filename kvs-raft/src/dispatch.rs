//! Takes the operations of clients from the queue. The leader proposes them, and another member forwards them to the
//! leader. Also confirms direct reads, and fails the operations that wait too long.
//!
//! Invariant: operations take effect in the order of the queue, through every change of leader. So a batch leaves only
//! when no earlier batch can return to the queue, or reach the log by another way:
//! * a new leader waits until its forwarded batches have ended;
//! * the leader waits until openraft has appended or refused a batch, before it takes the next one;
//! * a former leader refuses the operations that were forwarded to it, and their sender sends them again. If it passed
//!   them on, they could arrive after the sender has given up on them and sent later ones.

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::{Error, Operation};
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use openraft::{Instant as _, ReadPolicy};

use crate::node::{Leader, Node};
use crate::peers::forward::Forwarder;
use crate::queue::{DirectRead, Origin, PendingBatch};
use crate::tasks::{Instant, sleep, timeout};
use crate::types::{Batch, Callback, Proposal, Types};

/// How often a member without a leader checks for a new leader.
const LEADER_CHECK: Duration = Duration::from_millis(2);
/// How often pending operations are checked for a timeout.
const TIMEOUT_CHECK: Duration = Duration::from_millis(250);

/// Proposes or forwards each batch. Runs until the queue is closed.
pub(crate) async fn dispatch(node: &Node) {
    let (queue, patience) = (&node.frontend.queue, node.own.timing.patience());
    let (own, network) = (Arc::clone(&node.own), Arc::clone(&node.network));
    let mut forwarder = Forwarder::new(own, network, Arc::clone(queue), node.raft.metrics());
    // Since when no batch could be sent.
    let mut blocked_since: Option<Instant> = None;
    while let Some(batch) = queue.next_batch().await {
        let Err(batch) = send(node, &mut forwarder, batch).await else {
            blocked_since = None;
            continue;
        };
        let waiting_since = batch.created_at.max(*blocked_since.get_or_insert_with(Instant::now));
        if waiting_since.elapsed() > patience || node.local().failure().is_some() {
            queue.refuse(batch);
        } else {
            queue.requeue(batch);
            // Forwarded operations must not wait behind those of this member. A former leader of level 1 passes on
            // what this member has forwarded to it, so the two would wait for each other.
            queue.prefer_forwarded();
            sleep(LEADER_CHECK).await;
        }
    }
}

/// Sends a batch to the leader. Returns the batch as the error if that is not possible now.
async fn send(node: &Node, forwarder: &mut Forwarder, mut batch: PendingBatch) -> Result<(), PendingBatch> {
    let leader = node.leader();
    batch.refuse_forwarded_before(node.local().term());
    match leader {
        _ if batch.operations.is_empty() => Ok(()),
        _ if node.local().failure().is_some() => Err(batch),
        Leader::Local { term } if node.frontend.leadership.leader_term() == Some(term) => {
            if forwarder.is_idle() || batch.is_forwarded() { propose(node, term, batch).await } else { Err(batch) }
        }
        Leader::Remote { node: leader, address } => forwarder.send(leader, &address, batch).await,
        Leader::Local { .. } | Leader::Unknown => Err(batch),
    }
}

/// Appends operations to the log of all members. The operations complete when this member has applied them. Returns the
/// batch as the error if openraft refuses it.
async fn propose(node: &Node, term: u64, batch: PendingBatch) -> Result<(), PendingBatch> {
    node.own.liveness.record_proposal(batch.bytes);
    let options = &node.frontend.store.options;
    let proposal = Proposal::new(&Batch {
        at: options.clock.now(),
        max_value_bytes: options.limits.value_bytes,
        operations: batch.operations.iter().map(|operation| &**operation).collect(),
    });
    let (queue, observer) = (Arc::clone(&node.frontend.queue), Arc::clone(&options.observer));
    let (sent, began, (refuse, mut refused)) =
        (queue.mark_sent(batch), Instant::now(), tokio::sync::oneshot::channel());
    let callback = Callback(Box::new(move |result: ClientWriteResult<Types>| {
        let Some(batch) = sent.take() else { return };
        match result {
            Ok(response) => {
                observer.replicated(began.elapsed());
                batch.complete(response.data.of_operations);
            }
            // The entry was not appended, because the term is over or the lease has lapsed.
            Err(ClientWriteError::ForwardToLeader(_)) => refuse.send(batch).unwrap_or_else(|batch| queue.refuse(batch)),
            Err(_) => queue.give_up(batch),
        }
    }));
    let decided = async {
        node.raft.write(proposal).with_leader(term).responder(callback).await?;
        // This request queues behind the proposal.
        node.raft.with_raft_state(|_| ()).await
    };
    if let Err(error) = decided.await {
        tracing::error!(%error, "the replication has stopped");
    }
    refused.try_recv().map_or(Ok(()), Err)
}

/// Completes direct reads, after a majority has confirmed that this member is still the leader. If the confirmation
/// fails, retries each read through the log, unless its key was written in the meantime.
pub(crate) async fn confirm_reads(node: Arc<Node>) {
    let queue = &node.frontend.queue;
    while let Some(reads) = queue.next_reads().await {
        let confirmed_term = confirm_leadership(&node).await;
        for DirectRead { term, key, write_count, result, completion, unconfirmed } in reads {
            if confirmed_term == Some(term) {
                completion.complete(result);
            } else if queue.busy.write_count(&key) == write_count {
                // `write_count` changes with each write of the key. It is unchanged, so no write was queued since the
                // read began, and a retry is safe. The `0` is `stored_bytes`: the size of the value does not count
                // toward the size limit of the batch.
                queue.push(&Operation::Get { key }, 0, Origin::Local, completion);
            } else {
                // Fail the read instead of retrying it, because a retry could return the value of a write that the
                // client sent after this read.
                completion.complete(Err(Error::NoLeader));
            }
            // Stop counting this read as unconfirmed. `transfer_leader` waits until that count is zero.
            drop(unconfirmed);
        }
        queue.wake();
    }
}

/// The term in which a majority confirms this member as its leader.
async fn confirm_leadership(node: &Node) -> Option<u64> {
    // A confirmation sends heartbeats, which a leader without a majority must not do.
    let Leader::Local { .. } = node.leader() else { return None };
    let confirmed = timeout(node.own.timing.patience(), node.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await;
    Some(**confirmed.ok()?.ok()?.read_log_id().committed_leader_id())
}

/// Fails the operations whose results have timed out.
pub(crate) async fn fail_timed_out(node: Arc<Node>) {
    let timing = node.own.timing;
    loop {
        sleep(TIMEOUT_CHECK).await;
        let has_leader = !matches!(node.leader(), Leader::Unknown);
        node.frontend.queue.fail_timed_out(if has_leader { timing.outage() } else { timing.patience() });
    }
}
