//! Decodes the commands that set or read a key's expiry: SET, SETEX, GETEX, EXPIRE, PERSIST, TTL and their variants.
//!
//! Invariant: arguments are checked in the same order as in Redis, and invalid arguments get the same errors.

use super::clock::Clock;
use super::decoded::{DecodeResult, ask, integer, invalid, quoted, steps, update};
use super::reply::Reply;
use crate::request::{Action, Condition, Expected, Expiry, ExpiryCondition, Verb};
use crate::resp::frame::Words;
use crate::response::WireError;

/// Replies with 1 if the expiry was changed, and 0 otherwise.
pub(super) const CHANGED: Reply = Reply::Tally { is_last: true };

/// `SET key value [NX | XX] [GET] [EX seconds | PX ms | EXAT time | PXAT time | KEEPTTL]`.
pub(super) fn set(mut words: Words<'_>) -> DecodeResult {
    let (key, value) = (words.owned(), words.owned());
    let (mut condition, mut old, mut time, mut keeps) = (None, false, None, false);
    while let Some(option) = words.next() {
        if option.eq_ignore_ascii_case(b"GET") {
            old = true;
        } else if option.eq_ignore_ascii_case(b"KEEPTTL") && time.is_none() {
            keeps = true;
        } else if option.eq_ignore_ascii_case(b"NX") && condition != Some(Condition::Present) {
            condition = Some(Condition::Missing);
        } else if option.eq_ignore_ascii_case(b"XX") && condition != Some(Condition::Missing) {
            condition = Some(Condition::Present);
        } else {
            time = Some(time_option(option, &mut words, time, keeps)?);
        }
    }
    let expiry = match time {
        Some((clock, time)) => time_of(clock, time, "set")?,
        None if keeps => Expiry::Keep,
        None if condition.is_none() && !old => return ask(Verb::Set { key, value }, Reply::Word("OK")),
        None => {
            let verb = Verb::SetIf { key, value, condition: condition.unwrap_or(Condition::Always), old };
            return ask(verb, if old { Reply::Value } else { Reply::Stored });
        }
    };
    let get = old.then(|| (Verb::Get { key: key.clone() }, Reply::Value));
    let reply = if condition.is_some() { Reply::Stored } else { Reply::Word("OK") };
    let condition = condition.map_or(Expected::Anything, Expected::from);
    let set = update(key, condition, Action::Set { value, expiry });
    match get {
        Some(get) => steps(vec![get, (set, Reply::Nothing)]),
        None => ask(set, reply),
    }
}

/// Parses an option with a time, such as `EX 10`. The option may be repeated, but not combined with another expiry
/// option. `before` is an earlier time option of the command, and `keeps` is true after `KEEPTTL` or `PERSIST`.
fn time_option<'a>(
    option: &[u8],
    words: &mut Words<'a>,
    before: Option<(Clock, &'a [u8])>,
    keeps: bool,
) -> Result<(Clock, &'a [u8]), WireError> {
    let clock = Clock::of(option).filter(|clock| !keeps && before.is_none_or(|(before, _)| before == *clock));
    clock.zip(words.next()).ok_or_else(|| invalid("syntax error"))
}

/// Parses the time of SET, SETEX or GETEX, which must be positive.
fn time_of(clock: Clock, time: &[u8], command: &str) -> Result<Expiry, WireError> {
    let time = clock.milliseconds(integer(time)?).filter(|time| *time > 0).ok_or_else(|| out_of_range(command))?;
    Ok(clock.expiry(time))
}

fn out_of_range(command: &str) -> WireError {
    invalid(format!("invalid expire time in '{command}' command"))
}

/// `SETEX key seconds value`.
pub(super) fn set_with_time(clock: Clock, command: &str, mut words: Words<'_>) -> DecodeResult {
    let (key, time, value) = (words.owned(), words.word(), words.owned());
    let expiry = time_of(clock, time, command)?;
    ask(update(key, Expected::Anything, Action::Set { value, expiry }), Reply::Word("OK"))
}

/// `GETEX key [EX seconds | PX ms | EXAT time | PXAT time | PERSIST]`.
pub(super) fn get_with_time(mut words: Words<'_>) -> DecodeResult {
    let key = words.owned();
    let (mut time, mut persists) = (None, false);
    while let Some(option) = words.next() {
        if option.eq_ignore_ascii_case(b"PERSIST") && time.is_none() {
            persists = true;
        } else {
            time = Some(time_option(option, &mut words, time, persists)?);
        }
    }
    let expiry = match time {
        Some((clock, time)) => time_of(clock, time, "getex")?,
        None if persists => Expiry::Never,
        None => return ask(Verb::Get { key }, Reply::Value),
    };
    let expire = Action::Expire { expiry, condition: ExpiryCondition::Always };
    let get = Verb::Get { key: key.clone() };
    steps(vec![(get, Reply::Value), (update(key, Expected::Anything, expire), Reply::Nothing)])
}

/// `EXPIRE key seconds [NX | XX | GT | LT]`.
pub(super) fn expire(clock: Clock, command: &str, mut words: Words<'_>) -> DecodeResult {
    let (key, time) = (words.owned(), words.word());
    let condition = expiry_condition(words)?;
    let time = clock.milliseconds(integer(time)?).ok_or_else(|| out_of_range(command))?;
    let action = Action::Expire { expiry: clock.expiry(time), condition };
    ask(update(key, Expected::Anything, action), CHANGED)
}

fn expiry_condition(options: Words<'_>) -> Result<ExpiryCondition, WireError> {
    const NAMES: [&str; 4] = ["NX", "XX", "GT", "LT"];
    let mut given = [false; NAMES.len()];
    for option in options {
        match NAMES.iter().position(|name| option.eq_ignore_ascii_case(name.as_bytes())) {
            Some(position) => given[position] = true,
            None => return Err(invalid(format!("Unsupported option {}", quoted(option)))),
        }
    }
    match given {
        [true, xx, gt, lt] if xx || gt || lt => {
            Err(invalid("NX and XX, GT or LT options at the same time are not compatible"))
        }
        [_, _, true, true] => Err(invalid("GT and LT options at the same time are not compatible")),
        [true, ..] => Ok(ExpiryCondition::Missing),
        // GT implies XX. A key without an expiry never expires, so no new expiry can be later.
        [_, _, true, _] => Ok(ExpiryCondition::Later),
        [_, true, _, true] => Ok(ExpiryCondition::PresentAndEarlier),
        [_, _, _, true] => Ok(ExpiryCondition::Earlier),
        [_, true, ..] => Ok(ExpiryCondition::Present),
        [false, false, false, false] => Ok(ExpiryCondition::Always),
    }
}

/// `PERSIST key`.
pub(super) fn persist(mut words: Words<'_>) -> DecodeResult {
    let action = Action::Expire { expiry: Expiry::Never, condition: ExpiryCondition::Present };
    ask(update(words.owned(), Expected::Anything, action), CHANGED)
}

/// `TTL key`.
pub(super) fn time_to_live(clock: Clock, mut words: Words<'_>) -> DecodeResult {
    ask(update(words.owned(), Expected::Anything, Action::ReadExpiry), Reply::Expiry(clock))
}
