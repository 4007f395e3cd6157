//! `Incoming` makes a store from the files of a copy, in one pass: it verifies, writes and indexes each segment from one
//! buffer, and ends with a checkpoint. So the store opens without reading its segments. A restore and a new member both
//! use it.
//!
//! Invariants: the segments come first. The manifest is committed last, and only if it lists exactly these segments.
//!
//! | crash after …                       | leaves …                                             |
//! |-------------------------------------|------------------------------------------------------|
//! | a segment or another file is added  | files without a manifest: opening fails              |
//! | `CHECKPOINT` is written             | the same                                             |
//! | `MANIFEST.new` is renamed           | the same, or the complete store                      |

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::path::Path;

use crate::error::{Error, Result};
use crate::kvs::checkpoint::{self, CHECKPOINT_NAME, MIN_LOG_BYTES, Start};
use crate::kvs::replay::{Findings, Replay};
use crate::kvs::summaries::Summaries;
use crate::log::format::header::log_of;
use crate::log::format::manifest::{Holds, MANIFEST_NAME, Manifest, NEW_MANIFEST_NAME, Sealed};
use crate::log::format::{MAX_FILE_BYTES, id_of, name_of};
use crate::log::recovery::reader::Opening;
use crate::log::segments::segment::Segment;
use crate::log::segments::table::SegmentTable;
use crate::storage::directory::existing;
use crate::storage::{Storage, write_all_at};
use crate::system::sync::Arc;

/// A store that is being copied into an empty directory.
pub struct Incoming<S = Box<dyn Storage>> {
    to: S,
    start: Start,
    findings: Findings,
    table: SegmentTable,
    /// The log in the header of the first segment.
    log: Option<String>,
    /// Each segment by its number, with the lines that it has.
    segments: BTreeMap<u64, (Arc<Segment>, Sealed)>,
}

impl Incoming {
    /// No file of a store is longer.
    pub const MAX_FILE_BYTES: u64 = MAX_FILE_BYTES;

    /// Begins a copy of `bytes` bytes.
    ///
    /// # Errors
    /// I/O errors.
    pub fn begin(directory: &Path, bytes: u64) -> Result<Self> {
        Ok(Self::new(Box::new(existing(directory)?), bytes))
    }
}

impl<S: Deref<Target = dyn Storage>> Incoming<S> {
    pub(super) fn new(to: S, bytes: u64) -> Self {
        let findings = Findings::new(Summaries::create(&*to, bytes, bytes));
        let table = SegmentTable::default();
        Self { to, start: Start::empty(), findings, table, log: None, segments: BTreeMap::new() }
    }

    /// Adds a file, durably.
    ///
    /// # Errors
    /// [`Error::Corruption`] if a segment is damaged, and I/O errors.
    pub fn add(&mut self, name: &str, content: &[u8]) -> Result<()> {
        let segment = id_of(name);
        let name = if name == MANIFEST_NAME { NEW_MANIFEST_NAME } else { name };
        let path = self.to.path(name);
        let failed = |error| Error::io(format!("writing {}", path.display()), error);
        if segment.is_none() {
            // A directory that has lost the names of its segments would open as an empty store.
            self.to.sync_folder().map_err(failed)?;
        }

        let file = self.to.create(name).map_err(failed)?;
        write_all_at(file.as_ref(), content, 0).map_err(failed)?;
        file.begin_writeback(0, content.len() as u64);
        if let Some(id) = segment {
            self.index(id, content)?;
        }
        file.sync_data().map_err(failed)
    }

    /// Verifies the lines of a segment that has just been written, and adds its records to the index.
    fn index(&mut self, id: u64, content: &[u8]) -> Result<()> {
        let storage = &*self.to;
        let log = self.log.get_or_insert_with(|| log_of(content).unwrap_or_default());
        let segment = Arc::new(Segment::open(storage, log, id)?);
        self.table.insert(Arc::clone(&segment));

        let replay = Replay::new(&self.start, storage, &self.findings);
        let opening = Opening {
            storage,
            known: &self.start.known,
            readers: 1,
            visit: &|table, segment, records| replay.visit(table, segment, records),
            table: std::mem::take(&mut self.table),
        };
        let lines = opening.visit_lines(&segment, content, None);
        self.table = opening.table;
        self.segments.insert(id, (segment, lines?));
        Ok(())
    }

    /// Completes the store. Returns the summaries of its records, if it is large enough to need them.
    ///
    /// # Errors
    /// [`Error::Corruption`] if the manifest is missing or does not fit the segments, and I/O errors.
    pub fn finish(self) -> Result<Option<Summaries>> {
        let storage = &*self.to;
        let failed = |error: io::Error| Error::io(format!("completing {}", storage.path("").display()), error);
        let missing = || Error::corrupt(storage.path(MANIFEST_NAME), "the copy has no manifest");
        let manifest = Manifest::read_file(storage, NEW_MANIFEST_NAME)?.ok_or_else(missing)?;
        manifest.check_holds(Holds::Records, storage)?;
        let segments = self.sealed_segments(&manifest)?;

        // Without a checkpoint, the store reads its log, and chooses another hash key.
        if manifest.sealed_bytes() >= MIN_LOG_BYTES && !self.findings.collided() {
            Replay::new(&self.start, storage, &self.findings).finish(&segments);
            let file = storage.create(CHECKPOINT_NAME).map_err(failed)?;
            checkpoint::write_at_rest(file.as_ref(), &manifest, &self.start, &segments).map_err(failed)?;
        }
        Manifest::commit(storage).map_err(failed)?;
        Ok(self.findings.into_summaries())
    }

    /// Compares the segments with the manifest, and marks them as sealed.
    fn sealed_segments(&self, manifest: &Manifest) -> Result<Vec<Arc<Segment>>> {
        let corrupt = |id, reason: &str| Error::corrupt(self.to.path(&name_of(id)), reason);
        if let Some(absent) = manifest.segments.iter().find(|listed| !self.segments.contains_key(&listed.id)) {
            return Err(corrupt(absent.id, "the manifest lists this file, but the copy lacks it"));
        }
        let mut segments = Vec::with_capacity(self.segments.len());
        for (&id, (segment, lines)) in &self.segments {
            let fits = |listed: &Sealed| *listed == Sealed { compacted_at: listed.compacted_at, ..*lines };
            let Some(sealed) = manifest.sealed(id).filter(fits).filter(|_| self.log.as_ref() == Some(&manifest.log))
            else {
                return Err(corrupt(id, "this file of the copy is not the segment that the manifest lists"));
            };
            segment.mark_sealed(sealed);
            segments.push(Arc::clone(segment));
        }
        Ok(segments)
    }
}
