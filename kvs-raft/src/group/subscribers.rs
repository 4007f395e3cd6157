//! Connects this member with the other members: tells its clients and its feed which keyspace notifications they want and which
//! prefixes they watch, and tells the leader that the feed has *listeners*, which are clients that block, subscribe, watch or track keys.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use tokio::sync::Notify;

use crate::base::tasks::{sleep, timeout};
use crate::node::{Leader, Node};
use crate::peers::Request;

/// After this time, the report of a member that no longer responds is dropped.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the member stops.
pub(crate) async fn collect(node: Arc<Node>) {
    loop {
        node.own.ticker.tick_or_signal(CHECK_INTERVAL, &node.own.subscriptions_changed).await;
        let reported = node.network.contacts().into_values().filter_map(|contact| contact.hello.subscriptions.clone());
        let (subscriptions, watched): (_, Vec<_>) = reported.map(|it| (it.subscriptions, it.watched)).unzip();
        watched.iter().flatten().for_each(|prefix| node.frontend.store.feed.watches.renew(&prefix.0));
        node.link.set_reports(subscriptions);
    }
}

/// Reports the first listener at once, and repeats that while there is one. Runs until the member stops.
pub(crate) async fn report_listeners(node: Arc<Node>) {
    let (feed, interval) = (&node.frontend.store.feed, node.own.timing.heartbeat());
    let expected = Arc::new(Notify::new());
    let sender = Arc::clone(&expected);
    feed.when_client_is_expected(move || sender.notify_one());
    loop {
        if feed.has_clients() || node.own.ticker.tick_or_signal(interval, &expected).await {
            drop(join(timeout(interval, report(&node)), sleep(interval)).await);
        }
    }
}

async fn report(node: &Node) -> Option<()> {
    let Leader::Remote { node: leader, address } = node.leader() else { return None };
    let mut connection = node.network.take(&address, leader).await.ok()?;
    connection.call(&Request::Listen(*node.raft.node_id())).await.ok().map(drop)
}
