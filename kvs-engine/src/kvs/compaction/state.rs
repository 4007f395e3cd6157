//! `State` wakes, pauses and stops the compaction thread.

use std::time::Duration;

use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// State shared by the compaction thread and its callers.
#[derive(Default)]
pub(in crate::kvs) struct State {
    /// The flags that wake and stop the thread. This lock is never held across I/O.
    signal: Mutex<Signal>,
    signalled: Condvar,
    /// Held by the thread that compacts: only one compaction runs at a time.
    pub(in crate::kvs) running: Mutex<()>,
    /// Whether a compaction is in progress.
    pub(in crate::kvs) compacting: AtomicBool,
    /// The size in bytes of the removal records that compactions could not drop, as of the last check.
    pub(in crate::kvs) kept_bytes: AtomicU64,
    /// Writers wake the thread when the log has this many unused bytes. The thread raises this threshold when it finds
    /// nothing worth compacting.
    wake_threshold_bytes: AtomicU64,
}

#[derive(Default)]
struct Signal {
    is_woken: bool,
    stopping: bool,
}

pub(crate) fn microseconds(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl State {
    /// Wakes the compaction thread if the unused bytes have reached the wake threshold. Called after each mutation, so
    /// it must be cheap.
    pub(in crate::kvs) fn maybe_wake(&self, unused_bytes: u64) {
        if self.is_over_wake_threshold(unused_bytes) && !self.compacting.load(Ordering::Relaxed) {
            self.wake();
        }
    }

    pub(super) fn is_over_wake_threshold(&self, unused_bytes: u64) -> bool {
        unused_bytes >= self.wake_threshold_bytes.load(Ordering::Relaxed)
    }

    /// Sets the number of unused bytes at which writers wake the thread.
    pub(super) fn set_wake_threshold(&self, unused_bytes: u64) {
        self.wake_threshold_bytes.store(unused_bytes, Ordering::Relaxed);
    }

    /// Makes the compaction thread check for work.
    pub(in crate::kvs) fn wake(&self) {
        let mut signal = self.lock();
        if !signal.is_woken {
            signal.is_woken = true;
            self.signalled.notify_all();
        }
    }

    /// Ends the compaction thread; a step in progress ends or is aborted first.
    pub(in crate::kvs) fn stop(&self) {
        self.lock().stopping = true;
        self.signalled.notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, Signal> {
        self.signal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::kvs) fn is_stopping(&self) -> bool {
        self.lock().stopping
    }

    /// Waits for `time` or until the store closes; returns whether the store is closing.
    pub(in crate::kvs) fn pause(&self, time: Duration) -> bool {
        let signal = self.lock();
        let waited = self.signalled.wait_timeout_while(signal, time, |signal| !signal.stopping);
        waited.unwrap_or_else(PoisonError::into_inner).0.stopping
    }

    /// Waits for a wake-up, at most for `longest`; returns whether the store is closing.
    pub(super) fn wait(&self, longest: Duration) -> bool {
        let signal = self.lock();
        let is_idle = |signal: &mut Signal| !signal.is_woken && !signal.stopping;
        let waited = self.signalled.wait_timeout_while(signal, longest, is_idle);
        let (mut signal, _) = waited.unwrap_or_else(PoisonError::into_inner);
        signal.is_woken = false;
        signal.stopping
    }
}
