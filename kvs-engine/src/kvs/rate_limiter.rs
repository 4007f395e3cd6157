//! `RateLimiter` limits how fast background work reads and writes.

use std::time::{Duration, Instant};

/// Computes the pauses that keep work at a given rate. The rate may change from call to call.
pub(super) struct RateLimiter {
    started: Instant,
    /// How long all counted work would take if it ran exactly at the allowed rate.
    due: Duration,
}

impl RateLimiter {
    /// Starts the time measurement.
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), due: Duration::ZERO }
    }

    /// Counts bytes at the current rate and returns how long to pause.
    pub(super) fn count(&mut self, bytes: u64, bytes_per_second: u64) -> Duration {
        let due_us = bytes.saturating_mul(1_000_000) / bytes_per_second.max(1);
        self.due = self.due.saturating_add(Duration::from_micros(due_us));
        self.due.saturating_sub(self.started.elapsed())
    }

    /// Cancels the delay that has accumulated so far.
    pub(super) fn cancel_delay(&mut self) {
        self.due = self.started.elapsed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_is_delayed_at_its_own_rate() {
        let mut limiter = RateLimiter::new();
        let slow = limiter.count(1_000_000, 10_000);
        assert!(slow > Duration::from_secs(90) && slow <= Duration::from_secs(100), "{slow:?}");
        // A faster step adds only a short delay, and does not shorten the delay of the slow step.
        let fast = limiter.count(1_000_000, 1_000_000);
        assert!(fast > Duration::from_secs(91) && fast <= Duration::from_secs(101), "{fast:?}");
        limiter.cancel_delay();
        let next = limiter.count(1_000_000, 1_000_000);
        assert!(next <= Duration::from_secs(1), "{next:?}: a dropped delay must not come back");
        assert_eq!(RateLimiter::new().count(1, u64::MAX), Duration::ZERO);
    }
}
