//! Defines `Birth`, which notices that the files of a member were copied, as by a restore from last night's `tar`. The
//! file `BIRTH` has the times at which the file system created `member.json` and the log's directory. No copy keeps them.
//!
//! Inode numbers would not do: some file systems change them at each mount, and others give a copy the same number.
//! Where the file system has no such time, or `BIRTH` is missing, nothing counts as a copy.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

const NAME: &str = "BIRTH";

/// In nanoseconds since 1970.
type Times = [u64; 2];

#[derive(Debug)]
pub(crate) struct Birth {
    directory: PathBuf,
    watched: [&'static str; 2],
    is_copy: AtomicBool,
}

impl Birth {
    /// Compares the `watched` files with the record beside them.
    pub(crate) fn read(directory: &Path, watched: [&'static str; 2]) -> Self {
        let birth = Self { directory: directory.to_owned(), watched, is_copy: AtomicBool::new(false) };
        let is_copy = birth.recorded().zip(birth.actual()).is_some_and(|(recorded, actual)| recorded != actual);
        Self { is_copy: is_copy.into(), ..birth }
    }

    /// Whether the files are a copy that has not been [accepted](Self::accept).
    pub(crate) fn is_copy(&self) -> bool {
        self.is_copy.load(Ordering::Acquire)
    }

    /// Makes the present files the original.
    pub(crate) fn accept(&self) {
        self.is_copy.store(false, Ordering::Release);
        self.follow();
    }

    /// Call it after each write of a watched file, which may have replaced it. A failure only makes the next start
    /// more or less careful.
    pub(crate) fn follow(&self) {
        let Some(actual) = self.actual().filter(|actual| !self.is_copy() && self.recorded() != Some(*actual)) else {
            return;
        };
        if let Err(error) = self.record(actual) {
            tracing::warn!(%error, "can't record that the files of this member are no copy");
        }
    }

    fn record(&self, times: Times) -> io::Result<()> {
        kvs_engine::storage::write_file(&self.directory.join(NAME), &serde_json::to_vec(&times)?)?.sync_all()?;
        File::open(&self.directory)?.sync_all()
    }

    fn recorded(&self) -> Option<Times> {
        serde_json::from_slice(&fs::read(self.directory.join(NAME)).ok()?).ok()
    }

    fn actual(&self) -> Option<Times> {
        let [first, second] = self.watched.map(|name| {
            let created = fs::metadata(self.directory.join(name)).ok()?.created().ok()?;
            u64::try_from(created.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
        });
        Some([first?, second?])
    }
}
