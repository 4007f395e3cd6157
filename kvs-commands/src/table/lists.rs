//! Implements the commands that add to lists, read them, and change them in the middle. The left end of a list has
//! index 0.

use kvs_engine::collection::List;

use super::collections::{end, end_ranks, ranks, reversed_if};
use crate::args::{Args, ONE_KEY};
use crate::draft::Draft;
use crate::row::{Awaited, FINISH, QueueUse, READ, REMOVE, Row, WRITE, row};
use crate::value::{Failure, OK, Result, Value};

pub(super) const LEFT: bool = false;
pub(super) const RIGHT: bool = true;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("lpush key element...", -3, WRITE, ONE_KEY, |draft, args| push_all(draft, args, LEFT, 0),
        "Adds elements on the left.").event(b'l', "lpush").queue(QueueUse::Push).adds_to(Awaited::List),
    row("rpush key element...", -3, WRITE, ONE_KEY, |draft, args| push_all(draft, args, RIGHT, 0),
        "Adds elements on the right.").event(b'l', "rpush").queue(QueueUse::Push).adds_to(Awaited::List),
    row("lpushx key element...", -3, WRITE, ONE_KEY, |draft, args| push_all(draft, args, LEFT, 1),
        "LPUSH to an existing list.").event(b'l', "lpush"),
    row("rpushx key element...", -3, WRITE, ONE_KEY, |draft, args| push_all(draft, args, RIGHT, 1),
        "RPUSH to an existing list.").event(b'l', "rpush"),
    row("linsert key (BEFORE | AFTER) pivot element", 5, WRITE, ONE_KEY, linsert,
        "Inserts an element before or after another one.").event(b'l', "linsert"),
    row("lset key index element", 4, WRITE, ONE_KEY, lset, "Replaces the element at an index.").event(b'l', "lset"),
    row("lrem key count element", 4, FINISH, ONE_KEY, lrem, "Removes elements with a value.").event(b'l', "lrem"),
    row("ltrim key first last", 4, REMOVE, ONE_KEY, ltrim, "Removes the elements outside of a range.")
        .event(b'l', "ltrim"),
    row("llen key", 2, READ, ONE_KEY, llen, "Returns the number of elements."),
    row("lindex key index", 3, READ, ONE_KEY, lindex, "Returns the element at an index."),
    row("lrange key first last", 4, READ, ONE_KEY, lrange, "Returns a range of elements."),
    row("lpos key element [RANK rank] [COUNT count] [MAXLEN length]", -3, READ, ONE_KEY, lpos,
        "Returns the indexes of an element."),
];

/// How many elements a search reads at first. Each further part is twice as long.
const SEARCH_ELEMENTS: u64 = 32;

/// `LPUSH key element [element ...]` and its variants. They add nothing to a list with fewer than `least` elements.
fn push_all(draft: &mut Draft, mut args: Args, is_right: bool, least: u64) -> Result<Value> {
    let mut list = draft.list(&args.key())?;
    let elements = args.rest().iter().copied();
    match is_right {
        _ if list.len() < least => {}
        true => list.insert_all(list.len(), elements)?,
        false => list.insert_all(0, elements.rev())?,
    }
    Ok(Value::count(list.len()))
}

pub(super) fn push(list: &mut List, element: &[u8], is_right: bool) -> Result<()> {
    Ok(list.insert(if is_right { list.len() } else { 0 }, element)?)
}

/// `LINSERT key BEFORE | AFTER pivot element`: -1 if the pivot is missing, and 0 if the list is.
fn linsert(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, is_after) = (args.key(), end(&mut args, ["before", "after"])?);
    let mut list = draft.list(&key)?;
    match search(&mut list, args.word(), LEFT, u64::MAX, 1)?[..] {
        [pivot] => list.insert(pivot + u64::from(is_after), args.word())?,
        _ if list.len() > 0 => return Ok(Value::Integer(-1)),
        _ => {}
    }
    Ok(Value::count(list.len()))
}

/// `LSET key index element`.
fn lset(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut list = draft.list(&args.key())?;
    if list.len() == 0 {
        return Err(Failure::no_such_key());
    }
    let index = index_in(args.integer()?, list.len()).ok_or_else(|| Failure::invalid("index out of range"))?;
    list.set(index, args.word())?;
    Ok(OK)
}

/// `LREM key count element`. A negative count removes from the right, and 0 removes all.
fn lrem(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, count) = (args.key(), args.integer()?);
    let mut list = draft.list(&key)?;
    let found = search(&mut list, args.word(), count < 0, u64::MAX, no_limit_if_zero(count.unsigned_abs()))?;
    let found = reversed_if(count < 0, found);
    list.remove_all(&found)?;
    Ok(Value::count(found.len()))
}

/// `LTRIM key first last`.
fn ltrim(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, first, last) = (args.key(), args.integer()?, args.integer()?);
    let mut list = draft.list(&key)?;
    let kept = ranks(first, last, list.len());
    list.remove_range(kept.end..list.len())?;
    list.remove_range(0..kept.start)?;
    if list.len() > 0 {
        draft.touch(&key);
    }
    Ok(OK)
}

/// `LLEN key`.
fn llen(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::count(draft.list(&args.key())?.len()))
}

/// `LINDEX key index`.
fn lindex(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut list = draft.list(&args.key())?;
    if list.len() == 0 {
        return Ok(Value::Nil);
    }
    let Some(index) = index_in(args.integer()?, list.len()) else { return Ok(Value::Nil) };
    Ok(Value::bytes_or_nil(list.range(index..index + 1)?.pop()))
}

/// `LRANGE key first last`.
fn lrange(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, first, last) = (args.key(), args.integer()?, args.integer()?);
    let mut list = draft.list(&key)?;
    Ok(Value::strings(list.range(ranks(first, last, list.len()))?))
}

/// `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`.
fn lpos(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, element) = (args.key(), args.word());
    let (mut rank, mut count, mut length) = (1, None, 0);
    while let Some(option) = args.option() {
        match (&option[..], args.rest().len()) {
            ("rank", 1..) => rank = Some(args.integer()?).filter(|rank| *rank != 0).ok_or_else(zero_rank)?,
            ("count", 1..) => count = Some(args.at_least(0, "COUNT can't be negative")?),
            ("maxlen", 1..) => length = args.at_least(0, "MAXLEN can't be negative")?,
            _ => return Err(Failure::syntax()),
        }
    }
    let skipped = rank.unsigned_abs() - 1;
    let wanted = skipped.saturating_add(no_limit_if_zero(count.unwrap_or(1)));
    let found = search(&mut draft.list(&key)?, element, rank < 0, no_limit_if_zero(length), wanted)?;
    let mut found = found.into_iter().skip(skipped.try_into().unwrap_or(usize::MAX)).map(Value::count);
    Ok(if count.is_some() { Value::Array(found.collect()) } else { found.next().unwrap_or(Value::Nil) })
}

/// The first `wanted` indexes of an element among the `length` elements at one end, beginning at that end.
fn search(list: &mut List, element: &[u8], is_from_right: bool, length: u64, wanted: u64) -> Result<Vec<u64>> {
    let (mut rest, mut found, mut elements) =
        (end_ranks(length, list.len(), is_from_right), Vec::new(), SEARCH_ELEMENTS);
    while !rest.is_empty() && (found.len() as u64) < wanted {
        let part = end_ranks(elements, rest.end - rest.start, is_from_right);
        elements = elements.saturating_mul(2);
        let part = rest.start + part.start..rest.start + part.end;
        rest = if is_from_right { rest.start..part.start } else { part.end..rest.end };
        found.extend(reversed_if(is_from_right, list.find(part, element)?));
    }
    found.truncate(wanted.try_into().unwrap_or(usize::MAX));
    Ok(found)
}

/// The index from the left, if the list has it.
fn index_in(index: i64, len: u64) -> Option<u64> {
    u64::try_from(index).ok().or_else(|| len.checked_add_signed(index)).filter(|index| *index < len)
}

fn no_limit_if_zero(limit: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit }
}

fn zero_rank() -> Failure {
    Failure::invalid(
        "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from \
         the end of the list",
    )
}
