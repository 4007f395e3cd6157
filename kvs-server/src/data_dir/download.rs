//! Copies and checks the files of a backup. The engine reads the objects of a bucket through `BucketStorage`, and copies and checks them as
//! it does for a directory. The SHA-256 checksums are compared during the copy, so the data is read only once.
//!
//! Invariant: only the engine creates files, and it refuses names that contain a path.

use std::cell::RefCell;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use kvs_engine::backup::{Restored, Restorer};
use kvs_engine::storage::{RealStorage, Storage, StorageFile};
use kvs_objects::backups::LIST_NAME;
use kvs_objects::{Location, Reader};
use kvs_protocol::backup_record::{CHECKSUMS_SUFFIX, Checksums};

use super::checksums::{damaged, mismatch, verify};
use super::small_file::failed;
use crate::error::ServerError;
use kvs_protocol::digest::digest;

/// Restores `backup` into the directory `scratch`, and checks every byte. See [`Restorer::is_opened_next`].
pub(super) fn restore(
    backup: &Location,
    checksums: &Checksums,
    scratch: &Path,
    is_opened_next: bool,
) -> Result<Restored, ServerError> {
    // Check the file list first, because it decides which files are created. It is the only file that is not copied.
    let (mut list, mut others) = (Checksums::default(), checksums.clone());
    list.0.extend(others.0.remove_entry(LIST_NAME));
    verify(backup, &list)?;
    let unchecked = RefCell::new(others);
    let check = &|name: &str, content: &[u8]| {
        let wanted = unchecked.borrow_mut().0.remove(name);
        let Some(reason) = wanted.and_then(|wanted| mismatch(&hex::encode(digest(content)), &wanted)) else {
            return Ok(());
        };
        Err(kvs_engine::Error::Corruption { file: backup.join(name).shown(), offset: 0, sequence: 0, reason })
    };
    let restored =
        copy(&Restorer { check, is_opened_next }, backup, checksums, scratch).map_err(|error| match error {
            ServerError::Engine(kvs_engine::Error::Corruption { file, reason, .. }) if !checksums.0.is_empty() => {
                ServerError::DamagedBackup { file, reason }
            }
            error => error,
        })?;
    verify(backup, &unchecked.borrow()).map(|()| restored)
}

fn copy(
    restorer: &Restorer<'_>,
    backup: &Location,
    checksums: &Checksums,
    scratch: &Path,
) -> Result<Restored, ServerError> {
    if let Location::Local(path) = backup {
        match restorer.restore(path, scratch) {
            // Another restore reads this backup. A copy that is compared with the checksums needs no lock.
            Err(kvs_engine::Error::Locked { .. }) if !checksums.0.is_empty() => {}
            restored => return Ok(restored?),
        }
    }
    let target = RealStorage::create(scratch).map_err(failed("cannot create", scratch))?;
    let restored = restorer.restore_storage(&BucketStorage(backup.clone()), &target)?;
    if !checksums.0.contains_key(LIST_NAME) || checksums.0.len() as u64 != restored.files + 1 {
        return Err(damaged(&backup.with_suffix(CHECKSUMS_SUFFIX), "it does not list the files of the backup"));
    }
    Ok(restored)
}

/// A backup in a bucket, as a read-only directory.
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
