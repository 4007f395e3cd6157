//! `Lines` reads the lines of a segment in order and verifies each one. Lines that are not in the file yet come from
//! memory.
//!
//! Invariants: a line is returned only if it has a valid checksum and the expected sequence; the size of a read is
//! bounded, even if a length field is damaged. As an exception, sequences are not checked in the output of a
//! compaction, because they have gaps there.

use super::Log;
use super::commit::Waiter;
use super::format::frame::{self, Defect, Line, PREFIX_BYTES};
use super::segments::segment::Segment;
use crate::error::{Error, Result};
use crate::storage::direct::{DIRECT_READ_BYTES, DirectFile};
use crate::storage::read_exact_at;
use crate::system::sync::atomic::Ordering;

/// The size of an iterator's first read, in bytes. It is twice the distance between entries of the sparse index, so
/// that finding one entry usually takes one small read.
const FIRST_READ_BYTES: usize = 8 * 1024;
/// The size of all other reads, in bytes, unless a line is longer.
const READ_BYTES: usize = 256 * 1024;
/// A disk reads about this many bytes in the time of a separate read, so shorter gaps do not end the large reads.
const MAX_GAP_BYTES: u64 = 64 * 1024;

/// Sequence and offset of one line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) sequence: u64,
    pub(crate) offset: u64,
}

/// An iterator over the lines of one segment.
pub(crate) struct Lines<'a, W> {
    log: &'a Log<W>,
    segment: &'a Segment,
    /// Bytes of the file from offset `base` on.
    buffer: Vec<u8>,
    base: u64,
    /// Where the next line begins in `buffer`.
    position: usize,
    /// The sequence of the next line; 0 if any sequence is valid.
    next: u64,
    /// The size of the next read.
    read_bytes: usize,
    direct: Option<DirectFile<'a>>,
}

/// One verified line.
pub(crate) struct Found<'a> {
    pub(crate) offset: u64,
    pub(crate) line: Line<'a>,
    /// The whole line, newline included.
    pub(crate) raw: &'a [u8],
}

impl<'a, W: Waiter> Lines<'a, W> {
    /// Iterates over the lines that begin at or after `start`.
    pub(crate) fn new(log: &'a Log<W>, segment: &'a Segment, start: Position) -> Self {
        let Position { sequence: next, offset: base } = start;
        Self { log, segment, buffer: Vec::new(), base, position: 0, next, read_bytes: FIRST_READ_BYTES, direct: None }
    }

    /// Iterates over all lines after the header.
    pub(crate) fn all(log: &'a Log<W>, segment: &'a Segment) -> Self {
        let consecutive = segment.sealed.get().filter(|sealed| sealed.compacted_at.is_none());
        let start = Position { sequence: consecutive.map_or(0, |sealed| sealed.first), offset: segment.header_bytes };
        Self { read_bytes: READ_BYTES, ..Self::new(log, segment, start) }
    }

    /// Reads the segment through `file`, past the page cache.
    pub(crate) fn through(self, file: DirectFile<'a>) -> Self {
        Self { read_bytes: DIRECT_READ_BYTES, direct: Some(file), ..self }
    }

    /// Passes each line that is in the file by now to `visit`, with its offset. Returns the end of these lines.
    ///
    /// # Errors
    /// As [`next`](Self::next), and the errors of `visit`.
    pub(crate) fn walk(mut self, mut visit: impl FnMut(u64, Line<'_>) -> Result<()>) -> Result<u64> {
        let segment = self.segment;
        let end = segment.written.load(Ordering::Acquire);
        while self.position().offset < end {
            let Found { offset, line, .. } = self.next()?;
            visit(offset, line)?;
        }
        segment.was_walked.store(true, Ordering::Relaxed);
        Ok(end)
    }

    /// Continues with the line at a later `offset`, whatever its sequence is.
    pub(crate) fn skip_to(&mut self, offset: u64) {
        self.next = 0;
        match offset.checked_sub(self.base + self.buffer.len() as u64) {
            None => self.position = usize::try_from(offset - self.base).expect("an offset into the buffer"),
            Some(gap) => {
                self.buffer.clear();
                (self.base, self.position) = (offset, 0);
                self.read_bytes = if gap > MAX_GAP_BYTES { FIRST_READ_BYTES } else { READ_BYTES };
            }
        }
    }

    /// The sequence and offset of the next line.
    pub(crate) const fn position(&self) -> Position {
        Position { sequence: self.next, offset: self.base + self.position as u64 }
    }

    /// The buffered bytes that follow the last returned line. They are not verified yet.
    pub(crate) fn buffered(&self) -> &[u8] {
        &self.buffer[self.position..]
    }

    /// Returns the next line. The caller must ensure that the line exists.
    ///
    /// # Errors
    /// [`Error::Corruption`], [`Error::Poisoned`] if the line was never written to the file, and I/O errors.
    pub(crate) fn next(&mut self) -> Result<Found<'_>> {
        let (sequence, lag, bytes) = loop {
            let defect = match frame::read_line(self.buffered()) {
                Ok(line) if self.next == 0 || line.sequence == self.next => {
                    break (line.sequence, line.lag, line.bytes());
                }
                Ok(line) => return Err(self.corruption(&frame::out_of_order(line.sequence, self.next))),
                Err(defect) => defect,
            };
            if defect != Defect::Incomplete || !self.fill()? {
                return Err(self.corruption(defect.reason()));
            }
        };
        let (offset, raw) = (self.position().offset, &self.buffer[self.position..][..bytes]);
        self.position += bytes;
        self.next += u64::from(self.next > 0);
        Ok(Found { offset, line: Line { sequence, lag, payload: &raw[PREFIX_BYTES..bytes - 1] }, raw })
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
        self.read_bytes = if self.direct.is_some() { DIRECT_READ_BYTES } else { READ_BYTES };
        let offset = self.base + have as u64;
        loop {
            let written = self.segment.written.load(Ordering::Acquire);
            if offset < written {
                // The line's length field is not verified yet, so never read beyond the end of the file.
                let count = usize::try_from(written - offset).unwrap_or(usize::MAX).min(wanted);
                self.buffer.resize(have + count, 0);
                let read = match &mut self.direct {
                    Some(file) => file.read_exact_at(&mut self.buffer[have..], offset),
                    None => read_exact_at(self.segment.file.as_ref(), &mut self.buffer[have..], offset),
                };
                read.map_err(|error| self.segment.read_failed(self.log.storage.as_ref(), offset, error))?;
                return Ok(true);
            }
            if let Some(bytes) = self.log.commit.unwritten_bytes(self.segment, offset, wanted) {
                self.buffer.extend_from_slice(&bytes);
                return Ok(true);
            }
            // The write buffer does not have the bytes. Either they have just been written to the file, or they will
            // never be written.
            if offset >= self.segment.written.load(Ordering::Acquire) {
                return self.log.commit.poisoned().map_or(Ok(false), Err);
            }
        }
    }

    fn corruption(&self, reason: &str) -> Error {
        self.segment.corruption(self.log.storage.as_ref(), self.position().offset, self.next, reason)
    }
}
