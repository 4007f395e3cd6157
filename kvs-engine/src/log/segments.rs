//! `SegmentManager` creates, seals and deletes the segment files of the log, and keeps the manifest up to date.
//!
//! The state after a crash:
//!
//! | crash after …                         | leaves …                                     | next open …          |
//! |---------------------------------------|----------------------------------------------|----------------------|
//! | a segment's file is created           | a file that the manifest does not list       | removes it           |
//! | the manifest lists the new segment    | an empty segment                             | appends to it        |
//! | a full segment is truncated           | a shorter file that is not sealed yet        | reads it to its end  |
//! | the manifest says that it is sealed   | a sealed segment                             |                      |
//! | a compaction's output is fsynced      | a file that the manifest does not list       | removes it           |
//! | the manifest lists output, not inputs | inputs that the manifest does not list       | removes them         |
//!
//! The file of one compacted input may be reused for the output of the next compaction; see `reuse.rs`.
//!
//! After a method returns [`Error::Poisoned`], the state on disk is unknown: the caller must poison the log.

pub(crate) mod ballast;
pub(crate) mod missing;
pub(crate) mod preallocation;
mod reuse;
pub(crate) mod segment;
pub(crate) mod snapshot;
pub(crate) mod supply;
pub(crate) mod table;
pub(crate) mod used;

use std::io;

use arc_swap::ArcSwap;
use rustix::fs::fstat;

use crate::error::{Error, Result};
use crate::log::format::manifest::{Manifest, Sealed, SegmentEntry};
use crate::log::format::{EXPIRY_VERSION, name_of};
use crate::storage::Storage;
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Arc, Lock as _, Mutex};
use preallocation::Preallocation;
use reuse::reuse;
use segment::{Segment, Unsealed};
use table::{SegmentTable, View};

pub(crate) struct SegmentManager {
    storage: Arc<dyn Storage>,
    /// The log ID: 32 hexadecimal digits in the manifest and in every segment.
    log: String,
    /// The current manifest. This lock has rank 1 in the lock order, and is held across I/O while the manifest is
    /// written.
    manifest: Mutex<Manifest>,
    /// Whether the manifest has the format version that allows expiry.
    has_expiry: AtomicBool,
    /// The highest fsynced sequence, which each new manifest records.
    synced_sequence: Arc<AtomicU64>,
    /// Maps slots to segments. This lock has rank 3 in the lock order.
    table: Mutex<SegmentTable>,
    /// The contents of the table, which readers access without a lock.
    view: ArcSwap<SegmentTable>,
    /// The number of the next segment.
    next_id: AtomicU64,
    /// The file of a compacted segment, kept for the output of the next compaction. The lock is never held with another
    /// lock or across I/O.
    reusable: Mutex<Option<Arc<Segment>>>,
}

impl SegmentManager {
    pub(super) fn new(
        storage: Arc<dyn Storage>,
        manifest: Manifest,
        synced_sequence: Arc<AtomicU64>,
        table: SegmentTable,
        next_id: AtomicU64,
    ) -> Self {
        Self {
            storage,
            log: manifest.log.clone(),
            has_expiry: AtomicBool::new(manifest.version >= EXPIRY_VERSION),
            manifest: Mutex::new(manifest),
            synced_sequence,
            view: ArcSwap::from_pointee(table.clone()),
            table: Mutex::new(table),
            next_id,
            reusable: Mutex::new(None),
        }
    }

    /// The log ID: 32 hexadecimal digits, unique to this log.
    pub(crate) fn log(&self) -> &str {
        &self.log
    }

    /// The current segments, by slot.
    pub(crate) fn view(&self) -> View {
        self.view.load()
    }

    /// All segments, in arbitrary order.
    pub(crate) fn all(&self) -> Vec<Arc<Segment>> {
        self.view().iter().cloned().collect()
    }

    /// Changes the table, and publishes the change to new views.
    pub(super) fn change_table(&self, change: impl FnOnce(&mut SegmentTable)) {
        let mut table = self.table.locked();
        change(&mut table);
        self.view.store(table.clone().into());
    }

    /// Changes the manifest and makes the change durable.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and [`Error::TooManyFiles`]: nothing changed. [`Error::Poisoned`]: it is unknown whether the
    /// old or the new manifest is on disk.
    pub(super) fn change_manifest(&self, change: impl FnOnce(&mut Manifest)) -> Result<()> {
        let mut manifest = self.manifest.locked();
        let mut next = manifest.clone();
        next.durable = self.synced_sequence.load(Ordering::Relaxed);
        change(&mut next);
        next.segments.sort_by_key(|entry| entry.id);
        next.generation += 1;
        next.stage(self.storage.as_ref()).map_err(|error| self.failure("writing the manifest", &error))?;
        // From here on, it is unknown which manifest a crash would leave. So any failure poisons the log, even a full
        // disk. The exception: if another program removed the staged manifest, the previous manifest is still the
        // current one.
        Manifest::commit(self.storage.as_ref()).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound if !next.is_current(self.storage.as_ref()) => {
                self.failure("replacing the manifest", &error)
            }
            _ => Error::Poisoned { reason: format!("replacing the manifest failed: {error}") },
        })?;
        *manifest = next;
        Ok(())
    }

    /// Whether the log may have sets that expire.
    pub(crate) fn may_have_expiry(&self) -> bool {
        self.has_expiry.load(Ordering::Acquire)
    }

    /// Raises the format version before the first set that expires is appended.
    ///
    /// # Errors
    /// As [`change_manifest`](Self::change_manifest).
    pub(super) fn allow_expiry(&self) -> Result<()> {
        if !self.may_have_expiry() {
            self.change_manifest(|manifest| manifest.version = EXPIRY_VERSION)?;
            self.has_expiry.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Classifies the error of a step that can be repeated: a temporary error is retried later, and any other error
    /// poisons the log.
    pub(super) fn failure(&self, context: &str, error: &io::Error) -> Error {
        // `NotFound` means that another program is removing the data directory. The open files may become the last copy
        // of the data, so reads and backups must still work.
        let is_last_copy = error.kind() == io::ErrorKind::NotFound;
        let transient = Error::transient(error).or_else(|| is_last_copy.then_some(Error::NoSpace));
        transient.unwrap_or_else(|| Error::Poisoned { reason: format!("{context} failed: {error}") })
    }

    /// Whether the data directory was removed: it has no links left, and no file can be created in it.
    pub(super) fn is_removed(&self) -> bool {
        let directory = self.storage.descriptor().map(fstat);
        directory.is_some_and(|found| found.is_ok_and(|directory| directory.st_nlink == 0))
    }

    /// Creates a segment of this size. The manifest does not list it yet.
    ///
    /// # Errors
    /// I/O errors.
    pub(super) fn create(&self, capacity: u64, preallocation: Preallocation) -> io::Result<Segment> {
        Segment::create_next(self.storage.as_ref(), &self.log, &self.next_id, capacity, preallocation)
    }

    /// Creates a segment and adds it to the manifest.
    pub(super) fn create_listed(&self, capacity: u64, preallocation: Preallocation) -> Result<Arc<Segment>> {
        let segment =
            self.create(capacity, preallocation).map_err(|error| self.failure("preparing a segment", &error))?;
        let entry = SegmentEntry { id: segment.id, sealed: None };
        let listed = self.change_manifest(|manifest| manifest.segments.push(entry));
        listed.inspect_err(|error| self.discard(&segment, error))?;
        Ok(self.insert(segment))
    }

    /// Assigns a slot to a segment.
    fn insert(&self, segment: Segment) -> Arc<Segment> {
        let segment = Arc::new(segment);
        self.change_table(|table| table.insert(Arc::clone(&segment)));
        segment
    }

    /// Truncates a full, fsynced segment to its records and marks it as sealed. Deletes a segment without records.
    pub(super) fn seal(&self, Unsealed { segment, contents: sealed }: &Unsealed) -> Result<()> {
        if sealed.records == 0 {
            let empty = std::slice::from_ref(segment);
            return self.replace(empty, None).map(|()| self.forget(empty));
        }
        let failed = "sealing a segment";
        segment.file.set_length(sealed.bytes).map_err(|error| self.failure(failed, &error))?;
        // A failed fsync must poison the log: if a second fsync succeeded, the data could still be lost.
        segment.file.sync_data().map_err(|error| Error::Poisoned { reason: format!("{failed} failed: {error}") })?;
        self.change_manifest(|manifest| {
            manifest.seal(segment.id, *sealed);
            manifest.sealed_through = manifest.sealed_through.max(sealed.last);
        })?;
        segment.mark_sealed(*sealed);
        Ok(())
    }

    /// Deletes segments and frees their slots. The manifest and the index must not refer to them.
    pub(super) fn forget(&self, segments: &[Arc<Segment>]) {
        segments.iter().for_each(|segment| self.delete(segment));
        self.change_table(|table| segments.iter().for_each(|segment| table.remove(segment)));
    }

    /// Deletes a new segment after `error` prevented listing it. After [`Error::Poisoned`] the file stays, because the
    /// manifest on disk may list it.
    pub(crate) fn discard(&self, segment: &Segment, error: &Error) {
        if !matches!(error, Error::Poisoned { .. }) {
            self.delete(segment);
        }
    }

    /// Deletes a file that the manifest does not list.
    pub(crate) fn delete(&self, segment: &Segment) {
        if let Err(error) = self.storage.remove(&name_of(segment.id)) {
            tracing::warn!(segment = segment.id, %error, "a file that is no longer needed could not be deleted");
        }
    }

    /// Creates the file for the output of a compaction. The manifest does not list it yet. The file is either new and
    /// has only a header, or it is reused and may be longer than the output.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn create_output(&self) -> io::Result<Segment> {
        let old = self.reusable.locked().take();
        let reused = old
            .and_then(|old| reuse(self.storage.as_ref(), &self.log, old, self.next_id.fetch_add(1, Ordering::Relaxed)));
        reused.map_or_else(|| self.create(0, Preallocation::Zeros), Ok)
    }

    /// Replaces a compaction's inputs by its output in the manifest, durably. After that, the inputs can be deleted.
    pub(super) fn replace(&self, inputs: &[Arc<Segment>], output: Option<(&Segment, Sealed)>) -> Result<()> {
        self.change_manifest(|manifest| {
            manifest.segments.retain(|entry| inputs.iter().all(|input| input.id != entry.id));
            let entry = output.map(|(segment, sealed)| SegmentEntry { id: segment.id, sealed: Some(sealed) });
            manifest.segments.extend(entry);
        })
    }

    /// Assigns a slot to a compaction's output, so that the index can refer to it.
    pub(crate) fn adopt(&self, segment: Segment, sealed: Sealed) -> Arc<Segment> {
        segment.mark_sealed(sealed);
        self.insert(segment)
    }

    /// Deletes the inputs of a compaction, except one file that the next compaction may overwrite.
    /// [`delete_reusable`](Self::delete_reusable) deletes that file.
    pub(crate) fn forget_inputs(&self, inputs: &[Arc<Segment>]) {
        let Some((kept, others)) = inputs.split_last() else { return };
        self.change_table(|table| inputs.iter().for_each(|segment| table.remove(segment)));
        let before = self.reusable.locked().replace(Arc::clone(kept));
        others.iter().chain(&before).for_each(|segment| self.delete(segment));
    }

    /// Deletes the file that is kept for the output of the next compaction.
    pub(crate) fn delete_reusable(&self) {
        let kept = self.reusable.locked().take();
        kept.iter().for_each(|segment| self.delete(segment));
    }
}
