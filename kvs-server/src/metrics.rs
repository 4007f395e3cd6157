//! Defines `Metrics`, which holds every metric listed in `catalogue.rs` and renders the Prometheus text format.
//!
//! Invariant: the request path never looks up a metric by its label strings. The engine and the thread pool keep their
//! own counters, which each scrape reads.

pub mod catalogue;
mod engine;
mod figures;
mod holds;
mod load;
mod pool;
mod queues;
mod registry;
mod replication;
mod requests;
mod shards;
mod slow_syncs;
mod tls;

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use kvs_commands::GroupDepth;
use kvs_engine::LogThrottle;
use kvs_protocol::names::{EngineName, PoolStrategy, SyncMode};
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, TextEncoder};
use serde_json::json;
use strum::VariantArray as _;

use crate::close_reason::CloseReason;
use crate::health::Health;
use crate::limits::MAX_ADMIN_CONNECTIONS;
use crate::logging::lost_lines;
use engine::EngineMetrics;
use holds::HoldMetrics;
use pool::PoolMetrics;
use queues::QueueMetrics;
pub(crate) use queues::QueueRow;
use registry::Builder;

pub(crate) use figures::Figures;
pub(crate) use load::{load_section, redis_stats};
pub(crate) use requests::{Reads, RequestMetrics, is_failure};
pub(crate) use tls::{PlainConnection, TlsMetrics};

/// The reasons for which an admin connection is closed.
const ADMIN_CLOSE_REASONS: [CloseReason; 3] = [CloseReason::Client, CloseReason::Timeout, CloseReason::Error];

/// All metrics of the server.
pub(crate) struct Metrics {
    registry: prometheus::Registry,
    pub(crate) labels: Labels,
    pub(crate) requests: RequestMetrics,
    pub(crate) clients: ListenerMetrics,
    pub(crate) admin: ListenerMetrics,
    /// Bytes received from clients.
    pub(crate) received_bytes: IntCounter,
    /// Bytes sent to clients.
    pub(crate) sent_bytes: IntCounter,
    pub(crate) pool: PoolMetrics,
    /// How late timers fire on the threads that serve clients.
    pub(crate) timer_delay: Histogram,
    pub(crate) trash_records: IntGauge,
    pub(crate) engine: EngineMetrics,
    pub(crate) queues: QueueMetrics,
    pub(crate) holds: HoldMetrics,
    pub(crate) tls: TlsMetrics,
    /// Failed attempts to authenticate.
    pub(crate) auth_failures: IntCounter,
    /// Requests refused because the client is not authenticated or lacks a role.
    pub(crate) auth_refusals: IntCounter,
    reload_successful: IntGauge,
    reload_success_time: IntGauge,
}

/// The names of all exported metrics, for comparison with the catalogue.
#[must_use]
pub fn registered_metrics() -> BTreeSet<&'static str> {
    let labels = Labels { engine: EngineName::Kvs, pool: PoolStrategy::Inline, sync: SyncMode::Always };
    // Only the leader of a replicated store exports every metric.
    let follower = json!({"address": "follower", "missingEntries": 0, "roundTripSeconds": 0, "clockOffsetSeconds": 0});
    let leader = json!({"spareMembers": 1, "members": [follower], "peers": [follower], "archive": {}});
    let figures = Figures {
        replication: serde_json::from_value(leader).ok(),
        shards: Some(kvs_protocol::shards::Status::default()),
        ..Figures::default()
    };
    let metrics = Metrics::new(labels, 1);
    let queue = QueueRow { length: Some(0), waited: Some(Default::default()), groups: vec![GroupDepth::default()] };
    metrics.queues.set([((0, String::new()), queue)].into(), true);
    metrics.holds.set_names([(0, String::new())].into());
    metrics.holds.set(&[], true);
    let text = metrics.text(&figures, &Health::default());
    catalogue::ALL.iter().map(|metric| metric.name).filter(|name| text.contains(&format!("# TYPE {name} "))).collect()
}

/// The engine, thread pool and sync policy of the server, as labels.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Labels {
    pub(crate) engine: EngineName,
    pub(crate) pool: PoolStrategy,
    pub(crate) sync: SyncMode,
}

/// The metrics of one listener.
pub(crate) struct ListenerMetrics {
    pub(crate) open: IntGauge,
    /// The maximum number of open connections.
    pub(crate) limit: usize,
    accepted: IntCounter,
    pub(crate) accept_errors: IntCounter,
    /// Throttles the log message about failed `accept` calls.
    pub(crate) failed: LogThrottle,
    closed: IntCounterVec,
    name: &'static str,
}

impl ListenerMetrics {
    /// Records that a connection was accepted and got a slot.
    pub(crate) fn opened(&self) {
        self.accepted.inc();
        self.open.inc();
    }

    /// Records that a connection was closed, and the reason.
    pub(crate) fn closed(&self, reason: CloseReason) {
        self.open.dec();
        self.closed.with_label_values(&[self.name, reason.into_str()]).inc();
    }
}

impl Metrics {
    pub(crate) fn new(labels: Labels, max_connections: usize) -> Self {
        let builder = Builder::default();
        let (open, limit) = (builder.gauges(&catalogue::CONNECTIONS), builder.gauges(&catalogue::CONNECTION_LIMIT));
        let accepted = builder.counters(&catalogue::CONNECTIONS_ACCEPTED);
        let accept_errors = builder.counters(&catalogue::ACCEPT_ERRORS);
        let closed = builder.counters(&catalogue::CONNECTIONS_CLOSED);
        let listener = |name: &'static str, max: usize, reasons: &[CloseReason]| {
            // Create each series at zero in advance. Otherwise, Prometheus' `rate()` would miss the first increment.
            reasons.iter().for_each(|reason| drop(closed.with_label_values(&[name, reason.into_str()])));
            limit.with_label_values(&[name]).set(max.try_into().unwrap_or(i64::MAX));
            ListenerMetrics {
                open: open.with_label_values(&[name]),
                limit: max,
                accepted: accepted.with_label_values(&[name]),
                accept_errors: accept_errors.with_label_values(&[name]),
                failed: LogThrottle::default(),
                closed: closed.clone(),
                name,
            }
        };
        builder.process();
        builder.values(&catalogue::BUILD_INFO, &[(env!("CARGO_PKG_VERSION"), 1)]);
        let running_on = [labels.engine.as_str(), labels.pool.as_str(), labels.sync.as_str()];
        builder.gauges(&catalogue::SERVER_INFO).with_label_values(&running_on).set(1);
        let metrics = Self {
            requests: RequestMetrics::new(&builder),
            clients: listener("client", max_connections, CloseReason::VARIANTS),
            admin: listener("admin", MAX_ADMIN_CONNECTIONS, &ADMIN_CLOSE_REASONS),
            received_bytes: builder.counters(&catalogue::RECEIVED_BYTES).with_label_values(&["client"]),
            sent_bytes: builder.counters(&catalogue::SENT_BYTES).with_label_values(&["client"]),
            pool: PoolMetrics::new(&builder, labels.pool),
            timer_delay: builder.histogram(&catalogue::TIMER_DELAY),
            trash_records: builder.gauge(&catalogue::TRASH_RECORDS),
            engine: EngineMetrics::new(&builder, labels.engine),
            queues: QueueMetrics::default(),
            holds: HoldMetrics::default(),
            tls: TlsMetrics::new(&builder),
            auth_failures: builder.counter(&catalogue::AUTH_FAILURES),
            auth_refusals: builder.counter(&catalogue::AUTH_REFUSALS),
            reload_successful: builder.gauge(&catalogue::CONFIG_RELOAD_SUCCESSFUL),
            reload_success_time: builder.gauge(&catalogue::CONFIG_RELOAD_SUCCESS_TIME),
            registry: builder.registry,
            labels,
        };
        // The start of the server counts as the first reload.
        metrics.reloaded(true);
        metrics
    }

    /// Records the result of a reload.
    pub(crate) fn reloaded(&self, has_succeeded: bool) {
        self.reload_successful.set(has_succeeded.into());
        if has_succeeded {
            self.reload_success_time.set(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed());
        }
    }

    /// Whether the server has refused the present content of its settings, certificates or tokens.
    pub(crate) fn has_reload_failed(&self) -> bool {
        self.reload_successful.get() == 0
    }

    /// Renders all metrics in the Prometheus text format.
    pub(crate) fn text(&self, figures: &Figures, health: &Health) -> String {
        let scrape = Builder::default();
        figures.export(&scrape, self.labels.pool.as_str(), health.state());
        if self.labels.engine == EngineName::Kvs {
            figures.export_kvs(&scrape);
        }
        if figures.replication.is_some() {
            scrape.add(self.engine.commit_duration.clone());
        }
        self.queues.export(&scrape);
        self.holds.export(&scrape);
        scrape.value(&catalogue::LOG_LINES_LOST, lost_lines());
        let mut families = [self.registry.gather(), scrape.registry.gather()].concat();
        families.sort_by(|one, other| one.name().cmp(other.name()));
        TextEncoder::new()
            .encode_to_string(&families)
            .expect("registered metrics have names, and writing into memory can't fail")
    }
}
