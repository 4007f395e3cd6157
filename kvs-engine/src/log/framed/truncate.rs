//! Removes entries from a [`FramedLog`](super::FramedLog). A truncation removes the newest entries, and a purge removes
//! the oldest entries by deleting whole segments.
//!
//! A truncation is atomic. It copies the surviving lines of the truncated segment to a new segment. A single manifest
//! change then replaces the truncated segment and all later segments with the copy. No existing segment is modified, so
//! a crash leaves either the old log or the new one.
//!
//! Copying also ensures that no file in the manifest has a line beyond the new end of the log. Such a line could
//! reappear as an entry. Its prefix could also mark removed entries as durable, and recovery would then report their
//! absence as corruption.
//!
//! | crash after …                             | leaves …                        | next open …                     |
//! |-------------------------------------------|---------------------------------|---------------------------------|
//! | all appended entries are fsynced          | the old log                     | opens the old log               |
//! | the copy's file is created or part filled | a file that is not listed       | opens the old log, deletes it   |
//! | the copy is fsynced                       | a file that is not listed       | opens the old log, deletes it   |
//! | `MANIFEST.new` is written                 | the old manifest                | opens the old log               |
//! | `MANIFEST.new` is renamed                 | the old or the new manifest     | opens the old or the new log    |
//! | the directory is fsynced                  | the new manifest, the old files | opens the new log, deletes them |
//! | some of the old files are deleted         | the new manifest, old files     | opens the new log, deletes them |
//!
//! A purge has only the last four steps of the table. Both operations pause the segment thread, so that the list of
//! segments does not change meanwhile.

use super::core::Core;
use super::sparse_index::SegmentIndex;
use super::waiters::EntryWaiter;
use crate::error::{Error, Result};
use crate::log::commit::AppendBlock;
use crate::log::format::MAX_NUMBER;
use crate::log::format::header::header_line;
use crate::log::lines::{Lines, Position};
use crate::log::preallocation::Preallocation;
use crate::log::segments::segment::{Segment, Unsealed};
use crate::storage::write_all_at;
use crate::system::sync::{Arc, Lock as _};

/// The size of the writes that fill the copy, in bytes.
const WRITE_BYTES: usize = 256 * 1024;
/// The highest `before` that a purge accepts. Recovery refuses sequences above `MAX_NUMBER`, so this limit leaves half
/// of the valid range for further entries.
const MAX_FIRST: u64 = MAX_NUMBER / 2;

/// The new end of the log.
struct NewEnd {
    /// The segments that begin at or after this sequence are removed.
    removed_from: u64,
    /// The lines to copy from the first removed segment, as `(segment, start, end)`. `end` is exclusive.
    kept: Option<(Arc<Segment>, Position, Position)>,
    /// The sequence of the next entry.
    next_sequence: u64,
}

/// The lowest sequence that can be read, and the sequence of the next entry.
fn bounds(core: &Core) -> (u64, u64) {
    let index = core.index.locked();
    (index.first_sequence(), index.next_sequence)
}

/// Blocks appends, makes all entries durable, and waits until their callbacks have run.
fn block_appends(core: &Core) -> Result<AppendBlock<'_, EntryWaiter>> {
    let block = core.log.commit.block_appends();
    core.log.commit.wait_until_synced()?;
    core.waiters.drain();
    Ok(block)
}

/// Removes every entry after `after`, durably.
///
/// # Errors
/// * [`Error::NotInLog`] if the truncation would begin before the first entry. The log is unchanged.
/// * [`Error::NoSpace`], [`Error::TooManyFiles`], [`Error::Corruption`] and I/O errors. The log is unchanged.
/// * [`Error::Poisoned`]. The next open finds either the old log or the new one.
pub(super) fn truncate(core: &Core, after: u64) -> Result<()> {
    let (_maintenance, _poison_on_panic) =
        (core.log.maintenance.locked(), core.log.commit.or_poison("truncating the log"));
    core.log.commit.check_open()?;
    let _block = block_appends(core)?;
    let ((first, next), start) = (bounds(core), core.index.locked().locate(after.saturating_add(1)));
    if after.saturating_add(1) >= next {
        return Ok(());
    }
    let start = start.ok_or(Error::NotInLog { sequence: after, first, next })?;
    let mut lines = Lines::new(&core.log, &start.segment, start.entry);
    while lines.position().sequence <= after {
        lines.next()?;
    }
    let kept = (start.first.sequence <= after).then(|| (Arc::clone(&start.segment), start.first, lines.position()));
    move_end(core, &NewEnd { removed_from: start.first.sequence, kept, next_sequence: after + 1 })
}

/// Removes every sealed segment whose entries are all below `before`. If the log's last entry is also below `before`,
/// removes all entries, and the next entry gets the sequence `before`.
///
/// # Errors
/// As [`truncate`]; [`Error::NotInLog`] if `before` exceeds `MAX_FIRST`.
pub(super) fn purge(core: &Core, before: u64) -> Result<()> {
    let (_maintenance, _poison_on_panic) =
        (core.log.maintenance.locked(), core.log.commit.or_poison("purging the log"));
    core.log.commit.check_open()?;
    if before > MAX_FIRST {
        let (first, next) = bounds(core);
        return Err(Error::NotInLog { sequence: before, first, next });
    }
    if before >= bounds(core).1 {
        let block = block_appends(core)?;
        let (first, next) = bounds(core);
        // Check again, because entries may have arrived before appends were blocked.
        if before >= next {
            if (first, next) != (before, before) {
                move_end(core, &NewEnd { removed_from: 0, kept: None, next_sequence: before })?;
            }
            drop(block);
            // The purge skips the sequences below `before`, so no commit would ever notify their waiters.
            core.waiters.notify(before - 1, &Ok(()));
            return Ok(());
        }
    }
    match core.log.seal_retired() {
        // Continue on a full disk: purging the segments that are already sealed frees space.
        Err(Error::NoSpace) => {}
        sealed => sealed?,
    }
    let below = core.index.locked().below(before);
    let removed: Vec<_> = below.into_iter().take_while(|segment| segment.sealed.get().is_some()).collect();
    if removed.is_empty() {
        return Ok(());
    }
    core.log.with_ballast(|_| core.log.replace(&removed, None))?;
    core.index.locked().drop_oldest(removed.len());
    core.log.segments.forget(&removed);
    Ok(())
}

/// Replaces the segments from `end.removed_from` on by a new last segment, and deletes their files. Call it only while
/// appends are blocked and everything is durable.
fn move_end(core: &Core, end: &NewEnd) -> Result<()> {
    core.log.with_ballast(|is_last_attempt| {
        let room_bytes = if is_last_attempt { 0 } else { core.log.segment_bytes };
        let segment = create_end(core, end, room_bytes)?;
        let mut target = Unsealed::empty(Arc::clone(&segment));
        let moved = copy(core, end, &mut target).and_then(|copied| commit_end(core, end, target, copied));
        moved.inspect_err(|error| core.log.segments.discard(&segment, error))
    })
}

fn copy_failed(error: std::io::Error) -> Error {
    Error::transient(&error).unwrap_or_else(|| Error::io("copying the kept part of a truncated segment", error))
}

/// Creates a segment with room for the lines to keep. The manifest does not list it yet.
fn create_end(core: &Core, end: &NewEnd, room_bytes: u64) -> Result<Arc<Segment>> {
    let kept_bytes = end.kept.as_ref().map_or(0, |(_, first, stop)| stop.offset - first.offset);
    // Allow for the longest possible header, because the segment's number is not known yet. The capacity still stays
    // within the maximum file size: the copy omits at least one line, and any line is longer than the extra digits in
    // the header.
    let capacity = room_bytes.max(header_line(core.log.segments.log(), MAX_NUMBER).len() as u64 + kept_bytes);
    core.log.segments.create(capacity, Preallocation::Zeros).map_err(copy_failed)
}

/// Copies the surviving lines to the new segment, verifies each line, and fsyncs the file.
fn copy(core: &Core, end: &NewEnd, Unsealed { segment, contents }: &mut Unsealed) -> Result<Option<SegmentIndex>> {
    let Some((source, first, stop)) = &end.kept else { return Ok(None) };
    let mut lines = Lines::new(&core.log, source, *first);
    let mut part = SegmentIndex::new(Arc::clone(segment), Position { offset: contents.bytes, ..*first });
    let mut buffer = Vec::new();
    while lines.position().sequence < stop.sequence {
        let found = lines.next()?;
        part.add(Position { offset: contents.bytes, sequence: found.line.sequence });
        contents.add(found.line.sequence, found.raw.len() as u64);
        buffer.extend_from_slice(found.raw);
        if buffer.len() >= WRITE_BYTES || contents.last + 1 == stop.sequence {
            write_all_at(segment.file.as_ref(), &buffer, contents.bytes - buffer.len() as u64).map_err(copy_failed)?;
            buffer.clear();
        }
    }
    segment.file.sync_data().map_err(copy_failed)?;
    segment.mark_visible(contents.bytes);
    Ok(Some(part))
}

/// Replaces the removed segments with `active` in the manifest, directs appends to `active`, and deletes the old files.
fn commit_end(core: &Core, end: &NewEnd, active: Unsealed, copied: Option<SegmentIndex>) -> Result<()> {
    // Remove empty segments as well. They would precede the new segment, so they must not receive appends.
    let kept: Vec<u64> = core.index.locked().below(end.removed_from).iter().map(|segment| segment.id).collect();
    let mut removed = core.log.segments.all();
    removed.retain(|segment| !kept.contains(&segment.id));
    let durable = end.next_sequence - 1;
    core.log.checked(core.log.segments.change_manifest(Some(&active.segment), |manifest| {
        manifest.segments.retain(|entry| kept.contains(&entry.id));
        // The first unsealed segment must begin right after `sealed_through`. The new segment is the first unsealed
        // one, unless an earlier segment still waits for sealing.
        manifest.sealed_through = match end.removed_from {
            0 => durable,
            removed_from => manifest.sealed_through.min(removed_from - 1),
        };
        manifest.durable = durable;
    }))?;
    core.log.supply.retain(|retired| kept.contains(&retired.id));
    drop(core.log.supply.take_ready());
    core.log.commit.move_end(active, end.next_sequence, || {
        core.index.locked().move_end(end.removed_from, copied, end.next_sequence);
    });
    core.log.segments.forget(&removed);
    Ok(())
}
