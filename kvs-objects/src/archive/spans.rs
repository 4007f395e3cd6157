//! Finds the times of the wall clock to which an archive can restore a store. These functions have no effects.
//!
//! Invariants:
//! * A time can be restored if the shards that have a base and a log for it own each slot exactly once. So a time
//!   during a handover of slots is refused.
//! * A run covers only the times before its end. All entries of these times are in the archive.

use std::ops::Range;

use kvs_protocol::archive::Event;
use kvs_protocol::shards::Slots;

use super::catalogue::Catalogue;
use super::history::History;
use super::timeline::{Run, Timeline};
use crate::shards::{self, own_each_slot_once};

/// A clock that is set back by at least this time, and into a pause, has jumped in that pause. In milliseconds.
const MIN_JUMP_MS: u64 = 60_000;

/// A time in which one shard can be restored, and has the same slots and the same lead of its clock.
#[derive(Clone)]
pub(super) struct Span<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) run: Run,
    pub(super) times: Range<u64>,
    pub(super) lead_ms: u64,
    slots: &'a Slots,
    /// Whether no hole, no other timeline and no repeated time lies between this span and the shard's last entry.
    is_present: bool,
}

/// The spans of all shards, in the order of the shards, and then of their entries.
pub(super) struct Spans<'a>(pub(super) Vec<Span<'a>>);

impl Catalogue {
    /// The first and the last time of each stretch to which the store can be restored, oldest first.
    #[must_use]
    pub fn ranges(&self) -> Vec<(u64, u64)> {
        self.spans().ranges()
    }

    /// The last time of the present data that can be restored; `None` if that data has no base.
    #[must_use]
    pub fn end(&self) -> Option<u64> {
        Some(self.present_spans().ranges().last()?.1)
    }

    /// Like [`end`](Self::end), but `None` if a shard has newer writes behind a hole.
    pub(super) fn latest(&self) -> Option<u64> {
        let (end, spans) = (self.end()?, self.present_spans());
        let covers = |id| spans.0.iter().any(|span| span.timeline.id == id && span.times.contains(&end));
        let mut last = self.histories().filter_map(|history| history.last());
        last.all(|timeline| timeline.last_time() <= end + 1 || covers(timeline.id)).then_some(end)
    }

    /// The first and the last time after the last range, if a hole keeps these writes from being restored.
    #[must_use]
    pub fn open_gap(&self) -> Option<(u64, u64)> {
        let last = self.histories().filter_map(|history| Some(history.last()?.last_time().saturating_sub(1))).max()?;
        let (_, end) = self.ranges().into_iter().rfind(|(_, end)| *end < last)?;
        self.latest().is_none().then_some((end + 1, last))
    }

    pub(super) fn spans(&self) -> Spans<'_> {
        Spans(self.histories().flat_map(|history| of_history(&history)).collect())
    }

    fn present_spans(&self) -> Spans<'_> {
        Spans(self.spans().0.into_iter().filter(|span| span.is_present).collect())
    }
}

impl<'a> Spans<'a> {
    pub(super) fn ranges(&self) -> Vec<(u64, u64)> {
        let mut borders: Vec<u64> = self.0.iter().flat_map(|span| [span.times.start, span.times.end]).collect();
        borders.sort_unstable();
        borders.dedup();
        let mut ranges: Vec<(u64, u64)> = Vec::new();
        for pair in borders.windows(2).filter(|pair| self.owners(pair[0]).is_some()) {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == pair[0] => *last = pair[1] - 1,
                _ => ranges.push((pair[0], pair[1] - 1)),
            }
        }
        ranges
    }

    /// The span of each shard with slots at a time, if they make a whole store. Of a time that a shard has twice, this
    /// is the later span. Two timelines without a recorded order have no later one.
    pub(super) fn owners(&self, at: u64) -> Option<Vec<&Span<'a>>> {
        let mut owners: Vec<&Span<'a>> = Vec::new();
        for span in self.covering(at) {
            let Timeline { id, begin, .. } = span.timeline;
            owners.pop_if(|it| it.timeline.id == *id || it.timeline.id.shard == id.shard && begin.is_some());
            owners.push(span);
        }
        let parts = owners.iter().map(|span| shards::Part { shard: span.timeline.id.shard, slots: span.slots.clone() });
        own_each_slot_once(&parts.collect::<Vec<_>>()).then_some(owners)
    }

    /// The timelines of two spans of one shard that cover the same time.
    pub(super) fn overlap(&self, at: u64) -> Option<[&'a Timeline; 2]> {
        let mut pairs =
            self.covering(at).zip(self.covering(at).skip(1)).map(|(one, next)| [one.timeline, next.timeline]);
        pairs.find(|[one, next]| one.id.shard == next.id.shard)
    }

    /// The last time of a timeline that can be restored.
    pub(super) fn end_of(&self, timeline: &Timeline) -> Option<u64> {
        Some(self.0.iter().rfind(|span| span.timeline.id == timeline.id)?.times.end - 1)
    }

    fn covering(&self, at: u64) -> impl Iterator<Item = &Span<'a>> {
        self.0.iter().filter(move |span| span.times.contains(&at) && !span.slots.is_empty())
    }
}

fn of_history<'a>(history: &History<'a>) -> Vec<Span<'a>> {
    let mut spans: Vec<Span<'a>> = Vec::new();
    for &timeline in &history.0 {
        spans.iter_mut().for_each(|earlier| earlier.is_present = false);
        for span in timeline.runs.iter().flat_map(|run| of_run(timeline, *run)) {
            spans.iter_mut().for_each(|earlier| earlier.set_clock(span.times.start));
            spans.push(span);
        }
    }
    spans.retain(|span| !span.times.is_empty());
    spans
}

/// Splits a run at each change of the slots or of the clock after its first base.
fn of_run(timeline: &Timeline, run: Run) -> Vec<Span<'_>> {
    let Some((first, base)) = timeline.bases_in(run).next() else { return Vec::new() };
    let of_slots = timeline.marks.iter().filter(|mark| matches!(mark.event, Event::Slots(_)));
    let changes = of_slots.map(|mark| (mark.index, mark.at)).chain(timeline.leads.iter().map(|it| (it.index, it.at)));
    let mut borders: Vec<_> = changes.filter(|(index, _)| (first.index + 1..=run.last).contains(index)).collect();
    borders.extend([(first.index, first.at), (u64::MAX, run.at)]);
    borders.sort_unstable();
    let (mut spans, mut start, is_present) = (Vec::new(), first.at, timeline.runs.last() == Some(&run));
    for pair in borders.windows(2) {
        let (index, end) = (pair[0].0, pair[1].1.max(start));
        let (slots, lead_ms) = (timeline.slots_at(index).unwrap_or(&base.slots), timeline.lead_at(index));
        let times = start.saturating_sub(lead_ms)..end.saturating_sub(lead_ms);
        spans.push(Span { timeline, run, times, lead_ms, slots, is_present });
        start = end;
    }
    spans
}

impl Span<'_> {
    /// Takes note that the clock has shown the time `to` after this span. If that takes back a jump, the times since the
    /// jump were wrong, and the span ends before it.
    fn set_clock(&mut self, to: u64) {
        self.is_present &= self.times.end <= to;
        let jump = self.timeline.pauses.iter().find(|pause| pause.contains(&(to + self.lead_ms)));
        if let Some(jump) = jump.filter(|_| self.times.end >= to + MIN_JUMP_MS && self.times.start <= to) {
            self.times.end = jump.start.saturating_sub(self.lead_ms);
        }
    }
}
