//! `Counting` is a real directory that records the reads and writes of its segments. It maps no file, so that each read
//! of a record counts.

use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use kvs_engine::storage::{RealStorage, Storage, StorageFile};
use tempfile::TempDir;

#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) reads: u64,
    pub(crate) read_bytes: u64,
    /// The writes that begin with a record.
    pub(crate) appends: Vec<Range<u64>>,
}

pub(crate) struct Counting {
    inner: RealStorage,
    counts: Arc<Mutex<Counts>>,
    _directory: TempDir,
}

struct CountingFile(Arc<dyn StorageFile>, Arc<Mutex<Counts>>);

impl Counting {
    pub(crate) fn new() -> Arc<Self> {
        let directory = tempfile::tempdir().unwrap();
        let inner = RealStorage::existing(directory.path()).unwrap();
        Arc::new(Self { inner, counts: Arc::default(), _directory: directory })
    }

    /// The counts since the last call.
    pub(crate) fn take(&self) -> Counts {
        std::mem::take(&mut self.counts.lock().unwrap())
    }

    fn wrap(&self, name: &str, file: Arc<dyn StorageFile>) -> Arc<dyn StorageFile> {
        if name.ends_with(".log") { Arc::new(CountingFile(file, Arc::clone(&self.counts))) } else { file }
    }
}

impl Storage for Counting {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.inner.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Ok(self.wrap(name, self.inner.create(name)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Ok(self.wrap(name, self.inner.open(name)?))
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.inner.descriptor()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.inner.path(name)
    }
}

impl StorageFile for CountingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut counts = self.1.lock().unwrap();
        counts.reads += 1;
        counts.read_bytes += buffer.len() as u64;
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        if offset > 0 && bytes.first().is_some_and(|byte| *byte != 0) {
            self.1.lock().unwrap().appends.push(offset..offset + bytes.len() as u64);
        }
        self.0.write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.0.set_length(bytes)
    }
}
