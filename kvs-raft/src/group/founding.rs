//! Founds (bootstraps) the group. The founder is the member that has data, or the first member if no member has data.
//! This module queries all members over the network. On the founder, it writes a new group id to the store and starts
//! Raft with the founder as the only voter. `membership.rs` then adds the other members.
//!
//! Invariants:
//! * a group is founded only when every configured member responds, has the same member list, and belongs to no group;
//! * a new, restored or recovered group acknowledges no write before the other members vote. Only a single server that
//!   grows into a group continues to write to one disk meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use kvs_engine::{Error, KvsEngine as _};
use openraft::BasicNode;
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::base::group_id::GroupId;
use crate::base::platform;
use crate::node::Node;
use crate::storage::source;
use crate::storage::store::GROUP_KEY;

/// Founds the group if this member is the founder. On failure, returns a message that tells the user what to fix. If
/// all members are empty although the group has had data, the founder stops with a fatal error.
pub(crate) async fn found(node: &Node) -> Result<(), String> {
    let (mut with_data, mut reset_steps) = (Vec::new(), BTreeSet::new());
    for address in &node.own.members {
        let hello = node.request_hello(address).await?;
        if hello.has_group {
            // A group already exists. Its leader will add this member, unless the group has lost its majority.
            if node.hello().has_data {
                return Err(format!(
                    "{address} belongs to another group; to keep this member's data, as after a restore or `recover`, move \
                     the data directories of all other members away; to join that group instead, move this member's away"
                ));
            }
            return Ok(());
        }
        if hello.members != node.own.members {
            return Err(format!("{address} has another list of members; all must have the same one"));
        }
        with_data.extend(hello.has_data.then_some(address));
        reset_steps.extend(hello.reset_steps);
    }
    if let [first, second, ..] = with_data[..] {
        return Err(format!("{first} and {second} have data; move the data directories of all members but one away"));
    }
    if with_data.first().copied().or(node.own.members.first()) != Some(&node.own.address) {
        return Ok(());
    }
    if with_data.is_empty() && !reset_steps.is_empty() {
        let steps = Vec::from_iter(reset_steps).join(", and ");
        let advice =
            format!("mount their disks, or restore a backup; for an empty store, {steps}, and restart all members");
        node.local().fail(Error::io("all members have lost their data", io::Error::other(advice)));
        return Ok(());
    }
    found_as_only_voter(node, with_data.is_empty()).await.map_err(|error| format!("can't found the group: {error}"))
}

/// Deletes the mark of the founding once the group has its voters, so that the group serves if it later shrinks and
/// grows again.
pub(crate) fn finish_founding(node: &Node) -> Result<(), String> {
    let has_voters = || {
        let metrics = node.raft.metrics().borrow_watched().clone();
        let members = &metrics.membership_config;
        members.membership().voter_ids().count() > 1 && *members.log_id() <= metrics.last_applied
    };
    if node.founding.is_set() && (node.own.members.len() == 1 || has_voters()) {
        node.founding.set(false).map_err(|error| format!("can't finish the founding of the group: {error}"))?;
    }
    Ok(())
}

async fn found_as_only_voter(node: &Node, is_empty: bool) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let metadata = node.local().metadata();
    if node.own.members.len() > 1 && (is_empty || metadata.former_group.is_some()) {
        node.founding.set(true)?;
        tracing::info!("founding a group; writes wait until the other members have their copies of the store");
    }
    let store = node.frontend.store.get();
    store.set(GROUP_KEY, GroupId::new(metadata.former_group.as_ref(), &source::founding(&node.frontend.store)).0)?;
    // Fsync the store first. Otherwise a power failure could undo the removal of a previous group's log position from
    // the store.
    platform::sync_store(&store)?;
    node.raft.initialize(BTreeMap::from([(metadata.node, BasicNode::new(&node.own.address))])).await?;
    source::forget(&node.frontend.store.data);
    Ok(())
}
