//! Implements the hidden command by which a server begins a [flush](kvs_engine::flushes), on its own store or on its
//! leader. Clients can't send it.

use kvs_engine::flushes::Flush;
use kvs_protocol::ErrorCode;
use kvs_protocol::archive;
use kvs_protocol::channels::FLUSH_NOTE;

use super::scripts::ANY_KEY;
use crate::args::{Args, NO_KEY};
use crate::draft::Draft;
use crate::row::{INSPECT, REMOVE, Row, row};
use crate::value::{Failure, Result, Value};

/// The word that stands for all databases.
pub(crate) const ALL_DATABASES: &str = "*";

pub(crate) const FLUSH: &Row =
    &row("flush id database prefix", 4, REMOVE, ANY_KEY, flush, "Begins a flush; returns 0 during another one.");

/// Stands for the steps by which a member of 0.10.0 begins a flush. If they were unknown, it would remove the keys one
/// batch at a time.
pub(crate) const FLUSH_OF_0_10: &Row =
    &row("flushbegin", -1, INSPECT, NO_KEY, |_, _| Err(during_upgrade()), "Refuses the flush of an older member.");

/// The error for a flush in a group with a member of 0.10.0.
pub(crate) fn during_upgrade() -> Failure {
    let text = "cannot flush now: a member still runs 0.10.0; try again when all members are upgraded";
    Failure { code: ErrorCode::Busy, text: text.to_owned() }
}

fn flush(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let id = args.integer()?.cast_unsigned();
    let database = database(&mut args)?;
    let prefix = args.word().to_vec();
    if draft.is_flushing(database) {
        return Ok(Value::flag(false));
    }

    let is_whole = prefix.is_empty();
    // The flush of an empty database must not hide an earlier one from `before-flush`.
    if let Some(keys @ 1..) = draft.begin_flush(Flush { id, database, prefix })?
        && is_whole
    {
        let note = serde_json::to_vec(&archive::Flush { database, keys }).expect("numbers can be written as JSON");
        draft.publish(FLUSH_NOTE.to_vec(), note)?;
    }
    Ok(Value::flag(true))
}

fn database(args: &mut Args) -> Result<Option<u8>> {
    if args.rest().first() == Some(&ALL_DATABASES.as_bytes()) {
        args.word();
        return Ok(None);
    }
    args.database_number().map(Some)
}
