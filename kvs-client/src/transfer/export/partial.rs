//! `PartialFile`: writes the file of an export, and its checkpoint.
//!
//! Invariants: the export is written to FILE.partial, and renamed to FILE only when it is complete and durable. No
//! existing file is replaced. The data is durable before a checkpoint refers to it.

use std::fs::{self, File, Permissions};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use super::pages::Cursor;
use crate::error::{Error, cannot_write};
use crate::output::print_info;
use crate::transfer::files::{self, rename_new, with_suffix};
use crate::transfer::resume::Checkpoint;
use crate::transfer::write_mark::WriteMark;

/// What a checkpoint records about the data in the file.
pub(super) struct Written {
    pub(super) keys: u64,
    /// The number of JSON lines.
    pub(super) lines: u64,
    /// The start of the next page.
    pub(super) cursor: Cursor,
    /// The writes of the store before the first page.
    pub(super) mark: Option<WriteMark>,
    /// The number of keys that have lost their expiry.
    pub(super) expiring: u64,
}

/// The file of an export in progress, locked against other exports.
pub(super) struct PartialFile {
    file: File,
    partial: PathBuf,
    /// The path that the file gets when the export is complete.
    path: PathBuf,
    /// The checkpoint; `None` without `--resume`.
    checkpoint: Option<Checkpoint>,
}

impl PartialFile {
    /// Opens FILE.partial, and keeps its contents until [`restart`](Self::restart) or [`resume`](Self::resume). Fails
    /// if FILE exists.
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        if path.try_exists().map_err(|error| cannot_write(path, &error))? {
            let name = path.display();
            return Err(Error::Data(format!(
                "{name} exists; remove it, or name a new file, or `-` for standard output"
            )));
        }
        let partial = with_suffix(path, ".partial");
        let file = lock(&partial)?;
        // A file that an earlier export left behind can have another mode. Some file systems have no modes.
        let _ = file.set_permissions(Permissions::from_mode(files::FILE_MODE));
        Ok(Self { file, partial, path: path.to_owned(), checkpoint: None })
    }

    /// Truncates the file to the length that the checkpoint records. Returns `None` if the export must start again.
    pub(super) fn resume(&mut self, checkpoint: Checkpoint) -> Result<Option<Written>, Error> {
        let state = self.checkpoint.insert(checkpoint).state.clone();
        let length = self.file.metadata().map_err(|error| self.failed(&error))?.len();
        let Some(page) = state.cursor.filter(|_| (1..=length).contains(&state.bytes)) else {
            return self.restart().map(|()| None);
        };

        print_info(&format!("continuing after {} keys in {}", state.lines, self.partial.display()));
        self.truncate(state.bytes)?;
        let cursor = Cursor { database: state.database, is_in_collections: state.collections, page };
        Ok(Some(Written {
            keys: state.lines,
            lines: state.json_lines,
            cursor,
            mark: state.mark,
            expiring: state.expiring,
        }))
    }

    /// Empties the file and deletes its checkpoint.
    pub(super) fn restart(&mut self) -> Result<(), Error> {
        // Delete an old checkpoint even without --resume. Otherwise a later run with --resume would apply the old
        // position to the new file.
        let checkpoint = Checkpoint::path_beside(&self.path);
        files::remove(&checkpoint).map_err(|error| cannot_write(&checkpoint, &error))?;
        self.truncate(0)
    }

    fn truncate(&mut self, bytes: u64) -> Result<(), Error> {
        let truncated = self.file.set_len(bytes).and_then(|()| self.file.seek(SeekFrom::Start(bytes)));
        truncated.map(|_| ()).map_err(|error| self.failed(&error))
    }

    /// Appends a page, and writes the checkpoint if one is due. `written` includes this page, and is `None` where an
    /// export can't resume.
    pub(super) fn append(&mut self, page: &[u8], written: Option<Written>) -> Result<(), Error> {
        self.file.write_all(page).map_err(|error| self.failed(&error))?;
        let checkpoint = self.checkpoint.as_mut().filter(|checkpoint| checkpoint.is_due());
        let (Some(checkpoint), Some(Written { keys, lines, cursor, mark, expiring })) = (checkpoint, written) else {
            return Ok(());
        };
        let bytes = self.file.sync_data().and_then(|()| self.file.stream_position());
        checkpoint.state.bytes = bytes.map_err(|error| cannot_write(&self.partial, &error))?;
        (checkpoint.state.lines, checkpoint.state.cursor) = (keys, Some(cursor.page));
        checkpoint.state.json_lines = lines;
        checkpoint.state.database = cursor.database;
        checkpoint.state.collections = cursor.is_in_collections;
        checkpoint.state.mark = mark;
        checkpoint.state.expiring = expiring;
        checkpoint.write()
    }

    /// Fsyncs the file, renames it to FILE and deletes the checkpoint.
    pub(super) fn finish(&self) -> Result<(), Error> {
        self.file.sync_all().map_err(|error| self.failed(&error))?;
        rename_new(&self.partial, &self.path).map_err(|error| {
            let (path, partial) = (self.path.display(), self.partial.display());
            Error::Data(format!("cannot write {path}: {error}; the exported data is in {partial}"))
        })?;
        self.checkpoint.as_ref().map_or(Ok(()), Checkpoint::remove)
    }

    /// Returns the error for a failed write. An export without a checkpoint can't be resumed, so its file is deleted
    /// to free the space.
    fn failed(&self, error: &io::Error) -> Error {
        if self.checkpoint.is_none() {
            let _ = fs::remove_file(&self.partial);
        }
        cannot_write(&self.partial, error)
    }
}

/// Opens and locks the file of an incomplete export. Without the lock, two exports into the same file would mix their
/// entries.
fn lock(partial: &Path) -> Result<File, Error> {
    let failed = |error| cannot_write(partial, &error);
    loop {
        let file = files::private().open(partial).map_err(failed)?;
        if let Err(fs::TryLockError::WouldBlock) = file.try_lock() {
            let name = partial.display();
            return Err(Error::Data(format!("another export into {name} is in progress; wait until it ends")));
        }
        // Retry in two cases:
        // * Another export renamed the file after it was opened here.
        // * The file is a hard link to a complete export, which an older client can leave behind when it is killed.
        //   Unlink the file, so that the complete export is not overwritten.
        let locked = file.metadata().map_err(failed)?;
        let is_there = fs::metadata(partial).is_ok_and(|there| there.ino() == locked.ino());
        match locked.nlink() {
            0 | 1 if is_there => return Ok(file),
            2.. if is_there => fs::remove_file(partial).map_err(failed)?,
            _ => {}
        }
    }
}
