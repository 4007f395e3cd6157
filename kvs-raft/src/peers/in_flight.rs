//! `InFlight` holds the forwarded batches of one connection until they have their results.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::requests::pending::{PendingBatch, SentBatch};
use crate::requests::queue::Queue;
use crate::storage::receipts::{Fate, Receipts};
use crate::storage::wire_result::WireResult;

pub(super) struct InFlight {
    /// The batches, oldest first, each with the number of its requests that have no result yet.
    batches: VecDeque<(SentBatch, usize)>,
    queue: Arc<Queue>,
    receipts: Arc<Receipts>,
    /// Whether the connection takes no further batch.
    pub(super) is_broken: bool,
}

impl InFlight {
    pub(super) fn new(queue: Arc<Queue>, receipts: Arc<Receipts>, connection: u64) -> Self {
        receipts.begin(connection);
        Self { batches: VecDeque::new(), queue, receipts, is_broken: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether any batch has not timed out yet.
    pub(super) fn is_awaited(&self) -> bool {
        self.batches.iter().any(|(sent, _)| sent.is_pending())
    }

    /// Whether there is memory for the next results.
    pub(super) fn has_memory(&self) -> bool {
        self.batches.front().is_none_or(|(sent, _)| sent.has_memory())
    }

    /// Adds a batch of `count` requests that is about to be sent in `bytes` bytes.
    pub(super) fn push(&mut self, batch: PendingBatch, count: usize, bytes: usize) -> SentBatch {
        let sent = self.queue.mark_sent(batch, bytes);
        self.receipts.record_sent(count);
        self.batches.push_back((sent.clone(), count));
        sent
    }

    /// Completes the first requests of the oldest batch.
    pub(super) fn complete(&mut self, results: Vec<WireResult>) {
        let Some((sent, unanswered)) = self.batches.front_mut() else { return };
        let count = results.len().min(*unanswered);
        self.receipts.record_answered(count);
        *unanswered -= count;
        if let Some(batch) = sent.take_first(count) {
            batch.complete(results.into_iter().map(Into::into));
        }
        self.batches.pop_front_if(|(_, unanswered)| *unanswered == 0);
    }

    /// Returns all requests to the queue, because the leader has refused them.
    pub(super) fn requeue_all(&mut self) {
        self.is_broken = true;
        self.batches.drain(..).rev().filter_map(|(sent, _)| sent.take()).for_each(|batch| self.queue.requeue(batch));
    }

    /// Ends the requests whose responses are lost, or returns them to the queue; see [`Receipts::end`].
    pub(super) fn settle(&mut self, is_settled: bool) {
        self.is_broken = true;
        let mut all_fates = self.receipts.end(is_settled);
        let mut passed = BTreeSet::new();
        for (sent, unanswered) in self.batches.drain(..).rev() {
            let fates: Vec<Fate> = all_fates.split_off(all_fates.len() - unanswered);
            let Some(mut batch) = sent.take() else { continue };
            if batch.settle(fates, &mut passed) {
                self.queue.count_failure();
            }
            if !batch.is_empty() {
                self.queue.requeue(batch);
            }
        }
    }
}
