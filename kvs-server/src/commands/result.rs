//! Defines the `Verdict` of a command, and prints the output of commands.

use std::io::Write;

use crate::error::ServerError;

/// Whether a command found damaged data. It determines the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// No problem was found, or a repair loses no data.
    Sound,
    /// Data is damaged.
    Damaged,
}

/// Wraps an I/O error that occurred while writing to standard output.
pub(super) fn stdout_error(source: std::io::Error) -> ServerError {
    ServerError::io("cannot print the result", source)
}

/// Prints the last line of a command that found no problem.
pub(super) fn succeed(out: &mut dyn Write, line: &str) -> Result<Verdict, ServerError> {
    writeln!(out, "{line}").map_err(stdout_error)?;
    Ok(Verdict::Sound)
}

/// A value as one line of JSON.
pub(super) fn to_json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("numbers and text always have a JSON form")
}
