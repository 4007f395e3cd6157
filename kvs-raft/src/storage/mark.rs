//! Defines `Mark`, an empty file in the directory `raft` that records a fact by its existence. Such a fact is not a field
//! of `member.json`, whose checksum older servers verify.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug)]
pub(crate) struct Mark {
    directory: PathBuf,
    name: &'static str,
    is_set: AtomicBool,
}

impl Mark {
    /// Each mark restricts the member, so a mark that can't be read counts as set.
    pub(crate) fn read(directory: &Path, name: &'static str) -> Self {
        let is_set = directory.join(name).try_exists().unwrap_or(true).into();
        Self { directory: directory.to_owned(), name, is_set }
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    /// Creates or deletes the file durably. After an error, the mark is set in memory.
    pub(crate) fn set(&self, is_set: bool) -> io::Result<()> {
        let (path, was_set) = (self.directory.join(self.name), self.is_set.fetch_or(is_set, Ordering::AcqRel));
        if is_set {
            kvs_engine::storage::write_file(&path, b"")?.sync_all()?;
        } else if !was_set {
            return Ok(());
        } else if path.exists() {
            fs::remove_file(path)?;
        }
        File::open(&self.directory)?.sync_all()?;
        self.is_set.store(is_set, Ordering::Release);
        Ok(())
    }
}
