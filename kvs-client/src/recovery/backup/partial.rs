//! `PartialBackup`: checks the files of a backup as they arrive, computes their checksums, and passes them to a
//! directory or a bucket.
//!
//! Invariants:
//! * A backup is completed only if it matches the server's totals and checksum.
//! * The server chooses the file names, but the client refuses a name that points outside the directory.

use kvs_objects::Location;
use kvs_objects::shards::{LIST_NAME, PartList, part_name};
use kvs_protocol::BackupEnd;
use kvs_protocol::backup_record::{BackupReport, Checksums};
use ring::digest::{Context, SHA256, digest};

use super::bucket::PartialObjects;
use super::directory::{LOCK_NAME, PartialDirectory};
use super::existing::exists;
use super::sink::Sink;
use crate::error::Error;
use crate::transfer::files::is_plain_name;

/// Sees the files of a backup as they arrive.
pub(in crate::recovery) trait FileObserver {
    /// Takes the next bytes of a file.
    fn data(&mut self, bytes: &[u8]);

    /// The file is complete.
    fn end_file(&mut self, name: &str, sha256: &str);

    /// All files have arrived intact.
    fn end_backup(&mut self);
}

/// A backup in progress.
pub(super) struct PartialBackup {
    location: Location,
    sink: Box<dyn Sink>,
    pub(super) observer: Option<Box<dyn FileObserver>>,
    /// The name and the checksum of the file that is being received.
    file: Option<(String, Context)>,
    checksums: Checksums,
    /// The size of all files.
    bytes: u64,
    /// The directory of the current part with a slash; empty in a backup without parts.
    prefix: String,
    received: Totals,
}

/// What has arrived from the current server.
#[derive(Default)]
struct Totals {
    files: u64,
    bytes: u64,
    crc32c: u32,
}

impl PartialBackup {
    /// Begins a backup, which replaces the remains of an interrupted one. Fails if the location exists.
    pub(super) fn begin(location: &Location) -> Result<Self, Error> {
        if exists(location)? {
            return Err(Error::Data(format!("{location} exists; name a new directory for the backup")));
        }
        let sink: Box<dyn Sink> = match location {
            Location::Local(path) => Box::new(PartialDirectory::begin(path)?),
            Location::Remote(object) => Box::new(PartialObjects::begin(object)?),
        };
        let (location, checksums, prefix, received) =
            (location.clone(), Checksums::default(), String::new(), Totals::default());
        Ok(Self { location, sink, observer: None, file: None, checksums, bytes: 0, prefix, received })
    }

    /// Puts the next files into the part of a shard.
    pub(super) fn begin_part(&mut self, shard: u32) {
        self.prefix = format!("{}/", part_name(shard));
    }

    /// Begins the next file.
    pub(super) fn file(&mut self, name: &str) -> Result<(), Error> {
        self.end_file();
        let path = format!("{}{name}", self.prefix);
        if !is_plain_name(name) || name == LOCK_NAME || self.checksums.0.contains_key(&path) {
            return Err(Error::Data(format!("the server sent the invalid file name '{name}'; no backup was made")));
        }
        self.sink.file(&path)?;
        self.file = Some((path, Context::new(&SHA256)));
        self.received.files += 1;
        Ok(())
    }

    /// Appends to the current file.
    pub(super) fn data(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let Some((_, checksum)) = &mut self.file else {
            return Err(Error::Data("the server sent data without a file name; no backup was made".into()));
        };
        self.sink.data(bytes)?;
        checksum.update(bytes);
        if let Some(observer) = &mut self.observer {
            observer.data(bytes);
        }
        self.bytes += bytes.len() as u64;
        self.received.bytes += bytes.len() as u64;
        self.received.crc32c = crc32c::crc32c_append(self.received.crc32c, bytes);
        Ok(())
    }

    /// Deletes the files that were received, because an incomplete backup is useless.
    pub(super) fn discard(&mut self) {
        self.sink.discard();
    }

    fn end_file(&mut self) {
        if let Some((name, checksum)) = self.file.take() {
            let sha256 = hex::encode(checksum.finish());
            if let Some(observer) = &mut self.observer {
                observer.end_file(&name, &sha256);
            }
            self.checksums.0.insert(name, sha256);
        }
    }

    /// Compares the files that one server sent with its totals.
    pub(super) fn check(&mut self, end: &BackupEnd) -> Result<(), Error> {
        self.end_file();
        let Totals { files, bytes, crc32c } = std::mem::take(&mut self.received);
        if (files, bytes, crc32c) != (end.files, end.bytes, end.crc32c) {
            return Err(Error::Data(format!(
                "the backup arrived damaged: {files} files of {bytes} bytes with checksum {crc32c:08x}, expected {} of {} \
                 with {:08x}; make the backup again",
                end.files, end.bytes, end.crc32c
            )));
        }
        Ok(())
    }

    /// Checks and completes a backup without parts.
    pub(super) fn finish(&mut self, end: &BackupEnd) -> Result<BackupReport, Error> {
        self.check(end)?;
        self.commit(end.last_sequence)
    }

    /// Writes the list of the parts, which are all checked, and completes the backup.
    pub(super) fn finish_parts(&mut self, list: &PartList) -> Result<BackupReport, Error> {
        self.prefix.clear();
        self.file(LIST_NAME)?;
        self.data(list.to_text().as_bytes())?;
        self.end_file();
        self.commit(list.last)
    }

    fn commit(&mut self, last_sequence: u64) -> Result<BackupReport, Error> {
        if let Some(observer) = &mut self.observer {
            observer.end_backup();
        }
        let checksums = self.checksums.to_text(&self.location.name());
        self.sink.commit(&checksums)?;
        let sha256 = hex::encode(digest(&SHA256, checksums.as_bytes()));
        let (files, bytes) = (self.checksums.0.len() as u64, self.bytes);
        Ok(BackupReport { folder: self.location.to_string(), files, bytes, last_sequence, sha256 })
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::path::Path;

    use super::*;
    use crate::recovery::backup::existing;

    fn at(path: &Path) -> Location {
        Location::Local(path.to_owned())
    }

    fn end(files: u64, bytes: &[u8]) -> BackupEnd {
        let length = u64::try_from(bytes.len()).unwrap();
        BackupEnd { files, bytes: length, crc32c: crc32c::crc32c(bytes), last_sequence: 1 }
    }

    #[test]
    fn a_backup_gets_its_final_name_only_if_checksums_match() {
        let here = tempfile::tempdir().unwrap();
        let directory = here.path().join("monday");
        for (checksums, is_right) in [(end(2, b"abd"), false), (end(1, b"abc"), false), (end(2, b"abc"), true)] {
            let mut incoming = PartialBackup::begin(&at(&directory)).unwrap();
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
        assert!(PartialBackup::begin(&at(&directory)).is_err(), "nothing is overwritten");
    }

    #[test]
    fn file_names_from_the_server_cannot_escape_the_directory() {
        let here = tempfile::tempdir().unwrap();
        let without_parent = PartialBackup::begin(&at(&here.path().join("a/..").join("backup")));
        assert!(without_parent.is_err(), "missing parent directories are not created");
        let mut incoming = PartialBackup::begin(&at(&here.path().join("backup"))).unwrap();
        assert!(incoming.data(b"a").is_err());
        for name in ["", ".", "..", "../a", "/etc/passwd", "a/b", "a\0b"] {
            assert!(incoming.file(name).is_err(), "{name:?}");
        }
        incoming.file("a").unwrap();
        assert!(incoming.file("a").is_err(), "an earlier file is not overwritten");
    }

    fn receive(directory: &Path) -> Result<BackupReport, Error> {
        let mut incoming = PartialBackup::begin(&at(directory))?;
        incoming.file("MANIFEST")?;
        incoming.data(b"abc")?;
        incoming.finish(&end(1, b"abc"))
    }

    #[test]
    fn a_partial_backup_is_cleared_unless_it_is_locked() {
        let here = tempfile::tempdir().unwrap();
        let directory = here.path().join("monday");
        let mut interrupted = PartialBackup::begin(&at(&directory)).unwrap();
        interrupted.file("MANIFEST").unwrap();
        let error = PartialBackup::begin(&at(&directory)).err().unwrap().to_string();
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
        assert_eq!(existing::report(&at(&directory)).unwrap(), BackupReport { last_sequence: 0, ..backup.clone() });
        let checksums = fs::read(here.path().join("monday.sha256")).unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_millis(86_461_900);
        File::open(here.path().join("monday.sha256")).unwrap().set_modified(time).unwrap();
        let found = serde_json::json!(existing::CompletedBackup::existing(&at(&directory)).unwrap());
        assert_eq!(found["made_at"], "1970-01-02T00:01:01Z");
        assert_eq!(hex::encode(digest(&SHA256, &checksums)), backup.sha256);
        fs::write(directory.join("MANIFEST"), "abd").unwrap();
        assert!(existing::report(&at(&directory)).unwrap_err().to_string().contains("MANIFEST"));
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
            assert!(existing::remove(&at(&new), name).is_err(), "{name}");
        }
        assert!(other.join("cat").exists());
        existing::remove(&at(&new), "monday").unwrap();
        existing::remove(&at(&new), "monday").unwrap();
        let mut left: Vec<_> = fs::read_dir(here.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["photos", "tuesday", "tuesday.sha256"]);
    }
}
