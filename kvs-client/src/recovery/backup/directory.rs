//! Writes and deletes backups in the file system. The files of a backup are written into DIR.partial, which is renamed
//! to DIR when it is durable and DIR.sha256 is written.
//!
//! | killed after               | leaves                                                                      |
//! |----------------------------|-----------------------------------------------------------------------------|
//! | DIR.partial is created     | that directory, which the next run empties and fills again                  |
//! | DIR.sha256 is written      | DIR.partial and DIR.sha256; the next run replaces both                      |
//! | DIR.partial is renamed     | the backup; `--reuse` reports it, a run without the flag fails              |
//! | an older backup is renamed | NAME.removing, which the next run with `--remove NAME` deletes              |

use std::fs::{self, File, TryLockError};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use kvs_objects::shards::shard_of;
use kvs_protocol::backup_record::CHECKSUMS_SUFFIX;

use super::sink::Sink;
use crate::error::{Error, cannot_write};
use crate::transfer::files::{self, fsync, ignore_missing, parent_of, private, with_suffix, write_atomically};

/// The name of the empty lock file in DIR.partial. The engine uses the same name for its own lock file.
pub(super) const LOCK_NAME: &str = "LOCK";
/// The suffix of a backup that is being removed.
const REMOVING_SUFFIX: &str = ".removing";

/// A backup in progress in a directory.
pub(super) struct PartialDirectory {
    directory: PathBuf,
    partial: PathBuf,
    /// The lock that excludes other processes from this directory. The lock file is deleted before the backup is
    /// complete.
    _lock: File,
    /// The file that is being received.
    file: Option<(PathBuf, BufWriter<File>)>,
    /// The directories of the parts so far.
    parts: Vec<PathBuf>,
}

impl PartialDirectory {
    /// Creates DIR.partial, or empties it if an interrupted backup left it behind.
    pub(super) fn begin(directory: &Path) -> Result<Self, Error> {
        let partial = with_suffix(directory, ".partial");
        match fs::create_dir(&partial) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(cannot_write(&partial, &error)),
            _ => {}
        }
        Ok(Self {
            directory: directory.to_owned(),
            _lock: lock_and_clear(&partial)?,
            partial,
            file: None,
            parts: Vec::new(),
        })
    }

    fn end_file(&mut self) -> Result<(), Error> {
        let Some((path, file)) = self.file.take() else { return Ok(()) };
        let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
        written.map_err(|error| cannot_write(&path, &error))
    }
}

impl Sink for PartialDirectory {
    fn file(&mut self, name: &str) -> Result<(), Error> {
        self.end_file()?;
        let path = self.partial.join(name);
        if let Some(part) = path.parent().filter(|parent| name.contains('/') && !parent.exists()) {
            fs::create_dir(part).map_err(|error| cannot_write(part, &error))?;
            self.parts.push(part.to_owned());
        }
        let file = private().create_new(true).open(&path).map_err(|error| cannot_write(&path, &error))?;
        self.file = Some((path, BufWriter::new(file)));
        Ok(())
    }

    fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let (path, file) = self.file.as_mut().expect("`PartialBackup` refuses data without a file");
        file.write_all(bytes).map_err(|error| cannot_write(path, &error))
    }

    fn commit(&mut self, checksums: &str) -> Result<(), Error> {
        self.end_file()?;
        let checksum_file = with_suffix(&self.directory, CHECKSUMS_SUFFIX);
        write_atomically(&checksum_file, checksums.as_bytes()).map_err(|error| cannot_write(&checksum_file, &error))?;
        let named = fs::remove_file(self.partial.join(LOCK_NAME))
            .and_then(|()| self.parts.iter().try_for_each(|part| fsync(part)))
            .and_then(|()| fsync(&self.partial))
            // Fsync the parent directory before the rename, so that a crash can't leave a backup without its checksum
            // file.
            .and_then(|()| fsync(parent_of(&self.directory)))
            .and_then(|()| fs::rename(&self.partial, &self.directory))
            .and_then(|()| fsync(parent_of(&self.directory)));
        named.map_err(|error| cannot_write(&self.directory, &error))
    }

    fn discard(&mut self) {
        let _ = fs::remove_dir_all(&self.partial);
    }
}

/// Locks the directory of a backup in progress, and deletes the files of an interrupted backup.
fn lock_and_clear(partial: &Path) -> Result<File, Error> {
    let failed = |error| cannot_write(partial, &error);
    let path = partial.join(LOCK_NAME);
    let lock = private().open(&path).map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let name = partial.display();
            return Err(Error::Data(format!("another backup into {name} is in progress; wait until it ends")));
        }
        Err(TryLockError::Error(error)) => return Err(failed(error)),
    }
    for entry in fs::read_dir(partial).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let removed = match path.file_name().and_then(|name| name.to_str()) {
            Some(LOCK_NAME) => Ok(()),
            Some(name) if shard_of(name).is_some() => fs::remove_dir_all(&path),
            _ => fs::remove_file(&path),
        };
        removed.map_err(|error| cannot_write(&path, &error))?;
    }
    Ok(lock)
}

/// Deletes a backup and its checksum file. The backup is first renamed to NAME.removing, so that a crash can't leave an
/// incomplete backup under its name.
pub(super) fn remove(old: &Path) -> Result<(), Error> {
    let (checksums, removing) = (with_suffix(old, CHECKSUMS_SUFFIX), with_suffix(old, REMOVING_SUFFIX));
    if old.exists() {
        fs::rename(old, &removing).and_then(|()| fsync(parent_of(old))).map_err(|error| cannot_write(old, &error))?;
    }
    files::remove(&checksums).map_err(|error| cannot_write(&checksums, &error))?;
    ignore_missing(fs::remove_dir_all(&removing)).map_err(|error| cannot_write(&removing, &error))?;
    fsync(parent_of(old)).map_err(|error| cannot_write(old, &error))
}

/// Creates the missing parent directories, and makes each directory durable before creating the next.
pub(super) fn make_parents(directory: &Path) -> Result<(), Error> {
    let missing: Vec<&Path> = parent_of(directory).ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
        // Another thread or process may create the directory at the same time.
        fs::create_dir_all(path).and_then(|()| fsync(parent_of(path))).map_err(|error| cannot_write(path, &error))?;
    }
    Ok(())
}
