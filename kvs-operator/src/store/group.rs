//! Evaluates reports on the Raft group. Each member of a replicated store serves such a report at `/status`.
//! This module performs no I/O.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_protocol::archive::Progress;
use kvs_protocol::hand_over::Successor;
use kvs_protocol::status::{Member, Replication, Role, Unreachable};
use serde::Deserialize;

use crate::crd::MemberRole;
use crate::names;
use crate::pod_layout::SERVER_CONTAINER;

/// The server flag that lists the addresses of all members.
pub(super) const MEMBERS_FLAG: &str = "--replication-members";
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

/// Everything that one member reports about its group and about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct View {
    pub(super) group: Group,
    role: Role,
    pub(super) term: u64,
    /// See [`Replication::last_entry`].
    pub(super) last_entry: Option<(u64, u64)>,
    pub(super) unreachable: Vec<Unreachable>,
    /// Why the member can't found, join or change its group.
    pub(super) problem: Option<String>,
    /// Whether the member's store has keys.
    pub(super) has_keys: bool,
    /// The last report of the archiver, and whether the archive was late when the member responded.
    pub(super) archive: Option<Progress>,
    pub(super) is_archive_late: bool,
    /// The standby to which the store was handed over.
    pub(super) sealed_for: Option<Successor>,
}

impl View {
    pub(super) fn new(report: Replication, has_keys: bool) -> Self {
        let Replication {
            role,
            leader,
            term,
            last_entry,
            spare_members,
            members,
            unreachable,
            problem,
            archive,
            sealed_for,
            ..
        } = report;
        let member = |Member { address, votes, missing_entries }| GroupMember { address, votes, missing_entries };
        let group = Group { leader, spare_members, members: members.into_iter().map(member).collect() };
        let now = Timestamp::now().as_millisecond().cast_unsigned();
        let is_archive_late = archive.as_ref().is_some_and(|archive| archive.fault(now).is_some());
        Self { group, role, term, last_entry, unreachable, problem, has_keys, archive, is_archive_late, sealed_for }
    }

    pub(super) fn has_leader(&self) -> bool {
        self.group.leader.is_some()
    }

    pub(super) fn has_group(&self) -> bool {
        !self.group.members.is_empty()
    }

    /// Whether the member does not vote: it is new, or it has lost its data.
    pub(super) fn is_learner(&self) -> bool {
        self.role == Role::Learner
    }

    /// The parts that affect the status of the store, without the counters that change with each write.
    pub(super) fn outline(&self) -> impl PartialEq {
        let causes: Vec<_> = self.unreachable.iter().map(|member| (&member.address, member.cause)).collect();
        let archive = self.archive.as_ref().map(|it| {
            (it.range_ms.map(|(start, _)| start), it.gaps, it.problem.is_some(), it.is_halted, it.former_data_ms)
        });
        (self.group.outline(), causes, archive, self.is_archive_late, self.sealed_for)
    }
}

impl GroupMember {
    fn has_caught_up(&self) -> bool {
        self.votes && self.missing_entries.is_some_and(|missing| missing <= LAG)
    }
}

/// The name of the pod in a member's address.
pub(super) fn pod_at(address: &str) -> &str {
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

    /// The pods of the voters.
    pub(super) fn voters(&self) -> impl Iterator<Item = &str> {
        self.members.iter().filter(|member| member.votes).map(|member| pod_at(&member.address))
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

/// The value of `MEMBERS_FLAG` in a pod or a pod template; `None` if its server runs alone.
pub(super) fn member_list(pod: &PodSpec) -> Option<&str> {
    let command = pod.containers.iter().find(|container| container.name == SERVER_CONTAINER)?.command.as_ref()?;
    command.iter().skip_while(|word| *word != MEMBERS_FLAG).nth(1).map(String::as_str)
}

/// Whether the server of a pod is configured as a member of a group.
pub(super) fn is_replicated(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(member_list).is_some()
}
