//! Selects the short or the long version of the tests, and prints their results.

use std::io::Write as _;

/// Whether `KVS_TORTURE=full` is set, which selects the long versions.
///
/// # Panics
/// If the environment variable has another value: a typo must not select the short versions.
#[must_use]
pub fn is_full() -> bool {
    match std::env::var("KVS_TORTURE").as_deref() {
        Err(_) | Ok("") => false,
        Ok("full") => true,
        Ok(other) => panic!("KVS_TORTURE is {other:?}; set KVS_TORTURE=full, or unset it"),
    }
}

/// Prints a line of results directly to standard error. This bypasses the test runner, which hides the output of
/// successful tests.
pub fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "    {line}");
}
