//! Wakes each connection only once for all its requests in a commit group. The connection then writes all its responses
//! together, and the thread that completes the group is not interrupted.
//!
//! Invariant: a connection whose wake-up was held back is woken when the group is complete.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, Instant};

use kvs_engine::Observer;

/// Tracks the commit group that the engine is completing, and the connections to wake afterwards.
pub(crate) struct CommitGroups {
    opened: Instant,
    /// How long the last fsync took, in microseconds; 0 if the last group needed none.
    synced_us: AtomicU64,
    /// The fsync duration of the group that is being completed, in microseconds. The stored value is one higher,
    /// because 0 means that no group is being completed.
    completing_us: AtomicU64,
    /// When the completion of that group began, in microseconds after `opened`. All requests of the group share this
    /// time, because reading the clock costs as much as taking a lock.
    ended_us: AtomicU64,
    /// Connections to wake when the group is complete; `None` if there is no group. The lock is held only for a push or
    /// a swap.
    held: Mutex<Option<Vec<Waker>>>,
}

/// A commit group that is being completed.
#[derive(Clone, Copy)]
pub(super) struct CommitGroup {
    /// The duration of its fsync.
    pub(super) sync: Duration,
    /// When its requests were durable.
    pub(super) ended: Instant,
}

impl Default for CommitGroups {
    fn default() -> Self {
        Self {
            opened: Instant::now(),
            synced_us: AtomicU64::new(0),
            completing_us: AtomicU64::new(0),
            ended_us: AtomicU64::new(0),
            held: Mutex::default(),
        }
    }
}

impl CommitGroups {
    /// The group that is being completed.
    pub(super) fn current(&self) -> Option<CommitGroup> {
        let sync_us = self.completing_us.load(Ordering::Relaxed).checked_sub(1)?;
        let ended = self.opened + Duration::from_micros(self.ended_us.load(Ordering::Relaxed));
        Some(CommitGroup { sync: Duration::from_micros(sync_us), ended })
    }

    /// Wakes a connection now, or when the current group is complete.
    pub(super) fn wake(&self, waker: Waker) {
        if let Some(held) = &mut *self.lock() {
            return held.push(waker);
        }
        waker.wake();
    }

    fn begin(&self) {
        self.ended_us.store(micros(self.opened.elapsed()), Ordering::Relaxed);
        self.completing_us.store(self.synced_us.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.lock().get_or_insert_default();
    }

    fn end(&self) {
        self.completing_us.store(0, Ordering::Relaxed);
        // The connections are woken after the lock is released, because this thread may run the woken task.
        let held = self.lock().take();
        held.into_iter().flatten().for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Waker>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX - 1)
}

/// Passes events of the engine to the connections and to the metrics.
pub(crate) struct EngineObserver<M> {
    pub(crate) commit_groups: Arc<CommitGroups>,
    pub(crate) metrics: M,
}

impl<M: Observer> Observer for EngineObserver<M> {
    fn written(&self, took: Duration, bytes: u64) {
        self.commit_groups.synced_us.store(0, Ordering::Relaxed);
        self.metrics.written(took, bytes);
    }

    fn synced(&self, took: Duration, records: u64, bytes: u64) {
        self.commit_groups.synced_us.store(micros(took), Ordering::Relaxed);
        self.metrics.synced(took, records, bytes);
    }

    fn answers(&self) {
        self.commit_groups.begin();
    }

    fn answered(&self) {
        self.commit_groups.end();
    }

    fn compacted(&self, took: Duration, read_bytes: u64, written_bytes: u64) {
        self.metrics.compacted(took, read_bytes, written_bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    use super::*;

    struct Counting(AtomicUsize);

    impl Wake for Counting {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn connections_are_woken_when_the_group_is_complete() {
        let groups = CommitGroups::default();
        let counting = Arc::new(Counting(AtomicUsize::new(0)));
        let woken = || counting.0.load(Ordering::SeqCst);
        groups.wake(Arc::clone(&counting).into());
        assert_eq!(woken(), 1, "without a group, the wake-up is immediate");
        groups.begin();
        groups.wake(Arc::clone(&counting).into());
        groups.wake(Arc::clone(&counting).into());
        assert_eq!(woken(), 1);
        groups.end();
        assert_eq!(woken(), 3);
        groups.wake(Arc::clone(&counting).into());
        assert_eq!(woken(), 4);
    }
}
