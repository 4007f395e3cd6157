//! Builds the batches that a server sends to the leader of its group on its own behalf.

use std::sync::Arc;

use kvs_engine::Outcome;
use kvs_protocol::resp::Version;

use crate::batch::Batch;
use crate::command::Command;
use crate::encoding::to_outcome;
use crate::table::messages::{NOTE, WANTS_REMOVALS};
use crate::value::Value;

impl Batch {
    /// A batch that only publishes a note. A leader of an older version replies with an error.
    #[doc(hidden)]
    #[must_use]
    pub fn of_note(channel: &[u8], payload: &[u8]) -> Self {
        let command = Command::new(NOTE, 0, &[NOTE.name.as_bytes(), channel, payload]);
        Self::of_command(command, Version::Two, Arc::default())
    }

    /// A batch that asks whether a subscriber may wait for the notification `del`, and the outcome that says yes.
    #[doc(hidden)]
    #[must_use]
    pub fn wants_removals() -> (Self, Outcome) {
        let command = Command::new(WANTS_REMOVALS, 0, &[WANTS_REMOVALS.name.as_bytes()]);
        let yes = to_outcome(Ok(Value::flag(true)), Version::Two);
        (Self::of_command(command, Version::Two, Arc::default()), yes)
    }
}
