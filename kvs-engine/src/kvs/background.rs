//! `Background` wakes, pauses and stops the background work of a store: compactions, checkpoints and the search for
//! expired keys.
//!
//! Invariant: only one of these jobs runs at a time, whichever thread runs it.

use std::time::Duration;

use crate::error::{Error, Result};
use crate::system::sync::atomic::{AtomicBool, Ordering};
use crate::system::sync::{Condvar, Lock as _, Mutex, MutexGuard, PoisonError};

#[derive(Default)]
pub(super) struct Background {
    /// Whether the background thread must check for work. This lock is never held across I/O.
    is_woken: Mutex<bool>,
    signalled: Condvar,
    is_closed: AtomicBool,
    /// Held while a job runs.
    running: Mutex<()>,
}

impl Background {
    /// Waits for the running job, and blocks other jobs while the guard exists.
    pub(super) fn begin_job(&self) -> MutexGuard<'_, ()> {
        self.running.locked()
    }

    /// Makes the background thread check for work.
    pub(super) fn wake(&self) {
        if !std::mem::replace(&mut *self.is_woken.locked(), true) {
            self.signalled.notify_all();
        }
    }

    /// Marks the store as closed. The background thread finishes or aborts its job, and exits.
    pub(super) fn close(&self) {
        // Hold the lock, so that a waiter can't miss the notification between checking `is_closed` and waiting.
        let _is_woken = self.is_woken.locked();
        self.is_closed.store(true, Ordering::Release);
        self.signalled.notify_all();
    }

    /// Whether the store is closing or closed.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    /// Returns [`Error::Closed`] if the store is closing or closed.
    pub(super) fn check_open(&self) -> Result<()> {
        if self.is_closed() { Err(Error::Closed) } else { Ok(()) }
    }

    /// Waits for `time`. Returns [`Error::Closed`] as soon as the store closes.
    pub(super) fn pause(&self, time: Duration) -> Result<()> {
        drop(self.signalled.wait_timeout_while(self.is_woken.locked(), time, |_| !self.is_closed()));
        self.check_open()
    }

    /// Waits up to `longest` for a wake-up. Returns [`Error::Closed`] as soon as the store closes.
    pub(super) fn wait(&self, longest: Duration) -> Result<()> {
        let is_idle = |is_woken: &mut bool| !*is_woken && !self.is_closed();
        let waited = self.signalled.wait_timeout_while(self.is_woken.locked(), longest, is_idle);
        *waited.unwrap_or_else(PoisonError::into_inner).0 = false;
        self.check_open()
    }
}
