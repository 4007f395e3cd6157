//! Defines `Timeline`, the summary of what an archive has of one log. Its size depends on the number of marks, holes and
//! pauses, and not on the number of objects.

use std::ops::Range;

use kvs_protocol::archive::{Base, Event, Lead, MAX_LAG_MS, Mark};
use kvs_protocol::hand_over::HandOver;
use kvs_protocol::shards::Slots;

use super::layout::{ObjectName, TimelineId};
use super::records::{Begin, End};

/// What an archive has of one log.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// Its name.
    pub id: TimelineId,
    /// `None` if an archiver of 0.5.0 has begun it, or if the object is damaged.
    pub begin: Option<Begin>,
    /// Whether the object `BEGIN` exists, but can't be read.
    pub(super) is_begin_damaged: bool,
    /// `None` until another timeline takes over.
    pub end: Option<End>,
    /// The number of entries that were archived after a hand-over, and that no restore applies.
    pub dropped_entries: u64,
    /// The stretches of the log, oldest first. There is a hole between any two.
    pub runs: Vec<Run>,
    /// The marks, in the order of their entries.
    pub marks: Vec<Mark>,
    /// The changes of the clock's lead, in the order of their entries.
    pub(super) leads: Vec<Lead>,
    /// The objects with a flush whose mark can't be read.
    pub(super) damaged_flushes: Vec<ObjectName>,
    /// The times of the objects that span more than an idle period: the archiver was away, or the clock has jumped.
    pub(super) pauses: Vec<Range<u64>>,
    /// The size of the objects after the last base, in bytes.
    pub bytes_since_base: u64,
}

/// Entries without a hole. They are described like one object.
pub type Run = ObjectName;

/// Something that was written to a timeline.
#[derive(Debug, Clone)]
pub enum Item {
    /// The object `BEGIN`.
    Begin(Begin),
    /// An object of the log, and its size.
    Object(ObjectName, u64),
    /// A mark.
    Mark(Mark),
    /// The mark of a change of the clock.
    Lead(Lead),
    /// The object `END`.
    End(End),
}

impl Timeline {
    /// A timeline without objects.
    #[must_use]
    pub fn new(id: TimelineId) -> Self {
        Self { id, ..Self::default() }
    }

    /// Takes note of an item. Objects must be added in the order of their entries, and may be added twice.
    pub fn add(&mut self, item: Item) {
        match item {
            Item::Begin(begin) => self.begin = Some(begin),
            Item::End(end) => self.end = Some(end),
            Item::Object(name, bytes) => {
                self.bytes_since_base += bytes;
                match self.runs.last_mut() {
                    Some(run) if name.last < run.last => {}
                    Some(run) if name.first <= run.last + 1 => {
                        self.pauses.extend((name.at > run.at + MAX_LAG_MS).then_some(run.at..name.at));
                        (run.last, run.at) = (name.last, name.at.max(run.at));
                    }
                    _ => self.runs.push(name),
                }
            }
            Item::Lead(lead) if !lead.differs_from(self.lead_at(lead.index)) => {}
            Item::Lead(lead) => self.leads.insert(self.leads.partition_point(|known| known.index <= lead.index), lead),
            Item::Mark(mark) if self.marks.contains(&mark) => {}
            Item::Mark(mark) => {
                if let Event::Base(base) = &mark.event {
                    self.bytes_since_base = 0;
                    self.add(Item::Lead(Lead { index: mark.index, at: mark.at, lead_ms: base.lead_ms }));
                }
                self.marks.insert(self.marks.partition_point(|known| known.index <= mark.index), mark);
            }
        }
        self.cut_at_hand_over();
    }

    /// Where the store was handed over, if it was.
    #[must_use]
    pub fn hand_over(&self) -> Option<HandOver> {
        self.end?.hand_over()
    }

    /// Leaves out what the archiver has uploaded during a forced hand-over.
    fn cut_at_hand_over(&mut self) {
        let Some(End { index, at, to: Some(_), .. }) = self.end else { return };
        let last = self.runs.last().map_or(0, |run| run.last);
        self.dropped_entries = self.dropped_entries.max(last.saturating_sub(index));
        self.runs.retain(|run| run.first <= index);
        self.marks.retain(|mark| mark.index <= index);
        if let Some(run) = self.runs.last_mut().filter(|run| run.last >= index) {
            // No entry follows, so the run covers the time of its last entry too.
            (run.last, run.at) = (index, at.saturating_add(1));
        }
    }

    /// The bases, oldest first.
    pub fn bases(&self) -> impl DoubleEndedIterator<Item = (&Mark, &Base)> {
        self.marks.iter().filter_map(|mark| if let Event::Base(base) = &mark.event { Some((mark, base)) } else { None })
    }

    /// The bases from which a run can be replayed, oldest first.
    pub fn bases_in(&self, run: Run) -> impl DoubleEndedIterator<Item = (&Mark, &Base)> {
        self.bases().filter(move |(mark, base)| run.first <= base.from + 1 && mark.index <= run.last)
    }

    /// The newest base.
    #[must_use]
    pub fn last_base(&self) -> Option<&Base> {
        self.bases().next_back().map(|(_, base)| base)
    }

    /// The `namespace/name` of the store; `None` for a store without a name.
    #[must_use]
    pub fn store(&self) -> Option<&str> {
        self.last_base().map(|base| &base.store).or(self.begin.as_ref().map(|begin| &begin.store))?.as_deref()
    }

    /// The slots of the shard at an entry, if a mark has them.
    #[must_use]
    pub fn slots_at(&self, index: u64) -> Option<&Slots> {
        self.marks.iter().rev().filter(|mark| mark.index <= index).find_map(|mark| match &mark.event {
            Event::Slots(slots) | Event::Base(Base { slots, .. }) => Some(slots),
            Event::Flush(_) => None,
        })
    }

    pub(super) fn lead_at(&self, index: u64) -> u64 {
        self.leads.iter().rfind(|lead| lead.index <= index).map_or(0, |lead| lead.lead_ms)
    }

    /// The time of the wall clock for the entry `index`, whose own time is `at`.
    #[must_use]
    pub fn wall_time(&self, index: u64, at: u64) -> u64 {
        at.saturating_sub(self.lead_at(index))
    }

    /// The time of the wall clock at the end of an object or a run.
    pub(super) fn end_of(&self, run: &Run) -> u64 {
        self.wall_time(run.last, run.at)
    }

    /// The time of the wall clock at the start.
    pub(super) fn first_time(&self) -> u64 {
        let of_mark = || self.marks.first().map_or(self.last_time(), |mark| self.wall_time(mark.index, mark.at));
        self.begin.as_ref().map_or_else(of_mark, |begin| begin.at)
    }

    /// The time of the wall clock at the last entry.
    #[must_use]
    pub fn last_time(&self) -> u64 {
        self.runs.last().map(|run| self.end_of(run)).or(self.begin.as_ref().map(|begin| begin.at)).unwrap_or(0)
    }

    /// The times before and after each hole of the log. A gap lasts until the next base; `None` if there is none yet.
    pub fn gaps(&self) -> impl Iterator<Item = (u64, Option<u64>)> {
        let start = |run: Run| self.bases_in(run).next().map(|(mark, _)| self.wall_time(mark.index, mark.at));
        self.runs.windows(2).map(move |pair| (self.end_of(&pair[0]), start(pair[1])))
    }
}
