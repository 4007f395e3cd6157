//! Tracks the deadline of a command, and pauses between its attempts with exponential backoff.

use std::io::IsTerminal as _;
use std::time::Duration;

use tokio::time::Instant;

use crate::output::print_info;

/// The first pause: short, because a server on the same machine restarts almost immediately.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause. It is a compromise: Kubernetes replaces a pod within seconds, but each search for the new pod
/// costs the API server two reads.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// A deadline, and the pauses before it. Each pause is twice as long as the previous one.
#[derive(Debug)]
pub(crate) struct Retry {
    /// The time limit for all attempts together.
    limit: Duration,
    deadline: Instant,
    pause: Duration,
    /// The reason that `announce` printed last.
    reason: String,
}

impl Retry {
    /// Starts the time limit now.
    pub(crate) fn new(limit: Duration) -> Self {
        Self { limit, deadline: Instant::now() + limit, pause: FIRST_PAUSE, reason: String::new() }
    }

    /// Restarts the time limit after a success.
    pub(crate) fn restart(&mut self) {
        *self = Self::new(self.limit);
    }

    /// The remaining time.
    pub(crate) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// On a terminal, prints why the command waits, unless the reason is the same as before.
    pub(crate) fn announce(&mut self, reason: &str) {
        if self.reason != reason && std::io::stderr().is_terminal() {
            print_info(&format!("waiting: {reason}"));
            reason.clone_into(&mut self.reason);
        }
    }

    /// Pauses before the next attempt. Returns `false` if the remaining time is too short for the pause.
    pub(crate) async fn pause(&mut self) -> bool {
        if self.left() <= self.pause {
            return false;
        }
        tokio::time::sleep(self.pause).await;
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn attempts_end_with_the_limit() {
        let mut retry = Retry::new(FIRST_PAUSE * 2);
        assert!(retry.pause().await);
        assert!(!retry.pause().await, "the second pause would pass the deadline");
        retry.restart();
        assert!(retry.pause().await);
    }
}
