//! Sends the messages that clients publish in this shard to all other shards, in their order and at most once.

use std::sync::Arc;
use std::time::Duration;

use super::leader::Leader;
use super::link::Link;
use crate::base::lock::Lock as _;
use crate::base::tasks::{Task, sleep};
use crate::ownership::outbox::Outbox;
use crate::peers::shard_messages::Ask;
use crate::storage::proposal::Message;

/// How often the map is checked for new shards.
const MAP_CHECK: Duration = Duration::from_millis(100);
/// Messages wait this many times for a shard that has no leader, and are then dropped.
const ATTEMPTS: u32 = 20;
const RETRY: Duration = Duration::from_millis(200);

/// Runs until the task is aborted.
pub(super) async fn run(leader: Leader) {
    let ownership = leader.ownership();
    let mut tasks = Vec::new();
    loop {
        let applied = ownership.applied().filter(|applied| applied.is_confirmed);
        let shards = applied.map_or(0, |applied| applied.record.map.shards.len());
        tasks.truncate(shards);
        for number in (0..).take(shards).skip(tasks.len()) {
            tasks.push((number != ownership.number).then(|| {
                let (outbox, mut outboxes) = (Arc::<Outbox>::default(), ownership.outboxes.locked());
                outboxes.retain(|outbox| outbox.strong_count() > 0);
                outboxes.push(Arc::downgrade(&outbox));
                Task::spawn(send(outbox, Link::new(&leader, number)))
            }));
        }
        sleep(MAP_CHECK).await;
    }
}

async fn send(outbox: Arc<Outbox>, mut link: Link) {
    loop {
        let messages = outbox.take().await.into_iter().map(|(channel, payload)| Message { after: 0, channel, payload });
        // The messages can be sent only once, so an idle connection must first show that it still leads to the leader.
        for _ in 0..ATTEMPTS {
            if link.is_fresh() || link.report(&link.members()).await.is_ok() {
                if let Err(failure) = link.send(Ask::Publish(messages.collect())).await {
                    tracing::debug!(cause = failure.into_text(), "another shard may have missed published messages");
                }
                break;
            }
            sleep(RETRY).await;
        }
    }
}
