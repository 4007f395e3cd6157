//! Runs the periodic work of a server. It sweeps the trash, which frees the pages of removed collections. On a member
//! that has lost its group, it also ends the waits of clients, because no change would ever reach them.
//!
//! Invariant: the sweep pauses after each step for as long as the step took, so clients get at least half of the time.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use kvs_engine::collection::Sweep;
use kvs_engine::{Completion, Error, LogThrottle};
use tokio::sync::mpsc;

use crate::handler::Handler;
use crate::store::Store;

/// The interval of the checks while there is no trash.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of trash keys in one step. They share an fsync, and each frees at most 256 pages.
const STEP_KEYS: usize = 8;

/// Runs until the task is aborted.
pub(crate) async fn run(handler: Arc<Handler>, store: Weak<dyn Store>) {
    let failures = LogThrottle::default();
    let mut pause = INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        let waiting = handler.waiting();
        if waiting.figures().clients() > 0 && handler.server_info().has_lost_group() {
            waiting.interrupt();
        }
        let began = Instant::now();
        let (sender, mut results) = mpsc::unbounded_channel();
        let (of_job, store) = (Arc::downgrade(&handler), store.clone());
        handler.spawn_slow(move || {
            let may_sweep = || of_job.upgrade().is_some_and(|handler| handler.server_info().may_write());
            store.upgrade().inspect(|store| sweep(&**store, may_sweep, &sender));
        });
        pause = INTERVAL;
        while let Some(result) = results.recv().await {
            match result {
                Ok(()) => pause = began.elapsed().min(INTERVAL),
                Err(Error::NoLeader | Error::OutcomeUnknown | Error::Closed) => {}
                Err(error) => {
                    if let Some(times) = failures.count() {
                        tracing::warn!(times, %error, "cannot free the space of removed collections; will retry");
                    }
                }
            }
        }
    }
}

/// Begins one step, and sends the result for each of its keys.
fn sweep(store: &dyn Store, may_sweep: impl Fn() -> bool, results: &mpsc::UnboundedSender<Result<(), Error>>) {
    // A send fails only after the task was aborted.
    match store.trash(STEP_KEYS) {
        Ok(keys) if keys.is_empty() || !may_sweep() => {}
        Ok(keys) => {
            for (key, results) in keys.into_iter().zip(std::iter::repeat(results.clone())) {
                store.run(Box::new(Sweep(key)), Completion::call(move |result| drop(results.send(result.map(drop)))));
            }
            store.kick();
        }
        Err(error) => drop(results.send(Err(error))),
    }
}
