//! A directory in memory that reports its free space as a file system does: a deleted file takes space while it is open.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use kvs_engine::storage::{MemoryStorage, Storage, StorageFile};

pub(crate) struct Volume {
    inner: MemoryStorage,
    bytes: u64,
    /// The size of the files of other programs.
    foreign_bytes: u64,
    files: Mutex<Files>,
}

#[derive(Default)]
struct Files {
    named: HashMap<String, Arc<dyn StorageFile>>,
    created: Vec<Weak<dyn StorageFile>>,
}

impl Volume {
    pub(crate) fn new(bytes: u64, foreign_bytes: u64) -> Arc<Self> {
        Arc::new(Self { inner: MemoryStorage::new(), bytes, foreign_bytes, files: Mutex::default() })
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().expect("no thread has panicked")
    }
}

impl Storage for Volume {
    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        let (file, mut files) = (self.inner.create(name)?, self.files());
        files.created.push(Arc::downgrade(&file));
        files.named.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.files().named.get(name).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.files();
        let file = files.named.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.named.insert(to.to_owned(), file);
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files().named.remove(name);
        self.inner.remove(name)
    }

    fn free_bytes(&self) -> u64 {
        let used_bytes: u64 = self.files().created.iter().filter_map(|file| file.upgrade()?.length().ok()).sum();
        self.bytes.saturating_sub(self.foreign_bytes + used_bytes)
    }

    fn volume_bytes(&self) -> u64 {
        self.bytes
    }

    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.inner.lock()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.inner.sync_folder()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.inner.path(name)
    }
}
