//! Restricts a member whose files [are a copy](crate::storage::birth). The copy may lack writes that the member has
//! acknowledged, so it must not make a majority with members that lack them too.
//!
//! Invariant: until it has caught up with a leader, such a member votes only while all voters respond, and follows only
//! a leader that is as new as a majority of the others.

use std::sync::Arc;
use std::time::Duration;

use crate::base::platform;
use crate::node::{Leader, Node};
use crate::storage::types::EntryId;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Why the member takes no part in the group.
pub(crate) const WAITS: &str = "the files of this member are a copy, which may lack acknowledged writes, so it waits for the other members; start \
     them. If one has lost its data, run `kvs-server recover` on the member with the highest `lastEntry` in /status";

/// Ends the restrictions once the member has all that a leader has committed.
pub(crate) async fn accept(node: Arc<Node>) {
    if !node.local().birth.is_copy() {
        return;
    }
    tracing::info!("the files of this member are a copy; it votes when it has caught up, or when all members respond");
    while !node.frontend.leadership.has_all_committed(node.local().term()) {
        node.own.ticker.tick(CHECK_INTERVAL).await;
    }
    let local = Arc::clone(&node.frontend.store.local);
    platform::compute(move || local.birth.accept()).await;
}

/// Whether each other voter responds, and has no newer entry than a candidate.
pub(super) fn is_newest_of_all(node: &Node, last_entry: Option<EntryId>) -> bool {
    let contacts = node.network.contacts();
    let is_not_newer = |voter| contacts.values().any(|it| it.hello.node == voter && it.hello.last_entry <= last_entry);
    node.raft.voter_ids().all(|voter| voter == *node.raft.node_id() || is_not_newer(voter))
}

/// Refuses the entries of a leader that may have been deposed with this member's forgotten vote.
pub(crate) fn check_leader(node: &Node, term: u64) -> Result<(), &'static str> {
    if !node.local().birth.is_copy() {
        return Ok(());
    }
    // The copy may not know the present voters, so the members are counted by their addresses.
    let contacts = node.network.contacts();
    let others = node.own.members.iter().filter_map(|address| contacts.get(address));
    let agreeing = others.filter(|it| it.hello.last_entry.is_some_and(|(last_term, _)| last_term <= term)).count();
    let members = node.own.members.len();
    if agreeing > members / 2 || agreeing + 1 == members { Ok(()) } else { Err(WAITS) }
}

/// Whether the restrictions may be what keeps the group from having a leader.
pub(super) fn is_waiting(node: &Node) -> bool {
    node.local().birth.is_copy() && matches!(node.leader(), Leader::Unknown)
}
