//! `backup`: receives a backup of a running store into a directory, from which `kvs-server restore` creates a store.
//!
//! Invariants: the backup is written into DIR.partial. That directory is renamed to DIR only when the backup is
//! complete, matches the server's checksums and is durable, and when DIR.sha256 is written. The server chooses the
//! names of the files, but a name that points outside the directory is refused. An older backup is removed only after
//! the new backup is complete.
//!
//! | killed after               | leaves                                                                      |
//! |----------------------------|-----------------------------------------------------------------------------|
//! | DIR.partial is created     | that directory, which the next run empties and fills again                  |
//! | DIR.sha256 is written      | the same, and a checksum file without a backup, which the next run replaces |
//! | DIR.partial is renamed     | the backup; `--reuse` reports it, a run without the flag fails              |
//! | an older backup is renamed | NAME.removing, which the next run with `--remove NAME` deletes              |

mod existing;
mod job;

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use existing::{CompletedBackup, is_plain};
use kvs_protocol::backup_record::{BackupReport, CHECKSUMS_SUFFIX, Checksums, to_hex};
use kvs_protocol::{Answer, BackupEnd, BackupPart, Verb};
use ring::digest::{Context, SHA256, digest};
use serde_json::json;

use crate::arguments::BackupFlags;
use crate::connection::{broken, send_all};
use crate::error::{Error, cannot_write};
use crate::files::{parent_of, sync, with_suffix, write_atomically};
use crate::output::Output;
use crate::session::Session;

/// The lock file of a backup that is in progress. The engine's own lock file has this name too, and is also empty.
const LOCK_NAME: &str = "LOCK";

/// Receives a backup.
pub(crate) async fn run(session: &mut Session, flags: BackupFlags, output: Output) -> Result<(), Error> {
    let backup = make(session, &flags).await;
    if let Some(path) = &flags.termination_log {
        let message = backup.as_ref().map_or_else(Error::as_json, |backup| json!(backup));
        fs::write(path, format!("{message}\n")).map_err(|error| cannot_write(path, &error))?;
    }
    let backup = backup?;
    let BackupReport { folder: name, files, bytes, .. } = &backup.report;
    let text = format!(
        "backed up into {name}: {files} files of {bytes} bytes; `kvs-server restore --from {name} --data-dir DIR` makes a store of it"
    );
    output.report(&text, &json!(backup))
}

async fn make(session: &mut Session, flags: &BackupFlags) -> Result<CompletedBackup, Error> {
    let BackupFlags { directory, remove, .. } = flags;
    if flags.parents {
        make_parents(directory)?;
    }
    let mut backup = if flags.reuse && directory.exists() {
        CompletedBackup::existing(directory)?
    } else if job::is_set(job::REPORT_EXISTING)
        && let Some(existing) = job::earlier_backup(directory)
    {
        let mut backup = CompletedBackup::existing(&existing)?;
        backup.kept = remove.iter().filter(|name| parent_of(directory).join(name).exists()).cloned().collect();
        return Ok(backup);
    } else if job::is_set(job::EXISTING_ONLY) {
        let place = parent_of(directory).display();
        return Err(Error::Data(format!(
            "{place} holds no backup of this name; a new backup is impossible, because the store is missing or \
             is waiting to be restored from this backup"
        )));
    } else {
        let mut incoming = PartialBackup::begin(directory)?;
        let report = receive(session, &mut incoming).await.and_then(|end| incoming.finish(&end));
        // An incomplete backup is useless.
        CompletedBackup::new(report.inspect_err(|_| drop(fs::remove_dir_all(&incoming.partial)))?, directory)
    };
    for name in remove {
        if job::is_set(job::SAME_STORE) && existing::is_of_another_store(directory, name, backup.store_id.as_deref()) {
            backup.kept.push(name.clone());
        } else {
            existing::remove(directory, name)?;
        }
    }
    Ok(backup)
}

async fn receive(session: &mut Session, incoming: &mut PartialBackup) -> Result<BackupEnd, Error> {
    // The ping waits until a starting store is ready. If the server closes the connection, the ping's error also
    // suggests a likely cause, such as missing TLS.
    session.call(Verb::Ping).await?;
    let (mut connection, limit) = (session.take_connection().await?, session.timeout);
    let place = connection.place.clone();
    let advice = "make the backup again";
    let failed = |error| broken(place.clone(), &error, advice);
    send_all(&mut connection.sender, &[Verb::Backup.into()]).await.map_err(|error| failed(error.into()))?;
    loop {
        let part = tokio::time::timeout(limit, connection.receiver.receive()).await;
        let part = part.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })?.map_err(failed)?;
        match part.body {
            Ok(Answer::Part(BackupPart::File(name))) => incoming.file(&name)?,
            Ok(Answer::Part(BackupPart::Data(bytes))) => incoming.data(&bytes)?,
            Ok(Answer::Part(BackupPart::End(end))) => return Ok(end),
            Ok(_) => return Err(session.unexpected("backup")),
            Err(error) => return Err(Error::Refused { place, error }),
        }
    }
}

/// A backup in progress.
struct PartialBackup {
    directory: PathBuf,
    partial: PathBuf,
    /// The lock that excludes other processes from this directory. The lock file is deleted before the backup is
    /// complete.
    _lock: File,
    file: Option<ReceivedFile>,
    checksums: BTreeMap<String, String>,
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
    fn begin(directory: &Path) -> Result<Self, Error> {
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
        Ok(Self { directory, partial, _lock, file: None, checksums: BTreeMap::new(), bytes: 0, crc32c: 0 })
    }

    fn file(&mut self, name: &str) -> Result<(), Error> {
        self.end_file()?;
        if !is_plain(name) || name == LOCK_NAME {
            return Err(Error::Data(format!("the server sent the invalid file name '{name}'; no backup was made")));
        }
        let path = self.partial.join(name);
        let file = BufWriter::new(File::create_new(&path).map_err(|error| cannot_write(&path, &error))?);
        self.file = Some(ReceivedFile { name: name.to_owned(), path, file, checksum: Context::new(&SHA256) });
        Ok(())
    }

    fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(ReceivedFile { path, file, checksum, .. }) = &mut self.file else {
            return Err(Error::Data("the server sent data without a file name; no backup was made".into()));
        };
        file.write_all(bytes).map_err(|error| cannot_write(path, &error))?;
        checksum.update(bytes);
        self.bytes += u64::try_from(bytes.len()).expect("a length fits 64 bits");
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), Error> {
        let Some(ReceivedFile { name, path, file, checksum }) = self.file.take() else { return Ok(()) };
        let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
        written.map_err(|error| cannot_write(&path, &error))?;
        self.checksums.insert(name, to_hex(checksum.finish().as_ref()));
        Ok(())
    }

    /// Compares the received files with the totals that the server sent, writes the checksum file and renames the
    /// directory.
    fn finish(&mut self, end: &BackupEnd) -> Result<BackupReport, Error> {
        self.end_file()?;
        let files = u64::try_from(self.checksums.len()).expect("a count fits 64 bits");
        if (files, self.bytes, self.crc32c) != (end.files, end.bytes, end.crc32c) {
            return Err(Error::Data(format!(
                "the backup arrived damaged: {files} files of {} bytes with checksum {:08x}, want {} of {} with \
                 {:08x}; make the backup again",
                self.bytes, self.crc32c, end.files, end.bytes, end.crc32c
            )));
        }
        let name = self.directory.file_name().unwrap_or_default().to_string_lossy();
        let checksums = Checksums(std::mem::take(&mut self.checksums)).to_text(&name);
        let sha256 = to_hex(digest(&SHA256, checksums.as_bytes()).as_ref());
        let checksum_file = with_suffix(&self.directory, CHECKSUMS_SUFFIX);
        write_atomically(&checksum_file, checksums.as_bytes()).map_err(|error| cannot_write(&checksum_file, &error))?;
        let named = fs::remove_file(self.partial.join(LOCK_NAME))
            .and_then(|()| sync(&self.partial))
            // Fsync the parent directory before the rename, so that a crash can't leave a backup without its checksum
            // file.
            .and_then(|()| sync(parent_of(&self.directory)))
            .and_then(|()| fs::rename(&self.partial, &self.directory))
            .and_then(|()| sync(parent_of(&self.directory)));
        named.map_err(|error| cannot_write(&self.directory, &error))?;
        let (bytes, last_sequence) = (self.bytes, end.last_sequence);
        Ok(BackupReport { folder: self.directory.display().to_string(), files, bytes, last_sequence, sha256 })
    }
}

/// Locks the directory of a backup in progress, and deletes the files of an interrupted backup.
fn lock_and_clear(partial: &Path) -> Result<File, Error> {
    let failed = |error| cannot_write(partial, &error);
    let path = partial.join(LOCK_NAME);
    let lock = OpenOptions::new().create(true).truncate(false).write(true).open(&path).map_err(failed)?;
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

/// Creates the missing parent directories, and makes each durable before the next one.
fn make_parents(directory: &Path) -> Result<(), Error> {
    let missing: Vec<&Path> = parent_of(directory).ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
        let backup = fs::create_dir(path).and_then(|()| sync(parent_of(path)));
        backup.map_err(|error| cannot_write(path, &error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let _ = fs::remove_dir_all(&incoming.partial);
        }
        assert_eq!(fs::read(directory.join("1.log")).unwrap(), b"ab");
        assert!(!directory.join(LOCK_NAME).exists(), "the lock file is not part of the backup");
        assert!(PartialBackup::begin(&directory).is_err(), "nothing is overwritten");
    }

    #[test]
    fn file_names_from_the_server_cannot_escape_the_directory() {
        let here = tempfile::tempdir().unwrap();
        let mut incoming = PartialBackup::begin(&here.path().join("a/..").join("backup")).err();
        assert!(incoming.take().is_some(), "missing parent directories are not created");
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
        let mut cut_off = PartialBackup::begin(&directory).unwrap();
        cut_off.file("MANIFEST").unwrap();
        let error = PartialBackup::begin(&directory).err().unwrap().to_string();
        assert!(error.contains("another backup") && error.contains("monday.partial"), "{error}");
        drop(cut_off);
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
