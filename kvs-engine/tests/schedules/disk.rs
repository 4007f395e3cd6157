//! An in-memory directory that yields to the Shuttle scheduler at every call. Its fsyncs can fail like those of a real
//! disk.
//!
//! Invariant: if an fsync fails, its data never becomes durable, even if later fsyncs succeed.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::storage::{Mapped, MemoryStorage, Storage, StorageFile};

/// The error number of an I/O error.
const EIO: i32 = 5;

/// The directory. Clones refer to the same directory.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    memory: MemoryStorage,
    faults: Arc<Mutex<Faults>>,
    /// The texts that `was_durable` has found.
    seen: Arc<Mutex<BTreeSet<String>>>,
}

#[derive(Default)]
struct Faults {
    /// Number of file fsyncs that succeed before one fails.
    sync_fails_after: Option<u32>,
    /// Files for which an fsync has failed.
    lost: BTreeSet<String>,
    /// Whether the next `set_length` fails for lack of space.
    length_fails: bool,
}

/// Yields, so that the Shuttle scheduler can switch to another thread.
fn choose() {
    shuttle::thread::sleep(Duration::ZERO);
}

impl Disk {
    /// The disk as a power loss at this moment would leave it, with all unsynced data lost.
    pub(crate) fn after_power_loss(&self) -> Self {
        Self { memory: self.memory.after_power_loss(|| false), ..Self::default() }
    }

    /// Makes one file fsync fail, after `syncs` successful fsyncs.
    pub(crate) fn fail_sync_after(&self, syncs: u32) {
        self.faults.lock().unwrap().sync_fails_after = Some(syncs);
    }

    /// Makes the next `set_length` fail for lack of space. That call is the first step of sealing a segment.
    pub(crate) fn fail_next_length(&self) {
        self.faults.lock().unwrap().length_fails = true;
    }

    /// Whether an fsync has failed.
    pub(crate) fn has_failed(&self) -> bool {
        !self.faults.lock().unwrap().lost.is_empty()
    }

    /// Whether some segment would still contain `text` after a power loss.
    pub(crate) fn is_durable(&self, text: &str) -> bool {
        let durable = self.memory.after_power_loss(|| false);
        let names = durable.list().unwrap();
        names.iter().filter(|name| name.ends_with(".log")).any(|name| {
            let file = durable.open(name).unwrap();
            let mut bytes = vec![0; usize::try_from(file.length().unwrap()).unwrap()];
            let count = file.read_at(&mut bytes, 0).unwrap();
            bytes[..count].windows(text.len()).any(|window| window == text.as_bytes())
        })
    }

    /// Whether the text is durable, or was durable in an earlier call. A compaction may drop a replaced value between
    /// a read and the check of its result.
    pub(crate) fn was_durable(&self, text: &str) -> bool {
        if self.is_durable(text) {
            self.seen.lock().unwrap().insert(text.to_owned());
        }
        self.seen.lock().unwrap().contains(text)
    }

    fn wrap(&self, name: &str, file: Arc<dyn StorageFile>) -> Arc<dyn StorageFile> {
        Arc::new(DiskFile { name: name.to_owned(), file, faults: Arc::clone(&self.faults) })
    }
}

impl Storage for Disk {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.memory.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        choose();
        Ok(self.wrap(name, self.memory.create(name)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        choose();
        Ok(self.wrap(name, self.memory.open(name)?))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.memory.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        choose();
        self.memory.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        choose();
        self.memory.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        choose();
        self.memory.sync_folder()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.memory.path(name)
    }
}

struct DiskFile {
    name: String,
    file: Arc<dyn StorageFile>,
    faults: Arc<Mutex<Faults>>,
}

impl StorageFile for DiskFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        choose();
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        choose();
        self.file.write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        choose();
        let mut faults = self.faults.lock().unwrap();
        if let Some(left) = faults.sync_fails_after {
            faults.sync_fails_after = left.checked_sub(1);
            if left == 0 {
                faults.lost.insert(self.name.clone());
                return Err(io::Error::from_raw_os_error(EIO));
            }
        }
        // After a failed fsync, the kernel has marked the pages as clean, so later fsyncs skip them.
        if faults.lost.contains(&self.name) { Ok(()) } else { self.file.sync_data() }
    }

    fn begin_writeback(&self, offset: u64, bytes: u64) {
        self.file.begin_writeback(offset, bytes);
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        choose();
        self.file.reserve(bytes)
    }

    fn map(&self) -> Option<Mapped> {
        self.file.map()
    }

    fn links(&self) -> io::Result<u64> {
        self.file.links()
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        choose();
        if std::mem::take(&mut self.faults.lock().unwrap().length_fails) {
            // Delay the failure, so that other threads start waiting for this thread.
            crate::start_late();
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.file.set_length(bytes)
    }
}
