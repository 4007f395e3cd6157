//! `SledEngine` implements [`KvsEngine`] on top of the `sled` crate.
//!
//! The invariants of the trait apply. sled alone does not guarantee durability, so a write is applied to sled at once,
//! but its result is queued. A committer thread flushes sled, fsyncs sled's files, and then returns the results that
//! were queued before the flush. If a read sees a write that is not durable yet, the result of the read is queued as
//! well.
//!
//! # What sled does and does not guarantee
//! * sled's `flush` does not do a full fsync. A power loss can still lose data in the disk's cache, a change of the
//!   file size, and the separate files (blobs) in which sled stores large values. So the engine fsyncs sled's files
//!   through its own file handles, on which the kernel also reports write errors.
//! * sled buffers writes in user space. So with the policies [`Interval`](crate::SyncPolicy::Interval) and
//!   [`Os`](crate::SyncPolicy::Os), the engine still calls sled's `flush` before it acknowledges a write, and skips
//!   only the fsync. This ensures that a crash of the process loses no acknowledged write.
//! * sled's background thread writes, collects garbage and fsyncs twice a second, whatever the policy. When that thread
//!   moves a page of more than 128 KiB (values of several KiB and more), the copy becomes durable only when the engine
//!   fsyncs the next write, or when the kernel writes its cache. A power loss in between can lose that page.
//! * sled does not distinguish a torn tail from earlier damage, and may silently truncate unreadable data. The `kvs`
//!   engine distinguishes them and refuses to open damaged data.
//! * A full disk or any other failed write poisons the store, so reads fail too. The `kvs` engine still serves reads on
//!   a full disk.
//! * Keys are not counted, because counting would read the whole store, including the values, each time the store is
//!   opened. sled does not report reclaimable bytes and compactions. So its statistics are
//!   [partial](Stats::is_partial).
//! * sled needs more disk space and memory than the size of the data, and its format may change between versions.
//! * sled does its own file I/O, so the fault injection tests do not cover it.

mod apply;
mod commit;
mod expiry;
mod files;
mod open;
mod pending;

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::thread::{self, JoinHandle};

use ::sled::IVec;

use crate::completion::Completion;
use crate::decide::version_of;
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::operation::Operation;
use crate::options::Options;
use crate::scan::{Page, PageBuilder, Scan};
use crate::stats::Stats;
use crate::storage::{RealStorage, Storage as _, length_by_name};

use commit::{Committer, Queue, Queued};
use files::{Barrier, Files, NamedFile};
use open::{from_sled, open_sled, panic_message};
use pending::PendingKeys;

/// The name of the tree with the expiry times. Older versions of this program ignore the tree, so keys never expire
/// there.
const EXPIRY_TREE: &str = "expiry";

/// A sled database: a handle that is cheap to clone. Dropping the last handle closes the store.
#[derive(Clone)]
pub struct SledEngine {
    inner: Arc<Inner>,
    _last_handle: Arc<LastHandle>,
}

/// Closes the store when the last handle is dropped, even if the thread for expired keys is using it.
struct LastHandle(Arc<Inner>);

struct Inner {
    dir: PathBuf,
    options: Options,
    /// The open database; `None` after the store is closed. An operation holds the read lock while it is applied and
    /// queued. Only `close` takes the write lock, so nothing is queued after a close. This lock is taken before a
    /// shard's lock.
    opened: RwLock<Option<Opened>>,
    pending: PendingKeys,
    queue: Arc<Queue>,
    /// The directory and the files in it that have fixed names. The engine keeps them open to detect if another program
    /// removes them.
    storage: RealStorage,
    named_files: Vec<NamedFile>,
    /// Whether `expiry` may have entries.
    has_expiry: AtomicBool,
    /// Bytes of keys and values written since the store was opened.
    appended_bytes: AtomicU64,
    /// The committer thread; `None` after it was joined. Locked while joining, so that a second `close` waits too.
    committer: Mutex<Option<JoinHandle<()>>>,
}

/// The resources of an open store, which are released when it is closed.
struct Opened {
    db: ::sled::Db,
    /// When keys expire, in milliseconds since 1970, as eight bytes in big-endian order.
    expiry: ::sled::Tree,
    /// The directory lock. It is the last field, so that it is released after `db` is dropped.
    _lock: Box<dyn Send + Sync>,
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

    /// Opens a store. `barrier` is called after sled has opened its files.
    fn open_with_barrier(
        dir: &Path,
        options: Options,
        barrier: impl FnOnce() -> Result<Box<dyn Barrier>>,
    ) -> Result<Self> {
        let lock = files::lock(dir)?;
        files::remove_unfinished_snapshots(dir)?;
        let db = open_sled(dir, options.sled_cache_bytes)?;
        let expiry = db.open_tree(EXPIRY_TREE).map_err(|error| from_sled(dir, error))?;
        let (storage, named_files) = files::open_named(dir)?;
        let queue = Arc::new(Queue::new());
        let committer = Committer {
            queue: Arc::clone(&queue),
            db: db.clone(),
            barrier: barrier()?,
            policy: options.sync,
            observer: Arc::clone(&options.observer),
            unsynced: commit::Unsynced::default(),
        };
        let committer = thread::Builder::new()
            .name("sled-committer".into())
            .spawn(move || committer.run())
            .map_err(|error| Error::io("cannot start the committer thread", error))?;
        let inner = Arc::new(Inner {
            dir: dir.to_owned(),
            options,
            has_expiry: AtomicBool::new(!expiry.is_empty()),
            opened: RwLock::new(Some(Opened { db, expiry, _lock: lock })),
            pending: PendingKeys::new(),
            queue,
            storage,
            named_files,
            appended_bytes: AtomicU64::new(0),
            committer: Mutex::new(Some(committer)),
        });
        let store = Arc::downgrade(&inner);
        thread::Builder::new()
            .name("sled-expiry".into())
            .spawn(move || Inner::remove_expired_keys(&store))
            .map_err(|error| Error::io("cannot start the thread for expired keys", error))?;
        Ok(Self { _last_handle: Arc::new(LastHandle(Arc::clone(&inner))), inner })
    }
}

impl KvsEngine for SledEngine {
    const NAME: &'static str = "sled";

    fn submit(&self, operation: Operation, completion: Completion) {
        self.inner.submit(operation, completion);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let inner = &*self.inner;
        let opened = inner.opened();
        let Some(opened) = opened.as_ref().filter(|_| inner.queue.check().is_ok()) else { return };
        for key in inner.options.limits.keys_within(keys).iter().take_while(|_| !inner.has_expiry()) {
            if !matches!(inner.read(opened, key), Ok((value, false)) if show(value.as_deref())) {
                return;
            }
        }
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        self.inner.options.limits.check_key(key)?;
        self.inner.while_open(|opened| Ok(version_of(self.inner.unexpired(opened, key)?.as_ref())))
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        let value = self.inner.while_open(|opened| self.inner.guarded(|| opened.db.get(key)));
        value.ok().flatten().map_or(0, |value| value.len())
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        let (inner, begin) = (&*self.inner, scan.start_bound()?);
        let (page, durable) = inner.while_open(|opened| {
            inner.queue.check()?;
            let mut range = opened.db.range((begin, Bound::Unbounded));
            let with_expiry = |(key, value): (IVec, IVec)| match inner.has_expiry() {
                true => Ok(inner.unexpired(opened, &key)?.map(|held| (key, held.value.into(), held.expires_at))),
                false => Ok(Some((key, value, None))),
            };
            let entries = std::iter::from_fn(|| inner.guarded(|| range.next().transpose()).transpose());
            let entries = entries.filter_map(|entry| entry.and_then(with_expiry).transpose());
            let page = PageBuilder::new(scan).fill_from_sorted(entries)?;
            // A writer holds its key's lock from before its change is visible until its result is queued. So once
            // every lock has been free, all writes that the page depends on are queued before the page's result.
            inner.pending.wait_for_writers();
            Ok((page, inner.queue.push_marker(&Queued::Read)))
        })?;
        durable.wait().map(|_| page)
    }

    fn stats(&self) -> Stats {
        let inner = &*self.inner;
        Stats {
            is_partial: true,
            disk_bytes: inner.opened().as_ref().and_then(|opened| opened.db.size_on_disk().ok()).unwrap_or(0),
            appended_bytes: inner.appended_bytes.load(Ordering::Relaxed),
            syncs: inner.queue.syncs.load(Ordering::Relaxed),
            ..Stats::default()
        }
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let inner = &*self.inner;
        let is_missing = |(name, file): &&NamedFile| {
            length_by_name(&inner.storage, name, file.as_ref()).is_ok_and(|length| length.is_none())
        };
        let missing = inner.named_files.iter().filter(is_missing).map(|(name, _)| inner.storage.path(name));
        // While the store is open, no other process can open the directory.
        inner.while_open(|_| Ok(missing.collect()))
    }

    fn flush(&self) -> Result<()> {
        self.inner.while_open(|_| Ok(self.inner.queue.push_marker(&Queued::Flush)))?.wait().map(drop)
    }

    fn close(&self) -> Result<()> {
        self.inner.close()
    }

    fn fatal(&self) -> Option<Error> {
        self.inner.queue.check().err()
    }
}

impl std::fmt::Debug for SledEngine {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("SledEngine").field("folder", &self.inner.dir).finish_non_exhaustive()
    }
}

impl Inner {
    /// The resources of the store; `None` if it is closed. A close waits while the guard exists.
    fn opened(&self) -> RwLockReadGuard<'_, Option<Opened>> {
        self.opened.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` and keeps the store open meanwhile. For a closed store, returns its fatal error or
    /// [`Error::Closed`].
    fn while_open<T>(&self, work: impl FnOnce(&Opened) -> Result<T>) -> Result<T> {
        self.opened().as_ref().map_or_else(|| self.queue.check().and(Err(Error::Closed)), work)
    }

    /// Calls sled and converts its errors. Fatal errors and panics of sled poison the store.
    fn guarded<T>(&self, call: impl FnOnce() -> ::sled::Result<T>) -> Result<T> {
        match catch_unwind(AssertUnwindSafe(call)) {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error @ (::sled::Error::Io(_) | ::sled::Error::ReportableBug(_)))) => {
                Err(self.queue.set_poison(format!("sled failed: {error}")))
            }
            Ok(Err(error)) => Err(from_sled(&self.dir, error)),
            Err(panic) => Err(self.queue.set_poison(format!("sled panicked: {}", panic_message(&*panic)))),
        }
    }

    fn close(&self) -> Result<()> {
        let opened = self.opened.write().unwrap_or_else(PoisonError::into_inner).take();
        self.queue.close();
        let mut committer = self.committer.lock().unwrap_or_else(PoisonError::into_inner);
        // A completion may drop the last handle on the committer thread, which can't join itself.
        if let Some(handle) = committer.take().filter(|handle| handle.thread().id() != thread::current().id())
            && handle.join().is_err()
        {
            self.queue.set_poison("the committer panicked while closing".into());
        }
        if self.queue.check().is_err() {
            // Leak sled's handle, as the committer does: dropping it would fsync again after a failure. The directory
            // stays locked until the process exits.
            std::mem::forget(opened);
        } else {
            // Drop sled and the directory lock while `committer` is locked, so that a concurrent `close` returns only
            // after the directory lock has been released.
            drop(opened);
        }
        self.queue.check()
    }
}

impl Drop for LastHandle {
    fn drop(&mut self) {
        if let Err(error) = self.0.close() {
            tracing::error!(folder = %self.0.dir.display(), %error, "the store was closed after a failure");
        }
    }
}

#[cfg(test)]
mod tests;
