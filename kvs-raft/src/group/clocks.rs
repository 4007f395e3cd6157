//! Finds the members whose clocks are wrong. Keys expire by the leader's clock, so such a member is the last choice for
//! a leader. It may still lead, because a group without a leader serves nothing.
//!
//! Invariant: a leader follows a forward step of its clock only if most clocks agree, or if only two clocks are known.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;

use crate::base::tasks::Instant;
use crate::node::Node;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Two clocks differ if they are further apart, in milliseconds.
pub(super) const MAX_CLOCK_OFFSET_MS: u64 = 1_000;

/// The members, including this one, whose clocks differ from most clocks. Of only two clocks, either may be right.
pub(super) fn wrong_clocks(node: &Node) -> BTreeSet<u64> {
    // In an election, the clock of the lost leader decides between the two others.
    let contacts = node.network.contacts_within(2 * node.own.timing.outage());
    let others = contacts.iter().filter_map(|contact| Some((contact.hello.node, contact.clock_offset_ms?)));
    let offsets: Vec<(u64, i64)> = others.chain([(*node.raft.node_id(), 0)]).collect();
    let differing = |own: i64| offsets.iter().filter(|(_, other)| other.abs_diff(own) > MAX_CLOCK_OFFSET_MS).count();
    offsets.iter().filter(|(_, offset)| differing(*offset) > offsets.len() / 2).map(|(member, _)| *member).collect()
}

/// Holds each forward step of this member's clock until the other members confirm it. Runs until the member stops.
pub(crate) async fn follow_agreed_steps(node: Arc<Node>) {
    let clock = &node.own.clock;
    clock.hold_steps(node.own.members.len() > 1);
    let mut noticed_at = None;
    loop {
        node.own.ticker.tick(CHECK_INTERVAL).await;
        let time = clock.machine_time();
        noticed_at = clock.has_held_step().then(|| noticed_at.unwrap_or_else(|| notice_step(&node)));
        if noticed_at.is_some_and(|since| is_agreed(&node, since)) {
            tracing::info!(step_ms = time.saturating_sub(clock.now()), "keys now expire by the new time of this clock");
            clock.advance_to(time);
        }
    }
}

fn notice_step(node: &Node) -> Instant {
    tracing::warn!(
        "the clock of this machine has jumped ahead; keys expire by the former time until most members agree"
    );
    node.network.hurry();
    Instant::now()
}

/// Earlier probes were compared with the time before the step.
fn is_agreed(node: &Node, since: Instant) -> bool {
    let contacts = node.network.contacts_within(Duration::MAX);
    let offsets: Vec<i64> =
        contacts.iter().filter(|it| it.asked_at >= since).filter_map(|it| it.clock_offset_ms).collect();
    let agreeing = 1 + offsets.iter().filter(|offset| offset.unsigned_abs() <= MAX_CLOCK_OFFSET_MS).count();
    // Of only two clocks, either may be right.
    agreeing > node.own.members.len() / 2 || offsets.len() == 1 && since.elapsed() > node.own.timing.outage()
}
