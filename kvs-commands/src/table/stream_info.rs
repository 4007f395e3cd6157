//! Implements `XINFO`, which describes a stream, its consumer groups and their consumers.

use kvs_engine::collection::{Consumer, Group, Pending, Stream};

use super::collections::end_ranks;
use super::stream_groups::no_group_in;
use super::streams::{entries, id_value};
use crate::args::{Args, Key, Keys, integer, lower};
use crate::draft::Draft;
use crate::row::{READ, Row, parent_row, row};
use crate::value::{Failure, Result, Value};

const KEY: Keys = Keys::at(2, 2, 1);
/// The entries in a node of Redis' radix tree.
const NODE_ENTRIES: u64 = 100;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("xinfo", &[
        row("xinfo|consumers key group", 4, READ, KEY, consumers, "Describes the consumers of a group."),
        row("xinfo|groups key", 3, READ, KEY, groups, "Describes the consumer groups."),
        row("xinfo|stream key [FULL [COUNT count]]", -3, READ, KEY, stream,
            "Returns the length, the last id and both ends."),
    ], "Describes a stream and its consumer groups."),
];

/// `XINFO STREAM key [FULL [COUNT count]]`.
fn stream(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut stream = open(draft, &args.key())?;
    let full_count = match args.rest() {
        [] => None,
        [full] if lower(full) == "full" => Some(10),
        [full, option, count] if lower(full) == "full" && lower(option) == "count" => {
            Some(u64::try_from(integer(count)?).map_or(10, |count| if count == 0 { u64::MAX } else { count }))
        }
        _ => return Err(Failure::syntax()),
    };
    let len = stream.len();
    let first_id = stream.range(0..len.min(1))?.first().map_or(0, |(id, _)| *id);
    // Clients read each field of Redis without a check. A stream here has no radix tree, and no record of removed
    // entries, so it appears as one that was just loaded.
    let mut fields = vec![
        ("length", Value::count(len)),
        ("radix-tree-keys", Value::count(len.div_ceil(NODE_ENTRIES))),
        ("radix-tree-nodes", Value::count(len.div_ceil(NODE_ENTRIES) + 1)),
        ("last-generated-id", id_value(stream.last_id())),
        ("max-deleted-entry-id", id_value(0)),
        ("entries-added", Value::count(len)),
        ("recorded-first-entry-id", id_value(first_id)),
    ];
    if let Some(count) = full_count {
        fields.push(("entries", Value::Array(entries(stream.range(0..len.min(count))?))));
        let groups =
            stream.groups().all()?.into_iter().map(|(name, group)| whole_group(&mut stream, &name, group, count));
        fields.push(("groups", Value::Array(groups.collect::<Result<_>>()?)));
    } else {
        fields.push(("groups", Value::count(stream.groups().len()?)));
        for (name, is_last) in [("first-entry", false), ("last-entry", true)] {
            fields.push((name, entries(stream.range(end_ranks(1, len, is_last))?).pop().unwrap_or(Value::Nil)));
        }
    }
    Ok(Value::fields(fields))
}

/// `XINFO GROUPS key`.
fn groups(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut stream = open(draft, &args.key())?;
    let groups = stream.groups().all()?.into_iter().map(|(name, group)| {
        let consumers = ("consumers", Value::count(stream.groups().count_consumers(&name)?));
        let pending = ("pending", Value::count(stream.groups().count_pending(&name, None)?));
        let fields = [("name", Value::Bytes(name)), consumers, pending];
        Ok(Value::fields(fields.into_iter().chain(position(&mut stream, group)?)))
    });
    groups.collect::<Result<_>>().map(Value::Array)
}

/// `XINFO CONSUMERS key group`.
fn consumers(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, group, now) = (args.key(), args.word(), draft.now());
    let mut stream = open(draft, &key)?;
    stream.groups().get(group)?.ok_or_else(|| no_group_in(&key, group))?;
    let consumers = stream.groups().consumers(group)?.into_iter().map(|(name, Consumer { seen_at, active_at })| {
        let pending = Value::count(stream.groups().count_pending(group, Some(&name))?);
        Ok(Value::fields([
            ("name", Value::Bytes(name)),
            ("pending", pending),
            ("idle", Value::count(now.saturating_sub(seen_at))),
            ("inactive", active_at.map_or(Value::Integer(-1), |at| Value::count(now.saturating_sub(at)))),
        ]))
    });
    consumers.collect::<Result<_>>().map(Value::Array)
}

/// A group with its consumers, and the first `count` pending entries of each.
fn whole_group(stream: &mut Stream, name: &[u8], group: Group, count: u64) -> Result<Value> {
    let mut fields = vec![("name", Value::bytes(name))];
    fields.extend(position(stream, group)?.into_iter().chain(pending(stream, name, None, count)?));
    let consumers = stream.groups().consumers(name)?.into_iter().map(|(consumer, Consumer { seen_at, active_at })| {
        let pending = pending(stream, name, Some(&consumer), count)?;
        let active_at = active_at.map_or(Value::Integer(-1), Value::count);
        let fields =
            [("name", Value::Bytes(consumer)), ("seen-time", Value::count(seen_at)), ("active-time", active_at)];
        Ok(Value::fields(fields.into_iter().chain(pending)))
    });
    fields.push(("consumers", Value::Array(consumers.collect::<Result<_>>()?)));
    Ok(Value::fields(fields))
}

fn position(stream: &mut Stream, Group { last_id, entries_read }: Group) -> Result<[(&'static str, Value); 3]> {
    Ok([
        ("last-delivered-id", id_value(last_id)),
        ("entries-read", entries_read.map_or(Value::Nil, Value::count)),
        ("lag", Value::count(stream.len() - stream.count_below(last_id, true)?)),
    ])
}

fn pending(stream: &mut Stream, group: &[u8], of: Option<&[u8]>, count: u64) -> Result<[(&'static str, Value); 2]> {
    let describe = |Pending { id, consumer, delivered_at, deliveries }| {
        let consumer = of.is_none().then_some(Value::Bytes(consumer));
        Value::Array(
            [id_value(id)].into_iter().chain(consumer).chain([delivered_at, deliveries].map(Value::count)).collect(),
        )
    };
    let first = stream.groups().pending(group, of, 0..=u128::MAX, count)?.into_iter().map(describe).collect();
    Ok([("pel-count", Value::count(stream.groups().count_pending(group, of)?)), ("pending", Value::Array(first))])
}

fn open<'d, 's>(draft: &'d mut Draft<'_, 's>, key: &Key) -> Result<Stream<'d, 's>> {
    Some(draft.stream(key)?).filter(Stream::exists).ok_or_else(Failure::no_such_key)
}
