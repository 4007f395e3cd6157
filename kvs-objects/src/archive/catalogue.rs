//! Defines `Catalogue`, the summary of an archive, and lists it.
//!
//! Invariant: an object that can't be read affects only the times that need it. An outage fails the whole listing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use kvs_protocol::archive::{Event, Lead, Mark};
use serde::de::DeserializeOwned;

use super::history::History;
use super::layout::{Directory, MarkKind, ObjectName, PARALLEL, TimelineId, at_once};
use super::timeline::{Item, Timeline};
use crate::error::{is_denied, is_outage};
use crate::location::Location;
use crate::origin::{Wanted, choose_owner};

/// The maximum size of a mark, in bytes. Its slots may be thousands of ranges.
const MAX_RECORD_BYTES: u64 = 1024 * 1024;

/// The timelines of an archive.
#[derive(Debug, Clone, Default)]
pub struct Catalogue {
    /// The timelines that have any object.
    pub timelines: BTreeMap<TimelineId, Timeline>,
    /// Each object that can't be used, with the cause.
    pub damage: Vec<String>,
}

impl Catalogue {
    /// Lists the archive in a target.
    pub fn read(target: &Location) -> io::Result<Self> {
        let mut catalogue = Self::default();
        for directory in Directory::all(target)? {
            let timeline = catalogue.read_timeline(&directory)?;
            if timeline.begin.is_some() || !timeline.runs.is_empty() || !timeline.marks.is_empty() {
                catalogue.timelines.insert(timeline.id, timeline);
            }
        }
        Ok(catalogue)
    }

    /// Takes note of something that was written since the listing.
    pub fn add(&mut self, id: TimelineId, item: Item) {
        self.timelines.entry(id).or_insert_with(|| Timeline::new(id)).add(item);
    }

    /// Leaves out the timelines of other stores. The error tells the user how to name a store.
    pub fn of_store(self, wanted: Wanted<'_>) -> Result<Self, String> {
        let mut owners = self.stores();
        if let Wanted::Named(name) | Wanted::Own(Some(name)) = wanted {
            owners.extend(self.timelines.values().filter_map(Timeline::store).find(|known| *known == name));
        }
        Ok(self.named(choose_owner(&owners, wanted)?))
    }

    /// The timelines that may be of this store. Only two names tell two stores apart.
    #[must_use]
    pub fn named(&self, store: Option<&str>) -> Self {
        self.continued_by(store, None)
    }

    /// Like [`named`](Self::named), for a store whose data ended with this group and index when it was restored.
    #[must_use]
    pub fn continued_by(&self, store: Option<&str>, parent: Option<(u64, u64)>) -> Self {
        let mut own = self.clone();
        if let Some(store) = store {
            let names = self.aliases([store].into_iter().chain(parent.and_then(|it| self.giver(it))).collect());
            own.timelines.retain(|_, timeline| timeline.store().is_none_or(|name| names.contains(name)));
        }
        own
    }

    /// One name for each store that has any.
    #[must_use]
    pub fn stores(&self) -> BTreeSet<&str> {
        let names = self.timelines.values().filter_map(Timeline::store);
        names.filter_map(|name| self.aliases([name].into()).pop_first()).collect()
    }

    /// Adds the other names of a store. It gets a new one when it is handed over to another namespace.
    fn aliases<'a>(&'a self, mut names: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        let link = |timeline: &'a Timeline| {
            let (parent, index) = timeline.begin.as_ref()?.parent?;
            Some([timeline.store()?, self.giver((parent.group, index))?])
        };
        let links: Vec<_> = self.timelines.values().filter_map(link).collect();
        while let Some(link) = links.iter().find(|[one, other]| names.contains(one) != names.contains(other)) {
            names.extend(link);
        }
        names
    }

    /// The name of the store that was handed over at an entry.
    fn giver(&self, (group, index): (u64, u64)) -> Option<&str> {
        let gives = |timeline: &&Timeline| match timeline.end.and_then(|end| end.former) {
            Some(former) => former.group == group,
            None => timeline.id.group == group && timeline.hand_over().is_some_and(|it| it.index == index),
        };
        self.timelines.values().find(gives)?.store()
    }

    /// The history of a shard.
    #[must_use]
    pub fn history(&self, shard: u32) -> History<'_> {
        History::new(self.timelines.values().filter(|timeline| timeline.id.shard == shard).collect())
    }

    /// The history of each shard, in the order of the shards.
    pub fn histories(&self) -> impl Iterator<Item = History<'_>> {
        BTreeSet::from_iter(self.timelines.keys().map(|id| id.shard)).into_iter().map(|shard| self.history(shard))
    }

    fn read_timeline(&mut self, directory: &Directory) -> io::Result<Timeline> {
        // Marks are written before their objects, so in this order no listed object lacks its marks.
        let (mut timeline, sizes) = read_objects(directory, &[])?;
        let (mut items, mut damaged, bases) = (Vec::new(), Vec::new(), directory.bases()?);
        for marks in directory.marks()?.chunks(PARALLEL) {
            for (&(index, kind), read) in marks.iter().zip(at_once(marks, |it| Ok(read_mark(directory, *it, &bases)))?)
            {
                match self.unless_damaged(&directory.mark(index, kind)[0], read)? {
                    Some(item) => items.extend(item),
                    None => damaged.extend((kind != MarkKind::Base).then_some((index, kind))),
                }
            }
        }
        if !damaged.is_empty() {
            let last = timeline.runs.last().copied();
            timeline = read_objects(directory, &damaged)?.0;
            // The marks of the objects since the first listing were not read.
            timeline.runs.retain(|run| last.is_some_and(|last| run.first <= last.last));
            if let Some((run, last)) = timeline.runs.last_mut().zip(last) {
                (run.last, run.at) = (run.last.min(last.last), run.at.min(last.at));
            }
        }
        items.into_iter().for_each(|item| timeline.add(item));
        let base = timeline.bases().next_back().map_or(0, |(mark, _)| mark.index);
        timeline.bytes_since_base = sizes.iter().filter(|(first, _)| *first > base).map(|(_, bytes)| bytes).sum();
        let begin = self.unless_damaged(&directory.begin(), read_json(&directory.begin()))?;
        (timeline.is_begin_damaged, timeline.begin) = (begin.is_none(), begin.flatten());
        let end = self.unless_damaged(&directory.end(), read_json(&directory.end()))?;
        end.unwrap_or_else(|| Some(Default::default())).into_iter().for_each(|end| timeline.add(Item::End(end)));
        Ok(timeline)
    }

    /// Records the failure of a single object, and returns `None` for it.
    fn unless_damaged<T>(&mut self, object: &Location, read: io::Result<T>) -> io::Result<Option<T>> {
        match read {
            Err(error) if !is_outage(&error) => {
                self.damage.push(format!("{object}: {error}"));
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}

/// Lists the log. Also returns the first entry and the size of each hour. Without the slots or the clock of an entry,
/// no later time can be trusted, so such a `damaged` mark is a hole until the next base.
fn read_objects(directory: &Directory, damaged: &[(u64, MarkKind)]) -> io::Result<(Timeline, Vec<(u64, u64)>)> {
    let (mut timeline, mut sizes) = (Timeline::new(directory.id), Vec::new());
    for hours in directory.hours(0)?.chunks(PARALLEL) {
        for hour in at_once(hours, Directory::objects)? {
            sizes.extend(hour.first().map(|(name, _)| (name.first, hour.iter().map(|it| it.1).sum())));
            for (mut name, bytes) in hour {
                let ObjectName { first, last, .. } = name;
                for (index, kind) in damaged.iter().filter(|(index, _)| (first..=last).contains(index)) {
                    match kind {
                        MarkKind::Flush => timeline.damaged_flushes.push(name),
                        _ => name.first = index + 1,
                    }
                }
                timeline.add(Item::Object(name, bytes));
            }
        }
    }
    Ok((timeline, sizes))
}

/// Reads a mark; `None` if it or its base is being deleted.
fn read_mark(directory: &Directory, (index, kind): (u64, MarkKind), bases: &[(u64, bool)]) -> io::Result<Option<Item>> {
    let (objects, invalid) = (directory.mark(index, kind), |cause| Err(io::Error::new(ErrorKind::InvalidData, cause)));
    if kind == MarkKind::Clock {
        return Ok(read_any::<Lead>(&objects)?.map(Item::Lead));
    }
    let Some(mark) = read_any::<Mark>(&objects)? else { return Ok(None) };
    if (mark.index, MarkKind::of(&mark.event)) != (index, kind) {
        return invalid("it has the content of another mark".to_owned());
    }
    if let Event::Base(base) = &mark.event {
        if !bases.contains(&(base.from, true)) {
            return Ok(None);
        }
        let files = directory.base(base.from).list()?.into_iter().filter_map(|entry| entry.file);
        if let bytes @ 1.. = base.bytes.saturating_sub(files.map(|file| file.bytes).sum()) {
            return invalid(format!("the files of its base lack {bytes} bytes"));
        }
    }
    Ok(Some(Item::Mark(mark)))
}

/// Reads the first of some copies that can be read; `None` if all are missing.
fn read_any<T: DeserializeOwned>(copies: &[Location]) -> io::Result<Option<T>> {
    let mut failure = Ok(None);
    for copy in copies {
        match read_json(copy) {
            found @ Ok(Some(_)) => return found,
            other => failure = failure.and(other),
        }
    }
    failure
}

/// Reads a small object; `None` if it is missing.
pub(super) fn read_json<T: DeserializeOwned>(object: &Location) -> io::Result<Option<T>> {
    match object.read(MAX_RECORD_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        // Some services deny access to a missing object. A listing shows whether it exists.
        Err(error) if is_denied(&error) && object.info()?.is_none() => Ok(None),
        text => Ok(Some(serde_json::from_slice(&text?)?)),
    }
}
