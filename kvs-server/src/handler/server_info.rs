//! Builds the response to the request `info`.
//!
//! Invariant: the response contains no key, value, secret or path of the server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use kvs_commands::Shards;
use kvs_engine::{Backend, Clock};
use kvs_protocol::events::{EventKind, RecentEvents};
use kvs_protocol::group_view::GroupView;
use kvs_protocol::status::Replication;
use kvs_protocol::version::commit;
use kvs_protocol::{Answer, ErrorCode, Info, WireError};
use serde_json::{Value, json};

use super::group_log::ReadLog;
use crate::diagnostics::slowlog::SlowLog;
use crate::metrics::{Labels, Metrics, load_section};
use crate::process_memory;
use crate::responses::reply::Reply;

/// The sections that `info` returns if the request does not name a section.
const DEFAULT_SECTIONS: &[&str] = &["clients", "server", "store"];

/// The sources of the response: constants of this server, and its metrics.
pub(crate) struct ServerInfo {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) started: Instant,
    pub(crate) data_dir: PathBuf,
    /// The configured number of pool threads. The pools `naive` and `inline` ignore the number.
    pub(crate) threads: u32,
    /// Returns the store's id, by which a client recognizes the store at any address; `None` in tests.
    pub(crate) store_id: Box<dyn Fn() -> Option<String> + Send + Sync>,
    /// See [`group`](Self::group).
    pub(crate) group_view: Box<dyn Fn() -> GroupView + Send + Sync>,
    /// Returns the replication state, as in `/status`; `None` without replication. Use it only for replies.
    pub(crate) replication: Box<dyn Fn() -> Option<Replication> + Send + Sync>,
    /// `None` without replication.
    pub(crate) read_log: Option<ReadLog>,
    /// `None` unless the server serves cluster clients.
    pub(crate) shards: Option<Arc<Shards>>,
    /// Returns whether files have disappeared from the data directory.
    pub(crate) has_missing_files: Box<dyn Fn() -> bool + Send + Sync>,
    /// The setting `allowFlush`.
    pub(crate) allows_flush: bool,
    /// Whether each write is fsynced before it is acknowledged.
    pub(crate) is_durable: bool,
    /// The events that only this server has a record of.
    pub(crate) events: Arc<RecentEvents>,
}

impl ServerInfo {
    /// The reply with the `wanted` section, or with the default sections.
    pub(super) fn info(&self, wanted: Option<&str>, store: &dyn Backend, slow_log: &SlowLog) -> Reply {
        let mut sections = BTreeMap::new();
        for &name in wanted.as_ref().map_or(DEFAULT_SECTIONS, std::slice::from_ref) {
            let section = match name {
                "clients" => json!({ "connectedClients": self.metrics.clients.open.get() }),
                "server" => self.server_section(),
                "store" => {
                    let missing = (self.has_missing_files)().then(|| ("missingFiles".to_owned(), true.into()));
                    let flushing = store.flushes().is_running_in(None).then(|| ("flushing".to_owned(), true.into()));
                    Value::Object(store.stats().figures().into_iter().chain(missing).chain(flushing).collect())
                }
                "slowlog" => slow_log.section(),
                "load" => load_section(&self.metrics, self.threads),
                "replication" => (self.replication)().map_or_else(|| json!({}), |status| replication_section(&status)),
                "shards" => self.shards.as_ref().map_or_else(|| json!({}), |shards| json!(shards.status())),
                _ => {
                    let message = "there is no such section; use one of `clients`, `server`, `store`, `slowlog`, \
                                   `slowlogs`, `load`, `loads`, `replication`, `shards`";
                    return Reply::Refused(WireError::new(ErrorCode::InvalidRequest, message));
                }
            };
            sections.insert(name.to_owned(), serde_json::from_value(section).expect("each section is an object"));
        }
        Reply::Direct(Answer::Info(Info { sections }))
    }

    /// Records an event that happens now.
    pub(crate) fn record(&self, kind: EventKind) {
        self.events.record(Clock::default().machine_time(), kind);
    }

    /// The current view of this server's group.
    pub(crate) fn group(&self) -> GroupView {
        (self.group_view)()
    }

    pub(super) fn server_section(&self) -> Value {
        let Labels { engine, pool, sync } = self.metrics.labels;
        let mut server = json!({
            "version": env!("CARGO_PKG_VERSION"),
            "engine": engine,
            "pool": pool,
            "sync": sync,
            "storeId": (self.store_id)(),
            "uptimeSeconds": self.started.elapsed().as_secs(),
        });
        if let Some(commit) = commit() {
            server["commit"] = commit.into();
        }
        if self.metrics.has_reload_failed() {
            server["reloadFailed"] = true.into();
        }
        if let Some(limit) = process_memory::limit() {
            server["memoryLimitBytes"] = limit.bytes.into();
            server["memoryLimitSource"] = limit.source.name().into();
        }
        server
    }
}

/// Summarizes the replication state of a member.
fn replication_section(status: &Replication) -> Value {
    let mut section =
        json!({"role": status.role, "leader": status.leader, "members": status.voters().count(), "lag": status.lag});
    if let Some(not_ready) = &status.not_ready {
        let causes: BTreeSet<_> =
            status.unreachable.iter().map(|member| &member.message).chain(&status.problem).collect();
        (section["notReady"], section["causes"]) = (json!(not_ready), json!(causes));
    }
    if let Some(to) = status.sealed_for {
        section["sealedFor"] = json!(to);
    }
    if !status.warnings.is_empty() {
        section["warnings"] = json!(status.warnings);
    }
    if let Some(archive) = &status.archive {
        section["archive"] = json!(archive);
    }
    if status.has_stopping_member {
        section["hasStoppingMember"] = json!(true);
    }
    section
}
