//! Defines `KvStore`, the public handle of a store. Opening a store locks its directory and recovers its log. A
//! writable store also starts three threads: for commits, for preparing and sealing segments, and for background work
//! such as compaction. The handle passes each call to a component. Only two functions here change files directly:
//! `remove_from` deletes a store's files, and `build` creates and deletes the marker file `UNFINISHED`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::apply::{self, Presence, TimedChanges};
use super::backup::create::{self, Transfer};
use super::backup::{Backup, GROUP_KEYS, Outgoing};
use super::checkpoint::{CHECKPOINT_NAME, NEW_CHECKPOINT_NAME};
use super::core::{Access, Core};
use super::directory::{UNFINISHED_NAME, check_finished, check_holds_store};
use super::headroom::Headroom;
use super::index::{PAGE_SPACE, TRASH_SPACE, spaces_of};
use super::paged::{find_joined, join_events};
use super::response::wait_until_visible;
use super::summaries::Summaries;
use super::verify::{Report, collections, online};
use super::walk::walk;
use super::{direct_read, flush_records, open, prefetch, sample, scan, sets, show};
use crate::backend::{Backend, DiskRead, KeyIterator, PlainSet};
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::execution::draft::{Content, Draft, Effects, Held, KeyPage, Writing};
use crate::execution::feed::{Event, Feed, WatchedKeys};
use crate::execution::flushes::Flushes;
use crate::execution::listings::Listing;
use crate::execution::moving::{SHARD_KEY, id_in_key, mark_key};
use crate::execution::round::Work;
use crate::execution::run::{Run, Start};
use crate::execution::step::{Applied, Step, Steps};
use crate::interface::completion::Completion;
use crate::interface::database::DatabaseStats;
use crate::interface::kind::Kind;
use crate::interface::limits::{Limits, MAX_PAGE_KEYS};
use crate::interface::operation::{Operation, Outcome};
use crate::interface::scan::{Entry, Page, Scan, TypedPage};
use crate::interface::stats::Stats;
use crate::log::format::id_of;
use crate::log::format::manifest::{MANIFEST_NAME, needs_manifest};
use crate::log::segments::missing::missing_files;
use crate::options::Options;
use crate::storage::directory::{existing, existing_or_new};
use crate::storage::{Overlay, Storage};
use crate::system::sync::{Arc, StdArc};
use crate::system::threads::{Handle, Job};

/// A persistent key-value store: a handle that is cheap to clone. Dropping the last handle closes the store.
///
/// ```
/// use kvs_engine::{KvStore, KvsEngine};
///
/// let dir = tempfile::tempdir()?;
/// let store = KvStore::open(dir.path())?;
/// store.set("key", "value")?;
/// assert_eq!(store.get("key")?, Some(b"value".to_vec()));
/// drop(store);
/// assert_eq!(KvStore::open(dir.path())?.get("key")?, Some(b"value".to_vec()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct KvStore {
    handle: Arc<Handle<Core>>,
}

impl std::fmt::Debug for KvStore {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("KvStore").finish_non_exhaustive()
    }
}

impl KvStore {
    /// Whether a directory contains a store's manifest or any of its segment files.
    #[must_use]
    pub fn is_in(dir: &Path) -> bool {
        let is_part = |name: &str| name == MANIFEST_NAME || id_of(name).is_some();
        std::fs::read_dir(dir)
            .is_ok_and(|files| files.flatten().any(|file| file.file_name().to_str().is_some_and(is_part)))
    }

    /// Deletes the files of a store, which must be closed: this function does not lock the directory. Files are
    /// selected by name, so any file that is named like a segment is deleted too. Other files in the directory stay.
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
        Self::open_if(storage, options, Access::Write, check_finished)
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
    /// The errors of [`open_with`](Self::open_with), and [`Error::WrongFolder`] if the directory has no store.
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

    /// Creates a store and fills it. The store can be opened again only after `fill` has succeeded.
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
        check: fn(&dyn Storage) -> Result<()>,
    ) -> Result<Self> {
        let core = open::recover(storage, options, access, check)?;
        if access == Access::Write {
            core.compactor.merge_at_open();
        }

        let jobs: &[Job<Core>] = match access {
            Access::Read => &[],
            Access::Write => &[
                ("kvs-commit", |core| core.reader.log.commit.run()),
                ("kvs-segments", |core| core.reader.log.run_segments()),
                ("kvs-compact", Core::run_background),
            ],
        };
        let mut jobs = jobs.to_vec();
        if access == Access::Write && core.compactor.options.scrub_interval.is_some() {
            jobs.push(("kvs-scrub", Core::run_scrub));
        }
        Ok(Self { handle: Arc::new(Handle::start(core, &jobs)?) })
    }

    /// The components of the store.
    pub(super) fn core(&self) -> &Core {
        &self.handle.core
    }

    /// Applies operations of a replicated log in order, as one atomic step. `now` is the time in milliseconds since
    /// 1970. The results depend only on the store's contents and the three arguments, so all replicas stay identical.
    ///
    /// Does not wait until the changes are durable. Call [`kick`](Backend::kick) to write them.
    ///
    /// The operations may use the space that is reserved for removals, so that no replica falls behind on a full disk.
    /// To keep that space from running out, the caller must stop adding data while [`is_read_only`](Self::is_read_only)
    /// is true.
    ///
    /// ```
    /// use kvs_engine::{KvStore, Limits, Operation, Outcome};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// let set = Operation::Set { key: b"key".to_vec(), value: b"value".to_vec() };
    /// let get = Operation::Get { key: b"key".to_vec() };
    /// let results = store.apply(vec![set, get], 0, Limits::default())?;
    /// assert_eq!(results, [Ok(Outcome::Done), Ok(Outcome::Value(Some(b"value".to_vec())))]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`set`](KvsEngine::set). Unless the store is poisoned, none of the operations took effect.
    pub fn apply(&self, operations: Vec<Operation>, now: u64, limits: Limits) -> Result<Vec<Result<Outcome>>> {
        Ok(self.apply_steps(operations.into_iter().map(Step::Operation).collect(), now, limits)?.0)
    }

    /// Like [`apply`](Self::apply), and can store values of any type. Returns the result of each step, and what has
    /// changed. The steps add nothing to the trash, because the effects of a leader include it. The feed gets no event.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn apply_steps(&self, steps: Vec<Step>, now: u64, limits: Limits) -> Result<(Vec<Result<Outcome>>, Effects)> {
        Ok(self.apply_entries(vec![Steps(steps, now, limits)])?.remove(0))
    }

    /// Like [`apply_steps`](Self::apply_steps) for each entry, but stores only the last change of each key, in one
    /// atomic step.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn apply_entries(&self, entries: Vec<Steps>) -> Result<Vec<Applied>> {
        self.core().check_writable()?;
        let keys: Vec<&[u8]> = entries.iter().flat_map(|Steps(steps, ..)| steps).flat_map(Step::keys).collect();
        if let Some(read) = self.disk_read_for(&mut keys.iter().copied().map(Into::into)) {
            read.run();
        }
        self.prefetch(&keys);
        drop(keys);
        self.core().updater.apply(entries)
    }

    /// Like [`apply_entries`](Self::apply_entries), for entries that consist of changes. Returns the state of each
    /// change's key before that change.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn apply_changes(&self, entries: &[TimedChanges<'_>]) -> Result<Vec<Presence>> {
        let core = self.core();
        core.check_writable()?;
        let mut keys = entries.iter().flat_map(|entry| entry.changes).map(|(key, _)| key.into());
        if let Some(read) = self.disk_read_for(&mut keys) {
            read.run();
        }
        apply::apply(&core.writer, &*core.updater.observer, entries, None)
    }

    /// Like [`apply_changes`](Self::apply_changes), for a restored store. With the summaries of its restore, it does not
    /// read the old record of each key.
    ///
    /// # Errors
    /// As [`apply`](Self::apply).
    pub fn replay_changes(&self, entry: TimedChanges<'_>, summaries: Option<&Summaries>) -> Result<()> {
        if summaries.is_none() {
            return self.apply_changes(&[entry]).map(drop);
        }
        let core = self.core();
        core.check_writable()?;
        apply::apply(&core.writer, &*core.updater.observer, &[entry], summaries).map(drop)
    }

    /// Like [`show_values`](Backend::show_values), and also shows what was [applied](Self::apply) and is not written yet.
    pub fn show_applied(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.show_up_to(u64::MAX, keys, show);
    }

    fn show_up_to(&self, sequence: u64, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let core = self.core();
        if core.background.check_open().is_ok() {
            show::show(&core.writer, core.updater.limits.keys_within(keys), sequence, show);
        }
    }

    /// Replaces the heads of watched paged strings by their values, in the events of the last entry that was applied. A
    /// head stays if its string can't be read, or if the history of watchers could not hold the values.
    pub fn join_strings(&self, watched: &WatchedKeys, events: &mut [Event]) {
        join_events(&self.core().writer, watched, events);
    }

    /// Whether the store has ever had a collection; see [`Source`](crate::Source).
    #[must_use]
    pub fn may_have_collections(&self) -> bool {
        self.core().reader.log.segments.may_have_collections()
    }

    /// Whether a field of a hash has ever had a time.
    #[must_use]
    pub fn may_have_field_times(&self) -> bool {
        self.core().reader.log.segments.may_have_field_times()
    }

    /// Reads one page of a scan from these spaces of the index.
    fn scan_spaces(&self, scan: &Scan, spaces: Range<usize>) -> Result<TypedPage> {
        let core = self.core();
        core.background.check_open()?;
        scan::scan(&core.reader, Some(&|keys| core.remover.remove_if_expired(keys)), Some(&core.writer), scan, spaces)
    }

    /// Reads one page of the stored keys, even those that have expired: of the pages and the trash if `is_internal` is
    /// set, and otherwise of all databases. A [paged](Held::is_paged) string has the type in which it is stored.
    ///
    /// # Errors
    /// As [`scan`](KvsEngine::scan).
    pub fn scan_stored(&self, scan: &Scan, is_internal: bool) -> Result<(Page, Vec<Kind>)> {
        self.core().background.check_open()?;
        let spaces = if is_internal { PAGE_SPACE..TRASH_SPACE + 1 } else { 0..PAGE_SPACE };
        scan::scan(&self.core().reader, None, None, scan, spaces).map(|page| page.of_database(None))
    }

    /// Searches all segments for expired keys again, because earlier removals were refused.
    pub fn search_expired_again(&self) {
        self.core().remover.search_again();
    }

    /// Reads the record of a key, even if it has expired or is not durable yet.
    ///
    /// # Errors
    /// As [`get`](KvsEngine::get).
    pub fn read(&self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        self.core().reader.read_record(key, wants_value)
    }

    /// Like [`read`](Self::read), for the [`Draft`] of a client. A hot key stays decoded in memory.
    ///
    /// # Errors
    /// As [`get`](KvsEngine::get).
    pub fn load(&self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        let loader = self.core().writer.loader();
        loader.find(loader.reader.index.hash(key), key, wants_value).map(|found| found.content)
    }

    /// Lets a new draft use this store's cache of collections. It writes patches only if the store's options and its
    /// disk allow that too. Drafts that write must run one at a time for each collection.
    pub fn share_cache(&self, draft: &mut Draft<'_>, writing: Writing) {
        self.core().updater.share_cache(draft, writing);
    }

    /// Like [`share_cache`](Self::share_cache), for the draft of a round. It also takes part in these watches, and in the
    /// flushes of this store.
    pub fn serve_clients(&self, draft: &mut Draft<'_>, writing: Writing) {
        self.core().updater.serve_clients(draft, writing);
    }

    /// Lists the keys of a database for a [`Draft`]; see [`Source::visit_keys`](crate::Source::visit_keys).
    ///
    /// # Errors
    /// As that method.
    pub fn list_keys(&self, database: u8) -> Result<Vec<Vec<u8>>> {
        scan::list_keys(&self.core().reader, database)
    }

    /// Lists a page of keys for a [`Draft`]; see [`Source::page_of_keys`](crate::Source::page_of_keys).
    ///
    /// # Errors
    /// As that method.
    pub fn page_of_keys(&self, database: u8, cursor: u64, count: usize) -> Result<KeyPage> {
        scan::page_of_keys(&self.core().reader, database, cursor, count)
    }

    /// The number of keys that a database has after some changes, each a key and whether it then exists. Another thread
    /// may apply these changes meanwhile. See [`Source::count_keys`](crate::Source::count_keys).
    ///
    /// # Errors
    /// As that method.
    pub fn count_after(&self, database: u8, changes: BTreeMap<&[u8], bool>) -> Result<u64> {
        self.core().updater.count_after(database, changes)
    }

    /// See [`ReserveShare::fits`](crate::ReserveShare::fits).
    #[must_use]
    pub fn used_quarters(&self) -> Option<u64> {
        let core = self.core();
        core.reader.log.used_quarters(core.writer.usage.needed_bytes())
    }

    /// The error for a write that adds data.
    ///
    /// # Errors
    /// [`Error::NoSpace`] or [`Error::TooManyFiles`] while [`is_read_only`](Self::is_read_only) is true.
    pub fn check_growth(&self) -> Result<()> {
        self.core().reader.log.space.check_growth()
    }

    /// Whether the store refuses writes that add data, because the disk is full or no file can be opened.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.core().reader.log.space.is_read_only()
    }

    /// Rewrites every segment with reclaimable space, merges small segments, and returns when that is done. Reads and
    /// writes continue meanwhile.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Poisoned`], [`Error::Closed`], [`Error::Corruption`] and I/O errors. The data
    /// is unchanged in all cases.
    pub fn compact(&self) -> Result<()> {
        self.core().check_writable()?;
        self.core().compactor.compact_all()
    }

    /// Whether the files may have the record of a flush, so that older programs can't open them.
    #[must_use]
    pub fn has_flush_mark(&self) -> bool {
        self.core().reader.log.segments.has_flush_mark()
    }

    /// Implements [`Backend::sweep_flushes`]. The changes go to `writer`; without one, no key is removed.
    ///
    /// # Errors
    /// As [`scan`](KvsEngine::scan), and the errors of `writer`.
    pub fn sweep_flushes_through(&self, writer: Option<&dyn Backend>) -> Result<bool> {
        let core = self.core();
        core.check_writable()?;
        if let Some(writer) = writer {
            core.flush_sweeper.step(&core.reader, writer)?;
        }

        let _lock = core.hold_directory_lock()?;
        flush_records::unmark_if_idle(&core.reader, &core.writer.key_locks)?;
        Ok(writer.is_some() && core.reader.flushes.is_running())
    }

    /// Sweeps until no flush is running. Call it only on a store that takes no further entries of a group.
    ///
    /// # Errors
    /// As [`sweep_flushes_through`](Self::sweep_flushes_through).
    pub fn finish_flushes(&self) -> Result<()> {
        while self.sweep_flushes()? {}
        Ok(())
    }

    /// The first step of [`Backend::erase`]: removes the live records that hold deleted or expired data. The changes
    /// go to `writer`, and this store has them when `catch_up` returns.
    ///
    /// # Errors
    /// As [`compact`](Self::compact), and the errors of `writer`.
    pub fn remove_remains(&self, writer: &dyn Backend, catch_up: &dyn Fn() -> Result<()>) -> Result<()> {
        self.core().check_writable()?;
        super::remains::Remains { core: self.core(), writer, catch_up }.remove()
    }

    /// The second step of [`Backend::erase`]: drops every obsolete record, and the decoded copies of hot keys. Returns the number of reclaimed bytes.
    ///
    /// # Errors
    /// As [`compact`](Self::compact).
    pub fn rewrite_all(&self) -> Result<u64> {
        self.core().check_writable()?;
        self.core().writer.loader().drop_residents();
        self.core().compactor.rewrite_all()
    }

    /// Reads and checks every durable byte of this store, while it serves requests. For a closed directory, use
    /// [`crate::verify::verify`], which also checks the zeros after the end of the log, and finds orphaned files and
    /// leaked pages. Writes to a collection wait while it is checked.
    ///
    /// # Errors
    /// [`Error::Closed`] and I/O errors. Damage is not an error, but part of the report.
    pub fn verify(&self) -> Result<Report> {
        let _lock = self.core().hold_directory_lock()?;
        let mut report = online::verify(&self.core().reader.log)?;
        if report.is_sound() && self.may_have_collections() {
            collections::check_open(self.core(), &mut report)?;
        }
        Ok(report)
    }

    /// Whether a complete pass of the [scrub](Options::scrub_interval) began at `since` or later. If not, requests such a
    /// pass, and does not wait for it.
    #[must_use]
    pub fn scrub_since(&self, since: Instant) -> bool {
        self.core().scrubber.scrub_since(since)
    }

    /// Makes a backup of this store in a directory, which must be empty or missing, while the store serves requests.
    /// The backup is an independent copy; see [`crate::backup`] for its contents.
    ///
    /// `also` lists additional files in the data directory that the backup must include, such as files of the server.
    /// The backup skips any of these files that are missing.
    ///
    /// # Errors
    /// [`Error::WrongFolder`] if the directory is not empty, [`Error::Corruption`] if this store is damaged,
    /// [`Error::Poisoned`], [`Error::Closed`], and I/O errors. After an error, the incomplete backup can't be opened.
    pub fn backup(&self, dir: impl AsRef<Path>, also: &[&str]) -> Result<Backup> {
        self.backup_storage(&existing_or_new(dir.as_ref())?, also)
    }

    /// As [`backup`](Self::backup), but uses hard links to the store's files where the file system allows it. Such a
    /// backup takes little time and space. But if a linked file is damaged, or its owner or mode changes, both the
    /// store and the backup are affected.
    ///
    /// # Errors
    /// As [`backup`](Self::backup).
    pub fn backup_linked(&self, dir: impl AsRef<Path>, also: &[&str]) -> Result<Backup> {
        self.back_up(&existing_or_new(dir.as_ref())?, also, Transfer::Link)
    }

    /// As [`backup`](Self::backup), into any [`Storage`].
    ///
    /// # Errors
    /// As [`backup`](Self::backup).
    pub fn backup_storage(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.back_up(target, also, Transfer::Copy)
    }

    /// As [`backup`](Self::backup), for a caller that reads the files itself.
    ///
    /// # Errors
    /// As [`backup`](Self::backup).
    pub fn backup_outgoing(&self, also: &[&str]) -> Result<Outgoing> {
        let _lock = self.core().hold_directory_lock()?;
        Outgoing::of(&self.core().reader.log, also)
    }

    /// Removes the [`GROUP_KEYS`]. Call this after restoring the backup of a replicated store: the restored store is
    /// not a member of the Raft group.
    ///
    /// # Errors
    /// As [`KvsEngine::remove`].
    pub fn leave_group(&self) -> Result<()> {
        GROUP_KEYS.into_iter().try_for_each(|key| match self.remove(key) {
            Err(Error::KeyNotFound) => Ok(()),
            removed => removed,
        })
    }

    /// How many of the [`GROUP_KEYS`] and the [`SHARD_KEY`] the store has. This reads only the index.
    #[must_use]
    pub fn group_keys(&self) -> u64 {
        GROUP_KEYS
            .into_iter()
            .chain([SHARD_KEY])
            .map(|key| u64::from(self.core().reader.value_bytes_at_most(key) > 0))
            .sum()
    }

    fn back_up(&self, target: &dyn Storage, also: &[&str], transfer: Transfer) -> Result<Backup> {
        let _lock = self.core().hold_directory_lock()?;
        create::back_up(&self.core().reader.log, target, also, transfer)
    }
}

impl KvsEngine for KvStore {
    fn execute(&self, operation: Operation) -> Result<Outcome> {
        let core = self.core();
        core.check(&operation)?;
        core.execute(operation)
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        let mutates = !matches!(operation, Operation::Get { .. });
        self.run_now(Work::Operation(operation), completion);
        if mutates {
            self.kick();
        }
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        Ok(self.scan_spaces(scan, 0..PAGE_SPACE)?.into_page(scan))
    }

    fn stats(&self) -> Stats {
        self.core().stats()
    }

    fn flush(&self) -> Result<()> {
        self.core().reader.log.commit.flush()
    }

    fn close(&self) -> Result<()> {
        self.handle.close().map(drop)
    }
}

impl KvStore {
    fn run_now(&self, work: Work, completion: Completion) {
        let core = self.core();
        if let Err(error) = core.check_work(&work) {
            return completion.complete(Err(error));
        }
        match work {
            Work::Operation(operation) => core.begin(operation, completion),
            Work::Program(_) => core.updater.run(work, completion),
        }
    }
}

impl Backend for KvStore {
    fn begin(&self, run: Run) -> bool {
        let core = self.core();
        let start = run.start;
        if start == Start::Now {
            run.for_each(|work, completion| self.run_now(work, completion));
            return false;
        }

        if run.works.iter().all(|work| core.check_work(work).is_ok()) {
            core.queue.join(run);
        } else {
            run.for_each(|work, completion| match core.check_work(&work) {
                Ok(()) => core.queue.join(Run::new(work, completion, start)),
                Err(error) => completion.complete(Err(error)),
            });
        }
        true
    }

    fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        let core = self.core();
        let is_behind = core.writer.headroom.as_ref().is_some_and(Headroom::is_behind);
        if core.check_writable().is_ok() && !core.writer.feed.wants_strings() && !is_behind {
            sets::enqueue(&core.writer, core.updater.limits, sets, completion_for);
        }
    }

    fn has_queue(&self) -> bool {
        true
    }

    fn run_queued(&self) -> bool {
        let core = self.core();
        core.queue.run_next(|waiting| match core.background.check_open() {
            Ok(()) if waiting.runs.is_empty() => {}
            Ok(()) => core.updater.run_round(waiting),
            Err(error) => waiting.fail_all(&error),
        })
    }

    fn kick(&self) {
        self.core().reader.log.commit.request_commit();
    }

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(true);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.show_up_to(self.core().reader.log.commit.visible_sequence(), keys, show);
    }

    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        let core = self.core();
        core.background.check_open().is_ok() && direct_read::run(&core.updater, keys, read)
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        let Core { reader, cold, .. } = self.core();
        // Only the head has the length of a paged string, and the caller must not wait for the disk.
        let head = if reader.may_be_paged(key) && !cold.contains(reader, key) { reader.paged_head(key) } else { None };
        head.and_then(|head| head.string_length()).unwrap_or_else(|| reader.value_bytes_at_most(key))
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        let core = self.core();
        core.background.check_open()?;
        core.updater.limits.check_key(key)?;
        // A write that is in progress may have missed the record of a `WATCH`, so it must end first.
        drop(core.writer.key_locks.lock(core.reader.index.hash(key)));
        core.remover.trimmed_version(key)
    }

    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        Ok(self.scan_spaces(&scan.within(database), spaces_of(database))?.of_database(database))
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        let core = self.core();
        let read_page = |scan: &Scan| Ok(self.scan_kinds(Some(listing.database), scan)?.0);
        let keys = core.writer.feed.write_rules.list(listing, &core.reader.clock, read_page)?;
        wait_until_visible(&core.reader.log, core.reader.log.commit.appended_sequence()).map(|()| keys)
    }

    fn count(&self, database: Option<u8>) -> Result<u64> {
        self.core().count(spaces_of(database))
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        Some(sample::database_stats(&self.core().reader, &self.core().writer.usage))
    }

    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        let stats = self.database_stats().into_iter().flatten().find(|stats| stats.database == database);
        Ok(stats.map_or(0, |stats| stats.hashes_with_times))
    }

    fn feed(&self) -> Option<StdArc<Feed>> {
        Some(StdArc::clone(&self.core().writer.feed))
    }

    fn flushes(&self) -> StdArc<Flushes> {
        self.core().reader.flushes.get()
    }

    fn sweep_flushes(&self) -> Result<bool> {
        self.sweep_flushes_through(Some(self))
    }

    fn fatal(&self) -> Option<Error> {
        self.core().reader.log.commit.poisoned()
    }

    fn is_full(&self) -> bool {
        self.is_read_only()
    }

    fn awaits_eviction(&self, keys: &mut KeyIterator<'_>) -> bool {
        self.core().writer.headroom.as_ref().is_some_and(|headroom| headroom.holds(keys))
    }

    fn is_eviction_blocked(&self) -> bool {
        self.core().is_eviction_blocked()
    }

    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        let scan = Scan { max_keys: max.min(MAX_PAGE_KEYS), values: false, ..Scan::default() };
        let is_unmarked =
            |key: &Vec<u8>| id_in_key(key).is_none_or(|id| matches!(self.read(&mark_key(id), false), Ok(None)));
        Ok(self.scan_spaces(&scan, TRASH_SPACE..TRASH_SPACE + 1)?.into_keys().filter(is_unmarked).take(max).collect())
    }

    fn trash_records(&self) -> Result<u64> {
        Ok(self.core().reader.index.entries_in(TRASH_SPACE))
    }

    fn idle_collections(&self) -> Vec<Vec<u8>> {
        self.core().writer.nodes.idle(self.core().reader.clock.now())
    }

    fn erase(&self, _hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        self.remove_remains(self, &|| Ok(()))?;
        self.rewrite_all()
    }

    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.backup_storage(target, also)
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let core = self.core();
        if let Some(closed) = self.handle.closed() {
            return closed.clone();
        }
        let _lock = core.hold_directory_lock()?;
        let missing = missing_files(&core.reader.log.segments, |segment| core.reader.log.commit.is_active(segment));
        // Discard the list if the store is closing. Closing changes files, so the listed files may only appear to be
        // missing.
        core.background.check_open()?;
        // After a fatal error, the list is unreliable, because either the old or the new manifest may be on disk.
        core.reader.log.commit.poisoned().map_or(Ok(missing), Err)
    }

    fn set_files_missing(&self, are_missing: bool) {
        self.core().reader.log.commit.set_files_missing(are_missing);
    }

    fn prefetch(&self, keys: &[&[u8]]) {
        prefetch::prefetch(&self.core().reader, keys);
    }

    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        self.core().cold.find(&self.core().reader, keys)
    }

    fn read_ahead(&self, program: &dyn crate::Program) {
        super::removals::read_ahead(&self.core().reader, self.core().updater.limits, program);
    }

    fn may_rehearse(&self) -> bool {
        self.core().cold.may_rehearse()
    }

    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        let core = self.core();
        core.cold.rehearse(&core.reader, core.updater.limits, &|draft| {
            self.share_cache(draft, Writing::Nothing);
            request(draft);
        })
    }

    fn visit_entries(&self, scan: &Scan, visit: &mut dyn FnMut(Entry, Kind) -> ControlFlow<()>) -> Result<()> {
        let core = self.core();
        if !core.updater.is_read_only || scan.after.is_some() {
            return scan.visit_pages(|scan| self.scan_kinds(None, scan), visit);
        }
        core.background.check_open()?;
        let flushes = core.reader.flushes.get();
        walk(&core.reader, 0..PAGE_SPACE, |_| true, &mut |live| {
            let has_expired = live.part.element.ends_at().is_some_and(|end| end <= core.reader.clock.now());
            let is_hidden = flushes.hiding(&live.part.key, live.sequence).is_some();
            if has_expired || is_hidden || !live.part.key.starts_with(&scan.prefix) {
                return Ok(ControlFlow::Continue(()));
            }
            let mut entry = live.to_entry(scan.values)?;
            if scan.values && live.part.element.is_paged() {
                entry.value = find_joined(&core.writer, &entry.key)?.0.map(|held| held.value);
            }
            Ok(visit(entry, live.part.element.client_kind()))
        })
    }
}
