//! Makes the *bases* of an archive: ordinary backups of one shard, each with a mark that places it in the log.
//!
//! Invariants:
//! * A backup is made between two reads of the position, so it has all entries up to the first position, and none after
//!   the second.
//! * A base has one writer, although the archiver on a lost node may still run. The files of two members have the same
//!   names, so two writers would mix them.
//! * One thread makes the bases of all shards in turn, because an upload takes up to 50 MiB of memory.

use std::sync::Arc;
use std::time::Duration;

use kvs_objects::archive::{Item, Timeline};
use kvs_objects::origin::{Origin, whole_store};
use kvs_protocol::archive::{Base, Event, LogRequest, Mark};
use tokio::sync::{mpsc, oneshot};

use super::members::Members;
use super::page::{self, Position};
use super::retention;
use super::state::{State, in_thread};
use crate::connection::session::Session;
use crate::error::{Error, cannot_read, cannot_write};
use crate::output::print_info;
use crate::recovery::backup;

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

/// The queue of the bases to make. Each shard has at most one request in it.
#[derive(Clone)]
pub(super) struct Bases(mpsc::UnboundedSender<(Request, oneshot::Sender<()>)>);

struct Request {
    /// An entry that the backup will have.
    from: Position,
    session: Session,
    /// The named address of the shard.
    name: String,
}

impl Bases {
    /// Starts the thread.
    pub(super) fn start(state: Arc<State>) -> Result<Self, Error> {
        let (queue, mut requests) = mpsc::unbounded_channel::<(Request, oneshot::Sender<()>)>();
        in_thread(async move || {
            while let Some((request, done)) = requests.recv().await {
                let task = format!("base of shard {}", request.from.id.shard);
                let error = make(&state, request).await.err();
                if error.is_some() {
                    // The shard repeats its request only after this pause.
                    let pause = tokio::time::sleep(state.idle_period() / 2);
                    tokio::spawn(async {
                        pause.await;
                        drop(done);
                    });
                }
                state.report(&task, error);
            }
        })?;
        Ok(Self(queue))
    }

    /// Asks for a base. The channel closes when the shard may ask again.
    pub(super) fn request(&self, from: Position, members: &Members) -> oneshot::Receiver<()> {
        let (done, receiver) = oneshot::channel();
        let _ = self.0.send((Request { from, session: members.for_backup(), name: members.name() }, done));
        receiver
    }
}

/// Makes a base, and prints it.
async fn make(state: &State, Request { from, mut session, name }: Request) -> Result<(), Error> {
    let (shard, location) = (from.id.shard, state.directory(from.id).base(from.index));
    let reserved = state.directory(from.id).reserve_base(from.index);
    let Some(reservation) = reserved.map_err(|error| cannot_write(location.shown(), &error))? else {
        // The shard asks again, with a later entry.
        print_info(&format!("shard {shard}: another archiver has begun the base {location}"));
        return Ok(());
    };
    let lists = Box::new(state.base_lists(from.id, from.index));
    let report = backup::download_one(&mut session, &location, Some(lists)).await;
    // The retention deletes a reservation that stays.
    let _ = retention::delete(&reservation.parent(), [reservation.name()].into_iter());
    let bytes = report?.bytes;
    let after =
        page::fetch(&mut session, LogRequest { after: Some(from.entry()), ..LogRequest::default() }, |_| ()).await?;
    if !from.is_in(&after) {
        return Err(Error::Data("the store got other data during its backup".to_owned()));
    }
    let Origin { store, store_id, .. } =
        Origin::of(&location).map_err(|error| cannot_read(location.shown(), &error))?;
    let store = store.map(|store| whole_store(&store, shard).to_owned());
    let (slots, lead_ms, addresses) = (after.slots, after.lead_ms, state.addresses(&name));
    let base = Base { from: from.index, from_at: from.at, slots, bytes, store, store_id, lead_ms, addresses };
    state.put(from.id, Item::Mark(Mark { index: after.head.index, at: after.head_at, event: Event::Base(base) }))?;
    print_info(&format!("shard {shard}: made the base {location} of {bytes} bytes"));
    Ok(())
}
