//! Defines `History`: the timelines of one shard in their order, and which of them continues which.
//!
//! Invariant: every reader of the same objects finds the same order. So of two timelines that begin together, both
//! archivers take the same one for the last.

use kvs_protocol::archive::Page;

use super::layout::TimelineId;
use super::records::Start;
use super::timeline::Timeline;

/// The last of the entries that found a group. They change no key, and a group of several members purges them.
pub const FOUNDING_INDEX: u64 = 1;

/// The timelines of one shard, oldest first.
pub struct History<'a>(pub Vec<&'a Timeline>);

/// A start after which the archive has two stores' data, of which no user has chosen one.
pub(super) struct Break<'a> {
    /// The timeline with that start.
    pub(super) timeline: &'a Timeline,
    pub(super) start: Start,
    /// The earlier timelines that it does not continue, newest first.
    pub(super) former: Vec<&'a Timeline>,
}

impl<'a> History<'a> {
    pub(super) fn new(mut timelines: Vec<&'a Timeline>) -> Self {
        let begins: Vec<_> = timelines.iter().filter_map(|timeline| timeline.begin.as_ref()).collect();
        timelines.sort_by_key(|timeline| match &timeline.begin {
            Some(begin) => (begin.generation, begin.at),
            None => {
                let earlier = begins.iter().filter(|begin| begin.at < timeline.first_time());
                (earlier.map(|begin| begin.generation).max().unwrap_or(0), timeline.last_time())
            }
        });
        Self(timelines)
    }

    /// The only timeline that may be written.
    #[must_use]
    pub fn last(&self) -> Option<&'a Timeline> {
        self.0.last().copied()
    }

    /// The last timeline of a group.
    #[must_use]
    pub fn of_group(&self, group: u64) -> Option<&'a Timeline> {
        self.0.iter().copied().rfind(|timeline| timeline.id.group == group)
    }

    /// The last timeline of a log or, if it has none yet, of the group that a restore or `recover` has replaced by it.
    #[must_use]
    pub fn of_log(&self, head: &Page) -> Option<&'a Timeline> {
        self.of_group(head.head.group).or_else(|| self.of_group(head.founding?.replaced?))
    }

    /// The timeline of an entry. A group has several if its disk was put back, and their indexes then repeat.
    #[must_use]
    pub fn with_entry(&self, group: u64, index: u64, at: u64) -> Option<&'a Timeline> {
        let of_group = || self.0.iter().copied().filter(|timeline| timeline.id.group == group);
        of_group()
            .rfind(|timeline| timeline.first_time() <= timeline.wall_time(index, at))
            .or_else(|| of_group().next())
    }

    /// The generation of the next timeline.
    #[must_use]
    pub fn next_generation(&self) -> u64 {
        self.0.iter().filter_map(|timeline| Some(timeline.begin.as_ref()?.generation)).max().unwrap_or(0) + 1
    }

    /// A timeline, and those whose data it has continued or replaced, oldest first.
    #[must_use]
    pub fn lineage(&self, id: TimelineId) -> Vec<&'a Timeline> {
        let mut ids = vec![id];
        for timeline in self.0.iter().rev() {
            if ids.contains(&timeline.id) {
                ids.extend(self.parent(timeline).map(|parent| parent.id));
                ids.extend(timeline.begin.as_ref().and_then(|begin| begin.replaced));
            }
        }
        self.0.iter().copied().filter(|timeline| ids.contains(&timeline.id)).collect()
    }

    /// The last break on the way from a timeline through its parents.
    pub(super) fn last_break(&self, from: &'a Timeline) -> Option<Break<'a>> {
        std::iter::successors(Some(from), |timeline| self.parent(timeline)).find_map(|timeline| {
            let start = self.start(timeline).filter(|start| *start != Start::Restored)?;
            let lineage = self.lineage(timeline.id);
            let has_data = |other: &&Timeline| other.slots_at(u64::MAX).is_some_and(|slots| !slots.is_empty());
            let others = self.before(timeline).filter(|other| lineage.iter().all(|own| own.id != other.id));
            let former: Vec<_> = others.filter(has_data).collect();
            (!former.is_empty()).then_some(Break { timeline, start, former })
        })
    }

    /// The times after which a flush may have no mark, or after which the store no longer continues the flushed data.
    pub(super) fn blind_times(&self) -> impl Iterator<Item = u64> {
        let within = self.0.iter().flat_map(|timeline| {
            let holes = timeline.runs.iter().rev().skip(1);
            holes.chain(&timeline.damaged_flushes).map(|run| timeline.end_of(run))
        });
        let is_seamless = |before: &Timeline, next: &Timeline| {
            let is_whole = next.runs.first().is_some_and(|run| run.first <= FOUNDING_INDEX + 1);
            self.start(next).is_none() || is_whole && self.parent(next).is_some_and(|parent| parent.id == before.id)
        };
        within
            .chain(self.0.windows(2).filter(move |pair| !is_seamless(pair[0], pair[1])).map(|pair| pair[0].last_time()))
    }

    /// Whether a timeline continues the one before it after a planned hand-over, and no entry is missing between them.
    pub(super) fn follows_seal(&self, timeline: &Timeline) -> bool {
        let Some(before) = self.before(timeline).next() else { return false };
        let Some(end) = before.end.filter(|end| end.is_sealed) else { return false };
        let has_last_entry = before.runs.last().is_some_and(|run| run.last == end.index);
        let has_first_entry = timeline.runs.first().is_some_and(|run| run.first <= FOUNDING_INDEX + 1);
        let parent = timeline.begin.as_ref().and_then(|begin| begin.parent);
        has_last_entry && has_first_entry && parent == Some((before.id, end.index))
    }

    /// How a timeline began; `None` if an archiver of 0.5.0 has begun it.
    pub(super) fn start(&self, timeline: &Timeline) -> Option<Start> {
        let is_named = self.0.iter().any(|other| other.end.is_some_and(|end| end.successor == Some(timeline.id)));
        let lost = (timeline.is_begin_damaged || is_named).then_some(Start::Unknown);
        timeline.begin.as_ref().map(|begin| begin.start).or(lost)
    }

    fn parent(&self, timeline: &Timeline) -> Option<&'a Timeline> {
        let store_id = |timeline: &Timeline| timeline.last_base().map(|base| base.store_id.clone());
        let parent = timeline.begin.as_ref().and_then(|begin| begin.parent);
        self.before(timeline).find(|other| match self.start(timeline) {
            Some(_) => parent.is_some_and(|(id, _)| id == other.id),
            None => store_id(other) == store_id(timeline),
        })
    }

    /// The timelines before one, newest first.
    fn before(&self, timeline: &Timeline) -> impl Iterator<Item = &'a Timeline> {
        self.0.iter().copied().rev().skip_while(|other| other.id != timeline.id).skip(1)
    }
}
