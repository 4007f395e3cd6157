//! Selects the size of the tests, and prints their results.
//!
//! | `KVS_TORTURE` | size | runs in |
//! |---|---|---|
//! | unset | short | `make test` and `make test-all` |
//! | `medium` | about ten times as many cases | `make test-long SUITE=slow`, and the mutation tests |
//! | `full` | the long versions | `make torture`, and other long suites |

use std::io::Write as _;

/// Chooses by the size of the tests.
///
/// # Panics
/// If the environment variable has another value: a typo must not select the short versions.
pub fn sized<T>(short: T, medium: T, full: T) -> T {
    match std::env::var("KVS_TORTURE").as_deref() {
        Err(_) | Ok("") => short,
        Ok("medium") => medium,
        Ok("full") => full,
        Ok(other) => panic!("KVS_TORTURE is {other:?}; set it to medium or full, or unset it"),
    }
}

/// Whether the long versions are selected.
#[must_use]
pub fn is_full() -> bool {
    sized(false, false, true)
}

/// Prints a line of results directly to standard error. This bypasses the test runner, which hides the output of
/// successful tests.
pub fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "    {line}");
}
