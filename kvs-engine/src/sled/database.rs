//! `Database` applies operations to sled. sled makes a write visible to other threads before it is durable. So the
//! write's result is queued until the committer has committed the write. The result of a read that saw the write is
//! queued too.
//!
//! Invariants:
//! * a writer locks its key's shard in `PendingKeys` before it changes the key. It unlocks the shard only after it has
//!   queued the result and marked the key as pending;
//! * a reader either reads the value first and then checks whether the key is pending, or holds the shard's lock during
//!   the read;
//! * the lock of a collection's key covers its pages. Pages are never pending, because every change of a page also
//!   changes the head.

mod flush;

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ::sled::IVec;
use ::sled::transaction::{TransactionError, Transactional as _};

use super::commit::{Queue, Queued};
use super::files::{COLLECTIONS_MARKER, DATABASES_MARKER, FIELD_TIMES_MARKER, FlushMarker, GROUPS_MARKER, Marker};
use super::open::{from_sled, open_sled, panic_message};
use super::pending::{Locked, PendingKeys};
use crate::collection::Trim;
use crate::error::{Error, Result};
use crate::execution::announce::announce;
use crate::execution::cause::Cause;
use crate::execution::draft::{Change, Content, Draft, Held, KnownSource, Listed, collect_listed, version_of};
use crate::execution::feed::Feed;
use crate::execution::flushes::CurrentFlushes;
use crate::execution::listings::ExistsUntil;
use crate::execution::round::{Admission, History, Round, Work};
use crate::execution::write_rules::Permit;
use crate::interface::completion::Completion;
use crate::interface::database::{PAGES, TRASH, is_internal, split, stored_key};
use crate::interface::kind::Kind;
use crate::interface::operation::{Operation, Outcome};
use crate::interface::scan::{PageBuilder, Scan, TypedPage};
use crate::interface::stats::observe;
use crate::options::Options;
use crate::pages::head::has_groups;

/// The name of the tree with the expiry times. Older versions of this program ignore the tree, so they never expire
/// keys.
const EXPIRY_TREE: &str = "expiry";
/// The name of the tree with the time at which the first field of each hash expires.
const FIELD_EXPIRY_TREE: &str = "field-expiry";
/// The name of the tree with the types of collections.
const TYPE_TREE: &str = "types";

/// The resources of an open store, which are released when it is closed.
pub(super) struct Database {
    dir: PathBuf,
    pub(super) options: Options,
    pub(super) db: ::sled::Db,
    /// Maps keys to their expiry times. Each time is in milliseconds since 1970, as eight bytes in big-endian order.
    pub(super) expiry: ::sled::Tree,
    /// Whether `expiry` may have entries.
    has_expiry: AtomicBool,
    /// Like `expiry`, for the first field of each hash that expires.
    pub(super) field_expiry: ::sled::Tree,
    /// Whether `field_expiry` may have entries.
    has_field_expiry: AtomicBool,
    /// Maps the keys of collections to the names of their types.
    types: ::sled::Tree,
    /// Whether `types` may have entries.
    has_types: AtomicBool,
    databases_marker: Marker,
    collections_marker: Marker,
    groups_marker: Marker,
    field_times_marker: Marker,
    flush_marker: Arc<FlushMarker>,
    pub(super) flushes: CurrentFlushes,
    /// See [`Backend::set_files_missing`](crate::Backend::set_files_missing).
    pub(super) lacks_files: AtomicBool,
    pub(super) feed: Arc<Feed>,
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
        let field_expiry = db.open_tree(FIELD_EXPIRY_TREE).map_err(|error| from_sled(dir, error))?;
        let types = db.open_tree(TYPE_TREE).map_err(|error| from_sled(dir, error))?;
        Ok(Self {
            dir: dir.to_owned(),
            options,
            db,
            has_expiry: AtomicBool::new(!expiry.is_empty()),
            expiry,
            has_field_expiry: AtomicBool::new(!field_expiry.is_empty()),
            field_expiry,
            has_types: AtomicBool::new(!types.is_empty()),
            types,
            databases_marker: Marker::new(DATABASES_MARKER),
            collections_marker: Marker::new(COLLECTIONS_MARKER),
            groups_marker: Marker::new(GROUPS_MARKER),
            field_times_marker: Marker::new(FIELD_TIMES_MARKER),
            flush_marker: Arc::new(FlushMarker::new(dir)),
            flushes: CurrentFlushes::default(),
            lacks_files: AtomicBool::new(false),
            feed: Arc::default(),
            pending: PendingKeys::new(),
            queue: Arc::new(Queue::new()),
            _lock: lock,
        })
    }

    /// Whether the store may have collections.
    fn has_types(&self) -> bool {
        self.has_types.load(Ordering::SeqCst)
    }

    /// Whether every key is a string that never expires. Once this is false, it stays false while the store is open.
    fn is_plain(&self) -> bool {
        !self.has_expiry() && !self.has_types()
    }

    /// Whether the store may have keys that expire.
    pub(super) fn has_expiry(&self) -> bool {
        self.has_expiry.load(Ordering::SeqCst)
    }

    /// Whether the store may have hashes with fields that expire.
    pub(super) fn has_field_expiry(&self) -> bool {
        self.has_field_expiry.load(Ordering::SeqCst)
    }

    /// See [`KvsEngine::count_hashes_with_times`](crate::KvsEngine::count_hashes_with_times).
    pub(super) fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        let keys = self.field_expiry.scan_prefix(stored_key(database, b"")).keys();
        self.guarded(|| keys.map(|key| Ok(u64::from(split(&key?).0 == database))).sum())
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
    /// and wait for the marker before returning the page. Skips internal keys and, with `is_database_0`, the keys of
    /// the other databases.
    pub(super) fn scan(&self, scan: &Scan, begin: Bound<Vec<u8>>, is_database_0: bool) -> Result<TypedPage> {
        self.queue.check()?;
        let complete = |(key, value): (IVec, IVec)| match self.is_plain() {
            true => Ok(Some((key, value, None, Kind::String))),
            false => Ok(self.unexpired(&key)?.map(|held| (key, held.value.into(), held.expires_at, held.kind))),
        };
        let entries = self.entries(begin, is_database_0).filter_map(|entry| entry.and_then(complete).transpose());
        let page = PageBuilder::new(scan).fill_from_sorted(entries)?;
        // A writer keeps its key's shard locked while it changes the key and queues the result. So lock and unlock each
        // shard once. All writes that the page depends on are then queued ahead of the caller's marker.
        self.pending.wait_for_writers();
        Ok(page)
    }

    /// The keys and values from `begin` on, without those that a [scan](Self::scan) skips.
    fn entries(&self, begin: Bound<Vec<u8>>, is_database_0: bool) -> impl Iterator<Item = Result<(IVec, IVec)>> {
        let mut range = self.db.range((begin, Bound::Unbounded));
        let mut next = move || loop {
            let entry = range.next().transpose()?;
            match entry.as_ref().and_then(|(key, _)| end_of_skipped(key, is_database_0)) {
                Some(end) => range = self.db.range(end..),
                None => return Ok(entry),
            }
        };
        std::iter::from_fn(move || self.guarded(&mut next).transpose())
    }

    /// All stored keys of a database, even those that have expired.
    fn list_keys(&self, database: u8) -> Result<Vec<Vec<u8>>> {
        let prefix = stored_key(database, b"");
        let keys = self.entries(Bound::Included(prefix.to_vec()), database == 0).map(|entry| Ok(entry?.0.to_vec()));
        collect_listed(
            keys.take_while(|key: &Result<Vec<u8>>| key.as_ref().ok().is_none_or(|key| key.starts_with(&prefix))),
        )
    }

    /// See [`Backend::trash`](crate::Backend::trash).
    pub(super) fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        self.guarded(|| self.db.scan_prefix(TRASH).keys().take(max).map(|key| Ok(key?.to_vec())).collect())
    }

    /// Runs a request and returns its result. If the result must wait for a commit, queues it with `completion` and
    /// returns `None`.
    pub(super) fn run(&self, work: &Work, completion: &mut Option<Completion>) -> Result<Option<Outcome>> {
        self.queue.check()?;
        if let Work::Operation(Operation::Get { key }) = work
            && let Some((value, is_pending)) = self.read_plain(key)?
        {
            return self.finish_read(is_pending, Ok(Outcome::Value(value.map(|value| value.to_vec()))), completion);
        }
        let mut shards = work.keys().map_or_else(|| self.pending.lock_all(), |keys| self.pending.lock_some(&keys));
        self.run_round(&mut shards, Cause::Request, work, completion)
    }

    /// Reads a key's value, and whether the key has a change that is not durable. Returns `None` if the key may have a
    /// type or an expiry, or during a flush.
    ///
    /// Reads the value first, and locks the shard afterwards. A writer keeps the shard locked while it changes the key
    /// and marks the key as pending. So if this read saw a change, either the key is marked as pending or the change is
    /// durable.
    pub(super) fn read_plain(&self, key: &[u8]) -> Result<Option<(Option<IVec>, bool)>> {
        if !self.is_plain() || self.flushes.is_running() {
            return Ok(None);
        }
        let value = self.guarded(|| self.db.get(key))?;
        let hash = self.pending.hash(key);
        let is_pending = self.pending.lock(hash).contains(hash, self.queue.visible_generation());
        // Check again, because the value may be the head of the store's first collection.
        Ok(self.is_plain().then_some((value, is_pending)))
    }

    /// Runs a request on the keys in `shards`, and writes its changes atomically. Their events get `cause`. The return
    /// value is the same as for [`run`](Self::run).
    fn run_round(
        &self,
        shards: &mut Locked<'_>,
        cause: Cause,
        work: &Work,
        completion: &mut Option<Completion>,
    ) -> Result<Option<Outcome>> {
        let mut is_pending = false;
        let read = |key: &[u8], _| {
            if !is_internal(key) {
                let hash = self.pending.hash(key);
                is_pending |= shards.of(hash).contains(hash, self.queue.visible_generation());
            }
            self.held(key)
        };
        let mut has_listed = false;
        let list = |database| self.list_keys(database).inspect(|_| has_listed = true);
        let mut source = Listed::new(KnownSource { read, may_have_collections: self.has_types() }, list);
        let draft = Draft::new(&mut source, self.options.limits, self.options.clock.now());
        let rules = &self.feed.write_rules;
        let (Round { changes, history, permit, flush, .. }, result) =
            Round::of_one(draft, rules, work, |request| self.admit(request));
        drop(source);

        let (expired_keys, has_events) = (history.expired_keys, !history.is_empty());
        let events = |history: History| {
            let mut events = history.into_feed_events(self.feed.wants_strings());
            events.iter_mut().for_each(|event| event.attribute_to(cause));
            events
        };
        if let Some(flush) = flush {
            self.carry_out(&flush, shards)?;
            rules.commit_unstored(permit);
            let completion = completion.take().expect("the result is queued once");
            let (completion, result) = announce(&self.feed, events(history), completion, result);
            self.queue.push(self.release_marker_before(completion), result, &Queued::Flush);
            return Ok(None);
        }

        completion.as_ref().expect("the result is queued once").charge(&result);
        let writes: Vec<Change> = changes.into_iter().map(|(key, new)| (key, new.map(Content::into_held))).collect();
        let mut queued = Queued::Read;
        if writes.is_empty() {
            rules.commit_unstored(permit);
            if !has_events {
                // A listing depends on every earlier removal.
                return self.finish_read(is_pending || has_listed, result, completion);
            }
        } else {
            self.write(permit, &writes)?;
            let bytes_of = |(key, held): &Change| key.len() + held.as_ref().map_or(0, |held| held.value.len());
            queued = Queued::Write(writes.iter().map(bytes_of).sum::<usize>() as u64);
        }
        if expired_keys > 0 {
            observe(&*self.options.observer, |observer| observer.expired(expired_keys));
        }

        let events = events(history);
        let completion = completion.take().expect("the result is queued once");
        let (completion, result) = announce(&self.feed, events, completion, result);
        let generation = self.queue.push(completion, result, &queued);
        for hash in writes.iter().filter(|(key, _)| !is_internal(key)).map(|(key, _)| self.pending.hash(key)) {
            shards.of(hash).mark(hash, generation);
        }
        Ok(None)
    }

    /// Refuses a write while files are missing. The removals of a flush that has begun must go on.
    fn admit(&self, request: &Admission<'_>) -> Result<()> {
        let is_refused = request.is_write && !self.flushes.is_running() && self.lacks_files.load(Ordering::Relaxed);
        if is_refused { Err(Error::MissingFiles) } else { Ok(()) }
    }

    /// Removes some expired fields of a hash, and returns whether it had any. Does not wait until that is durable.
    pub(super) fn trim(&self, key: &[u8]) -> Result<bool> {
        let first = self.guarded(|| self.field_expiry.get(key))?.and_then(|time| time_of(&time));
        let has_expired = first.is_some_and(|first| first <= self.options.clock.now());
        if has_expired {
            self.run(&Work::Program(Box::new(Trim(vec![key.to_vec()]))), &mut Some(Completion::call(drop)))?;
        }
        Ok(has_expired)
    }

    /// See [`trimmed_version`](crate::collection::trimmed_version).
    pub(super) fn trimmed_version(&self, key: &[u8]) -> Result<u64> {
        self.trim(key)?;
        Ok(version_of(self.unexpired(key)?.as_ref()))
    }

    /// The value and expiry of a key, unless it has expired. Locks the key's shard.
    fn unexpired(&self, key: &[u8]) -> Result<Option<Held>> {
        let _shard = self.pending.lock(self.pending.hash(key));
        Ok(self.held(key)?.filter(|held| !held.has_ended(self.options.clock.now())))
    }

    /// The value, type and expiry of a key, even if it has expired. The caller must hold the lock that covers the key.
    fn held(&self, key: &[u8]) -> Result<Option<Held>> {
        let Some(value) = self.guarded(|| self.db.get(key))? else { return Ok(None) };
        let get = |tree: &::sled::Tree, is_used: bool| match is_used && !is_internal(key) {
            true => self.guarded(|| tree.get(key)),
            false => Ok(None),
        };
        let time = get(&self.expiry, self.has_expiry())?;
        let expires_at = time.and_then(|time| time_of(&time));
        let kind = get(&self.types, self.has_types())?.map_or(Some(Kind::String), |name| Kind::named(&name));
        let kind = kind.ok_or_else(|| Error::corrupt(self.dir.join("db"), "a key has an unknown type"))?;
        Ok(Some(Held::of_kind(kind, value.to_vec(), expires_at)))
    }

    /// Stores changes atomically, without a flush. A change of `None` removes its key.
    fn write(&self, permit: Permit, writes: &[Change]) -> Result<()> {
        self.write_trees(writes)?;
        self.feed.write_rules.commit(permit, writes.iter().map(ExistsUntil::after));
        Ok(())
    }

    /// Writes the values, the types and the expiry times.
    fn write_trees(&self, writes: &[Change]) -> Result<()> {
        for (key, held) in writes.iter().filter_map(|(key, change)| Some((key, change.as_ref()?))) {
            if held.kind != Kind::String {
                self.collections_marker.create(&self.dir)?;
                self.has_types.store(true, Ordering::SeqCst);
            } else if split(key).0 != 0 {
                self.databases_marker.create(&self.dir)?;
            }
            if held.kind == Kind::Stream && has_groups(&held.value) {
                self.groups_marker.create(&self.dir)?;
            }
            if held.field_times().is_some() {
                self.field_times_marker.create(&self.dir)?;
                self.has_field_expiry.store(true, Ordering::SeqCst);
            }
            if held.expires_at.is_some() {
                self.has_expiry.store(true, Ordering::SeqCst);
            }
        }
        if self.is_plain() {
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
            let trees = (&*self.db, &self.expiry, &self.field_expiry, &self.types);
            let written = trees.transaction(|(values, expiry, field_expiry, types)| {
                for (key, change) in writes {
                    match change {
                        Some(held) => values.insert(&key[..], &held.value[..])?,
                        None => values.remove(&key[..])?,
                    };
                    if is_internal(key) {
                        continue;
                    }
                    match change {
                        Some(Held { expires_at: Some(at), .. }) => expiry.insert(&key[..], &at.to_be_bytes())?,
                        _ if self.has_expiry() => expiry.remove(&key[..])?,
                        _ => None,
                    };
                    match change.as_ref().and_then(Held::field_times) {
                        Some(times) => field_expiry.insert(&key[..], &times.first.to_be_bytes())?,
                        None if self.has_field_expiry() => field_expiry.remove(&key[..])?,
                        None => None,
                    };
                    match change {
                        Some(held) if held.kind != Kind::String => types.insert(&key[..], held.kind.name())?,
                        _ if self.has_types() => types.remove(&key[..])?,
                        _ => None,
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

/// The time in a value of the trees `expiry` and `field_expiry`.
pub(super) fn time_of(value: &[u8]) -> Option<u64> {
    value.try_into().ok().map(u64::from_be_bytes)
}

/// If a scan skips all keys with the same prefix as `key`, returns the lowest key above them.
fn end_of_skipped(key: &[u8], is_database_0: bool) -> Option<Vec<u8>> {
    let mut end = match split(key).0 {
        database @ 1.. if is_database_0 => stored_key(database, b"").into_owned(),
        _ => [PAGES, TRASH].into_iter().find(|prefix| key.starts_with(prefix))?.to_vec(),
    };
    *end.last_mut().expect("the prefix is not empty") += 1;
    Some(end)
}
