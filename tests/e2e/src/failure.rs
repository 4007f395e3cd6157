//! `Failure`: the reason why a test failed.

use std::io;
use std::time::Duration;

/// An error that keeps a test from reaching its assertions. A bug in the product usually shows as a failed assertion
/// instead.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A prerequisite of the tests is missing. The user must provide it.
    #[error("{0}")]
    Setup(String),

    /// The API server returned an error or did not respond.
    #[error("{operation}: {source}")]
    Kubernetes {
        /// The operation in progress.
        operation: String,
        /// The error of the API server.
        #[source]
        source: Box<kube::Error>,
    },

    /// A program exited with an unexpected status.
    #[error("`{line}` {outcome}{output}")]
    Program {
        /// The command line.
        line: String,
        /// How the program exited.
        outcome: String,
        /// The program's output, which may be empty.
        output: String,
    },

    /// A condition was not reached in time. The last observed state usually shows the cause.
    #[error("not within {} s: {awaited}; last seen: {seen}", limit.as_secs())]
    Deadline {
        /// The expected condition.
        awaited: String,
        /// The last observed state.
        seen: String,
        /// The time limit.
        limit: Duration,
    },

    /// An I/O error on a file or a connection.
    #[error("{operation}: {source}")]
    InputOutput {
        /// The operation in progress.
        operation: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },

    /// An unexpected response.
    #[error("{0}")]
    Unexpected(String),
}

impl Failure {
    /// Returns a function for `map_err` that wraps an API server error and names the failed `operation`.
    pub fn kubernetes(operation: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        move |source| Self::Kubernetes { operation: operation.into(), source: Box::new(source) }
    }

    /// Returns a function for `map_err` that wraps an I/O error and names the failed `operation`.
    pub fn io(operation: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::InputOutput { operation: operation.into(), source }
    }
}
