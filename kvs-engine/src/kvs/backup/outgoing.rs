//! `Outgoing` is a backup whose receiver needs the names and sizes of all files first, as a new member does. It has no
//! directory: its segments are read from the store, and its few other files are in memory.

use super::create::{Transfer, Written, back_up};
use crate::error::{Error, Result};
use crate::kvs::response::StoreLog;
use crate::log::format::{id_of, name_of};
use crate::log::segments::holds::Hold;
use crate::storage::{MemoryStorage, Storage as _, read_exact_at};
use crate::system::sync::StdArc;

/// A verified backup that can be read once.
pub struct Outgoing {
    files: Vec<(String, u64)>,
    segments: StdArc<Hold>,
    others: MemoryStorage,
}

impl Outgoing {
    pub(in crate::kvs) fn of(log: &StoreLog, also: &[&str]) -> Result<Self> {
        let others = MemoryStorage::new();
        let Written { segments, hold, .. } = back_up(log, &others, also, Transfer::Later)?;
        let mut files: Vec<_> = segments.iter().filter_map(|it| Some((name_of(it.id), it.sealed?.bytes))).collect();
        let failed = |error| Error::io("listing the files of a copy", error);
        for name in others.list().map_err(failed)? {
            let bytes = others.open(&name).and_then(|file| file.length()).map_err(failed)?;
            files.push((name, bytes));
        }
        Ok(Self { files, segments: hold, others })
    }

    /// The name and the length of each file.
    #[must_use]
    pub fn files(&self) -> &[(String, u64)] {
        &self.files
    }

    /// Fills `buffer` from the file at this position of [`files`](Self::files). Reading its end releases the file.
    ///
    /// # Errors
    /// I/O errors; of the kind `StorageFull` if the store has cancelled the copy.
    pub fn read(&self, position: usize, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let (name, bytes) = &self.files[position];
        let failed = |error| Error::io(format!("reading {name} for a copy"), error);
        let Some(id) = id_of(name) else {
            return self.others.open(name).and_then(|file| read_exact_at(&*file, buffer, offset)).map_err(failed);
        };
        read_exact_at(&*self.segments.segment(id)?.file, buffer, offset).map_err(failed)?;
        if offset + buffer.len() as u64 == *bytes {
            self.segments.release(id);
        }
        Ok(())
    }
}
