//! Defines `Waiter`, the callback for an appended line. The log calls it once: when the line is durable, or when
//! writing the line has failed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::error::Result;

/// A callback that is notified when a line is durable.
pub(crate) trait Waiter: Send + 'static {
    /// Called once: with `Ok` when the line is durable, or with an error if the line can't be made durable.
    fn notify(self, result: Result<()>);

    /// The number of writes that wait for the line. The commit delay expects as many in the next group.
    fn writes(&self) -> u64 {
        1
    }
}

pub(super) fn notify_all<W: Waiter>(waiters: Vec<W>, result: &Result<()>) {
    for waiter in waiters {
        run_callback(|| waiter.notify(result.clone()));
    }
}

/// Runs a callback and catches its panic, so that the remaining callbacks still run.
pub(crate) fn run_callback(callback: impl FnOnce()) {
    if catch_unwind(AssertUnwindSafe(callback)).is_err() {
        tracing::error!("a callback panicked");
    }
}
