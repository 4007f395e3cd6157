//! Takes the requests of clients from the queue. The leader runs them in rounds, and another member forwards them to the
//! leader. Also fails the requests that wait too long.
//!
//! Invariant: the operations of a lane take effect in their order, through every change of leader. So a batch leaves only
//! when no earlier batch can return to the queue, or reach the log by another way:
//! * a new leader waits until its forwarded batches have ended;
//! * the leader waits until openraft has appended or refused a batch, before it takes the next one;
//! * a former leader refuses the operations that were forwarded to it, and their sender sends them again. If it passed
//!   them on, they could arrive after the sender has given up on them and sent later ones.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;

use crate::base::tasks::{Instant, sleep};
use crate::base::timing::allowance;
use crate::execution::propose::Proposer;
use crate::node::{Leader, Node};
use crate::peers::forward::Forwarder;
use crate::requests::pending::PendingBatch;
use crate::requests::programs::Programs;

/// How often a member without a leader checks for a new leader.
const LEADER_CHECK: Duration = Duration::from_millis(2);
/// How often pending operations are checked for a timeout.
const TIMEOUT_CHECK: Duration = Duration::from_millis(250);

/// Proposes or forwards each batch. Runs until the queue is closed.
pub(crate) async fn dispatch(node: &Arc<Node>, programs: Arc<dyn Programs>) {
    let (queue, patience) = (&node.frontend.queue, node.own.timing.patience());
    let (own, network) = (Arc::clone(&node.own), Arc::clone(&node.network));
    let mut forwarder =
        Forwarder::new(own, network, Arc::clone(&node.frontend), node.raft.metrics(), Arc::clone(&programs));
    let mut proposer = Proposer::new(Arc::clone(node), programs);
    // Since when no batch could be sent.
    let mut blocked_since: Option<Instant> = None;
    while let Some(batch) = queue.next_batch().await {
        node.own.ticker.record_activity();
        let Err(mut batch) = send(node, &mut proposer, &mut forwarder, batch).await else {
            blocked_since = None;
            continue;
        };
        let blocked_since = *blocked_since.get_or_insert_with(Instant::now);
        // Requests wait behind large writes for as long as these may take.
        let ahead_bytes = if let Leader::Local { .. } = node.leader() { proposer.unapplied_bytes() } else { 0 };
        let is_overdue = |arrived: &Instant| {
            blocked_since.max(*arrived).elapsed() > patience + allowance(ahead_bytes)
                || node.local().failure().is_some()
        };
        let overdue = batch.arrivals().take_while(is_overdue).count();
        if overdue > 0 {
            queue.requeue_after(&mut batch, overdue);
            queue.refuse(batch);
        } else {
            queue.requeue(batch);
            // Forwarded operations must not wait behind those of this member. A lack of memory delays both kinds alike, and
            // busy followers would then starve the leader's own clients.
            if !(proposer.awaits_memory() && forwarder.is_idle() && matches!(node.leader(), Leader::Local { .. })) {
                queue.prefer_forwarded();
            }
            sleep(LEADER_CHECK).await;
        }
    }
}

/// Sends a batch to the leader. Returns the batch as the error if that is not possible now.
async fn send(
    node: &Node,
    proposer: &mut Proposer,
    forwarder: &mut Forwarder,
    mut batch: PendingBatch,
) -> Result<(), PendingBatch> {
    let leader = node.leader();
    batch.refuse_forwarded_before(match leader {
        Leader::Local { term } => term.max(node.local().term()),
        Leader::Remote { .. } => u64::MAX,
        Leader::Unknown => node.local().term(),
    });
    match leader {
        _ if batch.is_empty() => Ok(()),
        _ if node.local().failure().is_some() || node.awaits_majority() => Err(batch),
        Leader::Local { term } if node.frontend.leadership.leader_term() == Some(term) => {
            if forwarder.close() || batch.is_forwarded() { proposer.propose(term, batch).await } else { Err(batch) }
        }
        Leader::Remote { node: leader, address } => {
            proposer.resign();
            forwarder.send(leader, &address, batch).await
        }
        Leader::Local { .. } | Leader::Unknown => Err(batch),
    }
}

/// Fails the requests whose results have timed out. The time in which the leader runs rounds does not count for
/// forwarded requests, because they may wait behind any number of scripts.
pub(crate) async fn fail_timed_out(node: Arc<Node>) {
    let (timing, queue) = (node.own.timing, &node.frontend.queue);
    // The leader at the last check, and its `rounds_ms`.
    let mut reported: Option<(u64, u64)> = None;
    loop {
        node.own.ticker.tick(TIMEOUT_CHECK).await;
        let leader = node.leader();
        if let Leader::Remote { node: leader, address } = &leader
            && let Some(rounds_ms) = node.network.contact(address).and_then(|contact| contact.hello.rounds_ms)
            && let Some((former, before_ms)) = reported.replace((*leader, rounds_ms))
            && former == *leader
        {
            queue.extend_timeouts(Duration::from_millis(rounds_ms.saturating_sub(before_ms)));
        }
        queue.fail_timed_out(if matches!(leader, Leader::Unknown) { timing.patience() } else { timing.outage() });
        if queue.has_sent() {
            node.own.ticker.record_activity();
        }
    }
}
