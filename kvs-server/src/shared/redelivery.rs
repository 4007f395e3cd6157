//! Holds what the connections of a server share about held jobs: which pops get a hold, the ids of holds, and the
//! confirmations that are not yet committed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use kvs_commands::holds::{Owner, Receipt, usual_name};
use kvs_commands::{Command, Shards};
use tokio::sync::watch;

use super::absence::Absence;
use crate::settings::queues::{Queues, covers};

pub(crate) struct Redelivery {
    /// Whether the jobs of the known libraries are held.
    holds_by_default: bool,
    /// The names in the setting `redeliver`.
    names: Queues,
    shards: Option<Arc<Shards>>,
    pub(crate) absence: Absence,
    /// This server.
    pub(crate) owner: Owner,
    /// Begins at a random number, so that ids differ after a restart.
    next_number: AtomicU32,
    /// The set is bounded, because a store that commits nothing hands out no job.
    confirmations: watch::Sender<BTreeSet<Receipt>>,
}

impl Redelivery {
    /// `address` is that of this member in its group.
    pub(crate) fn new(
        holds_by_default: bool,
        names: Queues,
        shards: Option<Arc<Shards>>,
        address: Option<&str>,
    ) -> Self {
        let random = getrandom::u32().expect("the kernel has random numbers");
        let owner = Owner::at(address.unwrap_or_default());
        Self {
            holds_by_default,
            names,
            shards,
            absence: Absence::default(),
            owner,
            next_number: random.into(),
            confirmations: watch::Sender::default(),
        }
    }

    /// Whether any pop gets a hold.
    pub(crate) fn holds_jobs(&self) -> bool {
        let is_split = self.shards.as_deref().is_some_and(Shards::is_split);
        !is_split && (self.holds_by_default || !self.names.is_empty())
    }

    /// Whether the name of a key alone makes it a queue whose jobs are held.
    pub(crate) fn is_queue(&self, database: u8, key: &[u8]) -> bool {
        self.holds_jobs() && (self.is_named(database, key) || self.holds_by_default && usual_name(key).is_some())
    }

    fn is_named(&self, database: u8, key: &[u8]) -> bool {
        self.names.iter().any(|name| covers(name, database, key))
    }

    /// See [`Command::ask_for_hold`].
    pub(crate) fn ask_for_hold(&self, command: &mut Command) -> bool {
        let id = || self.owner.hold_id(self.next_number.fetch_add(1, Ordering::Relaxed));
        self.holds_jobs()
            && command.ask_for_hold(self.holds_by_default, |database, key| self.is_named(database, key), id)
    }

    /// Records that a worker has its job.
    pub(crate) fn confirm(&self, receipt: Receipt) {
        self.confirmations.send_modify(|receipts| _ = receipts.insert(receipt));
    }

    /// Whether the confirmation of a job waits for its commit.
    pub(crate) fn is_confirmed(&self, receipt: &Receipt) -> bool {
        self.confirmations.borrow().contains(receipt)
    }

    /// Waits for confirmations, and returns up to `max`, sorted by queue. They stay until they are
    /// [committed](Self::committed).
    pub(crate) async fn next_confirmations(&self, max: usize) -> Vec<Receipt> {
        let mut receiver = self.confirmations.subscribe();
        let receipts = receiver.wait_for(|receipts| !receipts.is_empty()).await.expect("the sender is in `self`");
        receipts.iter().take(max).cloned().collect()
    }

    pub(crate) fn committed(&self, committed: &[Receipt]) {
        self.confirmations.send_modify(|receipts| {
            for receipt in committed {
                receipts.remove(receipt);
            }
        });
    }

    pub(crate) async fn all_committed(&self) {
        drop(self.confirmations.subscribe().wait_for(BTreeSet::is_empty).await);
    }
}
