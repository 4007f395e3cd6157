//! Waits for an event by polling, with a deadline.

use std::time::{Duration, Instant};

/// How long a test waits for an event that usually happens at once. Includes a margin for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_millis(5);

/// Polls until `check` returns a value. Fails the test after [`TIMEOUT`].
#[track_caller]
pub fn until<T>(what: &str, check: impl FnMut() -> Option<T>) -> T {
    until_within(TIMEOUT, INTERVAL, what, check)
}

/// Like [`until`], with another time limit and another pause between two checks.
#[track_caller]
pub fn until_within<T>(limit: Duration, interval: Duration, what: &str, check: impl FnMut() -> Option<T>) -> T {
    let Some(found) = poll_within(limit, interval, check) else { panic!("timed out after {limit:?}: {what}") };
    found
}

/// Polls until `check` returns a value, or until [`TIMEOUT`] is over.
pub fn poll<T>(check: impl FnMut() -> Option<T>) -> Option<T> {
    poll_within(TIMEOUT, INTERVAL, check)
}

fn poll_within<T>(limit: Duration, interval: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + limit;
    loop {
        match check() {
            None if Instant::now() < deadline => std::thread::sleep(interval),
            found => return found,
        }
    }
}
