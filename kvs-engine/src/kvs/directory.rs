//! Checks whether a directory holds a store of the `kvs` engine, or an incomplete copy of one.

use crate::error::{Error, Result};
use crate::log::format::manifest::{MANIFEST_NAME, needs_manifest};
use crate::storage::Storage;
use crate::storage::directory::{lock_to_read, sorted_names};

/// This file marks a directory whose data is still being written. Opening a store in such a directory fails, because
/// the store would lack data.
pub(crate) const UNFINISHED_NAME: &str = "UNFINISHED";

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
