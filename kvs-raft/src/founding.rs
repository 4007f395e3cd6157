//! Founds the group: the member that has data, or else the first one, begins alone. It then adds the others.
//!
//! Invariant: a group is founded only when every configured member responds, has the same list, and belongs to no group.

use std::collections::BTreeMap;
use std::io;

use kvs_engine::{Error, KvsEngine as _};
use openraft::BasicNode;

use crate::group_id::GroupId;
use crate::machine;
use crate::node::Node;
use crate::store::GROUP;

/// Founds the group if that is the task of this member. The error says what a user must change first.
pub(crate) async fn found(node: &Node) -> Result<(), String> {
    let mut with_data = Vec::new();
    for address in &node.own.members {
        let hello = node.ask(address).await?;
        if hello.has_group {
            // Its leader adds this member, unless that group has lost most of its members.
            if node.hello().has_data {
                return Err(format!("{address} belongs to another group; if that is lost, empty its data directory"));
            }
            return Ok(());
        }
        if hello.members != node.own.members {
            return Err(format!("{address} has another list of members; all must have the same one"));
        }
        with_data.extend(hello.has_data.then_some(address));
    }
    if let [first, second, ..] = with_data[..] {
        return Err(format!("{first} and {second} have data; empty the data directory of all members but one"));
    }
    if with_data.first().copied().or(node.own.members.first()) != Some(&node.own.address) {
        return Ok(());
    }
    if with_data.is_empty() && node.own.is_founded {
        let advice =
            "restore a backup; for an empty store, recreate the KvsStore, or remove the setting replication.founded";
        node.own.home.fail(Error::io("all members have lost their data", io::Error::other(advice)));
        return Ok(());
    }
    begin_alone(node).await.map_err(|error| format!("can't found the group: {error}"))
}

async fn begin_alone(node: &Node) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let facts = node.own.home.facts();
    let store = node.front.store.get();
    store.set(GROUP, GroupId::new(facts.former_group.as_ref()).0)?;
    // Fsync first, so that a power failure can't bring back the log position of a former group.
    machine::sync_store(&store)?;
    Ok(node.raft.initialize(BTreeMap::from([(facts.node, BasicNode::new(&node.own.address))])).await?)
}
