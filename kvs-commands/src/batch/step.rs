//! Defines `Step`, one command of a batch.

use crate::command::Command;

/// One command of a batch.
pub(super) enum Step {
    Command(Command),
    /// The encoded reply of a command that needs no draft, and has already run.
    Reply(Vec<u8>),
}

impl Step {
    pub(super) fn command(&self) -> Option<&Command> {
        if let Self::Command(command) = self { Some(command) } else { None }
    }
}
