//! `Output`: writes results to standard output, as text for users, JSON for programs, or raw bytes for pipes. This
//! module also writes errors, messages and the progress line to standard error. A global flag records whether a
//! progress line is on the terminal.
//!
//! | result | text | json | raw |
//! |---|---|---|---|
//! | value | the value and a newline | `{"found":true,"key":"k","value":"v"}` | the value |
//! | no value | `Key not found` | `{"found":false,"key":"k"}` | nothing |
//! | set, rm, batch | nothing | `{"key":"k","set":true}`, `{"key":"k","removed":true}`, `{"changes":2}` | nothing |
//! | expire | nothing | `{"expires":true,"key":"k"}` | nothing |
//! | ttl | `14m 59s`, `never` | `{"key":"k","ttlMs":899000}`, or null | as text |
//! | add | the sum | `{"key":"k","sum":5}` | as text |
//! | exists | `true`, `false` | `{"exists":true,"key":"k"}` | as text |
//! | count | the number | `{"count":2}` | as text |
//! | keys | each on a line, escaped | `{"key":"k"}` on a line each, with `expiresAtMs` if they expire | each ended by a zero byte |
//!
//! Invariants: JSON output has one object a line. Bytes that are not UTF-8 are in base64, as `key64` and `value64`.
//! Output to a terminal contains no control sequences, except in the raw format.

use std::io::{self, IsTerminal, Write as _};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum;
use kvs_protocol::Entry;
use kvs_protocol::secrets::without_credentials;
use serde_json::Value;

use crate::error::Error;
use crate::escape;

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For users: one line, or the value and a newline
    Text,
    /// For programs: one JSON object a line
    Json,
    /// For pipes: the bytes and nothing else
    Raw,
}

impl Output {
    /// Writes the value of a key, or reports that the key does not exist.
    pub(crate) fn value(self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        match (self, value) {
            (Self::Json, value) => {
                let mut object = entry_object(key, value);
                object["found"] = value.is_some().into();
                self.done(&object)
            }
            (Self::Raw, value) => write(&[value.unwrap_or_default()]),
            (Self::Text, None) => write(&[b"Key not found\n"]),
            (Self::Text, Some(value)) if needs_quotes(value) => write(&[shown(value).as_bytes(), b"\n"]),
            (Self::Text, Some(value)) if io::stdout().is_terminal() && !escape::is_harmless(value) => {
                write(&[escape::bytes(value).as_bytes(), b"\n"])?;
                print_info(
                    "the value holds bytes that are not plain text, which are shown escaped (`-o raw` prints them unchanged)",
                );
                Ok(())
            }
            (Self::Text, Some(value)) => write(&[value, b"\n"]),
        }
    }

    /// Writes `object` if the output format is JSON. Otherwise writes nothing.
    pub(crate) fn done(self, object: &Value) -> Result<(), Error> {
        if self == Self::Json { write(&[escape::json(&object.to_string()).as_bytes(), b"\n"]) } else { Ok(()) }
    }

    /// Writes a line of text, or the same information as JSON.
    pub(crate) fn report(self, text: &str, object: &Value) -> Result<(), Error> {
        if self == Self::Json { self.done(object) } else { write(&[text.as_bytes(), b"\n"]) }
    }

    /// Whether a user is there to respond to a question.
    pub(crate) fn can_ask(self) -> bool {
        self != Self::Json && io::stdin().is_terminal()
    }

    /// Asks the user, if there is one. Without consent, reports that nothing was changed, in JSON as `plan`.
    pub(crate) fn confirms(self, question: &str, plan: &Value) -> Result<bool, Error> {
        let mut answer = String::new();
        let agrees = self.can_ask()
            && write!(io::stderr(), "{question} [y/N] ").and_then(|()| io::stdin().read_line(&mut answer)).is_ok()
            && matches!(&answer.trim().to_ascii_lowercase()[..], "y" | "yes");
        if !agrees {
            self.report("nothing was changed; --yes runs the plan without asking", plan)?;
        }
        Ok(agrees)
    }

    /// Appends an entry of a scan to the output buffer.
    pub(crate) fn entry(self, written: &mut Vec<u8>, entry @ Entry { key, value, .. }: &Entry) {
        match self {
            Self::Text => {
                written.extend_from_slice(shown(key).as_bytes());
                if let Some(value) = value {
                    written.push(b'\t');
                    written.extend_from_slice(shown(value).as_bytes());
                }
                written.push(b'\n');
            }
            Self::Json => {
                let mut object = Vec::new();
                entry.encode(0, &mut object);
                written.extend_from_slice(escape::json(&String::from_utf8_lossy(&object)).as_bytes());
                written.push(b'\n');
            }
            Self::Raw => {
                for bytes in [Some(key), value.as_ref()].into_iter().flatten() {
                    written.extend_from_slice(bytes);
                    written.push(0);
                }
            }
        }
    }
}

/// Whether the output is a terminal, on which this value would be invisible in part, or would look like another result.
pub(crate) fn needs_quotes(value: &[u8]) -> bool {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
    *IS_TERMINAL
        && (matches!(value, [] | [b' ' | b'\t', ..] | [.., b' ' | b'\t'] | [b'"', .., b'"'])
            || matches!(value, b"(nil)" | b"(empty array)" | b"Key not found")
            || value.starts_with(b"(error) "))
}

/// A key or a value as one escaped line, in double quotes if it [needs them](needs_quotes).
pub(crate) fn shown(value: &[u8]) -> String {
    let text = escape::bytes(value);
    if needs_quotes(value) { format!("\"{}\"", text.replace('"', "\\\"")) } else { text }
}

/// A JSON object with a key and one more field, such as `{"exists":true,"key":"k"}`.
pub(crate) fn about(key: &[u8], name: &str, value: impl Into<Value>) -> Value {
    let mut object = entry_object(key, None);
    object[name] = value.into();
    object
}

/// A JSON object with `key` and, if it is given, `value`.
fn entry_object(key: &[u8], value: Option<&[u8]>) -> Value {
    let field = |name: &str, bytes: &[u8]| match std::str::from_utf8(bytes) {
        Ok(text) => (name.to_owned(), text.to_owned()),
        Err(_) => (format!("{name}64"), STANDARD.encode(bytes)),
    };
    [field("key", key)].into_iter().chain(value.map(|value| field("value", value))).collect()
}

/// Writes to standard output without buffering.
pub(crate) fn write(parts: &[&[u8]]) -> Result<(), Error> {
    let mut output = io::stdout().lock();
    parts.iter().try_for_each(|part| output.write_all(part)).and_then(|()| output.flush()).map_err(Error::Output)
}

/// Prints an error on standard error.
pub(crate) fn print_error(error: &Error, format: Output) {
    match error {
        Error::Reported(_) => {}
        error if format == Output::Json => print_line(&escape::json(&error.as_json().to_string())),
        // Scripts rely on the exact text `Key not found`. Every other error is printed after the program's name.
        Error::KeyNotFound => print_line(&error.to_string()),
        error => print_info(&error.to_string()),
    }
}

/// Prints a message on standard error, without credentials.
pub(crate) fn print_info(text: &str) {
    print_line(&format!("kvs-client: {}", escape::line(&without_credentials(text))));
}

fn print_line(line: &str) {
    end_redrawn();
    // If standard error is closed, the failure can't be reported.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Whether this is a terminal on which a line can be redrawn.
pub(crate) fn is_redrawable(output: &impl IsTerminal) -> bool {
    output.is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Surrounds lines with the control sequences that turn line wrapping off and on again, so that the lines can be
/// redrawn. The caller can write the result in one call, so an interruption can't leave wrapping turned off.
pub(crate) fn without_wrapping(lines: &str) -> String {
    format!("\x1b[?7l{lines}\x1b[?7h")
}

/// Whether the terminal's last line is being redrawn and so has no newline yet.
static IS_REDRAWN: AtomicBool = AtomicBool::new(false);

/// Draws a line in place of the previous one. The next message begins below the line.
pub(crate) fn redraw(line: &str) {
    let mut terminal = io::stderr().lock();
    // Return to the first column, and clear the rest of a longer previous line.
    let _ = write!(terminal, "\r\x1b[K{}", without_wrapping(line)).and_then(|()| terminal.flush());
    IS_REDRAWN.store(true, Ordering::Relaxed);
}

/// Clears the redrawn line, if there is one.
pub(crate) fn clear_redrawn() {
    if IS_REDRAWN.swap(false, Ordering::Relaxed) {
        let _ = write!(io::stderr(), "\r\x1b[K");
    }
}

/// Ends the redrawn line, if there is one, and leaves it visible.
pub(crate) fn end_redrawn() {
    if IS_REDRAWN.swap(false, Ordering::Relaxed) {
        let _ = writeln!(io::stderr());
    }
}
