//! Defines `Stats`, the statistics of an engine, and `Observer`, which receives an engine's events.
//!
//! The engine uses no metrics library: the server exports the statistics and events as Prometheus metrics.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};

/// The JSON names of the statistics that every engine has.
const OF_EVERY_ENGINE: [&str; 4] = ["appendedBytes", "diskBytes", "readOnly", "syncs"];

/// Statistics at one moment. Fields that an engine does not provide are zero; [`figures`](Self::figures) omits them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Stats {
    /// Whether the engine reports only `appended_bytes`, `disk_bytes`, `read_only` and `syncs`.
    #[serde(skip)]
    pub is_partial: bool,
    /// Number of keys.
    pub keys: u64,
    /// The size in bytes of the live records, which hold the current values of keys.
    pub live_bytes: u64,
    /// The size in bytes of all other records in the log, such as overwritten values and removals.
    pub dead_bytes: u64,
    /// Size of the files on disk in bytes, including the ballast, the checkpoint and preallocated space.
    pub disk_bytes: u64,
    /// Number of log files.
    pub segments: u64,
    /// Number of log files that were found damaged or unreadable since the store was opened. These files
    /// are not rewritten until a later compaction can read them completely, or the store is repaired.
    pub damaged_segments: u64,
    /// Memory of the index, in bytes.
    pub index_bytes: u64,
    /// Bytes appended to the log since it was opened.
    pub appended_bytes: u64,
    /// Number of fsyncs of the log since it was opened.
    pub syncs: u64,
    /// Number of successful compactions since the store was opened.
    pub compactions: u64,
    /// Total duration of the successful compactions, in microseconds.
    pub compaction_us: u64,
    /// Bytes that compactions have freed.
    pub compaction_reclaimed_bytes: u64,
    /// Number of failed compactions, which left the data unchanged.
    pub compaction_failures: u64,
    /// Whether a compaction is running.
    pub compacting: bool,
    /// The number of reclaimable bytes above the compaction threshold.
    pub compaction_backlog_bytes: u64,
    /// How long compactions have waited because of their rate limit, in microseconds.
    pub compaction_throttled_us: u64,
    /// How long writes have waited for the log's queue or for a segment, in microseconds.
    pub append_stall_us: u64,
    /// How often a checkpoint of the index was written or updated since the store was opened.
    pub checkpoints: u64,
    /// Bytes of log records that were read to build the index when the store was opened.
    pub replayed_bytes: u64,
    /// Bytes of torn writes that were truncated when the store was opened.
    pub torn_bytes: u64,
    /// Whether writes are refused because the disk is full.
    pub read_only: bool,
    /// Why this store last had to evict its cache; `None` if it has not since it was opened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eviction_cause: Option<EvictionCause>,
    /// The setting that keeps the rest of the cache from being evicted, while a limit is exceeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eviction_blocked_by: Option<&'static str>,
    /// Memory of the cached nodes of collections, and that of their journals, in bytes.
    #[serde(skip)]
    pub collection_bytes: Option<(u64, u64)>,
    /// Memory of the hot keys that stay decoded, in bytes.
    #[serde(skip)]
    pub resident_bytes: u64,
    /// When the last complete pass of the scrub ended, in milliseconds since 1970; `None` before the first one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scrubbed_at_ms: Option<u64>,
    /// Number of members that need a new copy because of damage; `None` without replication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damaged_members: Option<u64>,
}

/// The limit that makes a store evict its cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EvictionCause {
    /// The free space of the volume.
    Volume,
    /// The free space of a volume of which other files take more than half.
    OtherFiles,
    /// The size of another member's volume.
    SmallerMember,
    /// The configured size of the data.
    MaxDataBytes,
    /// The memory for the index.
    Memory,
}

impl Stats {
    /// Returns the statistics as the fields of a JSON object. Statistics that the engine does not provide are omitted,
    /// because a zero would look as if all data were lost.
    #[must_use]
    pub fn figures(&self) -> Map<String, Value> {
        let Ok(Value::Object(mut figures)) = serde_json::to_value(self) else {
            unreachable!("numbers have a JSON form")
        };
        figures.retain(|name, _| !self.is_partial || OF_EVERY_ENGINE.contains(&name.as_str()));
        figures
    }
}

/// Receives an engine's events. Every method has an empty default body. The methods are called on the engine's own
/// threads, and on threads that wait for a write: they must be fast and must not call the engine.
pub trait Observer: Send + Sync + 'static {
    /// A commit group of `bytes` bytes was written to the log. If the group is also fsynced, the same thread calls
    /// `synced` next.
    fn written(&self, _took: Duration, _bytes: u64) {}

    /// An fsync has made `records` records of `bytes` bytes durable. `took` is the duration of the fsync alone.
    fn synced(&self, _took: Duration, _records: u64, _bytes: u64) {}

    /// The engine is about to return the results of a commit group, one after another on this thread.
    fn answers(&self) {}

    /// The engine has returned all results of a commit group. An observer can do any work that it deferred for the
    /// group.
    fn answered(&self) {}

    /// A compaction has ended, after reading and writing this many bytes.
    fn compacted(&self, _took: Duration, _read_bytes: u64, _written_bytes: u64) {}

    /// The leader of a replicated store has committed and applied a log entry, `took` after it proposed the entry.
    fn replicated(&self, _took: Duration) {}

    /// The engine has removed this many expired keys.
    fn expired(&self, _keys: u64) {}
}

impl std::fmt::Debug for dyn Observer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Observer")
    }
}

/// Notifies the observer of an event. A panic of the observer must not affect the engine or its callers.
pub(crate) fn observe(observer: &dyn Observer, event: impl FnOnce(&dyn Observer)) {
    if catch_unwind(AssertUnwindSafe(|| event(observer))).is_err() {
        tracing::error!("the observer panicked");
    }
}

/// Converts a duration to microseconds, the unit of durations in [`Stats`].
pub(crate) fn microseconds(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Ignores all events.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoObserver;

impl Observer for NoObserver {}
