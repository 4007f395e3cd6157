//! `Verdict`: what a command reports in addition to its output; and helpers that print results.

use std::io::Write;

use crate::error::ServerError;

/// What a command reports in addition to its output.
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
