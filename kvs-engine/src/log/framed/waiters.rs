//! `DurabilityWaiters` runs callbacks when entries are durable, for threads that appended an entry and for callers that
//! wait for a sequence.
//!
//! Invariants: every callback is called exactly once. If the entry can't become durable, the callback gets
//! [`Error::Closed`] or the cause of the failure. No lock is held during a callback.

use crate::error::{Error, Result};
use crate::limits;
use crate::log::commit::{Waiter, run_callback};
use crate::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use crate::sync::{Arc, Condvar, Lock as _, Mutex, PoisonError};

/// The limit for callbacks that wait for sequences: each callback takes memory until its sequence is durable.
const MAX_WATCHES: usize = 100_000;

/// Receives a sequence when its entry is durable, or the error that prevents it.
pub(super) type Listener = Box<dyn FnOnce(Result<u64>) + Send>;

/// The waiter for one appended entry.
pub(super) struct EntryWaiter {
    sequence: u64,
    /// How to deliver the result; `None` after it was delivered.
    listener: Option<Listener>,
    waiters: Arc<DurabilityWaiters>,
}

impl EntryWaiter {
    /// The waiter for an entry that is being appended. It counts as pending until it is dropped.
    pub(super) fn new(waiters: &Arc<DurabilityWaiters>, sequence: u64, listener: Listener) -> Self {
        waiters.pending.fetch_add(1, Ordering::SeqCst);
        Self { sequence, listener: Some(listener), waiters: Arc::clone(waiters) }
    }

    fn notify_once(&mut self, result: &Result<()>) {
        if let Some(listener) = self.listener.take() {
            run_callback(|| listener(result.clone().map(|()| self.sequence)));
            self.waiters.notify(self.sequence, result);
        }
    }
}

impl Waiter for EntryWaiter {
    fn notify(mut self, result: Result<()>) {
        self.notify_once(&result);
    }
}

impl Drop for EntryWaiter {
    fn drop(&mut self) {
        self.notify_once(&Err(Error::Closed));
        let is_last = self.waiters.pending.fetch_sub(1, Ordering::SeqCst) == 1;
        if is_last && self.waiters.draining_threads.load(Ordering::SeqCst) > 0 {
            drop(self.waiters.watches.locked());
            self.waiters.drained.notify_all();
        }
    }
}

/// A caller that waits for a sequence.
struct Watch {
    number: u64,
    sequence: u64,
    listener: Listener,
}

/// The callers that wait for sequences, and the number of entries with a pending notification.
#[derive(Default)]
pub(super) struct DurabilityWaiters {
    /// Number of notifications that are still pending.
    pending: AtomicU64,
    /// Number of threads that wait until no notification is pending.
    draining_threads: AtomicUsize,
    drained: Condvar,
    /// This lock is the last in the lock order (rank 4). No callback runs and no lock is taken while it is held.
    watches: Mutex<Watches>,
}

#[derive(Default)]
struct Watches {
    waiting: Vec<Watch>,
    /// Number of watches that were ever registered.
    registered: u64,
    /// Set when the log is closed or poisoned. All later watches get this error.
    ended: Option<Error>,
}

impl DurabilityWaiters {
    /// Registers a waiter for a sequence; returns the number of the watch. Afterwards, the caller must check under the
    /// write buffer's lock whether the sequence is durable already, and if so call [`notify_one`](Self::notify_one):
    /// the notification may have been sent before the registration.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if too many callers wait; the error that was set when the log was closed or poisoned.
    pub(super) fn watch(&self, sequence: u64, listener: Listener) -> Result<u64> {
        let mut watches = self.watches.locked();
        if let Some(error) = &watches.ended {
            return Err(error.clone());
        }
        limits::check("waiting calls", watches.waiting.len() + 1, MAX_WATCHES)?;
        watches.registered += 1;
        let number = watches.registered;
        watches.waiting.push(Watch { number, sequence, listener });
        Ok(number)
    }

    /// Notifies one watch that its sequence is durable, unless that was done already.
    pub(super) fn notify_one(&self, number: u64) {
        self.notify_where(|watch| watch.number == number, &Ok(()));
    }

    /// Notifies the watches for all sequences up to this one.
    pub(super) fn notify(&self, sequence: u64, result: &Result<()>) {
        self.notify_where(|watch| result.is_err() || watch.sequence <= sequence, result);
    }

    fn notify_where(&self, is_due: impl Fn(&Watch) -> bool, result: &Result<()>) {
        let mut watches = self.watches.locked();
        let due: Vec<_> = watches.waiting.extract_if(.., |watch| is_due(watch)).collect();
        drop(watches);
        for watch in due {
            run_callback(|| (watch.listener)(result.clone().map(|()| watch.sequence)));
        }
    }

    /// Fails all registered watches with this error, and refuses new ones. Called when the log is closed or poisoned.
    pub(super) fn end(&self, error: &Error) {
        self.watches.locked().ended.get_or_insert_with(|| error.clone());
        self.notify(0, &Err(error.clone()));
    }

    /// Waits until all notifications were delivered. Call it only while nothing is appended, and after a flush.
    pub(super) fn drain(&self) {
        self.draining_threads.fetch_add(1, Ordering::SeqCst);
        let mut watches = self.watches.locked();
        while self.pending.load(Ordering::SeqCst) > 0 {
            watches = self.drained.wait(watches).unwrap_or_else(PoisonError::into_inner);
        }
        drop(watches);
        self.draining_threads.fetch_sub(1, Ordering::SeqCst);
    }
}
