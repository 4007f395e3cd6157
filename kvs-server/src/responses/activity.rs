//! Records when a client last sent a request, and how long it has been waiting for a response. The metrics export the
//! waiting time, and the listener uses the idle time to choose a connection to close.
//!
//! Invariant: an update is one atomic write without a lock, so the metrics can read the times of a connection that
//! hangs in the engine.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The activity of one client.
pub(crate) struct ClientActivity {
    connected: Instant,
    /// When the oldest pending request was received, in microseconds after `connected`. The stored value is one higher,
    /// because 0 means that no request is pending.
    oldest_pending_us: AtomicU64,
    /// When the client last sent a request that needs authentication, in seconds after `connected`. The stored value is
    /// one higher, because 0 means that the client has sent no such request.
    last_request_s: AtomicU64,
}

impl Default for ClientActivity {
    fn default() -> Self {
        Self { connected: Instant::now(), oldest_pending_us: AtomicU64::new(0), last_request_s: AtomicU64::new(0) }
    }
}

impl ClientActivity {
    /// Sets the arrival time of the oldest pending request.
    pub(crate) fn set_oldest_pending(&self, received: Option<Instant>) {
        let since_us = received.map_or(0, |received| {
            let after = received.saturating_duration_since(self.connected);
            u64::try_from(after.as_micros()).unwrap_or(u64::MAX - 1) + 1
        });
        self.oldest_pending_us.store(since_us, Ordering::Relaxed);
    }

    /// How long the client has waited for a response.
    pub(crate) fn waiting_time(&self, now: Instant) -> Duration {
        match self.oldest_pending_us.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            since_us => now.saturating_duration_since(self.connected + Duration::from_micros(since_us - 1)),
        }
    }

    /// Records that the client is sending a request or reading a response now.
    pub(crate) fn set_active(&self, now: Instant) {
        self.last_request_s.store(now.saturating_duration_since(self.connected).as_secs() + 1, Ordering::Relaxed);
    }

    /// Whether the client has ever sent a request.
    pub(crate) fn has_sent_requests(&self) -> bool {
        self.last_request_s.load(Ordering::Relaxed) > 0
    }

    /// How long the client has been idle, in whole seconds.
    pub(crate) fn idle_time(&self, now: Instant) -> Duration {
        let active = Duration::from_secs(self.last_request_s.load(Ordering::Relaxed));
        now.saturating_duration_since(self.connected).saturating_sub(active)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_waiting_time_grows_until_the_response() {
        let activity = ClientActivity::default();
        let at = |second| activity.connected + Duration::from_secs(second);
        assert_eq!(activity.waiting_time(at(9)), Duration::ZERO);
        activity.set_oldest_pending(Some(at(0)));
        assert_eq!(
            activity.waiting_time(at(9)),
            Duration::from_secs(9),
            "a request can arrive together with its connection"
        );
        activity.set_oldest_pending(Some(at(4)));
        assert_eq!([3, 4, 9].map(|second| activity.waiting_time(at(second)).as_secs()), [0, 0, 5]);
        activity.set_oldest_pending(None);
        assert_eq!(activity.waiting_time(at(9)), Duration::ZERO);
    }
}
