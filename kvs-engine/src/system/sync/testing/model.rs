//! Provides a mutex and a condition variable for the concurrency model tests, which have no clock.
//!
//! Invariants: a wait with a short timeout models polling, and times out whenever the scheduler chooses. A wait with a
//! long timeout never times out. The engine uses long timeouts only as a safeguard, for example against a lost wake-up.
//! The model omits that safeguard, so a lost wake-up shows as a deadlock.

use std::ops::{Deref, DerefMut};
use std::sync::{LockResult, PoisonError};
use std::time::Duration;

use shuttle::{sync, thread};

/// A wait counts as polling if its timeout is at most this long.
const LONGEST_POLL: Duration = Duration::from_millis(100);

/// The model's mutex. The guard refers to the mutex, so that a wait can unlock the mutex and lock it again.
#[derive(Debug, Default)]
pub(crate) struct Mutex<T>(sync::Mutex<T>);

/// The guard of a [`Mutex`].
#[derive(Debug)]
pub(crate) struct MutexGuard<'a, T> {
    guard: sync::MutexGuard<'a, T>,
    mutex: &'a Mutex<T>,
}

impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    pub(crate) fn into_inner(self) -> LockResult<T> {
        self.0.into_inner()
    }

    pub(crate) fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
        self.guarded(self.0.lock())
    }

    pub(crate) fn try_lock(&self) -> Result<MutexGuard<'_, T>, ()> {
        self.0.try_lock().map(|guard| MutexGuard { guard, mutex: self }).map_err(drop)
    }

    fn guarded<'a>(&'a self, locked: LockResult<sync::MutexGuard<'a, T>>) -> LockResult<MutexGuard<'a, T>> {
        match locked {
            Ok(guard) => Ok(MutexGuard { guard, mutex: self }),
            Err(error) => Err(PoisonError::new(MutexGuard { guard: error.into_inner(), mutex: self })),
        }
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.guard
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.guard
    }
}

/// The model's condition variable.
#[derive(Debug, Default)]
pub(crate) struct Condvar(sync::Condvar);

/// Whether a wait has timed out.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WaitTimeoutResult(bool);

impl WaitTimeoutResult {
    pub(crate) fn timed_out(self) -> bool {
        self.0
    }
}

/// The result of a wait with a time limit.
type Timed<'a, T> = LockResult<(MutexGuard<'a, T>, WaitTimeoutResult)>;

impl Condvar {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn notify_one(&self) {
        self.0.notify_one();
    }

    pub(crate) fn notify_all(&self) {
        self.0.notify_all();
    }

    pub(crate) fn wait<'a, T>(&self, held: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
        let MutexGuard { guard, mutex } = held;
        mutex.guarded(self.0.wait(guard))
    }

    pub(crate) fn wait_while<'a, T>(
        &self,
        mut held: MutexGuard<'a, T>,
        mut condition: impl FnMut(&mut T) -> bool,
    ) -> LockResult<MutexGuard<'a, T>> {
        while condition(&mut held) {
            held = self.wait(held)?;
        }
        Ok(held)
    }

    pub(crate) fn wait_timeout<'a, T>(&self, held: MutexGuard<'a, T>, limit: Duration) -> Timed<'a, T> {
        let polls = limit <= LONGEST_POLL;
        let waited = if polls { poll(held) } else { self.wait(held) };
        timed(waited, polls)
    }

    pub(crate) fn wait_timeout_while<'a, T>(
        &self,
        mut held: MutexGuard<'a, T>,
        limit: Duration,
        mut condition: impl FnMut(&mut T) -> bool,
    ) -> Timed<'a, T> {
        if limit > LONGEST_POLL {
            return timed(self.wait_while(held, condition), false);
        }
        let mut held = match condition(&mut held) {
            true => poll(held),
            false => Ok(held),
        };
        let timed_out = held.as_mut().is_ok_and(|held| condition(held));
        timed(held, timed_out)
    }
}

/// Lets other threads run, then locks the mutex again, as after a timeout.
fn poll<T>(held: MutexGuard<'_, T>) -> LockResult<MutexGuard<'_, T>> {
    let mutex = held.mutex;
    drop(held);
    thread::yield_now();
    mutex.lock()
}

fn timed<'a, T>(waited: LockResult<MutexGuard<'a, T>>, timed_out: bool) -> Timed<'a, T> {
    match waited {
        Ok(held) => Ok((held, WaitTimeoutResult(timed_out))),
        Err(error) => Err(PoisonError::new((error.into_inner(), WaitTimeoutResult(timed_out)))),
    }
}
