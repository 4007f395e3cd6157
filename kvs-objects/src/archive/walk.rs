//! Defines `Walk`, which reads the entries that can change some keys, across timelines and shards. It needs no base. For
//! one key, it reads a shard only for the times at which that shard owned the key's slot.
//!
//! Invariants:
//! * each part of the time range is either read, or reported as a gap or as lying outside of the archive;
//! * the removal of a flushed key has the time of its flush, however late the log has it.

use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;

use kvs_protocol::archive::{self, Mark};
use kvs_protocol::shards::Slots;

use super::catalogue::Catalogue;
use super::changes::{Event, Line};
use super::history::History;
use super::layout::{Directory, ObjectName};
use super::log::{Skippable, read_log};
use super::records::Start;
use super::timeline::{Run, Timeline};
use crate::location::Location;

/// Returns the time of an entry, or 0 if it has none, and its effects.
pub type Decode<'a> = &'a dyn Fn(&[u8]) -> io::Result<(u64, Vec<Effect>)>;

/// What an entry does to the wanted keys.
pub enum Effect {
    /// It changes a stored key.
    Change(Vec<u8>, Event),
    /// It begins a flush of their database, which hides the keys with this prefix.
    FlushBegun(Vec<u8>),
    /// It removes a stored key that this flush hides.
    Swept(Vec<u8>),
    /// It ends that flush.
    FlushEnded,
}

/// Receives each line with its shard, and with its key if it is a change.
pub type Visit<'a> = &'a mut dyn FnMut(u32, &[u8], Line);

/// The search for the changes of some keys.
pub struct Walk<'a> {
    /// The directory with the archive.
    pub target: &'a Location,
    /// The database of the keys.
    pub database: u8,
    /// The slot of the only key; `None` reads one whole shard after the other.
    pub slot: Option<u16>,
    /// The times of the wall clock to search.
    pub times: RangeInclusive<u64>,
    /// Reads an entry.
    pub decode: Decode<'a>,
}

/// Entries without a hole, during which their shard owns the slot.
struct Stretch<'a> {
    timeline: &'a Timeline,
    entries: Run,
    /// How the store came to its data, if these are the first entries after that.
    start: Option<Start>,
    /// Whether the slot arrives from another shard with the first entry, and whether it leaves after the last one.
    arrives: bool,
    leaves: bool,
    /// Whether these are the first entries after a hand-over that has lost no write.
    follows_seal: bool,
}

/// How far a walk has come.
struct Position {
    shard: u32,
    /// The lines are complete up to this time; 0 before the first entry.
    at_ms: u64,
    /// Whether entries may be missing before the next one.
    follows_hole: bool,
    /// The start that precedes the next entry.
    start: Option<Start>,
}

/// The circumstances of an entry.
struct Entry<'a> {
    /// `None` if its time is not searched.
    at_ms: Option<u64>,
    timeline: &'a Timeline,
    index: u64,
}

impl Entry<'_> {
    /// The line of an effect, with its key. Keeps the time of the running flush in `flushed_ms`.
    fn line_of(&self, effect: Effect, flushed_ms: &mut Option<u64>) -> Option<(Vec<u8>, Line)> {
        let (key, at_ms, event) = match effect {
            Effect::Change(key, event) => (key, self.at_ms, event),
            Effect::Swept(key) => (key, *flushed_ms, Event::Removed),
            Effect::FlushBegun(prefix) => {
                *flushed_ms = self.at_ms;
                let slots = self.timeline.slots_at(self.index).cloned().unwrap_or_else(Slots::all);
                (Vec::new(), self.at_ms, Event::Hidden { prefix, slots })
            }
            Effect::FlushEnded => {
                *flushed_ms = None;
                return None;
            }
        };
        Some((key, Line { at_ms: at_ms?, event }))
    }
}

impl Walk<'_> {
    /// Passes the history of the keys to `visit`.
    pub fn run(&self, catalogue: &Catalogue, visit: Visit<'_>) -> io::Result<()> {
        let of_shards = catalogue.histories().map(|history| self.stretches(&history));
        let chains: Vec<Vec<_>> =
            if self.slot.is_some() { vec![of_shards.flatten().collect()] } else { of_shards.collect() };
        let mut ends = Vec::new();
        for mut stretches in chains {
            stretches.sort_by_key(|(order, _)| *order);
            let mut at_ms = 0;
            // A new shard has no keys before its first slots.
            let mut has_left = self.slot.is_none();
            for (_, stretch) in &stretches {
                let is_seamless = stretch.follows_seal || has_left && stretch.arrives;
                let shard = stretch.timeline.id.shard;
                let mut position = Position { shard, at_ms, follows_hole: !is_seamless, start: stretch.start };
                let end = stretch.timeline.end_of(&stretch.entries);
                if stretch.entries.at >= *self.times.start() {
                    self.read(stretch, &mut position, visit)?;
                    self.advance(&mut position, end, visit);
                }
                at_ms = end;
                has_left = stretch.leaves;
            }
            // A shard without slots has no more keys.
            if self.slot.is_some() || !has_left {
                ends.push(at_ms);
            }
        }
        if let Some(at_ms) = ends.into_iter().min().filter(|at_ms| at_ms <= self.times.end()) {
            visit(0, &[], Line { at_ms, event: Event::End });
        }
        Ok(())
    }

    /// The stretches of a shard, each with a time that orders it among those of the other shards.
    fn stretches<'t>(&self, history: &History<'t>) -> Vec<(u64, Stretch<'t>)> {
        let (mut stretches, mut order) = (Vec::new(), 0);
        for (number, &timeline) in history.0.iter().enumerate() {
            let mut follows_seal = history.follows_seal(timeline);
            let mut start = (number > 0 && !follows_seal).then(|| history.start(timeline).unwrap_or(Start::Unknown));
            for run in &timeline.runs {
                let mut add = |entries: Run, arrives, leaves| {
                    order = timeline.end_of(&entries).max(order);
                    let stretch = Stretch { timeline, entries, start: start.take(), arrives, leaves, follows_seal };
                    stretches.push((order, stretch));
                    follows_seal = false;
                };
                let marks = || timeline.marks.iter().filter(|mark| (run.first..=run.last).contains(&mark.index));
                let owners = || marks().filter_map(|mark| Some((mark, self.is_owner(mark)?)));
                // Only a base tells the slots before it. Those from before a hole may be outdated.
                let owns = match owners().next() {
                    Some((Mark { event: archive::Event::Base(_), .. }, owns)) => owns,
                    _ => timeline.slots_at(run.first).map_or(timeline.id.shard == 0, |slots| self.is_among(slots)),
                };
                let mut open = owns.then_some((run.first, false));
                for (mark, owns) in owners() {
                    if owns {
                        open.get_or_insert((mark.index, true));
                    } else if let Some((first, arrives)) = open.take() {
                        add(Run { first, last: mark.index, at: mark.at }, arrives, true);
                    }
                }
                open.into_iter().for_each(|(first, arrives)| add(Run { first, ..*run }, arrives, false));
            }
        }
        stretches
    }

    /// Whether a shard with these slots can have a wanted key.
    fn is_among(&self, slots: &Slots) -> bool {
        self.slot.map_or(!slots.is_empty(), |slot| slots.contains(slot))
    }

    /// Whether the shard owns the slot at a mark; `None` if the mark has no slots.
    fn is_owner(&self, mark: &Mark) -> Option<bool> {
        match &mark.event {
            archive::Event::Slots(slots) => Some(self.is_among(slots)),
            archive::Event::Base(base) => Some(self.is_among(&base.slots)),
            archive::Event::Flush(_) => None,
        }
    }

    /// Reads a stretch, and continues after each object that is damaged or was deleted meanwhile.
    fn read(&self, stretch: &Stretch<'_>, position: &mut Position, visit: Visit<'_>) -> io::Result<()> {
        let (Stretch { timeline, entries, .. }, since) = (stretch, *self.times.start());
        let directory = Directory::new(self.target, timeline.id);
        let mut next = first_object(&directory, since, |name| name.last >= entries.first)?;
        if next.is_some_and(|name| name.first > entries.first) {
            (position.follows_hole, position.start) = (false, None);
        }
        // After a step of the clock, an earlier time of the wall clock can follow a later one.
        let end = self.times.end().saturating_add(timeline.leads.iter().map(|lead| lead.lead_ms).max().unwrap_or(0));
        let flushes = self.flushes(timeline);
        // The time of the running flush, if that time is searched.
        let mut flushed_ms = None;
        while let Some(name) = next.filter(|name| name.first <= entries.last) {
            let (mut index, mut latest) = (name.first.max(entries.first).saturating_sub(1), 0);
            let read =
                read_log(&directory, (index, name.at, timeline.lead_at(index)), &Skippable::default(), |_, lines| {
                    for line in lines {
                        let (at, effects) = (self.decode)(line)?;
                        (index, latest) = (index + 1, at.max(latest));
                        let at_ms = timeline.wall_time(index, latest);
                        let is_searched = at > 0 && self.advance(position, at_ms, visit);
                        let mark = flushes.binary_search(&index).ok().map(|_| Effect::Change(Vec::new(), Event::Flush));
                        let entry = Entry { at_ms: is_searched.then_some(at_ms), timeline, index };
                        for effect in effects.into_iter().chain(mark) {
                            if let Some((key, line)) = entry.line_of(effect, &mut flushed_ms) {
                                visit(position.shard, &key, line);
                            }
                        }
                        if index >= entries.last || latest > end && flushed_ms.is_none() {
                            return Ok(false);
                        }
                    }
                    Ok(true)
                });
            match read {
                Err(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::NotFound) => {
                    let (at_ms, event) = (position.at_ms.max(since), Event::Error { cause: error.to_string() });
                    if self.times.contains(&at_ms) {
                        visit(position.shard, &[], Line { at_ms, event });
                    }
                    position.follows_hole = true;
                    next = first_object(&directory, name.at, |name| name.first > index + 1)?;
                }
                read => return read?,
            }
        }
        Ok(())
    }

    /// The entries after which the key's database is flushed, in their order.
    fn flushes(&self, timeline: &Timeline) -> Vec<u64> {
        let is_flush = |mark: &&Mark| match mark.event {
            archive::Event::Flush(flush) => flush.database.is_none_or(|database| database == self.database),
            _ => false,
        };
        timeline.marks.iter().filter(is_flush).map(|mark| mark.index).collect()
    }

    /// Reports the gap and the start before the time `at_ms`. Returns whether that time is searched.
    fn advance(&self, position: &mut Position, at_ms: u64, visit: Visit<'_>) -> bool {
        let shard = position.shard;
        let before = std::mem::replace(position, Position { shard, at_ms, follows_hole: false, start: None });
        let (from, is_searched) = (before.at_ms.max(*self.times.start()), self.times.contains(&at_ms));
        if before.follows_hole && (is_searched || from < at_ms && self.times.contains(&from)) {
            let line = match before.at_ms {
                0 => Line { at_ms, event: Event::Begin { shard } },
                _ => Line { at_ms: from.min(at_ms), event: Event::Gap { until_ms: at_ms } },
            };
            visit(shard, &[], line);
        }
        if let Some(start) = before.start.filter(|_| is_searched) {
            visit(shard, &[], Line { at_ms, event: Event::Start { start } });
        }
        is_searched
    }
}

/// The first object that fits, among those that end at `since` or later.
fn first_object(
    directory: &Directory,
    since: u64,
    fits: impl Fn(&ObjectName) -> bool,
) -> io::Result<Option<ObjectName>> {
    for hour in directory.hours(since)? {
        let mut names = Directory::objects(&hour)?.into_iter().map(|(name, _)| name);
        if let Some(name) = names.find(|name| name.at >= since && fits(name)) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}
