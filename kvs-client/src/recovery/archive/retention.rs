//! Lists the archive periodically, which also finds missing objects, and deletes what is older than `--keep`.
//!
//! Invariants:
//! * The newest base before that time stays, with everything after it. The bases after a flush are empty and valid, so
//!   their number says nothing.
//! * Only the timelines that the running store has continued or replaced are deleted. Another one may be the last copy
//!   of a store that has started empty.
//! * A base is deleted before its log, and a key list before the files that it covers.

use std::fs;
use std::time::{Duration, Instant};

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Directory, Timeline, time};
use kvs_protocol::shards::Slots;

use super::state::State;
use crate::error::{Error, cannot_read, cannot_write};
use crate::output::print_info;
use crate::recovery::backup;
use crate::transfer::files;

/// The longest time between two listings.
const MAX_INTERVAL: Duration = Duration::from_hours(1);
/// A listing takes a request for each hour of the archive. The pause after it is this part of the archive's length, so
/// that all listings take about as many requests an hour.
const LENGTH_PER_INTERVAL: u64 = 7 * 24;
const TASK: &str = "listing";

/// Runs until the program ends.
pub(super) async fn run(state: &State) {
    let (mut now, mut read_at) = (time::now(), Instant::now());
    loop {
        let listed = state.list();
        // A clock that jumps ahead must not make everything old, so this time follows it at twice the normal speed.
        let passed_ms = u64::try_from(2 * read_at.elapsed().as_millis()).unwrap_or(0);
        (now, read_at) = (time::now().min(now + passed_ms), Instant::now());
        // A failed deletion can wait.
        let pause = listed.as_ref().map_or(state.interval, |catalogue| pause_after(state, catalogue));
        state.report(TASK, listed.and_then(|catalogue| clean_up(state, &catalogue, &state.running(), now)).err());
        tokio::time::sleep(pause).await;
    }
}

fn pause_after(state: &State, catalogue: &Catalogue) -> Duration {
    let length_ms = catalogue.ranges().first().map_or(0, |(start, _)| time::now().saturating_sub(*start));
    let by_cost = Duration::from_millis(length_ms / LENGTH_PER_INTERVAL).max(6 * state.interval);
    by_cost.min(MAX_INTERVAL).min(state.keep / 4).max(state.interval)
}

fn clean_up(state: &State, catalogue: &Catalogue, running: &[Timeline], now: u64) -> Result<(), Error> {
    let Some(catalogue) = running.first().map(|own| catalogue.named(own.store())) else { return Ok(()) };
    // A dead store must not lose its archive, and neither must one whose archiver has a wrong clock.
    let keep_ms = u64::try_from(state.keep.as_millis()).unwrap_or(u64::MAX);
    let oldest = catalogue.end().unwrap_or(0).min(now).saturating_sub(keep_ms);
    let is_running = |timeline: &Timeline| running.iter().any(|own| own.id == timeline.id);
    // A shard that was removed has given away its slots.
    let is_own = |last: &&Timeline| is_running(last) || last.slots_at(u64::MAX).is_some_and(Slots::is_empty);
    let own = catalogue.histories().filter_map(|history| Some(history.lineage(history.last().filter(is_own)?.id)));
    let mut has_deleted = false;
    for timeline in own.flatten() {
        let directory = state.directory(timeline.id);
        directory.delete_abandoned();
        let is_old = !is_running(timeline) && timeline.last_time() < oldest;
        // The objects `BEGIN` show that the store does not continue the former data.
        if is_old && catalogue.former_data().is_none() {
            delete_whole(&directory)?;
            print_info(&format!("deleted {}, which is older than --keep", timeline.id));
            has_deleted = true;
        } else if let Some(from) = is_old.then_some(u64::MAX).or_else(|| first_needed(timeline, oldest, keep_ms))
            && delete_before(&directory, from)?
        {
            print_info(&format!("deleted the part of {} that is older than --keep", timeline.id));
            has_deleted = true;
        }
    }
    if has_deleted {
        state.list()?;
    }
    running.iter().try_for_each(|own| state.end_predecessors(own.id))
}

/// The `from` of the first base that a restore to the time `oldest` needs; `None` if everything is needed. It must be
/// old enough by the wall clock and by the times of the entries, because either may have jumped.
fn first_needed(timeline: &Timeline, oldest: u64, keep_ms: u64) -> Option<u64> {
    let oldest_entry = timeline.runs.last()?.at.saturating_sub(keep_ms);
    let mut usable = timeline.runs.iter().flat_map(|run| timeline.bases_in(*run));
    let old = usable.rfind(|(mark, _)| timeline.wall_time(mark.index, mark.at) <= oldest && mark.at <= oldest_entry);
    old.map(|(_, base)| base.from)
}

/// Deletes a timeline. `BEGIN` is last, so that the next listing finds what an interruption has left.
fn delete_whole(directory: &Directory) -> Result<(), Error> {
    delete_before(directory, u64::MAX)?;
    for entry in directory.location.list().unwrap_or_default().iter().filter(|entry| entry.file.is_none()) {
        delete(&directory.location.join(&entry.name), std::iter::empty())?;
    }
    let last = [directory.outcome(), directory.end(), directory.begin()].map(|record| record.name());
    let records = directory.records().map_err(|error| cannot_read(directory.location.shown(), &error))?;
    let others = records.names().iter().filter(|name| !last.contains(name)).cloned();
    delete(&directory.location, others.chain(last.clone()))
}

/// Deletes the bases before the one with the entries up to `from`, and the log that only they need. Returns whether
/// there was any.
fn delete_before(directory: &Directory, from: u64) -> Result<bool, Error> {
    let unreadable = |error| cannot_read(directory.location.shown(), &error);
    let lists = directory.key_lists_before(from).map_err(unreadable)?;
    if !lists.is_empty() {
        delete(&directory.keys(), lists.into_iter())?;
    }
    let mut bases: Vec<u64> = directory.bases().map_err(unreadable)?.into_iter().map(|(from, _)| from).collect();
    bases.sort_unstable();
    bases.dedup();
    bases.iter().filter(|old| **old < from).try_for_each(|old| backup::remove_with_remains(&directory.base(*old)))?;
    for name in directory.reservations_before(from).map_err(unreadable)? {
        delete(&directory.base(from).parent(), [name].into_iter())?;
    }
    let mut has_deleted = false;
    for hour in directory.hours(0).map_err(unreadable)? {
        let objects = Directory::objects(&hour).map_err(unreadable)?;
        let old: Vec<_> = objects.iter().filter(|(name, _)| name.last <= from).collect();
        has_deleted |= !old.is_empty();
        delete(&hour, old.iter().map(|(name, _)| directory.object(*name).name()))?;
        if old.len() < objects.len() {
            break;
        }
    }
    let old = directory.marks().map_err(unreadable)?.into_iter().filter(|(index, _)| *index <= from);
    let marks: Vec<_> = old.flat_map(|(index, kind)| directory.mark(index, kind)).collect();
    marks.first().into_iter().try_for_each(|first| delete(&first.parent(), marks.iter().map(Location::name)))?;
    Ok(has_deleted)
}

/// Deletes some objects of a directory, and the directory if it is empty then.
pub(super) fn delete(directory: &Location, mut names: impl Iterator<Item = String>) -> Result<(), Error> {
    let deleted = match directory {
        Location::Local(path) => {
            names.try_for_each(|name| files::remove(&path.join(name))).map(|()| drop(fs::remove_dir(path)))
        }
        Location::Remote(object) => object.bucket.delete(&names.map(|name| object.key_of(&name)).collect::<Vec<_>>()),
    };
    deleted.map_err(|error| cannot_write(directory.shown(), &error))
}
