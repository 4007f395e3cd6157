//! Decides what a group does while members run on files that another program has removed. Such a member hands its
//! leadership over like one with a full disk. It exits for a new copy if the others have everything. Otherwise it stays,
//! because its open files may be the only copy, and the leader refuses writes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::ready;
use kvs_engine::Error;

use crate::group::rebuild::others_have_everything;
use crate::node::Node;
use crate::peers::hello::Hello;

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Members check their files once a second, so a loss on all of them is reported within this time.
const REPORT_TIME: Duration = Duration::from_secs(2);

/// Runs until the member stops.
pub(crate) async fn watch(node: Arc<Node>) {
    let mut missing_for = Duration::ZERO;
    loop {
        let tick = node.own.ticker.tick(CHECK_INTERVAL).await;
        node.majority_lacks_files.store(majority_lacks_files(&node), Ordering::Relaxed);

        let lacks_files = node.local().lacks_files.load(Ordering::Relaxed);
        missing_for = if lacks_files { missing_for + tick } else { Duration::ZERO };
        if missing_for > REPORT_TIME && is_replaceable(&node).await {
            node.local().request_rebuild();
            node.local().fail(Error::MissingFiles);
        }
    }
}

/// Whether this leader could commit only with the help of a member that lacks files.
fn majority_lacks_files(node: &Node) -> bool {
    let voters: Vec<u64> = node.raft.voter_ids().collect();
    let contacts = node.network.contacts();
    let (lacking, whole): (Vec<_>, Vec<_>) =
        contacts.values().filter(|it| voters.contains(&it.hello.node)).partition(|it| it.hello.lacks_files);
    !lacking.is_empty() && whole.len() < voters.len() / 2
}

async fn is_replaceable(node: &Node) -> bool {
    let intact = node.network.request_hellos().filter(|hello| ready(!hello.lacks_files && !hello.is_damaged));
    others_have_everything(&intact.collect::<Vec<Hello>>().await, *node.raft.node_id(), None)
}
