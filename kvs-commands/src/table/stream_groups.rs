//! Implements the commands that manage the consumer groups of a stream, and that deliver entries to their consumers.

use kvs_engine::collection::{Consumer, Group, Pending, Stream};

use super::collections::blocked;
use super::streams::{ReadOptions, entries, entry, entry_value, id_value, parse_id};
use crate::args::{Args, Key, Keys, NO_KEY, ONE_KEY, quoted};
use crate::draft::Draft;
use crate::limits::MAX_DELIVERED_ENTRIES;
use crate::movable::Movable;
use crate::row::{Awaited, FETCH, FINISH, REMOVE, Row, WRITE, parent_row, row};
use crate::value::{Failure, OK, Result, Value};

const KEY: Keys = Keys::at(2, 2, 1);
/// A read that finds nothing records its consumer's time only after this long, in milliseconds. Each record is a
/// write, which wakes a consumer of each group.
const SEEN_INTERVAL_MS: u64 = 1000;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("xgroup", &[
        row("xgroup|create key group (id | $) [MKSTREAM] [ENTRIESREAD count]", -5, WRITE, KEY, set_position,
            "Creates a group that reads after an id."),
        row("xgroup|createconsumer key group consumer", 5, WRITE, KEY, create_consumer, "Adds a consumer to a group."),
        row("xgroup|delconsumer key group consumer", 5, REMOVE, KEY, remove_consumer,
            "Removes a consumer and its pending entries."),
        row("xgroup|destroy key group", 4, REMOVE, KEY, destroy, "Removes a group."),
        row("xgroup|setid key group (id | $) [ENTRIESREAD count]", -5, REMOVE, KEY, set_position,
            "Sets the id after which a group reads."),
    ], "Manages the consumer groups of a stream."),
    row("xreadgroup GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key... id...",
        -7, FETCH, NO_KEY.and_computed(), xreadgroup, "Delivers entries to a consumer.").blocks(Awaited::Group)
        .movable(Movable::Streams(4)),
    row("xack key group id...", -4, FINISH, ONE_KEY, xack, "Acknowledges entries; returns how many were pending."),
];

/// `XGROUP CREATE key group id | $ [MKSTREAM] [ENTRIESREAD count]`, and `XGROUP SETID` without `MKSTREAM`.
fn set_position(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, name, id, creates) = (args.key(), args.word(), args.word(), args.command == "xgroup|create");
    let (mut makes_stream, mut entries_read) = (false, None);
    while let Some(option) = args.option() {
        match (&option[..], args.rest().len()) {
            ("mkstream", _) if creates => makes_stream = true,
            ("entriesread", 1..) => {
                let count = Some(args.integer()?).filter(|count| *count >= -1);
                let count = count.ok_or_else(|| Failure::invalid("value for ENTRIESREAD must be positive or -1"))?;
                entries_read = count.try_into().ok();
            }
            _ => {
                let command = if creates { "CREATE" } else { "SETID" };
                return Err(Failure::invalid(format_args!(
                    "unknown subcommand or wrong number of arguments for '{command}'. Try XGROUP HELP."
                )));
            }
        }
    }
    let mut stream = if makes_stream { draft.stream(&key)? } else { existing_stream(draft, &key)? };
    let (is_new, old) = (!stream.exists(), stream.groups().get(name)?);
    if !creates && old.is_none() {
        return Err(no_group_in(&key, name));
    }
    let last_id = match id {
        b"$" => stream.last_id(),
        b"-" if !creates => 0,
        b"+" if !creates => u128::MAX,
        id => parse_id(id, 0)?,
    };
    if creates && old.is_some() {
        return Err(Failure::new("BUSYGROUP Consumer Group name already exists"));
    }
    stream.groups().put(name, Group { last_id, entries_read })?;
    if is_new {
        draft.notify(b'n', "new", key.stored())?;
    }
    draft.notify(b't', if creates { "xgroup-create" } else { "xgroup-setid" }, key.stored()).map(|()| OK)
}

/// `XGROUP DESTROY key group`.
fn destroy(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, name) = (args.key(), args.word());
    let mut stream = existing_stream(draft, &key)?;
    if stream.groups().get(name)?.is_none() {
        return Ok(Value::flag(false));
    }
    stream.groups().remove(name)?;
    draft.notify(b't', "xgroup-destroy", key.stored()).map(|()| Value::flag(true))
}

/// `XGROUP CREATECONSUMER key group consumer`.
fn create_consumer(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, group, name) = (args.key(), args.word(), args.word());
    let is_new = stream_with_group(draft, &key, group)?.groups().consumer(group, name)?.is_none();
    if is_new {
        meet(draft, &key, (group, name), false)?;
    }
    Ok(Value::flag(is_new))
}

/// `XGROUP DELCONSUMER key group consumer`.
fn remove_consumer(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, group, name) = (args.key(), args.word(), args.word());
    let mut stream = stream_with_group(draft, &key, group)?;
    if stream.groups().consumer(group, name)?.is_none() {
        return Ok(Value::Integer(0));
    }
    let pending = stream.groups().remove_consumer(group, name)?;
    draft.notify(b't', "xgroup-delconsumer", key.stored()).map(|()| Value::count(pending))
}

/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]`. The id
/// `>` asks for new entries, and any other for the consumer's pending entries after it.
fn xreadgroup(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let ReadOptions { keys, count, timeout, reader, needs_ack } = ReadOptions::parse(&mut args)?;
    let reader @ (name, _) = reader.ok_or_else(|| Failure::invalid("Missing GROUP option for XREADGROUP"))?;
    let (now, count, mut found, mut bytes) = (draft.now(), count.min(MAX_DELIVERED_ENTRIES), Vec::new(), 0);
    for (key, id) in keys.iter().zip(args) {
        let mut stream = draft.stream(key)?;
        let group =
            stream.groups().get(name)?.ok_or_else(|| no_group(key, name, " in XREADGROUP with GROUP option"))?;
        let entries = match id {
            b">" => deliver(&mut stream, group, reader, count, needs_ack.then_some(now))?,
            b"$" | b"+" => {
                let id = quoted(id);
                return Err(Failure::invalid(format_args!(
                    "The {id} ID is meaningless in the context of XREADGROUP: you want to read the history of this \
                     consumer by specifying a proper ID, or use the > ID to get new messages. The {id} ID would just \
                     return an empty result set."
                )));
            }
            id => deliver_again(&mut stream, reader, parse_id(id, 0)?, count, now)?,
        };
        meet(draft, key, reader, id == b">" && !entries.is_empty())?;
        if id != b">" || !entries.is_empty() {
            found.push((Value::bytes(key.name()), Value::Array(entries).counted(&mut bytes)?));
        }
    }
    Ok(match (found.is_empty(), timeout) {
        (false, _) => Value::ByKey(found),
        (true, None) => Value::NilArray,
        (true, Some(timeout)) => blocked(&keys, timeout, Value::NilArray).into(),
    })
}

/// Moves a group past its next entries, and returns them. With `pending_since`, they wait for an acknowledgement.
fn deliver(
    stream: &mut Stream,
    group: Group,
    (name, consumer): (&[u8], &[u8]),
    count: u64,
    pending_since: Option<u64>,
) -> Result<Vec<Value>> {
    let first = stream.count_below(group.last_id, true)?;
    let found = stream.range(first..stream.len().min(first + count))?;
    if let Some(&(last_id, _)) = found.last() {
        let entries_read = Some(group.entries_read.unwrap_or(first).saturating_add(found.len() as u64));
        stream.groups().put(name, Group { last_id, entries_read })?;
    }
    for (&(id, _), delivered_at) in found.iter().zip(std::iter::from_fn(|| pending_since)) {
        stream.groups().put_pending(name, &Pending { id, consumer: consumer.into(), delivered_at, deliveries: 1 })?;
    }
    Ok(entries(found))
}

/// Returns a consumer's pending entries after an id. An entry that was removed from the stream has no fields.
fn deliver_again(
    stream: &mut Stream,
    (group, consumer): (&[u8], &[u8]),
    after: u128,
    count: u64,
    now: u64,
) -> Result<Vec<Value>> {
    let Some(first) = after.checked_add(1) else { return Ok(Vec::new()) };
    let (pending, mut bytes) = (stream.groups().pending(group, Some(consumer), first..=u128::MAX, count)?, 0);
    let again = |old: Pending| {
        let Some(found) = entry(stream, old.id)? else {
            return Ok(Value::Array(vec![id_value(old.id), Value::NilArray]));
        };
        let deliveries = old.deliveries.saturating_add(1);
        stream.groups().put_pending(group, &Pending { delivered_at: now, deliveries, ..old })?;
        entry_value(found).counted(&mut bytes)
    };
    pending.into_iter().map(again).collect()
}

/// `XACK key group id [id ...]`.
fn xack(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (mut stream, group, mut count) = (draft.stream(&args.key())?, args.word(), 0);
    if stream.groups().get(group)?.is_some() {
        for id in args {
            count += i64::from(stream.groups().remove_pending(group, parse_id(id, 0)?)?);
        }
    }
    Ok(Value::Integer(count))
}

/// Records that a consumer has asked for entries, and whether it has got one. Creates a missing consumer.
pub(super) fn meet(draft: &mut Draft, key: &Key, (group, name): (&[u8], &[u8]), is_active: bool) -> Result<()> {
    let (now, mut stream) = (draft.now(), draft.stream(key)?);
    let old = stream.groups().consumer(group, name)?;
    match old.filter(|_| !is_active) {
        Some(old) if now.saturating_sub(old.seen_at) < SEEN_INTERVAL_MS => {}
        Some(old) => stream.groups().renew_consumer(group, name, Consumer { seen_at: now, ..old })?,
        None => {
            stream.groups().put_consumer(group, name, Consumer { seen_at: now, active_at: is_active.then_some(now) })?
        }
    }
    if old.is_none() { draft.notify(b't', "xgroup-createconsumer", key.stored()) } else { Ok(()) }
}

fn existing_stream<'d, 's>(draft: &'d mut Draft<'_, 's>, key: &Key) -> Result<Stream<'d, 's>> {
    Some(draft.stream(key)?).filter(Stream::exists).ok_or_else(|| {
        Failure::invalid(
            "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
             option to create an empty stream automatically.",
        )
    })
}

fn stream_with_group<'d, 's>(draft: &'d mut Draft<'_, 's>, key: &Key, group: &[u8]) -> Result<Stream<'d, 's>> {
    let mut stream = existing_stream(draft, key)?;
    stream.groups().get(group)?.map(|_| stream).ok_or_else(|| no_group_in(key, group))
}

/// The error for a missing stream or group.
pub(super) fn no_group(key: &Key, group: &[u8], context: &str) -> Failure {
    Failure::new(format!("NOGROUP No such key '{}' or consumer group '{}'{context}", quoted(key.name()), quoted(group)))
}

/// The error for a missing group of an existing stream.
pub(super) fn no_group_in(key: &Key, group: &[u8]) -> Failure {
    Failure::new(format!("NOGROUP No such consumer group '{}' for key name '{}'", quoted(group), quoted(key.name())))
}
