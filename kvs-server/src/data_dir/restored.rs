//! Creates a data directory from a backup. The restore can be interrupted at any time and repeated.
//!
//! Invariants: the data directory gets its name only after every byte in it was checked; existing data is never
//! changed; a directory that was restored from the same backup is recognized, so that a restarted container does
//! nothing.
//!
//! | crash after …                                 | leaves …                                                  |
//! |-----------------------------------------------|-----------------------------------------------------------|
//! | `DATA.restoring` is created, or partly filled | that directory, which the next run replaces; no `DATA`    |
//! | `restored.json` is written in it              | the same                                                  |
//! | it is renamed                                 | `DATA`, with the note that names the backup               |
//!
//! If `DATA` exists, it may be the root of a volume, which can't be replaced by another directory. Then the backup is
//! restored into a subdirectory. When the subdirectory is complete, its files are moved into `DATA`: first the log
//! files, then the manifest.
//!
//! | crash after …                                 | leaves …                                                  |
//! |-----------------------------------------------|-----------------------------------------------------------|
//! | `DATA/.restoring` is partly filled            | that directory, which the next run replaces               |
//! | half of `restored.json` is written in it      | the same                                                  |
//! | all of it is written                          | that directory; the next run moves its files              |
//! | some of its files are moved                   | a log without a manifest, which does not open; as above   |
//! | the manifest is moved                         | `DATA`; the next run moves the note                       |

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use kvs_engine::storage::{RealStorage, Storage as _, create_directory, write_file};
use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums, MAX_CHECKSUMS_BYTES, to_hex};
use kvs_protocol::names::EngineName;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::BACKUP_LIST_NAME;
use super::identity::{IDENTITY_NAME, Identity};
use super::small_file::{self, failed, if_exists};
use crate::error::ServerError;

/// The *note*: a marker file that records from which backup a data directory was restored.
pub(crate) const NOTE_NAME: &str = "restored.json";
/// The version of the note that this program writes, and the only one that it reads.
const VERSION: u32 = 1;
/// The longest note that is read, in bytes.
const MAX_NOTE_BYTES: u64 = 64 * 1024;
/// Size of the buffer for reading files, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The file with which a process locks a directory.
const LOCK_NAME: &str = "LOCK";
/// A directory that some file systems create at their root.
const LOST_AND_FOUND_NAME: &str = "lost+found";
/// The subdirectory for a restore into an existing data directory.
const SCRATCH_NAME: &str = ".restoring";
/// The files that are moved last, in this order.
const LAST_NAMES: [&str; 2] = ["MANIFEST", NOTE_NAME];

/// The backup from which a data directory was restored.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Note {
    version: u32,
    /// Identifies the backup. If the user passed `--sha256`, this is the SHA-256 of the backup's checksum file.
    /// Otherwise it is the SHA-256 of the backup's file list.
    backup: String,
}

/// The source and target of a restore.
pub(crate) struct RestoreRequest<'a> {
    /// The directory of the backup.
    pub(crate) from: &'a Path,
    /// The data directory.
    pub(crate) to: &'a Path,
    /// The expected SHA-256 of the backup's checksums, which the user keeps separately from the backup.
    pub(crate) sha256: Option<&'a str>,
    /// The store that the data will belong to. `None` keeps the store that was backed up.
    pub(crate) store: Option<&'a str>,
}

/// The result of a restore.
pub(crate) enum Restored {
    /// The data directory was created.
    Now(kvs_engine::backup::Restored),
    /// The data directory was already restored from this backup.
    Before,
}

impl RestoreRequest<'_> {
    /// Restores the backup.
    ///
    /// # Errors
    /// [`ServerError::DamagedBackup`] and [`ServerError::Engine`] if the backup is damaged or missing,
    /// [`ServerError::NotEmpty`] if the data directory contains something else, [`ServerError::Io`].
    pub(crate) fn run(&self) -> Result<Restored, ServerError> {
        // If the user passed the checksum, an earlier restore is recognized without reading the backup.
        let id = match self.sha256 {
            Some(sha256) => sha256.to_owned(),
            // The user may have deleted the backup after an earlier run restored it.
            None if !self.from.exists() && self.has_restored()? => return Ok(Restored::Before),
            None => self.id_of_list()?,
        };
        if note(self.to)?.is_some_and(|note| note.backup == id) {
            return Ok(Restored::Before);
        }
        let target_exists = self.to.is_dir();
        let sibling = with_suffix(self.to, ".restoring");
        let scratch = if target_exists { self.to.join(SCRATCH_NAME) } else { sibling.clone() };
        // An incomplete note is ignored, because files are moved only after the note is complete.
        let is_of_this_backup = |note: Option<Note>| note.is_some_and(|note| note.backup == id);
        // `rm DATA/*` leaves the hidden scratch directory behind. Resuming from it without a manifest would give an
        // empty store.
        let has_manifest =
            || [self.to, scratch.as_path()].iter().any(|directory| directory.join(LAST_NAMES[0]).exists());
        if target_exists && note(&scratch).is_ok_and(is_of_this_backup) && has_manifest() {
            // The last run was interrupted while it moved files.
            let _lock = lock_directory(self.to)?;
            self.move_out(&scratch)?;
            return Ok(Restored::Before);
        }
        self.check_target()?;
        self.verify_checksums()?;
        // The lock prevents a server from creating an empty store in the data directory during the restore.
        let _lock = if target_exists { Some(lock_directory(self.to)?) } else { None };
        clear(&scratch)?;
        if target_exists {
            // An earlier run, at a time when the data directory did not exist, may have left `DATA.restoring`, which
            // can be as large as the backup. Removing it is best effort.
            let _ = clear(&sibling);
            // The files get the owner of this directory, even if the command runs as root.
            create_directory(&scratch, self.to).map_err(failed("cannot create", &scratch))?;
        }
        let restored = self.fill(&scratch, id).inspect_err(|_| {
            // Best effort: no server opens the scratch directory, and the next run replaces it.
            let _ = clear(&scratch);
        })?;
        if target_exists {
            self.move_out(&scratch)?;
        } else {
            let rename = fs::rename(&scratch, self.to).and_then(|()| sync_parent(self.to));
            rename.map_err(failed("cannot create", self.to))?;
        }
        Ok(Restored::Now(restored))
    }

    /// Writes the restored files and the note into the directory that will become the data directory.
    fn fill(&self, scratch: &Path, id: String) -> Result<kvs_engine::backup::Restored, ServerError> {
        let restored = kvs_engine::backup::restore(self.from, scratch)?;
        let failed = failed("cannot write into", scratch);
        if let Some(store) = self.store {
            // The data goes to a different store, which needs its own ids.
            if_exists(fs::remove_file(scratch.join(IDENTITY_NAME))).map_err(&failed)?;
            Identity::establish(scratch, EngineName::Kvs, Some(store))?;
        }
        write_note(scratch, &Note { version: VERSION, backup: id }).map_err(failed)?;
        Ok(restored)
    }

    /// Whether an earlier restore created the data directory for this store.
    fn has_restored(&self) -> Result<bool, ServerError> {
        let identity = Identity::read(self.to)?;
        let is_of_store =
            identity.is_some_and(|identity| identity.store.is_some() && identity.store.as_deref() == self.store);
        Ok(is_of_store && note(self.to)?.is_some())
    }

    /// Identifies a backup by the checksum of its list of files.
    fn id_of_list(&self) -> Result<String, ServerError> {
        let list = self.from.join(BACKUP_LIST_NAME);
        if_exists(sha256_of(&list)).map_err(failed("cannot read", &list))?.ok_or_else(|| {
            let reason = "holds no backup of this engine (no file BACKUP); use the directory that `backup` created";
            kvs_engine::Error::WrongFolder { folder: self.from.to_owned(), reason: reason.to_owned() }.into()
        })
    }

    /// Refuses a data directory that contains anything except a lock, a file system's own directory, and the remains of
    /// an interrupted restore.
    fn check_target(&self) -> Result<(), ServerError> {
        let failed = failed("cannot list", self.to);
        for entry in if_exists(fs::read_dir(self.to)).map_err(&failed)?.into_iter().flatten() {
            let name = entry.map_err(&failed)?.file_name();
            if ![LOCK_NAME, LOST_AND_FOUND_NAME, SCRATCH_NAME].iter().any(|known| name == *known) {
                let found = name.to_string_lossy().into_owned();
                return Err(ServerError::NotEmpty { folder: self.to.to_owned(), found });
            }
        }
        Ok(())
    }

    /// Compares the files of the backup with its checksum file, if that file exists or the user passed `--sha256`.
    fn verify_checksums(&self) -> Result<(), ServerError> {
        let path = with_suffix(self.from, CHECKSUMS_SUFFIX);
        let damaged = |file: PathBuf, reason: String| Err(ServerError::DamagedBackup { file, reason });
        let text = match small_file::read(&path, MAX_CHECKSUMS_BYTES).map_err(failed("cannot read", &path))? {
            Some(text) => text,
            None if self.sha256.is_none() => return Ok(()),
            None => return damaged(path, "the checksums of the backup are missing".to_owned()),
        };
        let Ok(text) = String::from_utf8(text) else {
            return damaged(path, "the checksums of the backup are not text".to_owned());
        };
        let found = to_hex(ring::digest::digest(&SHA256, text.as_bytes()).as_ref());
        if self.sha256.is_some_and(|wanted| wanted != found) {
            let wanted = self.sha256.unwrap_or_default();
            return damaged(path, format!("the checksums of the backup have SHA-256 {found}, want {wanted}"));
        }
        let sums = match Checksums::parse(&text) {
            Ok(sums) => sums,
            Err(line) => return damaged(path, format!("line {line} is not a checksum")),
        };
        for (name, wanted) in &sums.0 {
            let file = self.from.join(name);
            match if_exists(sha256_of(&file)).map_err(failed("cannot read", &file))? {
                Some(found) if found == *wanted => {}
                Some(found) => {
                    return damaged(file, format!("it has SHA-256 {found}, but the backup lists {wanted}"));
                }
                None => return damaged(file, "this file of the backup is missing".to_owned()),
            }
        }
        Ok(())
    }

    /// Moves the restored files from the scratch directory into the data directory, and makes the moves durable.
    fn move_out(&self, scratch: &Path) -> Result<(), ServerError> {
        let failed = failed("cannot fill", self.to);
        if_exists(fs::remove_file(scratch.join(LOCK_NAME))).map_err(&failed)?;
        let entries = fs::read_dir(scratch).map_err(&failed)?;
        let mut names: Vec<_> =
            entries.map(|entry| entry.map(|entry| entry.file_name())).collect::<io::Result<_>>().map_err(&failed)?;
        if let Some(found) = names.iter().find(|name| self.to.join(name).exists()) {
            let found = found.to_string_lossy().into_owned();
            return Err(ServerError::NotEmpty { folder: self.to.to_owned(), found });
        }
        // Log files are moved first, because their names begin with digits. In any other order, a crash could leave a
        // directory without log files, which would open as an empty store.
        names.sort_unstable();
        names.sort_by_key(|name| LAST_NAMES.iter().position(|last| name == last));
        for name in &names {
            if LAST_NAMES.iter().any(|last| name == last) {
                File::open(self.to).and_then(|directory| directory.sync_all()).map_err(&failed)?;
            }
            fs::rename(scratch.join(name), self.to.join(name)).map_err(&failed)?;
        }
        fs::remove_dir(scratch).and_then(|()| File::open(self.to)?.sync_all()).map_err(failed)
    }
}

/// Locks a directory that is being filled, so that no server opens it.
fn lock_directory(directory: &Path) -> Result<Box<dyn Send + Sync>, ServerError> {
    let lock = RealStorage::existing(directory).and_then(|storage| storage.lock());
    let lock = lock.map_err(failed("cannot lock", directory))?;
    lock.ok_or_else(|| kvs_engine::Error::Locked { folder: directory.to_owned() }.into())
}

/// The note of a data directory, if it was restored from a backup.
fn note(directory: &Path) -> Result<Option<Note>, ServerError> {
    let path = directory.join(NOTE_NAME);
    let failed = failed("cannot read", &path);
    let Some(text) = small_file::read(&path, MAX_NOTE_BYTES).map_err(&failed)? else { return Ok(None) };
    let invalid = |cause: String| failed(io::Error::new(io::ErrorKind::InvalidData, cause));
    let note: Note = serde_json::from_slice(&text).map_err(|error| invalid(error.to_string()))?;
    if note.version != VERSION {
        return Err(invalid(format!("it has version {}, this program reads version {VERSION}", note.version)));
    }
    Ok(Some(note))
}

/// Records durably that a directory is complete. All other files in it are already durable.
fn write_note(directory: &Path, note: &Note) -> io::Result<()> {
    write_file(&directory.join(NOTE_NAME), format!("{}\n", serde_json::to_string(note)?).as_bytes())?.sync_all()?;
    File::open(directory)?.sync_all()
}

/// Removes the remains of an interrupted restore, unless that restore is still running.
fn clear(scratch: &Path) -> Result<(), ServerError> {
    let failed = failed("cannot clear", scratch);
    let lock = if_exists(small_file::open(&scratch.join(LOCK_NAME))).map_err(&failed)?;
    match lock.as_ref().map(File::try_lock) {
        Some(Err(TryLockError::WouldBlock)) => {
            return Err(kvs_engine::Error::Locked { folder: scratch.to_owned() }.into());
        }
        Some(Err(TryLockError::Error(error))) => return Err(failed(error)),
        None | Some(Ok(())) => {}
    }
    // The note is removed first: if this removal is interrupted, the remaining files must not look complete.
    if_exists(fs::remove_file(scratch.join(NOTE_NAME))).map_err(&failed)?;
    if_exists(fs::remove_dir_all(scratch)).map_err(&failed).map(drop)
}

/// The SHA-256 of a file.
fn sha256_of(path: &Path) -> io::Result<String> {
    let mut file = small_file::open(path)?;
    let (mut context, mut chunk) = (Context::new(&SHA256), vec![0; CHUNK_BYTES]);
    loop {
        match file.read(&mut chunk) {
            Ok(0) => return Ok(to_hex(context.finish().as_ref())),
            Ok(count) => context.update(&chunk[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// The path of a directory with a suffix added to its name.
pub(crate) fn with_suffix(directory: &Path, suffix: &str) -> PathBuf {
    // Rebuilding the path from its components removes a trailing slash.
    let mut name: OsString = directory.components().as_path().as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Makes the name of a directory durable, by an fsync of its parent.
pub(crate) fn sync_parent(directory: &Path) -> io::Result<()> {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}
