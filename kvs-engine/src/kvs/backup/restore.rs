//! Restores a backup into an empty or missing directory. The backup is only read. If the restore fails, it deletes the
//! files that it has copied.
//!
//! Invariant: each file that the backup lists is read once, and restored byte by byte. [`Incoming`] writes them.

use std::path::Path;

use serde::Serialize;

use super::files::{BackupFiles, Check, contents_of};
use super::incoming::Incoming;
use crate::error::Result;
use crate::kvs::checkpoint::CHECKPOINT_NAME;
use crate::kvs::summaries::Summaries;
use crate::log::format::manifest::{MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME};
use crate::storage::Storage;
use crate::storage::directory::{check_empty, existing, lock_to_read, lock_to_write, new_copy_of};
use crate::system::progress::Progress;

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

impl Restored {
    pub(super) fn of(manifest: &Manifest, files: usize, bytes: u64) -> Self {
        let records = manifest.segments.iter().filter_map(|entry| Some(entry.sealed?.records)).sum();
        Self { last_sequence: manifest.durable, files: files as u64, bytes, records }
    }
}

/// Restores a backup into a new store, in a directory that must be empty or missing. The backup is not changed.
///
/// # Errors
/// [`Error::Corruption`](crate::Error::Corruption) names the damaged file of the backup;
/// [`Error::WrongFolder`](crate::Error::WrongFolder) if there is no backup or the directory is not empty;
/// [`Error::Locked`](crate::Error::Locked); I/O errors. After an error, the files that were copied so far are deleted.
pub fn restore(backup: impl AsRef<Path>, dir: impl AsRef<Path>) -> Result<Restored> {
    Restorer::PLAIN.restore(backup.as_ref(), dir.as_ref()).map(|(restored, _)| restored)
}

/// As [`restore`], between any two [`Storage`]s.
///
/// # Errors
/// As [`restore`].
pub fn restore_storage(from: &dyn Storage, to: &dyn Storage) -> Result<Restored> {
    Restorer::PLAIN.restore_storage(from, to).map(|(restored, _)| restored)
}

/// A restore that shares its pass over the data with the caller.
pub struct Restorer<'a> {
    /// A further check of each copied file.
    pub check: Check<'a>,
}

impl Restorer<'_> {
    const PLAIN: Restorer<'static> = Restorer { check: &|_, _| Ok(()) };

    /// As [`restore`]. Also returns the summaries of a large store, for a caller that applies a log to it.
    ///
    /// # Errors
    /// As [`restore`], and those of `check`.
    pub fn restore(&self, backup: &Path, dir: &Path) -> Result<(Restored, Option<Summaries>)> {
        let from = existing(backup)?;
        // Refuse a source that is not a backup before creating the target directory.
        contents_of(&from)?;
        self.restore_storage(&from, &new_copy_of(backup, dir)?)
    }

    /// As [`restore`](Self::restore), between any two [`Storage`]s.
    ///
    /// # Errors
    /// As [`restore`], and those of `check`.
    pub fn restore_storage(&self, from: &dyn Storage, to: &dyn Storage) -> Result<(Restored, Option<Summaries>)> {
        let _from_lock = lock_to_read(from)?;
        let _to_lock = lock_to_write(to)?;
        check_empty(to)?;
        let files = BackupFiles::open(from, self.check)?;
        copy_all(&files, to).inspect_err(|_| {
            // Clean up as a best effort. Any files that remain have no manifest, so they can't be opened as a store.
            let copied = files.contents.files.iter().map(|entry| entry.name.as_str());
            for name in copied.chain([NEW_MANIFEST_NAME, CHECKPOINT_NAME]) {
                let _ = to.remove(name);
            }
        })
    }
}

fn copy_all(files: &BackupFiles<'_>, to: &dyn Storage) -> Result<(Restored, Option<Summaries>)> {
    let bytes = files.contents.files.iter().map(|entry| entry.bytes).sum();
    let mut incoming = Incoming::new(to, bytes);
    let progress = Progress::new("copying the backup", bytes);
    files.read_each(&Vec::from_iter(files.segments().chain(files.others())), |name, content| {
        incoming.add(name, content)?;
        progress.add(content.len() as u64);
        Ok(())
    })?;
    incoming.add(MANIFEST_NAME, &files.manifest_line)?;
    let summaries = incoming.finish()?;
    Ok((Restored::of(&files.manifest, files.contents.files.len(), bytes), summaries))
}
