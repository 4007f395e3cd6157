//! Runs a batch that no client has sent, on a thread that may block.

use std::sync::mpsc;

use kvs_commands::Batch;
use kvs_engine::{Backend, Completion, Error, Outcome, Run, Work};

/// Blocks until the batch is durable.
pub(super) fn run_batch(store: &dyn Backend, batch: Batch) -> kvs_engine::Result<Outcome> {
    let (sender, result) = mpsc::channel();
    store.begin(Run::now(Work::Program(Box::new(batch)), Completion::call(move |result| drop(sender.send(result)))));
    store.kick();
    result.recv().unwrap_or(Err(Error::Closed))
}
