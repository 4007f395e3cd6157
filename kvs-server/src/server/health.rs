//! Tracks whether the server is starting, ready, draining or failed.

use std::sync::atomic::{AtomicU8, Ordering};

use crate::labels::labels;

labels! {
    /// The state of the server.
    State {
        /// Opening the store.
        Starting => "starting",
        /// Accepting requests.
        Ready => "ready",
        /// Shutting down.
        Draining => "draining",
        /// Exiting because the engine failed.
        Failed => "failed",
    }
}

/// The current `State` of the server. The state only moves forward.
#[derive(Debug, Default)]
pub(crate) struct Health(AtomicU8);

impl Health {
    pub(crate) fn state(&self) -> State {
        State::ALL[usize::from(self.0.load(Ordering::SeqCst))]
    }

    pub(crate) fn advance(&self, state: State) {
        self.0.fetch_max(state as u8, Ordering::SeqCst);
    }
}
