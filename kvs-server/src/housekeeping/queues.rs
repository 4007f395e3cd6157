//! Measures the queues once a second, and passes the results to the metrics and to `/status`. Each key of the setting
//! `queues` has its own row. The [other queues](crate::waiting::changed_queues) share one row for each name, and are
//! measured only while they have jobs.
//!
//! Invariants:
//! * a measurement is a read like a client's. So only the shard that owns a key reports it, and a follower gets it
//!   from its leader;
//! * one measurement runs at a time, and none on a thread that serves clients or scrapes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use kvs_commands::{Depth, Scripts};
use kvs_engine::database::{split, stored_key};
use kvs_engine::{Backend, Completion, Run, Work};
use tokio::sync::mpsc;

use crate::metrics::QueueRow;
use crate::settings::queues::Queues;
use crate::shared::Shared;
use crate::waiting::changed_queues::MAX_QUEUES;

const INTERVAL: Duration = Duration::from_secs(1);

struct Survey<'a> {
    shared: &'a Shared,
    /// The stored keys of the setting `queues`, each with its name.
    named: BTreeMap<Vec<u8>, (u8, String)>,
    /// The stored keys of the other queues that may have jobs.
    found: BTreeSet<Vec<u8>>,
    /// The names of those queues. A row stays when its queues are empty.
    shared_names: Queues,
    /// The named keys that were reported as strings.
    strings: Queues,
}

/// Runs until the task is aborted.
pub(super) async fn run(shared: &Shared, store: Weak<dyn Backend>, queues: Queues) {
    let named = queues.into_iter().map(|name| (stored_key(name.0, name.1.as_bytes()).into_owned(), name)).collect();
    let (found, shared_names, strings) = Default::default();
    let mut survey = Survey { shared, named, found, shared_names, strings };
    loop {
        survey.add_changed_queues();
        let group = || shared.handler.server_info().group();
        let keys: Vec<_> = survey.named.keys().chain(&survey.found).cloned().collect();

        let rows = match store.upgrade().filter(|_| !group().has_lost_group()) {
            Some(store) => survey.rows_of(measure(store, keys, shared.handler.scripts()).await),
            None => BTreeMap::new(),
        };
        shared.metrics.queues.set(rows, group().may_write());
        tokio::time::sleep(INTERVAL).await;
    }
}

impl Survey<'_> {
    fn add_changed_queues(&mut self) {
        for key in self.shared.handler.waiting().changed_queues.take() {
            if self.found.len() < MAX_QUEUES && !self.named.contains_key(&key) {
                self.found.insert(key);
            }
        }
    }

    /// The rows for the results of a measurement. A key without a result has failed.
    fn rows_of(&mut self, depths: BTreeMap<Vec<u8>, Depth>) -> BTreeMap<(u8, String), QueueRow> {
        let failed = self.found.iter().filter(|key| !depths.contains_key(*key));
        let incomplete: Queues = failed.map(|key| self.shared_name_of(key)).collect();
        let empty = || QueueRow { length: Some(0), waited: Some(Duration::ZERO), groups: Vec::new() };
        let mut rows: BTreeMap<_, _> = self.shared_names.iter().map(|name| (name.clone(), empty())).collect();

        for (key, depth) in depths {
            let row = self.row_of(&key, depth);
            if let Some((database, name)) = self.named.get(&key) {
                if row.length.is_none() && self.strings.insert((*database, name.clone())) {
                    tracing::warn!(database, "{name} is a string, so it has no metric; correct the setting queues");
                }
                rows.insert((*database, name.clone()), row);
                continue;
            }

            let name = self.shared_name_of(&key);
            self.shared_names.insert(name.clone());
            let sum = rows.entry(name).or_insert_with(empty);
            match row {
                QueueRow { length: Some(length @ 1..), waited: Some(_), .. } if row.groups.is_empty() => {
                    sum.length = sum.length.map(|sum| sum + length);
                    sum.waited = sum.waited.max(row.waited);
                }
                _ => self.forget(&key),
            }
        }
        // A sum that lacks a queue would look like progress.
        rows.retain(|name, _| !incomplete.contains(name));
        rows
    }

    fn row_of(&self, key: &[u8], Depth { length, groups, backlog }: Depth) -> QueueRow {
        let ages = &self.shared.handler.scripts().queue_ages;
        let waited = match backlog {
            Some(backlog) => Some(ages.record(key, backlog, Instant::now())),
            None => {
                ages.forget(key);
                (length == Some(0)).then_some(Duration::ZERO)
            }
        };
        QueueRow { length, waited, groups }
    }

    fn forget(&mut self, key: &[u8]) {
        self.found.remove(key);
        self.shared.handler.scripts().queue_ages.forget(key);
    }

    fn shared_name_of(&self, key: &[u8]) -> (u8, String) {
        let name = self.shared.handler.waiting().changed_queues.name_of(key);
        (split(key).0, name.expect("only a key with a name is found").to_owned())
    }
}

/// Reads each of these stored keys. A read that fails has no result.
async fn measure(store: Arc<dyn Backend>, keys: Vec<Vec<u8>>, scripts: Arc<Scripts>) -> BTreeMap<Vec<u8>, Depth> {
    let mut depths = BTreeMap::new();
    if keys.is_empty() {
        return depths;
    }

    let (sender, mut results) = mpsc::unbounded_channel();
    tokio::task::spawn_blocking(move || {
        for key in keys {
            let (database, name) = split(&key);
            let (batch, sender) = (Depth::batch(database, name, Arc::clone(&scripts)), sender.clone());
            // A send fails only after the task was aborted.
            let report = Completion::call(move |result| drop(sender.send((key, result))));
            store.begin(Run::now(Work::Program(Box::new(batch)), report));
        }
        store.kick();
    });
    while let Some((key, result)) = results.recv().await {
        depths.extend(result.ok().and_then(Depth::of).map(|depth| (key, depth)));
    }
    depths
}
