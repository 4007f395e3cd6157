//! A directory that refuses every change.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use kvs_engine::storage::{MemoryStorage, Storage, StorageFile};

/// A directory on a read-only file system, as after a disk failure.
pub(crate) struct ReadOnly(pub(crate) MemoryStorage);

const REFUSED: io::ErrorKind = io::ErrorKind::ReadOnlyFilesystem;

impl Storage for ReadOnly {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Err(REFUSED.into())
    }

    fn lock_to_read(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.0.lock()
    }

    fn create(&self, _: &str) -> io::Result<Arc<dyn StorageFile>> {
        Err(REFUSED.into())
    }

    fn open(&self, _: &str) -> io::Result<Arc<dyn StorageFile>> {
        Err(REFUSED.into())
    }

    fn open_to_read(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.0.open(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        Err(REFUSED.into())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Err(REFUSED.into())
    }

    fn sync_folder(&self) -> io::Result<()> {
        Err(REFUSED.into())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }
}
