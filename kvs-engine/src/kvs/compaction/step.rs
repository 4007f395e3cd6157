//! Runs one step of a compaction: copies the live records of some sealed segments into a new segment, which replaces
//! them.
//!
//! The copied records keep their sequence numbers, and are rewritten in the shortest JSON form. A step needs a small
//! read buffer, and 64 bytes of memory for each live record. In the table, the inputs are the old segments and the
//! output is the new segment. The table shows the state after a crash at each point:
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
//! * a removal is dropped only if no other segment can hold an older value of its key. A segment can't hold an older
//!   value if its first sequence is higher than the removal's, or if it was compacted after the removal;
//! * an index entry is moved only if it still points at the old position, so a concurrent write wins;
//! * a segment is deleted only if the compaction found all records that the index refers to in that segment.

use std::borrow::Cow;

use super::live_lines::LiveLines;
use crate::error::{Error, Result};
use crate::kvs::index::{Index, KeyHash, PREFETCHED_KEYS};
use crate::kvs::location::Location;
use crate::kvs::prefetch::prefetch_lines;
use crate::kvs::rate_limiter::RateLimiter;
use crate::kvs::record::{self, Part, RecordError};
use crate::kvs::response::StoreLog;
use crate::kvs::usage::Usage;
use crate::log::format::frame::{self, Line};
use crate::log::format::group;
use crate::log::format::manifest::Sealed;
use crate::log::lines::{Found, Lines};
use crate::log::segments::segment::Segment;
use crate::storage::write_all_at;
use crate::system::sync::Arc;
use crate::system::sync::atomic::Ordering;

/// The output buffer is written when it has this many bytes.
const WRITE_BYTES: usize = 256 * 1024;
/// How many bytes of input are read between two updates of the rate limiter.
const THROTTLE_BYTES: u64 = 256 * 1024;

/// The move of a live record from an input to the output.
#[derive(Clone, Copy)]
struct Move {
    hash: KeyHash,
    old: Location,
    /// The offset of the record's line in the output.
    offset: u64,
    /// The number of bytes that the record adds to the output's live bytes.
    bytes: u64,
    /// Whether the record's line in the output is a batch.
    batch: bool,
}

/// The output segment while it is being written.
struct Output {
    segment: Arc<Segment>,
    /// Lines that are not in the file yet.
    buffer: Vec<u8>,
    /// The summary of all output lines so far, including the lines in `buffer`.
    sealed: Sealed,
    moves: Vec<Move>,
}

/// The parts of a store that a step uses.
pub(super) struct Step<'a> {
    pub(super) index: &'a Index,
    pub(super) log: &'a StoreLog,
    pub(super) usage: &'a Usage,
    /// Applies the rate limit. The step calls it with the number of input bytes just read. An error aborts the step.
    pub(super) throttle: &'a dyn Fn(&mut RateLimiter, u64) -> Result<()>,
}

fn output_failed(action: &str, error: std::io::Error) -> Error {
    Error::transient(&error).unwrap_or_else(|| Error::io(format!("{action} the output of a compaction"), error))
}

impl Step<'_> {
    /// Replaces `inputs` with one new segment. Deletes the input files, except one that the next step may overwrite.
    /// Does not retry. Returns the number of bytes read and written.
    pub(super) fn run(&self, inputs: &[Arc<Segment>]) -> Result<(u64, u64)> {
        // The thread that appends a record updates the index before it releases the shard's lock. So the index lookups
        // of this step see every record up to the sequence `known`.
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

        let segment = self.log.segments.create_output().map_err(|error| output_failed("creating", error))?;
        let sealed = Sealed { bytes: segment.header_bytes, compacted_at: Some(known), ..Sealed::default() };
        let buffer = Vec::with_capacity(WRITE_BYTES);
        let mut output = Output { segment, buffer, sealed, moves: Vec::new() };
        let replaced = self.write_output(&inputs, &droppable, &mut output).and_then(|()| {
            // The writes that superseded the dropped records must be durable first.
            self.log.commit.wait_until_synced()?;
            self.log.replace(&inputs, (output.sealed.records > 0).then_some(&output.segment))
        });
        replaced.inspect_err(|error| self.log.segments.discard(&output.segment, error))?;
        let read_bytes = inputs.iter().map(|segment| segment.record_bytes()).sum();
        let written_bytes = output.sealed.bytes - output.segment.header_bytes;
        if output.sealed.records > 0 {
            self.move_index(output);
        } else {
            self.log.segments.delete(&output.segment);
        }
        self.log.segments.delete_inputs(&inputs);
        let reclaimed_bytes = u64::saturating_sub(read_bytes, written_bytes);
        self.usage
            .record_bytes
            .fetch_sub(reclaimed_bytes.min(self.usage.record_bytes.load(Ordering::Relaxed)), Ordering::Relaxed);
        Ok((read_bytes, written_bytes))
    }

    /// Copies the live records to the output and fsyncs it.
    fn write_output(
        &self,
        inputs: &[Arc<Segment>],
        droppable: &dyn Fn(u64) -> bool,
        output: &mut Output,
    ) -> Result<()> {
        let mut rate_limiter = RateLimiter::new();
        let live_lines = LiveLines::of(self.index, inputs);
        for input in inputs {
            let corrupt = |offset, sequence, reason: &str| {
                input.note_damage();
                input.corruption(self.log.storage.as_ref(), offset, sequence, reason)
            };
            let (first_move, end) = (output.moves.len(), input.disk_bytes());
            let mut lines = Lines::all(self.log, input);
            let (mut throttled, mut prefetched) = (0, 0);
            let mut is_listed = live_lines.as_ref().map(|lines| lines.in_segment(input.slot()));
            while lines.position().offset < end {
                if is_listed.is_none() && lines.position().offset >= prefetched {
                    prefetched = lines.position().offset + prefetch_lines(self.index, lines.buffered());
                }
                let Found { offset, line, .. } = lines.next().inspect_err(|_| input.note_damage())?;
                let may_be_live = is_listed.as_mut().is_none_or(|is_listed| is_listed(offset));
                self.copy_line(input, offset, line, may_be_live, droppable, output)
                    .map_err(|error| corrupt(offset, line.sequence, &error.to_string()))?;
                if output.buffer.len() >= WRITE_BYTES {
                    output.write_buffer().map_err(|error| output_failed("writing", error))?;
                }
                let read = lines.position().offset;
                if read - throttled > THROTTLE_BYTES {
                    (self.throttle)(&mut rate_limiter, read - throttled)?;
                    throttled = read;
                }
            }
            let found_bytes: u64 = output.moves[first_move..].iter().map(|moved| moved.old.charge_bytes()).sum();
            if found_bytes < input.live_bytes.load(Ordering::Relaxed) {
                // The index refers to a record that this step did not find. Abort, or the index would refer to a
                // deleted segment.
                return Err(corrupt(0, 0, "the index refers to a record that is not there"));
            }
        }
        output.finish().map_err(|error| output_failed("syncing", error))
    }

    /// Copies a line to the output, without the mutations that are obsolete. Unless the line `may_be_live`, all its sets
    /// are obsolete.
    fn copy_line(
        &self,
        input: &Segment,
        offset: u64,
        line: Line<'_>,
        may_be_live: bool,
        droppable: &dyn Fn(u64) -> bool,
        output: &mut Output,
    ) -> std::result::Result<(), RecordError> {
        if !may_be_live && record::is_single_set(line.payload) || group::announced(line.payload).is_some() {
            return Ok(());
        }
        let (parts, _) = record::parts(line.payload)?;
        // Collect the JSON of the mutations to keep (sets before removals), and the index entries of the sets.
        let (mut kept, mut entries, mut removals): (Vec<Cow<'_, [u8]>>, Vec<_>, Vec<_>) = Default::default();
        for Part { key, element } in parts {
            if element.value.is_none() {
                removals.extend((!droppable(line.sequence)).then_some(Cow::Borrowed(element.json)));
            } else if may_be_live && let Some(entry) = self.index.entry_at(input.slot(), offset, &key) {
                if let Some(at) = element.first_expiry() {
                    output.segment.first_expiry.fetch_min(at, Ordering::Relaxed);
                }
                if element.is_queue() {
                    output.segment.has_queues.store(true, Ordering::Relaxed);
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
        output.segment.kept_bytes.fetch_add(kept[entries.len()..].iter().map(bytes_of).sum(), Ordering::Relaxed);
        let payload = record::join(&kept);
        frame::append_line(&mut output.buffer, line.sequence, line.durable_sequence(), &payload);
        output.sealed.add(line.sequence, frame::line_bytes(&payload));
        Ok(())
    }

    /// Makes the index refer to the output.
    fn move_index(&self, Output { segment, moves, .. }: Output) {
        for (count, Move { hash, old, offset, bytes, batch }) in moves.iter().copied().enumerate() {
            if count % PREFETCHED_KEYS == 0 {
                self.index.prefetch(moves[count..].iter().take(PREFETCHED_KEYS).map(|next| next.hash));
            }
            let new = Location::new(segment.slot(), offset, batch, bytes);
            let mut shard = self.index.lock(hash);
            if shard.replace(hash, old, new) {
                self.usage.replace_live(Some(old), Some((&segment, new)));
            }
        }
    }
}

impl Output {
    /// Writes the remaining lines, marks the segment as sealed, and fsyncs the file.
    fn finish(&mut self) -> std::io::Result<()> {
        self.write_buffer()?;
        // A reused file may be longer than the output.
        if self.segment.file.length()? > self.sealed.bytes {
            self.segment.file.set_length(self.sealed.bytes)?;
        }
        self.segment.mark_sealed(self.sealed);
        self.segment.file.sync_data()
    }

    fn write_buffer(&mut self) -> std::io::Result<()> {
        let bytes = self.buffer.len() as u64;
        let offset = self.sealed.bytes - bytes;
        write_all_at(self.segment.file.as_ref(), &self.buffer, offset)?;
        self.segment.file.begin_writeback(offset, bytes);
        self.buffer.clear();
        Ok(())
    }
}
