//! Creates, resizes and deletes the ballast file `RESERVE.compaction`, which holds no data and only reserves disk
//! space. The space is released when the volume is full, so that operations which free space can continue.
//!
//! A compaction, or a write that is already in progress, may use the whole ballast. Removals may use
//! [`Sizes::for_removals`] bytes.

use std::io;

use crate::error::{Error, is_full};
use crate::log::preallocation;
use crate::storage::{Storage, StorageFile, is_not_regular_file};
use crate::system::sync::Arc;

/// The name of the ballast file. The name mentions only compactions, although removals use the file too. It can't
/// change, because it is part of the stored format.
const NAME: &str = "RESERVE.compaction";
/// The name of a second ballast file, which older versions of this program created for removals. Recovery deletes that
/// file.
pub(crate) const OLD_NAME: &str = "RESERVE.removals";
/// The maximum for `Sizes::for_removals`, in bytes. It is enough for about 10,000 removals.
const MAX_REMOVAL_BYTES: u64 = 1024 * 1024;

/// The sizes of the two parts of the ballast, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sizes {
    /// The part for compactions. It has room for one segment of compaction output, including the header, and for a new
    /// manifest.
    pub(crate) for_compactions: u64,
    pub(crate) for_removals: u64,
}

impl Sizes {
    pub(crate) fn new(segment_bytes: u64) -> Self {
        Self {
            for_compactions: segment_bytes + (segment_bytes / 8).max(4096),
            for_removals: segment_bytes.min(MAX_REMOVAL_BYTES),
        }
    }

    pub(crate) fn sum(self) -> u64 {
        self.for_compactions + self.for_removals
    }
}

/// Whether this is the name of a ballast file, which never contains data.
pub(crate) fn has_name(name: &str) -> bool {
    [NAME, OLD_NAME].contains(&name)
}

/// The length of the ballast file, in bytes; 0 if it is missing or can't be opened.
///
/// # Errors
/// Fails if the ballast's name is taken by something other than a regular file, such as a directory. The log can't
/// create the ballast until a user moves that directory entry away.
pub(crate) fn length(storage: &dyn Storage) -> io::Result<u64> {
    match storage.open_to_read(NAME).and_then(|file| file.length()) {
        Err(error) if is_not_regular_file(&error) => Err(error),
        length => Ok(length.unwrap_or(0)),
    }
}

/// Deletes the ballast file; returns whether it existed.
pub(crate) fn release(storage: &dyn Storage) -> bool {
    storage.remove(NAME).is_ok()
}

/// Runs `attempt`. If the disk is full, deletes the ballast file and runs `attempt` once more.
pub(crate) fn release_if_full<T>(storage: &dyn Storage, attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    attempt().or_else(|error| if is_full(&error) && release(storage) { attempt() } else { Err(error) })
}

/// Grows the ballast file to `bytes` and returns its length. If there is not enough space, the file stays unchanged.
pub(crate) fn grow(storage: &dyn Storage, bytes: u64) -> io::Result<u64> {
    let file = open(storage)?;
    let length = file.length()?;
    if length >= bytes {
        return Ok(length);
    }
    // After a failure, restore the old length, so that smaller allocations can use the remaining space.
    preallocation::extend(file.as_ref(), length, bytes).inspect_err(|_| drop(file.set_length(length)))?;
    Ok(bytes)
}

/// Shrinks the ballast file to at most `bytes` and returns its length.
pub(crate) fn shrink(storage: &dyn Storage, bytes: u64) -> io::Result<u64> {
    let file = open(storage)?;
    let length = file.length()?;
    if length > bytes {
        file.set_length(bytes)?;
    }
    Ok(length.min(bytes))
}

/// Opens the ballast file. If that fails with a permanent error, deletes the directory entry and creates an empty file.
fn open(storage: &dyn Storage) -> io::Result<Arc<dyn StorageFile>> {
    match storage.open(NAME) {
        Ok(file) => return Ok(file),
        // The error is temporary, so keep the file.
        Err(error) if Error::transient(&error).is_some() => return Err(error),
        Err(_) => {}
    }
    // The name may be taken by an unreadable file or a dangling symbolic link, so unlink it first.
    let _ = storage.remove(NAME);
    let file = storage.create(NAME)?;
    file.write_in_place();
    Ok(file)
}
