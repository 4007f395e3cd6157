//! Defines `Backend`, which has what the server needs from an engine besides [`KvsEngine`]: rounds of writes, reads
//! that need no round, and upkeep.
//!
//! A *round* runs several requests on one [`Draft`], a working copy of the store. A request is an operation, or a
//! *program*, which is a function of the draft. There are three ways to hand one in:
//! * [`KvsEngine::submit`] runs an operation, and begins its fsync at once;
//! * [`Backend::begin`] may leave the fsync to a later [`Backend::kick`]. With [`Start::InRound`](crate::Start::InRound), it
//!   also leaves the requests to a later round, which those of many connections share.
//!
//! Invariant: only hints have defaults, which never change a result. So an engine or a wrapper that lacks any other
//! method does not compile.

use std::borrow::Cow;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::feed::Feed;
use crate::execution::flushes::Flushes;
use crate::execution::listings::Listing;
use crate::execution::program::Program;
use crate::execution::run::Run;
use crate::interface::backup_summary::Backup;
use crate::interface::completion::Completion;
use crate::interface::database::DatabaseStats;
use crate::interface::kind::Kind;
use crate::interface::scan::{Entry, Page, Scan};
use crate::storage::Storage;

/// An engine that a server can run on. A method that reads the store fails as [`scan`](KvsEngine::scan) does.
pub trait Backend: KvsEngine {
    // Rounds.

    /// Runs each request as one atomic step, now or in a later round. Returns whether the caller must call
    /// [`run_queued`](Self::run_queued), which is never so for [`Start::Now`](crate::Start::Now). The engine may keep the
    /// changes in memory until [`kick`](Self::kick), so that many share one write and one fsync.
    fn begin(&self, run: Run) -> bool;

    /// Enqueues the leading `sets` that it can store without copying them. The caller enqueues the rest as operations. If the engine
    /// has taken any, it calls `completion_for` once with their number, and completes the result when all are durable.
    /// On a member, each set can still fail; see [`results_of_run`](crate::results_of_run).
    fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion);

    /// Lends this thread to the next round of the requests that wait. Returns whether the round has left
    /// some. Call [`kick`](Self::kick) afterwards.
    fn run_queued(&self) -> bool;

    /// Makes the engine write and fsync the changes that it keeps in memory. Does not wait for the fsync.
    fn kick(&self);

    // Reads without a round.

    /// Calls `confirmed` with `true` when [`show_values`](Self::show_values) and
    /// [`read_confirmed`](Self::read_confirmed) may serve the reads that began before this call, or with `false` if
    /// they may not. In a group, only the leader confirms. A single server needs no confirmation.
    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>);

    /// Passes the value of each key to `show` without a copy, in order, until `show` returns `false`. A missing key is
    /// passed as `None`. `show` must not call the engine, except for [`kick`](Self::kick).
    ///
    /// Stops before the first key whose value is not durable yet, can't be read or is not a string. For that key, use
    /// [`submit`](KvsEngine::submit), which waits or returns the error.
    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool);

    /// Calls `read` at most once, with a draft that is then discarded. `read` may access only `keys`, and must not call
    /// the engine. Returns whether its result holds: all that it has read is durable, and it has changed nothing.
    /// Otherwise, [`begin`](Self::begin) the request.
    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool;

    /// An upper bound for the size of a key's value in bytes; 0 if the key is missing. Callers use the bound to reserve
    /// memory before they read the value. Another thread may change the value at any time.
    fn value_bytes_at_most(&self, key: &[u8]) -> usize;

    /// The version of a key, for `WATCH`. It changes whenever the key's value or expiry changes, and is 0 for a missing
    /// key. This method does not wait until the value is durable, so use the version only in a condition.
    fn version(&self, key: &[u8]) -> Result<u64>;

    /// Like [`scan`](KvsEngine::scan), but always lists collections, without a value, and also returns the type of each
    /// entry. With a [database](crate::database), the prefix and the entries have the keys as its clients see them.
    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)>;

    /// The keys that a database has at one moment during the call, in no order; `None` if they don't
    /// [fit](Listing::fits). Writes go on meanwhile.
    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>>;

    /// The number of keys in one [database](crate::database), or else in all. Blocks until the writes of all counted
    /// keys are durable. Like all statistics, it includes the keys that a [flush](Self::flushes) hides.
    fn count(&self, database: Option<u8>) -> Result<u64>;

    /// The statistics of each [database](crate::database) that has keys, from this process alone and without waiting
    /// for an fsync or a leader. `None` if the engine would have to read all keys.
    fn database_stats(&self) -> Option<Vec<DatabaseStats>>;

    /// The number of hashes in a database that have a field that expires.
    fn count_hashes_with_times(&self, database: u8) -> Result<u64>;

    /// The durable changes and messages of the store; `None` if the engine does not report them.
    fn feed(&self) -> Option<Arc<Feed>>;

    /// The flushes that this process has applied. The call is cheap.
    fn flushes(&self) -> Arc<Flushes>;

    // Upkeep.

    /// Removes some of the keys that each running flush hides, and ends the flushes that hide no more. Returns whether
    /// the next call has more to do. In a group, only the leader sweeps, but each member must call this after a flush.
    fn sweep_flushes(&self) -> Result<bool>;

    /// The error that stopped the engine from acknowledging operations, if any. The library never ends the process; the
    /// server exits when this method returns an error.
    fn fatal(&self) -> Option<Error>;

    /// Whether only the reserve of the disk is left. The call is cheap.
    fn is_full(&self) -> bool;

    /// Whether a write of these keys should wait, because the [cache](crate::cache) grows faster than it is evicted.
    fn awaits_eviction(&self, keys: &mut KeyIterator<'_>) -> bool;

    /// Whether a limit is exceeded, and the rest of the [cache](crate::cache) stays because it has no expiry.
    fn is_eviction_blocked(&self) -> bool;

    /// Up to `max` keys of the [trash](crate::database::TRASH), which lists pages that await their removal, from this process alone. The result is empty only if
    /// the trash is, and that case is cheap.
    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>>;

    /// The number of [trash](Self::trash) records. An engine that must read them may stop counting at 10,000.
    fn trash_records(&self) -> Result<u64>;

    /// The keys for which [`Retire`](crate::collection::Retire) should run before the next call.
    fn idle_collections(&self) -> Vec<Vec<u8>>;

    /// Rewrites the files while requests are served, so that none has a value that was deleted, overwritten or expired
    /// before the call. Returns the number of reclaimed bytes. A member calls `hurry_archive` after the last entry that
    /// it wants to purge.
    ///
    /// # Errors
    /// As [`KvStore::compact`](crate::KvStore::compact), and [`Error::WrongValue`] if the engine can't do this.
    fn erase(&self, hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64>;

    /// Writes a backup to `target` while the store serves requests; see [`crate::backup`]. `target` must be empty.
    /// `also` lists additional files in the data directory that the backup must include, such as files of the server.
    ///
    /// # Errors
    /// As [`KvStore::backup`](crate::KvStore::backup), and [`Error::NotSupported`] if the engine has no backups.
    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup>;

    /// The files of the open store that another program has removed, replaced or truncated. The store needs these
    /// files to open again. The call blocks while the file system is unresponsive. After [`close`](KvsEngine::close),
    /// it returns the files that were missing when the store closed.
    ///
    /// # Errors
    /// [`Error::Closed`] while the store is closing, or afterwards if the engine does not keep the list;
    /// [`Error::Poisoned`].
    fn missing_files(&self) -> Result<Vec<PathBuf>>;

    /// Says whether files are [missing](Self::missing_files). While they are, writes fail with [`Error::MissingFiles`].
    fn set_files_missing(&self, are_missing: bool);

    // Hints.

    /// Whether [`begin`](Self::begin) may return before its requests have run.
    fn has_queue(&self) -> bool {
        false
    }

    /// Announces that these keys will be read or changed soon, in this order. An engine can then prefetch the data of
    /// all keys at once, instead of waiting for a cache miss on each key.
    fn prefetch(&self, _keys: &[&[u8]]) {}

    /// The read that requests for these keys would wait for; `None` if their records are probably in memory. Run it on
    /// a thread that may wait, before the requests.
    fn disk_read_for(&self, _keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        None
    }

    /// Like [`disk_read_for`](Self::disk_read_for), for the next page of a collection that `request` would wait for.
    /// Ask again after the read. `request` may be called with a draft that is discarded. The draft holds no locks, and
    /// its reads may fail.
    fn rehearse(&self, _request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        None
    }

    /// Brings the records that a removal of the [trash](Self::trash) needs into memory, so that it does not wait for the
    /// disk under a lock. Blocks meanwhile. The program may run on a draft that is discarded.
    fn read_ahead(&self, _program: &dyn Program) {}

    /// Whether [`rehearse`](Self::rehearse) may call a request now. An engine rehearses only samples while it finds no cold page.
    fn may_rehearse(&self) -> bool {
        true
    }

    /// Passes the entries of all pages of [`scan_kinds`](Self::scan_kinds) in all databases to `visit`. An engine may
    /// choose the order that is cheapest for it.
    fn visit_entries(&self, scan: &Scan, visit: &mut dyn FnMut(Entry, Kind) -> ControlFlow<()>) -> Result<()> {
        scan.visit_pages(|scan| self.scan_kinds(None, scan), visit)
    }
}

/// Brings some records from the disk into memory. It takes no lock.
pub trait DiskRead: Send {
    /// About how many pages of memory the records need; at least one for each.
    fn pages(&self) -> usize;

    /// Asks the disk for all records, and does not wait for them.
    fn begin(&self);

    /// Waits until the records are in memory. Without [`begin`](Self::begin), it reads one page after the other.
    fn wait(&self);

    /// Reads the records side by side, and waits for them.
    fn run(&self) {
        self.begin();
        self.wait();
    }
}

impl DiskRead for Vec<Box<dyn DiskRead>> {
    fn pages(&self) -> usize {
        self.iter().map(|read| read.pages()).sum()
    }

    fn begin(&self) {
        self.iter().for_each(|read| read.begin());
    }

    fn wait(&self) {
        self.iter().for_each(|read| read.wait());
    }
}

/// Stored keys.
pub type KeyIterator<'a> = dyn Iterator<Item = Cow<'a, [u8]>> + 'a;

/// The set of a string without a condition, for [`Backend::enqueue_sets`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PlainSet<'a> {
    /// The key in the store.
    pub key: &'a [u8],
    /// The new value.
    pub value: &'a [u8],
    /// The time until the key expires, in milliseconds; `None` if the key never expires.
    pub lifetime_ms: Option<NonZeroU64>,
}
