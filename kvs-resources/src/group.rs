//! Evaluates reports on the Raft group. Each member of a replicated store serves such a report at `/status`.
//!
//! Invariant: a member that did not respond never counts as one that has lost its data.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kvs_protocol::archive::Progress;
use kvs_protocol::hand_over::Successor;
use kvs_protocol::status::{Member, Replication, Role, Unreachable};
use serde::Deserialize;

use crate::advice::without_emptying;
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

/// Everything that one member reports about its group and about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The leader and the members.
    pub group: Group,
    /// The role of the member.
    pub role: Role,
    /// Whether the member serves clients.
    pub is_ready: bool,
    /// The member's Raft term.
    pub term: u64,
    /// See [`Replication::last_entry`].
    pub last_entry: Option<(u64, u64)>,
    /// The members that this one can't reach.
    pub unreachable: Vec<Unreachable>,
    /// Why the member can't found, join or change its group.
    pub problem: Option<String>,
    /// Whether the member's store has keys.
    pub has_keys: bool,
    /// The last report of the archiver.
    pub archive: Option<Progress>,
    /// Whether the archive was late when the member responded.
    pub is_archive_late: bool,
    /// The standby to which the store was handed over.
    pub sealed_for: Option<Successor>,
}

/// The views of the members that have responded, by the names of their pods.
#[derive(Debug, Clone, Copy)]
pub struct Views<'a>(pub &'a BTreeMap<String, View>);

impl View {
    /// The view in the report of a member.
    pub fn new(report: Replication, has_keys: bool) -> Self {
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
            not_ready,
            ..
        } = report;
        let member = |Member { address, votes, missing_entries, .. }| GroupMember { address, votes, missing_entries };
        let group = Group { leader, spare_members, members: members.into_iter().map(member).collect() };
        let now = Timestamp::now().as_millisecond().cast_unsigned();
        let is_archive_late = archive.as_ref().is_some_and(|archive| archive.fault(now).is_some());
        let is_ready = not_ready.is_none();
        Self {
            group,
            role,
            is_ready,
            term,
            last_entry,
            unreachable,
            problem: problem.as_deref().map(without_emptying),
            has_keys,
            archive,
            is_archive_late,
            sealed_for,
        }
    }

    /// Whether the member reports a leader.
    pub fn has_leader(&self) -> bool {
        self.group.leader.is_some()
    }

    /// Whether the member has founded or joined a group.
    pub fn has_group(&self) -> bool {
        !self.group.members.is_empty()
    }

    /// Whether the member does not vote: it is new, or it has lost its data.
    pub fn is_learner(&self) -> bool {
        self.role == Role::Learner
    }

    /// Whether both this member, in `pod`, and the leader report that it votes and has the data. The report of the leader
    /// alone could still describe the member from before the loss of its volume.
    pub fn has_caught_up(&self, pod: &str, leader: &Self) -> bool {
        let votes = !self.is_learner() && self.is_ready && self.term == leader.term;
        let is_reached = leader.unreachable.iter().all(|member| pod_at(&member.address) != pod);
        let mut members = leader.group.members.iter();
        votes && is_reached && members.any(|member| pod_at(&member.address) == pod && member.has_caught_up())
    }

    /// The parts that affect the status of the store, without the counters that change with each write.
    pub fn outline(&self) -> impl PartialEq {
        let causes: Vec<_> = self.unreachable.iter().map(|member| (&member.address, member.cause)).collect();
        let archive = self.archive.as_ref().map(|it| {
            (it.range_ms.map(|(start, _)| start), it.gaps, it.problem.is_some(), it.is_halted, it.former_data_ms)
        });
        (self.group.outline(), causes, archive, self.is_archive_late, self.sealed_for)
    }
}

impl<'a> Views<'a> {
    /// The pod of the leader, if any member reports one.
    pub fn leader(self) -> Option<&'a str> {
        self.0.values().find_map(|view| view.group.leader.as_deref()).map(pod_at)
    }

    /// The member with the newest log entry: the highest term, and then the highest index. The first one wins a tie.
    pub fn newest(self) -> Option<(&'a str, &'a View)> {
        let with_group = self.0.iter().rev().filter(|(_, view)| view.has_group());
        with_group.max_by_key(|(_, view)| view.last_entry).map(|(pod, view)| (pod.as_str(), view))
    }

    /// The pod of a member that has data but no group, and so waits to found one, as after a recovery.
    pub fn founder(self) -> Option<&'a str> {
        self.0.iter().find(|(_, view)| !view.has_group() && view.has_keys).map(|(pod, _)| pod.as_str())
    }

    /// Whether a majority of the voters responds and still has its data.
    pub fn has_majority(self) -> bool {
        let voters = self.voters();
        let with_data = voters.iter().filter(|pod| self.0.get(**pod).is_some_and(|view| !view.is_learner()));
        with_data.count() * 2 > voters.len()
    }

    /// The voters that report the loss of their data, if they are so many that the others can never elect a leader.
    pub fn lost_majority(self) -> Option<Vec<&'a str>> {
        if self.leader().is_some() || self.founder().is_some() {
            return None;
        }
        let voters = self.voters();
        let mut lost = voters.clone();
        lost.retain(|pod| self.0.get(*pod).is_some_and(View::is_learner));
        let remaining = voters.len() - lost.len();
        (!lost.is_empty() && remaining * 2 <= voters.len()).then_some(lost)
    }

    /// The pods of the voters, as the member with the newest entry has last seen them.
    fn voters(self) -> Vec<&'a str> {
        self.newest().map(|(_, view)| view.group.voters().collect()).unwrap_or_default()
    }
}

impl GroupMember {
    fn has_caught_up(&self) -> bool {
        self.votes && self.missing_entries.is_some_and(|missing| missing <= LAG)
    }
}

/// The name of the pod in a member's address.
pub fn pod_at(address: &str) -> &str {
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
    pub fn voters(&self) -> impl Iterator<Item = &str> {
        self.members.iter().filter(|member| member.votes).map(|member| pod_at(&member.address))
    }

    /// Whether all members are among the first `count` pods of the store.
    pub fn is_within(&self, store: &str, count: u8) -> bool {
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
