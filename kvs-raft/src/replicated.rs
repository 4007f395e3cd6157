//! Implements `KvsEngine` and `Backend` for one member of a replicated store. `ReplicatedStore` starts the Raft thread, submits
//! operations to it, and serves scans and backups from the local store.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kvs_engine::backup::Backup;
use kvs_engine::database::{DatabaseStats, stored_key};
use kvs_engine::feed::Feed;
use kvs_engine::flushes::Flushes;
use kvs_engine::lanes::Lane;
use kvs_engine::storage::Storage;
use kvs_engine::{
    Backend, Completion, DiskRead, Draft, Error, KeyIterator, Kind, KvStore, KvsEngine, Listing, Operation, Options,
    Outcome, Page, PlainSet, Result, Run, Scan, Stats, Work,
};
use kvs_protocol::archive::{self, EntryName};
use kvs_protocol::events::{Event, EventKind};
use kvs_protocol::group_view::GroupView;
use kvs_protocol::shards;
use tokio::sync::watch;

use crate::archive::page;
use crate::base::keys::{self, POSITION_KEY, RESERVED_PREFIX, check_operation};
use crate::base::lock::Lock as _;
use crate::base::platform::Listener;
use crate::base::timing::{DEFAULT_ROUND_TRIP, Timing};
use crate::execution::remote_scan;
use crate::group::damage;
use crate::group::health::{Health, not_ready};
use crate::group::log_compaction::may_have_archive;
use crate::group::log_erasure;
use crate::group::status::Status;
use crate::member::{Group, Member};
use crate::node::Node;
use crate::ownership::fence::Fence;
use crate::ownership::{ShardSettings, Wanted};
use crate::panics::fail_on_panic;
use crate::requests::frontend::Frontend;
use crate::requests::pending::Origin;
use crate::requests::programs::{NoPrograms, Programs};
use crate::run::run;
use crate::storage::state::Position;

/// How often a scan checks whether this member has applied the newest entries.
const CATCH_UP_CHECK: Duration = Duration::from_micros(200);
/// The stack of the Raft thread. A script may take 2 MiB of it.
const STACK_BYTES: usize = 4 * 1024 * 1024;

/// A handle to this member of a replicated store. It is cheap to clone.
///
/// Call [`close`](KvsEngine::close) to stop the member. It keeps running if its handles are only dropped.
#[derive(Clone)]
pub struct ReplicatedStore {
    shared: Arc<Shared>,
}

struct Shared {
    frontend: Arc<Frontend>,
    node: Arc<Node>,
    /// Runs tasks on the Raft thread.
    runtime: tokio::runtime::Handle,
    /// The Raft thread. The lock is held while the store is being closed.
    thread: Mutex<Option<JoinHandle<()>>>,
    closed: OnceLock<Result<()>>,
}

impl ReplicatedStore {
    /// Opens this member's data, and joins the other members. Damaged or outdated data is deleted if the other members
    /// can replace it. From now on, a panic on the Raft thread is a [fatal](Backend::fatal) error.
    ///
    /// # Errors
    /// As [`KvStore::open_with`], and I/O errors if the address can't be used.
    pub fn open(directory: &Path, options: Options, group: Group) -> Result<Self> {
        Self::open_shard(
            directory,
            options,
            group,
            DEFAULT_ROUND_TRIP,
            None,
            Arc::new(NoPrograms),
            ShardSettings::default(),
        )
    }

    /// Like [`open`](Self::open), with all settings of a server. The timeouts follow `round_trip`. The members are looked
    /// up in `domain`, in place of the domain in their addresses. `programs` encodes and decodes the
    /// programs that go to the leader.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_shard(
        directory: &Path,
        options: Options,
        group: Group,
        round_trip: Duration,
        domain: Option<String>,
        programs: Arc<dyn Programs>,
        shard: ShardSettings,
    ) -> Result<Self> {
        let (sender, started) = mpsc::channel();
        let directory = directory.to_owned();
        let serve = async move {
            match start(&directory, &options, group, Timing { round_trip }, domain, shard).await {
                Ok((node, listener)) => {
                    let running = run(Arc::clone(&node), listener, programs);
                    let _ = sender.send(Ok(node));
                    // Each wake-up of the runtime's main future would cost a system call.
                    drop(tokio::spawn(running).await);
                }
                Err(error) => drop(sender.send(Err(error))),
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(not_started)?;
        let handle = runtime.handle().clone();
        let thread = thread::Builder::new()
            .name("kvs-raft".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || runtime.block_on(serve));
        let thread = Mutex::new(Some(thread.map_err(not_started)?));
        let node = started.recv().map_err(|_| not_started(io::Error::other("its thread ended")))??;
        let frontend = Arc::clone(&node.frontend);
        Ok(Self { shared: Arc::new(Shared { frontend, node, runtime: handle, thread, closed: OnceLock::new() }) })
    }

    /// This member's view of the group.
    #[must_use]
    pub fn status(&self) -> Status {
        Status::of(&self.shared.node)
    }

    /// Whether this member can serve, and what it measures of the other members.
    #[must_use]
    pub fn health(&self) -> Health {
        Health::of(&self.shared.node)
    }

    /// Connects the clients of this member with those of the group.
    #[must_use]
    pub fn link(&self) -> Arc<kvs_protocol::link::Link> {
        Arc::clone(&self.shared.node.link)
    }

    /// The facts about the group on which the server bases its decisions.
    #[must_use]
    pub fn view(&self) -> GroupView {
        crate::group::view::view(&self.shared.node)
    }

    /// The field `replication` of `/status`.
    #[must_use]
    pub fn report(&self) -> kvs_protocol::status::Replication {
        crate::group::health::report(&self.shared.node)
    }

    /// The state of this member's shard, now and after each change.
    #[must_use]
    pub fn shard_status(&self) -> watch::Receiver<shards::Status> {
        self.shared.frontend.store.ownership.subscribe()
    }

    /// Replaces [`ShardSettings::wanted`].
    pub fn want_shards(&self, wanted: Option<Wanted>) {
        self.shared.frontend.store.want_shards(wanted);
    }

    /// Declares that the store has an archive, so that the member keeps its log and reports an empty archive until the
    /// archiver has reported.
    pub fn expect_archive(&self) {
        self.shared.frontend.store.notes.expect_archive();
    }

    /// The index and the time of the last applied entry that may have changed a key.
    #[must_use]
    pub fn last_change(&self) -> Option<(u64, u64)> {
        self.shared.frontend.store.last_change.get()
    }

    /// The addresses of the members that have announced their shutdown in the last seconds.
    #[must_use]
    pub fn stopping_members(&self) -> Vec<String> {
        self.shared.frontend.store.notes.stopping_members(self.shared.node.own.clock.now())
    }

    /// The flushes and restores that this process has applied, and the restore with which the group began.
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        let store = &self.shared.frontend.store;
        let mut events = store.notes.events.all();
        if let Some(founding) = store.group().and_then(|group| group.founding())
            && founding.is_restored
        {
            events.push(Event { at_ms: founding.at, kind: EventKind::Restore { keys: None } });
        }
        events
    }

    /// Names the address on which the server listens, so that the other members can send the archiver there.
    pub fn set_client_address(&self, listener: std::net::SocketAddr) {
        self.shared.node.own.set_client_address(listener);
    }

    /// Waits for all earlier writes, and passes the next entries after `after` to `send`, one on each line.
    ///
    /// # Errors
    /// [`Error::NoLeader`], the errors of the log, and those of `send`.
    pub fn read_log(
        &self,
        after: Option<&EntryName>,
        send: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<archive::Page> {
        self.catch_up()?;
        let Node { own, network, .. } = &*self.shared.node;
        let others = network.contacts().into_values().filter_map(|contact| contact.hello.client_address.clone());
        let (members, addresses) = (own.members.len(), others.chain(own.client_address.get().cloned()).collect());
        // The probes are read first, so that the page includes their entries.
        let probes = self.shared.frontend.store.notes.probes(own.clock.now());
        page::read(&self.shared.frontend, after, send).map(|page| archive::Page { members, addresses, probes, ..page })
    }

    /// The content of the founding member's `identity.json`, which arrives with a snapshot. `None` if this member has
    /// not received a snapshot.
    #[must_use]
    pub fn received_identity(&self) -> Option<Arc<Vec<u8>>> {
        self.shared.frontend.store.received_identity.load_full()
    }

    /// Whether clients should use this member: it is a voter, has caught up, has not failed and is not being removed,
    /// and it has had a leader in the last 5 s.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        not_ready(&self.shared.node).is_none()
    }

    /// Whether this member is the leader of a group that may change its keys.
    fn cleans_up(&self) -> bool {
        let Frontend { store, leadership, .. } = &*self.shared.frontend;
        leadership.leader_term().is_some() && store.ownership.sealed_for().is_none()
    }

    fn enqueue_set(&self, set: &PlainSet<'_>, completion: Completion) {
        let operation = Operation::Set { key: set.key.to_vec(), value: set.value.to_vec() };
        let bytes = operation.payload_bytes();
        self.enqueue(Work::Operation(operation), completion.expecting(bytes));
    }

    fn wait_for(&self, operation: Operation, is_confirmed: bool) -> Result<Outcome> {
        let (sender, receiver) = mpsc::channel();
        let completion = Completion::call(move |result| drop(sender.send(result)));
        self.shared.frontend.enqueue(Work::Operation(operation), Origin::Local, completion, is_confirmed);
        self.kick();
        receiver.recv().map_err(|_| Error::Closed)?
    }

    /// Waits until this member has applied all earlier writes. A write is earlier if, before this call, any member
    /// acknowledged it or it was submitted to this member.
    fn catch_up(&self) -> Result<()> {
        let read = Operation::Get { key: POSITION_KEY.to_vec() };
        let Outcome::Value(Some(position)) = self.wait_for(read, false)? else { return Ok(()) };
        let position: Position = serde_json::from_slice(&position)
            .map_err(|error| Error::io("reading the leader's position", io::Error::from(error)))?;
        let begin = Instant::now();
        // Wait for the entry after `position` too. That entry contains the read of `POSITION_KEY` above, and may also
        // contain writes that were submitted before the read.
        while self.shared.frontend.leadership.applied_index() <= position.index {
            if begin.elapsed() > self.shared.node.own.timing.outage() {
                return Err(Error::NoLeader);
            }
            thread::sleep(CATCH_UP_CHECK);
        }
        Ok(())
    }

    /// Reads a page of a scan after all earlier writes. Also returns the fence from before the read, which keeps
    /// incomplete copies out.
    fn scan_with<T>(&self, read: impl FnOnce() -> Result<T>) -> Result<(T, Fence)> {
        self.catch_up()?;
        let fence = self.shared.frontend.store.fence();
        fence.check_open().and_then(|()| read()).map(|page| (page, fence))
    }

    fn scan_elsewhere(&self, database: u8, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        let (sender, receiver) = mpsc::channel();
        let page = remote_scan::request(Arc::clone(&self.shared.node), database, scan.clone());
        self.shared.runtime.spawn(async move { drop(sender.send(page.await)) });
        receiver.recv().map_err(|_| Error::Closed)?
    }

    /// Reads the store of this member.
    fn read<T>(&self, read: impl FnOnce(&KvStore) -> Result<T>) -> Result<T> {
        let store = &self.shared.frontend.store;
        store.local.check_read(read(&store.get()))
    }
}

async fn start(
    directory: &Path,
    options: &Options,
    group: Group,
    timing: Timing,
    domain: Option<String>,
    shard: ShardSettings,
) -> Result<(Arc<Node>, Listener)> {
    let Member { frontend, own, network, listener } =
        Member::open(directory, options, group, timing, domain, shard).await?;
    fail_on_panic(&frontend.store.local);
    Ok((Node::start(frontend, own, network).await.map_err(not_started)?, listener))
}

fn not_started(error: io::Error) -> Error {
    Error::io("starting the replication", error)
}

impl KvsEngine for ReplicatedStore {
    fn execute(&self, operation: Operation) -> Result<Outcome> {
        check_operation(&operation, self.shared.frontend.store.options.limits)?;
        let is_confirmed = matches!(operation, Operation::Get { .. }) && {
            let (sender, receiver) = mpsc::channel();
            self.shared.frontend.confirm(move |is_confirmed| _ = sender.send(is_confirmed));
            receiver.recv() == Ok(true)
        };
        self.wait_for(operation, is_confirmed)
    }

    fn submit(&self, operation: Operation, completion: Completion) {
        self.enqueue(Work::Operation(operation), completion);
        self.kick();
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        let (mut page, fence) = self.scan_with(|| self.read(|store| store.scan(scan)))?;
        page.entries.retain(|entry| is_served(&fence, &entry.key));
        Ok(page)
    }

    fn stats(&self) -> Stats {
        let store = self.shared.frontend.store.get();
        let (stats, log) = (store.stats(), self.shared.frontend.log.stats());
        Stats {
            keys: stats.keys.saturating_sub(store.group_keys()),
            disk_bytes: stats.disk_bytes + log.disk_bytes,
            syncs: log.syncs,
            read_only: self.shared.frontend.check_space() == Err(Error::NoSpace),
            damaged_members: Some(damage::count(&self.shared.node)),
            ..stats
        }
    }

    /// Returns the fatal error, if there is one. Nothing needs to be flushed, because every acknowledged write is
    /// already durable on a majority.
    fn flush(&self) -> Result<()> {
        self.fatal().map_or(Ok(()), Err)
    }

    fn close(&self) -> Result<()> {
        let Shared { frontend, thread, closed, .. } = &*self.shared;
        let Frontend { store, log, stop, .. } = &**frontend;
        let mut thread = thread.locked();
        stop.notify_one();
        if let Some(thread) = thread.take() {
            // The panic hook has already reported a panic of the thread.
            let _ = thread.join();
        }
        closed.get_or_init(|| store.get().close().and(log.close())).clone()
    }
}

impl ReplicatedStore {
    fn enqueue(&self, work: Work, completion: Completion) {
        let frontend = &self.shared.frontend;
        if let Work::Operation(operation) = &work
            && let Err(error) = check_operation(operation, frontend.store.options.limits)
        {
            return completion.complete(Err(error));
        }
        let is_confirmed = completion.lane().is_some_and(Lane::is_confirmed);
        frontend.enqueue(work, Origin::Local, completion, is_confirmed);
    }
}

impl Backend for ReplicatedStore {
    /// The Raft thread runs the rounds.
    fn begin(&self, run: Run) -> bool {
        run.for_each(|work, completion| self.enqueue(work, completion));
        false
    }

    fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        // Only the leader may compute an expiry.
        let limits = self.shared.frontend.store.options.limits;
        let is_plain = |set: &&PlainSet<'_>| {
            set.lifetime_ms.is_none() && set.key.len() <= limits.key_bytes && set.value.len() <= limits.value_bytes
        };
        let sets = &sets[..sets.iter().take_while(is_plain).count()];
        // On a full disk, a set needs the credit of its connection.
        if sets.is_empty() || self.is_full() || self.awaits_eviction(&mut sets.iter().map(|set| set.key.into())) {
            return;
        }

        for (set, completion) in sets.iter().zip(completion_for(sets.len()).divide(sets.len())) {
            self.enqueue_set(set, completion);
        }
    }

    fn has_queue(&self) -> bool {
        true
    }

    fn run_queued(&self) -> bool {
        false
    }

    fn kick(&self) {
        self.shared.frontend.queue.wake();
    }

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        self.shared.frontend.confirm(confirmed);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.shared.frontend.show_confirmed(keys, show);
    }

    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        self.shared.frontend.read_confirmed(keys, read)
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.shared.frontend.store.get().value_bytes_at_most(key)
    }

    /// Blocks until this member has the newest entries.
    fn version(&self, key: &[u8]) -> Result<u64> {
        self.catch_up()?;
        self.read(|store| store.version(key)).and_then(|it| self.shared.frontend.store.fence().check(key).map(|()| it))
    }

    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        let (page, fence) = self.scan_with(|| match database {
            Some(database) => match self.read(|store| store.scan_kinds(Some(database), scan)) {
                Err(Error::WrongCursor) => self.scan_elsewhere(database, scan),
                page => page,
            },
            // No client waits for such a scan, so damage must not end the member. The scrub reports it.
            None => self.shared.frontend.store.get().scan_kinds(None, scan),
        })?;
        Ok(retain(page, |key| match database {
            Some(database) => is_served(&fence, &stored_key(database, key)),
            None => is_served(&fence, key),
        }))
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        self.catch_up()?;
        let fence = self.shared.frontend.store.fence();
        fence.check_open()?;

        let is_wanted = &|key: &[u8]| (listing.is_wanted)(key) && is_served(&fence, &stored_key(listing.database, key));
        self.read(|store| store.list_at_once(Listing { is_wanted, ..listing }))
    }

    fn count(&self, database: Option<u8>) -> Result<u64> {
        self.catch_up()?;
        self.shared.frontend.store.fence().check_open()?;
        self.read(|store| {
            let reserved = match database {
                Some(database) => keys::count_reserved(store, database),
                None => store.group_keys(),
            };
            Ok(store.count(database)?.saturating_sub(reserved))
        })
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        let store = self.shared.frontend.store.get();
        let mut databases = store.database_stats()?;
        databases.retain_mut(|stats| {
            stats.keys = stats.keys.saturating_sub(keys::count_reserved(&store, stats.database));
            // The group's keys are strings. A sample may have counted them with another type.
            let mut excess = stats.keys_by_kind.iter().sum::<u64>().saturating_sub(stats.keys);
            for keys in &mut stats.keys_by_kind {
                let removed = excess.min(*keys);
                (*keys, excess) = (*keys - removed, excess - removed);
            }
            stats.expiring_keys = stats.expiring_keys.min(stats.keys);
            stats.keys > 0
        });
        Some(databases)
    }

    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        self.read(|store| store.count_hashes_with_times(database))
    }

    fn feed(&self) -> Option<Arc<Feed>> {
        Some(Arc::clone(&self.shared.frontend.store.feed))
    }

    fn flushes(&self) -> Arc<Flushes> {
        self.shared.frontend.store.get().flushes()
    }

    fn sweep_flushes(&self) -> Result<bool> {
        let store = KvStore::clone(&self.shared.frontend.store.get());
        let writer = self.cleans_up().then_some(self as &dyn Backend);
        self.shared.frontend.store.local.check_read(store.sweep_flushes_through(writer))
    }

    fn fatal(&self) -> Option<Error> {
        let Frontend { store, log, .. } = &*self.shared.frontend;
        store.get().fatal().or_else(|| log.fatal()).or_else(|| store.local.failure().cloned())
    }

    fn is_full(&self) -> bool {
        let Frontend { store, log, .. } = &*self.shared.frontend;
        store.get().is_read_only() || log.check_growth().is_err()
    }

    fn awaits_eviction(&self, keys: &mut KeyIterator<'_>) -> bool {
        let store = &self.shared.frontend.store;
        store.options.cache.is_some() && store.get().awaits_eviction(keys)
    }

    fn is_eviction_blocked(&self) -> bool {
        self.shared.frontend.store.get().is_eviction_blocked()
    }

    /// Only the leader reports its trash, so that the members don't all sweep the same pages.
    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        if self.cleans_up() { self.read(|store| store.trash(max)) } else { Ok(Vec::new()) }
    }

    fn trash_records(&self) -> Result<u64> {
        self.read(KvStore::trash_records)
    }

    fn idle_collections(&self) -> Vec<Vec<u8>> {
        let idle = self.shared.frontend.store.get().idle_collections();
        // A former leader only frees its cache.
        if self.cleans_up() { idle } else { Vec::new() }
    }

    fn erase(&self, hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        let Shared { frontend, node, runtime, .. } = &*self.shared;
        self.catch_up()?;
        let store = KvStore::clone(&frontend.store.get());
        store.remove_remains(self, &|| self.catch_up())?;
        // The log is purged in whole files.
        let last_sequence = frontend.log.seal()?;
        hurry_archive()?;
        let reclaimed_bytes = store.rewrite_all()?;
        let has_archive = may_have_archive(node) && page::has_archiver_report(&frontend.log)?;
        let log_bytes = frontend.log.stats().disk_bytes;
        let purge = log_erasure::purge(Arc::clone(node), last_sequence.saturating_sub(1), has_archive);
        let (sender, purged) = mpsc::channel();
        runtime.spawn(async move { drop(sender.send(purge.await)) });
        purged.recv().map_err(|_| Error::Closed)??;
        // Raft records a purge before it deletes the files.
        frontend.log.purge_before(last_sequence + 1)?;
        Ok(reclaimed_bytes + log_bytes.saturating_sub(frontend.log.stats().disk_bytes))
    }

    /// The backup has every write that was acknowledged before the call.
    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.catch_up()?;
        self.read(|store| store.backup_into(target, also))
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        let Frontend { store, log, .. } = &*self.shared.frontend;
        Ok([store.get().missing_files()?, log.missing_files()?].concat())
    }

    fn set_files_missing(&self, are_missing: bool) {
        self.shared.frontend.store.local.lacks_files.store(are_missing, std::sync::atomic::Ordering::Relaxed);
    }

    fn prefetch(&self, keys: &[&[u8]]) {
        self.shared.frontend.store.get().prefetch(keys);
    }

    /// Only the leader runs requests on its own store.
    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        self.shared.frontend.leadership.leader_term()?;
        self.shared.frontend.store.get().disk_read_for(keys)
    }

    fn read_ahead(&self, program: &dyn kvs_engine::Program) {
        self.shared.frontend.store.get().read_ahead(program);
    }

    fn may_rehearse(&self) -> bool {
        self.shared.frontend.store.get().may_rehearse()
    }

    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        self.shared.frontend.leadership.leader_term()?;
        self.shared.frontend.store.get().rehearse(request)
    }
}

/// Whether a scan shows a stored key to clients.
fn is_served(fence: &Fence, key: &[u8]) -> bool {
    !key.starts_with(RESERVED_PREFIX) && fence.admits(key)
}

fn retain((Page { entries, next }, kinds): (Page, Vec<Kind>), keeps: impl Fn(&[u8]) -> bool) -> (Page, Vec<Kind>) {
    let (entries, kinds) = entries.into_iter().zip(kinds).filter(|(entry, _)| keeps(&entry.key)).unzip();
    (Page { entries, next }, kinds)
}
