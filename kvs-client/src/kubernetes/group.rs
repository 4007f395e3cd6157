//! Collects the `/status` responses of a replicated store's members for [`Views`], which has the rules of a group.
//! This module performs no I/O.

use std::collections::BTreeMap;

use kvs_protocol::status::Status;
use kvs_resources::group::{View, Views, pod_at};

/// The members that responded, by the names of their pods.
#[derive(Debug, Default)]
pub(super) struct Group(pub(super) BTreeMap<String, View>);

/// Reads a member's `/status`; `None` if its server runs alone, or is still opening its data.
pub(super) fn view_of(status: &Status) -> Option<View> {
    Some(View::new(status.replication.clone()?, status.keys > Some(0)))
}

impl Group {
    pub(super) fn views(&self) -> Views<'_> {
        Views(&self.0)
    }

    /// Whether a voter does not respond to the leader, or a member can't reach another one.
    pub(super) fn has_broken_link(&self) -> bool {
        self.0.values().any(|view| {
            let all_spare = view.group.voters().count().saturating_sub(1) / 2;
            view.group.spare_members.is_some_and(|spare| spare < all_spare) || !view.unreachable.is_empty()
        })
    }

    /// What the members report as wrong.
    pub(super) fn complaints(&self) -> Vec<String> {
        let mut complaints = Vec::new();
        for (pod, view) in &self.0 {
            for other in &view.unreachable {
                complaints.push(format!("{pod}: can't reach {} ({})", pod_at(&other.address), other.message));
            }
            if view.unreachable.is_empty()
                && let Some(problem) = &view.problem
            {
                complaints.push(format!("{pod}: {problem}"));
            }
        }
        complaints
    }
}

/// The `/status` of a member of `count` voters without a leader. A member without a last entry has lost its data.
#[cfg(test)]
pub(super) fn status(count: usize, last_entry: Option<(u64, u64)>) -> serde_json::Value {
    let voter = |ordinal| serde_json::json!({"address": format!("orders-{ordinal}.orders-peers:4001"), "votes": true});
    let members: Vec<_> = (0..count).filter(|_| last_entry.is_some()).map(voter).collect();
    let role = if last_entry.is_some() { "follower" } else { "learner" };
    serde_json::json!({"keys": 0, "replication": {"role": role, "lastEntry": last_entry, "members": members}})
}
