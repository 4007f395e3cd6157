//! Opens a store: locks its directory, and builds the index from the checkpoint and the newer part of the log. If the
//! directory has no store, creates one.
//!
//! Opening changes files: it deletes a leftover `CHECKPOINT.new` and an unusable `CHECKPOINT`, and truncates a torn
//! delta. The log's recovery also cuts off a torn tail and deletes orphaned files. For a read-only store, the caller
//! passes a storage overlay, so the files on disk stay unchanged.
//!
//! Invariants: no file is read before the directory is locked; a directory with an incomplete copy of a store is
//! refused.

use super::checkpoint::{self, CHECKPOINT_NAME, NEW_CHECKPOINT_NAME, Start, Unusable};
use super::core::{Access, Core};
use super::flush_records;
use super::location::MAX_SEGMENT_BYTES;
use super::replay::{Findings, Replay};
use super::summaries::Summaries;
use crate::error::{Error, Measure, Result};
use crate::interface::limits::{self, HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use crate::interface::stats::Stats;
use crate::log::format::manifest::{Holds, Manifest};
use crate::log::recovery::open::open;
use crate::log::recovery::read_or_create;
use crate::options::Options;
use crate::storage::directory::lock_to_write;
use crate::storage::{Storage, remove_if_exists};
use crate::system::parallel;
use crate::system::sync::atomic::Ordering;
use crate::system::sync::{Arc, StdArc};

/// The smallest segment, in bytes: room for a header and a few records.
const MIN_SEGMENT_BYTES: u64 = 4 * 1024;
/// How many random hash keys are tried before opening the store fails. A hash key is rejected if two keys in one line
/// of the log collide under it. Such a collision happens about once in millions of tries.
const MAX_HASHES: u32 = 16;

/// Locks the directory, and opens its store if `check` succeeds.
pub(super) fn recover(
    storage: Arc<dyn Storage>,
    options: Options,
    access: Access,
    check: impl FnOnce(&dyn Storage) -> Result<()>,
) -> Result<Core> {
    let options = checked(options)?;
    let lock = lock_to_write(storage.as_ref())?;
    check(storage.as_ref())?;
    let mut manifest = read_or_create(storage.as_ref(), Holds::Records)?;
    let mut start = start_of(storage.as_ref(), &manifest)?;
    // Delete a `CHECKPOINT.new` that a crash left behind. The next full checkpoint would replace the file, but possibly
    // much later. On a full disk, recovery may need the space at once.
    remove(storage.as_ref(), NEW_CHECKPOINT_NAME)?;
    let mut tries = 0;
    let (log, torn_bytes, replayed_bytes) = loop {
        let summaries = || Summaries::create(storage.as_ref(), manifest.sealed_bytes(), 0);
        let findings = Findings::new(start.known.segments.is_empty().then(summaries).flatten());
        let replay = Replay::new(&start, storage.as_ref(), &findings);
        let (log, torn_bytes) = open(
            Arc::clone(&storage),
            &options,
            manifest,
            &start.known,
            parallel::threads(),
            &|table, segment, records| replay.visit(table, segment, records),
        )?;
        if !findings.collided() {
            let replayed_bytes = replay.finish(&log.segments.all());
            break (log, torn_bytes, replayed_bytes);
        }
        // Two keys in one line have the same hash, which is extremely rare. Retry with a new random hash key.
        tries += 1;
        if tries == MAX_HASHES {
            let context =
                format!("indexing the log: hashes of keys in one batch collided with {tries} different hash keys");
            return Err(Error::io(context, std::io::ErrorKind::Other.into()));
        }
        remove(storage.as_ref(), CHECKPOINT_NAME)?;
        start = Start::empty();
        // Read the manifest again, because the failed attempt has changed it.
        manifest = read_or_create(storage.as_ref(), Holds::Records)?;
    };
    for segment in log.segments.all() {
        let Some(covered) = start.known.segments.get(&segment.id) else { continue };
        segment.has_queues.fetch_or(covered.has_queues, Ordering::Relaxed);
        if let Some(at) = covered.first_expiry.filter(|_| log.segments.may_have_expiry()) {
            segment.first_expiry.fetch_min(at, Ordering::Relaxed);
        }
    }
    let recovery = Stats { torn_bytes, replayed_bytes, ..Stats::default() };
    let core = Core::new(log, start, recovery, options, access, StdArc::from(lock));
    flush_records::load(&core.reader)?;
    Ok(core)
}

/// Loads the initial state for the replay: the checkpoint if it is usable, otherwise an empty index.
fn start_of(storage: &dyn Storage, manifest: &Manifest) -> Result<Start> {
    match checkpoint::read(storage, manifest) {
        Ok(start) => {
            let bytes = start.torn_bytes;
            if bytes > 0 {
                // Cut the unreadable delta off the file. Otherwise, if the read error was transient, a later recovery
                // could use the delta after it has become stale.
                tracing::warn!(
                    bytes,
                    "the last part of the index checkpoint is incomplete: reading more of the log instead"
                );
                truncate_checkpoint(storage, start.last.bytes)?;
            }
            return Ok(start);
        }
        Err(Unusable::Missing) => {}
        Err(reason) => {
            // Delete the checkpoint. Otherwise, if the read error was transient, a later recovery could use the
            // checkpoint after new segments have reused its segment numbers.
            tracing::warn!(%reason, "the index checkpoint is unusable and was deleted: reading the whole log instead");
            remove(storage, CHECKPOINT_NAME)?;
        }
    }
    Ok(Start::empty())
}

/// Truncates the checkpoint, durably.
fn truncate_checkpoint(storage: &dyn Storage, bytes: u64) -> Result<()> {
    let done = storage.open(CHECKPOINT_NAME).and_then(|file| file.set_length(bytes).and_then(|()| file.sync_data()));
    done.map_err(|error| Error::io(format!("truncating {}", storage.path(CHECKPOINT_NAME).display()), error))
}

/// Deletes a checkpoint if it exists.
fn remove(storage: &dyn Storage, name: &str) -> Result<()> {
    remove_if_exists(storage, name)
        .map_err(|error| Error::io(format!("removing {}", storage.path(name).display()), error))
}

/// Limits the options to what the format supports.
fn checked(mut options: Options) -> Result<Options> {
    limits::check(Measure::KeyLimit, options.limits.key_bytes, MAX_KEY_BYTES)?;
    limits::check(Measure::ValueLimit, options.limits.value_bytes, HIGHEST_MAX_VALUE_BYTES)?;
    options.segment_bytes = options.segment_bytes.clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES / 4);
    Ok(options)
}
