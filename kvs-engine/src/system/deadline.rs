//! Ends requests that take too long for their thread. A leader tries each round on the thread that also sends its
//! heartbeats, and repeats a late round on another thread.
//!
//! Invariant: after a failed check, all later checks fail and the result is discarded. So no client sees their error.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};

/// Reading the clock takes longer than a short step, so only one of this many steps reads it.
const STEPS_PER_CHECK: u8 = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Deadline {
    None,
    At(Instant),
    Missed,
}

thread_local! {
    static DEADLINE: Cell<Deadline> = const { Cell::new(Deadline::None) };
    static STEPS: Cell<u8> = const { Cell::new(0) };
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

/// Like [`check`], for a step of a few microseconds. It may notice the deadline some steps later.
#[inline]
pub(crate) fn step() -> Result<()> {
    let is_skipped = || !STEPS.replace(STEPS.get().wrapping_add(1)).is_multiple_of(STEPS_PER_CHECK);
    if matches!(DEADLINE.get(), Deadline::At(_)) && is_skipped() { Ok(()) } else { check() }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_steps_notice_the_deadline_and_then_keep_failing() {
        let has_failed = || (0..STEPS_PER_CHECK).any(|_| step().is_err());
        assert_eq!(within(Duration::from_hours(1), has_failed), Some(false));
        assert_eq!(within(Duration::ZERO, || assert!(has_failed() && step().is_err())), None);
        assert!(!has_failed());
    }
}
