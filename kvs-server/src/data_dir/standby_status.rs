//! Defines `StandbyStatus`, which a standby shares with its admin port.

use std::sync::atomic::{AtomicBool, Ordering};

use kvs_protocol::hand_over::Following;
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct StandbyStatus {
    pub(crate) progress: watch::Sender<Following>,
    lacks_room: AtomicBool,
}

impl StandbyStatus {
    /// Records whether the cluster would admit the other members.
    pub(crate) fn set_room(&self, has_room: bool) {
        self.lacks_room.store(!has_room, Ordering::Relaxed);
    }

    /// Whether the operator has said that the cluster would refuse the other members.
    pub(crate) fn lacks_room(&self) -> bool {
        self.lacks_room.load(Ordering::Relaxed)
    }
}
