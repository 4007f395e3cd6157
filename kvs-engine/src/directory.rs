//! Opens or creates a data directory, and locks it. Locking for writing creates the file `LOCK`. Also checks whether
//! the directory is empty, holds a store, or holds an incomplete copy of a store.

use std::path::Path;

use crate::error::{Error, Result};
use crate::log::format::manifest::{MANIFEST_NAME, needs_manifest};
use crate::storage::{RealStorage, Storage};

/// This file marks a directory whose data is still being written. Opening a store in such a directory fails, because
/// the store would lack data.
pub(crate) const UNFINISHED_NAME: &str = "UNFINISHED";

/// Opens a directory that must exist.
pub(crate) fn existing(dir: &Path) -> Result<RealStorage> {
    RealStorage::existing(dir).map_err(|error| Error::io(format!("opening the directory {}", dir.display()), error))
}

/// Opens a directory, and creates it if it is missing.
pub(crate) fn existing_or_new(dir: &Path) -> Result<RealStorage> {
    RealStorage::create(dir).map_err(|error| Error::io(format!("creating the directory {}", dir.display()), error))
}

/// Opens `dir` as the target for a copy of the data in `source`. Creates `dir` if it is missing.
pub(crate) fn new_copy_of(source: &Path, dir: &Path) -> Result<RealStorage> {
    RealStorage::create_copy_of(source, dir)
        .map_err(|error| Error::io(format!("creating the directory {}", dir.display()), error))
}

/// Locks a directory for writing.
pub(crate) fn lock_to_write(storage: &dyn Storage) -> Result<Box<dyn Send + Sync>> {
    let dir = storage.path("");
    let lock = storage.lock().map_err(|error| Error::io(format!("locking {}", dir.display()), error))?;
    lock.ok_or(Error::Locked { folder: dir })
}

/// Locks a directory for reading.
pub(crate) fn lock_to_read(storage: &dyn Storage) -> Result<Box<dyn Send + Sync>> {
    let dir = storage.path("");
    let lock = storage.lock_to_read().map_err(|error| Error::io(format!("locking {}", dir.display()), error))?;
    lock.ok_or(Error::Locked { folder: dir })
}

/// As [`lock_to_read`], for a directory that must contain files of a store.
pub(crate) fn lock_store(storage: &dyn Storage) -> Result<Box<dyn Send + Sync>> {
    let lock = lock_to_read(storage)?;
    check_holds_store(storage)?;
    Ok(lock)
}

/// Checks that a directory contains files of a store, and that the store was written completely.
pub(crate) fn check_holds_store(storage: &dyn Storage) -> Result<()> {
    check_finished(storage)?;
    let is_part = |name: &String| name == MANIFEST_NAME || needs_manifest(name);
    if sorted_names(storage)?.iter().any(is_part) { Ok(()) } else { Err(no_store(storage)) }
}

pub(crate) fn no_store(storage: &dyn Storage) -> Error {
    let reason = "holds no store of the kvs engine; name the right --data-dir".to_owned();
    Error::WrongFolder { folder: storage.path(""), reason }
}

pub(crate) fn sorted_names(storage: &dyn Storage) -> Result<Vec<String>> {
    let failed = |error| Error::io(format!("listing {}", storage.path("").display()), error);
    let mut names = storage.list().map_err(failed)?;
    names.sort_unstable();
    Ok(names)
}

/// Refuses a directory with the file [`UNFINISHED_NAME`]. A store in that directory lacks data, even if all its files
/// are intact.
///
/// # Errors
/// [`Error::WrongFolder`] and I/O errors.
pub(crate) fn check_finished(storage: &dyn Storage) -> Result<()> {
    if sorted_names(storage)?.iter().all(|name| name != UNFINISHED_NAME) {
        return Ok(());
    }
    let reason = "contains an incomplete repair; delete the directory and repair again";
    Err(Error::WrongFolder { folder: storage.path(""), reason: reason.to_owned() })
}

/// Refuses a directory that contains any file except `LOCK`.
pub(crate) fn check_empty(storage: &dyn Storage) -> Result<()> {
    let Some(name) = sorted_names(storage)?.into_iter().find(|name| name != "LOCK") else { return Ok(()) };
    let reason = format!("is not empty (it contains {name}); choose an empty directory");
    Err(Error::WrongFolder { folder: storage.path(""), reason })
}
