//! Makes the *bases* of an archive: ordinary backups of one shard, each with a mark that places it in the log.
//!
//! Invariant: a backup is made between two reads of the position, so it has all entries up to the first position, and
//! none after the second.

use std::time::Duration;

use kvs_objects::Location;
use kvs_objects::archive::{Timeline, TimelineId};
use kvs_objects::origin::{Origin, whole_store};
use kvs_protocol::archive::{Base, Event, LogRequest, Mark};

use super::page;
use super::state::State;
use super::write::put_mark;
use crate::connection::session::Session;
use crate::error::{Error, cannot_read};
use crate::output::print_info;
use crate::transfer::backup::{self, directory};

/// The longest time between two bases.
const MAX_AGE: Duration = Duration::from_hours(24);
/// A new base is due when the compressed log since the last one has this size, and that of the last base. This bounds
/// the time of a replay. The entries themselves take about 4 GiB.
const MAX_LOG_BYTES: u64 = 768 << 20;

/// Whether a timeline needs a new base at the time `now`.
pub(super) fn is_due(timeline: &Timeline, keep: Duration, now: u64) -> bool {
    let Some(run) = timeline.runs.last() else { return false };
    timeline.bases().rfind(|(_, base)| run.first <= base.from + 1).is_none_or(|(mark, base)| {
        Duration::from_millis(now.saturating_sub(mark.at)) >= keep.min(MAX_AGE)
            || timeline.bytes_since_base > base.bytes.max(MAX_LOG_BYTES)
    })
}

/// Makes a base, and prints it.
pub(super) async fn make(state: &State, shard: u32, session: &mut Session) -> Result<(), Error> {
    let before = page::fetch(session, LogRequest::default(), |_| ()).await?;
    let id = TimelineId { shard, group: before.head.group };
    let location = state.directory(id).base(before.head.index);
    if let Location::Local(path) = &location {
        directory::make_parents(path)?;
    }
    let bytes = backup::download_one(session, &location).await?.bytes;
    let after = page::fetch(session, LogRequest::default(), |_| ()).await?;
    if after.head.group != id.group {
        return Err(Error::Data("the store was restored during its backup".to_owned()));
    }
    let Origin { store, store_id, .. } =
        Origin::of(&location).map_err(|error| cannot_read(location.shown(), &error))?;
    let store = store.map(|store| whole_store(&store, shard).to_owned());
    let base = Base {
        from: before.head.index,
        from_at: before.head_at,
        slots: after.slots,
        bytes,
        store,
        store_id,
        ..Base::default()
    };
    put_mark(state, id, Mark { index: after.head.index, at: after.head_at, event: Event::Base(base) })?;
    print_info(&format!("shard {shard}: made the base {location} of {bytes} bytes"));
    Ok(())
}
