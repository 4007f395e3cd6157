//! Parses and evaluates reports on the Raft group. Each member of a replicated store serves such a report at `/status`.
//! This module performs no I/O.

use kube::ResourceExt;
use serde::Deserialize;

use crate::crd::MemberRole;
use crate::names;

/// A member counts as caught up if it is at most this many log entries behind the leader.
const LAG: u64 = 100;

/// A member's report on its group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// The address of the leader, if there is one.
    pub leader: Option<String>,
    /// How many more members can fail before the group loses its quorum. Only the leader reports this number.
    pub spare_members: Option<usize>,
    /// The members.
    pub members: Vec<GroupMember>,
}

/// One member in a report.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupMember {
    /// The member's address.
    pub address: String,
    /// Whether the member is a voter.
    pub votes: bool,
    /// How many log entries the member is behind the leader. Only the leader reports this number.
    pub missing_entries: Option<u64>,
}

impl GroupMember {
    fn has_caught_up(&self) -> bool {
        self.votes && self.missing_entries.is_some_and(|missing| missing <= LAG)
    }
}

/// The name of the pod in a member's address.
fn pod_at(address: &str) -> &str {
    address.split('.').next().unwrap_or_default()
}

impl Group {
    /// The role of a pod; `None` if it does not belong to the group.
    #[must_use]
    pub fn role(&self, pod: &str) -> Option<MemberRole> {
        let member = self.members.iter().find(|member| pod_at(&member.address) == pod)?;
        Some(match &self.leader {
            Some(leader) if pod_at(leader) == pod => MemberRole::Leader,
            _ if member.votes => MemberRole::Follower,
            _ => MemberRole::Learner,
        })
    }

    /// Whether the group has a leader, and every member responds, is a voter and has caught up.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        // Use `spare_members` to check that every member responds. Readiness and lag are not enough: a pod on a lost
        // node stays ready for a while, and has no lag if the store receives no writes.
        let all_respond = self.spare_members >= Some(self.members.len().saturating_sub(1) / 2);
        self.leader.is_some() && all_respond && self.members.iter().all(GroupMember::has_caught_up)
    }

    /// Whether all members are among the first `count` pods of the store.
    pub(super) fn is_within(&self, store: &str, count: u8) -> bool {
        self.members
            .iter()
            .all(|member| (0..count).any(|ordinal| pod_at(&member.address) == names::member(store, ordinal)))
    }

    /// Returns the leader and the members, omitting the counters that change with each write.
    #[must_use]
    pub fn outline(&self) -> (Option<&str>, Vec<(&str, bool)>) {
        let members = self.members.iter().map(|member| (member.address.as_str(), member.votes));
        (self.leader.as_deref(), members.collect())
    }
}

/// Reads a replicated store's pod count from the annotation `names::MEMBERS`. `object` is the StatefulSet or the first
/// member's PVC. Both keep the annotation while the store is hibernated. The PVC's annotation also outlives the store.
pub(super) fn recorded_pods<K: ResourceExt>(object: &K) -> Option<u8> {
    object.annotations().get(names::MEMBERS)?.parse().ok()
}
