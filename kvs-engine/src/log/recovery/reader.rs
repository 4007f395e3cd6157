//! `Opening` reads the segment files while a log is being opened, on several threads, and passes their records to a
//! callback. It writes no file. A sealed segment must be complete to its last byte; `end.rs` decides where the unsealed
//! segments end.

use std::io;

use super::checkpoint_state::CheckpointState;
use super::scan::{self, Scan};
use crate::error::{Error, Result};
use crate::log::format::frame::{self, Line};
use crate::log::format::group;
use crate::log::format::manifest::{Manifest, Sealed};
use crate::log::segments::segment::Segment;
use crate::log::segments::table::SegmentTable;
use crate::log::segments::used::read_used;
use crate::storage::{Storage, read_exact_at};
use crate::system::parallel;
use crate::system::progress::Progress;
use crate::system::sync::Arc;
use crate::system::sync::atomic::Ordering;

/// A callback that receives all records except the lines that announce a group. Each call passes a batch of records
/// from one segment, and a table of all listed segments.
pub(crate) type Visit<'a> = dyn Fn(&SegmentTable, &Arc<Segment>, &[Record<'_>]) -> Result<()> + Sync + 'a;
/// A line and its offset in the segment.
pub(crate) type Record<'a> = (u64, Line<'a>);

/// The memory limit for segments that are read in parallel, in bytes. A single larger segment may exceed it.
const READ_BYTES: u64 = 64 * 1024 * 1024;
/// How many records one call of `visit` receives. Batching lets the callback prefetch memory for all of them.
pub(crate) const VISIT_RECORDS: usize = 32;

/// An unsealed segment, with its bytes and the result of scanning them.
pub(crate) struct Open {
    pub(super) segment: Arc<Segment>,
    /// The file's content, without most of its trailing zeros.
    pub(super) bytes: Vec<u8>,
    pub(super) scan: Scan,
}

/// The last sequence of the listed segments.
pub(super) fn last_sequence(manifest: &Manifest, open: &[Open]) -> u64 {
    open.last().map_or(manifest.sealed_through, |last| last.scan.expected - 1)
}

/// A log that is being opened.
pub(crate) struct Opening<'a> {
    pub(crate) storage: &'a dyn Storage,
    pub(crate) known: &'a CheckpointState,
    /// Number of threads that read segments.
    pub(crate) readers: usize,
    pub(crate) visit: &'a Visit<'a>,
    pub(crate) table: SegmentTable,
}

impl Opening<'_> {
    /// Opens all segments and assigns each a slot.
    fn open_segments(&mut self, manifest: &Manifest) -> Result<Vec<Arc<Segment>>> {
        let open = |id| Segment::open(self.storage, &manifest.log, id).map(Arc::new);
        let segments: Vec<_> = manifest.segments.iter().map(|entry| open(entry.id)).collect::<Result<_>>()?;
        // Insert the checkpoint's segments first, because they need their previous slots. Inserting in numeric order
        // would not ensure that: a segment with a low number may have joined the manifest after the checkpoint.
        for segment in &segments {
            if let Some(known) = self.known.segments.get(&segment.id) {
                self.table.insert_at(known.slot, Arc::clone(segment));
            }
        }
        for segment in segments.iter().filter(|segment| !self.known.segments.contains_key(&segment.id)) {
            self.table.insert(Arc::clone(segment));
        }
        Ok(segments)
    }

    /// Reads all segments and visits the records of the sealed ones; returns the unsealed ones.
    pub(crate) fn read_segments(&mut self, manifest: &Manifest) -> Result<Vec<Open>> {
        let (mut open, mut unknown) = (Vec::new(), Vec::new());
        for (entry, segment) in manifest.segments.iter().zip(self.open_segments(manifest)?) {
            let length = segment.capacity;
            match entry.sealed {
                // Check the length before allocating memory for the whole file.
                Some(sealed) if length != sealed.bytes => {
                    let reason = format!("the file has {length} bytes, the manifest says {}", sealed.bytes);
                    return Err(segment.corruption(self.storage, length.min(sealed.bytes), sealed.last, reason));
                }
                Some(sealed) if self.known.covers_segment(entry.id, sealed) => segment.mark_sealed(sealed),
                Some(sealed) => unknown.push((segment, sealed)),
                None => {
                    let read = read_used(segment.file.as_ref(), length);
                    let mut bytes = read.map_err(|error| self.read_failed(&segment, error))?;
                    let start = usize_of(segment.header_bytes);
                    // Keep the buffer at least as long as the header. The header was valid when the file was opened,
                    // but a failing disk may return zeros later.
                    bytes.resize(bytes.len().max(start), 0);
                    let scan = scan::scan(&bytes, start, Some(last_sequence(manifest, &open) + 1));
                    open.push(Open { segment, bytes, scan });
                }
            }
        }
        self.visit_all_sealed(&unknown)?;
        Ok(open)
    }

    /// Visits the records of sealed segments, several segments in parallel.
    fn visit_all_sealed(&self, segments: &[(Arc<Segment>, Sealed)]) -> Result<()> {
        let largest_bytes = segments.iter().map(|(segment, _)| segment.capacity).max().unwrap_or(0).max(1);
        let readers = self.readers.min(usize_of(READ_BYTES / largest_bytes)).max(1);
        let read = |readers| {
            let progress = Progress::new("indexing the data", segments.iter().map(|(_, sealed)| sealed.bytes).sum());
            parallel::share(segments.len(), readers, |numbers| {
                // Reuse the buffer for the next file: allocating a new buffer takes as long as reading the file.
                let mut bytes = Vec::new();
                for (segment, sealed) in numbers.map(|number| &segments[number]) {
                    self.visit_sealed(segment, *sealed, &mut bytes)?;
                    progress.add(sealed.bytes);
                }
                Ok(())
            })
        };
        // With parallel readers, an error in one segment may be caused by damage in another. So after an error, read
        // again with a single reader to find where the damage begins.
        read(readers).or_else(|error| if readers == 1 { Err(error) } else { read(1).and(Err(error)) })
    }

    fn read_failed(&self, segment: &Segment, error: io::Error) -> Error {
        Error::io(format!("reading {}", segment.path(self.storage).display()), error)
    }

    /// Reads a sealed segment into `bytes` and visits its records. Any damaged or missing record is corruption.
    fn visit_sealed(&self, segment: &Arc<Segment>, sealed: Sealed, bytes: &mut Vec<u8>) -> Result<()> {
        bytes.resize(usize_of(segment.capacity), 0);
        read_exact_at(segment.file.as_ref(), bytes, 0).map_err(|error| self.read_failed(segment, error))?;
        self.visit_lines(segment, bytes, Some(sealed))?;
        segment.mark_sealed(sealed);
        segment.was_walked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Verifies and visits the records in the `bytes` of a sealed segment, and returns their summary. They must be the
    /// `listed` ones, if the manifest is known.
    pub(crate) fn visit_lines(&self, segment: &Arc<Segment>, bytes: &[u8], listed: Option<Sealed>) -> Result<Sealed> {
        let corrupt = |offset, sequence, reason: &str| segment.corruption(self.storage, offset, sequence, reason);
        let compacted_at = listed.and_then(|listed| listed.compacted_at);
        let may_have_gaps = listed.is_none() || compacted_at.is_some();
        let mut expected = listed.map_or(0, |listed| listed.first);
        let mut batch = Vec::with_capacity(VISIT_RECORDS);
        // The sequence and offset of each record, for finding duplicates among sequences that are not consecutive.
        let mut records = Vec::new();
        let mut found = Sealed { bytes: segment.header_bytes, compacted_at, ..Sealed::default() };
        while found.bytes < bytes.len() as u64 {
            let (offset, start) = (found.bytes, usize_of(found.bytes));
            let line =
                frame::read_line(&bytes[start..]).map_err(|defect| corrupt(offset, expected, defect.reason()))?;
            if may_have_gaps {
                records.push((line.sequence, start));
            } else if line.sequence != expected {
                return Err(corrupt(offset, expected, &frame::out_of_order(line.sequence, expected)));
            }
            self.push(segment, (offset, line), &mut batch)?;
            found.add(line.sequence, line.bytes() as u64);
            expected = line.sequence.saturating_add(1);
        }
        if let Some(listed) = listed.filter(|listed| *listed != found) {
            return Err(corrupt(found.bytes, listed.last, "records are missing"));
        }
        if let Some((sequence, offset)) = scan::repeated(records) {
            return Err(corrupt(offset as u64, sequence, "the record exists twice"));
        }
        (self.visit)(&self.table, segment, &batch).map(|()| found)
    }

    /// Adds a record to the batch, and visits the batch when it is full. Skips group announcements and records that the
    /// checkpoint covers.
    pub(super) fn push<'b>(&self, segment: &Arc<Segment>, next: Record<'b>, batch: &mut Vec<Record<'b>>) -> Result<()> {
        let (_, line) = next;
        if self.known.covers_record(segment.id, line.sequence) || group::announced(line.payload).is_some() {
            return Ok(());
        }
        batch.push(next);
        if batch.len() == VISIT_RECORDS {
            (self.visit)(&self.table, segment, batch)?;
            batch.clear();
        }
        Ok(())
    }
}

fn usize_of(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a segment fits into memory")
}

#[cfg(test)]
mod tests {
    use super::scan::End;
    use super::*;
    use crate::log::format::name_of;
    use crate::log::preallocation::Preallocation;
    use crate::log::recovery::test_manifest;
    use crate::storage::MemoryStorage;

    #[test]
    fn trailing_zeros_of_an_unsealed_segment_are_not_loaded() {
        let storage = MemoryStorage::new();
        let mut stored = test_manifest(&storage);
        stored.list_unsealed(&[1]);
        Segment::create(&storage, &stored.log, 1, 4096, Preallocation::Zeros).unwrap();
        storage.open(&name_of(1)).unwrap().set_length(4 * 1024 * 1024).unwrap();
        let (known, table) = (CheckpointState::default(), SegmentTable::default());
        let mut opening = Opening { storage: &storage, known: &known, readers: 1, visit: &|_, _, _| Ok(()), table };
        let open = opening.read_segments(&stored).unwrap();
        assert_eq!(open[0].scan.end, End::Clean);
        assert!(open[0].bytes.len() < 4096, "{} bytes", open[0].bytes.len());
    }
}
