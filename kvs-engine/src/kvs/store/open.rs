//! Opens a store: locks its directory, builds the index from the checkpoint and the newer part of the log, and starts
//! the threads.
//!
//! Invariants: no file is read before the directory is locked; a directory with an incomplete copy of a store is
//! refused.

use std::path::Path;

use super::{Handle, KvStore};
use crate::directory::{UNFINISHED_NAME, check_finished, check_holds_store, existing, existing_or_new, lock_to_write};
use crate::engine::KvsEngine as _;
use crate::error::{Error, Result};
use crate::kvs::checkpoint::scheduler::CheckpointScheduler;
use crate::kvs::checkpoint::{self, CHECKPOINT_NAME, NEW_CHECKPOINT_NAME, Start, Unusable};
use crate::kvs::compaction::state::State;
use crate::kvs::core::{Access, Core};
use crate::kvs::location::MAX_SEGMENT_BYTES;
use crate::kvs::replay;
use crate::limits::{self, HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use crate::log::format::id_of;
use crate::log::format::manifest::{MANIFEST_NAME, needs_manifest};
use crate::log::recovery::StoredManifest;
use crate::log::recovery::open::open;
use crate::log::segments::segment::Segment;
use crate::options::Options;
use crate::parallel;
use crate::stats::Stats;
use crate::storage::{Overlay, Storage, remove_if_exists};
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Arc, Mutex, OnceLock, StdArc};
use crate::threads;

/// The smallest segment, in bytes: room for a header and a few records.
const MIN_SEGMENT_BYTES: u64 = 4 * 1024;
/// How many random hash keys are tried before opening the store fails. A key is rejected if two keys of one line
/// collide under it, which happens about once in millions of tries.
const MAX_HASHES: u32 = 16;

impl KvStore {
    /// Whether a directory has a store, or segments of a store whose manifest is missing.
    #[must_use]
    pub fn is_in(dir: &Path) -> bool {
        let is_part = |name: &str| name == MANIFEST_NAME || id_of(name).is_some();
        std::fs::read_dir(dir)
            .is_ok_and(|files| files.flatten().any(|file| file.file_name().to_str().is_some_and(is_part)))
    }

    /// Removes the files of a closed store. Other files in the directory stay.
    ///
    /// # Errors
    /// I/O errors.
    pub fn remove_from(dir: &Path) -> Result<()> {
        let storage = existing(dir)?;
        let is_part = |name: &String| {
            needs_manifest(name) || [MANIFEST_NAME, CHECKPOINT_NAME, NEW_CHECKPOINT_NAME].contains(&name.as_str())
        };
        let failed = |error| Error::io(format!("removing the store in {}", dir.display()), error);
        let names = storage.list().map_err(failed)?;
        names.into_iter().filter(is_part).try_for_each(|name| storage.remove(&name).map_err(failed))
    }

    /// Opens the store in a directory, which is created if it is missing.
    ///
    /// # Errors
    /// As [`open_with`](Self::open_with).
    pub fn open(dir: impl AsRef<Path>) -> Result<Self> {
        Self::open_with(dir, Options::default())
    }

    /// Opens the store in a directory, which is created if it is missing.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has opened it, [`Error::Corruption`] if acknowledged data is damaged,
    /// [`Error::WrongFolder`] if the directory belongs to another engine or version, and I/O errors.
    pub fn open_with(dir: impl AsRef<Path>, options: Options) -> Result<Self> {
        Self::open_storage(Arc::new(existing_or_new(dir.as_ref())?), options)
    }

    /// Opens the store in a [`Storage`], for example one that injects faults.
    ///
    /// # Errors
    /// As [`open_with`](Self::open_with).
    pub fn open_storage(storage: Arc<dyn Storage>, options: Options) -> Result<Self> {
        Self::open_if(storage, options, Access::Write, |storage| {
            let names = storage.list().map_err(|error| Error::io("listing the directory", error))?;
            check_finished(storage, &names)
        })
    }

    /// Opens the store in a directory for reading. This creates, changes and deletes no files, so read permission is
    /// enough. After a crash, the log is recovered in memory. All writes are refused.
    ///
    /// ```
    /// use kvs_engine::{KvStore, KvsEngine, Options};
    ///
    /// let dir = tempfile::tempdir()?;
    /// KvStore::open(dir.path())?.set("key", "value")?;
    ///
    /// let store = KvStore::open_to_read(dir.path(), Options::default())?;
    /// assert_eq!(store.get("key")?, Some(b"value".to_vec()));
    /// assert!(store.set("key", "other").is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`open_with`](Self::open_with); [`Error::WrongFolder`] also if there is no store.
    pub fn open_to_read(dir: impl AsRef<Path>, options: Options) -> Result<Self> {
        Self::open_storage_to_read(Arc::new(existing(dir.as_ref())?), options)
    }

    /// As [`open_to_read`](Self::open_to_read), for any [`Storage`].
    ///
    /// # Errors
    /// As [`open_to_read`](Self::open_to_read).
    pub fn open_storage_to_read(storage: Arc<dyn Storage>, options: Options) -> Result<Self> {
        Self::open_if(Arc::new(Overlay::new(storage)), options, Access::Read, check_holds_store)
    }

    /// Creates a store and fills it. It can be opened only after `fill` has succeeded.
    ///
    /// # Errors
    /// As [`open_with`](Self::open_with), and errors of `fill`.
    pub(crate) fn build<T>(
        storage: &Arc<dyn Storage>,
        options: Options,
        fill: impl FnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let failed = |error| Error::io("marking the directory as unfinished", error);
        storage.create(UNFINISHED_NAME).and_then(|file| file.sync_data()).map_err(failed)?;
        storage.sync_folder().map_err(failed)?;
        let store = Self::open_if(Arc::clone(storage), options, Access::Write, |_| Ok(()))?;
        let filled = fill(&store)?;
        store.close()?;
        storage.remove(UNFINISHED_NAME).and_then(|()| storage.sync_folder()).map_err(failed)?;
        Ok(filled)
    }

    /// Locks the directory, and opens its store if `check` succeeds.
    fn open_if(
        storage: Arc<dyn Storage>,
        options: Options,
        access: Access,
        check: impl FnOnce(&dyn Storage) -> Result<()>,
    ) -> Result<Self> {
        let options = checked(options)?;
        let lock = lock_to_write(storage.as_ref())?;
        check(storage.as_ref())?;
        let mut manifest = StoredManifest::read(storage.as_ref())?;
        let mut start = start_of(storage.as_ref(), &manifest)?;
        // Delete the checkpoint that a crash interrupted. The next checkpoint would replace the file, but possibly much
        // later, and recovery may need the space if the disk is full.
        remove(storage.as_ref(), NEW_CHECKPOINT_NAME)?;
        let mut tries = 0;
        let (log, torn_bytes, replayed_bytes) = loop {
            let replay = replay::Replay::new(&start, storage.as_ref());
            let (log, torn_bytes) = open(
                Arc::clone(&storage),
                &options,
                manifest,
                &start.known,
                parallel::threads(),
                &|table, segment, records| replay.visit(table, segment, records),
            )?;
            if !replay.collided() {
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
            manifest = StoredManifest::read(storage.as_ref())?;
        };
        let segments = log.segments.all();
        if log.segments.may_have_expiry() {
            // The checkpoint has no expiry times, so make the background thread search each segment once.
            segments.iter().for_each(|segment| segment.first_expiry.store(0, Ordering::Relaxed));
        }
        let checkpoints = CheckpointScheduler::new(options.checkpoint_bytes, &start, replayed_bytes);
        let (keys, index_bytes) = start.index.size();
        let sum = |bytes: fn(&Arc<Segment>) -> u64| AtomicU64::new(segments.iter().map(bytes).sum());
        let core = Arc::new(Core {
            storage,
            options,
            index: start.index,
            log,
            record_bytes: sum(|segment| segment.record_bytes()),
            live_bytes: sum(|segment| segment.live_bytes.load(Ordering::Relaxed)),
            keys: AtomicU64::new(keys),
            index_bytes: AtomicU64::new(index_bytes),
            compaction: State::default(),
            checkpoints,
            counters: Mutex::new(Stats { torn_bytes, replayed_bytes, ..Stats::default() }),
            access,
            closed: AtomicBool::new(false),
            lock: Mutex::new(Some(StdArc::from(lock))),
            #[cfg(test)]
            fault: AtomicBool::new(false),
        });
        // Release the segments: a compaction deletes or reuses a file only when nothing refers to it.
        drop(segments);
        let threads = match access {
            Access::Read => Vec::new(),
            Access::Write => {
                let jobs: [threads::Job<Core>; 3] = [
                    ("kvs-commit", |core| core.log.commit.run()),
                    ("kvs-segments", |core| core.log.run_segments()),
                    ("kvs-compact", Core::run_compactions),
                ];
                let panicked = |core: &Core, name: &str| drop(core.log.commit.poison_by_panic(name));
                threads::start(&core, &jobs, panicked).inspect_err(|_| core.stop())?
            }
        };
        // Start a compaction if earlier writes made enough space reclaimable, because no further write may come to wake
        // the thread.
        core.count_appended(0);
        Ok(Self { handle: Arc::new(Handle { core, threads: Mutex::new(threads), closed: OnceLock::new() }) })
    }
}

/// The state from which the index is built: the checkpoint, or an empty index.
fn start_of(storage: &dyn Storage, stored: &StoredManifest) -> Result<Start> {
    match checkpoint::read(storage, stored) {
        Ok(start) => {
            let bytes = start.torn_bytes;
            if bytes > 0 {
                // Truncate the file. If the read error was transient, a later recovery could otherwise read this part
                // after it has become stale.
                tracing::warn!(
                    bytes,
                    "the last part of the index checkpoint is incomplete: reading more of the log instead"
                );
                truncate_checkpoint(storage, start.bytes)?;
            }
            return Ok(start);
        }
        Err(Unusable::Missing) => {}
        Err(reason) => {
            // Delete the file. If the read error was transient, a later recovery could otherwise use this checkpoint
            // after new segments have reused its segment numbers.
            tracing::warn!(%reason, "the index checkpoint is unusable and was deleted: reading the whole log instead");
            remove(storage, CHECKPOINT_NAME)?;
        }
    }
    Ok(Start::empty())
}

/// Truncates the checkpoint, durably.
fn truncate_checkpoint(storage: &dyn Storage, bytes: u64) -> Result<()> {
    let done = storage.open(CHECKPOINT_NAME).and_then(|file| file.set_length(bytes).and_then(|()| file.sync_data()));
    done.map_err(|error| Error::io(format!("cutting {}", storage.path(CHECKPOINT_NAME).display()), error))
}

/// Deletes a checkpoint if it exists.
fn remove(storage: &dyn Storage, name: &str) -> Result<()> {
    remove_if_exists(storage, name)
        .map_err(|error| Error::io(format!("removing {}", storage.path(name).display()), error))
}

/// Limits the options to what the format supports.
fn checked(mut options: Options) -> Result<Options> {
    limits::check("key limit", options.limits.key_bytes, MAX_KEY_BYTES)?;
    limits::check("value limit", options.limits.value_bytes, HIGHEST_MAX_VALUE_BYTES)?;
    options.segment_bytes = options.segment_bytes.clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES / 4);
    Ok(options)
}
