//! `Lines` reads the lines of a segment in order and verifies each one. Lines that are not in the file yet come from
//! memory.
//!
//! Invariants: a line is returned only if its checksum is right and its sequence is the next one; the size of a read is
//! bounded, even if a length field is damaged.

use super::sparse_index::IndexEntry;
use super::waiters::EntryWaiter;
use crate::error::{Error, Result};
use crate::log::commit::GroupCommit;
use crate::log::format::frame::{self, Defect, PREFIX_BYTES};
use crate::log::segments::segment::Segment;
use crate::storage::{Storage, read_exact_at};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;

/// The size of the first read, in bytes. It is twice the distance between entries of the sparse index, so that finding
/// one entry usually takes one small read.
const FIRST_READ_BYTES: usize = 8 * 1024;
/// The size of all further reads, in bytes.
const READ_BYTES: usize = 128 * 1024;

/// An iterator over the lines of one segment.
pub(super) struct Lines<'a> {
    storage: &'a dyn Storage,
    commit: &'a GroupCommit<EntryWaiter>,
    segment: Arc<Segment>,
    /// Bytes of the file from offset `base` on.
    buffer: Vec<u8>,
    base: u64,
    /// Where the next line begins in `buffer`.
    position: usize,
    /// The sequence of the next line.
    next: u64,
    /// The size of the next read.
    read_bytes: usize,
}

/// One verified line.
pub(super) struct Found<'a> {
    pub(super) entry: IndexEntry,
    /// The whole line, newline included.
    pub(super) raw: &'a [u8],
}

impl Found<'_> {
    pub(super) fn payload(&self) -> &[u8] {
        &self.raw[PREFIX_BYTES..self.raw.len() - 1]
    }
}

impl<'a> Lines<'a> {
    /// Iterates over the lines from an index entry on.
    pub(super) fn new(
        storage: &'a dyn Storage,
        commit: &'a GroupCommit<EntryWaiter>,
        segment: Arc<Segment>,
        start: IndexEntry,
    ) -> Self {
        let IndexEntry { sequence: next, offset: base } = start;
        Self { storage, commit, segment, buffer: Vec::new(), base, position: 0, next, read_bytes: FIRST_READ_BYTES }
    }

    /// The sequence and offset of the next line.
    pub(super) const fn position(&self) -> IndexEntry {
        IndexEntry { sequence: self.next, offset: self.base + self.position as u64 }
    }

    /// Returns the next line. The caller must ensure that the line exists.
    ///
    /// # Errors
    /// [`Error::Corruption`], [`Error::Poisoned`] if the line was never written to the file, and I/O errors.
    pub(super) fn next(&mut self) -> Result<Found<'_>> {
        let bytes = loop {
            let defect = match frame::read_line(&self.buffer[self.position..]) {
                Ok(line) if line.sequence == self.next => break line.bytes(),
                Ok(line) => return Err(self.corruption(&frame::out_of_order(line.sequence, self.next))),
                Err(defect) => defect,
            };
            if defect != Defect::Incomplete || !self.fill()? {
                return Err(self.corruption(defect.reason()));
            }
        };
        let entry = self.position();
        let start = self.position;
        self.position += bytes;
        self.next += 1;
        Ok(Found { entry, raw: &self.buffer[start..start + bytes] })
    }

    /// Reads more bytes of an incomplete line. Returns `false` if the bytes can't be the beginning of a line, or if no
    /// more bytes follow.
    fn fill(&mut self) -> Result<bool> {
        self.buffer.drain(..self.position);
        self.base += self.position as u64;
        self.position = 0;
        let have = self.buffer.len();
        let needed = if have < PREFIX_BYTES { PREFIX_BYTES } else { frame::announced_bytes(&self.buffer).unwrap_or(0) };
        if have >= needed {
            return Ok(false);
        }
        let wanted = self.read_bytes.max(needed - have);
        self.read_bytes = READ_BYTES;
        let offset = self.base + have as u64;
        loop {
            let written = self.segment.written.load(Ordering::Acquire);
            if offset < written {
                // The line's length field is not verified yet, so never read beyond the end of the file.
                let count = usize::try_from(written - offset).unwrap_or(usize::MAX).min(wanted);
                self.buffer.resize(have + count, 0);
                read_exact_at(self.segment.file.as_ref(), &mut self.buffer[have..], offset).map_err(|error| {
                    self.buffer.truncate(have);
                    Error::io(format!("reading {} at byte {offset}", self.segment.path(self.storage).display()), error)
                })?;
                return Ok(true);
            }
            if let Some(bytes) = self.commit.unwritten_bytes(&self.segment, offset, wanted) {
                self.buffer.extend_from_slice(&bytes);
                return Ok(true);
            }
            // The bytes are not in memory: either they were written meanwhile, or they never will be.
            if offset >= self.segment.written.load(Ordering::Acquire) {
                return self.commit.poisoned().map_or(Ok(false), Err);
            }
        }
    }

    fn corruption(&self, reason: &str) -> Error {
        self.segment.corruption(self.storage, self.position().offset, self.next, reason)
    }
}
