//! Purges the Raft log up to an entry on request, because its entries hold values that were deleted since.
//!
//! Invariant: only entries that every member and the archive have are purged.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::{Error, Result};
use openraft::async_runtime::watch::WatchReceiver as _;

use crate::base::tasks::sleep;
use crate::node::Node;
use crate::storage::types::entry_id;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// A wait fails after this many checks without progress: 30 s, in which an archiver reports six times.
const MAX_IDLE_CHECKS: u32 = 600;

/// Purges the entries up to the index `last`. `has_archive` is set for an archiver that has not reported yet.
pub(crate) async fn purge(node: Arc<Node>, last: u64, has_archive: bool) -> Result<()> {
    let metrics = || node.raft.metrics().borrow_watched().clone();
    wait(last, "this member has not applied the latest entries", || metrics().last_applied.map(|it| it.index()))
        .await?;
    // The entries of an earlier term may differ from the committed ones.
    let (term, _) = metrics().last_applied.map(entry_id).unwrap_or_default();
    let members = Vec::from_iter(metrics().membership_config.nodes().map(|(id, it)| (*id, it.addr.clone())));
    for (member, address) in members.into_iter().filter(|(member, _)| member != node.raft.node_id()) {
        let reached = || {
            let contact = node.network.contacts().into_values().find(|contact| contact.hello.node == member)?;
            contact.hello.last_entry.filter(|entry| entry.0 >= term).map(|(_, index)| index)
        };
        wait(last, &format!("the member {address} lacks entries; bring it back"), reached).await?;
    }
    let archived = || node.frontend.store.notes.archive().map(|archive| archive.index);
    if has_archive || archived().is_some() {
        wait(last, "the archive lacks entries; check the archiver", archived).await?;
    }
    let snapshot = || metrics().snapshot.map(|it| it.index());
    // Raft ignores the request while it builds an earlier snapshot.
    while snapshot() < Some(last) {
        let next = snapshot().map_or(0, |index| index + 1);
        node.raft.trigger().snapshot().await.map_err(failed)?;
        wait(next, "the disk has not completed an fsync", snapshot).await?;
    }
    node.raft.trigger().purge_log(last).await.map_err(failed)?;
    wait(last, "they are still being sent to a member", || node.local().metadata().purged().map(|it| it.index())).await
}

/// Waits until an index has reached `last`, for as long as it advances.
async fn wait(last: u64, cause: &str, index: impl Fn() -> Option<u64>) -> Result<()> {
    let (mut highest, mut idle_checks) = (index(), 0);
    while highest < Some(last) {
        if idle_checks == MAX_IDLE_CHECKS {
            return Err(failed(cause));
        }
        sleep(CHECK_INTERVAL).await;
        let now = index();
        idle_checks = if now > highest { 0 } else { idle_checks + 1 };
        highest = highest.max(now);
    }
    Ok(())
}

fn failed(cause: impl ToString) -> Error {
    Error::io("purging the entries of the Raft log", io::Error::other(cause.to_string()))
}
