//! Gives the errors of Luau and of our Rust functions the wording of Redis, and recognizes those that report a limit.

use kvs_protocol::ErrorCode;
use mlua::{Error, Result, Value as LuaValue};

use super::limits::{Guard, Limit};
use super::numbers::{self, LUA_DIGITS};
use crate::value::Failure;

/// The endings of the messages with which Luau reports a limit.
const LIMITS: [(&str, Limit); 6] = [
    ("not enough memory", Limit::Memory),
    ("block too big", Limit::Memory),
    ("resulting string too large", Limit::Memory),
    ("table overflow", Limit::Memory),
    ("stack overflow", Limit::Recursion),
    ("error in error handling", Limit::Recursion),
];

/// The latest error of each kind that the commands of a script returned. Lua sees only their texts, so this restores
/// the code of an error that the script passes on.
#[derive(Default)]
pub(super) struct Failures(Vec<Failure>);

impl Failures {
    pub(super) fn remember(&mut self, failure: Failure) {
        self.0.retain(|earlier| earlier.code != failure.code);
        self.0.push(failure);
    }

    pub(super) fn with_text(&self, text: String) -> Failure {
        let cause = self.0.iter().rfind(|failure| text.contains(&failure.text));
        Failure { code: cause.map_or(ErrorCode::InvalidRequest, |failure| failure.code), text }
    }
}

/// Makes a text fit into a line of RESP.
pub(super) fn one_line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}

/// The message of an error of a Rust function. Fails if the error reports the memory limit.
pub(super) fn message_of(guard: &Guard, error: &Error) -> Result<String> {
    match error {
        Error::CallbackError { cause, .. } => message_of(guard, cause),
        Error::MemoryError(_) | Error::StackError => Err(guard.exceed(Limit::Memory)),
        Error::RuntimeError(message) => Ok(message.split("\nstack traceback:").next().unwrap_or_default().to_owned()),
        other => Ok(other.to_string()),
    }
}

/// The message that a script receives for a thrown string, or for an error of a Rust function. Fails for a limit.
pub(super) fn translate(guard: &Guard, thrown: &LuaValue) -> Result<Option<Vec<u8>>> {
    let text = match thrown {
        LuaValue::Error(error) => return Ok(Some(message_of(guard, error)?.into_bytes())),
        LuaValue::String(text) => text.as_bytes(),
        _ => return Ok(None),
    };
    if let Some((_, limit)) = LIMITS.iter().find(|(ending, _)| text.ends_with(ending.as_bytes())) {
        return Err(guard.exceed(*limit));
    }
    // A position in the prelude means nothing to the script's author.
    let text =
        text.strip_prefix(b"prelude:").and_then(|rest| rest.splitn(2, |&byte| byte == b' ').nth(1)).unwrap_or(&text);
    Ok(Some(match text.strip_suffix(b"attempt to modify a readonly table") {
        Some(position) => [position, b"Attempt to modify a readonly table"].concat(),
        None => text.to_vec(),
    }))
}

/// The text for an error that ended the script in `line`.
pub(super) fn describe(guard: &Guard, thrown: &LuaValue, digest: &str, line: u32) -> Result<String> {
    let message = match (thrown, translate(guard, thrown)?.as_deref().map(one_line)) {
        // The functions of the library `redis` throw complete errors.
        (LuaValue::Error(_), Some(message)) if message.starts_with("ERR ") => message,
        (LuaValue::Error(_), Some(message)) => format!("ERR user_script:{line}: {message}"),
        (_, Some(message)) => format!("ERR {message}"),
        (LuaValue::Table(table), _) => match table.raw_get("err")? {
            LuaValue::String(text) => one_line(&text.as_bytes()),
            _ => "ERR unknown error".to_owned(),
        },
        (other, _) => match numbers::number_of(other) {
            Some(number) => format!("ERR {}", numbers::format(number, LUA_DIGITS)),
            None => format!("ERR {}", other.to_string()?),
        },
    };
    Ok(format!("{message} script: {digest}, on @user_script:{line}."))
}
