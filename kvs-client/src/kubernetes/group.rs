//! Combines the `/status` responses of a replicated store's members, for `doctor` and `recover`. This module performs
//! no I/O.
//!
//! Invariant: a member that did not respond never counts as one that has lost its data.

use kvs_protocol::status::{Replication, Role, Status};

/// The members that responded, in the order of their pods.
#[derive(Debug, Default)]
pub(super) struct Group(pub(super) Vec<Member>);

/// A member that has responded.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) pod: String,
    has_keys: bool,
    pub(super) view: Replication,
}

/// The name of the pod in a member's address.
pub(super) fn pod_at(address: &str) -> &str {
    address.split('.').next().unwrap_or_default()
}

impl Member {
    /// Reads a member's `/status`; `None` if its server runs alone, or is still opening its data.
    pub(super) fn of(pod: &str, status: &Status) -> Option<Self> {
        Some(Self { pod: pod.to_owned(), has_keys: status.keys > Some(0), view: status.replication.clone()? })
    }

    pub(super) fn has_group(&self) -> bool {
        !self.view.members.is_empty()
    }

    /// The pods of the voters, as this member last saw them.
    fn voters(&self) -> Vec<&str> {
        self.view.voters().map(|member| pod_at(&member.address)).collect()
    }

    /// What the member reports as wrong.
    fn complaints(&self) -> impl Iterator<Item = String> {
        let unreachable = self
            .view
            .unreachable
            .iter()
            .map(|other| format!("can't reach {} ({})", pod_at(&other.address), other.message));
        let problem = self.view.problem.clone().filter(|_| self.view.unreachable.is_empty());
        unreachable.chain(problem).map(|text| format!("{}: {text}", self.pod))
    }
}

impl Group {
    /// The pod of the leader, if any member reports one.
    pub(super) fn leader(&self) -> Option<&str> {
        self.0.iter().find_map(|member| member.view.leader.as_deref()).map(pod_at)
    }

    /// The member with the newest log entry: the highest term, and then the highest index.
    pub(super) fn newest(&self) -> Option<&Member> {
        self.0.iter().rev().filter(|member| member.has_group()).max_by_key(|member| member.view.last_entry)
    }

    /// A member that has data but no group, and so waits to found one, as after a recovery.
    pub(super) fn founder(&self) -> Option<&Member> {
        self.0.iter().find(|member| !member.has_group() && member.has_keys)
    }

    /// Whether a majority of the voters responds and still has its data.
    pub(super) fn has_majority(&self) -> bool {
        self.count_voters(|member| member.is_some_and(|member| member.view.role != Role::Learner)) == Some(true)
    }

    /// Whether so many voters report the loss of their data that the others can never elect a leader.
    pub(super) fn has_lost_majority(&self) -> bool {
        let may_have_majority =
            self.count_voters(|member| member.is_none_or(|member| member.view.role != Role::Learner));
        self.leader().is_none() && self.founder().is_none() && may_have_majority == Some(false)
    }

    /// Whether `counts` holds for a majority of the voters; `None` if no member has a list of voters. The argument of
    /// `counts` is `None` for a voter that did not respond.
    fn count_voters(&self, counts: impl Fn(Option<&Member>) -> bool) -> Option<bool> {
        let voters = Some(self.newest()?.voters()).filter(|voters| !voters.is_empty())?;
        let counted = voters.iter().filter(|pod| counts(self.0.iter().find(|member| member.pod == **pod)));
        Some(counted.count() * 2 > voters.len())
    }

    /// Whether a voter does not respond to the leader, or a member can't reach another one.
    pub(super) fn has_broken_link(&self) -> bool {
        self.0.iter().any(|member| {
            let all_spare = member.voters().len().saturating_sub(1) / 2;
            member.view.spare_members.is_some_and(|spare| spare < all_spare) || !member.view.unreachable.is_empty()
        })
    }

    /// What the members report as wrong.
    pub(super) fn complaints(&self) -> Vec<String> {
        self.0.iter().flat_map(Member::complaints).collect()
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
