//! `Failure`: the reason why a test failed.

use std::io;
use std::time::Duration;

/// The reason why a test failed. A bug in the product usually shows as a failed assertion of the test. These variants
/// are errors that keep a test from reaching its assertions.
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
        /// How it exited.
        outcome: String,
        /// Its output, if there is any.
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

    /// An error of a file or a connection.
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
    /// Adds the operation to an error of the API server.
    pub fn kubernetes(operation: impl Into<String>) -> impl FnOnce(kube::Error) -> Self {
        move |source| Self::Kubernetes { operation: operation.into(), source: Box::new(source) }
    }

    /// Adds the operation to an error of the operating system.
    pub fn io(operation: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::InputOutput { operation: operation.into(), source }
    }
}
