//! Holds all metrics of the catalogue, and renders them as text for Prometheus.
//!
//! Invariant: no metric is looked up by a label's text while a request is served. Values that the engine and the pool
//! count themselves are copied at each scrape.

pub mod catalogue;
mod engine;
mod load;
mod pool;
mod registry;
mod reload;
mod replication;
mod requests;
mod tls;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use kvs_engine::{Repeated, Stats};
use kvs_protocol::names::{EngineName, PoolStrategy, SyncMode};
use prometheus::{Gauge, Histogram, IntCounter, IntCounterVec, IntGauge, TextEncoder};
use serde_json::Value;

use crate::connection::close_reason::CloseReason;
use crate::data_dir::volume::DiskSpace;
use crate::limits::MAX_ADMIN_CONNECTIONS;
use crate::logging::lost_lines;
use crate::pool::PoolFigures;
use crate::server::health::{Health, State};
use registry::Builder;

pub(crate) use engine::EngineMetrics;
pub(crate) use load::load_section;
pub(crate) use pool::PoolMetrics;
pub(crate) use reload::ReloadMetrics;
pub(crate) use replication::ReplicationMetrics;
pub(crate) use requests::{RequestMetrics, is_failure};
pub(crate) use tls::TlsMetrics;

/// Selects one value from the figures of a scrape.
type Figure = fn(&Figures) -> u64;

/// All metrics of the server.
pub(crate) struct Metrics {
    registry: prometheus::Registry,
    pub(crate) requests: RequestMetrics,
    pub(crate) clients: ListenerMetrics,
    pub(crate) admin: ListenerMetrics,
    /// Bytes received from clients.
    pub(crate) received_bytes: IntCounter,
    /// Bytes sent to clients.
    pub(crate) sent_bytes: IntCounter,
    pub(crate) pool: PoolMetrics,
    /// Delay of timers on the threads that serve clients.
    pub(crate) timer_delay: Histogram,
    pub(crate) engine: EngineMetrics,
    pub(crate) tls: TlsMetrics,
    pub(crate) reload: ReloadMetrics,
    replication: ReplicationMetrics,
    /// Failed attempts to authenticate.
    pub(crate) auth_failures: IntCounter,
    /// Requests refused because the client is not authenticated or lacks a role.
    pub(crate) auth_refusals: IntCounter,
    /// Values that are copied at each scrape.
    figures: Vec<(IntGauge, Figure)>,
    longest_wait: Gauge,
    last_failure: IntGauge,
    ready: IntGauge,
    draining: IntGauge,
    log_lines_lost: IntCounter,
    /// This lock is held during a scrape, so that concurrent scrapes don't mix their values.
    scrape: Mutex<()>,
    /// The names of all metrics, including those without a series so far.
    names: BTreeSet<&'static str>,
}

/// The names of all exported metrics, to compare them with the catalogue.
#[must_use]
pub fn registered_metrics() -> BTreeSet<&'static str> {
    let labels = Labels { engine: EngineName::Kvs, pool: PoolStrategy::Inline, sync: SyncMode::Always };
    Metrics::new(labels, 1).names
}

/// The engine, thread pool and sync policy of the server, as labels.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Labels {
    pub(crate) engine: EngineName,
    pub(crate) pool: PoolStrategy,
    pub(crate) sync: SyncMode,
}

/// A snapshot of the values that other modules count, taken for one scrape.
#[derive(Debug, Clone, Default)]
pub(crate) struct Figures {
    pub(crate) engine: Stats,
    pub(crate) pool: PoolFigures,
    pub(crate) in_flight_bytes: usize,
    pub(crate) in_flight_limit_bytes: usize,
    /// Size and free space of the file system that holds the data.
    pub(crate) disk: DiskSpace,
    /// Age of the oldest pending request.
    pub(crate) longest_wait: Duration,
    /// Number of missing files that the next start needs.
    pub(crate) missing_files: usize,
    /// Whether the engine has stopped after a failed write or fsync.
    pub(crate) is_poisoned: bool,
    /// The replication state, as in `/status`.
    pub(crate) replication: Option<Value>,
}

/// The metrics of one listener.
pub(crate) struct ListenerMetrics {
    pub(crate) open: IntGauge,
    accepted: IntCounter,
    pub(crate) accept_errors: IntCounter,
    /// Limits the log lines about failed `accept` calls.
    pub(crate) failed: Repeated,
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
        self.closed.with_label_values(&[self.name, reason.as_str()]).inc();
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
            // Each series is created at zero before its first event, so that a Prometheus rate includes that event.
            reasons.iter().for_each(|reason| drop(closed.with_label_values(&[name, reason.as_str()])));
            limit.with_label_values(&[name]).set(int(max));
            ListenerMetrics {
                open: open.with_label_values(&[name]),
                accepted: accepted.with_label_values(&[name]),
                accept_errors: accept_errors.with_label_values(&[name]),
                failed: Repeated::default(),
                closed: closed.clone(),
                name,
            }
        };
        builder.gauges(&catalogue::BUILD_INFO).with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        let running_on = [labels.engine.as_str(), labels.pool.as_str(), labels.sync.as_str()];
        builder.gauges(&catalogue::SERVER_INFO).with_label_values(&running_on).set(1);
        Self {
            requests: RequestMetrics::new(&builder),
            clients: listener("client", max_connections, CloseReason::ALL),
            admin: listener(
                "admin",
                MAX_ADMIN_CONNECTIONS,
                &[CloseReason::Client, CloseReason::Timeout, CloseReason::Error],
            ),
            received_bytes: builder.counters(&catalogue::RECEIVED_BYTES).with_label_values(&["client"]),
            sent_bytes: builder.counters(&catalogue::SENT_BYTES).with_label_values(&["client"]),
            pool: PoolMetrics::new(&builder, labels.pool),
            timer_delay: builder.histogram(&catalogue::TIMER_DELAY),
            engine: EngineMetrics::new(&builder, labels.engine),
            tls: TlsMetrics::new(&builder),
            reload: ReloadMetrics::new(&builder),
            replication: ReplicationMetrics::new(&builder),
            auth_failures: builder.counter(&catalogue::AUTH_FAILURES),
            auth_refusals: builder.counter(&catalogue::AUTH_REFUSALS),
            figures: vec![
                (builder.gauge(&catalogue::IN_FLIGHT_BYTES), |figures| figures.in_flight_bytes as u64),
                (builder.gauge(&catalogue::IN_FLIGHT_LIMIT), |figures| figures.in_flight_limit_bytes as u64),
                (builder.gauge(&catalogue::ENGINE_DISK_CAPACITY_BYTES), |figures| figures.disk.capacity_bytes),
                (builder.gauge(&catalogue::ENGINE_DISK_AVAILABLE_BYTES), |figures| figures.disk.available_bytes),
                (builder.gauge(&catalogue::ENGINE_MISSING_FILES), |figures| figures.missing_files as u64),
                (builder.gauge(&catalogue::ENGINE_POISONED), |figures| figures.is_poisoned.into()),
            ],
            longest_wait: builder.float_gauge(&catalogue::LONGEST_WAIT),
            last_failure: builder.gauge(&catalogue::LAST_FAILURE_TIME),
            ready: builder.gauge(&catalogue::READY),
            draining: builder.gauge(&catalogue::DRAINING),
            log_lines_lost: builder.counter(&catalogue::LOG_LINES_LOST),
            scrape: Mutex::new(()),
            names: builder.names(),
            registry: builder.finish(),
        }
    }

    /// Sets the time when a server last exited because of a storage failure in this data directory, in seconds since
    /// 1970.
    pub(crate) fn set_last_failure(&self, at_s: u64) {
        self.last_failure.set(int(at_s));
    }

    /// The text that Prometheus reads.
    pub(crate) fn text(&self, figures: &Figures, health: &Health) -> String {
        let _one_at_a_time = self.scrape.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        self.engine.copy(&figures.engine);
        self.pool.copy(&figures.pool);
        figures.replication.iter().for_each(|status| self.replication.copy(status));
        self.figures.iter().for_each(|(gauge, figure)| gauge.set(int(figure(figures))));
        self.longest_wait.set(figures.longest_wait.as_secs_f64());
        self.ready.set(i64::from(health.state() == State::Ready && figures.missing_files == 0));
        self.draining.set(i64::from(health.state() == State::Draining));
        raise(&self.log_lines_lost, lost_lines());
        TextEncoder::new()
            .encode_to_string(&self.registry.gather())
            .expect("registered metrics have names, and writing into memory can't fail")
    }
}

/// Converts a value for a gauge; values above 2^63 do not occur.
fn int(figure: impl TryInto<i64>) -> i64 {
    figure.try_into().unwrap_or(i64::MAX)
}

/// Raises a counter to a value that is counted elsewhere.
fn raise(counter: &IntCounter, figure: u64) {
    counter.inc_by(figure.saturating_sub(counter.get()));
}
