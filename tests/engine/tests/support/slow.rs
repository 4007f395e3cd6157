//! A directory in memory whose fsyncs take some time, like those of a disk. Tests can then observe data that is written
//! but not durable.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::storage::{Mapped, MemoryStorage, Storage, StorageFile};

/// How long an fsync takes: many times as long as an operation in memory.
const SYNC: Duration = Duration::from_micros(300);

/// A directory with slow fsyncs.
pub(crate) struct Slow(pub(crate) MemoryStorage);

struct SlowFile(Arc<dyn StorageFile>);

impl Storage for Slow {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.0.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(SlowFile(self.0.create(name)?)))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        Ok(Arc::new(SlowFile(self.0.open(name)?)))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.0.sync_folder()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }
}

impl StorageFile for SlowFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.0.write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        std::thread::sleep(SYNC);
        self.0.sync_data()
    }

    fn begin_writeback(&self, offset: u64, bytes: u64) {
        self.0.begin_writeback(offset, bytes);
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.0.reserve(bytes)
    }

    fn map(&self) -> Option<Mapped> {
        self.0.map()
    }

    fn links(&self) -> io::Result<u64> {
        self.0.links()
    }

    fn length(&self) -> io::Result<u64> {
        self.0.length()
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.0.set_length(bytes)
    }
}
