//! `Overlay` is a copy-on-write view of a directory. It keeps every change in memory.
//!
//! Opening a store runs recovery, which cuts off a torn tail and writes the manifest and the first segment. With an
//! `Overlay`, the same recovery code can open a closed or crashed store without changing the directory on disk.
//!
//! The overlay copies a file into memory when the file is first changed. Opening a store changes the unsealed segments,
//! but not the sealed ones.

use std::collections::HashMap;
use std::io::{self, Read as _};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use super::memory::MemoryStorage;
use super::{Mapped, Storage, StorageFile, read_all, usize_of};
use crate::system::sync::Lock as _;

/// A directory with changes that stay in memory.
pub(crate) struct Overlay {
    below: Arc<dyn Storage>,
    /// The directory of the files, if `below` lacks them.
    directory: Option<OwnedFd>,
    /// The files that were opened or created, by name; `None` for a deleted one.
    files: Mutex<HashMap<String, Option<Arc<OverlayFile>>>>,
}

impl Overlay {
    pub(crate) fn new(below: Arc<dyn Storage>) -> Self {
        Self { below, directory: None, files: Mutex::default() }
    }

    /// Opens some files of a borrowed directory. The overlay has only these files, and its lock protects nothing.
    pub(crate) fn of_files<'a>(storage: &dyn Storage, names: impl Iterator<Item = &'a String>) -> io::Result<Self> {
        let open = |name: &String| {
            let file = OverlayFile(RwLock::new(Content::Unchanged(storage.open_to_read(name)?)));
            Ok((name.clone(), Some(Arc::new(file))))
        };
        let files = Mutex::new(names.map(open).collect::<io::Result<_>>()?);
        let directory = storage.descriptor().and_then(|directory| directory.try_clone_to_owned().ok());
        Ok(Self { below: Arc::new(MemoryStorage::new()), directory, files })
    }
}

impl Storage for Overlay {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.below.lock_to_read()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        match self.open(name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // The name is taken, even if the file can't be opened.
            _ => return Err(io::ErrorKind::AlreadyExists.into()),
        }
        let file = Arc::new(OverlayFile(RwLock::new(Content::Changed(Vec::new()))));
        self.files.locked().insert(name.to_owned(), Some(Arc::clone(&file)));
        Ok(file)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        let mut files = self.files.locked();
        if let Some(known) = files.get(name) {
            return Ok(known.clone().ok_or(io::ErrorKind::NotFound)?);
        }
        let file = Arc::new(OverlayFile(RwLock::new(Content::Unchanged(self.below.open_to_read(name)?))));
        files.insert(name.to_owned(), Some(Arc::clone(&file)));
        Ok(file)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.directory.as_ref().map(AsFd::as_fd).or_else(|| self.below.descriptor())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = self.below.list()?;
        let files = self.files.locked();
        names.retain(|name| !files.contains_key(name));
        names.extend(files.iter().filter(|(_, file)| file.is_some()).map(|(name, _)| name.clone()));
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.open(from)?;
        let mut files = self.files.locked();
        let file = files.insert(from.to_owned(), None).flatten();
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.open(name)?;
        self.files.locked().insert(name.to_owned(), None);
        Ok(())
    }

    fn sync_folder(&self) -> io::Result<()> {
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.below.path(name)
    }
}

enum Content {
    Unchanged(Arc<dyn StorageFile>),
    /// All bytes of a file that was changed or created.
    Changed(Vec<u8>),
}

struct OverlayFile(RwLock<Content>);

impl OverlayFile {
    fn content(&self) -> RwLockReadGuard<'_, Content> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The file on disk; `None` once the content is in memory.
    fn unchanged(&self) -> Option<Arc<dyn StorageFile>> {
        if let Content::Unchanged(below) = &*self.content() { Some(Arc::clone(below)) } else { None }
    }

    fn change(&self, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let mut content = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = match &mut *content {
            Content::Unchanged(below) => read_all(below.as_ref(), below.length()?)?,
            Content::Changed(bytes) => std::mem::take(bytes),
        };
        change(&mut bytes);
        *content = Content::Changed(bytes);
        Ok(())
    }
}

impl StorageFile for OverlayFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match &*self.content() {
            Content::Unchanged(below) => below.read_at(buffer, offset),
            Content::Changed(bytes) => bytes.get(usize_of(offset)?..).unwrap_or_default().read(buffer),
        }
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let start = usize_of(offset)?;
        let end = start + bytes.len();
        self.change(|all| {
            all.resize(all.len().max(end), 0);
            all[start..end].copy_from_slice(bytes);
        })?;
        Ok(bytes.len())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn begin_reading(&self) {
        self.unchanged().inspect(|below| below.begin_reading());
    }

    fn map(&self) -> Option<Mapped> {
        self.unchanged()?.map()
    }

    fn reflink_to(&self, target: BorrowedFd<'_>) -> io::Result<()> {
        self.unchanged().ok_or(io::ErrorKind::Unsupported)?.reflink_to(target)
    }

    fn links(&self) -> io::Result<u64> {
        // A file that was changed or created exists only in memory, so it has no links.
        self.unchanged().map_or(Ok(0), |below| below.links())
    }

    fn length(&self) -> io::Result<u64> {
        match &*self.content() {
            Content::Unchanged(below) => below.length(),
            Content::Changed(bytes) => Ok(bytes.len() as u64),
        }
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        let length = usize_of(bytes)?;
        self.change(|all| all.resize(length, 0))
    }
}
