//! `FramedLog` exposes the log as a separate component, for programs that store something other than keys and values.
//! It locks a directory, keeps segment files and a manifest there, and runs two background threads.
//!
//! Invariants:
//! * sequences increase by one with each entry. They start at 1. If `purge_before(n)` empties the log, they continue at
//!   `n`;
//! * under the default sync policy, an entry is reported as durable only after its fsync;
//! * truncated and purged entries never reappear.

mod core;
pub(super) mod options;
mod sparse_index;
mod truncate;
mod waiters;

use std::path::{Path, PathBuf};

use self::core::Core;
use crate::error::{Error, Result};
use crate::interface::completion::Slot;
use crate::log::segments::missing::missing_files;
use crate::storage::Storage;
use crate::storage::directory::existing_or_new;
use crate::system::sync::{Arc, Lock as _};
use crate::system::threads::Handle;
pub use options::Entry;
use options::{LogOptions, LogStats, ReadLimits};
use waiters::Listener;

/// A durable, checksummed log of JSON texts. This handle is cheap to clone. Dropping the last handle closes the log.
///
/// [`KvStore`](crate::KvStore) uses the same files, recovery and group commit. Use a `FramedLog` to store other data,
/// such as the log of a consensus protocol. Entries have consecutive sequence numbers.
///
/// ```
/// use kvs_engine::log::{FramedLog, LogOptions, ReadLimits};
///
/// let dir = tempfile::tempdir()?;
/// let log = FramedLog::open(dir.path(), LogOptions::default())?;
/// assert_eq!(log.append(br#"{"term":1,"set":"a"}"#)?, 1); // Durable when it returns.
/// log.submit(br#"{"term":1,"set":"b"}"#, |durable| assert_eq!(durable.unwrap(), 2))?; // Returns at once.
/// log.submit(br#"{"term":1,"set":"c"}"#, |_| {})?;
/// log.wait_durable(3)?;
///
/// log.truncate_after(1)?; // A new leader has other entries from 2 on.
/// assert_eq!(log.append(br#"{"term":2,"set":"x"}"#)?, 2);
/// drop(log);
///
/// let log = FramedLog::open(dir.path(), LogOptions::default())?;
/// let entries = log.read(1, ReadLimits::default())?;
/// assert_eq!(entries.len(), 2);
/// assert_eq!(entries[1].payload, br#"{"term":2,"set":"x"}"#);
///
/// log.purge_before(3)?; // A snapshot holds everything up to 2.
/// assert_eq!((log.first_sequence(), log.last_sequence()), (3, 2));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct FramedLog {
    handle: Arc<Handle<Core>>,
}

impl std::fmt::Debug for FramedLog {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("FramedLog").finish_non_exhaustive()
    }
}

impl FramedLog {
    /// Opens the log in a directory, which is created if it is missing.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has opened the log, [`Error::Corruption`] if a durable entry is damaged,
    /// [`Error::WrongFolder`] if the directory has other data, and I/O errors.
    pub fn open(dir: impl AsRef<Path>, options: LogOptions) -> Result<Self> {
        Self::open_storage(Arc::new(existing_or_new(dir.as_ref())?), options)
    }

    /// Opens the log in a [`Storage`], for example one that injects faults.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_storage(storage: Arc<dyn Storage>, options: LogOptions) -> Result<Self> {
        Ok(Self { handle: Arc::new(Handle::start(Core::open(storage, &options)?, &Core::JOBS)?) })
    }

    /// Appends an entry and returns its sequence once it is durable. Concurrent calls share one fsync.
    ///
    /// # Errors
    /// [`Error::NotALine`], [`Error::TooLarge`], [`Error::NoSpace`], [`Error::TooManyFiles`] and [`Error::Closed`]: the
    /// entry was not appended.
    /// [`Error::Poisoned`]: it is unknown whether the entry will be there when the log is opened again.
    pub fn append(&self, payload: &[u8]) -> Result<u64> {
        let slot = Slot::new();
        self.handle.core.append(payload, listener_for(&slot))?;
        self.handle.core.log.commit.wait_for_result(&slot)
    }

    /// Appends an entry and returns its sequence immediately. The log later calls `durable` once: with the sequence
    /// when the entry is durable, or with an error if the entry can't be made durable.
    ///
    /// The callback runs on the thread that made the entry durable or on the thread that closes the log. It must not
    /// block and must not call the log. When it runs, all earlier entries are durable as well. Callbacks of different
    /// entries may run concurrently and in any order. To track how far the log is durable, keep the highest sequence.
    ///
    /// # Errors
    /// As [`append`](Self::append). `durable` is not called in that case.
    pub fn submit(&self, payload: &[u8], durable: impl FnOnce(Result<u64>) + Send + 'static) -> Result<u64> {
        let core = &self.handle.core;
        let sequence = core.append(payload, Box::new(durable))?;
        core.log.commit.request_commit();
        Ok(sequence)
    }

    /// Appends an entry and returns its sequence immediately, without a callback. To append a batch, use this method
    /// for all entries except the last. The entry becomes durable together with a later entry, at the latest during the
    /// next blocking call.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub fn enqueue(&self, payload: &[u8]) -> Result<u64> {
        self.handle.core.append(payload, Box::new(drop))
    }

    /// Calls `durable` when the entry with this sequence is durable, or with an error if the entry can't be made
    /// durable. The entry need not be appended yet. The rules for the callback of [`submit`](Self::submit) apply. A
    /// sequence that [`purge_before`](Self::purge_before) skips counts as durable.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if 100,000 callbacks are waiting already, [`Error::Poisoned`] and [`Error::Closed`].
    /// `durable` is not called in these cases.
    pub fn when_durable(&self, sequence: u64, durable: impl FnOnce(Result<u64>) + Send + 'static) -> Result<()> {
        let core = &self.handle.core;
        core.when_durable(sequence, Box::new(durable))?;
        core.log.commit.request_commit();
        Ok(())
    }

    /// Blocks until the entry with this sequence is durable. The entry need not be appended yet.
    ///
    /// # Errors
    /// As [`when_durable`](Self::when_durable).
    pub fn wait_durable(&self, sequence: u64) -> Result<()> {
        let slot = Slot::new();
        self.handle.core.when_durable(sequence, listener_for(&slot))?;
        self.handle.core.log.commit.wait_for_result(&slot).map(drop)
    }

    /// Makes every entry that was appended before this call durable, regardless of the sync policy.
    ///
    /// # Errors
    /// [`Error::Poisoned`].
    pub fn flush(&self) -> Result<()> {
        self.handle.core.log.commit.flush()
    }

    /// Reads durable entries, beginning with the sequence `from`. The result is empty if that entry is not durable yet.
    ///
    /// Every read verifies the checksum and sequence of each entry. The result never mixes entries from before and
    /// after a concurrent truncation. It may have fewer entries than `limits` allows.
    ///
    /// # Errors
    /// [`Error::NotInLog`] if `from` is below the first sequence, [`Error::Corruption`], and I/O errors.
    pub fn read(&self, from: u64, limits: ReadLimits) -> Result<Vec<Entry>> {
        self.handle.core.read(from, limits, true)
    }

    /// As [`read`](Self::read), but includes entries that are appended and not durable yet. A crash may still remove
    /// such entries, so do not report them as stored. For example, the leader of a consensus protocol may replicate an
    /// entry, but counts its own copy only once [`durable_sequence`](Self::durable_sequence) has reached the entry.
    ///
    /// # Errors
    /// As [`read`](Self::read); [`Error::Poisoned`] for entries that were never written to a file.
    pub fn read_appended(&self, from: u64, limits: ReadLimits) -> Result<Vec<Entry>> {
        self.handle.core.read(from, limits, false)
    }

    /// Removes every entry after the sequence `after`. The removal is durable when this returns, so no removed entry
    /// reappears after a crash. The next entry has the sequence `after + 1`. If `after` is the last sequence or higher,
    /// nothing happens.
    ///
    /// Appends block during the call. The call first fsyncs the entries that are not durable yet, and their callbacks
    /// run before it returns. So the caller must not hold a lock that a callback takes. A concurrent read sees the log
    /// as it was before the truncation. The call copies the surviving entries of the truncated segment to a new file.
    ///
    /// # Errors
    /// [`Error::NotInLog`] if `after` is more than one below the first sequence, [`Error::NoSpace`],
    /// [`Error::TooManyFiles`], [`Error::Corruption`], [`Error::Closed`] and I/O errors: the log is unchanged.
    /// [`Error::Poisoned`]: the next open finds either all of these entries or none of them.
    pub fn truncate_after(&self, after: u64) -> Result<()> {
        truncate::truncate(&self.handle.core, after)
    }

    /// Removes entries below `before` to free disk space, by deleting whole sealed segments. A segment is kept if it is
    /// unsealed or has an entry at or above `before`. The removal is durable when this returns.
    ///
    /// If `before` is above the last sequence, all entries are removed, and the next entry has the sequence `before`.
    /// Use this to start a log after a snapshot from another node. To remove all entries and continue counting, pass
    /// [`last_sequence`](Self::last_sequence) plus one.
    ///
    /// A call that removes all entries blocks appends while it runs. Callbacks for existing entries and for skipped
    /// sequences run before it returns, so the caller must not hold a lock that a callback takes.
    ///
    /// # Errors
    /// * [`Error::NotInLog`] if `before` is above 2^61, which no log reaches. The log is unchanged.
    /// * [`Error::NoSpace`], [`Error::Closed`] and I/O errors. The log is unchanged. `NoSpace` is rare, because a purge
    ///   may use the ballast file, which reserves space for a full disk.
    /// * [`Error::Poisoned`]. The next open finds either all of the purged entries or none of them.
    pub fn purge_before(&self, before: u64) -> Result<()> {
        truncate::purge(&self.handle.core, before)
    }

    /// Begins a new file. Returns a sequence up to which a purge must reach to delete all earlier files.
    ///
    /// # Errors
    /// As [`purge_before`](Self::purge_before).
    pub fn seal(&self) -> Result<u64> {
        self.handle.core.log.seal_appended().map(|_| self.last_sequence())
    }

    /// The lowest sequence that can be read; the sequence of the next entry if the log is empty.
    #[must_use]
    pub fn first_sequence(&self) -> u64 {
        self.handle.core.index.locked().first_sequence()
    }

    /// The highest sequence that was appended; `first_sequence() - 1` if the log is empty.
    #[must_use]
    pub fn last_sequence(&self) -> u64 {
        self.handle.core.index.locked().next_sequence - 1
    }

    /// Every entry up to this sequence is durable under the sync policy.
    #[must_use]
    pub fn durable_sequence(&self) -> u64 {
        self.handle.core.log.commit.visible_sequence()
    }

    /// The error for a write that adds data.
    ///
    /// # Errors
    /// [`Error::NoSpace`] or [`Error::TooManyFiles`] while [`is_read_only`](Self::is_read_only) is true.
    pub fn check_growth(&self) -> Result<()> {
        self.handle.core.log.space.check_growth()
    }

    /// Whether the disk is full or no file can be opened.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.handle.core.log.space.is_read_only()
    }

    /// Like [`Backend::missing_files`](crate::Backend::missing_files), for an open log.
    ///
    /// # Errors
    /// [`Error::Closed`] and [`Error::Poisoned`].
    pub fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let log = &self.handle.core.log;
        let missing = missing_files(&log.segments, |segment| log.commit.is_active(segment));
        // Closing changes files, so they may only have appeared to be missing.
        log.commit.check_open().map(|()| missing)
    }

    /// Current statistics.
    #[must_use]
    pub fn stats(&self) -> LogStats {
        let core = &self.handle.core;
        let segments = core.log.segments.all();
        let (appended_bytes, syncs) = core.log.commit.counters();
        LogStats {
            disk_bytes: segments.iter().map(|segment| segment.disk_bytes()).sum::<u64>()
                + core.log.space.ballast_bytes(),
            segments: segments.len() as u64,
            appended_bytes,
            syncs,
            torn_bytes: core.torn_bytes,
            read_only: core.log.space.is_read_only(),
        }
    }

    /// The error that poisoned the log, if any. A poisoned log acknowledges no more entries.
    #[must_use]
    pub fn fatal(&self) -> Option<Error> {
        self.handle.core.log.commit.poisoned()
    }

    /// Makes everything durable, seals the log, and refuses all later calls. Calling it again returns the same result.
    ///
    /// # Errors
    /// [`Error::Poisoned`], or the error of the sealing step that failed. In both cases, the next open recovers the log
    /// as after a crash.
    pub fn close(&self) -> Result<()> {
        self.handle.close()
    }
}

/// A listener that passes its result to a waiting thread.
fn listener_for(slot: &Arc<Slot<u64>>) -> Listener {
    let slot = Arc::clone(slot);
    Box::new(move |result| slot.put(result))
}
