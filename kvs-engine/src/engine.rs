//! Defines `KvsEngine`, the trait that every engine implements, and `Store`, its form as a trait object.
//!
//! Invariants of every engine:
//! * the operations of one thread take effect in the order of their `submit` calls;
//! * the operations on one key are linearizable;
//! * the result of a write or a read is returned only when the data that it depends on is durable under the engine's
//!   sync policy;
//! * `submit` never waits for its own fsync. It may wait for a read from the disk. If writes arrive faster than the
//!   disk stores them, it also waits for room in a bounded queue.

mod dynamic;

use std::borrow::Cow;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::feed::Feed;
use crate::execution::listings::Listing;
use crate::execution::program::Program;
use crate::execution::round::Work;
use crate::interface::backup_summary::Backup;
use crate::interface::completion::Completion;
use crate::interface::database::DatabaseStats;
use crate::interface::kind::Kind;
use crate::interface::limits::{CLEAR_BATCH_KEYS, MAX_PAGE_BYTES, MAX_PAGE_KEYS};
use crate::interface::operation::{Action, Condition, Expected, Expiry, Mutation, Operation, Outcome};
use crate::interface::scan::{Entry, Page, Scan, TypedPage};
use crate::interface::stats::Stats;
use crate::storage::Storage;

/// Brings some records from the disk into memory. It takes no lock.
#[doc(hidden)]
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
#[doc(hidden)]
pub type KeyIterator<'a> = dyn Iterator<Item = Cow<'a, [u8]>> + 'a;

/// The set of a string without a condition, for [`KvsEngine::enqueue_sets`].
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PlainSet<'a> {
    /// The key in the store.
    pub key: &'a [u8],
    /// The new value.
    pub value: &'a [u8],
    /// The time until the key expires, in milliseconds; `None` if the key never expires.
    pub lifetime_ms: Option<NonZeroU64>,
}

dynamic::with_store! {
/// A key-value engine: a handle that is cheap to clone and can be used from any thread.
pub trait KvsEngine: Clone + Send + Sync + 'static {
    /// The engine's name in the setting `--engine`.
    const NAME: &'static str;

    // Every engine implements these methods.

    /// Applies an operation. The result is passed to `completion` once it is durable, which may happen before this
    /// method returns. Errors go to the completion too, including [`Error::TooLarge`](crate::Error::TooLarge) and
    /// [`Error::KeyNotFound`](crate::Error::KeyNotFound).
    ///
    /// ```
    /// use kvs_engine::{Completion, KvStore, KvsEngine, Operation, Outcome};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// let (sender, response) = std::sync::mpsc::channel();
    /// let set = Operation::Set { key: b"key".to_vec(), value: b"value".to_vec() };
    /// store.submit(set, Completion::call(move |result| drop(sender.send(result)))); // Returns at once.
    /// assert_eq!(response.recv()??, Outcome::Done); // It is durable.
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    fn submit(&self, operation: Operation, completion: Completion);

    /// Reads one page of entries; see [`Scan`] for the guarantees of a whole scan. Blocks until everything in the page
    /// is durable. A scan with values lists only strings; a scan without values also lists collections.
    ///
    /// # Errors
    /// [`Error::WrongCursor`](crate::Error::WrongCursor), [`Error::TooLarge`](crate::Error::TooLarge) if the requested
    /// page is larger than the limits, [`Error::Corruption`](crate::Error::Corruption) if the scan reads a damaged
    /// record, [`Error::Poisoned`](crate::Error::Poisoned), [`Error::Closed`](crate::Error::Closed) and I/O errors.
    fn scan(&self, scan: &Scan) -> Result<Page>;

    /// Current statistics.
    fn stats(&self) -> Stats;

    /// Makes everything that was submitted before this call durable, regardless of the sync policy.
    ///
    /// # Errors
    /// [`Error::Poisoned`](crate::Error::Poisoned) if the fsync failed.
    fn flush(&self) -> Result<()>;

    /// Finishes all submitted operations, makes them durable and closes the store. Later operations return
    /// [`Error::Closed`](crate::Error::Closed). Calling it again is not an error.
    ///
    /// # Errors
    /// [`Error::Poisoned`](crate::Error::Poisoned) if the last fsync failed.
    fn close(&self) -> Result<()>;

    /// The error that stopped the engine from acknowledging operations, if any. The library never ends the process; the
    /// server exits when this method returns an error.
    fn fatal(&self) -> Option<Error>;

    // These have defaults.

    /// Works like [`submit`](Self::submit), but is meant for callers that send many operations in a row. The engine may
    /// keep their changes in memory until [`kick`](Self::kick), so that they share one write and one fsync. Call `kick`
    /// after the last operation.
    fn enqueue(&self, operation: Operation, completion: Completion) {
        self.submit(operation, completion);
    }

    /// Makes the engine write and fsync the [enqueued](Self::enqueue) operations. Does not wait for the fsync.
    fn kick(&self) {}

    /// Announces that these keys will be read or changed soon, in this order. An engine can then prefetch the data of
    /// all keys at once, instead of waiting for a cache miss on each key. Prefetching never changes a result, and an
    /// engine may ignore the call.
    fn prefetch(&self, keys: &[&[u8]]) {
        let _ = keys;
    }

    /// Passes the value of each key to `show`, in order, until `show` returns `false`. A missing key is passed as
    /// `None`.
    ///
    /// Stops at the first key whose value is not durable yet, can't be read or is not a string, and does not pass that
    /// key to `show`. For that key, use [`submit`](Self::submit), which waits or returns the error. This method is the
    /// fastest way to read many keys, because it needs no copy and no completion. An engine without this fast path
    /// never calls `show`.
    ///
    /// `show` must not call the engine, except for [`kick`](Self::kick).
    ///
    /// ```
    /// use kvs_engine::{KvStore, KvsEngine};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// store.set("key", "value")?;
    /// let mut bytes = Vec::new();
    /// store.show_values(&[b"key", b"missing"], &mut |value| {
    ///     bytes.push(value.map(<[u8]>::len));
    ///     true
    /// });
    /// assert_eq!(bytes, [Some(5), None]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let _ = (keys, show);
    }

    /// An upper bound for the size of a key's value in bytes; 0 if the key is missing or the size is unknown. Callers
    /// use the bound to reserve memory before they read the value. Another thread may change the value at any time.
    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        let _ = key;
        0
    }

    /// Returns the version of a key, for [`Expected::Version`]. The version changes whenever the key's value or expiry
    /// changes, and is 0 for a missing key. This method does not wait until the value is durable, so use the version
    /// only in a condition.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    fn version(&self, key: &[u8]) -> Result<u64> {
        let _ = key;
        Err(Error::NotSupported { engine: Self::NAME, what: "version", instead: "use Expected::Value" })
    }

    /// The number of keys. Blocks until the writes of all counted keys are durable. An engine that keeps no count scans
    /// the whole store.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    fn count(&self) -> Result<u64> {
        let scan = Scan { values: false, max_keys: MAX_PAGE_KEYS, max_bytes: MAX_PAGE_BYTES, ..Scan::default() };
        Entries::new(self.clone(), scan).try_fold(0, |keys, entry| entry.map(|_| keys + 1))
    }

    /// Removes all keys. Under every sync policy, the removal is durable when this method returns.
    ///
    /// Every key that exists when the call begins is removed, unless it is set again during the call.
    ///
    /// The removal is not atomic, because it consists of many batches. Other threads see some keys disappear before
    /// others. A key that is set meanwhile may stay or be removed. If an error or a crash interrupts the call, some
    /// keys are removed, and the others keep their old values.
    ///
    /// # Errors
    /// As [`scan`](Self::scan) and [`write_batch`](Self::write_batch).
    fn clear(&self) -> Result<()> {
        let mut scan = Scan { values: false, max_keys: CLEAR_BATCH_KEYS, ..Scan::default() };
        loop {
            let Page { entries, next } = self.scan(&scan)?;
            self.write_batch(entries.into_iter().map(|entry| Mutation::Remove { key: entry.key }).collect())?;
            let Some(next) = next else { break };
            scan.after = Some(next);
        }
        self.flush()
    }

    /// Writes a backup to `target` while the store serves requests; see [`crate::backup`]. `target` must be empty.
    /// `also` lists additional files in the data directory that the backup must include, such as files of the server.
    ///
    /// # Errors
    /// [`Error::NotSupported`](crate::Error::NotSupported) if the engine has no backups; otherwise, the errors of the
    /// engine's own backup method.
    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        let _ = (target, also);
        Err(Error::NotSupported {
            engine: Self::NAME,
            what: "backup",
            instead: "scan it, and import the entries into a store of the kvs engine",
        })
    }

    /// Returns the files of the open store that another program has removed, replaced or truncated. The store needs
    /// these files to open again. The call blocks while the file system is unresponsive. An engine without this check
    /// returns an empty list. After [`close`](Self::close), the call returns the files that were missing when the store
    /// closed.
    ///
    /// # Errors
    /// [`Error::Closed`](crate::Error::Closed) while the store is closing, or afterwards if the engine does not keep
    /// the list; [`Error::Poisoned`](crate::Error::Poisoned).
    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }

    /// Applies one operation and blocks until its result is durable.
    ///
    /// # Errors
    /// The errors of the operation.
    fn execute(&self, operation: Operation) -> Result<Outcome> {
        let (completion, waiter) = Completion::awaited();
        self.submit(operation, completion);
        waiter.wait()
    }

    /// Stores a value and returns when it is durable.
    ///
    /// # Errors
    /// [`Error::TooLarge`](crate::Error::TooLarge), [`Error::NoSpace`](crate::Error::NoSpace),
    /// [`Error::TooManyFiles`](crate::Error::TooManyFiles), [`Error::Poisoned`](crate::Error::Poisoned),
    /// [`Error::Closed`](crate::Error::Closed).
    fn set(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Result<()> {
        self.execute(Operation::Set { key: key.into(), value: value.into() }).map(|_| ())
    }

    /// The value of a key, or `None`.
    ///
    /// # Errors
    /// [`Error::Corruption`](crate::Error::Corruption) if the record on disk is damaged, and I/O errors.
    fn get(&self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>> {
        match self.execute(Operation::Get { key: key.into() })? {
            Outcome::Value(value) => Ok(value),
            _ => unreachable!("the result of a get is a value"),
        }
    }

    /// Stores a value if the condition is met; returns whether it was stored.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    fn set_if(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, condition: Condition) -> Result<bool> {
        match self.execute(Operation::SetIf { key: key.into(), value: value.into(), condition, old: false })? {
            Outcome::Stored(stored) => Ok(stored),
            _ => unreachable!("the result says whether the value was stored"),
        }
    }

    /// Stores a value that expires at a time in milliseconds since 1970.
    ///
    /// ```
    /// use std::time::{Duration, SystemTime, UNIX_EPOCH};
    ///
    /// use kvs_engine::{KvStore, KvsEngine};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// let in_an_hour = SystemTime::now() + Duration::from_secs(3600);
    /// store.set_until("session", "ann", in_an_hour.duration_since(UNIX_EPOCH)?.as_millis().try_into()?)?;
    /// store.set_until("expired", "bob", 1)?;
    /// assert_eq!(store.get("session")?, Some(b"ann".to_vec()));
    /// assert_eq!(store.get("expired")?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set).
    fn set_until(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, expires_at: u64) -> Result<()> {
        let action = Action::Set { value: value.into(), expiry: Expiry::At(expires_at) };
        self.execute(Operation::Update { key: key.into(), condition: Expected::Anything, action }).map(|_| ())
    }

    /// Adds to the integer value of a key and returns the sum. A missing key counts as zero.
    ///
    /// # Errors
    /// [`Error::WrongValue`](crate::Error::WrongValue), and as [`set`](Self::set).
    fn add(&self, key: impl Into<Vec<u8>>, by: i64) -> Result<i64> {
        let action = Action::Add { by };
        match self.execute(Operation::Update { key: key.into(), condition: Expected::Anything, action })? {
            Outcome::Number(sum) => Ok(sum),
            _ => unreachable!("the result is the sum"),
        }
    }

    /// Removes a key and returns its old value, if it exists.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    fn take(&self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>> {
        match self.execute(Operation::Take { key: key.into() })? {
            Outcome::Value(value) => Ok(value),
            _ => unreachable!("the result of a take is a value"),
        }
    }

    /// Removes a key that must exist, and returns when the removal is durable.
    ///
    /// # Errors
    /// [`Error::KeyNotFound`](crate::Error::KeyNotFound), and as [`set`](Self::set).
    fn remove(&self, key: impl Into<Vec<u8>>) -> Result<()> {
        self.execute(Operation::Remove { key: key.into() }).map(|_| ())
    }

    /// All entries whose keys begin with `prefix`, in no order. They are read page by page; see [`Scan`] for the effect
    /// of concurrent writes.
    ///
    /// ```
    /// use kvs_engine::{KvStore, KvsEngine};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// store.set("user/ann", "1")?;
    /// store.set("group/all", "2")?;
    /// for entry in store.entries("user/") {
    ///     let entry = entry?;
    ///     assert_eq!((entry.key, entry.value), (b"user/ann".to_vec(), Some(b"1".to_vec())));
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    fn entries(&self, prefix: impl Into<Vec<u8>>) -> Entries<Self> {
        Entries::new(self.clone(), Scan { prefix: prefix.into(), ..Scan::default() })
    }

    /// Applies all mutations in order. They are durable when this returns; after a crash, either all of them have taken
    /// effect or none.
    ///
    /// The limits are [`MAX_BATCH_OPERATIONS`](crate::interface::limits::MAX_BATCH_OPERATIONS) mutations, and
    /// [`MAX_BATCH_BYTES`](crate::interface::limits::MAX_BATCH_BYTES) bytes of keys and values.
    ///
    /// ```
    /// use kvs_engine::{KvStore, KvsEngine, Mutation};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// store.set("old name", "value")?;
    /// store.write_batch(vec![
    ///     Mutation::Remove { key: "old name".into() },
    ///     Mutation::Set { key: "new name".into(), value: "value".into() },
    /// ])?;
    /// assert_eq!(store.count()?, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set). After [`Error::Poisoned`](crate::Error::Poisoned), a restart finds all mutations or
    /// none. After any other error, none of the mutations took effect.
    fn write_batch(&self, mutations: Vec<Mutation>) -> Result<()> {
        self.execute(Operation::Batch(mutations)).map(|_| ())
    }

    // Only the server uses these.

    /// Enqueues the first of `sets`, as many as need no copy. The caller enqueues the others as operations. If the engine
    /// has taken any, it calls `completion_for` once with their number, and completes the result when all are durable.
    /// On a member, sets can still fail. The result of several is then [`Outcome::All`], with the result of each set.
    #[doc(hidden)]
    fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        let _ = (sets, completion_for);
    }

    /// Runs a program as one atomic step, in order with the operations of this thread. Call [`kick`](Self::kick)
    /// afterwards, as after [`enqueue`](Self::enqueue).
    #[doc(hidden)]
    fn run(&self, _program: Box<dyn Program>, completion: Completion) {
        let refusal = Error::NotSupported { engine: Self::NAME, what: "programs", instead: "submit operations" };
        completion.complete(Err(refusal));
    }

    /// Whether only the reserve of the disk is left. The call is cheap.
    #[doc(hidden)]
    fn is_full(&self) -> bool {
        false
    }

    /// Whether a write of these keys should wait, because the [cache](crate::execution::cache) grows faster than it is evicted.
    #[doc(hidden)]
    fn awaits_eviction(&self, keys: &mut KeyIterator<'_>) -> bool {
        let _ = keys;
        false
    }

    /// Whether a limit is exceeded, and the rest of the [cache](crate::cache) stays because it has no expiry.
    fn is_eviction_blocked(&self) -> bool {
        false
    }

    /// Like [`enqueue`](Self::enqueue) and [`run`](Self::run), for a request that may wait for others, to share their
    /// round. If the size of its reply is open, it also waits while other replies hold too much memory. Returns whether
    /// the caller must call [`run_queued`](Self::run_queued).
    #[doc(hidden)]
    fn queue(&self, work: Work, completion: Completion, _has_open_reply: bool) -> bool {
        match work {
            Work::Operation(operation) => self.enqueue(operation, completion),
            Work::Program(program) => self.run(program, completion),
        }
        false
    }

    /// Lends this thread to the next round of the [queue](Self::queue). Returns whether the round has left requests
    /// there. Call [`kick`](Self::kick) afterwards.
    #[doc(hidden)]
    fn run_queued(&self) -> bool {
        false
    }

    /// The read that requests for these keys would wait for; `None` if their records are probably in memory. Run it on
    /// a thread that may wait, before the requests. This never changes a result.
    #[doc(hidden)]
    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        let _ = keys;
        None
    }

    /// Like [`disk_read_for`](Self::disk_read_for), for the next page of a collection that `request` would wait for.
    /// Ask again after the read. `request` may be called with a draft that is discarded. The draft holds no locks, and
    /// its reads may fail.
    #[doc(hidden)]
    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        let _ = request;
        None
    }

    /// Like [`scan`](Self::scan), but always lists collections, without a value, and also returns the type of each
    /// entry. With a [database](crate::interface::database), the prefix and the entries have the keys as its clients see them.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        Ok(TypedPage::of_strings(self.scan(&scan.within(database))?).of_database(database))
    }

    /// The keys that a database has at one moment during the call, in no order; `None` if they don't
    /// [fit](Listing::fits). Writes go on meanwhile. The result includes the keys that a [flush](crate::flushes) hides.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        let _ = listing;
        Err(Error::NotSupported { engine: Self::NAME, what: "a list of all keys", instead: "scan it" })
    }

    /// Passes the entries of all pages of [`scan_kinds`](Self::scan_kinds) in all databases to `visit`, in the order
    /// that is cheapest for the engine.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn visit_entries(&self, scan: &Scan, visit: &mut dyn FnMut(Entry, Kind) -> ControlFlow<()>) -> Result<()> {
        scan.visit_pages(|scan| KvsEngine::scan_kinds(self, None, scan), visit)
    }

    /// Up to `max` keys of the [trash](crate::interface::database::TRASH), from this process alone. The result is empty only if
    /// the trash is, and that case is cheap.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        let _ = max;
        Ok(Vec::new())
    }

    /// The number of [trash](Self::trash) records. An engine that must read them may stop counting at 10,000.
    ///
    /// # Errors
    /// As [`trash`](Self::trash).
    #[doc(hidden)]
    fn trash_records(&self) -> Result<u64> {
        self.trash(MAX_PAGE_KEYS).map(|keys| keys.len() as u64)
    }

    /// The keys for which [`Retire`](crate::collection::Retire) should run before the next call.
    #[doc(hidden)]
    fn idle_collections(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    /// Rewrites the files while requests are served, so that none has a value that was deleted, overwritten or expired
    /// before the call. Returns the number of reclaimed bytes. A member calls `hurry_archive` after the last entry that
    /// it wants to purge.
    ///
    /// # Errors
    /// As [`KvStore::compact`](crate::KvStore::compact), and [`Error::WrongValue`] if the engine can't do this.
    #[doc(hidden)]
    fn erase(&self, hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        let _ = hurry_archive;
        Err(Error::WrongValue { reason: "only the kvs engine compacts on request; export the keys into a new store" })
    }

    /// The durable changes and messages of the store; `None` if the engine does not report them.
    #[doc(hidden)]
    fn feed(&self) -> Option<Arc<Feed>> {
        None
    }

    /// Like [`count`](Self::count), for the keys of one [database](crate::interface::database).
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn count_database(&self, database: u8) -> Result<u64> {
        let mut scan = Scan { values: false, max_keys: MAX_PAGE_KEYS, max_bytes: MAX_PAGE_BYTES, ..Scan::default() };
        let mut keys = 0;
        loop {
            let Page { entries, next } = self.scan_kinds(Some(database), &scan)?.0;
            keys += entries.len() as u64;
            let Some(next) = next else { return Ok(keys) };
            scan.after = Some(next);
        }
    }

    /// The statistics of each [database](crate::interface::database) that has keys, from this process alone and without waiting
    /// for an fsync or a leader. `None` if the engine would have to read all keys.
    #[doc(hidden)]
    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        None
    }

    /// The number of hashes in a database that have a field that expires.
    ///
    /// # Errors
    /// As [`scan`](Self::scan).
    #[doc(hidden)]
    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        let mut databases = KvsEngine::database_stats(self).into_iter().flatten();
        Ok(databases.find(|stats| stats.database == database).map_or(0, |stats| stats.hashes_with_times))
    }

    /// Whether a field of a hash can get a time now. In a group, that depends on the versions of all members.
    #[doc(hidden)]
    fn accepts_field_times(&self) -> bool {
        true
    }

    /// Calls `confirmed` when [`show_confirmed`](Self::show_confirmed) may serve the gets that began before this call,
    /// or with `false` if it may not. Only the leader of a group confirms.
    #[doc(hidden)]
    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(false);
    }

    /// Like [`show_values`](Self::show_values). On a member of a group, the gets must be [confirmed](Self::confirm).
    #[doc(hidden)]
    fn show_confirmed(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.show_values(keys, show);
    }

    /// Calls `read` at most once, with a draft that is then discarded. `read` may access only `keys`, and must not call
    /// the engine. Returns whether its result holds: all that it has read is durable, and it has changed nothing.
    /// Otherwise, [`run`](Self::run) the request. On a member of a group, the read must be [confirmed](Self::confirm).
    #[doc(hidden)]
    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        let _ = (keys, read);
        false
    }
}
}

/// All entries of a scan, page by page. Ends after the first error.
#[derive(Debug)]
pub struct Entries<E> {
    engine: E,
    scan: Scan,
    page: std::vec::IntoIter<Entry>,
    complete: bool,
}

impl<E: KvsEngine> Entries<E> {
    /// Creates an iterator over all entries, starting at the position of `scan`.
    pub fn new(engine: E, scan: Scan) -> Self {
        Self { engine, scan, page: Vec::new().into_iter(), complete: false }
    }
}

impl<E: KvsEngine> Iterator for Entries<E> {
    type Item = Result<Entry>;

    fn next(&mut self) -> Option<Result<Entry>> {
        loop {
            if let Some(entry) = self.page.next() {
                return Some(Ok(entry));
            }
            if self.complete {
                return None;
            }
            match self.engine.scan(&self.scan) {
                Ok(Page { entries, next }) => {
                    self.complete = next.is_none();
                    self.scan.after = next;
                    self.page = entries.into_iter();
                }
                Err(error) => {
                    self.complete = true;
                    return Some(Err(error));
                }
            }
        }
    }
}
