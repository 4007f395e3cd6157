//! Finds the times to which an archive can restore a store, and what each shard replays for one of them. These
//! functions have no effects.
//!
//! Invariants:
//! * A time can be restored if the shards that have a base and a log for it own each slot exactly once. So a time
//!   during a handover of slots is refused.
//! * A run covers a time only if it has a later entry. All entries of that time are then in the archive.

use kvs_protocol::archive::{Base, Event, Flush, Mark};
use kvs_protocol::shards::Slots;

use super::catalogue::{Catalogue, Run, Timeline};
use super::layout::TimelineId;
use super::time::{Until, Zone};
use crate::shards::{self, own_each_slot_once};

/// Flushes that follow each other within this time count as one. A client flushes one shard or database at a time.
const SAME_FLUSH_MS: u64 = 10_000;

/// A flush of one shard.
type Flushed<'a> = (TimelineId, &'a Mark, Flush);

/// A state to which a store can be restored.
#[derive(Debug, Clone)]
pub struct Point {
    /// The time.
    pub at: u64,
    /// Names this point for good, unlike `latest`.
    pub until: Until,
    /// The flush that follows the point, with the keys of all shards.
    pub flush: Option<Flush>,
    /// The shards that own slots.
    pub parts: Vec<Part>,
}

/// What one shard replays.
#[derive(Debug, Clone)]
pub struct Part {
    /// The log.
    pub timeline: TimelineId,
    /// The backup to begin with.
    pub base: Base,
    /// The last entry before a flush. Without it, the replay ends at the time of the point.
    pub last: Option<u64>,
}

/// A time in which one shard can be restored and has the same slots.
struct Span<'a> {
    id: TimelineId,
    timeline: &'a Timeline,
    run: Run,
    times: std::ops::Range<u64>,
    slots: &'a Slots,
}

impl Catalogue {
    /// The first and the last time of each stretch to which the store can be restored, oldest first.
    #[must_use]
    pub fn ranges(&self) -> Vec<(u64, u64)> {
        let spans = self.spans();
        let mut borders: Vec<u64> = spans.iter().flat_map(|span| [span.times.start, span.times.end]).collect();
        borders.sort_unstable();
        borders.dedup();
        let mut ranges: Vec<(u64, u64)> = Vec::new();
        for pair in borders.windows(2).filter(|pair| is_whole(&covering(&spans, pair[0]))) {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == pair[0] => *last = pair[1] - 1,
                _ => ranges.push((pair[0], pair[1] - 1)),
            }
        }
        ranges
    }

    /// The first and the last time after the last range, if a hole keeps these writes from being restored.
    #[must_use]
    pub fn open_gap(&self) -> Option<(u64, u64)> {
        let (end, last) = (self.ranges().last()?.1, self.last_time()?);
        (!self.ends_at(&self.spans(), end)).then_some((end + 1, last))
    }

    /// The flushes of all shards, oldest first, each with its time.
    #[must_use]
    pub fn flushes(&self) -> Vec<Flushed<'_>> {
        let marks = self.0.iter().flat_map(|(id, timeline)| timeline.marks.iter().map(move |mark| (*id, mark)));
        let mut flushes: Vec<_> = marks
            .filter_map(|(id, mark)| if let Event::Flush(flush) = mark.event { Some((id, mark, flush)) } else { None })
            .collect();
        flushes.sort_by_key(|(_, mark, _)| (mark.at, mark.index));
        flushes
    }

    /// Finds the point that a user has asked for. The error names the nearest times that work, in `zone`.
    pub fn resolve(&self, until: Until, zone: &Zone) -> Result<Point, String> {
        let (spans, ranges) = (self.spans(), self.ranges());
        let Some(&(_, end)) = ranges.last() else {
            let cause = if self.0.is_empty() {
                "there is no archive; check the path"
            } else {
                "it has no complete base with a log after it"
            };
            return Err(overlap(&spans, None).unwrap_or_else(|| cause.to_owned()));
        };
        let (at, flushes) = match until {
            Until::Time(at) => (at, Vec::new()),
            Until::Latest => (self.open_gap().map_or(end, |(_, last)| last), Vec::new()),
            Until::LatestBy(by) => {
                (ranges.iter().rfind(|(first, _)| *first <= by).map_or(by, |(_, last)| by.min(*last)), Vec::new())
            }
            Until::BeforeFlush(by) => self.last_flush(&spans, by).ok_or_else(|| self.no_flush(&ranges, zone))?,
        };
        let owners = covering(&spans, at);
        let part_of = |span: &&Span<'_>| {
            let last = flushes.iter().find(|(id, ..)| *id == span.id).map(|(_, mark, _)| mark.index);
            let fits = |(mark, _): &(&Mark, _)| mark.at <= at && last.is_none_or(|last| mark.index <= last);
            Some(Part { timeline: span.id, base: span.timeline.bases_in(span.run).rfind(fits)?.1.clone(), last })
        };
        let Some(parts) = owners.iter().map(part_of).collect::<Option<Vec<_>>>().filter(|_| is_whole(&owners)) else {
            return Err(overlap(&spans, Some(at)).unwrap_or_else(|| refusal(at, &ranges, zone)));
        };
        let flush = flushes.iter().map(|(.., flush)| *flush).reduce(|one, other| Flush {
            database: one.database.filter(|_| one.database == other.database),
            keys: one.keys + other.keys,
        });
        let until = flushes.last().map_or(Until::Time(at), |(_, mark, _)| Until::BeforeFlush(Some(mark.at)));
        Ok(Point { at, until, flush, parts })
    }

    fn spans(&self) -> Vec<Span<'_>> {
        let mut spans = Vec::new();
        for (&id, timeline) in &self.0 {
            for &run in &timeline.runs {
                let Some((first, base)) = timeline.bases_in(run).next() else { continue };
                let mut span = Span { id, timeline, run, times: first.at..run.at, slots: &base.slots };
                for mark in timeline.marks.iter().filter(|mark| (first.index + 1..=run.last).contains(&mark.index)) {
                    let Event::Slots(slots) = &mark.event else { continue };
                    spans.push(Span { times: span.times.start..mark.at, ..span });
                    span = Span { times: mark.at.max(span.times.start)..run.at, slots, ..span };
                }
                spans.push(span);
            }
        }
        spans.retain(|span| !span.times.is_empty());
        spans
    }

    /// The error for a flush without a mark.
    fn no_flush(&self, ranges: &[(u64, u64)], zone: &Zone) -> String {
        let flush = self.flushes().first().map(|(_, mark, _)| format!("its first one is at {}", zone.exact(mark.at)));
        let gap = ranges.iter().nth_back(1).map(|(_, end)| format!("its last gap begins after {}", zone.exact(*end)));
        format!("it has no such flush; {}", flush.or(gap).unwrap_or_else(|| "name a time".to_owned()))
    }

    /// The time of the newest entry.
    fn last_time(&self) -> Option<u64> {
        self.0.values().filter_map(|timeline| Some(timeline.runs.last()?.at.saturating_sub(1))).max()
    }

    /// Whether all entries after `end` belong to runs that also cover `end`. Otherwise a hole hides newer writes.
    fn ends_at(&self, spans: &[Span<'_>], end: u64) -> bool {
        let is_in_use = |id, run| spans.iter().any(|it| (it.id, it.run) == (id, run) && it.times.contains(&end));
        let last_runs = self.0.iter().filter_map(|(id, timeline)| Some((*id, *timeline.runs.last()?)));
        last_runs.filter(|(_, run)| run.at > end + 1).all(|(id, run)| is_in_use(id, run))
    }

    /// The last flush up to the second of `by`: when it began, and its marks.
    fn last_flush(&self, spans: &[Span<'_>], by: Option<u64>) -> Option<(u64, Vec<Flushed<'_>>)> {
        let mut flushes = self.flushes();
        flushes.retain(|(_, mark, _)| by.is_none_or(|by| mark.at / 1000 <= by / 1000));
        let &(last_id, last, _) = flushes.last()?;
        // A flush from before a restore is another one.
        flushes.retain(|(id, ..)| *id == last_id || covering(spans, last.at).iter().any(|span| span.id == *id));
        let together = flushes.chunk_by(|(_, one, _), (_, next, _)| next.at - one.at <= SAME_FLUSH_MS).next_back()?;
        Some((together[0].1.at, together.to_vec()))
    }
}

/// The error for two groups of one shard that cover the same time; `at` is `None` for any time.
fn overlap(spans: &[Span<'_>], at: Option<u64>) -> Option<String> {
    let overlaps = |at| {
        let owners = covering(spans, at);
        let pair = owners.windows(2).find(|pair| pair[0].id.shard == pair[1].id.shard)?;
        let [one, other] = [pair[0].id, pair[1].id].map(|id| format!("shard-{}-{}", id.shard, id.group));
        Some(format!("two stores have written {one} and {other} at the same time; move one of them out of the archive"))
    };
    at.map_or_else(|| spans.iter().find_map(|span| overlaps(span.times.start)), overlaps)
}

/// The spans with slots at a time, in the order of their shards.
fn covering<'s, 'a>(spans: &'s [Span<'a>], at: u64) -> Vec<&'s Span<'a>> {
    spans.iter().filter(|span| span.times.contains(&at) && !span.slots.is_empty()).collect()
}

fn is_whole(owners: &[&Span<'_>]) -> bool {
    let parts = owners.iter().map(|span| shards::Part { shard: span.id.shard, slots: span.slots.clone() });
    own_each_slot_once(&parts.collect::<Vec<_>>())
}

/// The error for a time outside of all ranges.
fn refusal(at: u64, ranges: &[(u64, u64)], zone: &Zone) -> String {
    let before = ranges.iter().map(|(_, last)| *last).rfind(|last| *last < at);
    let after = ranges.iter().map(|(first, _)| *first).find(|first| *first > at);
    let nearest: Vec<String> = before.into_iter().chain(after).map(|time| zone.exact(time)).collect();
    let verb = if nearest.len() == 1 { "time that works is" } else { "times that work are" };
    format!("it does not cover {}; the nearest {verb} {}", zone.exact(at), nearest.join(" and "))
}

impl Point {
    /// The shards that have a part; empty if shard 0 is the whole store.
    #[must_use]
    pub fn shards(&self) -> Vec<u32> {
        let shards: Vec<u32> = self.parts.iter().map(|part| part.timeline.shard).collect();
        if shards == [0] { Vec::new() } else { shards }
    }
}
