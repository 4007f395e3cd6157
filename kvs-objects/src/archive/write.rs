//! Writes the objects of a timeline. A file is complete and durable, or absent.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, lchown};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use kvs_protocol::archive::{Event, Mark, Page};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tempfile::NamedTempFile;

use super::catalogue::read_json;
use super::layout::{Directory, MarkKind, ObjectName, RESERVED};
use super::log::LogWriter;
use super::records::{End, Outcome};
use super::timeline::{Item, Timeline};
use crate::error::is_outage;
use crate::location::Location;

/// Only the owner can read a file, like the data files of a server.
const FILE_MODE: u32 = 0o600;
/// The extension of a file while it is written.
const UNFINISHED: &str = "new";
/// An older unfinished file counts as abandoned. If its writer still runs, that write fails.
const MAX_WRITE_TIME: Duration = Duration::from_hours(1);
/// How often a conditional write is repeated after a conflict with another write, and the pause before each repetition.
const CONFLICT_RETRIES: u32 = 10;
const CONFLICT_PAUSE: Duration = Duration::from_millis(200);

impl Directory {
    /// Writes an item other than an object of the log.
    pub fn put(&self, item: &Item) -> io::Result<()> {
        let (objects, content) = match item {
            Item::Begin(begin) => (vec![self.begin()], json!(begin)),
            Item::End(end) => return self.finish(*end).map(drop),
            Item::Lead(lead) => (self.mark(lead.index, MarkKind::Clock), json!(lead)),
            Item::Mark(mark) => (self.mark(mark.index, MarkKind::of(&mark.event)), json!(mark)),
            Item::Object(..) => return Err(io::ErrorKind::InvalidInput.into()),
        };
        objects.iter().try_for_each(|object| put(object, format!("{content}\n").into_bytes()))
    }

    /// Reads the object `END`; `None` while the timeline goes on.
    pub fn read_end(&self) -> io::Result<Option<End>> {
        read_json(&self.end())
    }

    /// Ends the timeline, unless it has ended. Returns the end that holds.
    pub fn finish(&self, end: End) -> io::Result<End> {
        write_once(&self.end(), &end)
    }

    /// Reads the object `OUTCOME`; `None` while no hand-over is decided.
    pub fn read_outcome(&self) -> io::Result<Option<Outcome>> {
        read_json(&self.outcome())
    }

    /// Decides a hand-over, unless it is decided. Returns the outcome that holds.
    pub fn decide(&self, outcome: Outcome) -> io::Result<Outcome> {
        write_once(&self.outcome(), &outcome)
    }

    /// Returns whether the standby with this id is the only one that may take over. A repeated call gives the same result.
    pub fn claim(&self, id: u64) -> io::Result<bool> {
        // A standby of 0.10.0 writes only the outcome.
        if self.read_outcome()? == Some(Outcome::Taken) {
            return Ok(read_json(&self.winner())? == Some(id));
        }
        Ok(write_once(&self.winner(), &id)? == id)
    }

    /// Fails if this process could not [`decide`](Self::decide).
    pub fn check_writable(&self) -> io::Result<()> {
        put(&self.standby(), Vec::new())
    }

    /// Reserves the name of a base. Returns the reservation, which the caller deletes after its upload; `None` if
    /// another archiver has begun a base of that name.
    ///
    /// Each archiver lists after its own write, so at most one of two finds itself alone. That needs no conditional
    /// write, which some services ignore.
    pub fn reserve_base(&self, from: u64) -> io::Result<Option<Location>> {
        let own = self.base(from).with_suffix(&format!("{RESERVED}{}", getrandom::u64()?));
        put(&own, Vec::new())?;
        let objects = self.bases()?.into_iter().filter(|(other, _)| *other == from);
        Ok((objects.count() <= 1).then_some(own))
    }

    /// Deletes the files that interrupted writes have left. A file that can't be deleted stays for the next call.
    pub fn delete_abandoned(&self) {
        let Location::Local(root) = &self.location else { return };
        let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path());
        let directories = [root.clone(), root.join("bases"), root.join("keys"), root.join("marks")];
        for path in directories.into_iter().chain(list(root.join("log"))).flat_map(list) {
            if is_abandoned(&path) {
                let _ = fs::remove_file(path);
            }
        }
    }

    /// Writes the marks of a page that `timeline` lacks, and then its object. `after` is the index and the time of the
    /// entry before the page. Adds the items to `timeline`, and returns them.
    pub fn append(
        &self,
        timeline: &mut Timeline,
        (after, after_at): (u64, u64),
        page: &Page,
        object: LogWriter,
    ) -> io::Result<Vec<Item>> {
        // The entries of a move between shards have no time of their own.
        let timed =
            |mark: &Mark| Item::Mark(Mark { at: if mark.at == 0 { after_at } else { mark.at }, ..mark.clone() });
        let mut items = Vec::new();
        for item in page.leads.iter().copied().map(Item::Lead).chain(page.marks.iter().map(timed)) {
            match &item {
                Item::Lead(lead) if !lead.differs_from(timeline.lead_at(lead.index)) => continue,
                Item::Mark(Mark { index, event: Event::Slots(slots), .. })
                    if timeline.slots_at(index - 1) == Some(slots) =>
                {
                    continue;
                }
                _ => self.put(&item)?,
            }
            timeline.add(item.clone());
            items.push(item);
        }
        let name = ObjectName { first: after + 1, last: after + page.entries, at: page.at.max(after_at) };
        let object = object.finish();
        let item = Item::Object(name, object.len() as u64);
        put(&self.object(name), object)?;
        timeline.add(item.clone());
        items.push(item);
        Ok(items)
    }
}

/// Writes a record, unless the object exists. Returns the record that the object has.
pub(super) fn write_once<T: Serialize + DeserializeOwned>(object: &Location, record: &T) -> io::Result<T> {
    // Some services ignore the condition of a write.
    if let Some(earlier) = read_json::<T>(object)? {
        return Ok(earlier);
    }
    let bytes = format!("{}\n", json!(record)).into_bytes();
    let mut retries = 0;
    while let Err(error) = create(object, bytes.clone()) {
        if is_outage(&error) {
            return Err(error);
        }
        if let Some(winner) = read_json::<T>(object)? {
            return Ok(winner);
        }
        // The service has no conditional writes, or the file system has no links.
        if error.kind() == io::ErrorKind::Unsupported || matches!(object, Location::Local(_)) {
            put(object, bytes)?;
            break;
        }
        if error.kind() != io::ErrorKind::ResourceBusy || retries == CONFLICT_RETRIES {
            return Err(error);
        }
        retries += 1;
        thread::sleep(CONFLICT_PAUSE);
    }
    read_json::<T>(object)?.ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// Writes an object, and fails if it exists.
fn create(location: &Location, bytes: Vec<u8>) -> io::Result<()> {
    let path = match location {
        Location::Local(path) => std::path::absolute(path)?,
        Location::Remote(object) => return object.bucket.create(&object.key, bytes),
    };
    write_beside(&path, &bytes)?.persist_noclobber(&path)?;
    settle(&path)
}

pub(super) fn put(location: &Location, bytes: Vec<u8>) -> io::Result<()> {
    let path = match location {
        Location::Local(path) => std::path::absolute(path)?,
        Location::Remote(object) => return object.bucket.put(&object.key, bytes),
    };
    write_beside(&path, &bytes)?.persist(&path)?;
    settle(&path)
}

/// Writes and fsyncs a file in the directory of `path`. Its name is random, so that no other writer can publish it, and
/// begins with a dot, so that no listing takes it for an object.
fn write_beside(path: &Path, bytes: &[u8]) -> io::Result<NamedTempFile> {
    let missing: Vec<&Path> = path.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
    missing
        .into_iter()
        .rev()
        .try_for_each(|directory| fs::create_dir_all(directory).and_then(|()| settle(directory)))?;

    // The errors of `tempfile_in` would have the random name, so the archiver would report each retry as a new problem.
    let open = |name: &Path| File::options().write(true).create_new(true).mode(FILE_MODE).open(name);
    let suffix = format!(".{UNFINISHED}");
    let unfinished =
        tempfile::Builder::new().prefix(".").suffix(&suffix).make_in(path.parent().unwrap_or(path), open)?;
    unfinished.as_file().write_all(bytes)?;
    unfinished.as_file().sync_all()?;
    Ok(unfinished)
}

/// Whether an interrupted write has left this file.
fn is_abandoned(path: &Path) -> bool {
    let age = || fs::symlink_metadata(path).ok()?.modified().ok()?.elapsed().ok();
    path.extension().is_some_and(|extension| extension == UNFINISHED) && age().is_some_and(|age| age > MAX_WRITE_TIME)
}

/// Makes a new name durable. It gets the owner of its directory, so that a restore by root locks no archiver out.
fn settle(path: &Path) -> io::Result<()> {
    let directory = File::open(path.parent().unwrap_or(path))?;
    // Only root may do this, and only root needs to.
    let _ = lchown(path, Some(directory.metadata()?.uid()), None);
    directory.sync_all()
}
