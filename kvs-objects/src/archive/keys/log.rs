//! The lists of the log name the objects that change each key. An entry has only effects, so a restore of some keys needs
//! only the newest object of each.
//!
//! Invariants:
//! * An object counts as covered only with the listed name and size, and only if the replay includes all its entries.
//! * Objects may overlap, and a replay passes each entry once. So an object that overlaps a needed one is not skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use super::file_keys::{FileKeys, memory_of};
use super::forms::{Key, keys_of_entry};
use super::list::{Found, KeyList, LIST_MEMORY_BYTES};
use super::names::Subject;
use super::ranges::KeyRanges;
use crate::archive::layout::{Directory, ObjectName, TimelineId};
use crate::archive::log::Skippable;

/// A list ends when its objects have this size. A restore reads up to this much of the log that no list covers yet.
const MAX_COVERED_BYTES: u64 = 32 << 20;
/// The memory for the newest object of each wanted key. All objects of further keys count as needed.
const MAX_NEWEST_BYTES: usize = 8 << 20;
/// The memory that a further object of a known key takes in a list.
const POSITION_BYTES: usize = size_of::<u32>();
/// What the allocator gives to the positions of a key, at least.
const MIN_POSITIONS_BYTES: usize = 32;

/// The first and the last entry of an object, its time and its size.
type CoveredObject = (u64, u64, u64, u64);

/// Collects the keys of one object of the log from the bytes of its entries.
pub struct ObjectKeys(FileKeys<()>);

impl Default for ObjectKeys {
    fn default() -> Self {
        Self(FileKeys::new(|line| Some((keys_of_entry(line.bytes)?, ()))))
    }
}

impl ObjectKeys {
    /// Takes the next bytes of the entries.
    pub fn write(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }
}

/// Makes the next list of a timeline's log.
pub struct LogLister {
    timeline: TimelineId,
    began: Instant,
    objects: Vec<CoveredObject>,
    /// The positions in `objects` of those that change each key.
    keys: BTreeMap<Key, Vec<u32>>,
    memory: usize,
}

impl LogLister {
    /// The memory for the listers of all shards together.
    pub const MAX_MEMORY_BYTES: usize = LIST_MEMORY_BYTES;

    /// Begins a list.
    #[must_use]
    pub fn new(timeline: TimelineId) -> Self {
        Self { timeline, began: Instant::now(), objects: Vec::new(), keys: BTreeMap::new(), memory: 0 }
    }

    /// Adds an object that was uploaded with this name and size.
    pub fn add(&mut self, ObjectName { first, last, at }: ObjectName, bytes: u64, keys: ObjectKeys) {
        let Some((keys, position)) = keys.0.finish().zip(u32::try_from(self.objects.len()).ok()) else { return };
        self.objects.push((first, last, at, bytes));
        for key in keys.into_keys() {
            let memory_of_new_key = memory_of(&key) + MIN_POSITIONS_BYTES;
            let positions = self.keys.entry(key).or_default();
            self.memory += if positions.is_empty() { memory_of_new_key } else { 2 * POSITION_BYTES };
            positions.push(position);
        }
    }

    /// About how much memory the keys take.
    #[must_use]
    pub const fn memory(&self) -> usize {
        self.memory
    }

    /// Whether the list covers enough of the log, or has reached `max_age`.
    #[must_use]
    pub fn is_due(&self, max_age: Duration) -> bool {
        self.objects.iter().map(|(.., bytes)| bytes).sum::<u64>() >= MAX_COVERED_BYTES
            || self.began.elapsed() >= max_age
    }

    /// The list; `None` if it covers no object.
    #[must_use]
    pub fn finish(self) -> Option<KeyList> {
        let &(first, _, at, _) = self.objects.iter().min()?;
        let last = self.objects.iter().map(|(_, last, ..)| *last).max()?;
        Some(KeyList::new(self.timeline, Subject::Log { first, last, at }, self.objects, self.keys))
    }
}

/// Finds the objects that some keys need, among those that the lists cover.
struct Search<'a> {
    /// Of the keys with this prefix, each change matters.
    in_order: &'a [u8],
    /// The replay ends after this entry, or at this time.
    last: u64,
    until: u64,
    covered: BTreeSet<(ObjectName, u64)>,
    newest: BTreeMap<Key, ObjectName>,
    newest_memory: usize,
    /// The needed objects besides those in `newest`.
    needed: BTreeSet<ObjectName>,
}

impl Search<'_> {
    fn add_list(&mut self, Found { files, lines }: Found<CoveredObject, Vec<usize>>) {
        if lines.iter().flat_map(|(_, positions)| positions).any(|position| *position >= files.len()) {
            return;
        }
        let objects: Vec<Option<(ObjectName, u64)>> = files.into_iter().map(|file| self.if_replayed(file)).collect();
        for (key, positions) in lines {
            let changes = positions.into_iter().filter_map(|position| objects[position]).map(|(name, _)| name);
            if key.0.starts_with(self.in_order) {
                self.needed.extend(changes);
            } else if let Some(newest) = changes.max_by_key(|name| name.last) {
                self.add_if_newest(key, newest);
            }
        }
        self.covered.extend(objects.into_iter().flatten());
    }

    /// The name and the size of an object, unless the replay may end before its end.
    fn if_replayed(&self, (first, last, at, bytes): CoveredObject) -> Option<(ObjectName, u64)> {
        (last <= self.last && at <= self.until).then_some((ObjectName { first, last, at }, bytes))
    }

    /// Takes note of an object that changes a key, unless a newer one does.
    fn add_if_newest(&mut self, key: Key, object: ObjectName) {
        if let Some(known) = self.newest.get_mut(&key) {
            *known = std::cmp::max_by_key(*known, object, |name| name.last);
        } else if self.newest_memory < MAX_NEWEST_BYTES {
            self.newest_memory += memory_of(&key);
            self.newest.insert(key, object);
        } else {
            self.needed.insert(object);
        }
    }

    /// The covered objects that share no entry with a needed one.
    fn finish(mut self) -> Skippable {
        self.needed.extend(self.newest.into_values());
        let stretches = stretches_of(self.needed);
        let is_apart =
            |name: &ObjectName| stretches.range(..=name.last).next_back().is_none_or(|(_, last)| *last < name.first);
        self.covered.retain(|(name, _)| is_apart(name));
        Skippable(self.covered)
    }
}

/// Joins objects that overlap. Returns the last entry of each stretch, by its first one.
fn stretches_of(objects: BTreeSet<ObjectName>) -> BTreeMap<u64, u64> {
    let mut stretches = BTreeMap::new();
    for ObjectName { first, last, .. } in objects {
        match stretches.last_entry() {
            Some(mut open) if first <= *open.get() => *open.get_mut() = last.max(*open.get()),
            _ => drop(stretches.insert(first, last)),
        }
    }
    stretches
}

impl Directory {
    /// Finds the objects that don't matter for these `keys`, in a replay from the entry `after` to the entry `last` or the
    /// time `until`. Of the keys with the prefix `in_order`, each change matters.
    pub fn find_skippable(
        &self,
        keys: &KeyRanges,
        in_order: &[u8],
        (after, last, until): (u64, u64, u64),
    ) -> io::Result<Skippable> {
        let is_replayed = |subject| match subject {
            Subject::Log { first, last: own_last, at } => own_last > after && first <= last && at <= until,
            Subject::Base { .. } => false,
        };
        let mut search = Search {
            in_order,
            last,
            until,
            covered: BTreeSet::new(),
            newest: BTreeMap::new(),
            newest_memory: 0,
            needed: BTreeSet::new(),
        };
        self.search_key_lists(is_replayed, keys, |found| {
            search.add_list(found);
            Ok(())
        })?;
        Ok(search.finish())
    }
}
