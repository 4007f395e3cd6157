//! Records in an empty data directory that `restore --if-empty` has seen another store write its archive.
//!
//! The kubelet repeats a refused restore for ever. Without this mark, a copy of a manifest would take over the archive
//! as soon as the original's archiver is away for some minutes.

use std::fs;
use std::path::Path;

use kvs_objects::Location;
use serde::{Deserialize, Serialize};

use super::small_file::{self, failed, sync_parent};
use crate::error::ServerError;

pub(super) const NAME: &str = "other-writer.json";
const MAX_BYTES: u64 = 64 * 1024;

#[derive(Serialize, Deserialize)]
struct Mark {
    archive: String,
}

/// Writes the mark durably.
pub(super) fn record(directory: &Path, archive: &Location) -> Result<(), ServerError> {
    fs::create_dir_all(directory)
        .and_then(|()| sync_parent(directory))
        .and_then(|()| small_file::write_json(directory, NAME, &Mark { archive: archive.to_string() }))
        .map_err(failed("cannot write into", directory))
}

/// Whether a directory has the mark for this archive. A damaged mark holds for all archives.
pub(super) fn is_recorded(directory: &Path, archive: &Location) -> Result<bool, ServerError> {
    let path = directory.join(NAME);
    let Some(text) = small_file::read(&path, MAX_BYTES).map_err(failed("cannot read", &path))? else {
        return Ok(false);
    };
    Ok(serde_json::from_slice::<Mark>(&text).ok().is_none_or(|mark| mark.archive == archive.to_string()))
}

/// Deletes the mark. It has no effect in a directory with data, so a failure does not matter.
pub(super) fn forget(directory: &Path) {
    let _ = fs::remove_file(directory.join(NAME));
}
