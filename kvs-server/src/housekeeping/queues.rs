//! Measures the queues that the settings name, once a second, and passes the results to the metrics and
//! to `/status`.
//!
//! Invariants:
//! * a measurement is a read like a client's. So only the shard that owns a key reports it, and a follower gets it
//!   from its leader;
//! * one measurement runs at a time, and none on a thread that serves clients or scrapes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_commands::{Depth, Scripts};
use kvs_engine::{Backend, Completion, Work};
use tokio::sync::mpsc;

use crate::settings::queues::Queues;
use crate::shared::Shared;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Backend>, queues: Queues) {
    if queues.is_empty() {
        return;
    }
    let server = shared.handler.server_info();
    let (scripts, mut strings) = (Arc::default(), Queues::new());
    loop {
        let (sender, mut results) = mpsc::channel(queues.len());
        let readable = store.upgrade().filter(|_| !server.group().has_lost_group());
        let (queues, scripts) = (queues.clone(), Arc::clone(&scripts));
        tokio::task::spawn_blocking(move || readable.map(|store| measure(&*store, queues, &scripts, &sender)));
        let mut depths = Vec::new();
        while let Some((database, key, depth)) = results.recv().await {
            if depth.length.is_none() && strings.insert((database, key.clone())) {
                tracing::warn!(database, "{key} is a string, so it has no metric; correct the setting queues");
            }
            depths.push((database, key, depth));
        }
        shared.metrics.queues.set(depths, server.group().may_write());
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Submits one read for each queue. A read that fails sends nothing.
fn measure(store: &dyn Backend, queues: Queues, scripts: &Arc<Scripts>, results: &mpsc::Sender<(u8, String, Depth)>) {
    for (database, key) in queues {
        let (batch, results) = (Depth::batch(database, key.as_bytes(), Arc::clone(scripts)), results.clone());
        let report = Completion::call(move |result| {
            if let Some(depth) = result.ok().and_then(Depth::of) {
                // A send fails only after the task was aborted.
                drop(results.try_send((database, key, depth)));
            }
        });
        store.enqueue(Work::Program(Box::new(batch)), report);
    }
    store.kick();
}
