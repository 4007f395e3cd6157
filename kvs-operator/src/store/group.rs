//! `Group`: what the leader of a replicated store reports of its members.

use kube::ResourceExt;
use serde::Deserialize;

use crate::crd::MemberRole;
use crate::names;

/// A member has caught up if it lacks at most this many entries of the log.
const LAG: u64 = 100;

/// What a member reports of its group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// The address of the leader, if there is one.
    pub leader: Option<String>,
    /// How many more members may fail. Only the leader reports this.
    pub spare_members: Option<usize>,
    /// The members.
    pub members: Vec<GroupMember>,
}

/// What a member reports of another one.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupMember {
    /// Its address.
    pub address: String,
    /// Whether it takes part in decisions.
    pub votes: bool,
    /// The number of log entries that it lacks. Only the leader reports this.
    pub missing_entries: Option<u64>,
}

impl GroupMember {
    fn has_caught_up(&self) -> bool {
        self.votes && self.missing_entries.is_some_and(|missing| missing <= LAG)
    }
}

/// The pod at an address.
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

    /// Whether every member responds, takes part in decisions and has nearly all entries.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        // The pod on a lost node stays ready for a while, and on an idle store it lacks no entries.
        let all_respond = self.spare_members >= Some(self.members.len().saturating_sub(1) / 2);
        self.leader.is_some() && all_respond && self.members.iter().all(GroupMember::has_caught_up)
    }

    /// Whether all members are among the first `count` pods of the store.
    pub(super) fn is_within(&self, store: &str, count: u8) -> bool {
        self.members
            .iter()
            .all(|member| (0..count).any(|ordinal| pod_at(&member.address) == names::member(store, ordinal)))
    }

    /// The same group without the numbers that change all the time.
    #[must_use]
    pub fn outline(&self) -> (Option<&str>, Vec<(&str, bool)>) {
        let members = self.members.iter().map(|member| (member.address.as_str(), member.votes));
        (self.leader.as_deref(), members.collect())
    }
}

/// The number of pods of a group, as the operator noted it on the StatefulSet or on the PVC of the first member. The note also
/// holds while the store is hibernated, and the PVC's after the store was deleted.
pub(super) fn recorded_pods<K: ResourceExt>(object: &K) -> Option<u8> {
    object.annotations().get(names::MEMBERS)?.parse().ok()
}
