//! Implements `DUMP` and `RESTORE`, with which cluster clients move a key to another slot.

use std::ops::Range;

use kvs_engine::collection::{Consumer, Group, Hash, Pending, Stream};
use kvs_engine::{Action, Expiry, ExpiryCondition, Held, Kind};

use super::time::{MILLISECONDS, UNIX_MILLISECONDS};
use crate::args::{Args, Key, ONE_KEY, integer};
use crate::draft::Draft;
use crate::payload::{Reader, Writer, damaged};
use crate::row::{READ, Row, WRITE, row};
use crate::value::{Failure, OK, Result, Value};

/// The number of elements that are read at once.
const PAGE_ELEMENTS: u64 = 1000;
/// The type of a payload in which the time of each field follows its value.
const HASH_WITH_TIMES: &[u8] = b"hashex";

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("dump key", 2, READ, ONE_KEY, dump, "Returns a value of any type as a payload for RESTORE."),
    row("restore key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]", -4, WRITE, ONE_KEY, restore,
        "Creates a key from a payload of DUMP.").event(b'g', "restore"),
];

/// `DUMP key`.
fn dump(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, mut out) = (args.key(), Writer::new());
    let Some(kind) = draft.kind(&key)? else { return Ok(Value::Nil) };
    let has_times = kind == Kind::Hash && draft.hash(&key)?.has_times();
    out.word(if has_times { HASH_WITH_TIMES } else { kind.name().as_bytes() });
    match kind {
        Kind::String => out.word(draft.value(&key)?.unwrap_or_default()),
        Kind::Hash => write_hash(&mut out, &mut draft.hash(&key)?, has_times)?,
        Kind::List => {
            let mut list = draft.list(&key)?;
            write_all(&mut out, list.len(), |ranks| list.range(ranks), Writer::word)?;
        }
        Kind::Set => {
            let mut set = draft.set(&key)?;
            write_all(&mut out, set.len(), |ranks| set.range(ranks), Writer::word)?;
        }
        Kind::SortedSet => {
            let mut set = draft.sorted_set(&key)?;
            write_all(
                &mut out,
                set.len(),
                |ranks| set.range(ranks),
                |out, (member, score)| {
                    out.word(member);
                    out.word(format!("{score:?}"));
                },
            )?;
        }
        Kind::Stream => write_stream(&mut out, &mut draft.stream(&key)?)?,
    }
    out.finish().map(Value::Bytes)
}

fn write_all<T>(
    out: &mut Writer,
    len: u64,
    mut read: impl FnMut(Range<u64>) -> kvs_engine::Result<Vec<T>>,
    write: impl Fn(&mut Writer, T),
) -> Result<()> {
    (0..len.div_ceil(PAGE_ELEMENTS)).map(|page| page * PAGE_ELEMENTS).try_for_each(|first| {
        read(first..len.min(first + PAGE_ELEMENTS))?.into_iter().for_each(|element| write(out, element));
        out.check_size()
    })
}

fn write_hash(out: &mut Writer, hash: &mut Hash, has_times: bool) -> Result<()> {
    write_all(
        out,
        hash.ranks().end,
        |ranks| hash.range_with_times(ranks),
        |out, visible| {
            let Some(((field, value), time)) = visible else { return };
            out.word(field);
            out.word(value);
            if has_times {
                out.numbers([time]);
            }
        },
    )
}

fn write_stream(out: &mut Writer, stream: &mut Stream) -> Result<()> {
    out.number(stream.last_id());
    out.number(stream.len());
    write_all(
        out,
        stream.len(),
        |ranks| stream.range(ranks),
        |out, (id, words)| {
            out.number(id);
            out.number(words.len() / 2);
            words.iter().for_each(|word| out.word(word));
        },
    )?;
    let mut groups = stream.groups();
    for (name, Group { last_id, entries_read }) in groups.all()? {
        let consumers = groups.consumers(&name)?;
        out.word(&name);
        out.number(last_id);
        out.numbers([entries_read]);
        out.number(consumers.len());
        for (consumer, Consumer { seen_at, active_at }) in consumers {
            let pending = groups.pending(&name, Some(&consumer), 0..=u128::MAX, u64::MAX)?;
            out.word(consumer);
            out.numbers([Some(seen_at), active_at]);
            out.number(pending.len());
            for Pending { id, delivered_at, deliveries, .. } in pending {
                out.number(id);
                out.numbers([delivered_at, deliveries].map(Some));
            }
            out.check_size()?;
        }
    }
    Ok(())
}

/// `RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`. Keys have no record of their use,
/// so the last two options have no effect.
fn restore(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, ttl, payload, mut replaces, mut unit) = (args.key(), args.word(), args.word(), false, MILLISECONDS);
    while let Some(option) = args.option() {
        match &option[..] {
            "replace" => replaces = true,
            "absttl" => unit = UNIX_MILLISECONDS,
            "idletime" if args.integer()? < 0 => return Err(Failure::invalid("Invalid IDLETIME value, must be >= 0")),
            "freq" if u8::try_from(args.integer()?).is_err() => {
                return Err(Failure::invalid("Invalid FREQ value, must be >= 0 and <= 255"));
            }
            "idletime" | "freq" => {}
            _ => return Err(Failure::syntax()),
        }
    }
    if !replaces && draft.exists(&key)? {
        return Err(Failure::new("BUSYKEY Target key name already exists."));
    }
    let expires_at = match integer(ttl)? {
        ..0 => return Err(Failure::invalid("Invalid TTL value, must be >= 0")),
        0 => None,
        _ => Some(unit.time(ttl, draft.now(), args.command)?),
    };
    let mut words = Reader::new(payload)?;
    draft.remove(&key)?;
    create(draft, &key, &mut words)?;
    if let Some(at) = expires_at {
        draft.update(&key, Action::Expire { expiry: Expiry::At(at), condition: ExpiryCondition::Always })?;
    }
    if words.is_empty() { Ok(OK) } else { Err(damaged()) }
}

fn create(draft: &mut Draft, key: &Key, words: &mut Reader) -> Result<()> {
    match words.word()? {
        b"string" => draft.put(key, Held::new(words.word()?.into(), None))?,
        b"hash" => _ = draft.hash(key)?.insert_all(&words.all(|words| Ok([words.word()?, words.word()?]))?)?,
        HASH_WITH_TIMES => read_hash_with_times(words, &mut draft.hash(key)?)?,
        b"list" => draft.list(key)?.insert_all(0, words.all(Reader::word)?)?,
        b"set" => _ = draft.set(key)?.insert_all(&words.all(Reader::word)?)?,
        b"zset" => draft.sorted_set(key)?.insert_all(&words.all(|words| Ok((words.word()?, words.number()?)))?)?,
        b"stream" => read_stream(words, &mut draft.stream(key)?)?,
        _ => return Err(damaged()),
    }
    Ok(())
}

fn read_hash_with_times(words: &mut Reader, hash: &mut Hash) -> Result<()> {
    let fields = words.all(|words| Ok(([words.word()?, words.word()?], words.optional()?)))?;
    hash.insert_all(&fields.iter().map(|(pair, _)| *pair).collect::<Vec<_>>())?;
    for ([field, _], time) in fields {
        hash.expire(field, time, ExpiryCondition::Always)?;
    }
    Ok(())
}

fn read_stream(words: &mut Reader, stream: &mut Stream) -> Result<()> {
    let last_id = words.number()?;
    for _ in 0..words.number::<u64>()? {
        let (id, pairs) = (words.number()?, words.number::<std::num::NonZeroU32>()?);
        stream.append(id, &(0..2 * u64::from(pairs.get())).map(|_| words.word()).collect::<Result<Vec<_>>>()?)?;
    }
    stream.set_last_id(last_id)?;
    let (mut groups, required) = (stream.groups(), |words: &mut Reader| words.optional()?.ok_or_else(damaged));
    while !words.is_empty() {
        let group = words.word()?;
        groups.put(group, Group { last_id: words.number()?, entries_read: words.optional()? })?;
        for _ in 0..words.number::<u64>()? {
            let consumer = words.word()?;
            groups.put_consumer(
                group,
                consumer,
                Consumer { seen_at: required(words)?, active_at: words.optional()? },
            )?;
            for _ in 0..words.number::<u64>()? {
                let (id, delivered_at, deliveries) = (words.number()?, required(words)?, required(words)?);
                groups.put_pending(group, &Pending { id, consumer: consumer.into(), delivered_at, deliveries })?;
            }
        }
    }
    Ok(())
}
