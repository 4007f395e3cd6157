//! Holds what the connections of a server with the setting `redeliver` share: the names, the ids of holds, and the
//! confirmations that are not yet committed.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_commands::Command;
use kvs_commands::holds::Receipt;
use tokio::sync::watch;

use crate::settings::queues::{Queues, covers};

/// The maximum number of confirmations in one request.
pub(crate) const CONFIRMATIONS_OF_BATCH: usize = 256;

pub(crate) struct Redelivery {
    pub(crate) names: Queues,
    /// Begins at a random number, so that ids differ between members, and after a restart.
    next_id: AtomicU64,
    /// Oldest first. The list is bounded, because a store that commits nothing hands out no job.
    confirmations: watch::Sender<Vec<Receipt>>,
}

impl Redelivery {
    pub(crate) fn new(names: Queues) -> Self {
        Self { names, next_id: RandomState::new().hash_one(()).into(), confirmations: watch::Sender::default() }
    }

    /// See [`Command::ask_for_hold`].
    pub(crate) fn ask_for_hold(&self, command: &mut Command) -> bool {
        let is_queue = |database, key: &[u8]| self.names.iter().any(|name| covers(name, database, key));
        command.ask_for_hold(is_queue, || self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    /// Records that a worker has its job.
    pub(crate) fn confirm(&self, receipt: Receipt) {
        self.confirmations.send_modify(|receipts| receipts.push(receipt));
    }

    /// Waits for confirmations, and returns the oldest ones. They stay until they are [committed](Self::committed).
    pub(crate) async fn next_confirmations(&self) -> Vec<Receipt> {
        let mut receiver = self.confirmations.subscribe();
        let receipts = receiver.wait_for(|receipts| !receipts.is_empty()).await.expect("the sender is in `self`");
        receipts.iter().take(CONFIRMATIONS_OF_BATCH).cloned().collect()
    }

    pub(crate) fn committed(&self, count: usize) {
        self.confirmations.send_modify(|receipts| drop(receipts.drain(..count)));
    }

    pub(crate) async fn all_committed(&self) {
        drop(self.confirmations.subscribe().wait_for(Vec::is_empty).await);
    }
}
