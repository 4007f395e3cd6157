//! Implements the commands of streams, which hold entries in the order of their ids. An id such as `5-1` consists of a
//! time in milliseconds and a sequence number. Here it is one `u128`, with the time in the upper half.

use std::ops::Range;
use std::time::Duration;

use kvs_engine::Clock;
use kvs_engine::collection::Stream;

use super::collections::{blocked, end_ranks, reversed_if};
use crate::args::{Args, Key, NO_KEY, ONE_KEY, lower};
use crate::draft::Draft;
use crate::movable::Movable;
use crate::row::{Awaited, FINISH, READ, REMOVE, Row, WRITE, row};
use crate::value::{Blocked, Failure, OK, Result, Value};

/// With `~`, a stream is trimmed once it has this many entries too many, or if no entry stays. Redis removes whole
/// nodes of this size, and consumers rely on that margin.
const APPROXIMATE_EXCESS: u64 = 100;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("xadd key [NOMKSTREAM] [(MAXLEN | MINID) [= | ~] threshold [LIMIT count]] (* | id) (field value)...",
        -5, WRITE, ONE_KEY, xadd, "Appends an entry; returns its id.").adds_to(Awaited::Stream),
    row("xtrim key (MAXLEN | MINID) [= | ~] threshold [LIMIT count]", -4, REMOVE, ONE_KEY, xtrim,
        "Removes the oldest entries."),
    row("xdel key id...", -3, FINISH, ONE_KEY, xdel, "Removes entries; returns how many existed."),
    row("xsetid key id [ENTRIESADDED count] [MAXDELETEDID deleted-id]", -3, WRITE, ONE_KEY, xsetid,
        "Sets the id above which the next entry must be."),
    row("xlen key", 2, READ, ONE_KEY, xlen, "Returns the number of entries."),
    row("xrange key first last [COUNT count]", -4, READ, ONE_KEY, |draft, args| xrange(draft, args, false),
        "Returns the entries between ids."),
    row("xrevrange key last first [COUNT count]", -4, READ, ONE_KEY, |draft, args| xrange(draft, args, true),
        "XRANGE from the newest entry."),
    row("xread [COUNT count] [BLOCK milliseconds] STREAMS key... id...", -4, READ, NO_KEY.and_computed(), xread,
        "Returns the entries after ids, or waits for them.").blocks(Awaited::Stream).movable(Movable::Streams(1)),
];

/// An id, and its fields and values in turn.
type Entry = (u128, Vec<Vec<u8>>);

/// The options of XREAD and XREADGROUP, which the ids follow.
pub(super) struct ReadOptions<'a> {
    pub(super) keys: Vec<Key<'a>>,
    pub(super) count: u64,
    /// `None` without `BLOCK`.
    pub(super) timeout: Option<Option<Duration>>,
    /// The group and the consumer.
    pub(super) reader: Option<(&'a [u8], &'a [u8])>,
    pub(super) needs_ack: bool,
}

/// The options `MAXLEN | MINID [= | ~] threshold [LIMIT count]` and `NOMKSTREAM`.
#[derive(Default)]
struct Options {
    trim: Option<Trim>,
    is_approximate: bool,
    limit: Option<u64>,
    needs_stream: bool,
}

#[derive(Clone, Copy)]
enum Trim {
    ToLength(u64),
    BelowId(u128),
}

/// `XADD key [NOMKSTREAM] [MAXLEN | MINID ...] * | id field value [field value ...]`.
fn xadd(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let options = Options::parse(&mut args)?;
    let (wanted, fields) = args.rest().split_first().ok_or_else(|| Failure::wrong_count("xadd"))?;
    // The ids from which the first unused one is taken.
    let (lowest, highest) = match *wanted {
        b"*" => (u128::from(draft.now() - Clock::default().lead_ms()) << 64, u128::MAX),
        [time @ .., b'-', b'*'] if !time.contains(&b'-') => (parse_id(time, 0)?, parse_id(time, u64::MAX)?),
        id => (parse_id(id, 0)?, parse_id(id, 0)?),
    };
    options.check()?;
    if fields.is_empty() || fields.len() % 2 == 1 {
        return Err(Failure::wrong_count("xadd"));
    }
    if highest == 0 {
        return Err(Failure::invalid("The ID specified in XADD must be greater than 0-0"));
    }
    let mut stream = draft.stream(&key)?;
    if options.needs_stream && !stream.exists() {
        return Ok(Value::Nil);
    }
    let exhausted = || Failure::invalid("The stream has exhausted the last possible ID, unable to add more items");
    let id = stream.last_id().checked_add(1).ok_or_else(exhausted)?.max(lowest);
    if id > highest {
        return Err(Failure::invalid("The ID specified in XADD is equal or smaller than the target stream top item"));
    }
    let is_new = !stream.exists();
    stream.append(id, fields)?;
    let has_trimmed = options.apply(&mut stream)? > 0;
    for (class, event, has_happened) in [(b'n', "new", is_new), (b't', "xadd", true), (b't', "xtrim", has_trimmed)] {
        has_happened.then(|| draft.notify(class, event, key.stored())).transpose()?;
    }
    Ok(id_value(id))
}

/// `XTRIM key MAXLEN | MINID [= | ~] threshold [LIMIT count]`.
fn xtrim(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let options = Options::parse(&mut args)?;
    args.end()?;
    options.check()?;
    let removed = options.apply(&mut draft.stream(&key)?)?;
    report_removed(draft, "xtrim", &key, removed)
}

fn report_removed(draft: &mut Draft, event: &str, key: &Key, removed: u64) -> Result<Value> {
    if removed > 0 {
        draft.notify(b't', event, key.stored())?;
    }
    Ok(Value::count(removed))
}

impl Options {
    fn parse(args: &mut Args) -> Result<Self> {
        let mut options = Self::default();
        while let [option, rest @ ..] = args.rest() {
            match (&lower(option)[..], rest.len()) {
                ("maxlen" | "minid", 1..) if options.trim.is_some() => {
                    return Err(Failure::invalid(
                        "syntax error, MAXLEN and MINID options at the same time are not compatible",
                    ));
                }
                (name @ ("maxlen" | "minid"), 1..) => {
                    options.is_approximate = matches!(rest, [b"~", _, ..]);
                    args.nth(usize::from(matches!(rest, [b"~" | b"=", _, ..])));
                    options.trim = Some(match name {
                        "maxlen" => Trim::ToLength(not_negative(args.integer()?, "MAXLEN")?),
                        _ => Trim::BelowId(parse_id(args.word(), 0)?),
                    });
                }
                ("limit", 1..) => {
                    args.next();
                    options.limit = Some(not_negative(args.integer()?, "LIMIT")?);
                }
                ("nomkstream", _) if args.command == "xadd" => options.needs_stream = args.next().is_some(),
                _ => break,
            }
        }
        Ok(options)
    }

    fn check(&self) -> Result<()> {
        let message = match (self.limit, self.trim) {
            (Some(_), None) => "syntax error, LIMIT cannot be used without specifying a trimming strategy",
            (Some(_), _) if !self.is_approximate => "syntax error, LIMIT cannot be used without the special ~ option",
            _ => return Ok(()),
        };
        Err(Failure::invalid(message))
    }

    /// Trims a stream; returns the number of removed entries.
    fn apply(&self, stream: &mut Stream) -> Result<u64> {
        let excess = match self.trim {
            None => 0,
            Some(Trim::ToLength(length)) => stream.len().saturating_sub(length),
            Some(Trim::BelowId(id)) => stream.count_below(id, false)?,
        };
        if self.is_approximate && excess < APPROXIMATE_EXCESS.min(stream.len()) {
            return Ok(0);
        }
        let removed = excess.min(self.limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX));
        stream.remove_range(0..removed)?;
        Ok(removed)
    }
}

/// `XDEL key id [id ...]`.
fn xdel(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let mut stream = draft.stream(&key)?;
    let before = stream.len();
    if stream.exists() {
        for id in args {
            let ranks = between(&mut stream, parse_id(id, 0)?, parse_id(id, 0)?)?;
            stream.remove_range(ranks)?;
        }
    }
    let removed = before - stream.len();
    report_removed(draft, "xdel", &key, removed)
}

/// `XSETID key id [ENTRIESADDED count] [MAXDELETEDID deleted-id]`. A stream has no record of removed entries, so the
/// options are only checked.
fn xsetid(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, id) = (args.key(), parse_id(args.word(), 0)?);
    let too_low =
        |what, bound| Failure::invalid(format_args!("The {what} specified in XSETID is smaller than the {bound}"));
    let mut added = u64::MAX;
    while let Some(option) = args.option() {
        match &option[..] {
            "entriesadded" => {
                added = args.integer()?.try_into().map_err(|_| Failure::invalid("entries_added must be positive"))?
            }
            "maxdeletedid" if parse_id(args.value()?, 0)? > id => {
                return Err(too_low("ID", "provided max_deleted_entry_id"));
            }
            "maxdeletedid" => {}
            _ => return Err(Failure::syntax()),
        }
    }
    let mut stream = draft.stream(&key)?;
    if !stream.exists() {
        return Err(Failure::no_such_key());
    }
    if stream.count_below(id, true)? < stream.len() {
        return Err(too_low("ID", "target stream top item"));
    }
    if added < stream.len() {
        return Err(too_low("entries_added", "target stream length"));
    }
    stream.set_last_id(id)?;
    draft.notify(b't', "xsetid", key.stored()).map(|()| OK)
}

/// `XLEN key`.
fn xlen(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::count(draft.stream(&args.key())?.len()))
}

/// `XRANGE key first last [COUNT count]` and `XREVRANGE key last first [COUNT count]`.
fn xrange(draft: &mut Draft, mut args: Args, is_reversed: bool) -> Result<Value> {
    let (key, one, other) = (args.key(), args.word(), args.word());
    let (first, last) = if is_reversed { (other, one) } else { (one, other) };
    let (first, last, mut count) = (parse_bound(first, false)?, parse_bound(last, true)?, u64::MAX);
    while let Some(option) = args.option() {
        match &option[..] {
            "count" => count = args.integer()?.try_into().unwrap_or(0),
            _ => return Err(Failure::syntax()),
        }
    }
    let mut stream = draft.stream(&key)?;
    if count == 0 && stream.exists() {
        return Ok(Value::NilArray);
    }
    let all = between(&mut stream, first, last)?;
    let part = end_ranks(count, all.end - all.start, is_reversed);
    let entries = entries(stream.range(all.start + part.start..all.start + part.end)?);
    Ok(Value::Array(reversed_if(is_reversed, entries)))
}

impl<'a> ReadOptions<'a> {
    pub(super) fn parse(args: &mut Args<'a>) -> Result<Self> {
        let mut options = Self { keys: Vec::new(), count: u64::MAX, timeout: None, reader: None, needs_ack: true };
        let has_group = args.command == "xreadgroup";
        loop {
            match (args.option().as_deref(), args.rest().len()) {
                (Some("count"), 1..) => {
                    options.count = args.integer()?.try_into().ok().filter(|it| *it > 0).unwrap_or(u64::MAX);
                }
                (Some("block"), 1..) => options.timeout = Some(block_time(args)?),
                (Some("group"), 2..) if has_group => options.reader = Some((args.word(), args.word())),
                (Some("noack"), _) if has_group => options.needs_ack = false,
                (Some("streams"), words @ 1..) if words % 2 == 0 => break,
                (Some("streams"), 1..) => {
                    let (name, newest) = if has_group { ("xreadgroup", '>') } else { ("xread", '$') };
                    let advice = format_args!("for each stream key an ID or '{newest}' must be specified.");
                    return Err(Failure::invalid(format_args!("Unbalanced '{name}' list of streams: {advice}")));
                }
                _ => return Err(Failure::syntax()),
            }
        }
        Ok(Self { keys: args.computed_keys((args.rest().len() / 2).try_into().unwrap_or(i64::MAX))?, ..options })
    }
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]`. The id `$` is the stream's last one, and
/// `+` asks for its last entry.
fn xread(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (words, ReadOptions { keys, count, timeout, .. }) = (args.rest(), ReadOptions::parse(&mut args)?);
    let (mut found, mut ids, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (key, id) in keys.iter().zip(args) {
        let mut stream = draft.stream(key)?;
        let wants_last = id == b"+";
        let id = if wants_last || id == b"$" { stream.last_id() } else { parse_id(id, 0)? };
        let first = if wants_last { stream.len().saturating_sub(1) } else { stream.count_below(id, true)? };
        let ranks = first..stream.len().min(first.saturating_add(count));
        if !ranks.is_empty() {
            found.push((Value::bytes(key.name()), Value::Array(entries(stream.range(ranks)?)).counted(&mut bytes)?));
        }
        ids.push(id);
    }
    Ok(match (found.is_empty(), timeout) {
        (false, _) => Value::ByKey(found),
        (true, None) => Value::NilArray,
        (true, Some(timeout)) => {
            // The next tries must read after the ids that `$` stands for now.
            let before_ids = [&b"xread"[..]].into_iter().chain(words[..words.len() - ids.len()].iter().copied());
            let retry_with = Some(before_ids.map(<[u8]>::to_vec).chain(ids.into_iter().map(format_id)).collect());
            Blocked { retry_with, wakes_all: true, ..blocked(&keys, timeout, Value::NilArray) }.into()
        }
    })
}

fn block_time(args: &mut Args) -> Result<Option<Duration>> {
    let time = args.integer().map_err(|_| Failure::invalid("timeout is not an integer or out of range"))?;
    let time = u64::try_from(time).map_err(|_| Failure::invalid("timeout is negative"))?;
    Ok((time > 0).then(|| Duration::from_millis(time)))
}

/// The ranks of the entries from `first` to `last`, inclusive.
fn between(stream: &mut Stream, first: u128, last: u128) -> Result<Range<u64>> {
    let end = stream.count_below(last, true)?;
    Ok(stream.count_below(first, false)?.min(end)..end)
}

/// The entry with this id.
pub(super) fn entry(stream: &mut Stream, id: u128) -> Result<Option<Entry>> {
    let ranks = between(stream, id, id)?;
    Ok(stream.range(ranks)?.pop())
}

pub(super) fn entries(entries: Vec<Entry>) -> Vec<Value> {
    entries.into_iter().map(entry_value).collect()
}

pub(super) fn entry_value((id, fields): Entry) -> Value {
    Value::Array(vec![id_value(id), Value::strings(fields)])
}

/// Parses `time-sequence`, or a time alone, which gets the sequence number `missing`.
pub(super) fn parse_id(word: &[u8], missing: u64) -> Result<u128> {
    let parse = |text: &str| {
        let (time, sequence) = text.split_once('-').map_or((text, Ok(missing)), |(time, rest)| (time, rest.parse()));
        Some(u128::from(time.parse::<u64>().ok()?) << 64 | u128::from(sequence.ok()?))
    };
    let id = str::from_utf8(word).ok().and_then(parse);
    id.ok_or_else(|| Failure::invalid("Invalid stream ID specified as stream command argument"))
}

/// Parses one end of a range: an id, `(id` to exclude it, `-` or `+`. Returns the outermost id of the range.
pub(super) fn parse_bound(word: &[u8], is_end: bool) -> Result<u128> {
    match (word, is_end) {
        (b"-", _) => Ok(0),
        (b"+", _) => Ok(u128::MAX),
        ([b'(', id @ ..], false) => {
            parse_id(id, 0)?.checked_add(1).ok_or_else(|| Failure::invalid("invalid start ID for the interval"))
        }
        ([b'(', id @ ..], true) => {
            parse_id(id, u64::MAX)?.checked_sub(1).ok_or_else(|| Failure::invalid("invalid end ID for the interval"))
        }
        (id, _) => parse_id(id, if is_end { u64::MAX } else { 0 }),
    }
}

fn format_id(id: u128) -> Vec<u8> {
    let [time, sequence] =
        [id >> 64, id & u128::from(u64::MAX)].map(|half| u64::try_from(half).expect("it has 64 bits"));
    [itoa::Buffer::new().format(time).as_bytes(), b"-", itoa::Buffer::new().format(sequence).as_bytes()].concat()
}

pub(super) fn id_value(id: u128) -> Value {
    Value::Bytes(format_id(id))
}

fn not_negative(number: i64, option: &str) -> Result<u64> {
    number.try_into().map_err(|_| Failure::invalid(format_args!("The {option} argument must be >= 0.")))
}
