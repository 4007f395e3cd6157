//! Registers the operator's Prometheus metrics, updates them, and renders them for a scrape.
//!
//! Invariants: a store has a series of its own only while it is unavailable (at most `MOST_NAMED` stores), and for the
//! time of its last backup. Each write to the API server is counted. The registered metrics match the [`catalogue`].

pub mod catalogue;

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::runtime::reflector::Store;
use kvs_protocol::metric::{Kind, Metric};
use prometheus::core::Collector;
use prometheus::process_collector::ProcessCollector;
use prometheus::{
    Encoder, HistogramOpts, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder,
    exponential_buckets,
};

use super::backups::{count_backups, count_schedules, last_backups};
use super::stores::{StoreCollector, StoreCounts, StoreState};
use crate::crd::{KvsBackup, KvsBackupSchedule, KvsStore};
use crate::error::Error;

/// All values of [`Error::reason`].
const REASONS: [&str; 9] =
    ["timeout", "unreachable", "forbidden", "notFound", "conflict", "invalid", "throttled", "server", "other"];

/// The label values of a placeholder series. While all stores are available, `store_not_ready` has only this series,
/// with the value 0. Prometheus treats an empty label as missing.
const NO_STORE: [&str; 2] = ["", ""];

/// The operator's metrics.
pub struct Metrics {
    registry: Registry,
    reconcile_seconds: HistogramVec,
    errors: IntCounterVec,
    writes: IntCounterVec,
    /// The number of objects that wait for a retry after a failed reconcile.
    pub objects_in_backoff: IntGauge,
    /// The number of stores by state, updated for each scrape.
    stores: IntGaugeVec,
    store_not_ready: IntGaugeVec,
    standbys: IntGaugeVec,
    /// Counts the stores. This field is set when the KvsStore watch starts. A scrape performs no I/O while it holds the
    /// lock.
    store_collector: OnceLock<Mutex<StoreCollector>>,
    backups: IntGaugeVec,
    last_backup: IntGaugeVec,
    schedules: IntGaugeVec,
    /// The caches of backups and schedules. Each scrape counts the objects in them.
    backup_caches: OnceLock<(Store<KvsBackup>, Store<KvsBackupSchedule>)>,
    /// The number of watch errors. A watch is retried after each error.
    watch_errors: IntCounterVec,
    /// 1 while this process holds the Lease, otherwise 0. The sum over all replicas is 1.
    pub leader: IntGauge,
}

impl Metrics {
    /// Registers every metric.
    ///
    /// # Errors
    /// If two metrics have the same name, which is a bug.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        registry.register(Box::new(ProcessCollector::for_self()))?;
        gauges(&registry, &catalogue::BUILD_INFO)?.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        let metrics = Self {
            reconcile_seconds: histograms(&registry, &catalogue::RECONCILE_DURATION)?,
            errors: counters(&registry, &catalogue::RECONCILE_ERRORS)?,
            writes: counters(&registry, &catalogue::API_WRITES)?,
            objects_in_backoff: gauges(&registry, &catalogue::OBJECTS_IN_BACKOFF)?.with_label_values::<&str>(&[]),
            stores: gauges(&registry, &catalogue::STORES)?,
            store_not_ready: gauges(&registry, &catalogue::STORE_NOT_READY)?,
            standbys: gauges(&registry, &catalogue::STANDBY)?,
            store_collector: OnceLock::new(),
            backups: gauges(&registry, &catalogue::BACKUPS)?,
            last_backup: gauges(&registry, &catalogue::LAST_BACKUP)?,
            schedules: gauges(&registry, &catalogue::BACKUP_SCHEDULES)?,
            backup_caches: OnceLock::new(),
            watch_errors: counters(&registry, &catalogue::WATCH_ERRORS)?,
            leader: gauges(&registry, &catalogue::LEADER)?.with_label_values::<&str>(&[]),
            registry,
        };
        // Initialize the series to 0, so that Prometheus's `rate()` includes the first increment.
        for result in ["ok", "error"] {
            drop(metrics.reconcile_seconds.with_label_values(&[result]));
        }
        for reason in REASONS {
            drop(metrics.errors.with_label_values(&[reason]));
        }
        drop(metrics.store_not_ready.with_label_values(&NO_STORE));
        set_counts(&metrics.stores, &StoreState::ALL.map(|state| (state.as_str(), 0)));
        set_counts(&metrics.backups, &count_backups(&[]));
        set_counts(&metrics.schedules, &count_schedules(&[], Timestamp::now()));
        Ok(metrics)
    }

    /// Counts one reconcile.
    pub fn count_reconcile(&self, took: Duration, error: Option<&Error>) {
        let result = if error.is_some() { "error" } else { "ok" };
        self.reconcile_seconds.with_label_values(&[result]).observe(took.as_secs_f64());
        if let Some(error) = error {
            debug_assert!(REASONS.contains(&error.reason()), "{} is missing in REASONS", error.reason());
            self.errors.with_label_values(&[error.reason()]).inc();
        }
    }

    /// Counts one error in the watch for `kind`.
    pub fn count_watch_error(&self, kind: &str) {
        self.watch_errors.with_label_values(&[kind]).inc();
    }

    /// Initializes the watch error counter for `kind` to 0, so that Prometheus's `rate()` includes the first error.
    pub(crate) fn expect_watch(&self, kind: &str) {
        drop(self.watch_errors.with_label_values(&[kind]));
    }

    /// Counts one write to the API server.
    pub fn count_write(&self, kind: &str, verb: &str, outcome: Result<(), &Error>) {
        let outcome = outcome.map_or_else(|error| error.reason(), |()| "ok");
        self.writes.with_label_values(&[kind, verb, outcome]).inc();
    }

    /// Starts to count the stores in this cache. Only the first call has an effect.
    pub fn count_stores_of(&self, stores: Store<KvsStore>) {
        self.store_collector.get_or_init(|| Mutex::new(StoreCollector::new(stores)));
    }

    /// Starts to count the backups and schedules in these caches. Only the first call has an effect.
    pub fn count_backups_of(&self, backups: Store<KvsBackup>, schedules: Store<KvsBackupSchedule>) {
        self.backup_caches.get_or_init(|| (backups, schedules));
    }

    /// All metrics in the text format of Prometheus.
    ///
    /// # Errors
    /// If a metric can't be written as text, which is a bug.
    pub fn text(&self) -> Result<Vec<u8>, prometheus::Error> {
        // Hold the lock until the text is complete: a concurrent scrape could otherwise see partially updated gauges.
        let mut collector = self.store_collector.get().map(|lock| lock.lock().unwrap_or_else(PoisonError::into_inner));
        if let Some(collector) = &mut collector {
            let StoreCounts { states, not_ready } = collector.count(Timestamp::now());
            set_counts(&self.stores, &states.map(|(state, count)| (state.as_str(), count)));
            self.standbys.reset();
            collector.standbys().for_each(|(store, time)| self.standbys.with_label_values(&store).set(time));
            self.store_not_ready.reset();
            if not_ready.is_empty() {
                drop(self.store_not_ready.with_label_values(&NO_STORE));
            }
            for (time, store) in not_ready {
                self.store_not_ready.with_label_values(&store).set(number(time.as_secs()));
            }
        }
        if let Some((backups, schedules)) = self.backup_caches.get() {
            let backups = backups.state();
            set_counts(&self.backups, &count_backups(&backups));
            self.last_backup.reset();
            for (store, time) in last_backups(&backups) {
                self.last_backup.with_label_values(&store).set(time.as_second());
            }
            set_counts(&self.schedules, &count_schedules(&schedules.state(), Timestamp::now()));
        }
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registry.gather(), &mut text)?;
        Ok(text)
    }
}

/// The names of all exported metrics, for comparison with the catalogue.
///
/// # Panics
/// If two metrics have the same name, which is a bug.
#[must_use]
pub fn registered() -> BTreeSet<String> {
    let metrics = Metrics::new().expect("each metric of the catalogue is registered once");
    // `gather` omits a metric without any series.
    metrics.count_write("any", "any", Ok(()));
    metrics.expect_watch("any");
    drop(metrics.standbys.with_label_values(&NO_STORE));
    drop(metrics.last_backup.with_label_values(&NO_STORE));
    let families = metrics.registry.gather();
    families.iter().map(|family| family.name().to_owned()).filter(|name| !name.starts_with("process_")).collect()
}

/// Sets a gauge that has one label. `counts` pairs each label value with its count.
fn set_counts(gauge: &IntGaugeVec, counts: &[(&str, usize)]) {
    for (label, count) in counts {
        gauge.with_label_values(&[label]).set(number(*count));
    }
}

/// Converts a count to the type of a gauge.
fn number(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

fn counters(registry: &Registry, metric: &Metric) -> Result<IntCounterVec, prometheus::Error> {
    register(registry, IntCounterVec::new(Opts::new(metric.name, metric.help), metric.labels)?)
}

fn gauges(registry: &Registry, metric: &Metric) -> Result<IntGaugeVec, prometheus::Error> {
    register(registry, IntGaugeVec::new(Opts::new(metric.name, metric.help), metric.labels)?)
}

fn histograms(registry: &Registry, metric: &Metric) -> Result<HistogramVec, prometheus::Error> {
    let buckets = match metric.kind {
        Kind::Histogram { first, factor, count } => exponential_buckets(first, factor, count)?,
        Kind::Counter | Kind::Gauge => Vec::new(),
    };
    register(registry, HistogramVec::new(HistogramOpts::new(metric.name, metric.help).buckets(buckets), metric.labels)?)
}

fn register<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> Result<C, prometheus::Error> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exported_metrics_match_the_catalogue() {
        let metrics = Metrics::new().unwrap();
        let timed_out = Error::TimedOut { action: "writing".into() };
        metrics.count_reconcile(Duration::from_millis(1), Some(&timed_out));
        metrics.count_write("StatefulSet", "apply", Ok(()));
        metrics.count_watch_error("Pod");
        metrics.last_backup.with_label_values(&["shop", "orders"]).set(1);
        metrics.standbys.with_label_values(&["shop", "orders"]).set(1);
        let text = String::from_utf8(metrics.text().unwrap()).unwrap();
        for metric in catalogue::ALL {
            metric.check().unwrap();
            let kind = match metric.kind {
                Kind::Counter => "counter",
                Kind::Gauge => "gauge",
                Kind::Histogram { .. } => "histogram",
            };
            assert!(text.contains(&format!("# TYPE {} {kind}\n", metric.name)), "{} is missing: {text}", metric.name);
        }
        for name in text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
            let is_ours = catalogue::ALL.iter().any(|metric| metric.name == name);
            assert!(is_ours || name.starts_with("process_"), "{name} is not in the catalogue");
        }
        assert!(text.contains("kvs_operator_reconcile_errors_total{reason=\"timeout\"} 1\n"), "{text}");
        assert!(text.contains("kvs_operator_reconcile_errors_total{reason=\"unreachable\"} 0\n"), "{text}");
    }
}
