//! Defines `State`, which the threads of the archiver share: what the target has, and what fails.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Directory, Item, Timeline, TimelineId, time};
use kvs_protocol::archive::Progress;

use crate::error::{Error, cannot_read};
use crate::output::print_info;

/// The maximum length of a problem that the servers report, in characters.
const MAX_PROBLEM_CHARS: usize = 500;

pub(super) struct State {
    target: Location,
    /// How far back a restore must be possible.
    pub(super) keep: Duration,
    /// The time between two requests for the log of a shard.
    pub(super) interval: Duration,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// `None` until the target was listed.
    catalogue: Option<Catalogue>,
    /// What was written since the last listing began.
    written: Vec<(TimelineId, Item)>,
    /// The group of each shard that has responded.
    groups: BTreeMap<u32, u64>,
    /// When a shard last had new changes.
    changed_at: Option<Instant>,
    /// The last error of each task that fails.
    problems: BTreeMap<String, String>,
}

impl State {
    pub(super) fn new(target: Location, keep: Duration, interval: Duration) -> Self {
        Self { target, keep, interval, known: Mutex::default() }
    }

    pub(super) fn directory(&self, id: TimelineId) -> Directory {
        Directory::new(&self.target, id)
    }

    /// Lists the target, while the other threads go on writing. Returns the timelines, and those that are running.
    pub(super) fn list(&self) -> Result<(Catalogue, Vec<TimelineId>), Error> {
        self.known().written.clear();
        let mut catalogue = Catalogue::read(&self.target).map_err(|error| cannot_read(self.target.shown(), &error))?;
        let mut known = self.known();
        known.written.drain(..).for_each(|(id, item)| catalogue.0.entry(id).or_default().add(item));
        known.catalogue = Some(catalogue.clone());
        Ok((catalogue, known.running().collect()))
    }

    /// Takes note of the group that a shard has now.
    pub(super) fn set_running(&self, id: TimelineId) {
        self.known().groups.insert(id.shard, id.group);
    }

    /// What the target has of a group; `None` until the target was listed.
    pub(super) fn timeline(&self, id: TimelineId) -> Option<Timeline> {
        Some(self.known().catalogue.as_ref()?.0.get(&id).cloned().unwrap_or_default())
    }

    /// Takes note of something that the target has confirmed.
    pub(super) fn add(&self, id: TimelineId, item: Item) {
        let mut known = self.known();
        known.catalogue.iter_mut().for_each(|catalogue| catalogue.0.entry(id).or_default().add(item.clone()));
        known.written.push((id, item));
    }

    /// Whether any shard has had changes after `since`. A restore needs all shards, so idle ones must keep up.
    pub(super) fn has_changed(&self, has_own_changes: bool, since: Instant) -> bool {
        let mut known = self.known();
        known.changed_at = has_own_changes.then(Instant::now).or(known.changed_at);
        known.changed_at.is_some_and(|at| at > since)
    }

    /// Records the error of a task, and prints it unless it is the same as before.
    pub(super) fn fail(&self, task: &str, error: &Error) {
        let text = error.to_string();
        if self.known().problems.insert(task.to_owned(), text.clone()).as_ref() != Some(&text) {
            print_info(&format!("{task}: {text}"));
        }
    }

    pub(super) fn succeed(&self, task: &str) {
        if self.known().problems.remove(task).is_some() {
            print_info(&format!("{task}: works again"));
        }
    }

    /// The report for a shard whose last archived entry is `index`.
    pub(super) fn progress(&self, index: u64) -> Progress {
        let known = self.known();
        let problem = known.problems.values().next().map(|text| text.chars().take(MAX_PROBLEM_CHARS).collect());
        let mut catalogue = known.catalogue.clone().unwrap_or_default();
        let running: Vec<Timeline> = known.running().filter_map(|id| catalogue.0.get(&id).cloned()).collect();
        drop(known);
        let store = running.iter().find_map(Timeline::store);
        catalogue.0.retain(|_, timeline| timeline.store() == store);
        let (ranges, gaps) = (catalogue.ranges(), Vec::from_iter(running.iter().flat_map(Timeline::gaps)));
        Progress {
            index,
            range_ms: ranges.first().zip(ranges.last()).map(|(first, last)| (first.0, last.1)),
            gaps: u32::try_from(gaps.len()).unwrap_or(u32::MAX),
            last_gap_ms: gaps.iter().map(|(start, end)| (*start, end.unwrap_or_else(time::now))).max(),
            problem,
            ..Progress::default()
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn running(&self) -> impl Iterator<Item = TimelineId> {
        self.groups.iter().map(|(&shard, &group)| TimelineId { shard, group })
    }
}

/// Runs a task that may block on a thread of its own. The main thread serves its sockets and timers.
pub(super) fn in_thread<T: Send + 'static>(
    task: impl AsyncFnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, Error> {
    let runtime = tokio::runtime::Handle::current();
    thread::Builder::new().name("archive".to_owned()).spawn(move || runtime.block_on(task())).map_err(Error::Runtime)
}
