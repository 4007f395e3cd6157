//! Builds the batch that writes a note into the log of a group.

use std::sync::Arc;

use crate::batch::Batch;
use crate::command::Command;
use crate::table::messages::NOTE;

impl Batch {
    /// A batch that only publishes a note. A leader of an older version replies with an error.
    #[doc(hidden)]
    #[must_use]
    pub fn of_note(channel: &[u8], payload: &[u8]) -> Self {
        let command = Command::new(NOTE, 0, &[NOTE.name.as_bytes(), channel, payload]);
        Self::of_command(command, kvs_protocol::resp::Version::Two, Arc::default())
    }
}
