//! Restores a backup into an empty or missing directory. The backup is only read. If the restore fails, it deletes the
//! files that it has copied.
//!
//! Invariants: exactly the files that the backup lists are restored, byte by byte; the manifest is written last, so
//! that an incomplete restore can't be opened.
//!
//! | crash after …                       | leaves …                                             |
//! |-------------------------------------|------------------------------------------------------|
//! | a segment is copied                 | segments without a manifest: opening fails           |
//! | `MANIFEST.new` is written           | the same                                             |
//! | `MANIFEST.new` is renamed           | the same, or the complete store                      |

use std::path::Path;

use serde::Serialize;

use crate::error::{Error, Result};
use crate::kvs::backup_list::{Contents, FileEntry};
use crate::kvs::verify::{self, Report};
use crate::log::format::manifest::{MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME};
use crate::log::format::{BACKUP_NAME, id_of};
use crate::storage::directory::{check_empty, existing, lock_to_read, lock_to_write, new_copy_of};
use crate::storage::{Storage, write_all_at};

/// The result of restoring a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Restored {
    /// The restored store includes every mutation up to this sequence.
    pub last_sequence: u64,
    /// Number of copied files.
    pub files: u64,
    /// Total size of the files, in bytes.
    pub bytes: u64,
    /// Number of records.
    pub records: u64,
}

/// Restores a backup into a new store, in a directory that must be empty or missing. The backup is not changed.
///
/// # Errors
/// [`Error::Corruption`] names the damaged file of the backup; [`Error::WrongFolder`] if there is no backup or the
/// directory is not empty; [`Error::Locked`]; I/O errors. After an error, the files that were copied so far are
/// deleted.
pub fn restore(backup: impl AsRef<Path>, dir: impl AsRef<Path>) -> Result<Restored> {
    let (backup, dir) = (backup.as_ref(), dir.as_ref());
    let from = existing(backup)?;
    // Refuse a source that is not a backup before creating the target directory.
    contents_of(&from)?;
    restore_storage(&from, &new_copy_of(backup, dir)?)
}

/// As [`restore`], between any two [`Storage`]s.
///
/// # Errors
/// As [`restore`].
pub fn restore_storage(from: &dyn Storage, to: &dyn Storage) -> Result<Restored> {
    let _from_lock = lock_to_read(from)?;
    let _to_lock = lock_to_write(to)?;
    check_empty(to)?;
    let contents = contents_of(from)?;
    copy_all(from, to, &contents).inspect_err(|_| {
        // Clean up as a best effort. Any files that remain have no manifest, so they can't be opened as a store.
        for name in contents.files.iter().map(|entry| entry.name.as_str()).chain([NEW_MANIFEST_NAME]) {
            let _ = to.remove(name);
        }
    })
}

/// Reads the `BACKUP` file; fails if that file is missing.
fn contents_of(storage: &dyn Storage) -> Result<Contents> {
    let reason = "holds no backup of this engine (no file BACKUP); name the directory that `backup` wrote".to_owned();
    let (contents, _) = Contents::read(storage)?.ok_or(Error::WrongFolder { folder: storage.path(""), reason })?;
    Ok(contents)
}

/// Copies the listed files, verifies the copied segments, and then commits the manifest.
fn copy_all(from: &dyn Storage, to: &dyn Storage, contents: &Contents) -> Result<Restored> {
    let failed = |error| Error::io(format!("restoring into {}", to.path("").display()), error);
    let (segments, others): (Vec<_>, Vec<_>) = contents.files.iter().partition(|entry| id_of(&entry.name).is_some());
    segments.iter().try_for_each(|entry| copy(from, to, entry, &entry.name))?;
    // Make the segments' names durable before creating any other file: a directory without segments would open as an
    // empty store.
    to.sync_folder().map_err(failed)?;
    let (manifest, others): (Vec<_>, Vec<_>) = others.into_iter().partition(|entry| entry.name == MANIFEST_NAME);
    others.iter().try_for_each(|entry| copy(from, to, entry, &entry.name))?;
    let wrong = |reason: &str| Error::corrupt(from.path(BACKUP_NAME), reason);
    copy(from, to, manifest.first().ok_or_else(|| wrong("the backup lists no manifest"))?, NEW_MANIFEST_NAME)?;
    to.sync_folder().map_err(failed)?;
    let manifest = Manifest::read(from)?.ok_or_else(|| wrong("the manifest is missing"))?;
    // Verify the copy, not the backup, because the copy will be used.
    let mut report = Report::default();
    verify::check_segments(to, &manifest, &mut report)?;
    report.check("the copy is damaged: ")?;
    Manifest::commit(to).map_err(failed)?;
    let (files, bytes) = (contents.files.len() as u64, contents.files.iter().map(|entry| entry.bytes).sum());
    Ok(Restored { last_sequence: contents.last, files, bytes, records: report.records })
}

/// Copies one file and makes the copy durable. Fails if the file differs from its entry in `BACKUP`.
fn copy(from: &dyn Storage, to: &dyn Storage, entry: &FileEntry, name: &str) -> Result<()> {
    let failed = |error| Error::io(format!("writing {}", to.path(name).display()), error);
    let target = to.create(name).map_err(failed)?;
    entry.read(from, |chunk, offset| write_all_at(target.as_ref(), chunk, offset).map_err(failed))?;
    target.sync_data().map_err(failed)
}
