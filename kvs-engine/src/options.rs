//! Defines the options for opening a store, and their defaults.

use std::sync::Arc;
use std::time::Duration;

use crate::collection::Trim;
use crate::execution::cache::Cache;
use crate::interface::completion::Completion;
use crate::interface::limits::Limits;
use crate::interface::operation::Operation;
use crate::interface::stats::{NoObserver, Observer};
use crate::system::clock::Clock;

/// Decides when a write is fsynced, and therefore which failures can lose an acknowledged write.
///
/// | policy | after a crash of the process | after a crash of the machine, or a power loss |
/// |---|---|---|
/// | `Always` | nothing is lost | nothing is lost |
/// | `Interval(t)` | nothing is lost | writes of the last `t`, plus those during a sync, are lost |
/// | `Os` | nothing is lost | all writes that the operating system had not written yet are lost |
///
/// After a crash, the store always has a prefix of the acknowledged writes: the newest writes may be missing, but there
/// are no gaps. Under every policy, `flush`, a clean shutdown and the sealing of a full file make all earlier writes
/// durable. After a crash of the process, recovery fsyncs the recovered writes before they become visible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyncPolicy {
    /// Each write is fsynced before it is acknowledged.
    #[default]
    Always,
    /// An fsync starts at most this long after a write was acknowledged. A write is acknowledged as soon as it has been
    /// passed to the operating system.
    Interval(Duration),
    /// A write becomes durable when the operating system writes its cache to the disk, often within 30 seconds. A write
    /// is acknowledged as soon as it has been passed to the operating system.
    Os,
}

/// Options for opening a store.
#[derive(Clone)]
pub struct Options {
    /// The size limits for keys and values.
    pub limits: Limits,
    /// When acknowledged writes are durable.
    pub sync: SyncPolicy,
    /// A compaction starts only when at least this many bytes are reclaimable; default 1 MiB. With [`u64::MAX`],
    /// compactions only run on request.
    pub compaction_threshold_bytes: u64,
    /// A compaction also requires that at least this percentage of the log is reclaimable; default 14. This avoids
    /// rewriting a large log to free a few bytes.
    pub compaction_dead_percent: u8,
    /// The size of one file of the log, in bytes; default 8 MiB, at least 4 KiB, at most 256 MiB.
    ///
    /// On disk, an empty store takes `3 * segment_bytes + 2 MiB`, for the active file, the next file, and the ballast
    /// file. The store keeps all files open. A store of 8 GB has about 1,000 files, which reaches the default limit of
    /// open files on most systems (`ulimit -n`).
    pub segment_bytes: u64,
    /// How fast a compaction may read, in bytes per second; default 64 MiB. The limit leaves disk bandwidth for
    /// requests. If clients overwrite keys at a higher rate, compactions exceed the limit to keep up.
    pub compaction_bytes_per_second: u64,
    /// The checkpoint of the index is updated each time the log has grown by this many bytes; default 24 MiB. For a
    /// large index, the log must also have grown by half the size of the checkpoint. After a crash, opening the store
    /// reads about this much of the log, and a little more if a checkpoint was in progress.
    pub checkpoint_bytes: u64,
    /// The size of sled's page cache, in bytes; default 64 MiB, because sled's own default of 1 GiB is too large for
    /// small pods. Other engines ignore it.
    pub sled_cache_bytes: u64,
    /// Receives events about fsyncs and compactions.
    pub observer: Arc<dyn Observer>,
    /// The clock that decides when keys expire; by default, the system clock.
    pub clock: Clock,
    /// A hook that runs the operations that remove expired keys. By default, the store applies these operations itself.
    /// A replicated store appends them to its Raft log, because all replicas must remove a key at the same log
    /// position.
    pub remove_expired: Option<RemoveExpired>,
    /// Like [`remove_expired`](Self::remove_expired), for the expired fields of hashes. A store with only that hook
    /// leaves them alone.
    pub replicate_trim: Option<ReplicateTrim>,
    /// The keys that the engine `kvs` may evict; by default none.
    pub cache: Option<Cache>,
    /// The memory for hot keys, and for the pages and the journals of large collections, in bytes;
    /// by default 128 MiB, or an eighth of a server's memory limit.
    pub node_cache_bytes: Option<usize>,
    /// Whether busy collections log patches instead of whole pages, which needs format 9, and long strings get pages,
    /// which needs format 11; by default they do.
    pub journals: Option<bool>,
    /// How often a thread of the engine `kvs` verifies all segments; by default never.
    pub scrub_interval: Option<Duration>,
}

/// See [`Options::remove_expired`].
pub type RemoveExpired = Arc<dyn Fn(Operation, Completion) + Send + Sync>;

/// See [`Options::replicate_trim`].
pub(crate) type ReplicateTrim = Arc<dyn Fn(Trim, Completion) + Send + Sync>;

impl Default for Options {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            sync: SyncPolicy::Always,
            compaction_threshold_bytes: 1024 * 1024,
            compaction_dead_percent: 14,
            segment_bytes: 8 * 1024 * 1024,
            compaction_bytes_per_second: 64 * 1024 * 1024,
            checkpoint_bytes: 24 * 1024 * 1024,
            sled_cache_bytes: 64 * 1024 * 1024,
            observer: Arc::new(NoObserver),
            clock: Clock::default(),
            remove_expired: None,
            replicate_trim: None,
            cache: None,
            node_cache_bytes: None,
            journals: None,
            scrub_interval: None,
        }
    }
}

impl std::fmt::Debug for Options {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Options")
            .field("limits", &self.limits)
            .field("sync", &self.sync)
            .field("compaction_threshold_bytes", &self.compaction_threshold_bytes)
            .field("compaction_dead_percent", &self.compaction_dead_percent)
            .field("segment_bytes", &self.segment_bytes)
            .field("compaction_bytes_per_second", &self.compaction_bytes_per_second)
            .field("checkpoint_bytes", &self.checkpoint_bytes)
            .field("sled_cache_bytes", &self.sled_cache_bytes)
            .finish_non_exhaustive()
    }
}
