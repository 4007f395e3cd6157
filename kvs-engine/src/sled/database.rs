//! `Database` applies operations to sled. sled makes a write visible to other threads before it is durable. So the
//! write's result is queued until the committer has committed the write. The result of a read that saw the write is
//! queued too.
//!
//! Invariants:
//! * a writer locks its key's shard in `PendingKeys` before it changes the key. It unlocks the shard only after it has
//!   queued the result and marked the key as pending;
//! * a reader either reads the value first and then checks whether the key is pending, or holds the shard's lock during
//!   the read.

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use ::sled::IVec;
use ::sled::transaction::{TransactionError, Transactional as _};

use super::commit::{Queue, Queued};
use super::files::mark_databases;
use super::open::{from_sled, open_sled, panic_message};
use super::pending::{Locked, PendingKeys};
use crate::completion::Completion;
use crate::database::{split, stored_key};
use crate::draft::{Change, Draft, Effects, Held};
use crate::error::Result;
use crate::operation::{Operation, Outcome};
use crate::options::Options;
use crate::program::{Program, run_within_limits};
use crate::scan::{Page, PageBuilder, Scan};
use crate::stats::observe;
use crate::sync::Lock as _;

/// The name of the tree with the expiry times. Older versions of this program ignore the tree, so they never expire
/// keys.
const EXPIRY_TREE: &str = "expiry";

/// The resources of an open store, which are released when it is closed.
pub(super) struct Database {
    dir: PathBuf,
    pub(super) options: Options,
    pub(super) db: ::sled::Db,
    /// Maps keys to their expiry times. Each time is in milliseconds since 1970, as eight bytes in big-endian order.
    pub(super) expiry: ::sled::Tree,
    /// Whether `expiry` may have entries.
    has_expiry: AtomicBool,
    /// Whether this process has made the marker for databases durable. Taken after the shards' locks, and held
    /// across that I/O.
    is_marked: Mutex<bool>,
    pending: PendingKeys,
    pub(super) queue: Arc<Queue>,
    /// The directory lock. It is the last field, so that it is released after `db` is dropped.
    _lock: Box<dyn Send + Sync>,
}

impl Database {
    /// Opens sled's files in a directory that `lock` has locked.
    pub(super) fn open(dir: &Path, options: Options, lock: Box<dyn Send + Sync>) -> Result<Self> {
        let db = open_sled(dir, options.sled_cache_bytes)?;
        let expiry = db.open_tree(EXPIRY_TREE).map_err(|error| from_sled(dir, error))?;
        let (has_expiry, pending) = (AtomicBool::new(!expiry.is_empty()), PendingKeys::new());
        let (queue, is_marked) = (Arc::new(Queue::new()), Mutex::new(false));
        Ok(Self { dir: dir.to_owned(), options, db, expiry, has_expiry, is_marked, pending, queue, _lock: lock })
    }

    /// Whether the store may have keys that expire.
    pub(super) fn has_expiry(&self) -> bool {
        self.has_expiry.load(Ordering::SeqCst)
    }

    /// Calls sled and converts its errors. Fatal errors and panics of sled poison the store.
    pub(super) fn guarded<T>(&self, call: impl FnOnce() -> ::sled::Result<T>) -> Result<T> {
        match catch_unwind(AssertUnwindSafe(call)) {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error @ (::sled::Error::Io(_) | ::sled::Error::ReportableBug(_)))) => {
                Err(self.queue.set_poison(format!("sled failed: {error}")))
            }
            Ok(Err(error)) => Err(from_sled(&self.dir, error)),
            Err(panic) => Err(self.queue.set_poison(format!("sled panicked: {}", panic_message(&*panic)))),
        }
    }

    /// Reads a page. The page may show writes that are not durable yet. So the caller must call `Queue::push_marker`
    /// and wait for the marker before returning the page. With `is_database_0`, skips the keys of the other databases.
    pub(super) fn scan(&self, scan: &Scan, begin: Bound<Vec<u8>>, is_database_0: bool) -> Result<Page> {
        self.queue.check()?;
        let mut range = self.db.range((begin, Bound::Unbounded));
        let mut next = || loop {
            let entry = range.next().transpose()?;
            match entry.as_ref().map_or(0, |(key, _)| split(key).0) {
                database @ 1.. if is_database_0 => range = self.db.range(first_key_after(database)..),
                _ => return Ok(entry),
            }
        };
        let with_expiry = |(key, value): (IVec, IVec)| match self.has_expiry() {
            true => Ok(self.unexpired(&key)?.map(|held| (key, held.value.into(), held.expires_at))),
            false => Ok(Some((key, value, None))),
        };
        let entries = std::iter::from_fn(|| self.guarded(&mut next).transpose());
        let entries = entries.filter_map(|entry| entry.and_then(with_expiry).transpose());
        let page = PageBuilder::new(scan).fill_from_sorted(entries)?;
        // A writer keeps its key's shard locked while it changes the key and queues the result. So lock and unlock each
        // shard once. All writes that the page depends on are then queued ahead of the caller's marker.
        self.pending.wait_for_writers();
        Ok(page)
    }

    /// Applies an operation to sled and returns its result. If the result must wait for a commit, queues it with
    /// `completion` and returns `None`.
    pub(super) fn apply(&self, operation: Operation, completion: &mut Option<Completion>) -> Result<Option<Outcome>> {
        self.queue.check()?;
        match operation {
            Operation::Get { key } if !self.has_expiry() => {
                let (value, is_pending) = self.read(&key)?;
                self.finish_read(is_pending, Ok(Outcome::Value(value.map(|value| value.to_vec()))), completion)
            }
            operation => {
                let shards = self.pending.lock_some(&operation.keys());
                self.run_round(shards, |draft| draft.apply(operation), completion)
            }
        }
    }

    /// Like [`apply`](Self::apply), for a program.
    pub(super) fn run(&self, program: &dyn Program, completion: &mut Option<Completion>) -> Result<Option<Outcome>> {
        self.queue.check()?;
        let shards = program.keys().map_or_else(|| self.pending.lock_all(), |keys| self.pending.lock_some(&keys));
        self.run_round(shards, |draft| run_within_limits(program, draft), completion)
    }

    /// Reads a key's value without checking its expiry. Also returns whether the key has a change that is not durable.
    ///
    /// Reads the value first, and locks the shard afterwards. A writer keeps the shard locked while it changes the key
    /// and marks the key as pending. So if this read saw a change, either the key is marked as pending or the change is
    /// durable.
    pub(super) fn read(&self, key: &[u8]) -> Result<(Option<IVec>, bool)> {
        let value = self.guarded(|| self.db.get(key))?;
        let hash = self.pending.hash(key);
        Ok((value, self.pending.lock(hash).contains(hash, self.queue.visible_generation())))
    }

    /// Calls `act` with a draft of the keys in `shards`, and writes the draft's changes atomically. The return value is
    /// the same as for [`apply`](Self::apply).
    fn run_round(
        &self,
        mut shards: Locked<'_>,
        act: impl FnOnce(&mut Draft<'_>) -> Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<Option<Outcome>> {
        let mut is_pending = false;
        let mut source = |key: &[u8], _| {
            let hash = self.pending.hash(key);
            is_pending |= shards.of(hash).contains(hash, self.queue.visible_generation());
            self.held(key)
        };
        let mut draft = Draft::new(&mut source, self.options.limits, self.options.clock.now());
        let result = act(&mut draft);
        let Effects { changes: writes, expired_keys, .. } = draft.finish()?;
        if writes.is_empty() {
            return self.finish_read(is_pending, result, completion);
        }
        self.write(&writes)?;
        if expired_keys > 0 {
            observe(&*self.options.observer, |observer| observer.expired(expired_keys));
        }
        let bytes_of = |(key, held): &Change| key.len() + held.as_ref().map_or(0, |held| held.value.len());
        let bytes = writes.iter().map(bytes_of).sum::<usize>() as u64;
        let generation =
            self.queue.push(completion.take().expect("the result is queued once"), result, &Queued::Write(bytes));
        for hash in writes.iter().map(|(key, _)| self.pending.hash(key)) {
            shards.of(hash).mark(hash, generation);
        }
        Ok(None)
    }

    /// The value and expiry of a key, unless it has expired. Locks the key's shard.
    pub(super) fn unexpired(&self, key: &[u8]) -> Result<Option<Held>> {
        let _shard = self.pending.lock(self.pending.hash(key));
        Ok(self.held(key)?.filter(|held| !held.is_expired(self.options.clock.now())))
    }

    /// The value and expiry of a key, even if it has expired. If the store has keys that expire, the caller must hold
    /// the lock of this key's shard.
    fn held(&self, key: &[u8]) -> Result<Option<Held>> {
        let Some(value) = self.guarded(|| self.db.get(key))? else { return Ok(None) };
        let time = if self.has_expiry() { self.guarded(|| self.expiry.get(key))? } else { None };
        let expires_at = time.and_then(|time| Some(u64::from_be_bytes(time[..].try_into().ok()?)));
        Ok(Some(Held { value: value.to_vec(), expires_at }))
    }

    /// Writes values and expiry times to sled atomically, without a flush. A change of `None` removes its key.
    fn write(&self, writes: &[Change]) -> Result<()> {
        if writes.iter().any(|(key, change)| change.is_some() && split(key).0 != 0) {
            let mut is_marked = self.is_marked.locked();
            if !*is_marked {
                mark_databases(&self.dir)?;
                *is_marked = true;
            }
        }
        if writes.iter().any(|(_, change)| matches!(change, Some(Held { expires_at: Some(_), .. }))) {
            self.has_expiry.store(true, Ordering::SeqCst);
        }
        if !self.has_expiry() {
            let mut batch = ::sled::Batch::default();
            for (key, change) in writes {
                match change {
                    Some(held) => batch.insert(&key[..], &held.value[..]),
                    None => batch.remove(&key[..]),
                }
            }
            return self.guarded(|| self.db.apply_batch(batch));
        }
        self.guarded(|| {
            let written = (&*self.db, &self.expiry).transaction(|(values, expiry)| {
                for (key, change) in writes {
                    match change {
                        Some(held) => values.insert(&key[..], &held.value[..])?,
                        None => values.remove(&key[..])?,
                    };
                    match change {
                        Some(Held { expires_at: Some(at), .. }) => expiry.insert(&key[..], &at.to_be_bytes())?,
                        _ => expiry.remove(&key[..])?,
                    };
                }
                Ok(())
            });
            written.map_err(|(TransactionError::Storage(error) | TransactionError::Abort(error))| error)
        })
    }

    /// Queues the result of a read if it depends on a write that is not durable; otherwise, returns it.
    fn finish_read(
        &self,
        is_pending: bool,
        result: Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<Option<Outcome>> {
        if !is_pending {
            return result.map(Some);
        }
        self.queue.push(completion.take().expect("the result is queued once"), result, &Queued::Read);
        Ok(None)
    }
}

/// The lowest stored key above all keys of a database other than 0.
fn first_key_after(database: u8) -> Vec<u8> {
    let mut key = stored_key(database, b"").into_owned();
    *key.last_mut().expect("the database has a prefix") += 1;
    key
}
