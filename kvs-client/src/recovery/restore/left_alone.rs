//! Defines `LeftAlone`, the list of the keys that a restore spares for their later writes.
//!
//! Invariant: the names come from the old keys on this machine, and go only to standard output.

use serde_json::Value;

use crate::error::Error;
use crate::output::{self, Output};
use crate::transfer::collection::word_to_json;

/// The keys that were written after `--changed-until`.
#[derive(Default)]
pub(super) struct LeftAlone(pub(super) Vec<Vec<u8>>);

impl LeftAlone {
    pub(super) fn len(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn to_json(&self) -> Value {
        self.0.iter().map(|key| word_to_json(key)).collect()
    }

    /// Prints one line for each key. JSON has the list in the result instead.
    pub(super) fn print(&self, format: Output) -> Result<(), Error> {
        if format != Output::Json {
            for key in &self.0 {
                output::write(&[b"left alone: ", output::shown(key).as_bytes(), b"\n"])?;
            }
        }
        Ok(())
    }
}
