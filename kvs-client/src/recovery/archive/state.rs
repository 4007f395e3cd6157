//! Defines `State`, which the threads of the archiver share: what the target has, and what fails. All writes go through
//! it, so that it stays current between two listings.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use kvs_objects::Location;
use kvs_objects::archive::keys::ObjectKeys;
use kvs_objects::archive::{Catalogue, Directory, End, Item, LogWriter, Timeline, TimelineId};
use kvs_protocol::archive::{Page, Progress};
use kvs_protocol::hand_over::{Probe, ProbeReport};
use tokio::sync::Semaphore;

use super::key_lists::{BaseLists, LogLists};
use super::progress;
use crate::error::{Error, cannot_read, cannot_write};
use crate::output::print_info;

/// A log without changes gets an object only after this many intervals: once a minute.
const IDLE_INTERVALS: u32 = 12;
/// The number of shards that have a page of up to 8 MiB in memory at the same time.
const MAX_PAGES: usize = 4;

pub(super) struct State {
    target: Location,
    /// How far back a restore must be possible.
    pub(super) keep: Duration,
    /// The time between two requests for the log of a shard.
    pub(super) interval: Duration,
    /// Limits the pages in memory.
    pub(super) pages: Semaphore,
    /// When the last complete listing began. Held during a listing, and taken before `known`.
    listed_at: Mutex<Option<Instant>>,
    /// No request to the target happens under this lock.
    known: Mutex<Known>,
    log_lists: LogLists,
    /// When SIGTERM arrived.
    signal_at: OnceLock<Instant>,
}

#[derive(Default)]
struct Known {
    catalogue: Catalogue,
    /// What was written since the last listing began.
    written: Vec<(TimelineId, Item)>,
    /// The timeline of each shard that has responded, if it has one.
    running: BTreeMap<u32, Option<TimelineId>>,
    /// The members of the group at each named address.
    addresses: BTreeMap<String, Vec<String>>,
    /// When a shard last had new changes.
    changed_at: Option<Instant>,
    /// The last error of each task that fails.
    problems: BTreeMap<String, String>,
}

impl State {
    pub(super) fn new(target: Location, keep: Duration, interval: Duration) -> Result<Self, Error> {
        let (listed_at, known, signal_at) = Default::default();
        let log_lists = LogLists::start(target.clone(), keep, interval)?;
        Ok(Self { target, keep, interval, pages: Semaphore::new(MAX_PAGES), listed_at, known, log_lists, signal_at })
    }

    pub(super) fn begin_shutdown(&self) {
        self.signal_at.get_or_init(Instant::now);
    }

    /// When SIGTERM arrived, if it has.
    pub(super) fn signal_at(&self) -> Option<Instant> {
        self.signal_at.get().copied()
    }

    /// The longest time between two objects of a shard.
    pub(super) fn idle_period(&self) -> Duration {
        IDLE_INTERVALS * self.interval
    }

    pub(super) fn directory(&self, id: TimelineId) -> Directory {
        Directory::new(&self.target, id)
    }

    /// Begins the key lists of the base with the entries up to `from`.
    pub(super) fn base_lists(&self, id: TimelineId, from: u64) -> BaseLists {
        BaseLists::new(self.target.clone(), id, from)
    }

    /// Lists the target, while the other threads go on writing. Threads that have waited together share one listing.
    pub(super) fn list(&self) -> Result<Catalogue, Error> {
        let asked_at = Instant::now();
        let mut listed_at = self.listed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if listed_at.is_none_or(|at| at < asked_at) {
            let began = Instant::now();
            self.known().written.clear();
            let mut catalogue =
                Catalogue::read(&self.target).map_err(|error| cannot_read(self.target.shown(), &error))?;
            let mut known = self.known();
            for damage in catalogue.damage.iter().filter(|damage| !known.catalogue.damage.contains(damage)) {
                print_info(&format!("cannot use {damage}"));
            }
            known.written.drain(..).for_each(|(id, item)| catalogue.add(id, item));
            (known.catalogue, *listed_at) = (catalogue, Some(began));
        }
        Ok(self.known().catalogue.clone())
    }

    /// Reads something of a timeline.
    pub(super) fn read<T>(&self, id: TimelineId, read: impl FnOnce(&Directory) -> io::Result<T>) -> Result<T, Error> {
        let directory = self.directory(id);
        read(&directory).map_err(|error| cannot_read(directory.location.shown(), &error))
    }

    /// Writes an item other than an object of the log.
    pub(super) fn put(&self, id: TimelineId, item: Item) -> Result<(), Error> {
        self.write(id, |directory| directory.put(&item).map(|()| vec![item]))
    }

    /// Passes a probe on to its standby, and looks for the response.
    pub(super) fn send_probe(&self, id: TimelineId, probe: Probe) -> Result<ProbeReport, Error> {
        let directory = self.directory(id);
        directory.send_probe(probe).map_err(|error| cannot_write(directory.location.shown(), &error))
    }

    /// Ends a timeline, unless it has ended.
    pub(super) fn finish(&self, id: TimelineId, end: End) -> Result<(), Error> {
        self.write(id, |directory| Ok(vec![Item::End(directory.finish(end)?)]))
    }

    /// Writes a page of the log, as [`Directory::append`] does, and adds its keys to the next list.
    pub(super) fn append(
        &self,
        to: &mut Timeline,
        after: (u64, u64),
        page: &Page,
        (object, keys): (LogWriter, ObjectKeys),
    ) -> Result<(), Error> {
        self.write(to.id, |directory| {
            let items = directory.append(to, after, page, object)?;
            if let Some(Item::Object(name, bytes)) = items.last() {
                self.log_lists.add(directory.id, *name, *bytes, keys);
            }
            Ok(items)
        })
    }

    /// Tells the archivers of all timelines before this one that they have lost the path.
    pub(super) fn end_predecessors(&self, id: TimelineId) -> Result<(), Error> {
        let Some(own) = self.writable(id) else { return Ok(()) };
        let catalogue = self.known().catalogue.named(own.store());
        for pair in catalogue.history(id.shard).0.windows(2).filter(|pair| pair[0].end.is_none()) {
            let (index, successor) =
                (pair[0].runs.last().map_or(0, |run| run.last), pair[1].begin.as_ref().map(|_| pair[1].id));
            self.finish(pair[0].id, End { index, successor, ..End::default() })?;
        }
        Ok(())
    }

    /// Asks the target whether a timeline has ended. After that, it is not [writable](Self::writable).
    pub(super) fn has_ended(&self, id: TimelineId) -> Result<bool, Error> {
        Ok(self.directory(id).end().open().is_ok() && self.list().map(|_| true)?)
    }

    /// A timeline, if it is the last one of its store's shard, and has not ended.
    pub(super) fn writable(&self, id: TimelineId) -> Option<Timeline> {
        let known = self.known();
        let own = known.catalogue.named(known.catalogue.timelines.get(&id)?.store());
        own.history(id.shard).last().filter(|last| last.id == id && last.end.is_none()).cloned()
    }

    /// Takes note of the timeline that a shard writes.
    pub(super) fn set_running(&self, shard: u32, id: Option<TimelineId>) {
        self.known().running.insert(shard, id);
    }

    pub(super) fn remove_shard(&self, shard: u32) {
        self.known().running.remove(&shard);
    }

    /// The timelines that this archiver writes.
    pub(super) fn running(&self) -> Vec<Timeline> {
        let ids: Vec<_> = self.known().running.values().flatten().copied().collect();
        ids.into_iter().filter_map(|id| self.writable(id)).collect()
    }

    /// A named address, and the members of its group. If that address has not responded yet, the newest base that
    /// names it has them. After a forced hand-over, that base is not in the last timeline.
    pub(super) fn addresses(&self, name: &str) -> Vec<String> {
        let known = self.known();
        let timelines = known.catalogue.histories().flat_map(|history| history.0.into_iter().rev());
        let mut recorded = timelines.filter_map(|timeline| Some(&timeline.last_base()?.addresses));
        let found = known.addresses.get(name).or_else(|| recorded.find(|all| all.iter().any(|one| one == name)));
        found.cloned().unwrap_or_default()
    }

    /// Takes note of the members in a page. The former ones stay while any member is missing from it.
    pub(super) fn add_addresses(&self, name: &str, page: &Page) {
        let mut addresses = if page.addresses.len() < page.members { self.addresses(name) } else { Vec::new() };
        addresses.extend(page.addresses.iter().cloned().chain([name.to_owned()]));
        addresses.sort_unstable();
        addresses.dedup();
        self.known().addresses.insert(name.to_owned(), addresses);
    }

    /// Whether any shard has had changes after `since`. A restore needs all shards, so idle ones must keep up.
    pub(super) fn has_changed(&self, has_own_changes: bool, since: Instant) -> bool {
        let mut known = self.known();
        known.changed_at = has_own_changes.then(Instant::now).or(known.changed_at);
        known.changed_at.is_some_and(|at| at > since)
    }

    /// Records the problem of a task, or its success, and prints a change.
    pub(super) fn report(&self, task: &str, problem: Option<impl Display>) {
        let text = problem.map(|problem| problem.to_string());
        let before = match &text {
            Some(text) => self.known().problems.insert(task.to_owned(), text.clone()),
            None => self.known().problems.remove(task),
        };
        if before != text {
            print_info(&format!("{task}: {}", text.as_deref().unwrap_or("works again")));
        }
    }

    /// The report for a shard whose last archived entry is `index`; `None` while there is nothing to say.
    pub(super) fn progress(&self, index: u64) -> Option<Progress> {
        let known = self.known();
        let running = known.running.values().map(|id| known.catalogue.timelines.get(id.as_ref()?));
        let progress = progress::of(&known.catalogue, running.collect(), known.problems.values().next())?;
        Some(Progress { index, host: std::env::var("HOSTNAME").ok(), ..progress })
    }

    fn write(&self, id: TimelineId, write: impl FnOnce(&Directory) -> io::Result<Vec<Item>>) -> Result<(), Error> {
        let directory = self.directory(id);
        let items = write(&directory).map_err(|error| cannot_write(directory.location.shown(), &error))?;
        let mut known = self.known();
        for item in items {
            known.catalogue.add(id, item.clone());
            known.written.push((id, item));
        }
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a task that may block on a thread of its own. It has its own runtime too, because it outlives the main one.
pub(super) fn in_thread(task: impl AsyncFnOnce() + Send + 'static) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Runtime)?;
    let thread = thread::Builder::new().name("archive".to_owned()).spawn(move || runtime.block_on(task()));
    thread.map(drop).map_err(Error::Runtime)
}
