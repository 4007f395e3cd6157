//! Exports the metrics of the engine. Some are updated when the engine reports an event, and the others are copied from
//! the engine's statistics at each scrape.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvs_engine::{Observer, Stats};
use kvs_protocol::names::EngineName;
use prometheus::{Counter, Gauge, Histogram, IntCounter, IntGauge};

use super::registry::Builder;
use super::{catalogue, int, raise};

/// Selects one value from the engine's statistics.
type Figure = fn(&Stats) -> u64;

/// The metrics of the engine.
#[derive(Clone)]
pub(crate) struct EngineMetrics {
    /// Values that are copied at each scrape.
    gauges: Vec<(IntGauge, Figure)>,
    counters: Vec<(IntCounter, Figure)>,
    /// Counters of time. The engine reports each value in microseconds, and the counter exports it in seconds.
    seconds: Vec<(Counter, Figure)>,
    compaction_duration: Histogram,
    compaction_read_bytes: IntCounter,
    compaction_written_bytes: IntCounter,
    compaction_succeeded_at: IntGauge,
    open_duration: Gauge,
    append_duration: Histogram,
    sync_duration: Histogram,
    group_records: Histogram,
}

impl EngineMetrics {
    pub(super) fn new(builder: &Builder, engine: EngineName) -> Self {
        // Values that sled does not report go to a registry that is not exported, because a zero would look like a loss
        // of all data.
        let unexported = Builder::default();
        let of_kvs = match engine {
            EngineName::Kvs => builder,
            EngineName::Sled => &unexported,
        };
        let runs = of_kvs.counters(&catalogue::COMPACTION_RUNS);
        let log_bytes = of_kvs.gauges(&catalogue::ENGINE_LOG_BYTES);
        Self {
            gauges: vec![
                (of_kvs.gauge(&catalogue::ENGINE_KEYS), |stats| stats.keys),
                (log_bytes.with_label_values(&["live"]), |stats| stats.live_bytes),
                (log_bytes.with_label_values(&["dead"]), |stats| stats.dead_bytes),
                (builder.gauge(&catalogue::ENGINE_DISK_BYTES), |stats| stats.disk_bytes),
                (of_kvs.gauge(&catalogue::ENGINE_SEGMENTS), |stats| stats.segments),
                (of_kvs.gauge(&catalogue::ENGINE_DAMAGED_SEGMENTS), |stats| stats.damaged_segments),
                (of_kvs.gauge(&catalogue::ENGINE_INDEX_BYTES), |stats| stats.index_bytes),
                (builder.gauge(&catalogue::ENGINE_READ_ONLY), |stats| stats.read_only.into()),
                (of_kvs.gauge(&catalogue::ENGINE_REPLAYED_BYTES), |stats| stats.replayed_bytes),
                (of_kvs.gauge(&catalogue::ENGINE_TORN_BYTES), |stats| stats.torn_bytes),
                (of_kvs.gauge(&catalogue::COMPACTION_IN_PROGRESS), |stats| stats.compacting.into()),
                (of_kvs.gauge(&catalogue::COMPACTION_BACKLOG_BYTES), |stats| stats.compaction_backlog_bytes),
            ],
            counters: vec![
                (runs.with_label_values(&["ok"]), |stats| stats.compactions),
                (runs.with_label_values(&["error"]), |stats| stats.compaction_failures),
                (of_kvs.counter(&catalogue::COMPACTION_RECLAIMED_BYTES), |stats| stats.compaction_reclaimed_bytes),
                (of_kvs.counter(&catalogue::ENGINE_CHECKPOINTS), |stats| stats.checkpoints),
                (builder.counter(&catalogue::WAL_FSYNCS), |stats| stats.syncs),
                (builder.counter(&catalogue::WAL_WRITTEN_BYTES), |stats| stats.appended_bytes),
            ],
            seconds: vec![
                (of_kvs.float_counter(&catalogue::COMPACTION_THROTTLED), |stats| stats.compaction_throttled_us),
                (of_kvs.float_counter(&catalogue::WAL_STALLS), |stats| stats.append_stall_us),
            ],
            compaction_duration: of_kvs.histogram(&catalogue::COMPACTION_DURATION),
            compaction_read_bytes: of_kvs.counter(&catalogue::COMPACTION_READ_BYTES),
            compaction_written_bytes: of_kvs.counter(&catalogue::COMPACTION_WRITTEN_BYTES),
            compaction_succeeded_at: of_kvs.gauge(&catalogue::COMPACTION_SUCCESS_TIME),
            open_duration: builder.float_gauge(&catalogue::ENGINE_OPEN_DURATION),
            append_duration: builder.histogram(&catalogue::WAL_APPEND_DURATION),
            sync_duration: builder.histogram(&catalogue::WAL_FSYNC_DURATION),
            group_records: builder.histogram(&catalogue::WAL_GROUP_RECORDS),
        }
    }

    /// Records how long it took to open the store.
    pub(crate) fn opened(&self, took: Duration) {
        self.open_duration.set(took.as_secs_f64());
    }

    /// The histogram of fsync durations.
    pub(super) fn syncs(&self) -> &Histogram {
        &self.sync_duration
    }

    pub(super) fn copy(&self, stats: &Stats) {
        self.gauges.iter().for_each(|(gauge, figure)| gauge.set(int(figure(stats))));
        self.counters.iter().for_each(|(counter, figure)| raise(counter, figure(stats)));
        for (counter, figure) in &self.seconds {
            let seconds = Duration::from_micros(figure(stats)).as_secs_f64();
            counter.inc_by((seconds - counter.get()).max(0.0));
        }
    }
}

impl Observer for EngineMetrics {
    fn written(&self, took: Duration, _bytes: u64) {
        self.append_duration.observe(took.as_secs_f64());
    }

    fn synced(&self, took: Duration, records: u64, _bytes: u64) {
        self.sync_duration.observe(took.as_secs_f64());
        #[expect(clippy::cast_precision_loss, reason = "a group has far fewer than 2^52 records")]
        self.group_records.observe(records as f64);
    }

    fn compacted(&self, took: Duration, read_bytes: u64, written_bytes: u64) {
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.compaction_succeeded_at.set(int(since_1970.as_secs()));
        self.compaction_duration.observe(took.as_secs_f64());
        self.compaction_read_bytes.inc_by(read_bytes);
        self.compaction_written_bytes.inc_by(written_bytes);
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::names::{PoolStrategy, SyncMode};

    use super::*;
    use crate::metrics::{Figures, Labels, Metrics};
    use crate::server::health::Health;

    #[test]
    fn repeated_scrapes_do_not_increase_engine_counters() {
        let labels = Labels { engine: EngineName::Kvs, pool: PoolStrategy::Inline, sync: SyncMode::Always };
        let metrics = Metrics::new(labels, 1);
        let engine = Stats { syncs: 3, append_stall_us: 1_500_000, ..Stats::default() };
        for _ in 0..2 {
            let text = metrics.text(&Figures { engine, ..Figures::default() }, &Health::default());
            for line in ["kvs_wal_fsyncs_total 3", "kvs_wal_stall_seconds_total 1.5"] {
                assert!(text.lines().any(|found| found == line), "no `{line}` in {text}");
            }
        }
    }
}
