//! Changes the membership of the group step by step, until it matches the configured list of members. The leader polls
//! all members over the network, and purges the start of its log before it adds the first member. A member without a
//! group tries to found one (see `founding.rs`).
//!
//! Invariants:
//! * the leader adds or removes addresses only if a majority of the voters responds, and every responding member has
//!   the leader's member list. An outdated list on one member therefore changes nothing;
//! * new members become voters together, when all of them have caught up. A group that grows from one voter to three
//!   therefore never has exactly two voters;
//! * while a member does not respond, the voters keep their addresses. A member with a new disk still replaces the
//!   voter at its address. As an exception, a founder that waits for a majority makes a lost learner a voter too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{BasicNode, ChangeMembers, Instant as _};

use crate::base::lock::Lock as _;
use crate::base::tasks::timeout;
use crate::group::clocks::wrong_clocks;
use crate::group::copied;
use crate::group::founding::{finish_founding, found};
use crate::group::log_compaction::purge_first_entries;
use crate::node::{Node, has_caught_up};
use crate::peers::hello::Hello;
use crate::storage::types::Membership;

/// How often the membership is compared with the configured member list.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Replaces `CHECK_INTERVAL` while clients wait for the first majority.
const FOUNDING_INTERVAL: Duration = Duration::from_millis(40);

/// The advice for a member with foreign data. It deletes nothing.
const WAYS_ON: &str = "to let it join, move its data directory away; to keep that data instead, as after a restore, move \
                       those of all other members away";

/// The [`Hello`] of each member that responds, by address.
type Hellos = BTreeMap<String, Hello>;

/// One step of a membership change.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Adds a learner, which receives the log but does not vote.
    AddLearner(u64, String),
    /// Makes these members the voters, and removes all other voters.
    SetVoters(BTreeSet<u64>),
    /// Removes a member that never became a voter.
    RemoveLearner(u64),
}

/// The next step from the current to the configured membership; `None` if no step is needed or possible.
fn next_step(
    members: &Membership,
    wanted: &BTreeMap<u64, String>,
    has_caught_up: impl Fn(u64) -> bool,
) -> Option<Step> {
    if let [_, .., last] = &members.get_joint_config()[..] {
        // There are two sets of voters, so a leader crashed during a membership change. Complete it first.
        return Some(Step::SetVoters(last.clone()));
    }
    if let Some((node, address)) = wanted.iter().find(|(node, _)| members.get_node(node).is_none()) {
        return Some(Step::AddLearner(*node, address.clone()));
    }
    let voters: BTreeSet<u64> = wanted.keys().copied().collect();
    if voters.is_empty() || !voters.iter().all(|node| has_caught_up(*node)) {
        return None;
    }
    if members.voter_ids().eq(voters.iter().copied()) {
        return members.non_write_voter_ids().next().map(Step::RemoveLearner);
    }
    Some(Step::SetVoters(voters))
}

/// Founds the group or changes its membership as needed. Runs until the member stops.
pub(crate) async fn converge(node: Arc<Node>) {
    if !node.own.members.contains(&node.own.address) {
        tracing::warn!(
            address = node.own.address,
            "this server is not one of replication.members, and leaves the group"
        );
    }
    loop {
        let metrics = node.raft.metrics().borrow_watched().clone();
        node.network.set_addresses(&all_addresses(&node, metrics.membership_config.membership()));

        let problem = approach(&node, metrics.membership_config.membership()).await.err();
        let problem = finish_founding(&node).err().or(problem);
        let before = std::mem::replace(&mut *node.problem.locked(), problem.clone());
        if let Some(problem) = problem.filter(|problem| Some(problem) != before.as_ref()) {
            tracing::warn!("{problem}");
        }

        node.own.ticker.tick(if node.awaits_majority() { FOUNDING_INTERVAL } else { CHECK_INTERVAL }).await;
    }
}

/// Does this member's part in bringing the group closer to its configuration. The error is a message for the user.
async fn approach(node: &Node, members: &Membership) -> Result<(), String> {
    if is_settled(node, members) {
        return Ok(());
    }

    node.own.ticker.record_activity();
    node.fail_if_replaced();
    if let Some(loss) = find_lost_majority(node, members) {
        Err(loss)
    } else if copied::is_waiting(node) {
        Err(copied::WAITS.to_owned())
    } else if node.frontend.leadership.leader_term().is_some() {
        take_next_step(node).await
    } else if node.hello().has_group {
        Ok(())
    } else {
        found(node).await
    }
}

/// Whether the voters are exactly the configured members, and their last probes show the same list and the same group.
fn is_settled(node: &Node, members: &Membership) -> bool {
    let group = node.frontend.store.group();
    let is_in_place = |(member, at): (&u64, &BasicNode)| {
        if at.addr == node.own.address {
            return member == node.raft.node_id();
        }
        let Some(contact) = node.network.contact(&at.addr) else { return false };
        let Hello { node: responder, has_group, group: its_group, members: its_list, .. } = &contact.hello;
        let agrees = responder == member && *has_group && *its_group == group && *its_list == node.own.members;
        agrees && contact.at.elapsed() < node.own.timing.silence()
    };

    let addresses: BTreeSet<&String> = members.nodes().map(|(_, at)| &at.addr).collect();
    members.get_joint_config().len() == 1
        && members.non_write_voter_ids().next().is_none()
        && addresses.contains(&node.own.address)
        && addresses == node.own.members.iter().collect()
        && members.nodes().all(is_in_place)
}

/// Returns a message for the user if so many voters have lost their data that the group can never elect a leader.
fn find_lost_majority(node: &Node, members: &Membership) -> Option<String> {
    let is_replaced = |voter: u64| {
        let address = &members.get_node(&voter)?.addr;
        node.network.contact(address).filter(|contact| contact.hello.node != voter).map(|_| address.as_str())
    };
    let lost: Vec<&str> = members.voter_ids().filter_map(is_replaced).collect();
    // A follower may know only an outdated membership, so the loss counts only while there is no leader.
    (2 * lost.len() > members.voter_ids().count() && node.own.liveness.is_outage()).then(|| {
        let lost = lost.join(", ");
        format!("most members have lost their data ({lost}); mount their disks, or if these are gone, run `recover` on the member with the newest data")
    })
}

/// Takes the next step towards the configured membership. On failure, returns a message that tells the user what to
/// fix.
async fn take_next_step(node: &Node) -> Result<(), String> {
    let metrics = node.raft.metrics().borrow_watched().clone();
    let members = metrics.membership_config.membership();
    let hellos = request_all_hellos(node, members).await;
    let agreed = check_lists(&node.own.members, members, &hellos);
    // If the members disagree on the member list, keep the addresses of the current voters. The leader can then still
    // replace a member that lost its disk, because the replacement has the same address.
    let addresses = if agreed.is_ok() { node.own.members.clone() } else { voter_addresses(members) };
    let (mut wanted, mut unresponsive) = (BTreeMap::new(), None);
    let has_first_majority =
        node.awaits_majority() && 2 * addresses.iter().filter(|at| hellos.contains_key(*at)).count() > addresses.len();
    for address in &addresses {
        let member = match hellos.get(address) {
            Some(hello) => {
                check_admission(node, members, address, hello)?;
                check_data(node, members, address, hello)?;
                Some(hello.node)
            }
            None => {
                unresponsive = Some(address);
                let learners = members.non_write_voter_ids().filter(|_| has_first_majority);
                members
                    .voter_ids()
                    .chain(learners)
                    .find(|id| members.get_node(id).is_some_and(|at| at.addr == *address))
            }
        };
        wanted.extend(member.map(|member| (member, address.clone())));
    }
    let may_change = unresponsive.is_none()
        || has_first_majority && wanted.len() == addresses.len()
        || BTreeSet::from_iter(&addresses) == voter_addresses(members).iter().collect();
    let has_caught_up = |member: u64| {
        may_change
            && (member == metrics.id || !hellos.contains_key(&wanted[&member]) || has_caught_up(&metrics, member))
    };
    if let Some(step) = next_step(members, &wanted, has_caught_up) {
        // Without a majority, a change never completes. The next step continues an interrupted change.
        let applied = timeout(node.own.timing.outage(), apply_step(node, step, members)).await;
        applied
            .map_err(|error| error.to_string())
            .flatten()
            .map_err(|error| format!("can't change the members yet: {error}"))?;
    }
    match unresponsive {
        // Ask the unresponsive member again, to get the cause for the error message.
        Some(address) => node.request_hello(address).await.map(drop),
        None => agreed,
    }
}

/// The addresses of all configured and all current members.
fn all_addresses<'a>(node: &'a Node, members: &'a Membership) -> BTreeSet<&'a String> {
    members.nodes().map(|(_, at)| &at.addr).chain(&node.own.members).collect()
}

async fn request_all_hellos(node: &Node, members: &Membership) -> Hellos {
    let addresses = all_addresses(node, members).into_iter();
    let requests = addresses.map(async |address| Some((address.clone(), node.request_hello(address).await.ok()?)));
    join_all(requests).await.into_iter().flatten().collect()
}

fn voter_addresses(members: &Membership) -> Vec<String> {
    members.voter_ids().filter_map(|voter| Some(members.get_node(&voter)?.addr.clone())).collect()
}

/// Checks that a majority of the voters responds, and that every responding member is configured with `list`.
fn check_lists(list: &[String], members: &Membership, hellos: &Hellos) -> Result<(), String> {
    if let Some((address, _)) = hellos.iter().find(|(_, hello)| hello.members != list) {
        return Err(format!("{address} has another list of members; the members change when all have the same one"));
    }
    let voters = voter_addresses(members);
    let agreeing = voters.iter().filter(|address| hellos.contains_key(*address)).count();
    if agreeing > voters.len() / 2 { Ok(()) } else { Err("no majority of the voters responds".to_owned()) }
}

/// Without a secret, any program could join, and serve all data to clients without a token.
fn check_admission(node: &Node, members: &Membership, address: &str, hello: &Hello) -> Result<(), String> {
    if node.own.checks_clients && !node.own.security.has_secret() && members.get_node(&hello.node).is_none() {
        return Err(format!(
            "{address} can't join, because a group with tokens needs a secret for its members; stop all members, and \
             start them with the same replication.secretFile"
        ));
    }
    Ok(())
}

/// Returns an error if the member at `address` has data of its own that joining this group would overwrite.
fn check_data(node: &Node, members: &Membership, address: &str, hello: &Hello) -> Result<(), String> {
    if let Some(other) = members.get_node(&hello.node).filter(|at| at.addr != address && address != node.own.address) {
        return Err(format!("{address} has the data of the member {}; move its data directory away", other.addr));
    }
    if hello.group.is_some() && hello.group != node.frontend.store.group() {
        return Err(format!("{address} has the data of another group, and may have its only copy; {WAYS_ON}"));
    }
    if hello.has_data && !hello.has_group {
        return Err(format!("{address} has data that the group does not have; {WAYS_ON}"));
    }
    Ok(())
}

async fn apply_step(node: &Node, step: Step, members: &Membership) -> Result<(), String> {
    let has_purged = node.local().metadata().purged().is_some();
    match step {
        // The log does not contain data that was written before the group was founded. Purge the log first, which
        // forces the leader to send a full snapshot to each new member.
        Step::AddLearner(..) if !has_purged => purge_first_entries(node).await,
        Step::AddLearner(member, address) => {
            tracing::info!(member, address, "adding a new member as a learner");
            let added = node.raft.add_learner(member, BasicNode::new(address), false).await;
            added.map(drop).map_err(|error| error.to_string())
        }
        // This leader is being removed. A remaining voter takes over and makes the change, so that writes continue.
        Step::SetVoters(voters)
            if !voters.contains(node.raft.node_id())
                && let Some(next) = members
                    .voter_ids()
                    .filter(|voter| voters.contains(voter))
                    .min_by_key(|voter| wrong_clocks(node).contains(voter)) =>
        {
            tracing::info!(next, "another member takes over, because this one leaves the group");
            node.transfer_leader(next).await
        }
        Step::RemoveLearner(member) => {
            let removed = node.raft.change_membership(ChangeMembers::RemoveNodes([member].into()), false).await;
            removed.map(drop).map_err(|error| error.to_string())
        }
        Step::SetVoters(voters) => {
            tracing::info!(?voters, "changing the members that vote");
            node.raft.change_membership(voters, false).await.map(drop).map_err(|error| error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[u64], learners: &[u64]) -> Membership {
        let nodes = voters.iter().chain(learners).map(|node| (*node, BasicNode::new(node))).collect::<BTreeMap<_, _>>();
        Membership::new(vec![voters.iter().copied().collect()], nodes).unwrap()
    }

    fn wanted(nodes: &[u64]) -> BTreeMap<u64, String> {
        nodes.iter().map(|node| (*node, node.to_string())).collect()
    }

    #[test]
    fn a_group_grows_and_shrinks_without_ever_having_two_voters() {
        let all = |_: u64| true;
        assert_eq!(next_step(&members(&[1], &[]), &wanted(&[1, 2, 3]), all), Some(Step::AddLearner(2, "2".into())));
        assert_eq!(next_step(&members(&[1], &[2]), &wanted(&[1, 2, 3]), all), Some(Step::AddLearner(3, "3".into())));
        assert_eq!(next_step(&members(&[1], &[2, 3]), &wanted(&[1, 2, 3]), |node| node != 3), None);
        let three = BTreeSet::from([1, 2, 3]);
        assert_eq!(next_step(&members(&[1], &[2, 3]), &wanted(&[1, 2, 3]), all), Some(Step::SetVoters(three)));
        assert_eq!(next_step(&members(&[1, 2, 3], &[]), &wanted(&[1, 2, 3]), all), None);
        assert_eq!(
            next_step(&members(&[1, 2, 3], &[]), &wanted(&[1]), all),
            Some(Step::SetVoters(BTreeSet::from([1])))
        );
        assert_eq!(
            next_step(&members(&[1], &[2]), &wanted(&[1]), all),
            Some(Step::RemoveLearner(2)),
            "a learner is removed"
        );

        let (one_voter, three_voters) = (BTreeSet::from([1]), BTreeSet::from([1, 2, 3]));
        let nodes: BTreeMap<u64, BasicNode> = three_voters.iter().map(|node| (*node, BasicNode::new(node))).collect();
        let joint = Membership::new(vec![one_voter, three_voters.clone()], nodes).unwrap();
        assert_eq!(
            next_step(&joint, &wanted(&[1, 2, 3]), all),
            Some(Step::SetVoters(three_voters)),
            "an interrupted change completes"
        );
    }
}
