//! Provides `Stop`, the handle with which a signal handler or a caller asks a running server to shut down.

use tokio::sync::watch;

/// How urgently a server must stop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    /// No shutdown was requested.
    #[default]
    None,
    /// Complete pending requests, then exit.
    Drain,
    /// Don't wait for pending requests. Acknowledged writes are still durable.
    Now,
}

/// Asks a running server to shut down. All clones control the same server.
#[derive(Debug, Clone, Default)]
pub struct Stop {
    urgency: watch::Sender<Urgency>,
}

impl Stop {
    /// Asks the server to shut down; a second request asks it not to wait for pending requests.
    pub fn request(&self) {
        self.urgency.send_modify(|urgency| {
            *urgency = if *urgency == Urgency::None { Urgency::Drain } else { Urgency::Now };
        });
    }

    /// Raises the urgency of the shutdown to `urgency`. Never lowers it.
    pub(crate) fn at_least(&self, urgency: Urgency) {
        self.urgency.send_modify(|present| *present = urgency.max(*present));
    }

    /// Waits until the server is asked to stop with at least this urgency.
    pub(crate) async fn requested(&self, urgency: Urgency) {
        let mut receiver = self.urgency.subscribe();
        // `self` has a sender, so the channel can't close.
        let _ = receiver.wait_for(|present| *present >= urgency).await;
    }
}
