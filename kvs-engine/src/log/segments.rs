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
//! Invariant: while a thread holds the manifest's lock, the `SegmentTable` has every segment that the manifest lists.
//!
//! After a method returns [`Error::Poisoned`], the state on disk is unknown: the caller must poison the log.

pub(crate) mod holds;
pub(crate) mod missing;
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
use crate::log::format::manifest::{Manifest, SegmentEntry};
use crate::log::format::{COLLECTIONS_VERSION, EXPIRY_VERSION, FIELD_TIMES_VERSION, PAGED_STRINGS_VERSION, name_of};
use crate::log::preallocation::Preallocation;
use crate::storage::Storage;
use crate::system::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex};
use holds::Holds;
use reuse::reuse;
use segment::{Segment, Unsealed};
use table::{SegmentTable, View};

pub(crate) struct SegmentManager {
    storage: Arc<dyn Storage>,
    /// The log ID: 32 hexadecimal digits in the manifest and in every segment.
    log: String,
    /// The current manifest. This lock is held across I/O while the manifest is written; `log.rs` has the lock order.
    manifest: Mutex<Manifest>,
    /// The manifest's lasting format version, for readers that don't take its lock.
    version: AtomicU32,
    /// Whether the manifest has the mark of flushes, for the same readers.
    has_flush_mark: AtomicBool,
    /// Counts the calls of [`mark_flush`](Self::mark_flush).
    flush_marks: AtomicU64,
    /// The highest fsynced sequence. Each new manifest stores this number.
    synced_sequence: Arc<AtomicU64>,
    /// Maps slots to segments. Readers access it without a lock.
    table: ArcSwap<SegmentTable>,
    /// The number of the next segment.
    next_id: AtomicU64,
    /// The file of a compacted segment, kept for the output of the next compaction. The lock is never held with another
    /// lock or across I/O.
    reusable: Mutex<Option<Arc<Segment>>>,
    pub(crate) holds: Holds,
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
            version: AtomicU32::new(manifest.lasting_version()),
            has_flush_mark: AtomicBool::new(manifest.flush.is_some()),
            flush_marks: AtomicU64::new(0),
            manifest: Mutex::new(manifest),
            synced_sequence,
            table: ArcSwap::from_pointee(table),
            next_id,
            reusable: Mutex::new(None),
            holds: Holds::default(),
        }
    }

    /// The log ID: 32 hexadecimal digits, unique to this log.
    pub(crate) fn log(&self) -> &str {
        &self.log
    }

    /// The current segments, by slot.
    pub(crate) fn view(&self) -> View {
        self.table.load()
    }

    /// All segments, in arbitrary order.
    pub(crate) fn all(&self) -> Vec<Arc<Segment>> {
        self.view().iter().cloned().collect()
    }

    /// The space of replaced segments that only running copies still [hold](holds).
    pub(crate) fn stranded_bytes(&self) -> u64 {
        self.holds.stranded_bytes(&self.view())
    }

    /// Replaces the table by a changed copy. If another thread changes the table meanwhile, calls `change` again.
    fn change_table(&self, change: impl Fn(&mut SegmentTable)) {
        self.table.rcu(|table| {
            let mut table = SegmentTable::clone(table);
            change(&mut table);
            table
        });
    }

    /// Changes the manifest and makes the change durable. If there is an `added` segment, also lists that segment and
    /// assigns it a slot.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and [`Error::TooManyFiles`]: nothing changed. [`Error::Poisoned`]: it is unknown whether the
    /// old or the new manifest is on disk.
    pub(super) fn change_manifest(
        &self,
        added: Option<&Arc<Segment>>,
        change: impl FnOnce(&mut Manifest),
    ) -> Result<()> {
        let mut manifest = self.manifest.locked();
        let mut next = manifest.clone();
        next.durable = self.synced_sequence.load(Ordering::Relaxed);
        change(&mut next);
        next.segments.extend(added.map(|added| SegmentEntry { id: added.id, sealed: added.sealed.get().copied() }));
        next.segments.sort_by_key(|entry| entry.id);
        next.generation += 1;
        next.stage(self.storage.as_ref()).map_err(|error| self.failure("writing the manifest", &error))?;
        // From here on, a crash could leave either manifest. So any failure poisons the log, even a full disk. There is
        // one exception: if another program removed `MANIFEST.new`, the previous manifest is certainly still current.
        Manifest::commit(self.storage.as_ref()).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound if !next.is_current(self.storage.as_ref()) => {
                self.failure("replacing the manifest", &error)
            }
            _ => Error::Poisoned { reason: format!("replacing the manifest failed: {error}") },
        })?;
        self.has_flush_mark.store(next.flush.is_some(), Ordering::SeqCst);
        *manifest = next;
        if let Some(added) = added {
            self.change_table(|table| table.insert(Arc::clone(added)));
        }
        Ok(())
    }

    /// Whether the log may contain set records with an expiry time.
    pub(crate) fn may_have_expiry(&self) -> bool {
        self.version.load(Ordering::Acquire) >= EXPIRY_VERSION
    }

    /// Whether the log may contain the heads or pages of collections.
    pub(crate) fn may_have_collections(&self) -> bool {
        self.version.load(Ordering::Acquire) >= COLLECTIONS_VERSION
    }

    /// Whether the log may contain hashes with fields that expire.
    pub(crate) fn may_have_field_times(&self) -> bool {
        self.version.load(Ordering::Acquire) >= FIELD_TIMES_VERSION
    }

    /// Whether the log may contain the heads of paged strings.
    pub(crate) fn may_have_paged_strings(&self) -> bool {
        self.version.load(Ordering::Acquire) >= PAGED_STRINGS_VERSION
    }

    /// Raises the format version to at least `version`, durably.
    ///
    /// # Errors
    /// As [`change_manifest`](Self::change_manifest).
    pub(super) fn raise_version(&self, version: u32) -> Result<()> {
        if self.version.load(Ordering::Acquire) < version {
            self.change_manifest(None, |manifest| manifest.raise_version(version))?;
            self.version.fetch_max(version, Ordering::Release);
        }
        Ok(())
    }

    /// The format version of the manifest, apart from its mark for flushes.
    pub(crate) fn version(&self) -> u32 {
        self.version.load(Ordering::Acquire)
    }

    /// Whether the log may contain the records of flushes.
    pub(crate) fn has_flush_mark(&self) -> bool {
        self.has_flush_mark.load(Ordering::SeqCst)
    }

    /// See [`Manifest::counts_flush_at`].
    pub(crate) fn counts_flush_at(&self, sequence: u64) -> bool {
        self.manifest.locked().counts_flush_at(sequence)
    }

    /// How often the mark of flushes has been requested.
    pub(crate) fn flush_marks(&self) -> u64 {
        self.flush_marks.load(Ordering::SeqCst)
    }

    /// Gives the manifest the mark of flushes, durably.
    pub(super) fn mark_flush(&self) -> Result<()> {
        self.flush_marks.fetch_add(1, Ordering::SeqCst);
        // The lock waits for a removal of the mark that has missed this call.
        let is_marked = self.manifest.locked().flush.is_some();
        if is_marked { Ok(()) } else { self.change_manifest(None, Manifest::mark_flush) }
    }

    /// Removes the mark, unless it has been requested again since [`flush_marks`](Self::flush_marks) was `marks`.
    pub(super) fn unmark_flush(&self, marks: u64) -> Result<()> {
        self.change_manifest(None, |manifest| {
            if self.flush_marks() == marks {
                manifest.unmark_flush();
            }
        })
    }

    /// Classifies the I/O error of a retryable step. A temporary error allows a later retry. Any other error becomes
    /// `Error::Poisoned`.
    pub(super) fn failure(&self, context: &str, error: &io::Error) -> Error {
        // `NotFound` means that another program is removing the data directory. The open files may become the last copy
        // of the data. Treat the error as a full disk instead of poisoning the log, so that reads and backups still
        // work.
        let is_last_copy = error.kind() == io::ErrorKind::NotFound;
        let transient = Error::transient(error).or_else(|| is_last_copy.then_some(Error::NoSpace));
        transient.unwrap_or_else(|| Error::Poisoned { reason: format!("{context} failed: {error}") })
    }

    /// Whether the data directory was removed. Its link count is then zero, and no file can be created in it.
    pub(super) fn is_removed(&self) -> bool {
        let directory = self.storage.descriptor().map(fstat);
        directory.is_some_and(|found| found.is_ok_and(|directory| directory.st_nlink == 0))
    }

    /// Creates a segment of this size. The manifest does not list it yet.
    ///
    /// # Errors
    /// I/O errors.
    pub(super) fn create(&self, capacity: u64, preallocation: Preallocation) -> io::Result<Arc<Segment>> {
        Segment::create_next(self.storage.as_ref(), &self.log, &self.next_id, capacity, preallocation).map(Arc::new)
    }

    /// Creates a segment and adds it to the manifest.
    pub(super) fn create_listed(&self, capacity: u64, preallocation: Preallocation) -> Result<Arc<Segment>> {
        let segment =
            self.create(capacity, preallocation).map_err(|error| self.failure("preparing a segment", &error))?;
        self.change_manifest(Some(&segment), |_| {}).inspect_err(|error| self.discard(&segment, error))?;
        Ok(segment)
    }

    /// Truncates a full, fsynced segment after its last record and marks it as sealed. If the segment has no records,
    /// deletes it instead.
    pub(super) fn seal(&self, Unsealed { segment, contents: sealed }: &Unsealed) -> Result<()> {
        if sealed.records == 0 {
            let empty = std::slice::from_ref(segment);
            return self.replace(empty, None).map(|()| self.forget(empty));
        }
        let failed = "sealing a segment";
        segment.file.set_length(sealed.bytes).map_err(|error| self.failure(failed, &error))?;
        // A failed fsync must poison the log, because a retry could report success although the data is lost.
        segment.file.sync_data().map_err(|error| Error::Poisoned { reason: format!("{failed} failed: {error}") })?;
        self.change_manifest(None, |manifest| {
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

    /// Deletes a new segment that could not be added to the manifest because of `error`. The exception is
    /// [`Error::Poisoned`]: the file then stays, because the manifest on disk may list it.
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

    /// Creates the file for the output of a compaction. The manifest does not list it yet. A new file has only a
    /// header. A reused file keeps its old length, which may exceed the length of the output.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn create_output(&self) -> io::Result<Arc<Segment>> {
        let old = self.reusable.locked().take();
        let reused = old
            .and_then(|old| reuse(self.storage.as_ref(), &self.log, old, self.next_id.fetch_add(1, Ordering::Relaxed)));
        reused.map(Arc::new).map_or_else(|| self.create(0, Preallocation::Zeros), Ok)
    }

    /// See [`Log::replace`](super::Log::replace).
    pub(super) fn replace(&self, inputs: &[Arc<Segment>], output: Option<&Arc<Segment>>) -> Result<()> {
        let is_kept = |entry: &SegmentEntry| inputs.iter().all(|input| input.id != entry.id);
        self.change_manifest(output, |manifest| manifest.segments.retain(is_kept))
    }

    /// Deletes the inputs of a compaction, except one file that the next compaction may overwrite.
    /// [`delete_reusable`](Self::delete_reusable) deletes that file.
    pub(crate) fn delete_inputs(&self, inputs: &[Arc<Segment>]) {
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
