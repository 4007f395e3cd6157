//! Chooses or creates the segment that a newly opened log appends to, and writes the manifest. Every other unsealed
//! segment is truncated after its last record and sealed, or deleted if it has no records. On a full disk, this module
//! may delete the ballast file to make room.
//!
//! Invariant: the new manifest is durable before anything is appended, and before any file in the old manifest is
//! deleted.

use std::io;

use super::reader::{Open, Opening, last_sequence};
use crate::error::{Error, Result, is_full};
use crate::log::ballast;
use crate::log::format::manifest::{Manifest, Sealed, SegmentEntry};
use crate::log::format::name_of;
use crate::log::preallocation::Preallocation;
use crate::log::segments::segment::{Segment, Unsealed};
use crate::storage::Storage;
use crate::system::sync::Arc;
use crate::system::sync::atomic::AtomicU64;

/// Chooses or creates the active segment, seals the other unsealed ones, and writes the new manifest. Afterwards,
/// `manifest.durable` is the last sequence of the log.
pub(super) fn begin(
    opening: &mut Opening<'_>,
    manifest: &mut Manifest,
    mut open: Vec<Open>,
    next_id: &AtomicU64,
    segment_bytes: u64,
) -> Result<Unsealed> {
    let failed = |error| Error::io("preparing the log for appends", error);
    manifest.durable = manifest.durable.max(last_sequence(manifest, &open));
    // Append to the last segment that has records, so that repeated crashes do not each leave a small segment. Any
    // later segments were preallocated but never used.
    let last_used = open.iter().rposition(|open| !open.scan.records.is_empty()).unwrap_or(0);
    let last_used = (!open.is_empty()).then(|| open.remove(last_used));
    let mut empty = Vec::new();
    for Open { segment, scan, .. } in open {
        let sealed = scan.contents();
        if sealed.records > 0 {
            segment.file.set_length(sealed.bytes).and_then(|()| segment.file.sync_data()).map_err(failed)?;
            segment.mark_sealed(sealed);
            manifest.seal(segment.id, sealed);
            manifest.sealed_through = sealed.last;
        } else {
            manifest.segments.retain(|entry| entry.id != segment.id);
            opening.table.remove(&segment);
            empty.push(segment);
        }
    }
    let mut active = if let Some(Open { segment, scan, .. }) = last_used {
        Unsealed { segment, contents: scan.contents() }
    } else if let Some((id, contents)) = unseal_last(manifest, segment_bytes) {
        let segment = opening.table.iter().find(|segment| segment.id == id).expect("the table has all listed segments");
        Unsealed { segment: Arc::clone(segment), contents }
    } else {
        let segment = Arc::new(create_first(opening.storage, &manifest.log, next_id, segment_bytes).map_err(failed)?);
        opening.table.insert(Arc::clone(&segment));
        manifest.segments.push(SegmentEntry { id: segment.id, sealed: None });
        Unsealed::empty(segment)
    };
    manifest.generation += 1;
    manifest.write(opening.storage)?;
    for segment in empty {
        opening.storage.remove(&name_of(segment.id)).map_err(failed)?;
    }
    // If `unseal_last` chose a segment, extend its file only after writing the manifest. As long as the manifest lists
    // the file as sealed, the file must end with its last record.
    if active.segment.sealed.get().is_some() {
        let reopened = Arc::new(active.segment.reopen(opening.storage, segment_bytes).map_err(failed)?);
        opening.table.insert_at(active.segment.slot(), Arc::clone(&reopened));
        active.segment = reopened;
    }
    Ok(active)
}

/// Creates the first segment for appends. On a full disk, creates a segment without room for records instead. The store
/// can then still be read, and the running log keeps checking for space.
fn create_first(storage: &dyn Storage, log: &str, next_id: &AtomicU64, segment_bytes: u64) -> io::Result<Segment> {
    let create = |capacity| Segment::create_next(storage, log, next_id, capacity, Preallocation::Zeros);
    match create(segment_bytes) {
        Err(error) if is_full(&error) => ballast::release_if_full(storage, || create(0)),
        created => created,
    }
}

/// After a clean shutdown, unseals the last segment in the manifest if that segment is less than half full. The log
/// continues in that segment, so that many restarts do not create many small files.
fn unseal_last(manifest: &mut Manifest, segment_bytes: u64) -> Option<(u64, Sealed)> {
    let is_last = |sealed: Sealed| sealed.compacted_at.is_none() && sealed.last == manifest.durable;
    let entry = manifest.segments.iter_mut().find(|entry| entry.sealed.is_some_and(is_last))?;
    let sealed = entry.sealed.take_if(|sealed| sealed.bytes < segment_bytes / 2)?;
    manifest.sealed_through = sealed.first - 1;
    Some((entry.id, sealed))
}
