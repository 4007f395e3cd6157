//! Defines `Claim`, which finds the timeline for the log of a shard: it continues the last one, begins a new one, or
//! waits while another store writes the path.
//!
//! Invariants:
//! * A timeline is continued only by a log that has its last entry, or that has purged it.
//! * A new timeline begins only if the last one has ended, was replaced by this store, or has been silent.
//! * After a hand-over, only a restored store gets the path. Any other one would take it from the standby.
//! * A hand-over also holds for a group that has replaced the timeline's group without cancelling it, and for one
//!   that waits to follow the timeline, after a restore from it or an empty start.

use std::time::{Duration, Instant};

use kvs_objects::archive::{
    Begin, Directory, FOUNDING_INDEX, History, Item, Outcome, Start, Timeline, TimelineId, Until, checksum_of_entry,
    time,
};
use kvs_protocol::archive::{Founding, LogRequest, MAX_LAG_MS, Page};
use kvs_protocol::hand_over::{HandOver, Successor};

use super::members::Members;
use super::page::{self, Position};
use super::state::State;
use crate::error::Error;
use crate::output::print_info;

/// Another archiver may take over after this many idle periods without an upload.
const SILENT_PERIODS: u32 = 3;

pub(super) struct Claim {
    shard: u32,
    /// The timeline that this archiver wrote until it found another log at its store's address.
    pub(super) left: Option<TimelineId>,
    watch: Option<Watch>,
    /// A restored or empty group, and the timeline and its last entry after which that group waits to continue.
    heir: Option<(u64, TimelineId, u64)>,
    /// The group at the store's address and its end, if it was handed over.
    pub(super) handed_over: Option<(u64, HandOver)>,
    /// The standby of another store, for which the path stays free.
    reserved_for: Option<Successor>,
}

/// The timeline of another store, while this archiver waits for its silence.
struct Watch {
    id: TimelineId,
    /// The group that waits.
    group: u64,
    last: Option<u64>,
    silence: Duration,
    free_at: Instant,
    /// If the waiting store has started empty, and the timeline has had no upload since: the last time of its data.
    former_data_ms: Option<u64>,
    /// Whether the waiting store was restored from this archive.
    is_restored: bool,
}

impl Claim {
    pub(super) const fn new(shard: u32) -> Self {
        Self { shard, left: None, watch: None, heir: None, handed_over: None, reserved_for: None }
    }

    /// Why this archiver waits.
    pub(super) fn obstacle(&self) -> Option<String> {
        if let Some((_, HandOver { to, .. })) = self.handed_over {
            return Some(format!("the store was handed over to {to}"));
        }
        if let Some(to) = self.reserved_for {
            return Some(format!(
                "the path belongs to another store, which was handed over to {to}, so nothing is archived; give this \
                 store a path of its own, or restore it from this archive"
            ));
        }
        let Watch { id, silence, former_data_ms, is_restored, .. } = self.watch.as_ref()?;
        let seconds = silence.as_secs_f64().ceil();
        Some(match former_data_ms.map(Until::LatestBy) {
            Some(point) => format!(
                "the store has started empty over an archive that has data; to get that data back, stop the clients and \
                 restore in place with --until {point}, which drops the writes since the start. Otherwise the archive \
                 continues with the new data after {seconds:.0} s without an upload to {id}. If a running store writes \
                 this path, give the new store a path of its own"
            ),
            None if *is_restored => format!(
                "the store was restored from this archive, and continues it after {seconds:.0} s without an upload to {id}, \
                 as after the loss of the former store. If that store still runs, the path belongs to another store, so \
                 give this one a path of its own"
            ),
            None => format!(
                "the path belongs to another store, which writes {id}, so nothing is archived; if that store is lost or \
                 stopped, this one takes over after {seconds:.0} s; otherwise give this store a path of its own"
            ),
        })
    }

    /// The last time of the archive's data, while a store that has started empty waits for the path.
    pub(super) fn former_data_ms(&self) -> Option<u64> {
        self.watch.as_ref()?.former_data_ms
    }

    /// Where to archive the log that `head` describes; `None` while the path belongs to another store.
    pub(super) async fn find(
        &mut self,
        state: &State,
        members: &mut Members,
        head: &Page,
    ) -> Result<Option<Position>, Error> {
        self.handed_over.take_if(|(group, _)| *group != head.head.group);
        if self.handed_over.is_some() {
            return Ok(None);
        }
        // After a failure, the wait begins again: an outage of the bucket silences the other archiver too.
        let mut watch = self.watch.take().filter(|watch| watch.group == head.head.group);
        if watch.as_mut().map_or(Ok(false), |watch| watch.goes_on(state))? {
            self.watch = watch;
            return Ok(None);
        }
        let parent = head.founding.and_then(|founding| founding.parent).map(|(group, index, _)| (group, index));
        let catalogue = state.list()?.continued_by(page::store(head, self.shard), parent);
        let history = catalogue.history(self.shard);
        let own = history.of_group(head.head.group);
        if let Some((id, end)) = history.of_log(head).and_then(|it| Some((it.id, it.hand_over()?)))
            && (own.is_some() || state.read(id, Directory::read_outcome)? != Some(Outcome::Cancelled))
        {
            self.handed_over = Some((head.head.group, end));
            return Ok(None);
        }
        // A store that ran before the end was written is not the standby. If the timeline went on, it is only a copy.
        let end = self
            .heir
            .filter(|(group, ..)| *group == head.head.group)
            .and_then(|(_, id, last)| catalogue.timelines.get(&id)?.hand_over().filter(|end| end.index <= last));
        if let Some(HandOver { to, .. }) = end.or(head.seal).filter(|_| own.is_none()) {
            // The archive has no entry of this log.
            self.handed_over = Some((head.head.group, HandOver { to, index: 0 }));
            return Ok(None);
        }
        let replaced = head.founding.and_then(|founding| history.of_group(founding.replaced?)).map(|it| it.id);
        if !members.is_at_home() && own.is_none() && replaced.is_none() {
            return Err(Error::NotReady {
                place: members.session.place(),
                causes: "it is of another group".to_owned(),
            });
        }
        let resumed = match own {
            Some(own) => resume(state, members, own, head).await?,
            None => None,
        };
        let begin = self.describe(state, &history, head, resumed.as_ref(), members.session.store_id().await?);
        self.reserved_for = history.last().and_then(|last| last.end?.to).filter(|_| begin.start != Start::Restored);
        if self.reserved_for.is_some() {
            return Ok(None);
        }
        if let Some(last) = history.last().filter(|last| last.end.is_none()) {
            let resumed = resumed.filter(|position| position.id == last.id);
            // A copy of the disk can continue or replace the same log, until the original uploads its next entry.
            let is_known =
                last.last_base().is_none_or(|it| it.addresses.is_empty() || it.addresses.contains(&members.name()));
            let is_own =
                self.left == Some(last.id) || is_known && (resumed.is_some() || begin.replaced == Some(last.id));
            let is_rival =
                resumed.is_none() && matches!(begin.start, Start::Beside | Start::Returned | Start::OlderDisk);
            let former_data_ms = catalogue.end().filter(|_| begin.start == Start::Empty);
            let is_restored = begin.start == Start::Restored && begin.parent.is_some();
            let new_watch = || Watch { former_data_ms, is_restored, ..Watch::new(state, last, head, is_rival) };
            let watch = watch.filter(|it| it.id == last.id).unwrap_or_else(new_watch);
            if !is_own && Instant::now() < watch.free_at {
                let is_heir = is_restored || begin.start == Start::Empty;
                self.heir = watch.last.filter(|_| is_heir).map(|index| (head.head.group, last.id, index));
                self.watch = Some(watch);
                return Ok(None);
            }
            if resumed.is_some() {
                return Ok(resumed);
            }
        }
        let id = TimelineId { shard: self.shard, group: head.head.group, branch: own.map_or(0, |_| time::now()) };
        self.begin(state, id, begin, head).map(Some)
    }

    /// The object `BEGIN` for a log. `resumed` is the end of an earlier timeline that this log continues.
    fn describe(
        &self,
        state: &State,
        history: &History<'_>,
        head: &Page,
        resumed: Option<&Position>,
        store_id: Option<String>,
    ) -> Begin {
        let Founding { at, is_restored, has_keys, parent, replaced } = head.founding.unwrap_or_default();
        let replaced = replaced.and_then(|group| Some(history.of_group(group)?.id));
        let now = head.head_at.saturating_sub(head.lead_ms);
        // A time in the future is that of a wrong clock.
        let has_run_beside = |last: &Timeline| (at + 1..now + MAX_LAG_MS).contains(&last.last_time());
        // The clocks of two clusters may differ by more than a hand-over takes.
        let is_heir = |last: &Timeline| {
            parent
                .zip(last.hand_over())
                .is_some_and(|((group, index, _), end)| (group, index) == (last.id.group, end.index))
        };
        // At the address of the last timeline's store, this is the same store with another disk.
        let is_same = self.left == history.last().map(|last| last.id);
        let unless_same = |start| if is_same { Start::OlderDisk } else { start };
        let (start, parent) = match (resumed, history.last()) {
            (Some(resumed), _) => (unless_same(Start::Returned), Some((resumed.id, resumed.index))),
            _ if history.of_group(head.head.group).is_some() => (Start::OlderDisk, None),
            _ if head.founding.is_none() => (Start::Unknown, None),
            (_, Some(last)) if has_run_beside(last) && !is_heir(last) => (unless_same(Start::Beside), None),
            _ if is_restored => (
                Start::Restored,
                parent.and_then(|(group, index, at)| Some((history.with_entry(group, index, at)?.id, index))),
            ),
            _ => (if has_keys { Start::Unknown } else { Start::Empty }, None),
        };
        Begin {
            generation: history.next_generation(),
            at: now,
            start,
            parent,
            replaced: replaced.filter(|_| start == Start::Restored),
            store: page::store(head, self.shard).map(str::to_owned),
            store_id,
            keys: head.keys,
            silence_ms: u64::try_from((SILENT_PERIODS * state.idle_period()).as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// Writes `BEGIN`. The listing after it finds a timeline that another archiver has begun at the same time.
    fn begin(&self, state: &State, id: TimelineId, begin: Begin, head: &Page) -> Result<Position, Error> {
        let (start, has_parent) = (begin.start, begin.parent.is_some());
        state.put(id, Item::Begin(begin))?;
        print_info(&format!("shard {}: began {id}: {}", self.shard, start.describe()));
        state.list()?;
        // The retention repeats this, and reports a failure.
        let _ = state.end_predecessors(id);
        // With all entries since a restore, the archive lacks no flush.
        let first = Position { id, index: FOUNDING_INDEX, at: 0, crc32c: None };
        Ok(if start == Start::Restored && has_parent { first } else { Position::of_head(id, head) })
    }
}

impl Watch {
    /// A store that `is_rival` has run beside the other one, and must see the whole silence itself.
    fn new(state: &State, timeline: &Timeline, head: &Page, is_rival: bool) -> Self {
        let recorded = timeline.begin.as_ref().map(|begin| Duration::from_millis(begin.silence_ms));
        let silence = recorded.unwrap_or_default().max(SILENT_PERIODS * state.idle_period());
        let passed_ms = if is_rival { 0 } else { time::now().saturating_sub(timeline.last_time()) };
        let free_at = Instant::now() + silence.saturating_sub(Duration::from_millis(passed_ms));
        Self {
            id: timeline.id,
            group: head.head.group,
            last: timeline.runs.last().map(|run| run.last),
            silence,
            free_at,
            former_data_ms: None,
            is_restored: false,
        }
    }

    /// Whether the timeline still exists, has not ended, and has not been silent for long enough.
    fn goes_on(&mut self, state: &State) -> Result<bool, Error> {
        let last = state.read(self.id, |directory| directory.last_object(u64::MAX))?.map(|object| object.last);
        if last > self.last {
            self.free_at = Instant::now() + self.silence;
            // The data is not that of a lost store.
            self.former_data_ms = None;
        }
        let is_open = !matches!(state.read(self.id, Directory::read_end), Ok(Some(_)));
        Ok(is_open && std::mem::replace(&mut self.last, last) <= last && Instant::now() < self.free_at)
    }
}

/// Where a timeline of the same group continues; `None` if the log is another one.
async fn resume(state: &State, members: &mut Members, own: &Timeline, head: &Page) -> Result<Option<Position>, Error> {
    let Some(run) = own.runs.last() else { return Ok(Some(Position::of_head(own.id, head))) };
    let crc32c = state.read(own.id, |directory| checksum_of_entry(directory, run.last))?;
    let last = Position { id: own.id, index: run.last, at: run.at, crc32c };
    let page =
        page::fetch(&mut members.session, LogRequest { after: Some(last.entry()), ..LogRequest::default() }, |_| ())
            .await?;
    // No replay gets past a damaged object. A hole after it leads to a new base.
    Ok(last.is_in(&page).then(|| if crc32c.is_some() { last } else { Position::of_head(own.id, &page) }))
}
