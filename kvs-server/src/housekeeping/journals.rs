//! Retires the journals of collections that are no longer busy.
//!
//! Invariant: a client's request queues behind at most one step, and clients get at least half of the time.

use std::sync::Weak;
use std::time::{Duration, Instant};

use kvs_engine::Completion;
use kvs_engine::collection::Retire;
use kvs_engine::dynamic::Store;
use tokio::sync::oneshot;

use crate::shared::Shared;

/// The interval of the checks while no journal is idle.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Store>) {
    loop {
        let keys = store.upgrade().map(|store| store.idle_collections()).unwrap_or_default();
        if keys.is_empty() {
            tokio::time::sleep(INTERVAL).await;
        }
        for key in keys {
            let ((sender, done), store, began) = (oneshot::channel(), store.clone(), Instant::now());
            shared.handler.spawn_slow(move || {
                let Some(store) = store.upgrade() else { return };
                store.run(Box::new(Retire { key }), Completion::call(move |result| drop(sender.send(result))));
                store.kick();
            });
            // After a failure, the journal stays until its collection is used again.
            drop(done.await);
            tokio::time::sleep(began.elapsed().min(INTERVAL)).await;
        }
    }
}
