//! `Segment` creates and opens one file of the log, and tracks its sizes. The file has a header line followed by
//! records. Until the segment is sealed, the rest of the file is filled with zeros.
//!
//! Invariants:
//! * bytes below `written` never change;
//! * the file of a sealed segment is not written again, because a backup may share it as a hard link. There are two
//!   exceptions. Recovery may unseal the last segment, and a compaction may reuse a file that was never shared
//!   (`reuse.rs`);
//! * a file for appends is preallocated and fsynced before its first record. So an append does not change the file's
//!   length, and unwritten bytes read as zero after a crash.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::error::{Error, Result, is_full};
use crate::log::format::header::{MAX_HEADER_BYTES, header_bytes_of, header_line};
use crate::log::format::manifest::Sealed;
use crate::log::format::{MAX_FILE_BYTES, absence, frame, name_of};
use crate::log::preallocation::{Preallocation, zero};
use crate::storage::{Mapped, Storage, StorageFile, read_exact_at, write_all_at};
use crate::system::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex, OnceLock};

/// The maximum number of existing file names that `create_next` skips. The limit prevents an endless loop if a faulty
/// disk reports every name as taken.
const MAX_TAKEN_NAMES: u32 = 10_000;

/// One file of the log.
pub(crate) struct Segment {
    /// The number in the file name; not reused while the log is open.
    pub(crate) id: u64,
    pub(crate) file: Arc<dyn StorageFile>,
    /// Where the first record begins.
    pub(crate) header_bytes: u64,
    /// The file's preallocated length. Records never go beyond it.
    pub(crate) capacity: u64,
    /// The offset at which the next line will be appended, after all queued lines. Only grows.
    pub(crate) appended: AtomicU64,
    /// End of the bytes that are visible to readers: written to the file, and durable under the sync policy. Only
    /// grows.
    pub(crate) written: AtomicU64,
    /// Where the space begins that is only [reserved](Preallocation::Reserved), and was never written.
    pub(crate) reserved_from: AtomicU64,
    /// Bytes of records that the index refers to; the store updates this count.
    pub(crate) live_bytes: AtomicU64,
    /// See [`kept_bytes`](Self::kept_bytes).
    pub(crate) kept_bytes: AtomicU64,
    /// A lower bound for the expiry times of the segment's keys, in milliseconds since 1970; `u64::MAX` if no key
    /// expires.
    pub(crate) first_expiry: AtomicU64,
    /// Whether the segment may have the head of a list or of a sorted set; the store sets it.
    pub(crate) has_queues: AtomicBool,
    /// When the segment was last found damaged or unreadable. Such a segment is left unchanged, so that it can
    /// be verified and repaired. The lock is never held across I/O or with another lock.
    pub(crate) damaged_at: Mutex<Option<Instant>>,
    /// Whether its lines were verified when the log was opened, or since.
    pub(crate) was_walked: AtomicBool,
    /// Whether the file is private: this process created it, and no backup has linked it.
    own: AtomicBool,
    /// Whether another program has truncated the file.
    pub(crate) truncated: AtomicBool,
    /// The segment's slot in the `SegmentTable`.
    slot: AtomicU32,
    /// Set when the segment is sealed.
    pub(crate) sealed: OnceLock<Sealed>,
    /// The memory map of the file, created on the first read; `None` if mapping failed.
    mapped: OnceLock<Option<Mapped>>,
}

/// A segment that is not sealed yet. It is either prepared for later appends, active, or full and waiting to be sealed.
#[derive(Debug, Clone)]
pub(crate) struct Unsealed {
    pub(crate) segment: Arc<Segment>,
    /// The lines that were appended so far, including queued ones.
    pub(crate) contents: Sealed,
}

impl Unsealed {
    pub(crate) fn empty(segment: Arc<Segment>) -> Self {
        Self { contents: Sealed { bytes: segment.header_bytes, ..Sealed::default() }, segment }
    }

    pub(crate) fn has_room(&self, bytes: u64) -> bool {
        self.contents.bytes + bytes <= self.segment.capacity
    }
}

impl std::fmt::Debug for Segment {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Segment")
            .field("id", &self.id)
            .field("sealed", &self.sealed.get())
            .finish_non_exhaustive()
    }
}

impl Segment {
    /// Creates, fills and fsyncs the file of a new segment with room for `capacity` bytes, header included. The file's
    /// name becomes durable with the next fsync of the directory. Replacing the manifest begins with such an fsync.
    ///
    /// # Errors
    /// I/O errors; the new file is deleted if possible.
    pub(crate) fn create(
        storage: &dyn Storage,
        log: &str,
        id: u64,
        capacity: u64,
        preallocation: Preallocation,
    ) -> io::Result<Self> {
        let name = name_of(id);
        let file = storage.create(&name)?;
        file.write_in_place();
        let header = header_line(log, id);
        let filled = preallocation.fill(file.as_ref(), &header, capacity).and_then(|()| file.sync_data());
        filled.inspect_err(|_| drop(storage.remove(&name)))?;
        let reserved_from = AtomicU64::new(if preallocation == Preallocation::Reserved { 0 } else { capacity });
        Ok(Self { own: AtomicBool::new(true), reserved_from, ..Self::new(id, file, header.len() as u64, capacity) })
    }

    /// As [`create`](Self::create), but takes the segment number from `numbers`. Skips a number whose file name is
    /// taken, for example by a user's file or directory.
    ///
    /// # Errors
    /// As [`create`](Self::create).
    pub(crate) fn create_next(
        storage: &dyn Storage,
        log: &str,
        numbers: &AtomicU64,
        capacity: u64,
        preallocation: Preallocation,
    ) -> io::Result<Self> {
        for _ in 0..MAX_TAKEN_NAMES {
            let id = numbers.fetch_add(1, Ordering::Relaxed);
            match Self::create(storage, log, id, capacity, preallocation) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => return created,
            }
        }
        Err(io::ErrorKind::AlreadyExists.into())
    }

    /// Creates a segment in the file of an obsolete segment, by overwriting the old header. Does not fsync the file.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn over(file: Arc<dyn StorageFile>, log: &str, id: u64) -> io::Result<Self> {
        let header = header_line(log, id);
        write_all_at(file.as_ref(), &header, 0)?;
        Ok(Self { own: AtomicBool::new(true), ..Self::new(id, file, header.len() as u64, 0) })
    }

    /// Opens the segment in an existing file, and checks its header.
    ///
    /// # Errors
    /// [`Error::Corruption`] if the file is missing or the header does not belong to this segment.
    pub(crate) fn open(storage: &dyn Storage, log: &str, id: u64) -> Result<Self> {
        let name = name_of(id);
        let path = storage.path(&name);
        let corrupt = |reason: &str| Error::corrupt(&path, reason);
        let failed = |error| Error::io(format!("opening {}", path.display()), error);
        let file = storage.open(&name).map_err(|error| absence(&error).map_or_else(|| failed(error), corrupt))?;
        let length = file.length().map_err(failed)?;
        if length == 0 {
            return Err(corrupt("the manifest lists this file, but it is empty"));
        }
        if length > MAX_FILE_BYTES {
            return Err(corrupt("the file is larger than any segment"));
        }
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX).min(MAX_HEADER_BYTES)];
        read_exact_at(file.as_ref(), &mut bytes, 0).map_err(failed)?;
        let line = frame::read_line(&bytes).map_err(|defect| corrupt(defect.reason()))?;
        let Some(header_bytes) = header_bytes_of(&bytes, log, id) else {
            let what = String::from_utf8_lossy(line.payload).into_owned();
            return Err(corrupt(&format!("this is the file of another segment or log: {what}")));
        };
        Ok(Self::new(id, file, header_bytes as u64, length))
    }

    /// Opens the file of this sealed segment again, and zero-fills it up to `capacity` for more appends. If the disk is
    /// full, the returned segment has no room for more records.
    ///
    /// # Errors
    /// I/O errors.
    pub(crate) fn reopen(&self, storage: &dyn Storage, capacity: u64) -> io::Result<Self> {
        let (file, bytes) = (storage.open(&name_of(self.id))?, self.disk_bytes());
        let capacity = match zero(file.as_ref(), bytes, capacity) {
            // Release the space that was reserved so far: smaller allocations may be able to use it.
            Err(error) if is_full(&error) => file.set_length(bytes).map(|()| bytes)?,
            filled => filled.map(|()| capacity)?,
        };
        file.sync_data()?;
        let reopened = Self::new(self.id, file, self.header_bytes, capacity);
        reopened.mark_visible(bytes);
        reopened.first_expiry.store(self.first_expiry.load(Ordering::Relaxed), Ordering::Relaxed);
        reopened.has_queues.store(self.has_queues.load(Ordering::Relaxed), Ordering::Relaxed);
        Ok(reopened)
    }

    fn new(id: u64, file: Arc<dyn StorageFile>, header_bytes: u64, capacity: u64) -> Self {
        Self {
            id,
            file,
            header_bytes,
            capacity,
            appended: AtomicU64::new(header_bytes),
            written: AtomicU64::new(header_bytes),
            reserved_from: AtomicU64::new(capacity),
            live_bytes: AtomicU64::new(0),
            kept_bytes: AtomicU64::new(0),
            first_expiry: AtomicU64::new(u64::MAX),
            has_queues: AtomicBool::new(false),
            damaged_at: Mutex::new(None),
            was_walked: AtomicBool::new(false),
            own: AtomicBool::new(false),
            truncated: AtomicBool::new(false),
            slot: AtomicU32::new(0),
            sealed: OnceLock::new(),
            mapped: OnceLock::new(),
        }
    }

    /// The path of the segment's file, for messages.
    pub(crate) fn path(&self, storage: &dyn Storage) -> PathBuf {
        storage.path(&name_of(self.id))
    }

    /// The error for damage at an offset in the segment's file.
    pub(crate) fn corruption(
        &self,
        storage: &dyn Storage,
        offset: u64,
        sequence: u64,
        reason: impl Into<String>,
    ) -> Error {
        Error::Corruption { file: self.path(storage), offset, sequence, reason: reason.into() }
    }

    /// The error for a failed read at an offset in the segment's file.
    pub(crate) fn read_failed(&self, storage: &dyn Storage, offset: u64, error: io::Error) -> Error {
        Error::io(format!("reading {} at byte {offset}", self.path(storage).display()), error)
    }

    /// The bytes up to `written`, if the file can be mapped into memory.
    pub(crate) fn mapped(&self) -> Option<&[u8]> {
        if self.sealed.get().is_none() && !self.file.map_shows_writes() {
            return None;
        }
        let mapped = self.mapped.get_or_init(|| self.file.map()).as_ref()?;
        (**mapped).as_ref().get(..usize::try_from(self.written.load(Ordering::Acquire)).ok()?)
    }

    /// Marks the file as shared. Call it before a backup links the file.
    pub(crate) fn share(&self) {
        self.own.store(false, Ordering::Release);
    }

    /// Whether the file is private: this process created it, and no backup has linked it.
    pub(crate) fn is_own(&self) -> bool {
        self.own.load(Ordering::Acquire)
    }

    /// The segment's slot in the segment table.
    pub(crate) fn slot(&self) -> u32 {
        self.slot.load(Ordering::Relaxed)
    }

    /// Sets the slot. The table calls this before any other thread can see the segment.
    pub(super) fn set_slot(&self, slot: u32) {
        self.slot.store(slot, Ordering::Relaxed);
    }

    /// Total size of the records, without the header. Includes queued records, because the index already refers to them
    /// and `reclaimable_bytes` would otherwise be too low.
    pub(crate) fn record_bytes(&self) -> u64 {
        let end = self.sealed.get().map_or_else(|| self.appended.load(Ordering::Relaxed), |sealed| sealed.bytes);
        end.saturating_sub(self.header_bytes)
    }

    /// Whether a compaction might make the segment smaller.
    pub(crate) fn may_shrink(&self) -> bool {
        // A removal record that an earlier compaction had to keep may have become obsolete.
        self.live_bytes.load(Ordering::Relaxed) < self.record_bytes() || self.kept_bytes() > 0
    }

    /// The size in bytes of the removal records that a compaction kept in this segment. A compaction keeps such a
    /// record if another segment may still have an older value of the removed key.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.kept_bytes.load(Ordering::Relaxed)
    }

    /// Estimated size of the output if this segment is compacted, in bytes.
    pub(crate) fn estimated_output_bytes(&self) -> u64 {
        self.live_bytes.load(Ordering::Relaxed) + self.kept_bytes()
    }

    /// Estimated space that a compaction of this segment would free, in bytes.
    pub(crate) fn reclaimable_bytes(&self) -> u64 {
        self.record_bytes().saturating_sub(self.estimated_output_bytes())
    }

    /// Records that the segment is damaged or unreadable.
    pub(crate) fn note_damage(&self) {
        *self.damaged_at.locked() = Some(Instant::now());
    }

    /// Records and logs the first damage of the segment.
    pub(crate) fn report_damage(&self, error: &Error) {
        if !self.is_damaged() {
            tracing::error!(%error, "a data file is damaged");
            self.note_damage();
        }
    }

    /// Whether the segment was found damaged or unreadable.
    pub(crate) fn is_damaged(&self) -> bool {
        self.damaged_since().is_some()
    }

    /// Time since the segment was last found damaged or unreadable; `None` if that never happened.
    pub(crate) fn damaged_since(&self) -> Option<Duration> {
        self.damaged_at.locked().map(|at| at.elapsed())
    }

    /// The length of the file on disk.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.sealed.get().map_or(self.capacity, |sealed| sealed.bytes)
    }

    /// Records that all bytes below `end` are written and visible.
    pub(crate) fn mark_visible(&self, end: u64) {
        self.appended.fetch_max(end, Ordering::Relaxed);
        self.written.fetch_max(end, Ordering::Release);
    }

    /// Records that the segment is sealed and that all its records are visible.
    pub(crate) fn mark_sealed(&self, sealed: Sealed) {
        self.mark_visible(sealed.bytes);
        let _ = self.sealed.set(sealed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::MemoryStorage;

    #[test]
    fn oversized_file_is_refused_without_reading_it() {
        let dir = tempfile::tempdir().unwrap();
        let storage = crate::storage::RealStorage::create(dir.path()).unwrap();
        Segment::create(&storage, "aaaa", 1, 4096, Preallocation::Zeros).unwrap();
        storage.open(&name_of(1)).unwrap().set_length(MAX_FILE_BYTES + 1).unwrap();
        let error = Segment::open(&storage, "aaaa", 1).unwrap_err();
        assert!(matches!(error, Error::Corruption { .. }), "{error}");
    }

    #[test]
    fn file_of_another_log_is_refused() {
        let storage = MemoryStorage::new();
        Segment::create(&storage, "aaaa", 1, 4096, Preallocation::Zeros).unwrap();
        assert!(Segment::open(&storage, "aaaa", 1).is_ok());
        let error = Segment::open(&storage, "bbbb", 1).unwrap_err();
        assert!(matches!(&error, Error::Corruption { reason, .. } if reason.contains("aaaa")), "{error}");
        let error = Segment::open(&storage, "aaaa", 2).unwrap_err();
        assert!(matches!(&error, Error::Corruption { reason, .. } if reason.contains("missing")), "{error}");
    }

    #[test]
    fn failed_preallocation_leaves_no_file() {
        let storage = MemoryStorage::new();
        storage.set_capacity(Some(1000));
        let error = Segment::create(&storage, "aaaa", 1, 4096, Preallocation::Zeros).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert!(storage.list().unwrap().is_empty());
    }
}
