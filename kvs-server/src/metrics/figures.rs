//! Exports the counters and gauges that the engine, the thread pool and the connections maintain. This module keeps no
//! state: each scrape takes a new snapshot (`Figures`) and registers its values.

use std::time::Duration;

use kvs_engine::{Kind, Stats};

use super::registry::Builder;
use super::{catalogue, replication, shards};
use crate::data_dir::volume::VolumeState;
use crate::health::State;
use crate::pool::PoolFigures;
use crate::waiting::WaitingFigures;

/// A snapshot of the values that other modules count, taken for one scrape.
#[derive(Debug, Clone, Default)]
pub(crate) struct Figures {
    pub(crate) engine: Stats,
    /// The number of keys of each type, in the order of [`Kind::ALL`].
    pub(crate) keys_by_type: [u64; Kind::ALL.len()],
    pub(crate) pool: PoolFigures,
    pub(crate) waiting: WaitingFigures,
    /// `None` without shards.
    pub(crate) shards: Option<kvs_protocol::shards::Status>,
    pub(crate) in_flight_bytes: usize,
    pub(crate) in_flight_limit_bytes: usize,
    pub(crate) volume: VolumeState,
    /// Age of the oldest pending request.
    pub(crate) longest_wait: Duration,
    /// The time that it took to open the store.
    pub(crate) open_time: Duration,
    /// The Unix time, in seconds, at which an earlier server process exited after a storage failure; 0 if none did.
    pub(crate) last_failure_s: u64,
    /// Whether the engine has stopped after a failed write or fsync.
    pub(crate) is_poisoned: bool,
    /// The replication state, as in `/status`.
    pub(crate) replication: Option<kvs_protocol::status::Replication>,
}

impl Figures {
    /// Registers the values that every server has. `pool` is the name of the thread pool.
    pub(super) fn export(&self, to: &Builder, pool: &str, state: State) {
        let is_in_service = self.replication.as_ref().is_none_or(|status| status.not_ready.is_none());
        to.value(&catalogue::READY, (state == State::Ready && self.volume.missing.is_empty() && is_in_service).into());
        to.value(&catalogue::DRAINING, (state == State::Draining).into());
        to.seconds(&catalogue::LONGEST_WAIT, self.longest_wait);
        to.value(&catalogue::IN_FLIGHT_BYTES, self.in_flight_bytes as u64);
        to.value(&catalogue::IN_FLIGHT_LIMIT, self.in_flight_limit_bytes as u64);

        let WaitingFigures { blocked_clients, watchers, channels, .. } = self.waiting;
        to.value(&catalogue::BLOCKED_CLIENTS, blocked_clients as u64);
        to.value(&catalogue::SUBSCRIBERS, channels.subscribers as u64);
        let cross_slot_requests = self.shards.iter().flat_map(|shards| shards.cross_slot_requests.values());
        to.value(&catalogue::CROSS_SLOT_REQUESTS, cross_slot_requests.sum::<u64>());
        if let Some(status) = &self.shards {
            shards::export(to, status);
        }
        to.value(&catalogue::WATCHERS, watchers as u64);
        to.values(&catalogue::MESSAGES, &[("published", channels.published), ("delivered", channels.delivered)]);

        to.values(&catalogue::POOL_WORKERS, &[(pool, self.pool.workers as u64)]);
        to.values(&catalogue::POOL_BUSY_WORKERS, &[(pool, self.pool.busy_workers as u64)]);
        to.values(&catalogue::POOL_QUEUED_JOBS, &[(pool, self.pool.queued_jobs as u64)]);
        to.values(&catalogue::POOL_QUEUE_CAPACITY, &[(pool, self.pool.queue_capacity_jobs as u64)]);

        to.value(&catalogue::ENGINE_DISK_BYTES, self.engine.disk_bytes);
        to.value(&catalogue::ENGINE_DISK_CAPACITY_BYTES, self.volume.capacity_bytes);
        to.value(&catalogue::ENGINE_DISK_AVAILABLE_BYTES, self.volume.available_bytes);
        to.value(&catalogue::ENGINE_MISSING_FILES, self.volume.missing.len() as u64);
        to.value(&catalogue::ENGINE_READ_ONLY, self.engine.read_only.into());
        to.value(&catalogue::ENGINE_POISONED, self.is_poisoned.into());
        to.seconds(&catalogue::ENGINE_OPEN_DURATION, self.open_time);
        to.value(&catalogue::LAST_FAILURE_TIME, self.last_failure_s);
        to.value(&catalogue::WAL_FSYNCS, self.engine.syncs);
        to.value(&catalogue::WAL_WRITTEN_BYTES, self.engine.appended_bytes);
        if let Some(status) = &self.replication {
            replication::export(to, status);
            to.value(&catalogue::REPLICATION_DAMAGED_MEMBERS, self.engine.damaged_members.unwrap_or(0));
        }
    }

    /// Registers the values that only the engine `kvs` reports. A server with sled omits these metrics, because zeros
    /// would look like a loss of all data.
    pub(super) fn export_kvs(&self, to: &Builder) {
        let stats = &self.engine;
        to.value(&catalogue::ENGINE_KEYS, stats.keys);
        to.values(
            &catalogue::ENGINE_KEYS_BY_TYPE,
            &Kind::ALL.map(|kind| (kind.name(), self.keys_by_type[kind as usize])),
        );
        to.values(&catalogue::ENGINE_LOG_BYTES, &[("live", stats.live_bytes), ("dead", stats.dead_bytes)]);
        to.value(&catalogue::ENGINE_SEGMENTS, stats.segments);
        to.value(&catalogue::ENGINE_DAMAGED_SEGMENTS, stats.damaged_segments);
        to.value(&catalogue::ENGINE_LAST_SCRUB_TIME, stats.scrubbed_at_ms.unwrap_or(0) / 1_000);
        to.value(&catalogue::ENGINE_INDEX_BYTES, stats.index_bytes);
        let (nodes, journals) = stats.collection_bytes.unwrap_or_default();
        to.values(&catalogue::ENGINE_COLLECTION_BYTES, &[("nodes", nodes), ("journals", journals)]);
        to.value(&catalogue::ENGINE_HOT_KEY_BYTES, stats.resident_bytes);
        to.value(&catalogue::ENGINE_REPLAYED_BYTES, stats.replayed_bytes);
        to.value(&catalogue::ENGINE_TORN_BYTES, stats.torn_bytes);
        to.value(&catalogue::ENGINE_CHECKPOINTS, stats.checkpoints);
        to.seconds(&catalogue::WAL_STALLS, Duration::from_micros(stats.append_stall_us));

        to.values(&catalogue::COMPACTION_RUNS, &[("ok", stats.compactions), ("error", stats.compaction_failures)]);
        to.value(&catalogue::COMPACTION_IN_PROGRESS, stats.compacting.into());
        to.value(&catalogue::COMPACTION_BACKLOG_BYTES, stats.compaction_backlog_bytes);
        to.value(&catalogue::COMPACTION_RECLAIMED_BYTES, stats.compaction_reclaimed_bytes);
        to.seconds(&catalogue::COMPACTION_THROTTLED, Duration::from_micros(stats.compaction_throttled_us));
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::names::{EngineName, PoolStrategy, SyncMode};

    use super::*;
    use crate::health::Health;
    use crate::metrics::{Labels, Metrics};

    #[test]
    fn every_metric_of_the_catalogue_is_exported() {
        assert_eq!(crate::registered_metrics(), catalogue::ALL.iter().map(|metric| metric.name).collect());
    }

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
