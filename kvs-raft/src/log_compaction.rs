//! Keeps the log short: entries that the store has on the disk need not stay there.
//!
//! Each step removes the entries before the previous step. So a member that was away for a moment catches up from the log.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;

use crate::node::Node;
use crate::tasks::sleep;

/// How many bytes are appended to the log before it is shortened. It is at most twice as long.
const LOG_BYTES: u64 = 128 * 1024 * 1024;
/// The same, while a member gets a copy of the store.
const MOST_LOG_BYTES: u64 = 16 * LOG_BYTES;
/// How often the length is checked.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs until the member stops.
pub(crate) async fn shorten_log(node: Arc<Node>) {
    let (earlier_bytes, mut shortened_at) = (node.front.log.stats().disk_bytes, 0);
    loop {
        sleep(PAUSE).await;
        let appended = earlier_bytes + node.front.log.stats().appended_bytes;
        // A member that gets a copy of the store needs the entries after it. On a small disk, the store needs the space more.
        let limit = if is_copying(&node) { MOST_LOG_BYTES } else { LOG_BYTES };
        let limit = limit.min(node.own.home.free_bytes() / 4).max(1);
        if appended - shortened_at < limit {
            continue;
        }
        shortened_at = appended;
        let previous = node.raft.metrics().borrow_watched().snapshot;
        let shortened = async {
            if let Some(previous) = previous {
                node.raft.trigger().purge_log(previous.index()).await?;
            }
            node.raft.trigger().snapshot().await
        };
        if let Err(error) = shortened.await {
            tracing::warn!(%error, "can't shorten the log");
        }
    }
}

/// Removes the entries of the last snapshot from the log. If there is no snapshot, begins one for the next call.
pub(crate) async fn purge_first_entries(node: &Node) -> Result<(), String> {
    let snapshot = node.raft.metrics().borrow_watched().snapshot;
    let done = match snapshot {
        None => node.raft.trigger().snapshot().await,
        Some(last) => node.raft.trigger().purge_log(last.index()).await,
    };
    done.map_err(|error| error.to_string())
}

/// Whether a member lacks entries that the log does not have any more.
fn is_copying(node: &Node) -> bool {
    let metrics = node.raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.replication.iter().flatten().any(|(_, last)| last.as_ref() < metrics.purged.as_ref())
}
