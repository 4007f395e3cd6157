//! `Arrivals` lists the subscribers whose input has arrived, but has not run yet. A `PUBLISH` waits for them, so that it
//! does not pass a `SUBSCRIBE` that its program has sent earlier on another connection.
//!
//! The runtime wakes connections in the order in which their input arrives, but runs them in any order, on several
//! threads. So a subscriber reads with a waker that records the time.
//!
//! Invariant: a subscriber is listed from that wake-up until it has run its input, or must wait for something else.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

/// Older input delays no message, so that one busy subscriber can't stop the publishers.
const MAX_AGE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Arrivals {
    /// The time and the connection's number. Last in the lock order.
    listed: Mutex<BTreeSet<(Instant, u64)>>,
    /// Saves the lock while no subscriber is listed.
    has_any: AtomicBool,
}

impl Arrivals {
    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Acquire)
    }

    /// Whether another subscriber than `connection` has input from before this time.
    pub(crate) fn has_earlier(&self, received: Instant, connection: u64) -> bool {
        lock(&self.listed)
            .range(..=(received, u64::MAX))
            .any(|(at, other)| *other != connection && at.elapsed() < MAX_AGE)
    }

    fn add(&self, entry: (Instant, u64)) {
        let mut listed = lock(&self.listed);
        listed.insert(entry);
        self.has_any.store(true, Ordering::Release);
    }

    fn remove(&self, entry: (Instant, u64)) {
        let mut listed = lock(&self.listed);
        listed.remove(&entry);
        self.has_any.store(!listed.is_empty(), Ordering::Release);
    }
}

/// The waker with which one subscriber reads.
pub(crate) struct InputWaker {
    all: Arc<Arrivals>,
    connection: u64,
    task: Waker,
    input: Mutex<NewInput>,
}

#[derive(Default)]
struct NewInput {
    listed_at: Option<Instant>,
    /// Whether input has arrived since the last read began.
    follows_read: bool,
}

impl InputWaker {
    pub(crate) fn new(all: &Arc<Arrivals>, connection: u64, task: &Waker) -> Arc<Self> {
        Arc::new(Self { all: Arc::clone(all), connection, task: task.clone(), input: Mutex::default() })
    }

    /// Returns the waker for a read.
    pub(crate) fn begin_read(self: &Arc<Self>) -> Waker {
        lock(&self.input).follows_read = false;
        Arc::clone(self).into()
    }

    /// Lists the subscriber. Also call it after a read that has found input, because such a read registers no waker.
    pub(crate) fn record_input(&self) {
        let mut input = lock(&self.input);
        input.follows_read = true;
        if input.listed_at.is_none() {
            self.all.add((*input.listed_at.insert(Instant::now()), self.connection));
        }
    }

    /// Records that the read has found nothing, and that no earlier input can run now.
    pub(crate) fn catch_up(&self) {
        let mut input = lock(&self.input);
        if !input.follows_read
            && let Some(at) = input.listed_at.take()
        {
            self.all.remove((at, self.connection));
        }
    }

    /// Records that the connection runs no further input.
    pub(crate) fn end(&self) {
        // The time stays set, so a later wake-up lists nothing.
        let at = *lock(&self.input).listed_at.get_or_insert_with(Instant::now);
        self.all.remove((at, self.connection));
    }
}

impl Wake for InputWaker {
    fn wake(self: Arc<Self>) {
        self.record_input();
        self.task.wake_by_ref();
    }
}

impl Drop for InputWaker {
    fn drop(&mut self) {
        self.end();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscriber_is_listed_until_a_later_read_finds_nothing_or_it_ends() {
        let all = Arc::default();
        let subscriber = InputWaker::new(&all, 1, Waker::noop());
        subscriber.begin_read().wake();
        subscriber.catch_up();
        assert!(all.has_any());
        assert!(!all.has_earlier(Instant::now(), 1), "a connection does not wait for itself");

        let waker = subscriber.begin_read();
        subscriber.catch_up();
        assert!(!all.has_any());

        waker.wake_by_ref();
        subscriber.end();
        waker.wake();
        assert!(!all.has_any());
    }
}
