//! Runs a batch that no client has sent, on a thread that may block.

use std::sync::mpsc;

use kvs_commands::Batch;
use kvs_engine::dynamic::Store;
use kvs_engine::{Completion, Error, Outcome};

/// Blocks until the batch is durable.
pub(super) fn run_batch(store: &dyn Store, batch: Batch) -> kvs_engine::Result<Outcome> {
    let (sender, result) = mpsc::channel();
    store.run(Box::new(batch), Completion::call(move |result| drop(sender.send(result))));
    store.kick();
    result.recv().unwrap_or(Err(Error::Closed))
}
