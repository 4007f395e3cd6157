//! Implements the commands of sorted sets that concern single members, and those that take members from an end.

use super::collections::{
    NOT_POSITIVE, ScanOptions, blocked, cursor, end_ranks, multi_pop, page, reversed_if, sample, sample_options,
    timeout,
};
use crate::args::{Args, Key, Keys, NO_KEY, ONE_KEY, float, lower};
use crate::credit::RemovedMember;
use crate::doubles::format_double;
use crate::draft::Draft;
use crate::movable::Movable;
use crate::row::{Awaited, CLAIM, POP, QueueUse, READ, Row, WRITE, row};
use crate::value::{Failure, Result, Value};

const ALL_BUT_LAST: Keys = Keys::at(1, -2, 1);
const MIN: bool = false;
const MAX: bool = true;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("zadd key [NX | XX] [GT | LT] [CH] [INCR] (score member)...", -4, WRITE, ONE_KEY, zadd,
        "Adds members, or changes their scores.").event(b'z', "zadd").adds_to(Awaited::SortedSet),
    row("zincrby key number member", 4, WRITE, ONE_KEY, zadd, "Adds to the score of a member.").event(b'z', "zincr"),
    row("zrem key member...", -3, CLAIM, ONE_KEY, zrem, "Removes members; returns how many existed.")
        .event(b'z', "zrem"),
    row("zcard key", 2, READ, ONE_KEY, zcard, "Returns the number of members."),
    row("zscore key member", 3, READ, ONE_KEY, zscore, "Returns the score of a member."),
    row("zmscore key member...", -3, READ, ONE_KEY, zmscore, "Returns the scores of members."),
    row("zrank key member [WITHSCORE]", -3, READ, ONE_KEY, |draft, args| zrank(draft, args, MIN),
        "Returns the rank of a member."),
    row("zrevrank key member [WITHSCORE]", -3, READ, ONE_KEY, |draft, args| zrank(draft, args, MAX),
        "Returns the rank from the highest score."),
    row("zrandmember key [count [WITHSCORES]]", -2, READ, ONE_KEY, zrandmember, "Returns random members."),
    row("zscan key cursor [MATCH pattern] [COUNT count]", -3, READ, ONE_KEY, zscan,
        "Returns a page of the members with their scores."),
    row("zpopmin key [count]", -2, POP, ONE_KEY, |draft, args| zpop(draft, args, MIN), "Takes the lowest members.")
        .event(b'z', "zpopmin").queue(QueueUse::PopLowest),
    row("zpopmax key [count]", -2, POP, ONE_KEY, |draft, args| zpop(draft, args, MAX), "Takes the highest members.")
        .event(b'z', "zpopmax"),
    row("bzpopmin key... timeout", -3, POP, ALL_BUT_LAST, |draft, args| bzpop(draft, args, MIN),
        "ZPOPMIN that waits.").event(b'z', "zpopmin").blocks(Awaited::SortedSet).queue(QueueUse::PopLowest),
    row("bzpopmax key... timeout", -3, POP, ALL_BUT_LAST, |draft, args| bzpop(draft, args, MAX),
        "ZPOPMAX that waits.").event(b'z', "zpopmax").blocks(Awaited::SortedSet),
    row("zmpop numkeys key... (MIN | MAX) [COUNT count]", -4, POP, NO_KEY.and_computed(), zmpop,
        "Takes members from the first set that has some.").event(b'z', "zmpop").movable(Movable::Counted(1)),
    row("bzmpop timeout numkeys key... (MIN | MAX) [COUNT count]", -5, POP, NO_KEY.and_computed(), zmpop,
        "ZMPOP that waits.").event(b'z', "zmpop").blocks(Awaited::SortedSet).movable(Movable::Counted(2)),
];

/// A member and its score.
pub(super) type Scored = (Vec<u8>, f64);

/// The options of ZADD.
#[derive(Default, PartialEq)]
struct Options {
    only_new: bool,
    only_existing: bool,
    only_higher: bool,
    only_lower: bool,
    counts_changes: bool,
    adds: bool,
}

/// `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]`, and `ZINCRBY key number member`.
pub(super) fn zadd(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let options = Options::parse(&mut args)?;
    let pairs = args.rest().chunks(2).map(|pair| Ok((pair[1], float(pair[0])?))).collect::<Result<Vec<_>>>()?;
    let (mut set, mut counted, mut last) = (draft.sorted_set(&key)?, 0, None);
    if set.len() == 0 && options == Options::default() {
        return Ok(set.insert_all(&pairs).map(|()| Value::count(set.len()))?);
    }
    for (member, number) in pairs {
        let [old, new] = set.update(member, |old| options.new_score(old, number))?;
        counted += i64::from(new.is_some() && new != old && (old.is_none() || options.counts_changes));
        last = new;
    }
    Ok(if options.adds { last.map_or(Value::Nil, Value::Double) } else { Value::Integer(counted) })
}

impl Options {
    /// Reads the options, and checks that pairs of a score and a member follow.
    fn parse(args: &mut Args) -> Result<Self> {
        let mut options = Self { adds: args.command == "zincrby", ..Self::default() };
        while let Some(word @ [b'A'..=b'z', ..]) = args.rest().first() {
            *match &lower(word)[..] {
                "nx" => &mut options.only_new,
                "xx" => &mut options.only_existing,
                "gt" => &mut options.only_higher,
                "lt" => &mut options.only_lower,
                "ch" => &mut options.counts_changes,
                "incr" => &mut options.adds,
                _ => break,
            } = true;
            args.next();
        }
        let words = args.rest().len();
        let message = match options {
            _ if words == 0 || words % 2 == 1 => "syntax error",
            Self { only_new: true, only_existing: true, .. } => "XX and NX options at the same time are not compatible",
            _ if [options.only_new, options.only_higher, options.only_lower].iter().filter(|it| **it).count() > 1 => {
                "GT, LT, and/or NX options at the same time are not compatible"
            }
            Self { adds: true, .. } if words > 2 => "INCR option supports a single increment-element pair",
            _ => return Ok(options),
        };
        Err(Failure::invalid(message))
    }

    /// The score that a member gets; `None` if a condition does not hold.
    fn new_score(&self, old: Option<f64>, number: f64) -> Option<f64> {
        let Some(old) = old else { return (!self.only_existing).then_some(number) };
        let score = if self.adds { old + number } else { number };
        let is_refused = self.only_new || self.only_higher && score <= old || self.only_lower && score >= old;
        (!is_refused).then_some(score)
    }
}

/// `ZREM key member [member ...]`.
fn zrem(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, removed) = (args.key(), draft.taken.and_then(|taken| taken.members.as_ref()));
    let mut set = draft.sorted_set(&key)?;
    // A script that removes many members has no single job to hold. One that removes a later member cancels that job.
    if let (Some(removed), [member]) = (removed, args.rest())
        && set.rank(member)? == Some(0)
        && let Some(score) = set.score(member)?
    {
        removed.borrow_mut().push(RemovedMember { stored_key: key.stored().to_vec(), member: member.to_vec(), score });
    }
    args.map(|member| Ok(i64::from(set.remove(member)?))).sum::<Result<_>>().map(Value::Integer)
}

/// `ZCARD key`.
fn zcard(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::count(draft.sorted_set(&args.key())?.len()))
}

/// `ZSCORE key member`.
fn zscore(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(draft.sorted_set(&args.key())?.score(args.word())?.map_or(Value::Nil, Value::Double))
}

/// `ZMSCORE key member [member ...]`.
fn zmscore(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut set = draft.sorted_set(&args.key())?;
    Value::bounded(args.map(|member| Ok(set.score(member)?.map_or(Value::Nil, Value::Double))))
}

/// `ZRANK key member [WITHSCORE]` and `ZREVRANK`.
fn zrank(draft: &mut Draft, mut args: Args, is_from_max: bool) -> Result<Value> {
    let (key, member) = (args.key(), args.word());
    let wants_score = match args.rest() {
        [] => false,
        [option] if option.eq_ignore_ascii_case(b"withscore") => true,
        [_] => return Err(Failure::syntax()),
        _ => return Err(Failure::wrong_count(args.command)),
    };
    let mut set = draft.sorted_set(&key)?;
    let rank = set.rank(member)?.map(|rank| Value::count(if is_from_max { set.len() - 1 - rank } else { rank }));
    if !wants_score {
        return Ok(rank.unwrap_or(Value::Nil));
    }
    Ok(rank
        .zip(set.score(member)?)
        .map_or(Value::NilArray, |(rank, score)| Value::Array(vec![rank, Value::Double(score)])))
}

/// `ZRANDMEMBER key [count [WITHSCORES]]`.
fn zrandmember(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let options = sample_options(args, "withscores")?;
    let mut set = draft.sorted_set(&key)?;
    let count = options.map_or(1, |(count, _)| count);
    let mut picked = sample(set.len(), count, |ranks| set.range(ranks), |(member, _)| member.len())?;
    Ok(match options {
        None => Value::bytes_or_nil(picked.pop().map(|(member, _)| member)),
        Some((_, with_scores)) => listed(picked, with_scores),
    })
}

/// `ZSCAN key cursor [MATCH pattern] [COUNT count]`.
fn zscan(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, cursor) = (args.key(), cursor(&mut args)?);
    let mut set = draft.sorted_set(&key)?;
    if set.len() == 0 {
        return Ok(page(0, []));
    }
    let ScanOptions { pattern, count, words, .. } = ScanOptions::parse(args)?;
    let ((members, next), matcher) = (set.scan(cursor, count)?, pattern.matcher());
    let members = members.into_iter().filter(|(member, _)| matcher.matches(member));
    Ok(page(
        next,
        members.flat_map(|(member, score)| [member, format_double(score).into_bytes()].into_iter().take(words)),
    ))
}

/// `ZPOPMIN key [count]` and `ZPOPMAX`.
fn zpop(draft: &mut Draft, mut args: Args, is_max: bool) -> Result<Value> {
    let key = args.key();
    match args.rest() {
        [] => Ok(Value::Array(pop(draft, &key, is_max, 1)?.into_iter().map(pair).flat_map(<[_; 2]>::from).collect())),
        [_] => Ok(listed(pop(draft, &key, is_max, args.at_least(0, NOT_POSITIVE)?)?, true)),
        _ => Err(Failure::syntax()),
    }
}

/// `BZPOPMIN key [key ...] timeout` and `BZPOPMAX`.
fn bzpop(draft: &mut Draft, mut args: Args, is_max: bool) -> Result<Value> {
    let keys: Vec<Key> = (1..args.rest().len()).map(|_| args.key()).collect();
    let timeout = timeout(args.word())?;
    for key in &keys {
        if let Some((member, score)) = pop(draft, key, is_max, 1)?.pop().map(pair) {
            return Ok(Value::Array(vec![Value::bytes(key.name()), member, score]));
        }
    }
    Ok(blocked(&keys, timeout, Value::NilArray).into())
}

/// `ZMPOP numkeys key [key ...] MIN | MAX [COUNT count]`, and `BZMPOP timeout ...`.
fn zmpop(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let time = (args.command == "bzmpop").then(|| args.word());
    let (keys, is_max, count) = multi_pop(&mut args, ["min", "max"])?;
    let timeout = time.map(timeout).transpose()?;
    for key in &keys {
        let members = pop(draft, key, is_max, count)?;
        if !members.is_empty() {
            return Ok(Value::Array(vec![Value::bytes(key.name()), Value::nested(members.into_iter().map(pair))]));
        }
    }
    Ok(timeout.map_or(Value::NilArray, |timeout| blocked(&keys, timeout, Value::NilArray).into()))
}

/// Removes up to `count` members at one end, and returns them beginning at that end.
fn pop(draft: &mut Draft, key: &Key, is_max: bool, count: u64) -> Result<Vec<Scored>> {
    let mut set = draft.sorted_set(key)?;
    let ranks = end_ranks(count, set.len(), is_max);
    let members = set.range(ranks.clone())?;
    set.remove_range(ranks)?;
    Ok(reversed_if(is_max, members))
}

/// Replaces a key of any type by a sorted set; returns the number of members.
pub(super) fn store(draft: &mut Draft, key: &Key, members: &[Scored]) -> Result<Value> {
    draft.remove(key)?;
    draft.sorted_set(key)?.insert_all(members)?;
    Ok(Value::count(members.len()))
}

/// The reply for a list of members.
pub(super) fn listed(members: Vec<Scored>, with_scores: bool) -> Value {
    let members = members.into_iter();
    if with_scores { Value::Pairs(members.map(pair).collect()) } else { Value::strings(members.map(|it| it.0)) }
}

fn pair((member, score): Scored) -> (Value, Value) {
    (Value::Bytes(member), Value::Double(score))
}
