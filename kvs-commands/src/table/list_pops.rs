//! Implements the commands that take elements from the ends of lists, which makes a list a queue. None of them adds
//! data, so a queue drains on a full disk.

use super::collections::{NOT_POSITIVE, blocked, end, end_ranks, multi_pop, reversed_if, timeout};
use super::lists::{LEFT, RIGHT, push};
use crate::args::{Args, Key, Keys, NO_KEY, ONE_KEY, TWO_KEYS};
use crate::draft::Draft;
use crate::movable::Movable;
use crate::row::{Awaited, FETCH, POP, QueueUse, Row, row};
use crate::value::{Failure, Result, Value};

const ALL_BUT_LAST: Keys = Keys::at(1, -2, 1);
const ENDS: [&str; 2] = ["left", "right"];

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("lpop key [count]", -2, POP, ONE_KEY, |draft, args| lpop(draft, args, LEFT),
        "Takes elements from the left.").event(b'l', "lpop").queue(QueueUse::PopLeft),
    row("rpop key [count]", -2, POP, ONE_KEY, |draft, args| lpop(draft, args, RIGHT),
        "Takes elements from the right.").event(b'l', "rpop").queue(QueueUse::PopRight),
    row("blpop key... timeout", -3, POP, ALL_BUT_LAST, |draft, args| blpop(draft, args, LEFT), "LPOP that waits.")
        .event(b'l', "lpop")
        .blocks(Awaited::List).queue(QueueUse::PopLeft),
    row("brpop key... timeout", -3, POP, ALL_BUT_LAST, |draft, args| blpop(draft, args, RIGHT), "RPOP that waits.")
        .event(b'l', "rpop")
        .blocks(Awaited::List).queue(QueueUse::PopRight),
    row("lmove source destination (LEFT | RIGHT) (LEFT | RIGHT)", 5, FETCH, TWO_KEYS, lmove,
        "Moves an element to another list.").event(b'l', "lmove"),
    row("blmove source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout", 6, FETCH, TWO_KEYS, lmove,
        "LMOVE that waits.").event(b'l', "lmove").blocks(Awaited::List),
    row("rpoplpush source destination", 3, FETCH, TWO_KEYS, lmove, "LMOVE from the right to the left.")
        .event(b'l', "lmove"),
    row("brpoplpush source destination timeout", 4, FETCH, TWO_KEYS, lmove, "RPOPLPUSH that waits.")
        .event(b'l', "lmove").blocks(Awaited::List),
    row("lmpop numkeys key... (LEFT | RIGHT) [COUNT count]", -4, POP, NO_KEY.and_computed(), lmpop,
        "Takes elements from the first list that has some.").event(b'l', "lmpop").movable(Movable::Counted(1)),
    row("blmpop timeout numkeys key... (LEFT | RIGHT) [COUNT count]", -5, POP, NO_KEY.and_computed(), lmpop,
        "LMPOP that waits.").event(b'l', "lmpop").blocks(Awaited::List).movable(Movable::Counted(2)),
];

/// `LPOP key [count]` and `RPOP`.
fn lpop(draft: &mut Draft, mut args: Args, is_right: bool) -> Result<Value> {
    let key = args.key();
    let count = match args.rest() {
        [] => return Ok(Value::bytes_or_nil(pop(draft, &key, is_right, 1)?.pop())),
        [_] => args.at_least(0, NOT_POSITIVE)?,
        _ => return Err(Failure::wrong_count(args.command)),
    };
    if draft.exists(&key)? { pop(draft, &key, is_right, count).map(Value::strings) } else { Ok(Value::NilArray) }
}

/// `BLPOP key [key ...] timeout` and `BRPOP`.
fn blpop(draft: &mut Draft, mut args: Args, is_right: bool) -> Result<Value> {
    let keys: Vec<Key> = (1..args.rest().len()).map(|_| args.key()).collect();
    let timeout = timeout(args.word())?;
    for key in &keys {
        if let Some(element) = pop(draft, key, is_right, 1)?.pop() {
            return Ok(Value::strings([key.name().to_vec(), element]));
        }
    }
    Ok(blocked(&keys, timeout, Value::NilArray).into())
}

/// `LMOVE source destination LEFT | RIGHT LEFT | RIGHT`, `RPOPLPUSH source destination`, and both with a timeout.
fn lmove(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (from, to) = (args.key(), args.key());
    let ends = if args.rest().len() >= 2 { (end(&mut args, ENDS)?, end(&mut args, ENDS)?) } else { (RIGHT, LEFT) };
    let timeout = args.next().map(timeout).transpose()?;
    let mut source = draft.list(&from)?;
    let Some(element) = source.range(end_ranks(1, source.len(), ends.0))?.pop() else {
        return Ok(timeout.map_or(Value::Nil, |timeout| blocked(&[from], timeout, Value::Nil).into()));
    };
    // A list of one element that rotates must not disappear in between, because it would lose its expiry.
    if from != to || ends.0 != ends.1 {
        push(&mut draft.list(&to)?, &element, ends.1)?;
        pop(draft, &from, ends.0, 1)?;
    }
    Ok(Value::Bytes(element))
}

/// `LMPOP numkeys key [key ...] LEFT | RIGHT [COUNT count]`, and `BLMPOP timeout ...`.
fn lmpop(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let time = (args.command == "blmpop").then(|| args.word());
    let (keys, is_right, count) = multi_pop(&mut args, ENDS)?;
    let timeout = time.map(timeout).transpose()?;
    for key in &keys {
        let elements = pop(draft, key, is_right, count)?;
        if !elements.is_empty() {
            return Ok(Value::Array(vec![Value::bytes(key.name()), Value::strings(elements)]));
        }
    }
    Ok(timeout.map_or(Value::NilArray, |timeout| blocked(&keys, timeout, Value::NilArray).into()))
}

/// Removes up to `count` elements at one end, and returns them beginning at that end.
fn pop(draft: &mut Draft, key: &Key, is_right: bool, count: u64) -> Result<Vec<Vec<u8>>> {
    let mut list = draft.list(key)?;
    let ranks = end_ranks(count, list.len(), is_right);
    let elements = list.range(ranks.clone())?;
    list.remove_range(ranks)?;
    Ok(reversed_if(is_right, elements))
}
