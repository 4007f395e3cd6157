//! Decides when this member campaigns, and for whom it may vote. On the leader, checks that a majority still responds.
//!
//! A follower campaigns when the leader has been silent for too long. Both heartbeats and probes end the silence. The
//! probes come from other threads of the leader, so a slow disk or a large entry causes no election. The followers
//! campaign one after another, because a split vote takes long on a slow network.
//! Each campaign begins with a pre-vote, which changes nothing if the others still have a leader.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};

use crate::base::platform::random;
use crate::base::tasks::Instant;
use crate::base::ticker::IDLE_INTERVAL;
use crate::base::timing::Timing;
use crate::group::clocks::wrong_clocks;
use crate::group::copied;
use crate::node::Node;
use crate::peers::liveness::TICK;
use crate::storage::types::{EntryId, Types};

/// Watches the leader, or the followers if this member leads. Runs until the member stops.
pub(crate) async fn watch(node: Arc<Node>) {
    let (timing, receiver) = (node.own.timing, node.raft.metrics());
    // The time since the last campaign of any member. A member that has just started has no leader to wait for.
    let mut pause = timing.silence() - timing.heartbeat();
    let (mut term, mut jitter) = (receiver.borrow_watched().current_term, random_jitter(timing));
    loop {
        let tick = node.own.ticker.tick(TICK).await;
        let metrics = receiver.borrow_watched().clone();

        // openraft reports a new term only after the fsync of the vote. A campaign that began during that fsync would
        // depose the winner.
        let newest_term = metrics.current_term.max(node.requested_term.load(Ordering::Relaxed));
        let is_new_term = std::mem::replace(&mut term, newest_term) != newest_term;
        pause = if is_new_term { TICK } else { pause + tick };

        if metrics.current_leader == Some(metrics.id) {
            // A probe may have set the clock by the former leader's just after the election.
            node.own.clock.stop_following();
            check_majority(&node, &metrics);
            continue;
        }

        let silence = node.own.liveness.tick(tick);
        stay_active_if_late(&node, silence);
        let Some(overdue) = silence.min(pause).checked_sub(timing.silence()) else { continue };

        let is_due = overdue >= turn(&node, &metrics) * timing.heartbeat() + jitter;
        if is_due && may_vote_for(&node, node.frontend.leadership.last_entry()) {
            (pause, jitter) = (Duration::ZERO, random_jitter(timing));
            if node.raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
    }
}

/// Keeps the ticks short if the `silence` of another member could reach its limit within the tick of an idle member.
fn stay_active_if_late(node: &Node, silence: Duration) {
    if silence + IDLE_INTERVAL + 2 * TICK >= node.own.timing.silence() {
        node.own.ticker.record_activity();
    }
}

/// Separates two members that have the same turn, because their views of the membership differ.
fn random_jitter(timing: Timing) -> Duration {
    timing.round_trip * u32::try_from(random() % 100).expect("the remainder is below 100") / 100
}

/// How many voters campaign before this one: those with a right clock, then those with a newer log, because a spare
/// follower lags and can't win, and then those with a lower node id.
fn turn(node: &Node, metrics: &RaftMetrics<Types>) -> u32 {
    let (members, own) = (metrics.membership_config.membership(), node.frontend.leadership.last_entry());
    let last_entry = |voter| node.network.last_entry(&members.get_node(&voter)?.addr, voter);
    let others = members.voter_ids().filter(|voter| Some(*voter) != metrics.current_leader);
    let wrong = wrong_clocks(node);
    let rank = |voter, last_entry| (!wrong.contains(&voter), last_entry, Reverse(voter));
    others.map(|voter| u32::from(rank(voter, last_entry(voter).or(own)) > rank(metrics.id, own))).sum()
}

/// Records whether this leader still has a majority. A leader without one stops its heartbeats. Otherwise the followers
/// that it still reaches would refuse to vote, and could block every election.
fn check_majority(node: &Node, metrics: &RaftMetrics<Types>) {
    let members = metrics.membership_config.membership();
    let responds = |voter: &&u64| silence_of(node, metrics, **voter) < node.own.timing.silence();
    let has_majority =
        members.get_joint_config().iter().all(|voters| voters.iter().filter(responds).count() > voters.len() / 2);
    // Each call of `heartbeat` wakes openraft.
    if node.raft.runtime_config().is_heartbeat_enabled() != has_majority {
        node.raft.runtime_config().heartbeat(has_majority);
    }

    let is_alone = members.voter_ids().eq([metrics.id]);
    let acknowledged =
        if is_alone { Some(Instant::now()) } else { metrics.last_quorum_acked.map(|at| at.into_inner()) };
    acknowledged.inspect(|at| node.own.liveness.record_acknowledgement(*at));
    let is_stalled = node.own.liveness.is_stalled(acknowledged);
    node.own.liveness.record_majority(metrics.current_term, has_majority && !is_stalled);

    let unacknowledged_for = acknowledged.map_or(node.own.timing.silence(), |at| at.elapsed());
    let silences = members.get_joint_config().iter().flatten().map(|voter| silence_of(node, metrics, *voter));
    stay_active_if_late(node, silences.fold(unacknowledged_for, Duration::max));
}

/// The time since a voter has answered a probe. After a failed probe, the voter counts as silent at once.
fn silence_of(node: &Node, metrics: &RaftMetrics<Types>, voter: u64) -> Duration {
    if voter == metrics.id {
        return Duration::ZERO;
    }

    let contact = metrics.membership_config.membership().get_node(&voter).and_then(|at| node.network.contact(&at.addr));
    contact.filter(|it| it.hello.node == voter).map_or(node.own.timing.silence(), |it| it.at.elapsed())
}

/// Whether this member may vote for a candidate, or for itself, whose log ends with `last_entry`.
///
/// Raft compares the candidate's log with the voter's own. After a start, that is not enough: the disk may have been
/// reverted to a snapshot, and only a leader would notice. So for a while, the candidate must also be as new as
/// every other voter that responds.
pub(crate) fn may_vote_for(node: &Node, last_entry: Option<EntryId>) -> bool {
    node.fail_if_replaced();
    if node.local().failure().is_some() {
        return false;
    }
    if node.local().birth.is_copy() {
        return copied::is_newest_of_all(node, last_entry);
    }
    if node.frontend.leadership.has_joined() || node.started_at.elapsed() > 2 * node.own.timing.outage() {
        return true;
    }
    let voters: Vec<u64> = node.raft.voter_ids().collect();
    let contacts = node.network.contacts();
    contacts.values().all(|contact| !voters.contains(&contact.hello.node) || contact.hello.last_entry <= last_entry)
}
