//! Defines the JSON lines in a checkpoint file, and the reasons why a checkpoint can't be used.

use std::io;

use serde::{Deserialize, Serialize};

pub(super) use crate::log::recovery::checkpoint_state::Covered;

/// The payload of a line.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Payload {
    /// The first line of the file.
    Checkpoint { version: u32, log: String, hash_key: String },
    /// The line before the blocks of a space other than the first.
    Space { number: usize },
    /// The last line of a full checkpoint or of a delta.
    Covered { entries: u64, segments: Vec<Covered> },
}

/// Why a checkpoint can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
    /// There is no checkpoint.
    #[error("there is no checkpoint")]
    Missing,
    /// Reading the file failed.
    #[error("reading it failed: {0}")]
    Io(#[from] io::Error),
    /// The file has an invalid format or checksum.
    #[error("it is damaged: {0}")]
    Damaged(&'static str),
    /// The file belongs to another log.
    #[error("it belongs to another log")]
    OtherLog,
}

/// The error for a line that is not the expected [`Payload`].
pub(super) const INVALID_LINE: Unusable = Unusable::Damaged("a line has invalid JSON");
