//! `LogThrottle` limits how often a repeated event is logged, and counts the events in between.
//!
//! Invariant: the first event is logged at once, and later ones at most every ten seconds.

use std::time::{Duration, Instant};

use crate::system::sync::{Lock as _, Mutex};

/// The minimum time between two log lines about the same kind of event.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Throttles the log lines for one kind of event.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// Number of events since the last log line.
    count: u64,
    logged: Option<Instant>,
}

impl LogThrottle {
    /// Counts an event. If it is time for a log line, returns the number of events since the previous line.
    #[must_use]
    pub fn count(&self) -> Option<u64> {
        self.count_at(Instant::now())
    }

    fn count_at(&self, now: Instant) -> Option<u64> {
        let mut seen = self.0.locked();
        seen.count += 1;
        if seen.logged.is_some_and(|logged| now.duration_since(logged) < LOG_INTERVAL) {
            return None;
        }
        seen.logged = Some(now);
        Some(std::mem::take(&mut seen.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_events_are_logged_once_per_interval() {
        let (throttle, begin) = (LogThrottle::default(), Instant::now());
        assert_eq!(throttle.count_at(begin), Some(1));
        assert!((0..999).all(|_| throttle.count_at(begin).is_none()));
        assert_eq!(throttle.count_at(begin + LOG_INTERVAL), Some(1000));
        assert_eq!(throttle.count_at(begin + LOG_INTERVAL), None);
    }
}
