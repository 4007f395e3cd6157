//! Runs the tasks of a member, and proposes or forwards the operations of its clients. All tasks run on the Raft
//! thread, and end when the member stops.

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Error;
use openraft::Instant as _;

use crate::node::{Leader, Node};
use crate::peers::forward::Forwarder;
use crate::peers::server;
use crate::platform::Listener;
use crate::tasks::{Task, sleep};
use crate::{hand_over, log_compaction, membership};

/// How long operations wait for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long operations wait for their results while there is a leader.
const RESULT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a member without a leader checks for a new leader.
const LEADER_CHECK: Duration = Duration::from_millis(2);
/// How often pending operations are checked for a timeout.
const TIMEOUT_CHECK: Duration = Duration::from_millis(250);

/// Serves clients and other members until the member is asked to stop.
pub(crate) async fn run(node: Arc<Node>, listener: Listener) {
    let tasks = [
        Task::spawn(server::accept(listener, Arc::clone(&node))),
        Task::spawn(Arc::clone(&node).watch_leader()),
        Task::spawn(Arc::clone(&node).confirm_reads()),
        Task::spawn(membership::converge(Arc::clone(&node))),
        Task::spawn(log_compaction::compact_log(Arc::clone(&node))),
        Task::spawn(fail_timed_out(Arc::clone(&node))),
        Task::spawn(hand_over::when_full(Arc::clone(&node))),
        Task::spawn(stop_on_request(Arc::clone(&node))),
    ];
    pass_to_leader(&node).await;
    drop(tasks);
    if let Err(error) = node.raft.shutdown().await {
        tracing::error!(%error, "the replication did not stop cleanly");
    }
    node.frontend.queue.fail_sent();
}

/// Proposes each batch if this member is the leader, and otherwise forwards it. Runs until the queue is closed.
async fn pass_to_leader(node: &Node) {
    let mut forwarder = Forwarder::new(Arc::clone(&node.own), Arc::clone(&node.frontend.queue), node.raft.metrics());
    while let Some(batch) = node.frontend.queue.next_batch().await {
        if node.own.local.failure().is_some() || (batch.is_requeued && batch.created_at.elapsed() > LEADER_TIMEOUT) {
            batch.fail(&Error::NoLeader);
            continue;
        }
        if batch.is_requeued {
            sleep(LEADER_CHECK).await;
        }
        let sent = match node.leader() {
            Leader::Local => {
                node.propose(batch).await;
                continue;
            }
            Leader::Remote { node, address } => forwarder.send(node, &address, batch).await,
            Leader::Unknown => Err(batch),
        };
        if let Err(batch) = sent {
            node.frontend.queue.requeue(batch);
        }
    }
}

/// Fails the operations whose results have timed out.
async fn fail_timed_out(node: Arc<Node>) {
    loop {
        sleep(TIMEOUT_CHECK).await;
        let has_leader = !matches!(node.leader(), Leader::Unknown);
        node.frontend.queue.fail_timed_out(if has_leader { RESULT_TIMEOUT } else { LEADER_TIMEOUT });
    }
}

/// Waits for the stop signal, transfers leadership, and closes the queue, which ends `run`.
async fn stop_on_request(node: Arc<Node>) {
    node.frontend.stop.notified().await;
    hand_over::before_stop(&node).await;
    node.frontend.queue.close();
}
