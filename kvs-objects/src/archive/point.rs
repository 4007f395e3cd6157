//! Finds the point that `--until` names, and what each shard replays for it. These functions have no effects.
//!
//! Invariant: if two points are plausible, none is chosen. The refusal names each in a form that `--until` takes.

use kvs_protocol::archive::{Base, Event, Flush, MAX_LAG_MS};
use kvs_protocol::hand_over::Successor;
use kvs_protocol::termination::Refusal;

use super::catalogue::Catalogue;
use super::history::Break;
use super::layout::TimelineId;
use super::records::Start;
use super::spans::{Span, Spans};
use super::time::{self, Until, Zone};
use super::timeline::Timeline;

/// Flushes that follow each other within this time count as one. A client flushes one shard or database at a time.
const SAME_FLUSH_MS: u64 = 10_000;
/// A refusal names at most this many timelines of former data.
const MAX_CHOICES: usize = 4;

/// A state to which a store can be restored.
#[derive(Debug, Clone)]
pub struct Point {
    /// The time of the wall clock.
    pub at: u64,
    /// Names this point for good, unlike `latest`.
    pub until: Until,
    /// The flush that follows the point, with the keys of all shards.
    pub flush: Option<Flush>,
    /// The flushes of the wanted keys after the point, oldest first.
    pub later_flushes: Vec<Flushed>,
    /// Whether further entries of a shard would move the point.
    pub may_move: bool,
    /// The last time of the present data in the archive.
    pub end: Option<u64>,
    /// The standby to which the timeline of the point was handed over.
    pub successor: Option<Successor>,
    /// The shards that own slots.
    pub parts: Vec<Part>,
}

/// What one shard replays.
#[derive(Debug, Clone)]
pub struct Part {
    /// The log.
    pub timeline: TimelineId,
    /// The backups to begin with, newest first. There is at least one, and any of them gives the same state.
    pub bases: Vec<Base>,
    /// The replay ends after this entry.
    pub last: u64,
    /// The replay also ends before the first entry with a later time than this one.
    pub until: u64,
}

/// Why `--until` leads to no point, for programs and for users.
type Refused = (Refusal, String);

/// A flush of one shard.
#[derive(Debug, Clone, Copy)]
pub struct Flushed {
    /// The log.
    pub timeline: TimelineId,
    /// The last entry before the flush.
    index: u64,
    /// The time of the wall clock.
    pub at: u64,
    /// What it has removed.
    pub flush: Flush,
}

impl Catalogue {
    /// The flushes, in the order of the shards, and then of their entries.
    #[must_use]
    pub fn flushes(&self) -> Vec<Flushed> {
        let timelines = self.histories().flat_map(|history| history.0);
        let marks = timelines.flat_map(|timeline| timeline.marks.iter().map(move |mark| (timeline, mark)));
        let flushes = marks.filter_map(|(timeline, mark)| {
            let (Event::Flush(flush), index) = (&mark.event, mark.index) else { return None };
            Some(Flushed { timeline: timeline.id, index, at: timeline.wall_time(index, mark.at), flush: *flush })
        });
        flushes.collect()
    }

    /// If the present data does not continue the former data: the last time of the former data.
    #[must_use]
    pub fn former_data(&self) -> Option<u64> {
        let former = *self.last_break()?.former.first()?;
        Some(self.spans().end_of(former).unwrap_or_else(|| former.last_time()))
    }

    /// Finds the point that a user has asked for. A refusal has its times in `zone`.
    pub fn resolve(&self, until: Until, zone: &Zone) -> Result<Point, Refused> {
        self.resolve_for(None, until, zone)
    }

    /// Like [`resolve`](Self::resolve). If the user wants keys of one `database`, flushes of the others don't count.
    pub fn resolve_for(&self, database: Option<u8>, until: Until, zone: &Zone) -> Result<Point, Refused> {
        let spans = self.spans();
        Resolver { catalogue: self, ranges: spans.ranges(), spans, database, zone, now: time::now() }.resolve(until)
    }

    fn last_break(&self) -> Option<Break<'_>> {
        // A restore to fewer shards leaves the last timelines of the others behind.
        let since = self.history(0).last().map_or(0, Timeline::first_time);
        let is_in_use = |last: &&Timeline| last.id.shard == 0 || last.last_time() >= since;
        self.histories().find_map(|history| history.last_break(history.last().filter(is_in_use)?))
    }
}

struct Resolver<'a> {
    catalogue: &'a Catalogue,
    spans: Spans<'a>,
    ranges: Vec<(u64, u64)>,
    database: Option<u8>,
    zone: &'a Zone,
    /// Only the text of a refusal depends on it.
    now: u64,
}

impl Resolver<'_> {
    fn resolve(&self, until: Until) -> Result<Point, Refused> {
        if self.catalogue.timelines.is_empty() {
            return Err(self.missing("there is no archive; check the path. A plain backup is restored without a time"));
        }
        let (at, flushes) = match until {
            Until::Time(at) => (self.check_time(at).map(|()| at)?, Vec::new()),
            Until::Latest => (self.latest()?, Vec::new()),
            Until::LatestBy(by) => {
                (self.ranges.iter().rfind(|(first, _)| *first <= by).map_or(by, |(_, last)| by.min(*last)), Vec::new())
            }
            Until::BeforeFlush(by) => self.last_flush(by).map(|flushes| (flushes[0].at, flushes))?,
        };
        let parts_of = |owners: Vec<_>| owners.into_iter().map(|span| part_of(span, at, &flushes)).collect();
        let parts: Vec<Part> = self.spans.owners(at).and_then(parts_of).ok_or_else(|| self.uncovered(at))?;
        let flush = flushes.iter().map(|flushed| flushed.flush).reduce(|one, other| Flush {
            database: one.database.filter(|_| one.database == other.database),
            keys: one.keys + other.keys,
        });
        let is_open = parts.iter().any(|part| self.catalogue.timelines[&part.timeline].end.is_none());
        let may_move = is_open && (until == Until::Latest || matches!(until, Until::LatestBy(by) if by > at));
        let until = match flushes.last() {
            Some(last) => Until::BeforeFlush(Some(last.at)),
            None => self.check_time(at).map_or(Until::LatestBy(at), |()| Until::Time(at)),
        };
        let successor = parts.first().and_then(|part| self.catalogue.timelines[&part.timeline].end?.to);
        let is_later = |flushed: &Flushed| match parts.iter().find(|part| part.timeline == flushed.timeline) {
            Some(part) => flushed.index >= part.last || flushed.at > at,
            None => flushed.at > at,
        };
        let mut later_flushes = Vec::from_iter(self.flushes().into_iter().filter(is_later));
        later_flushes.sort_by_key(|flushed| flushed.at);
        Ok(Point { at, until, flush, later_flushes, may_move, end: self.catalogue.end(), successor, parts })
    }

    /// The flushes that can remove the wanted keys.
    fn flushes(&self) -> Vec<Flushed> {
        let mut flushes = self.catalogue.flushes();
        flushes.retain(|it| it.flush.database.zip(self.database).is_none_or(|(flushed, wanted)| flushed == wanted));
        flushes
    }

    /// Refuses a time that has two states, or that may be of another store.
    fn check_time(&self, at: u64) -> Result<(), Refused> {
        let (Some(owners), time) = (self.spans.owners(at), self.zone.exact(at)) else { return Ok(()) };
        if self.spans.overlap(at).is_some() {
            let cause = format!("the store's clock has shown {time} twice; latest@{time} restores the second state");
            return Err((Refusal::BackupAmbiguous, cause));
        }
        let second = owners.iter().find_map(|span| self.second_store(span.timeline));
        second.map_or(Ok(()), |found| Err(self.choices(&found, Until::LatestBy(at))))
    }

    /// The break at which the store of a timeline has taken the path from a store that ran beside it.
    fn second_store<'t>(&'t self, timeline: &'t Timeline) -> Option<Break<'t>> {
        let found = self.catalogue.history(timeline.id.shard).last_break(timeline);
        found.filter(|found| matches!(found.start, Start::Beside | Start::Returned))
    }

    fn latest(&self) -> Result<u64, Refused> {
        let last = self.catalogue.histories().filter_map(|history| history.last()).map(Timeline::last_time).max();
        let at = self.catalogue.latest().ok_or_else(|| self.uncovered(last.unwrap_or(0)))?;
        let lacks_end = |it: &Timeline| it.hand_over().map(|end| end.index) > it.runs.last().map(|run| run.last);
        if self.catalogue.history(0).last().is_some_and(lacks_end) {
            let time = self.zone.exact(at);
            return Err(self.missing(&format!("it lacks the last entries before its hand-over, and ends at {time}")));
        }
        self.catalogue.last_break().map_or(Ok(at), |found| Err(self.choices(&found, Until::LatestBy(at))))
    }

    /// The last flush up to the second of `by`, and those that count as the same one, oldest first.
    fn last_flush(&self, by: Option<u64>) -> Result<Vec<Flushed>, Refused> {
        let mut flushes = self.flushes();
        flushes.retain(|flushed| by.is_none_or(|by| flushed.at / 1000 <= by / 1000));
        // Without a time, the order of the log decides, because the clock may have been set back.
        let of_shards = flushes.chunk_by(|one, next| by.is_none() && one.timeline.shard == next.timeline.shard);
        let last = *of_shards.filter_map(<[_]>::last).max_by_key(|it| it.at).ok_or_else(|| self.no_flush())?;
        let blind = self.catalogue.histories().flat_map(|history| Vec::from_iter(history.blind_times()));
        if let Some(blind) = blind.filter(|time| (last.at..by.unwrap_or(u64::MAX)).contains(time)).min() {
            let [blind, flush] = [blind.saturating_sub(1), last.at].map(|time| self.zone.exact(time));
            return Err((
                Refusal::BackupAmbiguous,
                format!(
                    "a gap, a restore or another start follows its last flush; name one: before-flush@{flush} restores the \
                     data before that flush, and latest@{blind} the last data before the interruption"
                ),
            ));
        }
        if let Some(found) = self.second_store(&self.catalogue.timelines[&last.timeline]).filter(|_| by.is_none()) {
            return Err(self.choices(&found, Until::BeforeFlush(Some(last.at))));
        }
        // A flush from before a restore is another one.
        let owners = self.spans.owners(last.at).unwrap_or_default();
        let is_owner = |id| id == last.timeline || owners.iter().any(|span| span.timeline.id == id);
        flushes.retain(|flushed| flushed.at <= last.at && is_owner(flushed.timeline));
        flushes.sort_by_key(|flushed| (flushed.at, flushed.index));
        Ok(flushes.chunk_by(|one, next| next.at - one.at <= SAME_FLUSH_MS).next_back().unwrap_or(&[last]).to_vec())
    }

    /// The refusal for a point after a break. `asked` names that point.
    fn choices(&self, Break { timeline, start, former }: &Break<'_>, asked: Until) -> Refused {
        let ends = former.iter().filter_map(|former| Some((former.id, self.zone.exact(self.spans.end_of(former)?))));
        let choice = |(number, (id, end))| {
            format!("latest@{end} restores {} data ({id}), ", if number == 0 { "the former" } else { "still older" })
        };
        let former: String = ends.take(MAX_CHOICES).enumerate().map(choice).collect();
        let (start, time) = (start.describe(), self.zone.exact(timeline.first_time()));
        let advice = "this question ends when you restore the former data, or delete its directories";
        let text = format!("{start} at {time}; name one: {former}and {asked} the data after that start; {advice}");
        (Refusal::BackupAmbiguous, text)
    }

    /// The refusal for a flush without a mark.
    fn no_flush(&self) -> Refused {
        let first = self.flushes().iter().map(|flushed| flushed.at).min();
        let last = self.catalogue.flushes().into_iter().max_by_key(|flushed| flushed.at).filter(|_| first.is_none());
        if let Some(((wanted, other), last)) = self.database.zip(last.and_then(|it| it.flush.database)).zip(last) {
            let time = self.zone.exact(last.at);
            return self.missing(&format!(
                "it has no flush of database {wanted}; its last flush, at {time}, is of database {other}; check --db"
            ));
        }
        let flush = first.map(|at| format!("its first one is at {}", self.zone.exact(at)));
        let gap =
            self.ranges.iter().nth_back(1).map(|it| format!("its last gap begins after {}", self.zone.exact(it.1)));
        self.missing(&format!("it has no such flush; {}", flush.or(gap).unwrap_or_else(|| "name a time".to_owned())))
    }

    /// The refusal for a time outside of all ranges.
    fn uncovered(&self, at: u64) -> Refused {
        if let Some([one, other]) = self.spans.overlap(at).map(|both| both.map(|it| it.id)).filter(|it| it[0] != it[1])
        {
            let advice = "move one of them out of the archive";
            return self.missing(&format!("two stores have written {one} and {other} at the same time; {advice}"));
        }
        let before = self.ranges.iter().map(|(_, last)| *last).rfind(|last| *last < at);
        let after = self.ranges.iter().map(|(first, _)| *first).find(|first| *first > at);
        let nearest: Vec<String> = before.into_iter().chain(after).map(|time| self.zone.exact(time)).collect();
        let verb = match nearest.len() {
            0 => return self.missing("it has no complete base with a log after it"),
            1 => "time that works is",
            _ => "times that work are",
        };
        let time = self.zone.exact(at);
        if let Some((cause, advice)) = before.filter(|_| after.is_none()).and_then(|end| self.why_it_ends(end, at)) {
            return self.missing(&format!("{cause}, so it does not cover {time}; {advice}"));
        }
        let cause = if before.is_some() { "it has a gap" } else { "its oldest base is newer" };
        self.missing(&format!("{cause}, so it does not cover {time}; the nearest {verb} {}", nearest.join(" and ")))
    }

    /// Why the archive has nothing between `end` and `at`, and the next step; `None` if it has entries behind a hole.
    fn why_it_ends(&self, end: u64, at: u64) -> Option<(String, &'static str)> {
        let end = self.catalogue.latest().filter(|latest| *latest == end)?;
        let time = self.zone.exact(end);
        Some(match self.catalogue.history(0).last().and_then(Timeline::hand_over) {
            Some(hand_over) => (format!("its store was handed over to {} at {time}", hand_over.to), "restore latest"),
            None if at > self.now => {
                (format!("it is only {} now", self.zone.exact(self.now)), "check the date and the zone")
            }
            None if self.now > end + MAX_LAG_MS => (
                format!("its archiver has uploaded nothing after {time}"),
                "if the store has run since, start the archiver and repeat the command; otherwise restore latest",
            ),
            None => (
                format!("its last upload ends at {time}"),
                "a running archiver covers that time within a minute, so repeat the command, or restore latest",
            ),
        })
    }

    fn missing(&self, cause: &str) -> Refused {
        let damage = self.catalogue.damage.last().map(|damage| format!("; it can't use {damage}"));
        (Refusal::TimeNotArchived, format!("{cause}{}", damage.unwrap_or_default()))
    }
}

/// What the shard of a span replays for the time `at`, or up to its first flush among `flushes`.
fn part_of(span: &Span<'_>, at: u64, flushes: &[Flushed]) -> Option<Part> {
    let Span { timeline, run, lead_ms, .. } = *span;
    let (last, until) = match flushes.iter().find(|flushed| flushed.timeline.shard == timeline.id.shard) {
        Some(flushed) if flushed.timeline != timeline.id => return None,
        Some(flushed) => (flushed.index, u64::MAX),
        None => (run.last, at + lead_ms),
    };
    let fitting = timeline.bases_in(run).rev().filter(|(mark, _)| mark.at <= until && mark.index <= last);
    let bases: Vec<Base> = fitting.map(|(_, base)| base.clone()).collect();
    (!bases.is_empty()).then_some(Part { timeline: timeline.id, bases, last, until })
}

impl Point {
    /// The shards that have a part; empty if shard 0 is the whole store.
    #[must_use]
    pub fn shards(&self) -> Vec<u32> {
        let shards: Vec<u32> = self.parts.iter().map(|part| part.timeline.shard).collect();
        if shards == [0] { Vec::new() } else { shards }
    }
}
