//! Runs the commands `set`, `rm`, `expire`, `ttl`, `add` and `clear`, and prints their results.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use kvs_protocol::{Action, Answer, ErrorCode, Expected, Expiry, Update, Verb};
use serde_json::json;

use crate::arguments::{SetOptions, time_left};
use crate::connection::scan::{Scan, refuse_pattern};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::input::Input;
use crate::output::{Output, about, print_info};

/// Runs `set`. With a flag such as `--if-missing`, stores the value only if that condition holds.
pub(super) async fn set(
    session: &mut Router,
    key: Vec<u8>,
    value: Vec<u8>,
    options: &SetOptions,
    output: Output,
) -> Result<(), Error> {
    let action = Action::Set { value, expiry: options.ttl.unwrap_or(Expiry::Never) };
    update_if(session, Update { key: key.clone(), condition: options.condition(), action }, "stored").await?;
    output.done(&about(&key, "set", true))
}

/// Applies an update if its condition holds. Otherwise returns the error "nothing was {done}", where `done` is a word
/// such as "stored".
async fn update_if(session: &mut Router, update: Update, done: &str) -> Result<(), Error> {
    let cause = match update.condition {
        Expected::Missing => "the key exists already",
        Expected::Present => "the key does not exist",
        Expected::Value(_) | Expected::Anything => "the key does not have the value of --if-value",
    };
    match session.call(update.into()).await? {
        Answer::Bool(false) => Err(Error::Condition(format!("nothing was {done}: {cause}"))),
        _ => Ok(()),
    }
}

/// Removes a key, which must exist.
pub(super) async fn remove(session: &mut Router, key: Vec<u8>) -> Result<(), Error> {
    session.call(Verb::Remove { key }).await.map(|_| ()).map_err(if_missing)
}

/// Removes keys. The error lists the keys that could not be removed.
pub(super) async fn remove_all(
    session: &mut Router,
    keys: Vec<OsString>,
    value: Option<OsString>,
    input: &Input,
    output: Output,
) -> Result<(), Error> {
    let condition = value.map(|value| Expected::Value(value.into_vec()));
    let count = keys.len();
    let mut left = Vec::new();
    for key in keys.into_iter().map(OsString::into_vec) {
        let removed = match condition.clone() {
            Some(condition) => {
                update_if(session, Update { key: key.clone(), condition, action: Action::Remove }, "removed").await
            }
            None => remove(session, key.clone()).await,
        };
        match removed {
            Ok(()) => output.done(&about(&key, "removed", true))?,
            Err(Error::KeyNotFound | Error::Condition(_)) if count > 1 => left.push(escape::bytes(&key)),
            Err(error) => return Err(error),
        }
    }
    if matches!(input, Input::Prompt) && output == Output::Text && (1..count).contains(&left.len()) {
        print_info(&format!("removed {} of {count} keys", count - left.len()));
    }
    let keys = left.join(", ");
    match condition {
        _ if left.is_empty() => Ok(()),
        None => Err(Error::KeysNotFound(keys)),
        Some(_) => {
            Err(Error::Condition(format!("not removed, because they are missing or have another value: {keys}")))
        }
    }
}

/// Changes when a key expires.
pub(super) async fn expire(session: &mut Router, key: Vec<u8>, expiry: Expiry, output: Output) -> Result<(), Error> {
    let action = Action::Expire { expiry };
    update(session, key.clone(), action).await?;
    output.done(&about(&key, "expires", expiry != Expiry::Never))
}

/// Prints the time until a key expires.
pub(super) async fn ttl(session: &mut Router, key: Vec<u8>, output: Output) -> Result<(), Error> {
    let left = match update(session, key.clone(), Action::ReadExpiry).await? {
        Answer::Null => None,
        Answer::Number(left) => Some(left.unsigned_abs()),
        _ => return Err(session.unexpected("ttl")),
    };
    let text = left.map_or_else(|| "never".to_owned(), time_left);
    output.report(&text, &about(&key, "ttlMs", left))
}

/// Adds `by` to the number that is stored under `key`, and prints the sum.
pub(super) async fn add(session: &mut Router, key: Vec<u8>, by: i64, output: Output) -> Result<(), Error> {
    let Answer::Number(sum) = update(session, key.clone(), Action::Add { by }).await? else {
        return Err(session.unexpected("add"));
    };
    output.report(&sum.to_string(), &about(&key, "sum", sum))
}

/// The prefix that the flags of `clear` name. An unset variable of a shell must not select all keys.
pub(super) fn prefix_to_clear(prefix: Option<OsString>, all: bool) -> Result<Vec<u8>, Error> {
    match (prefix, all) {
        (None, true) => Ok(Vec::new()),
        (Some(prefix), false) if !prefix.is_empty() => Ok(prefix.into_vec()),
        _ => {
            Err(Error::Usage("give either a --prefix that is not empty, or --all for all keys of the database".into()))
        }
    }
}

/// Removes all keys with a prefix. Without `yes`, only counts the keys.
pub(super) async fn clear(session: &mut Router, prefix: Vec<u8>, yes: bool, output: Output) -> Result<(), Error> {
    refuse_pattern(session, &[session.database], &prefix).await?;

    let shown = escape::bytes(&prefix);
    let database = if session.database == 0 { String::new() } else { format!(" in database {}", session.database) };
    if !yes {
        let count = Scan::new(session.database, prefix, false).count(session).await?;
        return Err(Error::Usage(format!("add --yes to remove the {count} keys that begin with '{shown}'{database}")));
    }
    session.call_each(&[session.database], Verb::Clear { prefix }).await?;
    output.report(
        &format!("removed all keys that begin with '{shown}'{database}"),
        &json!({"cleared": true, "prefix": shown}),
    )
}

async fn update(session: &mut Router, key: Vec<u8>, action: Action) -> Result<Answer, Error> {
    session.call(Update { key, condition: Expected::Anything, action }.into()).await.map_err(if_missing)
}

/// Converts the server's `key_not_found` to the client's error, which has its own text and exit code.
fn if_missing(error: Error) -> Error {
    match error {
        Error::Refused { error, .. } if error.code == ErrorCode::KeyNotFound => Error::KeyNotFound,
        error => error,
    }
}
