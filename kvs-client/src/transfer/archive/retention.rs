//! Lists the archive periodically, which also finds missing objects, and deletes what is older than `--keep`.
//!
//! Invariants:
//! * The newest base before that time stays, with everything after it. The bases after a flush are empty and valid, so
//!   their number says nothing.
//! * The timelines of other data stay. They may be the last copy of a store that has started empty.
//! * A base is deleted before its log.

use std::time::Duration;

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Directory, Timeline, TimelineId, time};
use kvs_protocol::archive::{Base, Event};
use kvs_protocol::shards::Slots;

use super::state::State;
use super::write::delete;
use crate::error::{Error, cannot_read};
use crate::transfer::backup;

/// The longest time between two listings.
const MAX_INTERVAL: Duration = Duration::from_hours(1);
/// A listing takes a request for each hour of the archive. The pause after it is this part of the archive's length, so
/// that all listings take about as many requests an hour.
const LENGTH_PER_INTERVAL: u64 = 7 * 24;
const TASK: &str = "listing";

/// Runs until the program ends.
pub(super) async fn run(state: &State) {
    loop {
        let listed = state.list();
        // Nothing is archived before the first listing, and a failed deletion can wait.
        let pause = listed.as_ref().map_or(state.interval, |(catalogue, _)| pause_after(state, catalogue));
        match listed.and_then(|(catalogue, running)| clean_up(state, &catalogue, &running)) {
            Ok(()) => state.succeed(TASK),
            Err(error) => state.fail(TASK, &error),
        }
        tokio::time::sleep(pause).await;
    }
}

fn pause_after(state: &State, catalogue: &Catalogue) -> Duration {
    let length_ms = catalogue.ranges().first().map_or(0, |(start, _)| time::now().saturating_sub(*start));
    let by_cost = Duration::from_millis(length_ms / LENGTH_PER_INTERVAL).max(6 * state.interval);
    by_cost.min(MAX_INTERVAL).min(state.keep / 4).max(state.interval)
}

fn clean_up(state: &State, catalogue: &Catalogue, running: &[TimelineId]) -> Result<(), Error> {
    // A dead store must not lose its archive, and neither must one whose archiver has a wrong clock.
    let Some(&(_, end)) = catalogue.ranges().last() else { return Ok(()) };
    let oldest = end.min(time::now()).saturating_sub(u64::try_from(state.keep.as_millis()).unwrap_or(u64::MAX));
    let mut has_deleted = false;
    for (id, timeline) in catalogue.0.iter().filter(|(id, _)| is_own(catalogue, running, **id)) {
        if let Some(needed) = first_needed(timeline, running.contains(id), oldest) {
            has_deleted |= delete_before(&state.directory(*id), timeline, needed)?;
        }
    }
    if has_deleted { state.list().map(drop) } else { Ok(()) }
}

/// Whether a timeline has the data of the running store. A restore in place keeps the store's id.
fn is_own(catalogue: &Catalogue, running: &[TimelineId], id: TimelineId) -> bool {
    let last_base = |id: &TimelineId| Some(catalogue.0.get(id)?.bases().next_back()?.1);
    let Some(own) = last_base(&id) else { return false };
    match running.iter().find(|running| running.shard == id.shard) {
        Some(running) => last_base(running).is_some_and(|base| base.store_id == own.store_id),
        // A shard that was removed has given away its slots.
        None => {
            let timeline = &catalogue.0[&id];
            let slots = timeline.marks.iter().rev().find_map(|mark| match &mark.event {
                Event::Slots(slots) | Event::Base(Base { slots, .. }) => Some(slots),
                Event::Flush(_) => None,
            });
            slots.is_some_and(Slots::is_empty) && running.iter().filter_map(last_base).any(|it| it.store == own.store)
        }
    }
}

/// The `from` of the first base that a restore to the time `oldest` needs; `None` if everything is needed.
fn first_needed(timeline: &Timeline, is_running: bool, oldest: u64) -> Option<u64> {
    if !is_running && timeline.runs.last().is_none_or(|run| run.at < oldest) {
        return Some(u64::MAX);
    }
    let mut usable = timeline.runs.iter().flat_map(|run| timeline.bases_in(*run));
    usable.rfind(|(mark, _)| mark.at <= oldest).map(|(_, base)| base.from)
}

/// Deletes the bases before the one with the entries up to `from`, and the log that only they need. Returns whether
/// there was any.
fn delete_before(directory: &Directory, timeline: &Timeline, from: u64) -> Result<bool, Error> {
    let unreadable = |error| cannot_read(directory.location.shown(), &error);
    let mut bases: Vec<u64> = directory.bases().map_err(unreadable)?.into_iter().map(|(from, _)| from).collect();
    bases.sort_unstable();
    bases.dedup();
    bases.iter().filter(|old| **old < from).try_for_each(|old| backup::remove_with_remains(&directory.base(*old)))?;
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
    let marks: Vec<_> =
        timeline.marks.iter().filter(|mark| mark.index <= from).map(|mark| directory.mark(mark)).collect();
    marks.first().into_iter().try_for_each(|first| delete(&first.parent(), marks.iter().map(Location::name)))?;
    Ok(has_deleted)
}
