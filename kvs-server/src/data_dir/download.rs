//! Copies and checks the files of a backup. The engine reads the objects of a bucket through `BucketStorage`, and copies and checks them as
//! it does for a directory. The SHA-256 checksums are compared during the copy, so the data is read only once.
//!
//! Invariant: only the engine creates files, and it refuses names that contain a path.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use kvs_engine::Progress;
use kvs_engine::backup::{Extract, Restored, Restorer, Summaries};
use kvs_engine::storage::{RealStorage, Storage, StorageFile};
use kvs_objects::archive::Directory;
use kvs_objects::backups::LIST_NAME;
use kvs_objects::{Location, Reader};
use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums};

use super::checksums::{damaged, mismatch, verify};
use super::small_file::failed;
use super::wanted_keys::WantedKeys;
use crate::error::ServerError;
use kvs_protocol::digest::digest;

/// Compares the files of a backup with its checksums, as the engine reads them.
struct Comparison<'a> {
    backup: &'a Location,
    checksums: &'a Checksums,
    /// The checksums of the files that were not read yet.
    unchecked: Mutex<Checksums>,
}

impl<'a> Comparison<'a> {
    /// Checks the file list, because it decides which files are created. It is the only file that is not copied.
    fn begin(backup: &'a Location, checksums: &'a Checksums) -> Result<Self, ServerError> {
        let (mut list, mut others) = (Checksums::default(), checksums.clone());
        list.0.extend(others.0.remove_entry(LIST_NAME));
        verify(backup, &list)?;
        Ok(Self { backup, checksums, unchecked: Mutex::new(others) })
    }

    fn check(&self, name: &str, content: &[u8]) -> kvs_engine::Result<()> {
        self.unchecked.lock().unwrap_or_else(PoisonError::into_inner).0.remove(name);
        let wanted = self.checksums.0.get(name);
        let Some(reason) = wanted.and_then(|wanted| mismatch(&hex::encode(digest(content)), wanted)) else {
            return Ok(());
        };
        Err(kvs_engine::Error::Corruption { file: self.backup.join(name).shown(), offset: 0, sequence: 0, reason })
    }

    /// Reports damage as that of a backup, if the backup has checksums.
    fn blame(&self, error: impl Into<ServerError>) -> ServerError {
        match error.into() {
            ServerError::Engine(kvs_engine::Error::Corruption { file, reason, .. }) if !self.checksums.0.is_empty() => {
                ServerError::DamagedBackup { file, reason }
            }
            error => error,
        }
    }

    /// Checks the files that were not read.
    fn finish(self) -> Result<(), ServerError> {
        verify(self.backup, &self.unchecked.into_inner().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Restores `backup` into the directory `scratch`, and checks every byte. See [`Restorer::restore`] for the result.
pub(super) fn restore(
    backup: &Location,
    checksums: &Checksums,
    scratch: &Path,
) -> Result<(Restored, Option<Summaries>), ServerError> {
    let comparison = Comparison::begin(backup, checksums)?;
    let restorer = Restorer { check: &|name, content| comparison.check(name, content) };
    let restored = copy(&restorer, backup, checksums, scratch).map_err(|error| comparison.blame(error))?;
    comparison.finish().map(|()| restored)
}

fn copy(
    restorer: &Restorer<'_>,
    backup: &Location,
    checksums: &Checksums,
    scratch: &Path,
) -> Result<(Restored, Option<Summaries>), ServerError> {
    if let Location::Local(path) = backup {
        match restorer.restore(path, scratch) {
            // Another restore reads this backup. A copy that is compared with the checksums needs no lock.
            Err(kvs_engine::Error::Locked { .. }) if !checksums.0.is_empty() => {}
            restored => return Ok(restored?),
        }
    }
    let target = RealStorage::create(scratch).map_err(failed("cannot create", scratch))?;
    let (restored, summaries) = restorer.restore_storage(&BucketStorage(backup.clone()), &target)?;
    if !checksums.0.contains_key(LIST_NAME) || checksums.0.len() as u64 != restored.files + 1 {
        return Err(damaged(&backup.with_suffix(CHECKSUMS_SUFFIX), "it does not list the files of the backup"));
    }
    Ok((restored, summaries))
}

/// Fills the directory `scratch` with some keys of `backup`, and checks every byte that it reads. If the backup is a
/// base, `lists` has its timeline and its `from`, and only the segments that no key list covers are read whole.
pub(super) fn extract(
    backup: &Location,
    checksums: &Checksums,
    keys: &WantedKeys,
    lists: Option<(&Directory, u64)>,
    scratch: &Path,
) -> Result<Restored, ServerError> {
    let comparison = Comparison::begin(backup, checksums)?;
    let check = |name: &str, content: &[u8]| comparison.check(name, content);
    let is_wanted = |key: &[u8]| keys.contains(key);
    let source = BucketStorage(backup.clone());
    let target = RealStorage::create(scratch).map_err(failed("cannot create", scratch))?;
    let mut extract = Extract::begin(&source, &target, &check, &is_wanted).map_err(|error| comparison.blame(error))?;

    let add_lines = |lists| add_listed_lines(&mut extract, lists, checksums, keys);
    let covered = lists.map(add_lines).transpose().map_err(|error| comparison.blame(error))?;
    extract.finish(&covered.unwrap_or_default()).map_err(|error| comparison.blame(error))
}

/// Adds the lines that the key lists of a base name. Returns the segments that these lists cover.
fn add_listed_lines(
    extract: &mut Extract<'_>,
    (timeline, from): (&Directory, u64),
    checksums: &Checksums,
    keys: &WantedKeys,
) -> Result<BTreeSet<String>, ServerError> {
    // Only a selection that has lines in most segments takes long.
    let progress = Progress::new("reading the selected keys", checksums.0.len() as u64);
    let mut segment = String::new();
    let read = timeline.read_listed_lines(from, checksums, &keys.ranges(), &mut |line| {
        if segment != line.segment {
            line.segment.clone_into(&mut segment);
            progress.add(1);
        }
        extract.add_line(line.segment, line.bytes, line.sequence).map_err(io::Error::other)
    });
    read.map_err(|error| match error.downcast::<kvs_engine::Error>() {
        Ok(error) => error.into(),
        Err(error) => failed("cannot read", &timeline.base(from).shown())(error),
    })
}

/// A backup as a read-only directory that needs no lock.
struct BucketStorage(Location);

/// An object, which can only be read from its start to its end.
struct BucketFile {
    /// The download, and the offset of its next byte. Reads wait for the network under this lock.
    reader: Mutex<(Reader, u64)>,
}

fn unsupported<T>() -> io::Result<T> {
    Err(ErrorKind::Unsupported.into())
}

impl Storage for BucketStorage {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Ok(Some(Box::new(())))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(BucketFile { reader: Mutex::new((self.0.join(name).open()?, 0)) }))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name).shown()
    }

    fn create(&self, _name: &str) -> io::Result<Arc<dyn StorageFile>> {
        unsupported()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        unsupported()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        unsupported()
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        unsupported()
    }

    fn sync_folder(&self) -> io::Result<()> {
        unsupported()
    }
}

impl StorageFile for BucketFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let (reader, position) = &mut *self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        if offset != *position {
            return unsupported();
        }
        reader.content.read(buffer).inspect(|count| *position += *count as u64)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.reader.lock().unwrap_or_else(PoisonError::into_inner).0.bytes)
    }

    fn write_at(&self, _bytes: &[u8], _offset: u64) -> io::Result<usize> {
        unsupported()
    }

    fn sync_data(&self) -> io::Result<()> {
        unsupported()
    }

    fn set_length(&self, _bytes: u64) -> io::Result<()> {
        unsupported()
    }
}
