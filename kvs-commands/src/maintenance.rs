//! Carries a [`Maintenance`] request through the server as a command that no client can send in RESP, and writes notes
//! into the log of a group.

use std::sync::Arc;

use kvs_protocol::maintenance::Maintenance;

use crate::batch::Batch;
use crate::command::Command;
use crate::json::{FORFEIT, LOG};
use crate::session::Request;
use crate::table::messages::NOTE;

impl Request {
    /// The request that carries `maintenance`.
    #[doc(hidden)]
    #[must_use]
    pub fn of_maintenance(maintenance: &Maintenance) -> Self {
        let row = if matches!(maintenance, Maintenance::Log(_)) { LOG } else { FORFEIT };
        Self::Command(Command::new(row, 0, &[row.name.as_bytes(), &maintenance.to_json()]))
    }

    /// The inverse of [`of_maintenance`](Self::of_maintenance).
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn maintenance(&self) -> Option<Maintenance> {
        serde_json::from_slice(self.maintenance_command()?.word(1)).ok()
    }
}

impl Batch {
    /// A batch that only publishes a note. A leader of an older version replies with an error.
    #[doc(hidden)]
    #[must_use]
    pub fn of_note(channel: &[u8], payload: &[u8]) -> Self {
        let command = Command::new(NOTE, 0, &[NOTE.name.as_bytes(), channel, payload]);
        Self::of_command(command, kvs_protocol::resp::Version::Two, Arc::default())
    }
}
