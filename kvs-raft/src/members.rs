//! Changes the members of the group until they are those of the configuration.
//!
//! Invariants:
//! * addresses are added and removed only when most voters have the same list and no member has another one, so an outdated
//!   list on one member changes nothing;
//! * new members vote only when all of them have caught up, and all at once, so the group never has two voters on the way
//!   from one to three.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{BasicNode, ChangeMembers};

use crate::founding::found;
use crate::node::{Node, has_caught_up};
use crate::peers::Hello;
use crate::shortening::purge_first_entries;
use crate::tasks::sleep;
use crate::types::Membership;

/// How often the members are compared with the configuration.
const PAUSE: Duration = Duration::from_millis(200);

/// How the members that respond introduce themselves, by their addresses.
type Hellos = BTreeMap<String, Hello>;

/// The next change of the members.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Sends the log to a new member, which does not vote yet.
    Add(u64, String),
    /// Makes these the voters, and removes all other voters.
    Vote(BTreeSet<u64>),
    /// Removes a member that never became a voter.
    Remove(u64),
}

/// The next step from the present members to the configured ones. `None` if there is nothing to do at present.
fn next_step(
    members: &Membership,
    wanted: &BTreeMap<u64, String>,
    has_caught_up: impl Fn(u64) -> bool,
) -> Option<Step> {
    if let [_, .., last] = &members.get_joint_config()[..] {
        // A leader died in the middle of a change, which must end first.
        return Some(Step::Vote(last.clone()));
    }
    if let Some((node, address)) = wanted.iter().find(|(node, _)| members.get_node(node).is_none()) {
        return Some(Step::Add(*node, address.clone()));
    }
    let voters: BTreeSet<u64> = wanted.keys().copied().collect();
    if voters.is_empty() || !voters.iter().all(|node| has_caught_up(*node)) {
        return None;
    }
    if members.voter_ids().eq(voters.iter().copied()) {
        return members.learner_ids().next().map(Step::Remove);
    }
    Some(Step::Vote(voters))
}

/// Runs until the member stops.
pub(crate) async fn converge(node: Arc<Node>) {
    if !node.own.members.contains(&node.own.address) {
        tracing::warn!(
            address = node.own.address,
            "this server is not one of replication.members, and leaves the group"
        );
    }
    let mut last = None;
    loop {
        let obstacle = if node.front.leading.term().is_some() {
            change(&node).await.err()
        } else if node.hello().has_group {
            None
        } else {
            found(&node).await.err()
        };
        if obstacle != last {
            if let Some(obstacle) = &obstacle {
                tracing::warn!("{obstacle}");
            }
            last = obstacle;
        }
        sleep(PAUSE).await;
    }
}

/// Takes the next step towards the configured members. The error says what a user must change first.
async fn change(node: &Node) -> Result<(), String> {
    let metrics = node.raft.metrics().borrow_watched().clone();
    let members = metrics.membership_config.membership();
    let hellos = ask_all(node, members).await;
    let agreed = check_lists(&node.own.members, members, &hellos);
    // If the lists differ, the voters keep their addresses, so that a lost disk is still replaced.
    let addresses = if agreed.is_ok() { node.own.members.clone() } else { voter_addresses(members) };
    let mut wanted = BTreeMap::new();
    for address in &addresses {
        if let Some(hello) = hellos.get(address) {
            check_data(node, address, hello)?;
            wanted.insert(hello.node, address.clone());
        }
    }
    // Until every member responds, the voters stay as they are.
    let silent = addresses.iter().find(|address| !hellos.contains_key(*address));
    let has_caught_up = |member: u64| silent.is_none() && (member == metrics.id || has_caught_up(&metrics, member));
    if let Some(step) = next_step(members, &wanted, has_caught_up) {
        take(node, step, members).await.map_err(|error| format!("can't change the members yet: {error}"))?;
    }
    match silent {
        // Asks again, for the cause.
        Some(address) => node.ask(address).await.map(drop),
        None => agreed,
    }
}

/// Asks the configured members and the present ones.
async fn ask_all(node: &Node, members: &Membership) -> Hellos {
    let addresses: BTreeSet<&String> = members.nodes().map(|(_, at)| &at.addr).chain(&node.own.members).collect();
    let asked = addresses.into_iter().map(async |address| Some((address.clone(), node.ask(address).await.ok()?)));
    join_all(asked).await.into_iter().flatten().collect()
}

fn voter_addresses(members: &Membership) -> Vec<String> {
    members.voter_ids().filter_map(|voter| Some(members.get_node(&voter)?.addr.clone())).collect()
}

/// Checks that most voters have this list, and that no member has another one.
fn check_lists(list: &[String], members: &Membership, hellos: &Hellos) -> Result<(), String> {
    if let Some((address, _)) = hellos.iter().find(|(_, hello)| hello.members != list) {
        return Err(format!("{address} has another list of members; the members change when all have the same one"));
    }
    let voters = voter_addresses(members);
    let agreeing = voters.iter().filter(|address| hellos.contains_key(*address)).count();
    if agreeing > voters.len() / 2 { Ok(()) } else { Err("most members do not respond".to_owned()) }
}

/// Refuses a member whose data the group would overwrite.
fn check_data(node: &Node, address: &str, hello: &Hello) -> Result<(), String> {
    if hello.group.is_some() && hello.group != node.front.store.group() {
        return Err(format!("{address} has the data of another group; empty its data directory"));
    }
    if hello.has_data && !hello.has_group {
        return Err(format!("{address} has data that the group does not have; empty its data directory"));
    }
    Ok(())
}

async fn take(node: &Node, step: Step, members: &Membership) -> Result<(), String> {
    let has_purged = node.own.home.facts().purged().is_some();
    match step {
        // The store can be older than the group: new members get a copy of it, and only then the log.
        Step::Add(..) if !has_purged => purge_first_entries(node).await,
        Step::Add(member, address) => {
            tracing::info!(member, address, "a new member gets the data");
            let added = node.raft.add_learner(member, BasicNode::new(address), false).await;
            added.map(drop).map_err(|error| error.to_string())
        }
        // A member that stays takes over and makes the change, so that writes go on.
        Step::Vote(voters)
            if !voters.contains(node.raft.node_id())
                && let Some(next) = members.voter_ids().find(|voter| voters.contains(voter)) =>
        {
            tracing::info!(next, "another member takes over, because this one leaves the group");
            node.transfer_leader(next).await
        }
        Step::Remove(member) => {
            let removed = node.raft.change_membership(ChangeMembers::RemoveNodes([member].into()), false).await;
            removed.map(drop).map_err(|error| error.to_string())
        }
        Step::Vote(voters) => {
            tracing::info!(?voters, "changing the members that vote");
            node.raft.change_membership(voters, false).await.map(drop).map_err(|error| error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[u64], others: &[u64]) -> Membership {
        let nodes = voters.iter().chain(others).map(|node| (*node, BasicNode::new(node))).collect::<BTreeMap<_, _>>();
        Membership::new(vec![voters.iter().copied().collect()], nodes).unwrap()
    }

    fn wanted(nodes: &[u64]) -> BTreeMap<u64, String> {
        nodes.iter().map(|node| (*node, node.to_string())).collect()
    }

    #[test]
    fn a_group_grows_and_shrinks_without_ever_having_two_voters() {
        let all = |_: u64| true;
        assert_eq!(next_step(&members(&[1], &[]), &wanted(&[1, 2, 3]), all), Some(Step::Add(2, "2".into())));
        assert_eq!(next_step(&members(&[1], &[2]), &wanted(&[1, 2, 3]), all), Some(Step::Add(3, "3".into())));
        assert_eq!(next_step(&members(&[1], &[2, 3]), &wanted(&[1, 2, 3]), |node| node != 3), None);
        let three = BTreeSet::from([1, 2, 3]);
        assert_eq!(next_step(&members(&[1], &[2, 3]), &wanted(&[1, 2, 3]), all), Some(Step::Vote(three)));
        assert_eq!(next_step(&members(&[1, 2, 3], &[]), &wanted(&[1, 2, 3]), all), None);
        assert_eq!(next_step(&members(&[1, 2, 3], &[]), &wanted(&[1]), all), Some(Step::Vote(BTreeSet::from([1]))));
        assert_eq!(next_step(&members(&[1], &[2]), &wanted(&[1]), all), Some(Step::Remove(2)), "it never voted");

        let (one, two) = (BTreeSet::from([1]), BTreeSet::from([1, 2, 3]));
        let nodes: BTreeMap<u64, BasicNode> = two.iter().map(|node| (*node, BasicNode::new(node))).collect();
        let half = Membership::new(vec![one, two.clone()], nodes).unwrap();
        assert_eq!(next_step(&half, &wanted(&[1, 2, 3]), all), Some(Step::Vote(two)), "an interrupted change ends");
    }
}
