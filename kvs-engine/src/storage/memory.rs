//! `MemoryStorage` simulates a directory in memory. It can lose unsynced changes, as a disk does when the power fails.
//!
//! Invariants after a crash:
//! * each 512-byte sector holds one of the versions that it has had since the file's last fsync. The version is chosen
//!   independently for each sector, so writes can be lost, reordered or torn;
//! * the length of a file is one that it had since its last fsync;
//! * each creation, rename or removal since the last fsync of the directory is kept or lost, independently of other
//!   names. Changes of one name keep their order;
//! * fsynced data is kept. A failed fsync marks the written bytes as clean, so a later successful fsync does not make
//!   them durable.

mod content;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use super::{Storage, StorageFile, usize_of};
use crate::system::sync::Lock as _;
use content::Content;

/// The error number of a failing fsync: `EIO`, an input or output error.
const EIO: i32 = 5;

/// A directory in memory. Clones share the same directory.
#[derive(Clone, Default)]
pub struct MemoryStorage {
    /// This lock is taken before the lock of a file. It is held during every change of a file, so that a crash state is
    /// consistent across files.
    directory: Arc<Mutex<Directory>>,
}

type MemoryFile = Arc<Mutex<Content>>;
/// One atomic change of the directory: the new file for each affected name, or `None` if the name is removed.
type Change = Vec<(String, Option<MemoryFile>)>;

#[derive(Default)]
struct Directory {
    /// The current directory entries, including unsynced changes.
    names: BTreeMap<String, MemoryFile>,
    /// The directory entries as of the last fsync of the directory.
    durable: BTreeMap<String, MemoryFile>,
    /// Changes since the last fsync of the directory, in order.
    changes: Vec<Change>,
    is_locked: bool,
    /// The limit for the total length of all files; `None` for no limit.
    capacity_bytes: Option<u64>,
    /// How many more file fsyncs succeed before the injected failure; `None` if no failure is scheduled.
    syncs_until_failure: Option<u64>,
}

impl Directory {
    fn file(&self, name: &str) -> io::Result<MemoryFile> {
        Ok(Arc::clone(self.names.get(name).ok_or(io::ErrorKind::NotFound)?))
    }

    fn change(&mut self, change: Change) {
        apply(&change, &mut self.names);
        self.changes.push(change);
    }

    fn free_bytes(&self) -> u64 {
        let used_bytes = || self.names.values().map(|file| file.locked().bytes.len() as u64).sum();
        self.capacity_bytes.map_or(u64::MAX, |limit| limit.saturating_sub(used_bytes()))
    }

    /// Returns `StorageFull` if there is no space to extend the file to this length.
    fn check_room(&self, file: &MemoryFile, length: usize) -> io::Result<()> {
        let more_bytes = length.saturating_sub(file.locked().bytes.len()) as u64;
        if more_bytes > 0 && more_bytes > self.free_bytes() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

fn apply(change: &Change, names: &mut BTreeMap<String, MemoryFile>) {
    for (name, file) in change {
        match file {
            Some(file) => names.insert(name.clone(), Arc::clone(file)),
            None => names.remove(name),
        };
    }
}

impl MemoryStorage {
    /// An empty directory.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Limits the total length of all files. Writes beyond it return `StorageFull`.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.directory.locked().capacity_bytes = bytes;
    }

    /// Lets `syncs` file fsyncs succeed, and makes the next one fail. Later fsyncs succeed, but do not write the data
    /// that the failed fsync should have written.
    pub fn fail_sync_after(&self, syncs: u64) {
        self.directory.locked().syncs_until_failure = Some(syncs);
    }

    /// Whether a failure that [`fail_sync_after`](Self::fail_sync_after) scheduled is still pending.
    #[must_use]
    pub fn awaits_failing_sync(&self) -> bool {
        self.directory.locked().syncs_until_failure.is_some()
    }

    /// A possible state of the directory after a power loss at this moment. `keep` decides which unsynced changes
    /// reached the disk. `|| true` keeps every change, and `|| false` loses every change. `keep` is called:
    /// * for each unsynced directory change, oldest first, unless the change depends on a lost change;
    /// * for the unsynced lengths of each file, newest first, until `keep` returns `true`;
    /// * for the unsynced versions of each sector, newest first, until `keep` returns `true`.
    #[must_use]
    pub fn after_power_loss(&self, mut keep: impl FnMut() -> bool) -> Self {
        let directory = self.directory.locked();
        let mut names = directory.durable.clone();
        let mut lost = BTreeSet::new();
        for change in &directory.changes {
            if change.iter().all(|(name, _)| !lost.contains(name)) && keep() {
                apply(change, &mut names);
            } else {
                lost.extend(change.iter().map(|(name, _)| name));
            }
        }
        for file in names.values_mut() {
            let bytes = file.locked().after_power_loss(&mut keep);
            *file = Arc::new(Mutex::new(Content::of_disk(bytes)));
        }
        Self { directory: Arc::new(Mutex::new(Directory { durable: names.clone(), names, ..Directory::default() })) }
    }

    /// The state of the directory after the process is killed: all writes are visible, but unsynced writes are still
    /// not durable.
    #[must_use]
    pub fn after_kill(&self) -> Self {
        let directory = self.directory.locked();
        let (mut names, mut durable) = (directory.names.clone(), directory.durable.clone());
        let mut changes = directory.changes.clone();
        let changed = changes.iter_mut().flatten().filter_map(|(_, file)| file.as_mut());
        // Copy each file only once, even if it has several names.
        let mut copies: HashMap<_, MemoryFile> = HashMap::new();
        for file in names.values_mut().chain(durable.values_mut()).chain(changed) {
            let copy = copies.entry(Arc::as_ptr(file)).or_insert_with(|| Arc::new(Mutex::new(file.locked().clone())));
            *file = Arc::clone(copy);
        }
        Self { directory: Arc::new(Mutex::new(Directory { names, durable, changes, ..Directory::default() })) }
    }

    /// Silently flips one bit of a file, in both its current and its durable content.
    ///
    /// # Panics
    /// If there is no such file or no such bit.
    pub fn flip_bit(&self, name: &str, bit: u64) {
        let file = self.directory.locked().file(name).expect("the file exists");
        let byte = usize::try_from(bit / 8).expect("an offset into memory");
        file.locked().flip_bit(byte, u32::try_from(bit % 8).expect("below 8"));
    }
}

/// Unlocks the directory when it is dropped.
struct MemoryLock(MemoryStorage);

impl Drop for MemoryLock {
    fn drop(&mut self) {
        self.0.directory.locked().is_locked = false;
    }
}

impl Storage for MemoryStorage {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        let was_locked = std::mem::replace(&mut self.directory.locked().is_locked, true);
        Ok(if was_locked { None } else { Some(Box::new(MemoryLock(self.clone()))) })
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        let mut directory = self.directory.locked();
        if directory.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = MemoryFile::default();
        directory.change(vec![(name.to_owned(), Some(Arc::clone(&file)))]);
        Ok(Arc::new(OpenFile { file, directory: Arc::clone(&self.directory) }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        let file = self.directory.locked().file(name)?;
        Ok(Arc::new(OpenFile { file, directory: Arc::clone(&self.directory) }))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.directory.locked().names.keys().cloned().collect())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut directory = self.directory.locked();
        let file = directory.file(from)?;
        directory.change(vec![(from.to_owned(), None), (to.to_owned(), Some(file))]);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut directory = self.directory.locked();
        directory.file(name)?;
        directory.change(vec![(name.to_owned(), None)]);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        let mut directory = self.directory.locked();
        directory.changes.clear();
        directory.durable = directory.names.clone();
        Ok(())
    }

    fn free_bytes(&self) -> u64 {
        self.directory.locked().free_bytes()
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from("memory").join(name)
    }
}

/// A file, and the directory whose capacity limits its size.
struct OpenFile {
    file: MemoryFile,
    directory: Arc<Mutex<Directory>>,
}

impl StorageFile for OpenFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.locked().bytes.get(usize_of(offset)?..).unwrap_or_default().read(buffer)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let (directory, start) = (self.directory.locked(), usize_of(offset)?);
        directory.check_room(&self.file, start + bytes.len())?;
        self.file.locked().write(start, bytes);
        Ok(bytes.len())
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut directory = self.directory.locked();
        let left = directory.syncs_until_failure;
        directory.syncs_until_failure = left.and_then(|left| left.checked_sub(1));
        if left == Some(0) {
            self.file.locked().fail_sync();
            return Err(io::Error::from_raw_os_error(EIO));
        }
        self.file.locked().sync();
        Ok(())
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        if self.length()? < bytes { self.set_length(bytes) } else { Ok(()) }
    }

    fn links(&self) -> io::Result<u64> {
        Ok(self.directory.locked().names.values().filter(|file| Arc::ptr_eq(file, &self.file)).count() as u64)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.locked().bytes.len() as u64)
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        let (directory, length) = (self.directory.locked(), usize_of(bytes)?);
        directory.check_room(&self.file, length)?;
        self.file.locked().set_length(length);
        Ok(())
    }
}
