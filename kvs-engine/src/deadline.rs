//! Ends requests that take too long for their thread. A leader tries each round on the thread that also sends its
//! heartbeats, and repeats a late round on another thread.
//!
//! Invariant: after a failed check, all later checks fail and the result is discarded. So no client sees their error.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Deadline {
    None,
    At(Instant),
    Missed,
}

thread_local! {
    static DEADLINE: Cell<Deadline> = const { Cell::new(Deadline::None) };
}

/// Runs `work`, which must not panic, with a deadline. Returns `None` if one of its checks has failed.
pub fn within<T>(limit: Duration, work: impl FnOnce() -> T) -> Option<T> {
    DEADLINE.set(Deadline::At(Instant::now() + limit));
    let result = work();
    (DEADLINE.replace(Deadline::None) != Deadline::Missed).then_some(result)
}

/// Call this between the steps of a request.
///
/// # Errors
/// The deadline of this thread has passed.
#[inline]
pub fn check() -> Result<()> {
    match DEADLINE.get() {
        Deadline::At(at) if Instant::now() < at => Ok(()),
        _ => check_unlimited(),
    }
}

/// Call this before a step that is long and can't be interrupted, or that can't be undone.
///
/// # Errors
/// This thread has a deadline.
#[inline]
pub fn check_unlimited() -> Result<()> {
    if DEADLINE.get() == Deadline::None {
        return Ok(());
    }
    DEADLINE.set(Deadline::Missed);
    Err(Error::Closed)
}
