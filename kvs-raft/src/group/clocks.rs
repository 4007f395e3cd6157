//! Finds the members whose clocks are wrong. Keys expire by the leader's clock, so such a member is the last choice for
//! a leader. It may still lead, because a group without a leader serves nothing.

use std::collections::BTreeSet;

use crate::node::Node;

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
