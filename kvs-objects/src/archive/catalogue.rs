//! Defines `Catalogue`, the summary of an archive. Its size depends on the number of marks and holes, and not on the
//! number of objects.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use kvs_protocol::archive::{Base, Event, Mark};

use super::layout::{Directory, ObjectName, PARALLEL, TimelineId, at_once};
use crate::location::Location;
use crate::origin::{Wanted, choose_owner};

/// The timelines of an archive.
#[derive(Debug, Clone, Default)]
pub struct Catalogue(pub BTreeMap<TimelineId, Timeline>);

/// What an archive has of one group.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// The stretches of the log, oldest first. There is a hole between any two.
    pub runs: Vec<Run>,
    /// The marks, in the order of their entries.
    pub marks: Vec<Mark>,
    /// The size of the objects after the last base, in bytes.
    pub bytes_since_base: u64,
}

/// Entries without a hole. They are described like one object.
pub type Run = ObjectName;

/// Something that was written to a timeline.
#[derive(Debug, Clone)]
pub enum Item {
    /// An object of the log, and its size.
    Object(ObjectName, u64),
    /// A mark.
    Mark(Mark),
}

impl Catalogue {
    /// Lists the archive in a target. A base without its checksum file counts as missing.
    pub fn read(target: &Location) -> io::Result<Self> {
        let mut catalogue = Self::default();
        for directory in Directory::all(target)? {
            let timeline = catalogue.0.entry(directory.id).or_default();
            // Marks are written before their objects, so in this order no listed object lacks its marks.
            let mut objects = Timeline::default();
            let mut sizes = Vec::new();
            for hours in directory.hours(0)?.chunks(PARALLEL) {
                for hour in at_once(hours, Directory::objects)? {
                    sizes.extend(hour.first().map(|(name, _)| (name.first, hour.iter().map(|it| it.1).sum::<u64>())));
                    hour.into_iter().for_each(|(name, bytes)| objects.add(Item::Object(name, bytes)));
                }
            }
            let (marks, bases) = (directory.marks()?, directory.bases()?);
            let exists = |mark: &Mark| !matches!(&mark.event, Event::Base(base) if !bases.contains(&(base.from, true)));
            marks.into_iter().filter(exists).for_each(|mark| timeline.add(Item::Mark(mark)));
            let base = timeline.bases().next_back().map_or(0, |(mark, _)| mark.index);
            timeline.bytes_since_base = sizes.iter().filter(|(first, _)| *first > base).map(|(_, bytes)| bytes).sum();
            timeline.runs = objects.runs;
        }
        Ok(catalogue)
    }

    /// Leaves out the timelines of other stores. The error tells the user how to name a store.
    pub fn of_store(mut self, wanted: Wanted<'_>) -> Result<Self, String> {
        let owners: BTreeSet<&str> = self.0.values().filter_map(Timeline::store).collect();
        if let Some(owner) = choose_owner(&owners, wanted)? {
            self.0.retain(|_, timeline| timeline.store().is_none_or(|store| store == owner));
        }
        Ok(self)
    }
}

impl Timeline {
    /// Takes note of an item. Objects must be added in the order of their entries, and may be added twice.
    pub fn add(&mut self, item: Item) {
        match item {
            Item::Object(name, bytes) => {
                self.bytes_since_base += bytes;
                match self.runs.last_mut() {
                    Some(run) if name.last <= run.last => {}
                    Some(run) if name.first <= run.last + 1 => (run.last, run.at) = (name.last, name.at.max(run.at)),
                    _ => self.runs.push(name),
                }
            }
            Item::Mark(mark) if self.marks.contains(&mark) => {}
            Item::Mark(mark) => {
                if matches!(mark.event, Event::Base(_)) {
                    self.bytes_since_base = 0;
                }
                self.marks.insert(self.marks.partition_point(|known| known.index <= mark.index), mark);
            }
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

    /// The `namespace/name` of the store; `None` before the first base, and for a store without a name.
    #[must_use]
    pub fn store(&self) -> Option<&str> {
        self.bases().next_back()?.1.store.as_deref()
    }

    /// The times before and after each hole of the log. A gap lasts until the next base; `None` if there is none yet.
    pub fn gaps(&self) -> impl Iterator<Item = (u64, Option<u64>)> {
        let start = |run: Run| self.bases_in(run).next().map(|(mark, _)| mark.at);
        self.runs.windows(2).map(move |pair| (pair[0].at, start(pair[1])))
    }
}
