//! Implements the commands that read and store whole strings, or a range of their bytes.

use kvs_engine::{Action, Held, Kind};
use kvs_protocol::limits::MAX_BATCH_CHANGES;
use kvs_protocol::refusal::Refusal;

use super::range::{REDIS_MAX_STRING_BYTES, clamped};
use super::set_options::{Condition, SetOptions, time_option};
use super::time::{MILLISECONDS, SECONDS, Unit};
use crate::args::{ALL_KEYS, Args, Key, Keys, NO_KEY, ONE_KEY, lower};
use crate::draft::Draft;
use crate::label::Label;
use crate::movable::Movable;
use crate::row::{DELETE, NewExpiry, READ, REMOVE, Row, WRITE, row};
use crate::value::{Failure, OK, Result, Value};

const PAIRS: Keys = Keys::at(1, -1, 2);

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("get key", 2, READ, ONE_KEY, get, "Returns the value of a key.").label(Label::Get).returns_values(),
    row("set key value [NX | XX | IFEQ old | IFNE old] [GET] \
        [EX seconds | PX ms | EXAT unix-seconds | PXAT unix-ms | KEEPTTL]",
        -3, WRITE, ONE_KEY, set, "Stores a value, with a condition and an expiry.")
        .event(b'$', "set").label(Label::Set).new_expiry(NewExpiry::ByOption),
    row("setnx key value", 3, WRITE, ONE_KEY, setnx, "Stores a value if the key does not exist.")
        .event(b'$', "set").label(Label::SetIf),
    row("setex key seconds value", 4, WRITE, ONE_KEY, |draft, args| setex(draft, args, SECONDS),
        "Stores a value for some seconds.").event(b'$', "set").label(Label::Set).new_expiry(NewExpiry::Always),
    row("psetex key milliseconds value", 4, WRITE, ONE_KEY, |draft, args| setex(draft, args, MILLISECONDS),
        "Stores a value for a while.").event(b'$', "set").label(Label::Set).new_expiry(NewExpiry::Always),
    row("getset key value", 3, WRITE, ONE_KEY, getset, "Stores a value and returns the old one.").event(b'$', "set")
        .label(Label::SetIf).returns_values(),
    row("getdel key", 2, REMOVE, ONE_KEY, getdel, "Returns the value of a key and removes the key.").event(b'g', "del")
        .label(Label::Take).returns_values(),
    row("getex key [EX seconds | PX ms | EXAT unix-seconds | PXAT unix-ms | PERSIST]", -2, REMOVE, ONE_KEY, getex,
        "Returns a value and changes its expiry.").event(b'g', "expire").label(Label::Transaction).returns_values(),
    row("mget key...", -2, READ, ALL_KEYS, mget, "Returns the values of keys.")
        .label(Label::Get).returns_values().per_key(),
    row("mset (key value)...", -3, WRITE, PAIRS, mset, "Stores several values.").event(b'$', "set").label(Label::Batch),
    row("msetnx (key value)...", -3, WRITE, PAIRS, msetnx, "Stores several values if none of the keys exists.")
        .event(b'$', "set")
        .label(Label::Transaction),
    row("msetex numkeys (key value)... [NX | XX] [EX seconds | PX ms | EXAT unix-seconds | PXAT unix-ms | KEEPTTL]",
        -4, WRITE, NO_KEY.and_computed(), msetex, "Stores several values, with a condition and an expiry.")
        .event(b'$', "set").label(Label::Transaction).new_expiry(NewExpiry::ByOption).movable(Movable::CountedPairs(1)),
    row("delifeq key value", 3, DELETE, ONE_KEY, delifeq, "Removes a key if it has this value.").event(b'g', "del"),
    row("delex key [IFEQ value | IFNE value]", -2, DELETE, ONE_KEY, delex, "Removes a key, depending on its value.")
        .event(b'g', "del"),
    row("strlen key", 2, READ, ONE_KEY, strlen, "Returns the length of a value.").label(Label::Length),
    row("append key value", 3, WRITE, ONE_KEY, append, "Appends to a value; returns its length.")
        .event(b'$', "append").label(Label::Add),
    row("getrange key first last", 4, READ, ONE_KEY, getrange, "Returns a part of a value.")
        .label(Label::Get).returns_values(),
    row("substr key first last", 4, READ, ONE_KEY, getrange, "Returns a part of a value.")
        .label(Label::Get).returns_values(),
    row("setrange key offset value", 4, WRITE, ONE_KEY, setrange, "Overwrites a part of a value; returns its length.")
        .event(b'$', "setrange"),
];

/// `GET key`.
fn get(draft: &mut Draft, mut args: Args) -> Result<Value> {
    draft.value(&args.key()).map(Value::bytes_or_nil)
}

/// `SET key value [NX | XX | IFEQ old | IFNE old] [GET] [EX seconds | PX ms | EXAT time | PXAT time | KEEPTTL]`.
fn set(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let value = args.word();
    let options = SetOptions::parse(args, draft.now())?;
    let old = if options.returns_old { draft.value(&key)? } else { None };
    let is_stored = options.condition.holds(draft, &key)?;
    if is_stored {
        options.store(draft, &key, value)?;
    }
    if options.returns_old {
        return Ok(Value::bytes_or_nil(old));
    }
    Ok(if is_stored { OK } else { Value::Nil })
}

/// `SETNX key value`.
fn setnx(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let is_new = !draft.exists(&key)?;
    if is_new {
        draft.put(&key, Held::new(args.word().to_vec(), None))?;
    }
    Ok(Value::flag(is_new))
}

/// `SETEX key seconds value`.
fn setex(draft: &mut Draft, mut args: Args, unit: Unit) -> Result<Value> {
    let key = args.key();
    let expires_at = unit.positive_time(args.word(), draft.now(), args.command)?;
    draft.put(&key, Held::new(args.word().to_vec(), Some(expires_at)))?;
    Ok(OK)
}

/// `GETSET key value`.
fn getset(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let old = draft.value(&key)?;
    draft.put(&key, Held::new(args.word().to_vec(), None))?;
    Ok(Value::bytes_or_nil(old))
}

/// `GETDEL key`.
fn getdel(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let old = draft.value(&key)?;
    draft.remove(&key)?;
    Ok(Value::bytes_or_nil(old))
}

/// `DELIFEQ key value`.
fn delifeq(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    Ok(Value::flag(Condition::Equal(args.word()).holds(draft, &key)? && draft.remove(&key)?))
}

/// `DELEX key [IFEQ value | IFNE value]`. As in Redis, the condition of a missing key is not checked.
fn delex(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let (option, value) = match args.rest() {
        [] => return draft.remove(&key).map(Value::flag),
        [option, value] => (lower(option), *value),
        _ => return Err(Failure::wrong_count(args.command)),
    };
    let Some(kind) = draft.kind(&key)? else { return Ok(Value::flag(false)) };
    if kind != Kind::String {
        return Err(Failure::invalid("Key should be of string type if conditions are specified"));
    }
    let condition = match &option[..] {
        "ifeq" => Condition::Equal(value),
        "ifne" => Condition::Different(value),
        "ifdeq" | "ifdne" => return Err(Failure::invalid("digests are not supported; use IFEQ or IFNE")),
        _ => return Err(Failure::invalid("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")),
    };
    Ok(Value::flag(condition.holds(draft, &key)? && draft.remove(&key)?))
}

/// `GETEX key [EX seconds | PX ms | EXAT time | PXAT time | PERSIST]`.
fn getex(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let mut persists = false;
    let mut time = None;
    while let Some(option) = args.option() {
        match &option[..] {
            "persist" if time.is_none() => persists = true,
            _ if persists => return Err(Failure::syntax()),
            _ => time = Some(time_option(&option, &mut args, time)?),
        }
    }

    let now = draft.now();
    let (value, is_unchanged) = draft.change_string(&key, |mut string| {
        if !string.exists() {
            return Ok((None, false));
        }
        let expires_at = time.map(|(unit, time)| unit.positive_time(time, now, "getex")).transpose()?;
        let value = string.read(0..usize::MAX)?;
        let is_unchanged = expires_at == string.expires_at();
        if (persists || time.is_some()) && !is_unchanged {
            string.set_expiry(expires_at)?;
        }
        Ok((Some(value), is_unchanged))
    })?;

    if is_unchanged && time.is_some() {
        draft.touch(&key);
    }
    Ok(Value::bytes_or_nil(value))
}

/// `MGET key [key ...]`. A collection counts as missing. A value that can't be read becomes an error in the array.
fn mget(draft: &mut Draft, args: Args) -> Result<Value> {
    let value_of = |held: Option<Held>| held.filter(|held| held.kind == Kind::String).map(|held| held.value);
    let mut values = Vec::new();
    let (mut bytes, mut loan) = (0, kvs_memory::Loan::default());
    for key in args.keys() {
        Failure::check_reply(bytes, draft.scripts.program_limits(), &mut loan)?;
        let value = draft.get(&key).map(value_of);
        bytes += value.iter().flatten().map(Vec::len).sum::<usize>();
        values.push(value.map_or_else(Value::Error, Value::bytes_or_nil));
    }
    Ok(Value::Array(values))
}

/// `MSET key value [key value ...]`.
fn mset(draft: &mut Draft, args: Args) -> Result<Value> {
    put_all(draft, pairs(args)?).map(|()| OK)
}

/// `MSETNX key value [key value ...]`.
fn msetnx(draft: &mut Draft, args: Args) -> Result<Value> {
    let pairs = pairs(args)?;
    for (key, _) in &pairs {
        if draft.exists(key)? {
            return Ok(Value::flag(false));
        }
    }
    put_all(draft, pairs).map(|()| Value::flag(true))
}

/// `MSETEX numkeys key value [key value ...] [NX | XX] [EX seconds | PX ms | EXAT time | PXAT time | KEEPTTL]`.
fn msetex(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let count = args.at_least(1, "invalid numkeys value")?;
    if count > args.rest().len() as u64 / 2 {
        return Err(Failure::invalid("wrong number of key-value pairs"));
    }
    let mut pairs = Vec::new();
    for _ in 0..count {
        let name = args.word();
        pairs.push((args.computed_key(name)?, args.word()));
    }
    let options = SetOptions::parse(args, draft.now())?;
    for (key, _) in &pairs {
        if !options.condition.holds(draft, key)? {
            return Ok(Value::flag(false));
        }
    }
    for (key, value) in &pairs {
        options.store(draft, key, value)?;
    }
    Ok(Value::flag(true))
}

fn pairs<'a>(mut args: Args<'a>) -> Result<Vec<(Key<'a>, &'a [u8])>> {
    match (args.rest().len() / 2, args.rest().len() % 2) {
        (_, 1) => Err(Failure::wrong_count(args.command)),
        (pairs @ 0..=MAX_BATCH_CHANGES, _) => Ok((0..pairs).map(|_| (args.key(), args.word())).collect()),
        (pairs, _) => Err(Failure::too_large(format_args!(
            "MSET of {pairs} pairs is larger than the limit of {MAX_BATCH_CHANGES}"
        ))),
    }
}

fn put_all(draft: &mut Draft, pairs: Vec<(Key, &[u8])>) -> Result<()> {
    pairs.into_iter().try_for_each(|(key, value)| draft.put(&key, Held::new(value.to_vec(), None)))
}

/// `STRLEN key`.
fn strlen(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::count(draft.open_string(&args.key())?.length()))
}

/// `APPEND key value`.
fn append(draft: &mut Draft, mut args: Args) -> Result<Value> {
    draft.update(&args.key(), Action::Append { value: args.word().to_vec() })
}

/// `GETRANGE key first last`. Negative positions count from the end.
fn getrange(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let first = args.integer()?;
    let last = args.integer()?;

    let mut string = draft.open_string(&key)?;
    let is_reversed = first < 0 && last < 0 && first > last;
    let range = if is_reversed { 0..0 } else { clamped(first, last, string.length()) };
    Ok(Value::Bytes(string.read(range)?))
}

/// `SETRANGE key offset value`.
fn setrange(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let offset = args.integer()?;
    let part = args.word();

    let offset = usize::try_from(offset).map_err(|_| Failure::invalid("offset is out of range"))?;
    if part.is_empty() {
        return Ok(Value::count(draft.open_string(&key)?.length()));
    }
    let end = offset.saturating_add(part.len());
    if end > REDIS_MAX_STRING_BYTES {
        return Err(Failure::too_large(Refusal::StringTooLong.opening()));
    }
    draft.change_string(&key, |mut string| {
        string.write(offset, part)?;
        let length = string.length();
        string.save()?;
        Ok(Value::count(length))
    })
}
