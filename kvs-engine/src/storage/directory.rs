//! Opens or creates a data directory, and locks it. Locking for writing creates the file `LOCK`. Also checks whether
//! the directory is empty.

use std::path::Path;

use crate::error::{Error, Result};
use crate::storage::{RealStorage, Storage};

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

pub(crate) fn sorted_names(storage: &dyn Storage) -> Result<Vec<String>> {
    let failed = |error| Error::io(format!("listing {}", storage.path("").display()), error);
    let mut names = storage.list().map_err(failed)?;
    names.sort_unstable();
    Ok(names)
}

/// Refuses a directory that contains any file except `LOCK`.
pub(crate) fn check_empty(storage: &dyn Storage) -> Result<()> {
    let Some(name) = sorted_names(storage)?.into_iter().find(|name| name != "LOCK") else { return Ok(()) };
    let reason = format!("is not empty (it contains {name}); choose an empty directory");
    Err(Error::WrongFolder { folder: storage.path(""), reason })
}
