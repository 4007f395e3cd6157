//! `PartialBackup`: writes the files of a backup into DIR.partial, and renames that directory to DIR. If an
//! interrupted backup left files in DIR.partial, they are deleted first.
//!
//! Invariants:
//! * The directory is renamed only after the backup is complete, matches the server's checksum and is durable.
//! * DIR.sha256 is written before the rename.
//! * The server chooses the file names, but the client refuses a name that points outside the directory.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use kvs_protocol::BackupEnd;
use kvs_protocol::backup_record::{BackupReport, CHECKSUMS_SUFFIX, Checksums, to_hex};
use ring::digest::{Context, SHA256, digest};

use crate::error::{Error, cannot_write};
use crate::files::{fsync, is_plain_name, parent_of, private, with_suffix, write_atomically};

/// The name of the empty lock file in DIR.partial. The engine uses the same name for its own lock file.
const LOCK_NAME: &str = "LOCK";

/// A backup in progress.
pub(super) struct PartialBackup {
    directory: PathBuf,
    partial: PathBuf,
    /// The lock that excludes other processes from this directory. The lock file is deleted before the backup is
    /// complete.
    _lock: File,
    file: Option<ReceivedFile>,
    checksums: Checksums,
    bytes: u64,
    crc32c: u32,
}

/// The file that is being received.
struct ReceivedFile {
    name: String,
    path: PathBuf,
    file: BufWriter<File>,
    checksum: Context,
}

impl PartialBackup {
    /// Creates DIR.partial, or empties it if an interrupted backup left it behind. Fails if DIR exists.
    pub(super) fn begin(directory: &Path) -> Result<Self, Error> {
        if directory.exists() {
            let name = directory.display();
            return Err(Error::Data(format!("{name} exists; name a new directory for the backup")));
        }
        let partial = with_suffix(directory, ".partial");
        match fs::create_dir(&partial) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(cannot_write(&partial, &error)),
            _ => {}
        }
        let (directory, _lock) = (directory.to_owned(), lock_and_clear(&partial)?);
        Ok(Self { directory, partial, _lock, file: None, checksums: Checksums::default(), bytes: 0, crc32c: 0 })
    }

    /// Begins the next file.
    pub(super) fn file(&mut self, name: &str) -> Result<(), Error> {
        self.end_file()?;
        if !is_plain_name(name) || name == LOCK_NAME {
            return Err(Error::Data(format!("the server sent the invalid file name '{name}'; no backup was made")));
        }
        let path = self.partial.join(name);
        let file = BufWriter::new(private().create_new(true).open(&path).map_err(|error| cannot_write(&path, &error))?);
        self.file = Some(ReceivedFile { name: name.to_owned(), path, file, checksum: Context::new(&SHA256) });
        Ok(())
    }

    /// Appends to the current file.
    pub(super) fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(ReceivedFile { path, file, checksum, .. }) = &mut self.file else {
            return Err(Error::Data("the server sent data without a file name; no backup was made".into()));
        };
        file.write_all(bytes).map_err(|error| cannot_write(path, &error))?;
        checksum.update(bytes);
        self.bytes += bytes.len() as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        Ok(())
    }

    /// Deletes the files that were received, because an incomplete backup is useless.
    pub(super) fn discard(&self) {
        let _ = fs::remove_dir_all(&self.partial);
    }

    fn end_file(&mut self) -> Result<(), Error> {
        let Some(ReceivedFile { name, path, file, checksum }) = self.file.take() else { return Ok(()) };
        let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
        written.map_err(|error| cannot_write(&path, &error))?;
        self.checksums.0.insert(name, to_hex(checksum.finish().as_ref()));
        Ok(())
    }

    /// Compares the received files with the totals that the server sent, writes the checksum file and renames the
    /// directory.
    pub(super) fn finish(&mut self, end: &BackupEnd) -> Result<BackupReport, Error> {
        self.end_file()?;
        let files = self.checksums.0.len() as u64;
        if (files, self.bytes, self.crc32c) != (end.files, end.bytes, end.crc32c) {
            return Err(Error::Data(format!(
                "the backup arrived damaged: {files} files of {} bytes with checksum {:08x}, expected {} of {} with \
                 {:08x}; make the backup again",
                self.bytes, self.crc32c, end.files, end.bytes, end.crc32c
            )));
        }
        let name = self.directory.file_name().unwrap_or_default().to_string_lossy();
        let checksums = self.checksums.to_text(&name);
        let sha256 = to_hex(digest(&SHA256, checksums.as_bytes()).as_ref());
        let checksum_file = with_suffix(&self.directory, CHECKSUMS_SUFFIX);
        write_atomically(&checksum_file, checksums.as_bytes()).map_err(|error| cannot_write(&checksum_file, &error))?;
        let named = fs::remove_file(self.partial.join(LOCK_NAME))
            .and_then(|()| fsync(&self.partial))
            // Fsync the parent directory before the rename, so that a crash can't leave a backup without its checksum
            // file.
            .and_then(|()| fsync(parent_of(&self.directory)))
            .and_then(|()| fs::rename(&self.partial, &self.directory))
            .and_then(|()| fsync(parent_of(&self.directory)));
        named.map_err(|error| cannot_write(&self.directory, &error))?;
        let (bytes, last_sequence) = (self.bytes, end.last_sequence);
        Ok(BackupReport { folder: self.directory.display().to_string(), files, bytes, last_sequence, sha256 })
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
        if path.file_name() != Some(LOCK_NAME.as_ref()) {
            fs::remove_file(&path).map_err(|error| cannot_write(&path, &error))?;
        }
    }
    Ok(lock)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::existing;

    fn end(files: u64, bytes: &[u8]) -> BackupEnd {
        let length = u64::try_from(bytes.len()).unwrap();
        BackupEnd { files, bytes: length, crc32c: crc32c::crc32c(bytes), last_sequence: 1 }
    }

    #[test]
    fn a_backup_gets_its_final_name_only_if_checksums_match() {
        let here = tempfile::tempdir().unwrap();
        let directory = here.path().join("monday");
        for (checksums, is_right) in [(end(2, b"abd"), false), (end(1, b"abc"), false), (end(2, b"abc"), true)] {
            let mut incoming = PartialBackup::begin(&directory).unwrap();
            incoming.file("1.log").unwrap();
            incoming.data(b"ab").unwrap();
            incoming.file("MANIFEST").unwrap();
            incoming.data(b"c").unwrap();
            assert_eq!(incoming.finish(&checksums).is_ok(), is_right);
            assert_eq!(directory.exists(), is_right);
            incoming.discard();
        }
        assert_eq!(fs::read(directory.join("1.log")).unwrap(), b"ab");
        assert!(!directory.join(LOCK_NAME).exists(), "the lock file is not part of the backup");
        assert!(PartialBackup::begin(&directory).is_err(), "nothing is overwritten");
    }

    #[test]
    fn file_names_from_the_server_cannot_escape_the_directory() {
        let here = tempfile::tempdir().unwrap();
        let without_parent = PartialBackup::begin(&here.path().join("a/..").join("backup"));
        assert!(without_parent.is_err(), "missing parent directories are not created");
        let mut incoming = PartialBackup::begin(&here.path().join("backup")).unwrap();
        assert!(incoming.data(b"a").is_err());
        for name in ["", ".", "..", "../a", "/etc/passwd", "a/b", "a\0b"] {
            assert!(incoming.file(name).is_err(), "{name:?}");
        }
        incoming.file("a").unwrap();
        assert!(incoming.file("a").is_err(), "an earlier file is not overwritten");
    }

    fn receive(directory: &Path) -> Result<BackupReport, Error> {
        let mut incoming = PartialBackup::begin(directory)?;
        incoming.file("MANIFEST")?;
        incoming.data(b"abc")?;
        incoming.finish(&end(1, b"abc"))
    }

    #[test]
    fn a_partial_backup_is_cleared_unless_it_is_locked() {
        let here = tempfile::tempdir().unwrap();
        let directory = here.path().join("monday");
        let mut interrupted = PartialBackup::begin(&directory).unwrap();
        interrupted.file("MANIFEST").unwrap();
        let error = PartialBackup::begin(&directory).err().unwrap().to_string();
        assert!(error.contains("another backup") && error.contains("monday.partial"), "{error}");
        drop(interrupted);
        assert!(here.path().join("monday.partial/MANIFEST").exists());
        receive(&directory).unwrap();
        assert!(!here.path().join("monday.partial").exists());
    }

    #[test]
    fn verification_accepts_an_intact_backup_and_rejects_a_damaged_one() {
        let here = tempfile::tempdir().unwrap();
        let directory = here.path().join("monday");
        let backup = receive(&directory).unwrap();
        assert_eq!(existing::report(&directory).unwrap(), BackupReport { last_sequence: 0, ..backup.clone() });
        let checksums = fs::read(here.path().join("monday.sha256")).unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(86_461_900);
        File::open(here.path().join("monday.sha256")).unwrap().set_modified(time).unwrap();
        let found = serde_json::json!(existing::CompletedBackup::existing(&directory).unwrap());
        assert_eq!(found["made_at"], "1970-01-02T00:01:01Z");
        assert_eq!(to_hex(digest(&SHA256, &checksums).as_ref()), backup.sha256);
        fs::write(directory.join("MANIFEST"), "abd").unwrap();
        assert!(existing::report(&directory).unwrap_err().to_string().contains("MANIFEST"));
    }

    #[test]
    fn remove_deletes_only_an_older_backup() {
        let here = tempfile::tempdir().unwrap();
        let (old, new) = (here.path().join("monday"), here.path().join("tuesday"));
        receive(&old).unwrap();
        receive(&new).unwrap();
        let other = here.path().join("photos");
        fs::create_dir(&other).unwrap();
        fs::write(other.join("cat"), "").unwrap();
        for name in ["tuesday", "..", "", "../photos", "photos"] {
            assert!(existing::remove(&new, name).is_err(), "{name}");
        }
        assert!(other.join("cat").exists());
        existing::remove(&new, "monday").unwrap();
        existing::remove(&new, "monday").unwrap();
        let mut left: Vec<_> = fs::read_dir(here.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["photos", "tuesday", "tuesday.sha256"]);
    }
}
