//! `History` is the ring of recent changes, and [`Position`] is a place in it. All members of a group give a change the
//! same position, so a watch can resume on any member. The latest entry stays even if it exceeds the ring's cap.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use kvs_memory::caps;

use super::event::Event;

/// The memory that an entry or a change takes besides keys and values.
const OVERHEAD_BYTES: usize = 112;
/// One read returns at most this many entries, so that it holds the feed's lock only briefly.
const READ_ENTRIES: usize = 256;
/// One read ends after this size, so that a stalled watcher keeps little memory alive.
const READ_BYTES: usize = 256 * 1024;

/// The index of an entry, and the number of its changes that lie before the place.
type Place = (u64, usize);

/// A place between two changes. Its text is `HISTORY:INDEX:OFFSET`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    /// The id of the group, or the start id of a single server.
    history: Arc<str>,
    place: Place,
}

impl Position {
    /// Parses the text of a position.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (rest, offset) = text.rsplit_once(':')?;
        let (history, index) = rest.rsplit_once(':')?;
        Some(Self { history: history.into(), place: (index.parse().ok()?, offset.parse().ok()?) })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}:{}", self.history, self.place.0, self.place.1)
    }
}

/// The changes of one request, or of one entry of a group's log.
#[derive(Debug)]
pub struct Entry {
    index: u64,
    changes: Vec<Event>,
    bytes: usize,
}

impl Entry {
    /// The changes after a position, each with the position that follows it.
    pub fn changes_after<'a>(&'a self, after: &'a Position) -> impl Iterator<Item = (Position, &'a Event)> {
        let seen = if after.place.0 == self.index { after.place.1 } else { 0 };
        let changes =
            self.changes.iter().enumerate().skip(seen).map(|(offset, change)| ((self.index, offset + 1), change));
        changes
            .filter(|(place, _)| *place > after.place)
            .map(|(place, change)| (Position { history: Arc::clone(&after.history), place }, change))
    }

    fn end(&self) -> Place {
        (self.index, self.changes.len())
    }
}

/// The result of a read.
#[derive(Debug)]
pub enum Reading {
    /// The next entries; none if the reader has seen all changes, or is ahead of this member.
    Entries {
        /// The first entry may also have changes from before the position.
        entries: Vec<Arc<Entry>>,
        /// The position for the next read.
        next: Position,
    },
    /// The ring lacks changes after the position, or the position belongs to another history.
    Compacted,
}

pub(super) struct History {
    id: Arc<str>,
    /// The entries that have changes, oldest first.
    entries: VecDeque<Arc<Entry>>,
    bytes: usize,
    /// The ring has all changes after this place.
    start: Place,
    next_index: u64,
}

impl History {
    pub(super) fn new(id: &str, next_index: u64) -> Self {
        Self { id: id.into(), entries: VecDeque::new(), bytes: 0, start: (next_index, 0), next_index }
    }

    /// Whether an entry can follow the entries of this history.
    pub(super) fn continues_with(&self, id: &str, index: u64) -> bool {
        *self.id == *id && index >= self.next_index
    }

    pub(super) fn end(&self) -> Position {
        self.position((self.next_index, 0))
    }

    pub(super) fn append(&mut self, index: u64, mut events: Vec<Event>) {
        self.next_index = index + 1;
        let mut bytes = OVERHEAD_BYTES;
        events.retain(|event| {
            let Event::Change { key, held, .. } = event else { return false };
            bytes += OVERHEAD_BYTES + key.len() + held.as_ref().map_or(0, |held| held.value.len());
            true
        });
        if events.is_empty() {
            return;
        }
        events.shrink_to_fit();
        self.bytes += bytes;
        while self.bytes > caps::HISTORY.bytes() {
            let Some(oldest) = self.entries.pop_front() else { break };
            self.bytes -= oldest.bytes;
            self.start = oldest.end();
        }
        self.entries.push_back(Arc::new(Entry { index, changes: events, bytes }));
    }

    pub(super) fn read(&self, after: &Position) -> Reading {
        if after.history != self.id || after.place < self.start {
            return Reading::Compacted;
        }
        let first = self.entries.partition_point(|entry| entry.end() <= after.place);
        let mut bytes = 0;
        let has_room = |entry: &&Arc<Entry>| {
            let has_room = bytes < READ_BYTES;
            bytes += entry.bytes;
            has_room
        };
        let entries: Vec<_> = self.entries.range(first..).take(READ_ENTRIES).take_while(has_room).cloned().collect();
        let next = self.entries.get(first + entries.len()).map_or(self.next_index, |entry| entry.index);
        Reading::Entries { entries, next: self.position(after.place.max((next, 0))) }
    }

    fn position(&self, place: Place) -> Position {
        Position { history: Arc::clone(&self.id), place }
    }
}
