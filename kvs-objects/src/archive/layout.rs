//! Names and lists the objects of an archive. Names that don't fit are ignored.

use std::fmt;
use std::io::{self, ErrorKind};
use std::thread;

use kvs_protocol::archive::Event;
use kvs_protocol::backup_record::CHECKSUMS_SUFFIX;
use serde::{Deserialize, Serialize};

use super::time;
use crate::bucket::Entry;
use crate::location::Location;

/// The directory of the archive in a target.
const ROOT: &str = "archive";
/// Ends the name of the second object of a mark.
const COPY_SUFFIX: &str = ".copy";
/// Follows the name of a base in the name of its reservation.
pub(super) const RESERVED: &str = ".reserved-";
/// The number of requests that run at the same time.
pub(super) const PARALLEL: usize = 16;
/// Objects or parts of them are downloaded together only up to this size, in bytes.
pub(super) const READ_AHEAD_BYTES: u64 = 8 << 20;

/// Names the log of one group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TimelineId {
    /// The number of the shard; 0 in a store without shards.
    pub shard: u32,
    /// The number of the group.
    pub group: u64,
    /// 0 for the first timeline of the group. A later one has the time of its start.
    pub branch: u64,
}

impl fmt::Display for TimelineId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "shard-{}-{}", self.shard, self.group)?;
        if self.branch == 0 { Ok(()) } else { write!(formatter, "-{}", self.branch) }
    }
}

impl From<TimelineId> for String {
    fn from(id: TimelineId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for TimelineId {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let parse = || {
            let (shard, rest) = name.strip_prefix("shard-")?.split_once('-')?;
            let (group, branch) = rest.split_once('-').unwrap_or((rest, "0"));
            Some(Self { shard: shard.parse().ok()?, group: group.parse().ok()?, branch: branch.parse().ok()? })
        };
        parse().ok_or("expected shard-SHARD-GROUP")
    }
}

/// The extension of a mark's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum MarkKind {
    /// A change of the clock's lead.
    Clock,
    /// A flush.
    Flush,
    /// A change of the slots.
    Slots,
    /// A complete base.
    Base,
}

impl MarkKind {
    pub(super) const fn of(event: &Event) -> Self {
        match event {
            Event::Flush(_) => Self::Flush,
            Event::Slots(_) => Self::Slots,
            Event::Base(_) => Self::Base,
        }
    }
}

/// Names an object of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    /// The index of its first entry.
    pub first: u64,
    /// The index of its last entry.
    pub last: u64,
    /// The time of its last entry, or a later one at which the log still ended there.
    pub at: u64,
}

/// The directory of a timeline.
#[derive(Clone)]
pub struct Directory {
    /// The timeline.
    pub id: TimelineId,
    /// The directory.
    pub location: Location,
}

impl Directory {
    /// The directory of a timeline in a target.
    #[must_use]
    pub fn new(target: &Location, id: TimelineId) -> Self {
        Self { id, location: target.join(ROOT).join(&id.to_string()) }
    }

    /// The directories of all timelines in a target.
    pub(super) fn all(target: &Location) -> io::Result<Vec<Self>> {
        let id_of = |entry: Entry| entry.name.try_into().ok();
        Ok(list(&target.join(ROOT))?.into_iter().filter_map(id_of).map(|id| Self::new(target, id)).collect())
    }

    /// The object that says what the timeline continues.
    #[must_use]
    pub fn begin(&self) -> Location {
        self.location.join("BEGIN")
    }

    /// The object that ends the timeline.
    #[must_use]
    pub fn end(&self) -> Location {
        self.location.join("END")
    }

    /// The object that decides a hand-over.
    #[must_use]
    pub fn outcome(&self) -> Location {
        self.location.join("OUTCOME")
    }

    /// The object that decides between standbys of one name.
    #[must_use]
    pub fn winner(&self) -> Location {
        self.location.join("WINNER")
    }

    /// The object with which a standby of 0.6.0 tests its right to write.
    #[must_use]
    pub fn standby(&self) -> Location {
        self.location.join("STANDBY")
    }

    /// The backup that has all entries up to `from`.
    #[must_use]
    pub fn base(&self, from: u64) -> Location {
        self.location.join("bases").join(&format!("{from:012}"))
    }

    /// The `from` of each base, and whether it is complete. A base can appear several times.
    pub fn bases(&self) -> io::Result<Vec<(u64, bool)>> {
        let base_of =
            |Entry { name, .. }| Some((name.split('.').next()?.parse().ok()?, name.ends_with(CHECKSUMS_SUFFIX)));
        Ok(list(&self.location.join("bases"))?.into_iter().filter_map(base_of).collect())
    }

    /// The names of the reservations for the bases before the one with the entries up to `from`.
    pub fn reservations_before(&self, from: u64) -> io::Result<Vec<String>> {
        let is_before = |name: &String| {
            name.split_once(RESERVED).is_some_and(|(base, _)| base.parse().is_ok_and(|base: u64| base < from))
        };
        Ok(list(&self.location.join("bases"))?.into_iter().map(|entry| entry.name).filter(is_before).collect())
    }

    /// The objects of a mark. No listing would notice a lost mark of an entry, so that mark has a copy.
    #[must_use]
    pub fn mark(&self, index: u64, kind: MarkKind) -> Vec<Location> {
        let object = self.location.join("marks").join(&format!("{index:012}.{kind}"));
        let copy = (kind != MarkKind::Base).then(|| object.with_suffix(COPY_SUFFIX));
        [object].into_iter().chain(copy).collect()
    }

    /// The entry and the kind of each mark, in the order of the entries.
    pub fn marks(&self) -> io::Result<Vec<(u64, MarkKind)>> {
        let mark_of = |Entry { name, .. }| {
            let (index, kind) = name.trim_end_matches(COPY_SUFFIX).split_once('.')?;
            Some((index.parse().ok()?, kind.parse().ok()?))
        };
        let mut marks: Vec<_> = list(&self.location.join("marks"))?.into_iter().filter_map(mark_of).collect();
        marks.sort_unstable();
        marks.dedup();
        Ok(marks)
    }

    /// An object of the log. The hours keep each listing short.
    #[must_use]
    pub fn object(&self, ObjectName { first, last, at }: ObjectName) -> Location {
        self.location.join("log").join(&time::hour(at)).join(&format!("{first:012}-{last:012}-{at}.gz"))
    }

    /// The directories of the log, from the hour of `since` on, oldest first.
    pub fn hours(&self, since: u64) -> io::Result<Vec<Location>> {
        let (log, first) = (self.location.join("log"), time::hour(since));
        let directories = list(&log)?.into_iter().filter(|entry| entry.file.is_none() && entry.name >= first);
        let mut names: Vec<String> = directories.map(|entry| entry.name).collect();
        names.sort_unstable();
        Ok(names.iter().map(|name| log.join(name)).collect())
    }

    /// The last object of the log that begins at or before an entry.
    pub fn last_object(&self, by: u64) -> io::Result<Option<ObjectName>> {
        for hour in self.hours(0)?.iter().rev() {
            let names = Self::objects(hour)?.into_iter().map(|(name, _)| name);
            if let Some(name) = names.filter(|name| name.first <= by).max_by_key(|name| name.last) {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// The objects of an hour in the order of their entries, each with its size.
    pub fn objects(hour: &Location) -> io::Result<Vec<(ObjectName, u64)>> {
        let object_of = |Entry { name, file }| {
            let mut numbers = name.strip_suffix(".gz")?.split('-').map(|number| number.parse().ok());
            let name = ObjectName { first: numbers.next()??, last: numbers.next()??, at: numbers.next()?? };
            (name.first <= name.last).then_some((name, file?.bytes)).filter(|(_, bytes)| *bytes > 0)
        };
        let mut objects: Vec<_> = list(hour)?.into_iter().filter_map(object_of).collect();
        objects.sort_unstable();
        Ok(objects)
    }
}

/// Lists a directory that may be missing.
pub(super) fn list(directory: &Location) -> io::Result<Vec<Entry>> {
    directory.list().or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(Vec::new()) } else { Err(error) })
}

/// Splits items into those that are read [at once](at_once). Only a single item may exceed `max_bytes`.
pub(super) fn batches<I>(mut items: &[I], max_bytes: u64, bytes_of: impl Fn(&I) -> u64) -> impl Iterator<Item = &[I]> {
    std::iter::from_fn(move || {
        let fits = |count: &usize| items[..*count].iter().map(&bytes_of).sum::<u64>() <= max_bytes;
        let count = (1..=items.len().min(PARALLEL)).rfind(fits).unwrap_or(1);
        items.split_off(..count)
    })
}

/// Calls `read` for each item on a thread of its own, because each request to a bucket waits for the network.
pub(super) fn at_once<I: Sync, T: Send>(items: &[I], read: impl Fn(&I) -> io::Result<T> + Sync) -> io::Result<Vec<T>> {
    thread::scope(|scope| {
        let spawn = |item| {
            thread::Builder::new().spawn_scoped(scope, {
                let read = &read;
                move || read(item)
            })
        };
        let threads = items.iter().map(spawn).collect::<io::Result<Vec<_>>>()?;
        threads.into_iter().map(|thread| thread.join().expect("a read does not panic")).collect()
    })
}
