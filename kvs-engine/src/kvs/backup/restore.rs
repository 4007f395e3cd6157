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
use crate::system::progress::Progress;

const DAMAGED_COPY: &str = "the copy is damaged: ";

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
    Restorer::PLAIN.restore(backup.as_ref(), dir.as_ref())
}

/// As [`restore`], between any two [`Storage`]s.
///
/// # Errors
/// As [`restore`].
pub fn restore_storage(from: &dyn Storage, to: &dyn Storage) -> Result<Restored> {
    Restorer::PLAIN.restore_storage(from, to)
}

/// Checks the content of a file, whose name is the first argument.
type Check<'a> = &'a dyn Fn(&str, &[u8]) -> Result<()>;

/// A restore that shares its passes over the data with the caller.
pub struct Restorer<'a> {
    /// A further check of each copied file.
    pub check: Check<'a>,
    /// Whether the caller opens the copy next, which reads it back and verifies each line. The restore then verifies
    /// each segment as it has written it, and does not read it back too.
    pub is_opened_next: bool,
}

impl Restorer<'_> {
    const PLAIN: Restorer<'static> = Restorer { check: &|_, _| Ok(()), is_opened_next: false };

    /// As [`restore`].
    ///
    /// # Errors
    /// As [`restore`], and those of `check`.
    pub fn restore(&self, backup: &Path, dir: &Path) -> Result<Restored> {
        let from = existing(backup)?;
        // Refuse a source that is not a backup before creating the target directory.
        contents_of(&from)?;
        self.restore_storage(&from, &new_copy_of(backup, dir)?)
    }

    /// As [`restore_storage`].
    ///
    /// # Errors
    /// As [`restore`], and those of `check`.
    pub fn restore_storage(&self, from: &dyn Storage, to: &dyn Storage) -> Result<Restored> {
        let _from_lock = lock_to_read(from)?;
        let _to_lock = lock_to_write(to)?;
        check_empty(to)?;
        let contents = contents_of(from)?;
        self.copy_all(from, to, &contents).inspect_err(|_| {
            // Clean up as a best effort. Any files that remain have no manifest, so they can't be opened as a store.
            for name in contents.files.iter().map(|entry| entry.name.as_str()).chain([NEW_MANIFEST_NAME]) {
                let _ = to.remove(name);
            }
        })
    }

    /// Copies the listed files, verifies the copied segments, and then commits the manifest.
    fn copy_all(&self, from: &dyn Storage, to: &dyn Storage, contents: &Contents) -> Result<Restored> {
        let failed = |error| Error::io(format!("restoring into {}", to.path("").display()), error);
        let wrong = |reason: &str| Error::corrupt(from.path(BACKUP_NAME), reason);
        let (segments, others): (Vec<_>, Vec<_>) =
            contents.files.iter().partition(|entry| id_of(&entry.name).is_some());
        let (listed, others): (Vec<_>, Vec<_>) = others.into_iter().partition(|entry| entry.name == MANIFEST_NAME);
        let listed = listed.first().ok_or_else(|| wrong("the backup lists no manifest"))?;
        listed.read(from, |_, _| Ok(()))?;
        let manifest = Manifest::read(from)?.ok_or_else(|| wrong("the manifest is missing"))?;
        let mut records = self.copy_segments(from, to, &segments, &manifest)?;
        // Make the segments' names durable before creating any other file: a directory without segments would open as
        // an empty store.
        to.sync_folder().map_err(failed)?;
        let names = others.into_iter().map(|entry| (entry, entry.name.as_str()));
        for (entry, name) in names.chain([(*listed, NEW_MANIFEST_NAME)]) {
            copy(from, to, entry, name, |content| (self.check)(&entry.name, content))?;
        }
        to.sync_folder().map_err(failed)?;
        if !self.is_opened_next {
            let mut report = Report::default();
            verify::check_segments(to, &manifest, &mut report)?;
            report.check(DAMAGED_COPY)?;
            records = report.records;
        }
        Manifest::commit(to).map_err(failed)?;
        let (files, bytes) = (contents.files.len() as u64, contents.files.iter().map(|entry| entry.bytes).sum());
        Ok(Restored { last_sequence: contents.last, files, bytes, records })
    }

    /// Returns the number of records that it has verified.
    fn copy_segments(
        &self,
        from: &dyn Storage,
        to: &dyn Storage,
        segments: &[&FileEntry],
        manifest: &Manifest,
    ) -> Result<u64> {
        let progress = Progress::new("copying the backup", manifest.sealed_bytes());
        let mut report = Report::default();
        for entry in segments {
            let id = id_of(&entry.name).expect("a segment is named by its number");
            let sealed = manifest.segments.iter().find(|listed| listed.id == id).and_then(|listed| listed.sealed);
            copy(from, to, entry, &entry.name, |content| {
                (self.check)(&entry.name, content)?;
                if let Some(sealed) = sealed.filter(|_| self.is_opened_next) {
                    let path = to.path(&entry.name);
                    let start = verify::check_header(&path, content, &manifest.log, id, &mut report);
                    verify::check_sealed(&path, content, start, sealed, manifest.holds, &mut report);
                }
                report.check(DAMAGED_COPY)
            })?;
            progress.add(entry.bytes);
        }
        Ok(report.records)
    }
}

/// Reads the `BACKUP` file; fails if that file is missing.
fn contents_of(storage: &dyn Storage) -> Result<Contents> {
    let reason = "holds no backup of this engine (no file BACKUP); name the directory that `backup` wrote".to_owned();
    let (contents, _) = Contents::read(storage)?.ok_or(Error::WrongFolder { folder: storage.path(""), reason })?;
    Ok(contents)
}

/// Copies one file and makes the copy durable. Fails if the file differs from its entry in `BACKUP`. `check` gets its
/// content while the disk writes it.
fn copy(
    from: &dyn Storage,
    to: &dyn Storage,
    entry: &FileEntry,
    name: &str,
    check: impl FnOnce(&[u8]) -> Result<()>,
) -> Result<()> {
    let failed = |error| Error::io(format!("writing {}", to.path(name).display()), error);
    let target = to.create(name).map_err(failed)?;
    let mut content = Vec::new();
    entry.read(from, |chunk, _| {
        content.extend_from_slice(chunk);
        Ok(())
    })?;
    write_all_at(target.as_ref(), &content, 0).map_err(failed)?;
    target.begin_writeback(0, entry.bytes);
    check(&content)?;
    target.sync_data().map_err(failed)
}
