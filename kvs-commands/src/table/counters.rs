//! Implements the commands of HyperLogLog counters, which are strings.

use kvs_engine::{Held, OpenString};
use kvs_protocol::ErrorCode;

use crate::args::{ALL_KEYS, Args, Key, ONE_KEY};
use crate::draft::Draft;
use crate::hyperloglog::{Counter, DENSE_HEADER, HEADER_BYTES, Invalid, Register, is_dense};
use crate::row::{READ, Row, WRITE, row};
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("pfadd key [element]...", -2, WRITE, ONE_KEY, pfadd,
        "Adds elements to a counter; returns whether it has changed.").event(b'$', "pfadd"),
    row("pfcount key...", -2, READ, ALL_KEYS, pfcount, "Estimates the number of distinct elements in counters."),
    row("pfmerge destination [source]...", -2, WRITE, ALL_KEYS, pfmerge,
        "Adds the elements of counters to the first one.").event(b'$', "pfadd"),
];

/// `PFADD key [element ...]`.
fn pfadd(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let mut string = draft.open_string(&key)?;
    let header = string.read(0..HEADER_BYTES)?;
    if is_dense(&header, string.length()) {
        let registers: Vec<_> = args.map(Register::of).collect();
        return draft.change_string(&key, |string| raise_dense(string, &header, &registers)).map(Value::flag);
    }

    let found = read(&mut string)?;
    let is_new = found.is_none();
    let mut counter = found.unwrap_or_default();
    let has_changed = args.fold(is_new, |has_changed, element| counter.add(element) | has_changed);
    if has_changed {
        write(draft, &key, &counter)?;
    }
    Ok(Value::flag(has_changed))
}

/// Reads and writes only the bytes from the first of the registers to the last. Returns whether one has changed.
fn raise_dense(mut string: OpenString, header: &[u8], registers: &[Register]) -> Result<bool> {
    let places = || registers.iter().map(|register| register.place());
    let start = places().map(|place| place.start).min().unwrap_or(0);
    let end = places().map(|place| place.end).max().unwrap_or(0);
    let mut bytes = string.read(start..end)?;

    let mut has_changed = false;
    for (register, place) in registers.iter().zip(places()) {
        has_changed |= register.raise_in(&mut bytes[place.start - start..place.end - start]);
    }
    if !has_changed {
        return Ok(false);
    }

    string.write(start, &bytes)?;
    // A counter that comes from Redis may have a cached count.
    if header != DENSE_HEADER {
        string.write(0, &DENSE_HEADER)?;
    }
    string.save()?;
    Ok(true)
}

/// `PFCOUNT key [key ...]`.
fn pfcount(draft: &mut Draft, mut args: Args) -> Result<Value> {
    if args.rest().len() > 1 {
        return Ok(Value::Integer(union(draft, args)?.count()));
    }
    let count = |string: &mut OpenString| Ok(read(string)?.unwrap_or_default().count());
    draft.open_string(&args.key())?.summary(count).map(Value::Integer)
}

/// `PFMERGE key [source ...]`.
fn pfmerge(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let counter = union(draft, args.clone())?;
    write(draft, &args.key(), &counter).map(|()| OK)
}

fn union(draft: &mut Draft, args: Args) -> Result<Counter> {
    let mut all = Counter::default();
    for key in args.keys() {
        all.merge(read(&mut draft.open_string(&key)?)?.unwrap_or_default());
    }
    Ok(all)
}

fn read(string: &mut OpenString) -> Result<Option<Counter>> {
    if !string.exists() {
        return Ok(None);
    }
    // The header already shows most other strings, however long they are.
    let is_counter = string.read(0..4)? == b"HYLL";
    let bytes = if is_counter { string.read(0..usize::MAX)? } else { Vec::new() };
    Counter::decode(&bytes).map(Some).map_err(|invalid| {
        let text = match invalid {
            Invalid::Header => "WRONGTYPE Key is not a valid HyperLogLog string value.",
            Invalid::Runs => "INVALIDOBJ Corrupted HLL object detected",
        };
        Failure { code: ErrorCode::WrongValue, text: text.to_owned() }
    })
}

fn write(draft: &mut Draft, key: &Key, counter: &Counter) -> Result<()> {
    let expires_at = draft.peek(key)?.and_then(|held| held.expires_at);
    draft.put(key, Held::new(counter.encode(), expires_at))
}
