//! Defines `Step`, one command of a batch.

use smallvec::SmallVec;

use crate::command::Command;

/// The commands of a batch. Most batches have one.
pub(super) type Steps = SmallVec<Step, 1>;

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
