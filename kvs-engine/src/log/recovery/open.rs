//! Runs the steps of opening a log: reads the segments, cuts off a torn tail, deletes orphaned files, and prepares a
//! segment for appends.
//!
//! Invariants after `open` returns:
//! * `visit` has received every acknowledged record that the checkpoint does not cover. If such a record is damaged,
//!   `open` fails with an error that names the record;
//! * every record that `visit` received is durable;
//! * records that were cut off cannot reappear.

use super::begin::begin;
use super::checkpoint_state::CheckpointState;
use super::directory::remove_orphans;
use super::end::recover_end;
use super::reader::{Opening, Visit, last_sequence};
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::ballast;
use crate::log::commit::{GroupCommit, Waiter};
use crate::log::format::manifest::Manifest;
use crate::log::segments::SegmentManager;
use crate::log::segments::supply::SegmentSupply;
use crate::log::segments::table::SegmentTable;
use crate::log::space::SpaceManager;
use crate::options::Options;
use crate::storage::Storage;
use crate::system::sync::atomic::AtomicU64;
use crate::system::sync::{Arc, Mutex};

/// Opens the log in a directory; returns the log and the number of torn bytes that were cut off. Calls `visit` with
/// every record that the checkpoint `known` does not cover. With one reader thread, segments are visited in numeric
/// order. With several, the order is arbitrary. Records of unsealed segments always come last.
///
/// # Errors
/// [`Error::Corruption`], [`Error::WrongFolder`], errors of `visit`, and I/O errors.
pub(crate) fn open<W: Waiter>(
    storage: Arc<dyn Storage>,
    options: &Options,
    mut manifest: Manifest,
    known: &CheckpointState,
    readers: usize,
    visit: &Visit<'_>,
) -> Result<(Log<W>, u64)> {
    let ballast_bytes = || {
        let failed = |error| Error::io(format!("opening {}", storage.path("").display()), error);
        ballast::length(storage.as_ref()).map_err(failed)
    };
    ballast_bytes()?;
    let mut opening = Opening { storage: storage.as_ref(), known, readers, visit, table: SegmentTable::default() };
    let mut open = opening.read_segments(&manifest)?;
    let torn_bytes = recover_end(&opening, &manifest, &mut open)?;
    // Delete files only after all checks have passed. If a check fails, a user may need every file in the directory.
    let last = last_sequence(&manifest, &open);
    let next_id = AtomicU64::new(remove_orphans(storage.as_ref(), &manifest, last)?.max(known.highest_segment + 1));
    let active = begin(&mut opening, &mut manifest, open, &next_id, options.segment_bytes)?;

    let Opening { table, .. } = opening;
    // Read the length again: `begin` may have released the ballast.
    let ballast_bytes = ballast_bytes()?;
    let synced_sequence = Arc::new(AtomicU64::new(manifest.durable));
    let space = Arc::new(SpaceManager::new(Arc::clone(&storage), options.segment_bytes, ballast_bytes));
    let supply = Arc::new(SegmentSupply::default());
    let segments = SegmentManager::new(Arc::clone(&storage), manifest, Arc::clone(&synced_sequence), table, next_id);
    let commit = GroupCommit::new(
        Arc::clone(&storage),
        options,
        Arc::clone(&space),
        Arc::clone(&supply),
        active,
        synced_sequence,
    );
    let segment_bytes = options.segment_bytes;
    Ok((Log { storage, commit, segments, space, supply, segment_bytes, maintenance: Mutex::new(()) }, torn_bytes))
}
