//! Selects the lock, atomic and thread types of the engine. Normal builds use the standard library's types, and the
//! concurrency model tests use those of the `shuttle` crate.
//!
//! With `--cfg shuttle`, every lock, atomic and wait is a point where a scheduler chooses the next thread. So
//! `tests/schedules/main.rs` runs the same code in thousands of chosen orders, and detects deadlocks.
//!
//! Invariant: the modules `kvs`, `log`, `completion` and `memory` take all their locks, atomics and threads from here.
//! As an exception, the model tests use the standard [`OnceLock`], because the engine never blocks on it. [`StdArc`] is
//! for values that are shared with other libraries.

#[cfg(shuttle)]
mod testing {
    pub(super) mod model;
}

pub(crate) use std::sync::{Arc as StdArc, OnceLock};

#[cfg(not(shuttle))]
pub(crate) use std::{
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, atomic},
    thread,
};

#[cfg(shuttle)]
pub(crate) use self::testing::model::{Condvar, Mutex, MutexGuard};
#[cfg(shuttle)]
pub(crate) use shuttle::{
    sync::{Arc, PoisonError, atomic},
    thread,
};

/// Locks a mutex even if a thread panicked while holding it. The engine does not rely on mutex poisoning: after a
/// panic, it poisons its log.
pub(crate) trait Lock<'a> {
    type Guard;

    fn locked(&'a self) -> Self::Guard;
}

/// The simulated storage uses the standard mutex in the concurrency model tests too.
#[cfg(shuttle)]
impl<'a, T: 'a> Lock<'a> for std::sync::Mutex<T> {
    type Guard = std::sync::MutexGuard<'a, T>;

    fn locked(&'a self) -> Self::Guard {
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a, T: 'a> Lock<'a> for Mutex<T> {
    type Guard = MutexGuard<'a, T>;

    fn locked(&'a self) -> Self::Guard {
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
