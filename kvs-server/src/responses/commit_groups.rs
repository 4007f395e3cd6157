//! Defines `CommitGroups`, which wakes each connection only once per commit group. The connection can then write all
//! its responses together, and does not preempt the thread that is completing the group.
//!
//! The engine calls [`Observer::answers`], completes the requests of the group, and calls [`Observer::answered`].
//! Between the two calls, wake-ups are deferred, and all completed writes get the same [`CommitTimes`].
//!
//! Invariant: every deferred wake-up is delivered when the group is complete.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, Instant};

use kvs_engine::Observer;

use super::atomic_instant::{AtomicInstant, nanoseconds};

/// The state of the commit group that the engine is completing. The times are atomics outside the lock, because every
/// request reads them.
#[derive(Default)]
pub(crate) struct CommitGroups {
    /// Connections to wake when the group is complete; `None` between groups.
    held: Mutex<Option<Vec<Waker>>>,
    /// When the engine began to complete the group; `None` between groups.
    ended: AtomicInstant,
    /// The duration of the group's fsync, in nanoseconds; 0 if the sync policy required none.
    sync_ns: AtomicU64,
    /// Whether the replication completes the requests. `sync_ns` then keeps the duration of the latest fsync.
    is_member: bool,
}

/// The times of a commit group, for the slow log.
#[derive(Clone, Copy)]
pub(super) struct CommitTimes {
    /// The duration of the fsync.
    pub(super) sync: Duration,
    /// When the commit ended. All requests of the group share this time, because reading the clock costs as much as
    /// taking a lock.
    pub(super) ended: Instant,
}

impl CommitGroups {
    pub(crate) fn new(is_member: bool) -> Self {
        Self { is_member, ..Self::default() }
    }

    /// The times for a request that the engine completes now; `None` if it has waited for no commit and no majority.
    pub(super) fn times(&self, is_write: bool) -> Option<CommitTimes> {
        let ended = if self.is_member { Instant::now() } else { self.ended.get().filter(|_| is_write)? };
        let sync_ns = if is_write { self.sync_ns.load(Ordering::Relaxed) } else { 0 };
        Some(CommitTimes { sync: Duration::from_nanos(sync_ns), ended })
    }

    /// Wakes a connection when the current group is complete. Between groups, wakes the connection at once.
    pub(super) fn wake(&self, waker: Waker) {
        if let Some(held) = &mut *self.held() {
            return held.push(waker);
        }
        waker.wake();
    }

    fn held(&self) -> MutexGuard<'_, Option<Vec<Waker>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for CommitGroups {
    fn synced(&self, took: Duration, _records: u64, _bytes: u64) {
        self.sync_ns.store(nanoseconds(took), Ordering::Relaxed);
    }

    fn answers(&self) {
        self.ended.set(Some(Instant::now()));
        // The list of wakers may exist already, because another thread may still be completing the previous group.
        self.held().get_or_insert_default();
    }

    fn answered(&self) {
        self.ended.set(None);
        if !self.is_member {
            self.sync_ns.store(0, Ordering::Relaxed);
        }
        // The connections are woken after the lock is released, because this thread may run the woken task.
        let held = self.held().take();
        held.into_iter().flatten().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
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
        groups.answers();
        groups.wake(Arc::clone(&counting).into());
        groups.wake(Arc::clone(&counting).into());
        assert_eq!(woken(), 1);
        groups.answered();
        assert_eq!(woken(), 3);
        groups.wake(Arc::clone(&counting).into());
        assert_eq!(woken(), 4);
    }

    #[test]
    fn an_fsync_is_attributed_only_to_its_own_group() {
        let groups = CommitGroups::default();
        let sync = || groups.times(true).map(|times| times.sync);
        groups.synced(Duration::from_millis(7), 1, 100);
        assert_eq!(sync(), None);
        groups.answers();
        assert_eq!(sync(), Some(Duration::from_millis(7)));
        groups.answered();
        assert_eq!(sync(), None);
        groups.answers();
        assert_eq!(sync(), Some(Duration::ZERO));
    }
}
