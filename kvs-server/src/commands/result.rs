//! Defines the `Verdict` of a command, and prints the output of commands.

use std::io::Write;

use crate::error::ServerError;

/// Whether a command found damaged data. It determines the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// No problem was found.
    Sound,
    /// Data is damaged.
    Damaged,
}

/// The error if standard output can't be written.
pub(crate) fn print_error(source: std::io::Error) -> ServerError {
    ServerError::io("cannot print the result", source)
}

/// Prints a value as one line of JSON.
pub(crate) fn print_json(out: &mut dyn Write, value: &impl serde::Serialize) -> Result<(), ServerError> {
    let line = serde_json::to_string(value).expect("numbers and text always have a JSON form");
    writeln!(out, "{line}").map_err(print_error)
}
