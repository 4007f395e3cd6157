//! `Progress` logs how far a long piece of work has come, and the time left at its rate so far.
//!
//! Invariant: a line is logged only if the work has advanced, so a reader of the log can tell slow from stuck.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The time before the first line, and between two lines.
const INTERVAL_SECONDS: u64 = 10;
/// From this time on, the time left is shown in minutes.
const MINUTES_FROM_SECONDS: u128 = 120;

/// The progress of one piece of work, which several threads may share.
#[derive(Debug)]
pub struct Progress {
    work: &'static str,
    total: u64,
    done: AtomicU64,
    began: Instant,
    /// The number of the last interval that has a line.
    logged: AtomicU64,
}

impl Progress {
    /// Begins a `work` such as "copying the backup". `total` is its amount in any unit.
    #[must_use]
    pub fn new(work: &'static str, total: u64) -> Self {
        Self { work, total, done: AtomicU64::new(0), began: Instant::now(), logged: AtomicU64::new(0) }
    }

    /// Counts a completed amount.
    pub fn add(&self, amount: u64) {
        if let Some(line) = self.add_at(amount, self.began.elapsed()) {
            tracing::info!(target: "progress", "{line}");
        }
    }

    fn add_at(&self, amount: u64, elapsed: Duration) -> Option<String> {
        let done = self.done.fetch_add(amount, Ordering::Relaxed) + amount;
        let interval = elapsed.as_secs() / INTERVAL_SECONDS;
        if amount == 0 || done >= self.total || self.logged.fetch_max(interval, Ordering::Relaxed) >= interval {
            return None;
        }
        let left = match (elapsed.as_millis() * u128::from(self.total - done) / u128::from(done)).div_ceil(1000) {
            seconds @ ..MINUTES_FROM_SECONDS => format!("{seconds} s"),
            seconds => format!("{} min", seconds / 60),
        };
        Some(format!("{}: {} % after {} s, about {left} left", self.work, done * 100 / self.total, elapsed.as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_advances_gets_one_line_in_each_interval() {
        let progress = Progress::new("copying", 100);
        let line = |amount, seconds| progress.add_at(amount, Duration::from_secs(seconds));
        assert_eq!(line(1, 9), None);
        assert_eq!(line(4, 10).unwrap(), "copying: 5 % after 10 s, about 3 min left");
        assert_eq!(line(20, 19), None);
        assert_eq!(line(0, 20), None);
        assert_eq!(line(50, 30).unwrap(), "copying: 75 % after 30 s, about 10 s left");
        assert_eq!(line(30, 40), None);
    }
}
