//! Builds the response to the request `info`.
//!
//! Invariant: the response contains no key, value, secret or path.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use kvs_engine::Stats;
use kvs_protocol::Info;
use kvs_protocol::version::commit;
use serde_json::{Value, json};

use crate::metrics::{Labels, Metrics, load_section};

/// The sources of the response: constants of this server, and its metrics.
pub(crate) struct ServerInfo {
    labels: Labels,
    started: Instant,
    metrics: Arc<Metrics>,
    /// The configured number of pool threads. The pools `naive` and `inline` ignore the number.
    threads: u32,
    /// The store's id, by which a client recognizes the store at any address. It is `None` in tests.
    store_id: Option<String>,
}

impl ServerInfo {
    pub(crate) fn new(
        labels: Labels,
        started: Instant,
        metrics: Arc<Metrics>,
        threads: u32,
        store_id: Option<String>,
    ) -> Self {
        Self { labels, started, metrics, threads, store_id }
    }

    /// Builds the sections `server`, `clients` and `store`. The section `store` has the statistics of the engine.
    pub(crate) fn info(&self, stats: &Stats) -> Info {
        let Labels { engine, pool, sync } = self.labels;
        let mut server = json!({
            "version": env!("CARGO_PKG_VERSION"),
            "engine": engine,
            "pool": pool,
            "sync": sync,
            "storeId": self.store_id,
            "uptimeSeconds": self.started.elapsed().as_secs(),
        });
        if let Some(commit) = commit() {
            server["commit"] = commit.into();
        }
        let clients = json!({ "connectedClients": self.metrics.clients.open.get() });
        let store = Value::Object(stats.figures());
        let sections = [("clients", clients), ("server", server), ("store", store)];
        Info { sections: sections.into_iter().map(|(name, fields)| (name.to_owned(), fields_of(fields))).collect() }
    }

    /// The section `load`: counters from which a client computes rates, and the state of the pool.
    pub(crate) fn load(&self) -> Value {
        load_section(&self.metrics, self.threads)
    }

    /// A response with a single section.
    pub(crate) fn section(name: &str, fields: Value) -> Info {
        Info { sections: [(name.to_owned(), fields_of(fields))].into() }
    }
}

fn fields_of(object: Value) -> BTreeMap<String, Value> {
    match object {
        Value::Object(fields) => fields.into_iter().collect(),
        _ => BTreeMap::new(),
    }
}
