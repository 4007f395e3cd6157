//! Runs the tasks of a member. They run on the Raft thread, and end when the member stops.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::platform::Listener;
use crate::base::tasks::Task;
use crate::execution::{confirm, dispatch};
use crate::group::{
    clocks, copied, damage, election, hand_over, health, log_compaction, membership, missing_files, subscribers,
};
use crate::node::Node;
use crate::requests::programs::Programs;
use crate::{clients, peer_server, shards};

/// Serves clients and other members until the member is asked to stop.
///
/// The member's link has its group when this function returns, before the result is polled.
pub(crate) fn run(node: Arc<Node>, listener: Listener, programs: Arc<dyn Programs>) -> impl Future<Output = ()> {
    let clients = Task::spawn(clients::join(&node));
    async move {
        serve(node, listener, programs).await;
        drop(clients);
    }
}

async fn serve(node: Arc<Node>, listener: Listener, programs: Arc<dyn Programs>) {
    let tasks = [
        Task::spawn(peer_server::accept(listener, Arc::clone(&node), Arc::clone(&programs))),
        Task::spawn(Arc::clone(&node).watch_leader()),
        Task::spawn(election::watch(Arc::clone(&node))),
        Task::spawn(confirm::confirm_reads(Arc::clone(&node))),
        Task::spawn(dispatch::fail_timed_out(Arc::clone(&node))),
        Task::spawn(membership::converge(Arc::clone(&node))),
        Task::spawn(log_compaction::compact_log(Arc::clone(&node))),
        Task::spawn(health::log_warnings(Arc::clone(&node))),
        Task::spawn(hand_over::when_full(Arc::clone(&node))),
        Task::spawn(damage::watch(Arc::clone(&node))),
        Task::spawn(missing_files::watch(Arc::clone(&node))),
        Task::spawn(copied::accept(Arc::clone(&node))),
        Task::spawn(clocks::follow_agreed_steps(Arc::clone(&node))),
        Task::spawn(subscribers::collect(Arc::clone(&node))),
        Task::spawn(subscribers::report_listeners(Arc::clone(&node))),
        Task::spawn(shards::run(Arc::clone(&node))),
        Task::spawn(stop_on_request(Arc::clone(&node))),
    ];
    dispatch::dispatch(&node, programs).await;
    drop(tasks);
    if let Err(error) = node.raft.shutdown().await {
        tracing::error!(%error, "the replication did not stop cleanly");
    }
    node.network.set_addresses(&BTreeSet::new());
    node.own.clock.stop_following();
    node.own.clock.hold_steps(false);
    node.frontend.queue.fail_sent();
}

/// Waits for the stop signal, transfers leadership, and closes the queue, which ends `run`.
async fn stop_on_request(node: Arc<Node>) {
    node.frontend.stop.notified().await;
    hand_over::before_stop(&node).await;
    node.frontend.queue.close();
}
