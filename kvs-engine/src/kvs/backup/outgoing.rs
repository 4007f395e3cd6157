//! `Outgoing` is a copy of a store whose receiver needs the names and sizes of all files first, as a new member does. It
//! has no directory: its segments are read from the store, and its few other files are in memory.
//!
//! Invariants: a segment is verified before any of its bytes is returned. The manifest is the last file.

use std::io::{self, Read as _};

use super::create::{manifest_of_copy, read_if_exists};
use crate::error::{Error, Result};
use crate::kvs::response::StoreLog;
use crate::kvs::verify::Report;
use crate::kvs::verify::online::read_checked;
use crate::log::format::manifest::{MANIFEST_NAME, Manifest, Sealed, SegmentEntry};
use crate::log::format::name_of;
use crate::log::segments::holds::Hold;
use crate::log::segments::snapshot::{Part, Snapshot};
use crate::storage::Storage;
use crate::system::sync::{Arc, Lock as _, Mutex, StdArc};

/// A copy that can be read once.
pub struct Outgoing {
    /// The segments of `manifest`, and then `others`.
    files: Vec<(String, u64)>,
    manifest: Manifest,
    others: Vec<Vec<u8>>,
    storage: Arc<dyn Storage>,
    hold: StdArc<Hold>,
    /// The position and the content of the file that is being read. The lock is held across I/O.
    current: Mutex<Option<(usize, Vec<u8>)>>,
}

impl Outgoing {
    pub(in crate::kvs) fn of(log: &StoreLog, also: &[&str]) -> Result<Self> {
        log.commit.flush()?;
        let Snapshot { manifest, parts, last_sequence } = Snapshot::of(&log.segments, log.commit.visible_sequence());
        let hold = log.segments.holds.hold(parts.iter().map(|part| Arc::clone(&part.segment)));
        let (mut files, mut segments, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for part in parts {
            let id = part.segment.id;
            let sealed = match part.sealed {
                Some(sealed) => sealed,
                None => read_intact(&*log.storage, &manifest, &part)?.1,
            };
            if sealed.records == 0 {
                hold.release(id);
                continue;
            }
            files.push((name_of(id), sealed.bytes));
            segments.push(SegmentEntry { id, sealed: Some(sealed) });
        }
        let manifest = manifest_of_copy(manifest, segments, last_sequence);
        let mut add = |name: &str, content: Vec<u8>| {
            files.push((name.to_owned(), content.len() as u64));
            others.push(content);
        };
        for name in also {
            if let Some(content) = read_if_exists(&*log.storage, name)? {
                add(name, content);
            }
        }
        add(MANIFEST_NAME, manifest.to_line());
        Ok(Self { files, manifest, others, storage: Arc::clone(&log.storage), hold, current: Mutex::new(None) })
    }

    /// The name and the length of each file.
    #[must_use]
    pub fn files(&self) -> &[(String, u64)] {
        &self.files
    }

    /// Fills `buffer` from the file at this position of [`files`](Self::files). Reading its end releases the file.
    ///
    /// # Errors
    /// [`Error::Corruption`], and I/O errors; of the kind `StorageFull` if the store has cancelled the copy.
    pub fn read(&self, position: usize, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let (name, bytes) = &self.files[position];
        let mut current = self.current.locked();
        let content = match current.take().filter(|(loaded, _)| *loaded == position) {
            Some((_, content)) => content,
            None => self.load(position)?,
        };
        let mut file = io::Cursor::new(&content);
        file.set_position(offset);
        file.read_exact(buffer).map_err(|error| Error::io(format!("reading {name} for a copy"), error))?;
        if file.position() < *bytes {
            *current = Some((position, content));
        } else if let Some(segment) = self.manifest.segments.get(position) {
            self.hold.release(segment.id);
        }
        Ok(())
    }

    fn load(&self, position: usize) -> Result<Vec<u8>> {
        let Some(&SegmentEntry { id, sealed }) = self.manifest.segments.get(position) else {
            return Ok(self.others[position - self.manifest.segments.len()].clone());
        };
        let part = Part { segment: self.hold.segment(id)?, sealed, end: self.files[position].1 };
        Ok(read_intact(&*self.storage, &self.manifest, &part)?.0)
    }
}

fn read_intact(storage: &dyn Storage, manifest: &Manifest, part: &Part) -> Result<(Vec<u8>, Sealed)> {
    let mut report = Report::default();
    let read = read_checked(storage, &manifest.log, part, &mut report)?;
    report.check("").map(|()| read)
}
