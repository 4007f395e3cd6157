//! Passes the subscriptions that the other members report in their `Hello` to the feed of this member.

use std::sync::Arc;
use std::time::Duration;

use crate::base::tasks::timeout;
use crate::node::Node;

/// After this time, the subscriptions of a member that no longer responds are dropped.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the member stops.
pub(crate) async fn collect(node: Arc<Node>) {
    loop {
        let _ = timeout(CHECK_INTERVAL, node.own.subscriptions_changed.notified()).await;
        let reported = node.network.contacts().into_values().filter_map(|contact| contact.hello.subscriptions.clone());
        node.frontend.store.feed.set_remote_subscriptions(reported.collect());
    }
}
