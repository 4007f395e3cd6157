//! `PendingResponse` holds a response back until the log records that the response depends on are durable.

use crate::error::Result;
use crate::interface::completion::Completion;
use crate::interface::operation::Outcome;
use crate::log::Log;
use crate::log::commit::Waiter;

/// The log of a store.
pub(super) type StoreLog = Log<PendingResponse>;

/// A response that waits until the data it depends on is durable.
pub(super) struct PendingResponse {
    pub(super) completion: Completion,
    pub(super) result: Result<Outcome>,
    /// The number of requests that the completion answers.
    pub(super) requests: u64,
}

impl PendingResponse {
    pub(super) const fn new(completion: Completion, result: Result<Outcome>) -> Self {
        Self { completion, result, requests: 1 }
    }
}

impl Waiter for PendingResponse {
    fn notify(self, committed: Result<()>) {
        self.completion.complete(committed.and(self.result));
    }

    fn writes(&self) -> u64 {
        self.requests
    }
}

/// Sends a response once all records up to `sequence` are visible to readers.
pub(super) fn respond_when_visible(log: &StoreLog, sequence: u64, result: Result<Outcome>, completion: Completion) {
    if let Some(visible) = log.commit.wait_for_sequence(sequence, PendingResponse::new(completion, result)) {
        visible.completion.complete(visible.result);
    }
}

/// Blocks until all records up to `sequence` are visible to readers.
pub(super) fn wait_until_visible(log: &StoreLog, sequence: u64) -> Result<()> {
    if sequence <= log.commit.visible_sequence() {
        return Ok(());
    }
    wait(log, |completion| respond_when_visible(log, sequence, Ok(Outcome::Done), completion)).map(drop)
}

/// Starts an operation and blocks until its response arrives.
pub(super) fn wait(log: &StoreLog, begin: impl FnOnce(Completion)) -> Result<Outcome> {
    let (completion, slot) = Completion::awaited();
    begin(completion);
    log.commit.wait_for_result(&slot)
}
