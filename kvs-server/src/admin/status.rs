//! Collects the data that the admin port reports: readiness, the status, and the figures for the metrics.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Instant;

use kvs_engine::Backend;
use kvs_protocol::status::{self, Status};
use kvs_protocol::version::commit;

use crate::access::Access;
use crate::data_dir::DataDir;
use crate::data_dir::volume::{MISSING, Volume, VolumeState};
use crate::health::{Health, State};
use crate::metrics::{Figures, Metrics};
use crate::opening::Opened;
use crate::process_memory;
use crate::settings::queues::Queues;
use crate::shared::Shared;

/// The data that the admin port serves.
pub(crate) struct AdminState {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) health: Health,
    pub(crate) addr: SocketAddr,
    pub(crate) has_tls: bool,
    /// Whether the settings name a cache.
    pub(crate) evicts: bool,
    pub(crate) needs_authentication: bool,
    pub(crate) access: Arc<Access>,
    pub(crate) threads: u32,
    pub(crate) data_dir: DataDir,
    pub(crate) started: Instant,
    pub(crate) open: OnceLock<OpenState>,
    /// When the shutdown began to wait for the archive; `None` unless the archive lacks writes meanwhile.
    pub(crate) unarchived_since: Mutex<Option<Instant>>,
}

/// The part of `AdminState` that is available only after the store is open.
pub(crate) struct OpenState {
    pub(crate) opened: Opened,
    pub(crate) volume: Arc<Volume>,
    pub(crate) store: Weak<dyn Backend>,
    pub(crate) shared: Weak<Shared>,
    pub(crate) queues: Queues,
}

impl AdminState {
    /// The metrics in the text format of Prometheus.
    pub(super) fn metrics_text(&self) -> String {
        let shared = self.open.get().and_then(|open| open.shared.upgrade());
        let keys_by_type = shared.map(|shared| shared.handler.keys_by_type()).unwrap_or_default();
        self.metrics.text(&Figures { keys_by_type, ..self.figures() }, &self.health)
    }

    /// The current values that need no disk; all zero while no store is open.
    fn figures(&self) -> Figures {
        self.open.get().and_then(OpenState::figures).unwrap_or_default()
    }

    /// A file that has disappeared from the data directory but is needed at the next start. Returns `None` unless the
    /// server is in the state `Ready`.
    pub(crate) fn missing_file(&self) -> Option<PathBuf> {
        let open = self.open.get().filter(|_| self.health.state() == State::Ready)?;
        open.volume.state().missing.into_iter().next()
    }

    pub(crate) fn set_unarchived_since(&self, since: Option<Instant>) {
        *self.unarchived_since.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }

    /// Why the server is not ready; `None` if it is ready.
    pub(super) fn not_ready_reason(&self) -> Option<String> {
        let state = self.health.state();
        if let Some(file) = self.missing_file() {
            return Some(format!("missing_files: {}: {MISSING}", file.display()));
        }
        if state != State::Ready {
            return Some(state.into_str().to_owned());
        }
        // A member is not ready while it is catching up, is leaving its group, or has no leader.
        let opened = &self.open.get()?.opened;
        let group = opened.group_view()();
        // The pod of a sealed KvsStore stays ready. Its Service leads to no other store, and its archiver, its backups
        // and the cancellation of the hand-over need that Service.
        let is_of_operator = opened.identity.as_ref().is_some_and(|identity| identity.store.is_some());
        match group.sealed_for {
            Some(to) if !is_of_operator => Some(format!("handed over to {to}")),
            _ => group.readiness.cause().map(str::to_owned),
        }
    }

    /// The response to `/status`. The store's name and ids are null until the store is open.
    pub(super) fn status(&self) -> Status {
        let Figures { mut engine, volume, shards, mut replication, .. } = self.figures();
        if let Some(replication) = &mut replication {
            let since = *self.unarchived_since.lock().unwrap_or_else(PoisonError::into_inner);
            replication.unarchived_for_ms = since.and_then(|since| since.elapsed().as_millis().try_into().ok());
        }
        // Before the store is open, the number of keys is unknown. A zero would look as if all data were lost.
        engine.is_partial |= self.open.get().is_none();
        let mut statistics = engine.figures();
        statistics.remove("readOnly");
        statistics.extend(process_memory::figures());
        let identity = self.open.get().and_then(|open| open.opened.identity.as_ref());
        let VolumeState { capacity_bytes, available_bytes, .. } = volume;
        let state = if self.missing_file().is_none() { self.health.state().into_str() } else { "missing_files" };
        Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: commit().map(str::to_owned),
            state: state.to_owned(),
            addr: Some(self.addr),
            evicts: self.evicts.then_some(true),
            tls: self.has_tls,
            authentication: self.needs_authentication,
            tokens_check: self.access.tokens_check(),
            token_refused_seconds_ago: self.access.since_last_refusal().map(|time| time.as_secs()),
            engine: self.metrics.labels.engine.into_str().to_owned(),
            pool: self.metrics.labels.pool.into_str().to_owned(),
            threads: self.threads,
            sync: self.metrics.labels.sync.into_str().to_owned(),
            data_dir: self.data_dir.path.to_string_lossy().into_owned(),
            store: identity.and_then(|identity| identity.store.clone()),
            store_id: self.open.get().and_then(|open| open.opened.store_id()()),
            node_id: identity.map(|identity| identity.node_id.clone()),
            uptime_seconds: self.started.elapsed().as_secs(),
            connections: self.metrics.clients.open.get(),
            keys: statistics.remove("keys").and_then(|keys| keys.as_u64()),
            read_only: Some(engine.read_only),
            volume: (capacity_bytes > 0).then_some(status::Volume { capacity_bytes, available_bytes }),
            shards,
            replication,
            standby: None,
            queues: self.open.get().map(|open| self.metrics.queues.status(&open.queues)).unwrap_or_default(),
            redeliver: self.metrics.holds.status(),
            events: self.open.get().map(|open| open.opened.all_events()).unwrap_or_default(),
            statistics,
        }
    }
}

impl OpenState {
    /// The current values for the metrics; `None` after the server has dropped the store.
    fn figures(&self) -> Option<Figures> {
        let (shared, store) = (self.shared.upgrade()?, self.store.upgrade()?);
        Some(Figures {
            engine: store.stats(),
            pool: shared.pool.figures(),
            in_flight_bytes: shared.memory.used_bytes(),
            in_flight_limit_bytes: shared.memory.limit_bytes(),
            waiting: shared.handler.waiting().figures(),
            shards: shared.handler.server_info().shards.as_ref().map(|shards| shards.status()),
            keys_by_type: Default::default(),
            volume: self.volume.state(),
            longest_wait: shared.connections.longest_wait(),
            open_time: self.opened.took,
            last_failure_s: self.opened.last_failure_s,
            is_poisoned: store.fatal().is_some(),
            replication: self.opened.replication_status()(),
        })
    }
}
