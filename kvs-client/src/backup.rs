//! `backup`: receives a backup of a running store into a directory, from which `kvs-server restore` creates a store.
//!
//! Invariants: a directory gets the requested name only when its backup is complete, matches the server's checksums and
//! is durable, with its own checksum file beside it. Until then it is called FOLDER.partial. The server chooses the
//! names of the files, but no name can lead out of the directory. An older backup is removed only after the new one is
//! complete.
//!
//! | killed after ..              | leaves ..                                                                   |
//! |------------------------------|-----------------------------------------------------------------------------|
//! | FOLDER.partial is created    | that directory, which the next run empties and fills again                  |
//! | FOLDER.sha256 is written     | the same, and a checksum file without a backup, which the next run replaces |
//! | FOLDER.partial is renamed    | the backup; `--reuse` reports it, a run without the flag fails              |
//! | an older backup is renamed   | NAME.removing, which the next run with `--remove NAME` deletes              |

mod job;
mod kept;

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use job::JobOptions;
use kept::{Made, is_plain};
use kvs_protocol::backup_record::{BackupReport, CHECKSUMS_SUFFIX, Checksums, to_hex};
use kvs_protocol::{Answer, BackupEnd, BackupPart, Request, Verb};
use ring::digest::{Context, SHA256, digest};
use serde_json::json;

use crate::arguments::BackupFlags;
use crate::connection::broken;
use crate::error::{Error, cannot_write};
use crate::files::{parent_of, sync, with_suffix, write_whole};
use crate::output::Output;
use crate::session::Session;

/// The lock file of a backup that is in progress. The engine's own lock file has this name too, and is also empty.
const LOCK_NAME: &str = "LOCK";

/// Receives a backup.
pub(crate) async fn run(session: &mut Session, flags: BackupFlags, output: Output) -> Result<(), Error> {
    let made = make(session, &flags).await;
    if let Some(path) = &flags.termination_log {
        let said = made.as_ref().map_or_else(Error::as_json, |made| json!(made));
        fs::write(path, format!("{said}\n")).map_err(|error| cannot_write(path, &error))?;
    }
    let made = made?;
    let BackupReport { folder: name, files, bytes, .. } = &made.report;
    let text = format!(
        "backed up into {name}: {files} files of {bytes} bytes; `kvs-server restore --from {name} --data-dir DIR` makes a store of it"
    );
    output.report(&text, &json!(made))
}

async fn make(session: &mut Session, flags: &BackupFlags) -> Result<Made, Error> {
    let BackupFlags { folder, remove, .. } = flags;
    let options = JobOptions::read(|name| std::env::var(name).ok());
    if flags.parents {
        make_parents(folder)?;
    }
    let mut made = if flags.reuse && folder.exists() {
        Made::existing(folder)?
    } else if let Some(existing) = options.existing(folder) {
        let mut made = Made::existing(&existing)?;
        made.kept = remove.iter().filter(|name| parent_of(folder).join(name).exists()).cloned().collect();
        return Ok(made);
    } else if options.existing_only {
        let place = parent_of(folder).display();
        return Err(Error::Data(format!(
            "{place} holds no backup of this name, and none can be made, because the store is missing or waits for \
             this backup"
        )));
    } else {
        let mut receiving = Receiving::begin(folder)?;
        let report = receive(session, &mut receiving).await.and_then(|end| receiving.finish(&end));
        // An incomplete backup is useless.
        Made::new(report.inspect_err(|_| drop(fs::remove_dir_all(&receiving.partial)))?, folder)
    };
    for name in remove {
        if options.same_store && kept::is_of_another_store(folder, name, made.store_id.as_deref()) {
            made.kept.push(name.clone());
        } else {
            kept::remove(folder, name)?;
        }
    }
    Ok(made)
}

async fn receive(session: &mut Session, receiving: &mut Receiving) -> Result<BackupEnd, Error> {
    // The ping waits for a store that is starting. If the server closes the connection, the ping's error says what the
    // server may require, such as TLS.
    session.call(Verb::Ping).await?;
    let retry = session.retry();
    let limit = retry.limit;
    let mut connection = session.take_connection(&retry).await?;
    let place = connection.place.clone();
    let advice = "make the backup again";
    let failed = |error| broken(place.clone(), &error, advice);
    connection.sender.send(&Request::from(Verb::Backup)).await.map_err(|error| failed(error.into()))?;
    connection.sender.flush().await.map_err(|error| failed(error.into()))?;
    loop {
        let part = tokio::time::timeout(limit, connection.receiver.receive()).await;
        let part = part.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })?.map_err(failed)?;
        match part.body {
            Ok(Answer::Part(BackupPart::File(name))) => receiving.file(&name)?,
            Ok(Answer::Part(BackupPart::Data(bytes))) => receiving.data(&bytes)?,
            Ok(Answer::Part(BackupPart::End(end))) => return Ok(end),
            Ok(_) => return Err(session.unexpected("backup")),
            Err(error) => return Err(Error::Refused { place, error }),
        }
    }
}

/// A backup in progress.
struct Receiving {
    folder: PathBuf,
    partial: PathBuf,
    /// The lock that keeps other processes from making the same backup. The lock file is deleted before the backup is
    /// complete.
    _lock: File,
    file: Option<ReceivedFile>,
    sums: BTreeMap<String, String>,
    bytes: u64,
    crc32c: u32,
}

/// The file that is being received.
struct ReceivedFile {
    name: String,
    path: PathBuf,
    file: BufWriter<File>,
    sum: Context,
}

impl Receiving {
    fn begin(folder: &Path) -> Result<Self, Error> {
        if folder.exists() {
            let name = folder.display();
            return Err(Error::Data(format!("{name} exists; name a new directory for the backup")));
        }
        let partial = with_suffix(folder, ".partial");
        match fs::create_dir(&partial) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(cannot_write(&partial, &error)),
            _ => {}
        }
        let (folder, _lock) = (folder.to_owned(), hold(&partial)?);
        Ok(Self { folder, partial, _lock, file: None, sums: BTreeMap::new(), bytes: 0, crc32c: 0 })
    }

    fn file(&mut self, name: &str) -> Result<(), Error> {
        self.end_file()?;
        if !is_plain(name) || name == LOCK_NAME {
            return Err(Error::Data(format!("the server sent the invalid file name '{name}'; no backup was made")));
        }
        let path = self.partial.join(name);
        let file = BufWriter::new(File::create_new(&path).map_err(|error| cannot_write(&path, &error))?);
        self.file = Some(ReceivedFile { name: name.to_owned(), path, file, sum: Context::new(&SHA256) });
        Ok(())
    }

    fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some(ReceivedFile { path, file, sum, .. }) = &mut self.file else {
            return Err(Error::Data("the server sent data without a file name; no backup was made".into()));
        };
        file.write_all(bytes).map_err(|error| cannot_write(path, &error))?;
        sum.update(bytes);
        self.bytes += u64::try_from(bytes.len()).expect("a length fits 64 bits");
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), Error> {
        let Some(ReceivedFile { name, path, file, sum }) = self.file.take() else { return Ok(()) };
        let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
        written.map_err(|error| cannot_write(&path, &error))?;
        self.sums.insert(name, to_hex(sum.finish().as_ref()));
        Ok(())
    }

    /// Checks the totals that the server sent, writes the checksum file and renames the directory.
    fn finish(&mut self, end: &BackupEnd) -> Result<BackupReport, Error> {
        self.end_file()?;
        let files = u64::try_from(self.sums.len()).expect("a count fits 64 bits");
        if (files, self.bytes, self.crc32c) != (end.files, end.bytes, end.crc32c) {
            return Err(Error::Data(format!(
                "the backup arrived damaged: {files} files of {} bytes with checksum {:08x}, want {} of {} with \
                 {:08x}; make the backup again",
                self.bytes, self.crc32c, end.files, end.bytes, end.crc32c
            )));
        }
        let name = self.folder.file_name().unwrap_or_default().to_string_lossy();
        let sums = Checksums(std::mem::take(&mut self.sums)).to_text(&name);
        let sha256 = to_hex(digest(&SHA256, sums.as_bytes()).as_ref());
        let checksums = with_suffix(&self.folder, CHECKSUMS_SUFFIX);
        write_whole(&checksums, sums.as_bytes()).map_err(|error| cannot_write(&checksums, &error))?;
        let named = fs::remove_file(self.partial.join(LOCK_NAME))
            .and_then(|()| sync(&self.partial))
            // Make the name of the checksum file durable before that of the backup.
            .and_then(|()| sync(parent_of(&self.folder)))
            .and_then(|()| fs::rename(&self.partial, &self.folder))
            .and_then(|()| sync(parent_of(&self.folder)));
        named.map_err(|error| cannot_write(&self.folder, &error))?;
        let (bytes, last_sequence) = (self.bytes, end.last_sequence);
        Ok(BackupReport { folder: self.folder.display().to_string(), files, bytes, last_sequence, sha256 })
    }
}

/// Locks the directory of a backup in progress, and deletes what an interrupted backup left in it.
fn hold(partial: &Path) -> Result<File, Error> {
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
fn make_parents(folder: &Path) -> Result<(), Error> {
    let missing: Vec<&Path> = parent_of(folder).ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev().filter(|path| !path.as_os_str().is_empty()) {
        let made = fs::create_dir(path).and_then(|()| sync(parent_of(path)));
        made.map_err(|error| cannot_write(path, &error))?;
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
    fn a_backup_has_its_name_when_its_sums_are_right() {
        let here = tempfile::tempdir().unwrap();
        let folder = here.path().join("monday");
        for (sums, is_right) in [(end(2, b"abd"), false), (end(1, b"abc"), false), (end(2, b"abc"), true)] {
            let mut receiving = Receiving::begin(&folder).unwrap();
            receiving.file("1.log").unwrap();
            receiving.data(b"ab").unwrap();
            receiving.file("MANIFEST").unwrap();
            receiving.data(b"c").unwrap();
            assert_eq!(receiving.finish(&sums).is_ok(), is_right);
            assert_eq!(folder.exists(), is_right);
            let _ = fs::remove_dir_all(&receiving.partial);
        }
        assert_eq!(fs::read(folder.join("1.log")).unwrap(), b"ab");
        assert!(!folder.join(LOCK_NAME).exists(), "the lock file is not part of the backup");
        assert!(Receiving::begin(&folder).is_err(), "nothing is overwritten");
    }

    #[test]
    fn a_server_can_not_write_elsewhere() {
        let here = tempfile::tempdir().unwrap();
        let mut receiving = Receiving::begin(&here.path().join("a/..").join("backup")).err();
        assert!(receiving.take().is_some(), "missing parent directories are not created");
        let mut receiving = Receiving::begin(&here.path().join("backup")).unwrap();
        assert!(receiving.data(b"a").is_err());
        for name in ["", ".", "..", "../a", "/etc/passwd", "a/b", "a\0b"] {
            assert!(receiving.file(name).is_err(), "{name:?}");
        }
        receiving.file("a").unwrap();
        assert!(receiving.file("a").is_err(), "an earlier file is not overwritten");
    }

    fn receive(folder: &Path) -> Result<BackupReport, Error> {
        let mut receiving = Receiving::begin(folder)?;
        receiving.file("MANIFEST")?;
        receiving.data(b"abc")?;
        receiving.finish(&end(1, b"abc"))
    }

    #[test]
    fn what_a_killed_run_left_is_cleared_and_one_under_way_is_not() {
        let here = tempfile::tempdir().unwrap();
        let folder = here.path().join("monday");
        let mut cut_off = Receiving::begin(&folder).unwrap();
        cut_off.file("MANIFEST").unwrap();
        let error = Receiving::begin(&folder).err().unwrap().to_string();
        assert!(error.contains("is in progress"), "{error}");
        drop(cut_off);
        assert!(here.path().join("monday.partial/MANIFEST").exists());
        receive(&folder).unwrap();
        assert!(!here.path().join("monday.partial").exists());
    }

    #[test]
    fn a_backup_is_known_again_and_a_damaged_one_is_not() {
        let here = tempfile::tempdir().unwrap();
        let folder = here.path().join("monday");
        let made = receive(&folder).unwrap();
        assert_eq!(kept::report(&folder).unwrap(), BackupReport { last_sequence: 0, ..made.clone() });
        let sums = fs::read(here.path().join("monday.sha256")).unwrap();
        assert_eq!(to_hex(digest(&SHA256, &sums).as_ref()), made.sha256);
        fs::write(folder.join("MANIFEST"), "abd").unwrap();
        assert!(kept::report(&folder).unwrap_err().to_string().contains("MANIFEST"));
    }

    #[test]
    fn an_older_backup_goes_and_nothing_else() {
        let here = tempfile::tempdir().unwrap();
        let (old, new) = (here.path().join("monday"), here.path().join("tuesday"));
        receive(&old).unwrap();
        receive(&new).unwrap();
        let other = here.path().join("photos");
        fs::create_dir(&other).unwrap();
        fs::write(other.join("cat"), "").unwrap();
        for name in ["tuesday", "..", "", "../photos", "photos"] {
            assert!(kept::remove(&new, name).is_err(), "{name}");
        }
        assert!(other.join("cat").exists());
        kept::remove(&new, "monday").unwrap();
        kept::remove(&new, "monday").unwrap();
        let mut left: Vec<_> = fs::read_dir(here.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["photos", "tuesday", "tuesday.sha256"]);
    }
}
