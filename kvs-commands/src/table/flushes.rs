//! Implements the hidden commands by which a server runs a [flush](kvs_engine::flushes), on its own store or on its
//! leader. Clients can't send them. Each replies with an integer.

use kvs_engine::flushes::{Flush, FlushState, Notice};
use kvs_protocol::channels::KEYSPACE;

use super::scripts::ANY_KEY;
use crate::args::{Args, Keys, NO_KEY};
use crate::channels::notifications::{FLUSHED, Notification};
use crate::draft::Draft;
use crate::row::{INSPECT, REMOVE, Row, row};
use crate::value::{Result, Value};

/// The word that stands for all databases.
pub(crate) const ALL_DATABASES: &str = "*";
/// The reply for [`FlushState::Running`]. That of an idle state is not negative.
pub(crate) const RUNNING: i64 = -1;

pub(crate) const BEGIN_FLUSH: &Row =
    &row("flushbegin id database prefix", 4, REMOVE, ANY_KEY, begin, "Begins a flush; returns 0 during a pause.");
pub(crate) const SWEEP_FLUSH: &Row = &row(
    "flushsweep id quiet [key]...",
    -3,
    REMOVE,
    Keys::at(3, -1, 1),
    sweep,
    "Removes those keys that a flush hides; returns 0 if the flush was interrupted.",
);
pub(crate) const PAUSE_FLUSHES: &Row =
    &row("flushpause id database", 3, INSPECT, ANY_KEY, pause, "Delays further flushes, and returns their state.");
pub(crate) const END_FLUSH: &Row = &row("flushend id", 2, INSPECT, ANY_KEY, end, "Ends a flush or a pause.");
pub(crate) const FLUSH_STATE: &Row =
    &row("flushstate database", 2, INSPECT, NO_KEY, state, "Returns the state of the flushes.");

pub(crate) const ROWS: [&Row; 5] = [BEGIN_FLUSH, SWEEP_FLUSH, PAUSE_FLUSHES, END_FLUSH, FLUSH_STATE];

fn begin(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let id = args.integer()?.cast_unsigned();
    let database = database(&mut args)?;
    let prefix = args.word().to_vec();
    let notice = notice(draft, prefix.is_empty());
    Ok(Value::flag(draft.flushes().begin(Flush { id, database, prefix, notice })))
}

fn sweep(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let id = args.integer()?.cast_unsigned();
    // A client may have subscribed since the flush began.
    let notice = notice(draft, args.integer()? == 1);
    if !draft.flushes().renew(id, notice) {
        return Ok(Value::flag(false));
    }

    for key in args.keys() {
        draft.sweep(&key)?;
    }
    Ok(Value::flag(true))
}

fn pause(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let id = args.integer()?.cast_unsigned();
    let database = database(&mut args)?;
    draft.flushes().pause(id, database);
    Ok(state_of(draft, database))
}

fn end(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let id = args.integer()?.cast_unsigned();
    draft.flushes().end(id);
    Ok(Value::flag(true))
}

fn state(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let database = database(&mut args)?;
    Ok(state_of(draft, database))
}

fn state_of(draft: &mut Draft, database: Option<u8>) -> Value {
    Value::Integer(match draft.flushes().state(database) {
        FlushState::Running => RUNNING,
        FlushState::Idle(number) => (number >> 1).cast_signed(),
    })
}

fn database(args: &mut Args) -> Result<Option<u8>> {
    if args.rest().first() == Some(&ALL_DATABASES.as_bytes()) {
        args.word();
        return Ok(None);
    }
    args.database_number().map(Some)
}

/// A quiet flush replaces the notification `del`, which Redis does not send for `FLUSHDB`.
fn notice(draft: &Draft, is_quiet: bool) -> Option<Notice> {
    let replace: Notice = |key| (KEYSPACE.into(), Notification { class: b'g', event: FLUSHED, key }.encode());
    (is_quiet && draft.notified.has(b'g')).then_some(replace)
}
