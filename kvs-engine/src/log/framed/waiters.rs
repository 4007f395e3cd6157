//! `DurabilityWaiters` runs callbacks when entries become durable. A caller either passes a callback with an append, or
//! registers one for a given sequence number.
//!
//! Invariants: every callback is called exactly once. If the entry can't become durable, the callback gets
//! [`Error::Closed`] or the cause of the failure. No lock is held during a callback.

use crate::error::{Error, Measure, Result};
use crate::interface::limits;
use crate::log::commit::{Waiter, run_callback};
use crate::system::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use crate::system::sync::{Arc, Condvar, Lock as _, Mutex, PoisonError};

/// The maximum number of `SequenceWaiter`s. Each waiter takes memory until its sequence number is durable.
const MAX_SEQUENCE_WAITERS: usize = 100_000;

/// Receives the sequence of an entry once the entry is durable, or an error if the entry can't become durable.
pub(super) type Listener = Box<dyn FnOnce(Result<u64>) + Send>;

/// The waiter for one appended entry.
pub(super) struct EntryWaiter {
    sequence: u64,
    /// The callback; `None` after it was called.
    listener: Option<Listener>,
    waiters: Arc<DurabilityWaiters>,
}

impl EntryWaiter {
    /// Creates the waiter for an entry that is being appended. The waiter counts as pending until it is dropped.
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
            drop(self.waiters.registry.locked());
            self.waiters.drained.notify_all();
        }
    }
}

/// A callback that waits for a given sequence number to become durable.
struct SequenceWaiter {
    number: u64,
    sequence: u64,
    listener: Listener,
}

/// Holds the registered `SequenceWaiter`s, and counts the `EntryWaiter`s that are still pending.
#[derive(Default)]
pub(super) struct DurabilityWaiters {
    /// Number of `EntryWaiter`s that have not been dropped yet.
    pending: AtomicU64,
    /// Number of threads that wait in `drain` for `pending` to reach zero.
    draining_threads: AtomicUsize,
    drained: Condvar,
    /// This lock is the last in the lock order. No callback runs and no lock is taken while it is held.
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    waiting: Vec<SequenceWaiter>,
    /// Number of waiters that were ever registered.
    registered: u64,
    /// Set when the log is closed or poisoned. All later registrations get this error.
    ended: Option<Error>,
}

impl DurabilityWaiters {
    /// Registers a callback for the moment when `sequence` becomes durable; returns the waiter's ID.
    ///
    /// The sequence may have become durable before the registration. So the caller must then check the sequence under
    /// the write buffer's lock, and call [`notify_one`](Self::notify_one) if it is already durable.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if too many waiters are registered. After the log was closed or poisoned, the error that was
    /// passed to `end`.
    pub(super) fn register(&self, sequence: u64, listener: Listener) -> Result<u64> {
        let mut registry = self.registry.locked();
        if let Some(error) = &registry.ended {
            return Err(error.clone());
        }
        limits::check(Measure::WaitingCalls, registry.waiting.len() + 1, MAX_SEQUENCE_WAITERS)?;
        registry.registered += 1;
        let number = registry.registered;
        registry.waiting.push(SequenceWaiter { number, sequence, listener });
        Ok(number)
    }

    /// Notifies the waiter with the ID `number` that its sequence is durable. Does nothing if it was notified already.
    pub(super) fn notify_one(&self, number: u64) {
        self.notify_where(|waiter| waiter.number == number, &Ok(()));
    }

    /// Notifies the waiters for all sequences up to `sequence`. If `result` is an error, notifies every waiter.
    pub(super) fn notify(&self, sequence: u64, result: &Result<()>) {
        self.notify_where(|waiter| result.is_err() || waiter.sequence <= sequence, result);
    }

    fn notify_where(&self, is_due: impl Fn(&SequenceWaiter) -> bool, result: &Result<()>) {
        let mut registry = self.registry.locked();
        let due: Vec<_> = registry.waiting.extract_if(.., |waiter| is_due(waiter)).collect();
        drop(registry);
        for waiter in due {
            run_callback(|| (waiter.listener)(result.clone().map(|()| waiter.sequence)));
        }
    }

    /// Fails all registered waiters with this error, and refuses new ones. Called when the log is closed or poisoned.
    pub(super) fn end(&self, error: &Error) {
        self.registry.locked().ended.get_or_insert_with(|| error.clone());
        self.notify(0, &Err(error.clone()));
    }

    /// Waits until the callbacks of all appended entries have run. Call it only after a flush, while no thread appends.
    pub(super) fn drain(&self) {
        self.draining_threads.fetch_add(1, Ordering::SeqCst);
        let mut registry = self.registry.locked();
        while self.pending.load(Ordering::SeqCst) > 0 {
            registry = self.drained.wait(registry).unwrap_or_else(PoisonError::into_inner);
        }
        drop(registry);
        self.draining_threads.fetch_sub(1, Ordering::SeqCst);
    }
}
