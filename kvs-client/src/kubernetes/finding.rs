//! Defines the result of a diagnosis.

use serde::Serialize;

/// One problem of a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// A code for programs, in one word.
    pub(super) cause: String,
    /// A description of the problem.
    #[serde(rename = "says")]
    pub(super) description: String,
    /// The field, condition or event that shows the problem.
    pub(super) evidence: String,
    /// The next command to type.
    pub(super) next: String,
}

impl Finding {
    pub(super) fn new(cause: &str, description: impl Into<String>, evidence: impl Into<String>, next: String) -> Self {
        Self { cause: cause.to_owned(), description: description.into(), evidence: evidence.into(), next }
    }
}
