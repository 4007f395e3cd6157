//! Runs one step of a compaction: copies the live records of some sealed segments into a new segment, which replaces
//! them.
//!
//! The copied records keep their sequence numbers, and are rewritten in the shortest JSON form. A step needs a small
//! read buffer, and 48 bytes of memory for each live record. A crash at each step leaves the following state:
//!
//! | crash after …                                 | leaves …                                               |
//! |-----------------------------------------------|--------------------------------------------------------|
//! | the output is created, written, fsynced       | the old state; recovery deletes the unlisted output    |
//! | the log is fsynced                            | the old state; recovery deletes the unlisted output    |
//! | the manifest lists the output, not the inputs | the new state; recovery deletes the unlisted inputs    |
//! | the index points into the output              | the new state                                          |
//! | the input files are deleted                   | the new state                                          |
//! | an input file is renamed and reused           | the new state; recovery deletes the unlisted file      |
//!
//! Invariants:
//! * a record is dropped only if the record that replaced it is durable. Therefore the log is fsynced before the
//!   manifest changes;
//! * a removal is dropped only if no other segment can hold an older value of its key. A segment can't hold such a
//!   value if its first sequence is higher than the removal's, or if it was compacted after the removal;
//! * an index entry is moved only if it still points at the old position, so a concurrent write wins;
//! * a segment is deleted only if the compaction found all records that the index refers to in that segment.

use std::borrow::Cow;

use super::rate_limiter::RateLimiter;
use super::state::microseconds;
use super::window::Window;
use crate::error::{Error, Result};
use crate::kvs::core::Core;
use crate::kvs::index::KeyHash;
use crate::kvs::location::Location;
use crate::kvs::prefetch;
use crate::kvs::record::{self, Part, RecordError};
use crate::log::format::frame::{self, Line};
use crate::log::format::manifest::Sealed;
use crate::log::format::{group, name_of};
use crate::log::segments::segment::Segment;
use crate::storage::write_all_at;
use crate::sync::Arc;
use crate::sync::atomic::Ordering;

/// The output buffer is written when it has this many bytes.
const WRITE_BYTES: usize = 256 * 1024;
/// How many bytes of input are read between two updates of the rate limiter.
const THROTTLE_BYTES: u64 = 256 * 1024;

/// The move of a live record from an input to the output.
#[derive(Clone, Copy)]
struct Move {
    hash: KeyHash,
    old: Location,
    /// Where its line begins in the output.
    offset: u64,
    /// The size that the record counts for in the output's live bytes.
    bytes: u64,
    /// Whether that line is a batch.
    batch: bool,
}

/// The output segment while it is being written.
struct Output {
    segment: Segment,
    /// Lines that are not in the file yet.
    buffer: Vec<u8>,
    /// Length of the file, where the buffer will be written.
    written_bytes: u64,
    sealed: Sealed,
    moves: Vec<Move>,
    /// The size in bytes of the removal records that had to be copied to the output.
    kept_bytes: u64,
}

impl Core {
    /// Runs one compaction step without a retry; returns the number of bytes read and written.
    pub(super) fn compact_once(&self, inputs: &[Arc<Segment>]) -> Result<(u64, u64)> {
        // A thread that appended a record up to this sequence updates the index before it releases its shard's lock.
        let known = self.log.commit.appended_sequence();
        let mut inputs = inputs.to_vec();
        inputs.sort_by_key(|segment| segment.sealed.get().map_or(0, |sealed| sealed.first));
        let others = self.log.segments.all();
        let others: Vec<Sealed> = others
            .iter()
            .filter(|other| inputs.iter().all(|input| input.id != other.id))
            .filter_map(|other| other.sealed.get().copied())
            .collect();
        let droppable = |sequence: u64| !others.iter().any(|other| other.may_hold_older(sequence));

        let segment = self.log.segments.create_output().map_err(|error| self.output_failed("creating", error))?;
        let name = name_of(segment.id);
        let written = self.write_output(&inputs, segment, known, &droppable).and_then(|output| {
            // The writes that superseded the dropped records must be durable first.
            self.log.commit.wait_until_synced()?;
            let sealed = (output.sealed.records > 0).then_some((&output.segment, output.sealed));
            self.log.replace(&inputs, sealed)?;
            Ok(output)
        });
        let output = match written {
            Ok(output) => output,
            // It is unknown whether the manifest on disk lists the output, so the output file must not be deleted.
            Err(error @ Error::Poisoned { .. }) => return Err(error),
            Err(error) => {
                let _ = self.storage.remove(&name);
                return Err(error);
            }
        };
        let read_bytes = inputs.iter().map(|segment| segment.record_bytes()).sum();
        let written_bytes = output.sealed.bytes - output.segment.header_bytes;
        if output.sealed.records > 0 {
            self.move_index(output);
        } else if let Err(error) = self.storage.remove(&name) {
            tracing::warn!(%error, "could not delete the empty output file of a compaction");
        }
        self.log.segments.forget_inputs(&inputs);
        let reclaimed_bytes = u64::saturating_sub(read_bytes, written_bytes);
        self.record_bytes.fetch_sub(reclaimed_bytes.min(self.record_bytes.load(Ordering::Relaxed)), Ordering::Relaxed);
        Ok((read_bytes, written_bytes))
    }

    fn output_failed(&self, step: &str, error: std::io::Error) -> Error {
        Error::transient(&error).unwrap_or_else(|| Error::io(format!("{step} the output of a compaction"), error))
    }

    /// Copies the live records to the output and fsyncs it.
    fn write_output(
        &self,
        inputs: &[Arc<Segment>],
        segment: Segment,
        known: u64,
        droppable: &dyn Fn(u64) -> bool,
    ) -> Result<Output> {
        let header_bytes = segment.header_bytes;
        let mut output = Output {
            segment,
            buffer: Vec::with_capacity(WRITE_BYTES),
            written_bytes: header_bytes,
            sealed: Sealed { bytes: header_bytes, records: 0, first: 0, last: 0, compacted_at: Some(known) },
            moves: Vec::new(),
            kept_bytes: 0,
        };
        let mut rate_limiter = RateLimiter::new();
        for input in inputs {
            let path = input.path(self.storage.as_ref());
            let corrupt = |offset: u64, sequence: u64, reason: &str| {
                input.note_damage();
                Error::Corruption { file: path.clone(), offset, sequence, reason: reason.to_owned() }
            };
            let sealed = input.sealed.get().expect("only sealed segments are compacted");
            // Sequences are consecutive, except in the output of an earlier compaction.
            let mut expected = sealed.compacted_at.is_none().then_some(sealed.first);
            let first_move = output.moves.len();
            let mut window = Window::new(input.file.as_ref(), sealed.bytes);
            let mut offset = input.header_bytes;
            let mut paced = 0;
            let mut prefetched = 0;
            while offset < sealed.bytes {
                let bytes = window.from(offset).map_err(|error| {
                    input.note_damage();
                    Error::io(format!("reading {}", path.display()), error)
                })?;
                if offset >= prefetched {
                    prefetched = offset + self.prefetch_lines(bytes);
                }
                let line = frame::read_line(bytes).map_err(|defect| corrupt(offset, 0, defect.reason()))?;
                if let Some(wanted) = expected.filter(|wanted| *wanted != line.sequence) {
                    return Err(corrupt(offset, wanted, "the line's sequence is not the next one"));
                }
                expected = expected.map(|wanted| wanted + 1);
                self.copy_line(input, offset, line, droppable, &mut output)
                    .map_err(|error| corrupt(offset, line.sequence, &error.to_string()))?;
                offset += line.bytes() as u64;
                if output.buffer.len() >= WRITE_BYTES {
                    output.write_buffer().map_err(|error| self.output_failed("writing", error))?;
                }
                if offset - paced > THROTTLE_BYTES {
                    let pause = rate_limiter.count(offset - paced, self.background_bytes_per_second());
                    paced = offset;
                    self.counters().compaction_throttled_us += microseconds(pause);
                    if self.compaction.pause(pause) {
                        return Err(Error::Closed);
                    }
                }
            }
            let found_bytes: u64 = output.moves[first_move..].iter().map(|moved| moved.old.charge_bytes()).sum();
            if found_bytes < input.live_bytes.load(Ordering::Relaxed) {
                // Stop: otherwise, the index would refer to a deleted segment.
                return Err(corrupt(0, 0, "the index refers to a record that is not there"));
            }
        }
        output
            .write_buffer()
            .and_then(|()| output.cut())
            .and_then(|()| output.segment.file.sync_data())
            .map_err(|error| self.output_failed("syncing", error))?;
        Ok(output)
    }

    /// Copies a line to the output, without the mutations that are obsolete.
    fn copy_line(
        &self,
        input: &Segment,
        offset: u64,
        line: Line<'_>,
        droppable: &dyn Fn(u64) -> bool,
        output: &mut Output,
    ) -> std::result::Result<(), RecordError> {
        if group::announced(line.payload).is_some() {
            return Ok(());
        }
        let (parts, _) = record::parts(line.payload)?;
        // The JSON of the elements to keep, sets first, and the index entries of the sets.
        let (mut kept, mut entries, mut removals): (Vec<Cow<'_, [u8]>>, Vec<_>, Vec<_>) = Default::default();
        for Part { key, element } in parts {
            if element.value.is_none() {
                removals.extend((!droppable(line.sequence)).then_some(Cow::Borrowed(element.json)));
            } else if let Some(entry) = self.live_entry(input, offset, &key) {
                if let Some(at) = element.expires_at {
                    output.segment.first_expiry.fetch_min(at, Ordering::Relaxed);
                }
                kept.push(element.shortest());
                entries.push(entry);
            }
        }
        kept.append(&mut removals);
        if kept.is_empty() {
            return Ok(());
        }
        let batch = kept.len() > 1;
        let sharing = batch.then_some(if entries.is_empty() { kept.len() } else { entries.len() });
        let bytes_of = |json: &Cow<'_, [u8]>| record::counted_bytes(json.len(), sharing);
        for ((hash, old), json) in entries.iter().copied().zip(&kept) {
            output.moves.push(Move { hash, old, offset: output.sealed.bytes, bytes: bytes_of(json), batch });
        }
        output.kept_bytes += kept[entries.len()..].iter().map(bytes_of).sum::<u64>();
        frame::append_line(&mut output.buffer, line.sequence, line.durable_sequence(), &record::join(&kept));
        output.count(line.sequence);
        Ok(())
    }

    /// The index entry of a key, if it points at this line.
    pub(in crate::kvs) fn live_entry(&self, input: &Segment, offset: u64, key: &[u8]) -> Option<(KeyHash, Location)> {
        let hash = self.index.hash(key);
        let shard = self.index.lock(hash);
        let here = |place: &Location| place.slot() == input.slot() && place.offset() == offset;
        let old = shard.candidates(hash).find(here)?;
        Some((hash, old))
    }

    /// Makes the index refer to the output.
    fn move_index(&self, output: Output) {
        let Output { segment, sealed, moves, kept_bytes, .. } = output;
        segment.kept_bytes.store(kept_bytes, Ordering::Relaxed);
        let segment = self.log.segments.adopt(segment, sealed);
        for (count, Move { hash, old, offset, bytes, batch }) in moves.iter().copied().enumerate() {
            if count % prefetch::KEYS == 0 {
                moves[count..].iter().take(prefetch::KEYS).for_each(|next| self.index.prefetch(next.hash));
            }
            let new = Location::new(segment.slot(), offset, batch, bytes);
            let mut shard = self.index.lock(hash);
            if shard.replace(hash, old, new) {
                segment.live_bytes.fetch_add(new.charge_bytes(), Ordering::Relaxed);
                self.live_bytes.fetch_add(new.charge_bytes(), Ordering::Relaxed);
                self.live_bytes.fetch_sub(old.charge_bytes(), Ordering::Relaxed);
            }
        }
    }
}

impl Output {
    /// Counts the line that was just added to the buffer.
    fn count(&mut self, sequence: u64) {
        let sealed = &mut self.sealed;
        sealed.records += 1;
        sealed.first = if sealed.first == 0 { sequence } else { sealed.first.min(sequence) };
        sealed.last = sealed.last.max(sequence);
        sealed.bytes = self.written_bytes + self.buffer.len() as u64;
    }

    /// Truncates the file after the last line: a reused file may be longer than the output.
    fn cut(&self) -> std::io::Result<()> {
        let Self { segment, sealed, .. } = self;
        if segment.file.length()? > sealed.bytes { segment.file.set_length(sealed.bytes) } else { Ok(()) }
    }

    fn write_buffer(&mut self) -> std::io::Result<()> {
        let (offset, bytes) = (self.written_bytes, self.buffer.len() as u64);
        write_all_at(self.segment.file.as_ref(), &self.buffer, offset)?;
        self.segment.file.begin_writeback(offset, bytes);
        self.written_bytes += bytes;
        self.buffer.clear();
        Ok(())
    }
}
