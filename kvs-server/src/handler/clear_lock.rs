//! Allows only one `clear` request of a database to run at a time.
//!
//! Invariant: a second `clear` waits for the lock only if it arrives within [`CLEARS_TOGETHER`] after the running
//! `clear` began. A later request is refused at once. A waiting `clear` blocks its thread, and is refused once the
//! running `clear` has taken [`CLEAR_PATIENCE`].

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::limits::{CLEAR_PATIENCE, CLEARS_TOGETHER};

/// The lock that a `clear` request holds.
#[derive(Default)]
pub(crate) struct ClearLock {
    /// When the running request began. The mutex is held only to read or set the time.
    began: Mutex<Option<Instant>>,
    ended: Condvar,
}

/// Releases the lock when it is dropped.
pub(crate) struct ClearGuard<'a>(&'a ClearLock);

impl ClearLock {
    /// Waits for the lock. Returns `None` if another request has been running for too long.
    pub(crate) fn acquire(&self) -> Option<ClearGuard<'_>> {
        let began = self.began.lock().unwrap_or_else(PoisonError::into_inner);
        let elapsed = began.map_or(Duration::ZERO, |began| began.elapsed());
        if elapsed > CLEARS_TOGETHER {
            return None;
        }
        let timeout = CLEAR_PATIENCE.saturating_sub(elapsed);
        let waited = self.ended.wait_timeout_while(began, timeout, |began| began.is_some());
        let (mut began, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if began.is_some() {
            return None;
        }
        *began = Some(Instant::now());
        Some(ClearGuard(self))
    }
}

impl Drop for ClearGuard<'_> {
    fn drop(&mut self) {
        *self.0.began.lock().unwrap_or_else(PoisonError::into_inner) = None;
        self.0.ended.notify_one();
    }
}
