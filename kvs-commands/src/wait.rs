//! Defines `Wait`, the result of a blocking command that has found nothing. The connection then waits, and runs
//! the command again.

use std::time::Duration;

/// What a blocked connection waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    /// The stored keys. The command is tried again when one of them changes.
    pub keys: Vec<Vec<u8>>,
    /// How long to wait; `None` for ever.
    pub timeout: Option<Duration>,
    /// The encoded reply after the timeout.
    pub otherwise: Vec<u8>,
    /// The words for the next tries; empty if they are those of the command.
    pub retry_with: Vec<Vec<u8>>,
    /// Whether the command takes nothing away, so that a change serves all waiting clients.
    pub wakes_all: bool,
}
