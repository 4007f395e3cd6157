//! `SledEngine` implements [`KvsEngine`] on top of the `sled` crate. It locks a data directory, in which sled keeps its
//! files. It starts two threads: one commits writes, and the other removes expired keys.
//!
//! The invariants of the trait apply, but sled alone does not guarantee durability. So the engine applies a write to
//! sled at once, and queues the result. A committer thread flushes sled, fsyncs sled's files, and then returns the
//! results that were queued before the flush. If a read sees a write that is not durable yet, the result of the read is
//! queued as well.
//!
//! # What sled does and does not guarantee
//! * sled's `flush` does not do a full fsync. A power loss can still lose data in the disk's cache, a change of the
//!   file size, or a blob. (A blob is a separate file for a large value.) So the engine fsyncs sled's files through its
//!   own file handles. The kernel reports sled's failed writes on these handles too.
//! * sled buffers writes in user space. So with the policies [`Interval`](crate::SyncPolicy::Interval) and
//!   [`Os`](crate::SyncPolicy::Os), the engine still calls sled's `flush` before it acknowledges a write, and skips
//!   only the fsync. This ensures that a crash of the process loses no acknowledged write.
//! * sled's background thread writes, collects garbage and fsyncs twice a second, whatever the policy. That thread may
//!   move a page of more than 128 KiB, a size that pages reach if values have several KiB. The moved copy becomes
//!   durable only with the engine's next fsync or the kernel's writeback. A power loss before then can lose the page.
//! * sled does not distinguish a torn tail from earlier damage, and may silently truncate unreadable data. The `kvs`
//!   engine distinguishes the two cases and refuses to open damaged data.
//! * A full disk or any other failed write poisons the store, so reads fail too. The `kvs` engine still serves reads on
//!   a full disk.
//! * The engine does not count keys, because every open would have to read all keys and values. sled does not report
//!   reclaimable bytes and compactions. So this engine's statistics are [partial](Stats::is_partial).
//! * sled needs more disk space and memory than the size of the data, and its format may change between versions.
//! * sled does its own file I/O, so the fault injection tests do not cover it.

mod commit;
mod database;
mod expiry;
mod files;
mod open;
mod pending;

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::thread::{self, JoinHandle};

use crate::backend::{Backend, KeyIterator, PlainSet};
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::feed::Feed;
use crate::execution::flushes::Flushes;
use crate::execution::listings::Listing;
use crate::execution::round::Work;
use crate::execution::run::Run;
use crate::interface::backup_summary::Backup;
use crate::interface::completion::Completion;
use crate::interface::database::DatabaseStats;
use crate::interface::kind::Kind;
use crate::interface::limits::{Limits, MAX_PAGE_BYTES, MAX_PAGE_KEYS};
use crate::interface::operation::{Operation, Outcome};
use crate::interface::scan::{Page, Scan, TypedPage};
use crate::interface::stats::Stats;
use crate::options::Options;
use crate::storage::directory::{existing_or_new, lock_to_write};
use crate::storage::{RealStorage, Storage, length_by_name};
use crate::system::sync::Lock as _;

use commit::{Committer, Queue, Queued};
use database::Database;
use files::{Barrier, Files, NamedFile};

/// A sled database. This handle is cheap to clone. Dropping the last handle closes the store.
#[derive(Clone)]
pub struct SledEngine {
    inner: Arc<Inner>,
}

struct Inner {
    dir: PathBuf,
    limits: Limits,
    /// The open database; `None` after the store is closed. An operation holds the read lock while it is applied and
    /// queued. Only `close` takes the write lock, so nothing is queued after a close. This lock is taken before a
    /// shard's lock.
    database: Arc<RwLock<Option<Database>>>,
    queue: Arc<Queue>,
    /// The data directory. The engine keeps the directory and `named_files` open, to detect if another program removes
    /// them.
    storage: RealStorage,
    named_files: Vec<NamedFile>,
    /// The committer thread; `None` after it was joined. Locked while joining, so that a second `close` waits too.
    committer: Mutex<Option<JoinHandle<()>>>,
}

impl SledEngine {
    /// Opens or creates the store in a directory with [`Options::default`].
    ///
    /// # Errors
    /// As [`open_with`](Self::open_with).
    pub fn open(dir: impl AsRef<Path>) -> Result<Self> {
        Self::open_with(dir, Options::default())
    }

    /// Opens or creates the store in a directory. The options for compaction and segments are ignored.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process, or another handle in this one, has opened the directory;
    /// [`Error::WrongFolder`] if it has data of the `kvs` engine; [`Error::Corruption`] and [`Error::Sled`] if sled
    /// can't open its files; [`Error::Io`].
    pub fn open_with(dir: impl AsRef<Path>, options: Options) -> Result<Self> {
        let dir = dir.as_ref();
        Self::open_with_barrier(dir, options, || {
            let files = Files::open(dir);
            let context = || format!("cannot make the files of {} durable", dir.display());
            Ok(Box::new(files.map_err(|error| Error::io(context(), error))?))
        })
    }

    /// Whether a directory has data of this engine.
    #[must_use]
    pub fn has_data(dir: impl AsRef<Path>) -> bool {
        let dir = dir.as_ref();
        dir.join("db").is_file() && dir.join("blobs").is_dir()
    }

    /// Opens a store. After sled has opened its files, calls `barrier` to create the `Barrier` that fsyncs them.
    fn open_with_barrier(
        dir: &Path,
        options: Options,
        barrier: impl FnOnce() -> Result<Box<dyn Barrier>>,
    ) -> Result<Self> {
        let storage = existing_or_new(dir)?;
        files::refuse_other_engine(&storage)?;
        let lock = lock_to_write(&storage)?;
        files::remove_unfinished_snapshots(&storage)?;
        let database = Database::open(dir, options, lock)?;
        let named_files = files::open_named(&storage)?;
        let (queue, limits) = (Arc::clone(&database.queue), database.options.limits);
        let committer = Committer {
            queue: Arc::clone(&queue),
            db: database.db.clone(),
            barrier: barrier()?,
            policy: database.options.sync,
            observer: Arc::clone(&database.options.observer),
            unsynced: commit::Unsynced::default(),
        };
        let committer = Mutex::new(Some(spawn("sled-committer", move || committer.run())?));
        let database = Arc::new(RwLock::new(Some(database)));
        let scanned = Arc::clone(&database);
        let inner = Arc::new(Inner { dir: dir.to_owned(), limits, database, queue, storage, named_files, committer });
        inner.while_open(Database::finish_interrupted_flush)?;
        spawn("sled-expiry", move || expiry::run(&scanned))?;
        Ok(Self { inner })
    }
}

fn spawn(name: &str, job: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    let started = thread::Builder::new().name(name.to_owned()).spawn(job);
    started.map_err(|error| Error::io(format!("starting the thread {name}"), error))
}

impl KvsEngine for SledEngine {
    fn submit(&self, operation: Operation, completion: Completion) {
        match self.inner.limits.check_operation(&operation) {
            Ok(()) => self
                .inner
                .respond(completion, |database, completion| database.run(&Work::Operation(operation), completion)),
            Err(error) => completion.complete(Err(error)),
        }
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        Ok(self.inner.scan(scan, false)?.into_page(scan))
    }

    fn stats(&self) -> Stats {
        let inner = &*self.inner;
        Stats {
            is_partial: true,
            disk_bytes: inner.database().as_ref().and_then(|database| database.db.size_on_disk().ok()).unwrap_or(0),
            appended_bytes: inner.queue.appended_bytes.load(Ordering::Relaxed),
            syncs: inner.queue.syncs.load(Ordering::Relaxed),
            ..Stats::default()
        }
    }

    fn flush(&self) -> Result<()> {
        self.inner.while_open(|_| Ok(self.inner.queue.push_marker(&Queued::Flush)))?.wait().map(drop)
    }

    fn close(&self) -> Result<()> {
        self.inner.close()
    }
}

impl Backend for SledEngine {
    fn begin(&self, run: Run) -> bool {
        run.for_each(|work, completion| match work {
            Work::Operation(operation) => self.submit(operation, completion),
            program => self.inner.respond(completion, |database, completion| database.run(&program, completion)),
        });
        false
    }

    fn enqueue_sets(&self, _sets: &[PlainSet<'_>], _completion_for: &mut dyn FnMut(usize) -> Completion) {}

    fn run_queued(&self) -> bool {
        false
    }

    fn kick(&self) {}

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(true);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let database = self.inner.database();
        let Some(database) = database.as_ref().filter(|_| self.inner.queue.check().is_ok()) else { return };
        for key in self.inner.limits.keys_within(keys) {
            if !matches!(database.read_plain(key), Ok(Some((value, false))) if show(value.as_deref())) {
                return;
            }
        }
    }

    fn read_confirmed(&self, _keys: &[Cow<'_, [u8]>], _read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        false
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        let value = self.inner.while_open(|database| database.guarded(|| database.db.get(key)));
        value.ok().flatten().map_or(0, |value| value.len())
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        self.inner.limits.check_key(key)?;
        self.inner.while_open(|database| database.trimmed_version(key))
    }

    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        Ok(self.inner.scan(&scan.within(database), database == Some(0))?.of_database(database))
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        let (feed, clock) =
            self.inner.while_open(|database| Ok((Arc::clone(&database.feed), database.options.clock.clone())))?;
        let keys =
            feed.write_rules.list(listing, &clock, |scan| Ok(self.scan_kinds(Some(listing.database), scan)?.0))?;
        // A page waits until all earlier writes are durable.
        self.inner.scan(&Scan { max_keys: 1, values: false, ..Scan::default() }, false).map(|_| keys)
    }

    /// Scans the keys, because this engine keeps no count.
    fn count(&self, database: Option<u8>) -> Result<u64> {
        let mut scan = Scan { values: false, max_keys: MAX_PAGE_KEYS, max_bytes: MAX_PAGE_BYTES, ..Scan::default() };
        let mut keys = 0;
        loop {
            let (Page { entries, next }, _kinds) = self.scan_kinds(database, &scan)?;
            keys += entries.len() as u64;
            let Some(next) = next else { return Ok(keys) };
            scan.after = Some(next);
        }
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        None
    }

    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        self.inner.while_open(|store| store.count_hashes_with_times(database))
    }

    fn feed(&self) -> Option<Arc<Feed>> {
        self.inner.database().as_ref().map(|database| Arc::clone(&database.feed))
    }

    fn flushes(&self) -> Arc<Flushes> {
        self.inner.database().as_ref().map(|database| database.flushes.get()).unwrap_or_default()
    }

    /// A flush removes its keys before it responds.
    fn sweep_flushes(&self) -> Result<bool> {
        Ok(false)
    }

    fn fatal(&self) -> Option<Error> {
        self.inner.queue.check().err()
    }

    fn is_full(&self) -> bool {
        false
    }

    fn awaits_eviction(&self, _keys: &mut KeyIterator<'_>) -> bool {
        false
    }

    fn is_eviction_blocked(&self) -> bool {
        false
    }

    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        self.inner.while_open(|database| database.trash(max))
    }

    fn trash_records(&self) -> Result<u64> {
        self.trash(MAX_PAGE_KEYS).map(|keys| keys.len() as u64)
    }

    fn idle_collections(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn erase(&self, _hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        Err(Error::wrong_value("only the kvs engine compacts on request; export the keys into a new store"))
    }

    fn backup_into(&self, _target: &dyn Storage, _also: &[&str]) -> Result<Backup> {
        let instead = "scan it, and import the entries into a store of the kvs engine";
        Err(Error::NotSupported { engine: "sled", what: "backup", instead })
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let inner = &*self.inner;
        let is_missing = |(name, file): &&NamedFile| {
            length_by_name(&inner.storage, name, file.as_ref()).is_ok_and(|length| length.is_none())
        };
        let missing = inner.named_files.iter().filter(is_missing).map(|(name, _)| inner.storage.path(name));
        // sled finds its blobs by their paths, so it can't follow a directory that was moved.
        let blobs = Some(inner.dir.join("blobs")).filter(|blobs| blobs.try_exists().is_ok_and(|exists| !exists));
        // While the store is open, no other process can open the directory.
        inner.while_open(|_| Ok(missing.chain(blobs).collect()))
    }

    fn set_files_missing(&self, are_missing: bool) {
        self.inner.database().iter().for_each(|database| database.lacks_files.store(are_missing, Ordering::Relaxed));
    }
}

impl std::fmt::Debug for SledEngine {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("SledEngine").field("dir", &self.inner.dir).finish_non_exhaustive()
    }
}

impl Inner {
    /// Read-locks the database, which is `None` if the store is closed. `close` blocks until the guard is dropped.
    fn database(&self) -> RwLockReadGuard<'_, Option<Database>> {
        self.database.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` and keeps the store open meanwhile. If the store is closed, returns the error that poisoned it, or
    /// else [`Error::Closed`].
    fn while_open<T>(&self, work: impl FnOnce(&Database) -> Result<T>) -> Result<T> {
        self.database().as_ref().map_or_else(|| self.queue.check().and(Err(Error::Closed)), work)
    }

    /// Reads a page as [`Database::scan`] does, and waits until the page is durable.
    fn scan(&self, scan: &Scan, is_database_0: bool) -> Result<TypedPage> {
        let begin = scan.start_bound()?;
        let (page, durable) = self.while_open(|database| {
            Ok((database.scan(scan, begin, is_database_0)?, database.queue.push_marker(&Queued::Read)))
        })?;
        durable.wait().map(|_| page)
    }

    /// Runs a request, which either returns its result or takes the completion.
    fn respond(
        &self,
        completion: Completion,
        request: impl FnOnce(&Database, &mut Option<Completion>) -> Result<Option<Outcome>>,
    ) {
        let mut completion = Some(completion);
        let result = self.database().as_ref().map_or(Err(Error::Closed), |database| request(database, &mut completion));
        // The completion runs the caller's code, so no lock may be held here.
        if let (Some(completion), Some(result)) = (completion, result.transpose()) {
            completion.complete(result);
        }
    }

    /// Refuses further operations, waits for the last commit, and releases sled and the directory lock.
    fn close(&self) -> Result<()> {
        let database = self.database.write().unwrap_or_else(PoisonError::into_inner).take();
        self.queue.close();
        let mut committer = self.committer.locked();
        // A completion may drop the last handle on the committer thread, which can't join itself.
        if let Some(handle) = committer.take().filter(|handle| handle.thread().id() != thread::current().id())
            && handle.join().is_err()
        {
            self.queue.set_poison("the committer panicked while closing".into());
        }
        if self.queue.check().is_err() {
            // Leak sled's handle, as the committer does: dropping it would fsync again after a failure. The directory
            // stays locked until the process exits.
            std::mem::forget(database);
        } else {
            // Drop sled and the directory lock while `committer` is locked, so that a concurrent `close` returns only
            // after the directory lock has been released.
            drop(database);
        }
        self.queue.check()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(folder = %self.dir.display(), %error, "the store was closed after a failure");
        }
    }
}

#[cfg(test)]
mod tests;
