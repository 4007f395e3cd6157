//! Implements the committer thread, which makes groups of writes durable and then returns their queued results.
//!
//! Invariants:
//! * a result is queued only after its operation was applied to sled. So once the committer has taken a group, the next
//!   flush and fsync cover every operation in the group;
//! * the results of a group are returned only after the flush and the fsync have succeeded, in the order in which they
//!   were queued;
//! * after the first failure, nothing is acknowledged, fsynced or flushed any more. A failed fsync may have discarded
//!   data that it could not write, so a later successful fsync proves nothing.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::interface::completion::{Completion, Slot};
use crate::interface::operation::Outcome;
use crate::interface::stats::Observer;
use crate::options::SyncPolicy;
use crate::system::sync::Lock as _;

use super::files::Barrier;
use super::open::panic_message;

/// State shared by the committer and the threads that submit operations.
#[derive(Default)]
pub(super) struct Queue {
    /// The group that is collecting results. This lock is taken after a shard's lock, and is never held during I/O or
    /// while a completion runs.
    open_group: Mutex<Group>,
    arrived: Condvar,
    /// The generation of the last group whose writes are durable, so that reads may return them.
    visible_generation: AtomicU64,
    /// The first failure, if there was one.
    poison: OnceLock<Error>,
    /// Number of successful fsyncs since the store was opened.
    pub(super) syncs: AtomicU64,
    /// Bytes of keys and values written since the store was opened.
    pub(super) appended_bytes: AtomicU64,
}

/// A commit group: the results that the committer returns after one flush and one fsync. The group has no size limit,
/// because `submit` never blocks or refuses an operation.
#[derive(Default)]
struct Group {
    generation: u64,
    responses: Vec<(Completion, Result<Outcome>)>,
    /// Number of writes among the results.
    records: u64,
    /// Total size of the keys and values that the group writes, in bytes.
    bytes: u64,
    /// Whether `flush` was called, so that the group must be fsynced regardless of the sync policy.
    is_flush_requested: bool,
    closing: bool,
}

/// The reason why a result is queued.
pub(super) enum Queued {
    /// The result belongs to a write. The number is the size of its keys and values, in bytes.
    Write(u64),
    /// The result depends on a write that is not durable yet.
    Read,
    /// The result confirms that all earlier writes are fsynced, whatever the policy.
    Flush,
}

impl Queue {
    pub(super) fn new() -> Self {
        Self { open_group: Mutex::new(Group { generation: 1, ..Group::default() }), ..Self::default() }
    }

    /// Queues a result; returns the generation of its group.
    pub(super) fn push(&self, completion: Completion, outcome: Result<Outcome>, queued: &Queued) -> u64 {
        let mut group = self.open_group.locked();
        match queued {
            Queued::Write(bytes) => {
                group.records += 1;
                group.bytes += bytes;
                self.appended_bytes.fetch_add(*bytes, Ordering::Relaxed);
            }
            Queued::Read => {}
            Queued::Flush => group.is_flush_requested = true,
        }
        group.responses.push((completion, outcome));
        if group.responses.len() == 1 {
            self.arrived.notify_one();
        }
        group.generation
    }

    /// Queues a marker, which is a result without an operation. The committer fills the returned slot after it has
    /// delivered all earlier results.
    pub(super) fn push_marker(&self, queued: &Queued) -> Arc<Slot<Outcome>> {
        let (completion, slot) = Completion::awaited();
        self.push(completion, Ok(Outcome::Done), queued);
        slot
    }

    /// Makes the committer exit after it has delivered the queued results.
    pub(super) fn close(&self) {
        self.open_group.locked().closing = true;
        self.arrived.notify_one();
    }

    /// The generation of the last group whose writes are durable, so that reads may return them.
    pub(super) fn visible_generation(&self) -> u64 {
        self.visible_generation.load(Ordering::Acquire)
    }

    /// Returns the error that poisoned the store, if any.
    pub(super) fn check(&self) -> Result<()> {
        self.poison.get().cloned().map_or(Ok(()), Err)
    }

    /// Poisons the store, so that nothing more is acknowledged. Returns the error of the first failure, which every
    /// later operation returns as well.
    pub(super) fn set_poison(&self, reason: String) -> Error {
        let error = self.poison.get_or_init(|| {
            tracing::error!(reason, "the sled store is poisoned");
            Error::Poisoned { reason }
        });
        error.clone()
    }

    /// Waits until a result is queued, the queue is closed or `deadline` has passed. Then takes the group.
    fn take(&self, deadline: Option<Instant>) -> Group {
        let timeout = deadline.map_or(Duration::MAX, |deadline| deadline.saturating_duration_since(Instant::now()));
        let is_idle = |group: &mut Group| group.responses.is_empty() && !group.closing;
        let waited = self.arrived.wait_timeout_while(self.open_group.locked(), timeout, is_idle);
        let (mut group, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let next = Group { generation: group.generation + 1, closing: group.closing, ..Group::default() };
        std::mem::replace(&mut *group, next)
    }
}

/// The state of the committer thread.
pub(super) struct Committer {
    pub(super) queue: Arc<Queue>,
    pub(super) db: ::sled::Db,
    pub(super) barrier: Box<dyn Barrier>,
    pub(super) policy: SyncPolicy,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) unsynced: Unsynced,
}

/// Acknowledged writes that are not fsynced yet (policies `Interval` and `Os`).
#[derive(Default)]
pub(super) struct Unsynced {
    /// When the oldest of these writes was acknowledged.
    since: Option<Instant>,
    records: u64,
    bytes: u64,
}

impl Committer {
    /// Commits groups until the queue is closed.
    pub(super) fn run(mut self) {
        // A panic in sled or in an observer must not leave callers waiting. After a panic, poison the store and keep
        // looping, so that later callers get errors.
        while let Err(panic) = catch_unwind(AssertUnwindSafe(|| while self.commit_group() {})) {
            self.queue.set_poison(format!("the committer panicked: {}", panic_message(&*panic)));
        }
        if self.queue.poison.get().is_some() {
            // Leak sled's handle. Dropping it would flush and fsync again, and sled panics if that fails.
            std::mem::forget(self.db);
        }
    }

    /// Commits one group; returns `false` after the last one.
    fn commit_group(&mut self) -> bool {
        let group = self.queue.take(self.deadline());
        let result = self.make_durable(&group);
        if result.is_ok() {
            self.queue.visible_generation.store(group.generation, Ordering::Release);
        }
        self.observer.answers();
        for (completion, outcome) in group.responses {
            completion.complete(result.clone().and(outcome));
        }
        self.observer.answered();
        // After closing, nothing more can be queued, so this group was the last.
        !group.closing
    }

    /// The deadline for fsyncing the acknowledged writes. `None` if no write waits for an fsync, or if the sync
    /// interval is practically infinite.
    fn deadline(&self) -> Option<Instant> {
        match self.policy {
            SyncPolicy::Always | SyncPolicy::Os => None,
            SyncPolicy::Interval(interval) => self.unsynced.since.and_then(|since| since.checked_add(interval)),
        }
    }

    /// Makes a group as durable as the policy requires.
    fn make_durable(&mut self, group: &Group) -> Result<()> {
        self.queue.check()?;
        self.unsynced.records += group.records;
        self.unsynced.bytes += group.bytes;
        let due = self.deadline().is_some_and(|deadline| deadline <= Instant::now());
        let always = self.policy == SyncPolicy::Always && group.records > 0;
        if always || due || group.is_flush_requested || group.closing {
            self.sync()?;
        } else if group.records > 0 {
            // Flush, so that a crash of the process loses nothing: sled keeps unflushed data in its own memory.
            self.flush_sled()?;
            self.unsynced.since.get_or_insert_with(Instant::now);
        }
        Ok(())
    }

    /// Flushes sled and fsyncs its files, because sled's flush alone does not protect against a power loss.
    fn sync(&mut self) -> Result<()> {
        let begin = Instant::now();
        let failed = |files: &str, error| self.queue.set_poison(format!("fsync of sled's {files} failed: {error}"));
        self.barrier.prepare().map_err(|error| failed("blobs", error))?;
        self.flush_sled()?;
        let written_after = begin.elapsed();
        self.observer.written(written_after, self.unsynced.bytes);
        self.barrier.sync().map_err(|error| failed("db file", error))?;
        self.queue.syncs.fetch_add(1, Ordering::Relaxed);
        let unsynced = std::mem::take(&mut self.unsynced);
        self.observer.synced(begin.elapsed().saturating_sub(written_after), unsynced.records, unsynced.bytes);
        Ok(())
    }

    fn flush_sled(&self) -> Result<()> {
        self.db.flush().map(drop).map_err(|error| self.queue.set_poison(format!("sled's flush failed: {error}")))
    }
}
