//! `Checkpointer` writes a full checkpoint to `CHECKPOINT.new` and renames it, or appends a delta to `CHECKPOINT`. The
//! store serves requests meanwhile. To make room, the checkpointer may first delete the obsolete segment file that a
//! compaction kept for reuse. A failed rename poisons the log. A crash at each step leaves the following state:
//!
//! | crash after …                                | leaves …                                                 |
//! |----------------------------------------------|----------------------------------------------------------|
//! | `CHECKPOINT.new` is written, durable or not  | an unused file, which the next opening deletes           |
//! | `CHECKPOINT.new` is renamed                  | the old checkpoint or the new one; both are valid        |
//! | a delta is appended, durable or not          | the checkpoint with that delta, complete or torn         |
//!
//! Invariants:
//! * no compaction runs while a checkpoint is written. A compaction would delete segments that the checkpoint refers
//!   to, and create segments that the checkpoint lacks;
//! * the log is fsynced after the last shard is copied, and before the closing line of the checkpoint or delta is
//!   written. So every record that the checkpoint refers to is durable;
//! * after the store is opened, and after a failed write, the next checkpoint is a full one. So a delta never follows a
//!   torn write, and the shards have recorded every removal that a delta needs.

use std::time::{Duration, Instant};

use super::delta::LastCheckpoint;
use super::lines::Covered;
use super::scheduler::CheckpointScheduler;
use super::writer::{Writer, shards_to_write};
use super::{CHECKPOINT_NAME, MIN_LOG_BYTES, NEW_CHECKPOINT_NAME};
use crate::error::{Error, Result};
use crate::interface::stats::microseconds;
use crate::kvs::background::Background;
use crate::kvs::index::Index;
use crate::kvs::location::Location;
use crate::kvs::rate_limiter::RateLimiter;
use crate::kvs::response::StoreLog;
use crate::kvs::usage::Usage;
use crate::options::Options;
use crate::storage::{StorageFile, remove_if_exists};
use crate::system::sync::atomic::{AtomicU64, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex};

/// How often a checkpoint checks the log's growth while it is paused by the rate limit.
const THROTTLE_STEP: Duration = Duration::from_millis(5);

fn failed(error: std::io::Error) -> Error {
    Error::transient(&error).unwrap_or_else(|| Error::io("writing a checkpoint", error))
}

pub(in crate::kvs) struct Checkpointer {
    pub(in crate::kvs) index: Arc<Index>,
    pub(in crate::kvs) log: Arc<StoreLog>,
    pub(in crate::kvs) usage: Arc<Usage>,
    pub(in crate::kvs) background: Arc<Background>,
    pub(in crate::kvs) scheduler: Arc<CheckpointScheduler>,
    pub(in crate::kvs) options: Options,
    /// The state of the checkpoint file. No other lock is taken while this one is held, and it is never held across
    /// I/O.
    pub(in crate::kvs) last: Mutex<LastCheckpoint>,
    /// The number of full checkpoints and deltas that were written since the store was opened.
    pub(in crate::kvs) parts: AtomicU64,
}

impl Checkpointer {
    /// Writes a full checkpoint or a delta, if one is due. The caller must hold the guard from `Background::begin_job`.
    /// A failed write, for example on a full disk, is retried later. No data is at risk, because the log has all
    /// records.
    pub(in crate::kvs) fn write_when_due(&self) {
        if self.scheduler.is_due() && !self.background.is_closed() {
            if !self.last.locked().takes_delta() {
                // The old and the new checkpoint will be on disk at the same time. To limit the peak disk usage, delete
                // the segment file that is kept for reuse.
                self.log.segments.delete_reusable();
            }
            self.checkpoint(Some(RateLimiter::new()));
        }
    }

    /// Writes a checkpoint after the log was sealed, if that makes the store open faster next time. The caller must
    /// hold the guard from `Background::begin_job`.
    pub(in crate::kvs) fn write_at_close(&self) {
        let min_bytes = self.options.checkpoint_bytes.min(MIN_LOG_BYTES);
        let has_deltas = self.last.locked().has_deltas();
        if has_deltas || self.scheduler.grown_bytes() >= min_bytes {
            // Write a full checkpoint instead of a delta: no request is waiting, and a full checkpoint is the fastest
            // to read.
            self.write_full();
        }
    }

    /// Writes a full checkpoint without a rate limit. The caller must hold the guard from `Background::begin_job`.
    fn write_full(&self) {
        self.last.locked().ends.clear();
        self.checkpoint(None);
    }

    fn checkpoint(&self, rate: Option<RateLimiter>) {
        let (grown_bytes, started) = (self.scheduler.grown_bytes(), Instant::now());
        let last = self.last.locked().clone();
        // If this write fails, the next write must be a full checkpoint.
        self.last.locked().ends.clear();
        match self.write_checkpoint(&last, grown_bytes, rate) {
            Ok(written) => {
                let took_us = microseconds(started.elapsed());
                tracing::debug!(bytes = written.bytes, took_us, "checkpointed the index");
                self.scheduler.finish(grown_bytes, written.full_bytes);
                *self.last.locked() = written;
                self.parts.fetch_add(1, Ordering::Release);
            }
            Err(error) => {
                tracing::warn!(%error, "could not write a checkpoint of the index; the next start reads more of the log");
                self.scheduler.postpone(grown_bytes);
                if !matches!(error, Error::Poisoned { .. }) {
                    let _ = self.log.storage.remove(NEW_CHECKPOINT_NAME);
                    self.log.retry_after_freeing_space();
                }
            }
        }
    }

    /// Applies the rate limit after a block of `bytes` bytes was written. `written_bytes` is the size of this
    /// checkpoint or delta so far. `counted` is the value of `scheduler.grown_bytes()` when the write began. Fails with
    /// [`Error::Closed`] if the store is closing.
    fn throttle(&self, limiter: &mut RateLimiter, bytes: u64, written_bytes: u64, counted: u64) -> Result<()> {
        // No compaction can run until the checkpoint is written. So the checkpoint uses the compaction rate limit,
        // which rises when compactions fall behind.
        let bytes_per_second = self.usage.background_bytes_per_second(self.log.space.is_read_only(), &self.options);
        let mut pause = limiter.count(bytes, bytes_per_second);
        while !pause.is_zero() {
            // A slow checkpoint slows down recovery, which must replay all records that were appended meanwhile. So
            // stop pausing once the log has grown by more bytes than the checkpoint has written.
            let grown_bytes = self.scheduler.grown_bytes().saturating_sub(counted);
            if grown_bytes > written_bytes {
                limiter.cancel_delay();
                break;
            }
            let step = pause.min(THROTTLE_STEP);
            self.background.pause(step)?;
            pause -= step;
        }
        Ok(())
    }

    /// Appends a delta to the checkpoint that `last` describes, or writes a full checkpoint. `counted` is the log
    /// growth that this write covers, in bytes. Returns the new state of the checkpoint file.
    fn write_checkpoint(
        &self,
        last: &LastCheckpoint,
        counted: u64,
        mut limiter: Option<RateLimiter>,
    ) -> Result<LastCheckpoint> {
        if last.takes_delta() {
            let file = self.log.storage.open(CHECKPOINT_NAME).map_err(failed)?;
            match self.write_part(file.as_ref(), Some(last), counted, &mut limiter) {
                Ok(Some(written)) => {
                    return Ok(LastCheckpoint { full_bytes: last.full_bytes, deltas: last.deltas + 1, ..written });
                }
                done => {
                    // Truncate the incomplete delta. Recovery would ignore it, but it takes disk space.
                    let _ = file.set_length(last.bytes);
                    drop(done?);
                }
            }
        }
        remove_if_exists(self.log.storage.as_ref(), NEW_CHECKPOINT_NAME).map_err(failed)?;
        let file = self.log.storage.create(NEW_CHECKPOINT_NAME).map_err(failed)?;
        let written = self.write_part(file.as_ref(), None, counted, &mut limiter)?;
        // If the rename or its fsync fails, the state of the directory is unknown. So poison the log, as a failed
        // rename of the manifest does.
        self.log
            .storage
            .rename(NEW_CHECKPOINT_NAME, CHECKPOINT_NAME)
            .and_then(|()| self.log.storage.sync_folder())
            .map_err(|error| self.log.commit.poison(format!("replacing the checkpoint failed: {error}")))?;
        Ok(written.expect("a full checkpoint needs no recorded removals"))
    }

    /// Writes the delta since `last` to a file, or a full checkpoint if `last` is `None`. Returns the new state of the
    /// file. Returns `None` if a shard's list of removals has overflowed, which makes a delta impossible.
    fn write_part(
        &self,
        file: &dyn StorageFile,
        last: Option<&LastCheckpoint>,
        counted: u64,
        limiter: &mut Option<RateLimiter>,
    ) -> Result<Option<LastCheckpoint>> {
        // Read the segment list before reading `sequence`. This order guarantees that a segment listed as sealed has no
        // record above `sequence`.
        let listed = self.log.segments.all();
        // Each visible record either has its index entry already, or its writer still holds the shard's lock. The loop
        // below locks each shard before copying it, so the copy includes the entry in both cases.
        let ends = listed.iter().map(|segment| (segment.id, segment.written.load(Ordering::Acquire))).collect();
        let mut segments: Vec<Covered> = listed.iter().map(|segment| Covered::of(segment)).collect();
        // The thread that appends a record updates the index before it releases the shard's lock. So the shard copies
        // below include every record up to `sequence`.
        let sequence = self.log.commit.appended_sequence();
        let new_from = last.map(|last| last.new_from(&segments));
        let mut writer = match last {
            Some(last) => Writer::append_at(last.bytes, file, sequence),
            None => Writer::begin(file, sequence, self.log.segments.log(), self.index.hash_key()),
        };
        let mut written_bytes = 0;
        for number in shards_to_write(&self.index) {
            writer.begin_shard(number);
            let mut shard = self.index.lock_shard(number);
            // A full checkpoint does not need the list of removals. Call `take_removed` anyway, because the call makes
            // the shard start recording removals for the next delta.
            let removed = shard.take_removed();
            let entries: Vec<(u32, Location)> = match (&new_from, removed) {
                (None, _) => shard.entries_from(0).collect(),
                (Some(_), None) => return Ok(None),
                (Some(new_from), Some(removed)) => {
                    // If a segment was added after the previous checkpoint write, all its records are new.
                    let new_from = |place: Location| new_from.get(place.slot() as usize).copied().unwrap_or(0);
                    shard.delta(removed, |place| place.offset() >= new_from(place))
                }
            };
            drop(shard);
            let bytes = writer.block(&entries).map_err(failed)?;
            written_bytes += bytes;
            if let Some(limiter) = limiter {
                self.throttle(limiter, bytes, written_bytes, counted)?;
            }
        }
        // A writer updates these fields under the lock of its shard, so only now they cover each record up to `sequence`.
        for (covered, segment) in segments.iter_mut().zip(&listed) {
            let Covered { first_expiry, has_queues, .. } = Covered::of(segment);
            *covered = Covered { first_expiry, has_queues, ..*covered };
        }
        self.log.commit.wait_until_synced()?;
        let bytes = writer.finish(segments).map_err(failed)?;
        Ok(Some(LastCheckpoint { full_bytes: bytes, bytes, deltas: 0, ends }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use super::{CHECKPOINT_NAME, Location};
    use crate::engine_calls::EngineCalls as _;
    use crate::kvs::checkpoint::scheduler::GROWTH_DIVISOR;
    use crate::kvs::index::KeyHash;
    use crate::storage::{MemoryStorage, Storage as _};
    use crate::{KvStore, KvsEngine as _, Mutation, Options};

    /// The checkpoint starts when the log has 1 MiB. The checkpoint file is far smaller than 1 MiB.
    const MAX_BYTES: u64 = 16 * 1024 * 1024;

    #[test]
    fn a_throttled_checkpoint_keeps_up_with_log_growth() {
        // At one byte per second, this checkpoint would take a day.
        let options = Options {
            checkpoint_bytes: 1024 * 1024,
            compaction_threshold_bytes: u64::MAX,
            compaction_bytes_per_second: 1,
            ..Options::default()
        };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        let mut keys = 0_u64;
        while store.stats().checkpoints == 0 {
            // The checkpoint should finish before `MAX_BYTES / 2` bytes are appended. After that, append slowly, in
            // case the checkpoint's thread is delayed.
            let is_enough = store.stats().appended_bytes > MAX_BYTES / 2;
            let pause = if is_enough { Duration::from_millis(1) } else { Duration::ZERO };
            for _ in 0..100 {
                store.set(format!("key {keys}"), "x".repeat(100)).unwrap();
                keys += 1;
                std::thread::sleep(pause);
            }
            assert!(Instant::now() < deadline, "no checkpoint after {} bytes", store.stats().appended_bytes);
        }
        assert!(store.stats().appended_bytes < MAX_BYTES, "{} bytes", store.stats().appended_bytes);
    }

    /// Opens a store that writes checkpoints as often as possible.
    fn open(disk: &MemoryStorage) -> KvStore {
        let options = Options { checkpoint_bytes: 1, compaction_threshold_bytes: u64::MAX, ..Options::default() };
        KvStore::open_storage(Arc::new(disk.clone()), options).unwrap()
    }

    /// A store whose keys are all in its first checkpoint.
    fn open_with_checkpoint(disk: &MemoryStorage) -> KvStore {
        let store = open(disk);
        let set = |key: u32| Mutation::Set { key: format!("key {key}").into(), value: b"x".to_vec() };
        store.write_batch((0..10_000).map(set).collect()).unwrap();
        let deadline = Instant::now() + Duration::from_secs(60);
        while store.stats().checkpoints == 0 {
            assert!(Instant::now() < deadline, "there is no checkpoint");
            std::thread::sleep(Duration::from_millis(1));
        }
        store
    }

    /// After too many removals, the shard drops its list of removals. A delta is not possible then, so a full
    /// checkpoint is written.
    #[test]
    fn removed_keys_stay_removed_when_the_removal_list_overflows() {
        let disk = MemoryStorage::new();
        let store = open_with_checkpoint(&disk);
        store.remove("key 5").unwrap();
        let KeyHash { shard, .. } = store.core().reader.index.hash(b"key 5");
        for bits in 1..=10_000 {
            // The index entry is fake: there is no record at this location.
            let (hash, place) = (KeyHash::at(shard, bits), Location::new(0, 1, false, 1));
            let mut shard = store.core().reader.index.lock(hash);
            shard.insert(hash, place);
            assert!(shard.remove(hash, place));
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        while store.stats().checkpoints == 1 {
            assert!(Instant::now() < deadline, "there is no second checkpoint");
            store.set("key 6", "x".repeat(4_000)).unwrap();
            std::thread::sleep(Duration::from_millis(1));
        }
        assert_eq!(open(&disk.after_kill()).get("key 5").unwrap(), None);
    }

    #[test]
    fn the_log_grows_by_half_a_checkpoint_before_the_next_part() {
        let disk = MemoryStorage::new();
        let store = open_with_checkpoint(&disk);
        let full_bytes = disk.open(CHECKPOINT_NAME).unwrap().length().unwrap();
        let before = store.stats();
        for key in 0..100 {
            store.set(format!("key {key}"), "x".repeat(4_000)).unwrap();
            // Give the background thread time to write every checkpoint that is due.
            std::thread::sleep(Duration::from_millis(1));
        }
        let after = store.stats();
        let grown_bytes = after.appended_bytes - before.appended_bytes;
        assert!(
            grown_bytes > 3 * full_bytes,
            "the log grew by only {grown_bytes} bytes, the checkpoint has {full_bytes}"
        );
        // Allow two extra checkpoint writes: one may have been in progress, and another one due.
        let most = 2 + grown_bytes * GROWTH_DIVISOR / full_bytes;
        let written = after.checkpoints - before.checkpoints;
        assert!(written <= most, "{written} parts after {full_bytes} bytes while the log grew by {grown_bytes}");
    }
}
