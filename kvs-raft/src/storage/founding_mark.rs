//! Defines `FoundingMark`, the file `raft/FOUNDING`. It exists from the founding of a group whose data has not served
//! clients, until other members vote. It is not a field of `member.json`, whose checksum older servers verify.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::storage::local_state::DIRECTORY;

const NAME: &str = "FOUNDING";

pub(crate) struct FoundingMark {
    directory: PathBuf,
    is_set: AtomicBool,
}

impl FoundingMark {
    pub(crate) fn read(data: &Path) -> io::Result<Self> {
        let directory = data.join(DIRECTORY);
        Ok(Self { is_set: directory.join(NAME).try_exists()?.into(), directory })
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    /// Creates or deletes the file durably.
    pub(crate) fn set(&self, is_set: bool) -> io::Result<()> {
        let path = self.directory.join(NAME);
        if is_set {
            kvs_engine::storage::write_file(&path, b"")?.sync_all()?;
        } else if path.exists() {
            fs::remove_file(path)?;
        }
        File::open(&self.directory)?.sync_all()?;
        self.is_set.store(is_set, Ordering::Release);
        Ok(())
    }
}
