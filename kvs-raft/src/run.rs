//! Runs the tasks of a member, and passes the operations of its clients to the leader.

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Error;
use openraft::Instant as _;

use crate::machine::Listener;
use crate::node::{Leader, Node};
use crate::peers::forward::Forwarder;
use crate::peers::server;
use crate::tasks::{Task, sleep};
use crate::{hand_over, members, shortening};

/// How long operations wait for a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(2);
/// How long operations wait for their results while there is a leader.
const RESULT_PATIENCE: Duration = Duration::from_secs(5);
/// How often a member without a leader looks for one.
const LEADER_CHECK: Duration = Duration::from_millis(2);
/// How often operations are checked that wait for their results.
const EXPIRY_CHECK: Duration = Duration::from_millis(250);

/// Serves clients and other members until the member is asked to stop.
pub(crate) async fn run(node: Arc<Node>, listener: Listener) {
    let tasks = [
        Task::spawn(server::accept(listener, Arc::clone(&node))),
        Task::spawn(Arc::clone(&node).watch_leader()),
        Task::spawn(Arc::clone(&node).confirm_reads()),
        Task::spawn(members::converge(Arc::clone(&node))),
        Task::spawn(shortening::shorten_log(Arc::clone(&node))),
        Task::spawn(expire(Arc::clone(&node))),
        Task::spawn(hand_over::when_full(Arc::clone(&node))),
        Task::spawn(stop_on_request(Arc::clone(&node))),
    ];
    pass_to_leader(&node).await;
    drop(tasks);
    if let Err(error) = node.raft.shutdown().await {
        tracing::error!(%error, "the replication did not stop cleanly");
    }
    node.front.queue.end();
}

/// Runs until the queue is closed.
async fn pass_to_leader(node: &Node) {
    let mut forwarder = Forwarder::new(Arc::clone(&node.own), Arc::clone(&node.front.queue), node.raft.metrics());
    while let Some(group) = node.front.queue.next().await {
        if node.own.home.failure().is_some() || group.is_back && group.since.elapsed() > LEADER_PATIENCE {
            group.refuse(&Error::NoLeader);
            continue;
        }
        if group.is_back {
            sleep(LEADER_CHECK).await;
        }
        let left = match node.leader() {
            Leader::Here => {
                node.propose(group).await;
                continue;
            }
            Leader::There { node, address } => forwarder.send(node, &address, group).await,
            Leader::Nobody => Err(group),
        };
        if let Err(group) = left {
            node.front.queue.put_back(group);
        }
    }
}

/// Ends the waiting for results that may never come.
async fn expire(node: Arc<Node>) {
    loop {
        sleep(EXPIRY_CHECK).await;
        let has_leader = !matches!(node.leader(), Leader::Nobody);
        node.front.queue.expire(if has_leader { RESULT_PATIENCE } else { LEADER_PATIENCE });
    }
}

async fn stop_on_request(node: Arc<Node>) {
    node.front.stop.notified().await;
    hand_over::before_stop(&node).await;
    node.front.queue.close();
}
