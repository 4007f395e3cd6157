//! Decides for `restore --if-empty` whether a store without data continues its archive, starts empty, or must wait.
//!
//! Invariants:
//! * A store starts empty only if a complete listing has found no timeline and no damage.
//! * A store is restored only from its own history, and only if no other store has written that history lately.
//! * Once the archive has grown during the wait, only a user ends the wait.
//! * A refusal becomes a condition of a KvsStore, so its text does not change between attempts.

use std::io::{self, Write as _};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use kvs_objects::Location;
use kvs_objects::archive::{Catalogue, Timeline, TimelineId, Until, time};
use kvs_objects::origin::Wanted;
use kvs_protocol::termination::Refusal;

use super::choice::{list_archive, resolve};
use super::other_writer;
use crate::error::ServerError;

/// The silence of a timeline that records none, in milliseconds.
const DEFAULT_SILENCE_MS: u64 = 180_000;
/// The time between two listings during the wait for an upload.
const LISTING_INTERVAL: Duration = Duration::from_secs(3);

/// Whether the archive has data of `store` that may be restored into `directory`. Returns `false` for an empty
/// archive. If the last upload is recent, blocks until the archive has been silent.
pub(crate) fn may_restore(target: &Location, store: &str, until: Until, directory: &Path) -> Result<bool, ServerError> {
    let catalogue = list_archive(target)?;
    if catalogue.timelines.is_empty() {
        return match catalogue.damage.first() {
            None => Ok(false),
            Some(damage) => Err(ServerError::NotRestorable(
                Refusal::TimeNotArchived,
                format!("cannot tell whether the archive in {target} is empty: it can't use {damage}"),
            )),
        };
    }
    let own = own_history(target, store, catalogue)?;
    if !other_writer::is_recorded(directory, target)? {
        resolve(target, &own, until)?;
        if stays_silent(target, store, &own)? {
            return Ok(true);
        }
        other_writer::record(directory, target)?;
    }
    Err(ambiguous(format!(
        "another store is writing the archive in {target}, or did so while this one waited; make this store a standby, \
         or give it a path of its own. If the other store is lost for good, delete {}, or this store with its volume",
        directory.join(other_writer::NAME).display()
    )))
}

/// The timelines of a store. Refuses an archive of other stores, and one that belongs to a standby.
fn own_history(target: &Location, store: &str, catalogue: Catalogue) -> Result<Catalogue, ServerError> {
    let names = Vec::from_iter(catalogue.stores()).join(" and ");
    let Ok(own) = catalogue.of_store(Wanted::Named(store)) else {
        let names = if names.is_empty() { "a store without a name" } else { &names };
        return Err(ambiguous(format!(
            "the archive in {target} has no data of {store}, only of {names}; give this store a path of its own, or \
             restore that data with --from-store"
        )));
    };
    if let Some(end) = own.history(0).last().and_then(Timeline::hand_over) {
        return Err(ambiguous(format!(
            "the store in the archive in {target} was handed over to {}; make this store a standby, or give it a path \
             of its own",
            end.to
        )));
    }
    Ok(own)
}

/// Waits as long as an archiver waits for the path of another store, so that the restored store is archived at once.
/// Returns `false` if the archive grows meanwhile.
fn stays_silent(target: &Location, store: &str, own: &Catalogue) -> Result<bool, ServerError> {
    let wait = last_timelines(own).map(remaining_silence).max().unwrap_or_default();
    if wait.is_zero() {
        return Ok(true);
    }
    let _ = writeln!(
        io::stderr(),
        "the archive in {target} has a recent upload; waiting {} s to see whether another store still writes it",
        wait.as_secs_f64().ceil()
    );
    let deadline = Instant::now() + wait;
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        thread::sleep(left.min(LISTING_INTERVAL));
        if last_entries(&own_history(target, store, list_archive(target)?)?) != last_entries(own) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// An upload in the future has the time of a wrong clock, and at most doubles the wait.
fn remaining_silence(timeline: &Timeline) -> Duration {
    let silence_ms = timeline.begin.as_ref().map_or(DEFAULT_SILENCE_MS, |begin| begin.silence_ms);
    let left_ms = timeline.last_time().saturating_add(silence_ms).saturating_sub(time::now());
    Duration::from_millis(left_ms.min(silence_ms.saturating_mul(2)))
}

/// The last timeline of each shard.
fn last_timelines(catalogue: &Catalogue) -> impl Iterator<Item = &Timeline> {
    catalogue.histories().filter_map(|history| history.last())
}

fn last_entries(catalogue: &Catalogue) -> Vec<(TimelineId, Option<u64>)> {
    last_timelines(catalogue).map(|timeline| (timeline.id, timeline.runs.last().map(|run| run.last))).collect()
}

fn ambiguous(text: String) -> ServerError {
    ServerError::NotRestorable(Refusal::BackupAmbiguous, text)
}
