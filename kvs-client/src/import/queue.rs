//! Passes the entries of an import from the task that reads them to the task that stores them.
//!
//! Invariants: entries keep their order. The number and the size of waiting entries are limited. A batch never waits
//! for more entries, so a line from a slow pipe is stored at once.

use std::sync::Arc;

use kvs_protocol::limits::MAX_TIME_MS;
use kvs_protocol::{Action, Expected, Expiry, Request, Update};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::input::Position;

/// The maximum number of entries in a batch. The server is idle between two batches, so larger batches import faster.
/// This maximum is several times the server's limit for pending requests.
const MAX_ENTRIES: usize = 8 * 1024;
/// The maximum size of the keys and values in a batch, in bytes. A larger entry gets its own batch.
const MAX_BYTES: u32 = 8 * 1024 * 1024;

/// A key and its value, as they were read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) database: u8,
    pub(super) key: Vec<u8>,
    pub(super) value: Vec<u8>,
    pub(super) expiry: Expiry,
}

/// The place of an entry in the source.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    /// The number of the line on which the entry begins.
    pub(super) line: u64,
    /// The position at which a resumed import continues once this entry is stored.
    pub(super) end: Position,
    /// The part of the source that is complete once this entry is stored, in the unit of the progress bar.
    pub(super) done: u64,
}

/// Entries that are stored as one pipeline. The lists have one element for each entry.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) databases: Vec<u8>,
    pub(super) requests: Vec<Request>,
    pub(super) origins: Vec<Origin>,
}

type Queued = (u8, Request, Origin, OwnedSemaphorePermit);

/// The sending half of the queue. A source adds its entries here.
pub(super) struct Queue {
    sender: mpsc::Sender<Queued>,
    free_bytes: Arc<Semaphore>,
    /// The condition for storing an entry.
    condition: Expected,
}

/// The receiving half of the queue, which returns the entries in batches.
pub(super) struct Batches(mpsc::Receiver<Queued>);

pub(super) fn new(condition: Expected) -> (Queue, Batches) {
    let (sender, receiver) = mpsc::channel(MAX_ENTRIES);
    (Queue { sender, free_bytes: Arc::new(Semaphore::new(MAX_BYTES as usize)), condition }, Batches(receiver))
}

impl Queue {
    /// Adds an entry. Waits while the queue is full.
    pub(super) async fn push(&self, Entry { database, key, value, expiry }: Entry, origin: Origin) {
        let bytes = u32::try_from(key.len() + value.len()).unwrap_or(MAX_BYTES).min(MAX_BYTES);
        let permit = Arc::clone(&self.free_bytes).acquire_many_owned(bytes).await.expect("it is never closed");
        // Redis' commands take later times than a JSON request does.
        let expiry = match expiry {
            Expiry::At(time) => Expiry::At(time.min(MAX_TIME_MS)),
            Expiry::After(time) => Expiry::After(time.min(MAX_TIME_MS)),
            other => other,
        };
        let update = Update { key, condition: self.condition.clone(), action: Action::Set { value, expiry } };
        // If the receiver is gone, the import has failed and the program is about to exit.
        let _ = self.sender.send((database, update.into(), origin, permit)).await;
    }
}

impl Batches {
    /// Waits for an entry, then takes all queued entries, up to `MAX_ENTRIES`. Returns `None` after the source has
    /// dropped its [`Queue`].
    pub(super) async fn next(&mut self) -> Option<Batch> {
        let mut batch = Vec::new();
        let count = self.0.recv_many(&mut batch, MAX_ENTRIES).await;
        let entries = batch.into_iter().map(|(database, request, origin, _permit)| (database, request, origin));
        let (databases, requests, origins) = entries.collect();
        (count > 0).then_some(Batch { databases, requests, origins })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::task::unconstrained;

    use super::*;

    #[tokio::test]
    async fn a_batch_is_limited_in_entries_and_bytes() {
        let max_bytes = MAX_BYTES as usize;
        for (value_bytes, expected) in [(1, MAX_ENTRIES), (max_bytes / 4, 4), (max_bytes + 1, 1)] {
            let (queue, mut batches) = new(Expected::Anything);
            let push = || {
                let entry = Entry { database: 0, key: Vec::new(), value: vec![0; value_bytes], expiry: Expiry::Never };
                unconstrained(queue.push(entry, Origin { line: 1, end: Position::default(), done: 0 })).now_or_never()
            };
            assert_eq!(std::iter::from_fn(push).count(), expected);
            assert_eq!(batches.next().await.unwrap().requests.len(), expected);
            assert!(push().is_some(), "taking a batch makes room");
        }
    }
}
