//! Tracks whether the server is starting, ready, draining or failed.

use std::sync::atomic::{AtomicU8, Ordering};

use strum::{IntoStaticStr, VariantArray};

/// The state of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case", const_into_str)]
pub(crate) enum State {
    /// Opening the store.
    Starting,
    /// Accepting requests.
    Ready,
    /// Shutting down.
    Draining,
    /// Exiting because the engine failed.
    Failed,
}

/// The current `State` of the server. The state only moves forward.
#[derive(Debug, Default)]
pub(crate) struct Health(AtomicU8);

impl Health {
    pub(crate) fn state(&self) -> State {
        State::VARIANTS[usize::from(self.0.load(Ordering::SeqCst))]
    }

    pub(crate) fn advance(&self, state: State) {
        self.0.fetch_max(state as u8, Ordering::SeqCst);
    }
}
