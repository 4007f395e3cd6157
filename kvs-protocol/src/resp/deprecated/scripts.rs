//! Decodes EVAL, EVALSHA and SCRIPT without running Lua. The server recognizes the scripts of some libraries, and runs
//! equivalent requests. `EVAL` and `SCRIPT LOAD` add to the process-wide cache in `loaded`.
//!
//! Invariant: a script is refused unless `known` lists its digest.

mod known;
mod loaded;

use known::Script;

use super::clock::Clock;
use super::decoded::{
    DecodeResult, ask, integer, invalid, local, lower, pattern, steps, transaction, unsupported, update,
};
use super::expiry::CHANGED;
use super::reply::Reply;
use super::subcommands::SCRIPT;
use super::unsupported::Missing;
use crate::error_code::ErrorCode;
use crate::limits::MAX_BATCH_CHANGES;
use crate::request::{Action, Expected, Expiry, ExpiryCondition, Verb};
use crate::resp::frame::Words;
use crate::resp::write::{write_array, write_bulk, write_integer};
use crate::response::WireError;

/// The error message for a script that the server does not recognize.
const UNKNOWN: &str = "this server runs no Lua and does not know this script; use MULTI with WATCH, or SET with NX and PX for a lock; \
                       docs/redis-compatibility.md lists the libraries whose scripts work";

/// Maximum length of the lock token in a script that locks several keys, in bytes. The limit bounds memory, because the
/// token is copied twice for each key.
const MAX_SHARED_TOKEN_BYTES: usize = 256;

/// `EVAL script numkeys [key ...] [arg ...]`.
pub(super) fn eval(mut words: Words<'_>) -> DecodeResult {
    let text = words.word();
    run(loaded::load(text).map(|(_, script)| script), text, words)
}

/// `EVALSHA sha1 numkeys [key ...] [arg ...]`.
pub(super) fn eval_sha(mut words: Words<'_>) -> DecodeResult {
    let digest = words.word();
    match loaded::by_digest(digest) {
        None => Err(WireError::new(ErrorCode::UnknownVerb, NO_SCRIPT)),
        script => run(script, digest, words),
    }
}

/// The message of the `NOSCRIPT` error, which makes clients send the script's full text.
pub(super) const NO_SCRIPT: &str = "No matching script. Please use EVAL.";

/// `SCRIPT LOAD script | EXISTS sha1 [sha1 ...] | FLUSH [ASYNC | SYNC]`.
pub(super) fn script(mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.word();
    let mut raw = Vec::new();
    match (lower(subcommand).as_str(), words.left()) {
        ("load", 1) => {
            let text = words.word();
            let Some((digest, _)) = loaded::load(text) else { return unknown("script load", text) };
            write_bulk(&mut raw, digest.as_bytes());
        }
        ("exists", 1..=MAX_BATCH_CHANGES) => {
            write_array(&mut raw, words.left());
            words.for_each(|digest| write_integer(&mut raw, u8::from(loaded::by_digest(digest).is_some())));
        }
        // Has no effect: the scripts stay loaded.
        ("flush", 0 | 1) => match words.next().map(lower).as_deref() {
            None | Some("sync" | "async") => return local(Reply::Word("OK")),
            Some(_) => return Err(invalid("SCRIPT FLUSH only support SYNC|ASYNC option")),
        },
        _ => return SCRIPT.help_or_refuse(subcommand, &words),
    }
    local(Reply::Raw(raw))
}

fn unknown(command: &'static str, text: &[u8]) -> DecodeResult {
    unsupported(Missing::script(command, text), WireError::new(ErrorCode::UnknownVerb, UNKNOWN))
}

/// Decodes `numkeys [key ...] [arg ...]`, and returns the requests of the script.
fn run(script: Option<Script>, text: &[u8], mut words: Words<'_>) -> DecodeResult {
    let count = integer(words.word())?;
    let count = usize::try_from(count).map_err(|_| invalid("Number of keys can't be negative"))?;
    if count > words.left() {
        return Err(invalid("Number of keys can't be greater than number of args"));
    }
    let Some(script) = script else { return unknown("eval", text) };
    if !(1..=MAX_BATCH_CHANGES).contains(&count) {
        return Err(invalid(format!("this script needs 1 to {MAX_BATCH_CHANGES} keys")));
    }
    let keys: Vec<&[u8]> = words.by_ref().take(count).collect();
    requests(script, &keys, words)
}

/// Reads a duration that is given in units of `unit_ms` milliseconds.
fn duration(args: &mut Words<'_>, unit_ms: u64) -> Result<Expiry, WireError> {
    let time = u64::try_from(integer(args.word())?).ok().and_then(|time| time.checked_mul(unit_ms));
    let time = time.filter(|time| (1..1 << 53).contains(time));
    time.map(Expiry::After).ok_or_else(|| invalid("invalid expire time in 'pexpire' command"))
}

/// The requests that have the same effect and the same reply as the script.
fn requests(script: Script, keys: &[&[u8]], mut args: Words<'_>) -> DecodeResult {
    let change = |condition, action| update(keys[0].to_vec(), condition, action);
    let release = |token| change(Expected::Value(token), Action::Remove);
    let renew = |token, expiry, condition| change(Expected::Value(token), Action::Expire { expiry, condition });
    let add = |by| (change(Expected::Anything, Action::Add { by }), Reply::Value);
    let expire = |expiry, condition| (change(Expected::Anything, Action::Expire { expiry, condition }), Reply::Nothing);
    let time_left = || (change(Expected::Anything, Action::ReadExpiry), Reply::Expiry(Clock::MILLISECONDS));
    // An array of two replies: the counter and its time to live.
    let pair = |steps| transaction(Vec::new(), steps, Some(2), "");
    match script {
        Script::Release => ask(release(args.owned()), Reply::Value),
        Script::TryRelease => steps(vec![(release(args.owned()), Reply::Found)]),
        Script::ReleasePresent => {
            let exists = (keys[0].to_vec(), Expected::Present);
            transaction(vec![exists], vec![(release(args.owned()), Reply::Value)], None, ":-1\r\n")
        }
        Script::Renew => ask(renew(args.owned(), duration(&mut args, 1)?, ExpiryCondition::Always), CHANGED),
        Script::TryRenew => {
            steps(vec![(renew(args.owned(), duration(&mut args, 1)?, ExpiryCondition::Always), Reply::Found)])
        }
        Script::Extend => match (args.owned(), duration(&mut args, 1)?, args.word()) {
            (token, Expiry::After(time), b"0") => {
                ask(renew(token, Expiry::Later(time), ExpiryCondition::Present), CHANGED)
            }
            (token, expiry, _) => ask(renew(token, expiry, ExpiryCondition::Present), CHANGED),
        },
        Script::Lock => {
            let (value, expiry) = (args.owned(), duration(&mut args, 1)?);
            ask(change(Expected::Missing, Action::Set { value, expiry }), Reply::Stored)
        }
        Script::TryLock => {
            let (token, expiry) = (args.owned(), duration(&mut args, 1)?);
            let lock = change(Expected::Missing, Action::Set { value: token.clone(), expiry });
            // Try to take the lock, then renew it. The renewal succeeds if the lock is new or already had this token.
            steps(vec![(lock, Reply::Nothing), (renew(token, expiry, ExpiryCondition::Always), Reply::Found)])
        }
        Script::LockAll | Script::ExtendAll | Script::ReleaseAll => multi_lock_requests(script, keys, args),
        Script::Add => ask(change(Expected::Anything, Action::Add { by: integer(args.word())? }), Reply::Found),
        Script::AddToPresent => ask(change(Expected::Present, Action::Add { by: integer(args.word())? }), Reply::Found),
        Script::CountInWindow => {
            let (expiry, by) = (duration(&mut args, 1000)?, integer(args.word())?);
            steps(vec![add(by), expire(expiry, ExpiryCondition::Missing)])
        }
        Script::Hit { restarts, resets_persistent } => {
            let restarts = restarts && args.word() == b"1";
            let condition = if restarts { ExpiryCondition::Always } else { ExpiryCondition::Missing };
            // Remove a counter that has no expiry, by setting an expiry in the past.
            let remove = resets_persistent.then(|| expire(Expiry::At(0), ExpiryCondition::Missing));
            pair(remove.into_iter().chain([add(1), expire(duration(&mut args, 1)?, condition), time_left()]).collect())
        }
        Script::Consume => {
            let (by, expiry) = (integer(args.word())?, duration(&mut args, 1000)?);
            pair(vec![add(by), expire(expiry, ExpiryCondition::Missing), time_left()])
        }
        Script::Hits => pair(vec![(Verb::Get { key: keys[0].to_vec() }, Reply::Value), time_left()]),
        Script::ClearMatching => ask(Verb::ClearMatching { pattern: pattern(keys[0])? }, Reply::Value),
    }
}

/// Like [`requests`], for the scripts that lock, extend or release all their keys with one token.
fn multi_lock_requests(script: Script, keys: &[&[u8]], mut args: Words<'_>) -> DecodeResult {
    let token = args.owned();
    if token.len() > MAX_SHARED_TOKEN_BYTES {
        let message = format!("the token of several locks has at most {MAX_SHARED_TOKEN_BYTES} bytes");
        return Err(WireError::new(ErrorCode::TooLarge, message));
    }
    let held = Expected::Value(token.clone());
    let each_key = keys.iter().enumerate().map(|(index, key)| (key.to_vec(), index + 1 == keys.len()));
    if script == Script::ReleaseAll {
        let remove = |(key, is_last)| (update(key, held.clone(), Action::Remove), Reply::Tally { is_last });
        return steps(each_key.map(remove).collect());
    }
    let expiry = duration(&mut args, 1)?;
    let condition = if script == Script::LockAll { Expected::Missing } else { held };
    let conditions = keys.iter().map(|key| (key.to_vec(), condition.clone())).collect();
    let set = |(key, is_last)| {
        let reply = if is_last { Reply::Raw(format!(":{}\r\n", keys.len()).into()) } else { Reply::Nothing };
        (update(key, Expected::Anything, Action::Set { value: token.clone(), expiry }), reply)
    };
    transaction(conditions, each_key.map(set).collect(), None, ":0\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without `MAX_SHARED_TOKEN_BYTES`, a command of 6 MB could allocate gigabytes for the copies of its token.
    #[test]
    fn multi_key_lock_scripts_refuse_long_tokens() {
        for (token_bytes, is_accepted) in [(MAX_SHARED_TOKEN_BYTES, true), (MAX_SHARED_TOKEN_BYTES + 1, false)] {
            let words = ["1", "k", &"t".repeat(token_bytes), "1000"];
            let text: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            let command = format!("*{}\r\n{text}", words.len());
            assert_eq!(
                run(Some(Script::LockAll), b"", Words::of(command.as_bytes())).is_ok(),
                is_accepted,
                "{token_bytes}"
            );
        }
    }
}
