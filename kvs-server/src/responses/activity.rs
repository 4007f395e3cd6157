//! Records when a client last sent a request, and how long it has been waiting for a response. The metrics export the
//! waiting time, and the listener uses the idle time to choose a connection to close.
//!
//! Invariant: an update is one atomic write without a lock, so a scrape can read these times even while the connection
//! is blocked in the engine.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::atomic_instant::AtomicInstant;

/// The activity of one client. It is created when the client connects.
#[derive(Default)]
pub(crate) struct ClientActivity {
    /// When the oldest pending request was received.
    oldest_pending: AtomicInstant,
    /// When the client was last active. Activity counts only after the client has authenticated.
    last_active: AtomicInstant,
    /// Whether the client is blocked, has subscribed or watches.
    is_listening: AtomicBool,
    /// Whether the client has asked for the Raft log, or has connected during a shutdown.
    may_be_archiver: AtomicBool,
}

impl ClientActivity {
    /// Sets the arrival time of the oldest pending request.
    pub(crate) fn set_oldest_pending(&self, received: Option<Instant>) {
        self.oldest_pending.set(received);
    }

    /// How long the client has waited for a response.
    pub(crate) fn waiting_time(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.oldest_pending.get().unwrap_or(now))
    }

    /// Records that the client is sending a request or reading a response.
    pub(crate) fn set_active(&self, now: Instant) {
        self.last_active.set(Some(now));
    }

    /// Records whether the client waits for other clients. Such a client is not idle.
    pub(crate) fn set_listening(&self, is_listening: bool) {
        self.is_listening.store(is_listening, Ordering::Relaxed);
    }

    /// Records that the client may be the archiver, whose connection a shutdown closes last.
    pub(crate) fn set_may_be_archiver(&self) {
        self.may_be_archiver.store(true, Ordering::SeqCst);
    }

    pub(crate) fn may_be_archiver(&self) -> bool {
        self.may_be_archiver.load(Ordering::SeqCst)
    }

    /// Whether the client has ever sent a request. Requests of an unauthenticated client do not count.
    pub(crate) fn has_sent_requests(&self) -> bool {
        self.last_active.is_some()
    }

    /// The time since the client was last active. If it was never active, the time since it connected.
    pub(crate) fn idle_time(&self, now: Instant) -> Duration {
        if self.is_listening.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        now.saturating_duration_since(self.last_active.get().unwrap_or(self.last_active.created()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_waiting_time_grows_until_the_response() {
        let activity = ClientActivity::default();
        let at = |second| activity.oldest_pending.created() + Duration::from_secs(second);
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
