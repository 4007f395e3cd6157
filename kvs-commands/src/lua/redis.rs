//! The helper functions of the library `redis`. Its constants are in prelude.lua, and `call` in commands.rs.

use kvs_engine::LogThrottle;
use mlua::{Error, Lua, MultiValue, Result, Table, Value as LuaValue};

use super::library::{Call, Functions};
use super::script::digest_of;

pub(super) const FUNCTIONS: Functions = &[
    ("sha1hex", sha1_hex),
    ("status_reply", status_reply),
    ("error_reply", error_reply),
    ("setresp", set_resp),
    ("log", log),
    ("set_repl", set_repl),
    ("replicate_commands", |call| call.returns(true)),
];

/// The rest of a longer text is not logged.
const MAX_LOG_BYTES: usize = 1024;

/// Is present after `redis.setresp(3)`.
struct Resp3;

/// Whether the script receives replies in the shapes of RESP3.
pub(super) fn uses_resp3(lua: &Lua) -> bool {
    lua.app_data_ref::<Resp3>().is_some()
}

/// Returns to RESP2, with which each script begins.
pub(super) fn reset(lua: &Lua) {
    lua.remove_app_data::<Resp3>();
}

/// A table with one field, such as `{ok = "OK"}`.
fn tagged(lua: &Lua, tag: &str, value: impl mlua::IntoLua) -> Result<Table> {
    let table = lua.create_table_with_capacity(0, 1)?;
    table.raw_set(tag, value)?;
    Ok(table)
}

fn sha1_hex(call: &Call<'_>) -> Result<MultiValue> {
    if call.count() != 1 {
        return Err(Error::runtime("ERR wrong number of arguments"));
    }
    call.returns(digest_of(call.bytes(1).as_deref().unwrap_or_default()))
}

fn status_reply(call: &Call<'_>) -> Result<MultiValue> {
    match call.value(1) {
        LuaValue::String(text) if call.count() == 1 => call.returns(tagged(call.lua, "ok", text)?),
        _ => wrong_arguments(call),
    }
}

/// A text of one word gets the code `ERR`.
fn error_reply(call: &Call<'_>) -> Result<MultiValue> {
    if call.count() != 1 || !call.value(1).is_string() {
        return wrong_arguments(call);
    }
    let text = call.bytes(1)?;
    let text = text.strip_prefix(b"-").unwrap_or(&text);
    let code: &[u8] = if text.contains(&b' ') { b"" } else { b"ERR " };
    call.returns(tagged(call.lua, "err", call.lua.create_string([code, text].concat())?)?)
}

fn wrong_arguments(call: &Call<'_>) -> Result<MultiValue> {
    call.returns(tagged(call.lua, "err", "ERR wrong number or type of arguments")?)
}

fn set_resp(call: &Call<'_>) -> Result<MultiValue> {
    match call.integer(1) {
        _ if call.count() != 1 => return Err(Error::runtime("ERR redis.setresp() requires one argument.")),
        Ok(2) => reset(call.lua),
        Ok(3) => drop(call.lua.set_app_data(Resp3)),
        _ => return Err(Error::runtime("ERR RESP version must be 2 or 3.")),
    }
    call.returns(())
}

/// Only checks its argument, because every write is stored and replicated.
fn set_repl(call: &Call<'_>) -> Result<MultiValue> {
    match call.integer(1) {
        _ if call.count() != 1 => Err(Error::runtime("ERR redis.set_repl() requires one argument.")),
        Ok(0..=3) => call.returns(()),
        _ => Err(Error::runtime("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")),
    }
}

fn log(call: &Call<'_>) -> Result<MultiValue> {
    /// One for each level, so that details don't hide a warning.
    static THROTTLES: std::sync::LazyLock<[LogThrottle; 4]> = std::sync::LazyLock::new(Default::default);
    if call.count() < 2 {
        return Err(Error::runtime("ERR redis.log() requires two arguments or more."));
    }
    let level = call.integer(1).map_err(|_| Error::runtime("ERR First argument must be a number (log level)."))?;
    let throttle = usize::try_from(level).ok().and_then(|level| THROTTLES.get(level));
    if let Some(times) = throttle.ok_or_else(|| Error::runtime("ERR Invalid debug level."))?.count() {
        let text = log_text(call);
        match level {
            0 => tracing::trace!(text, times, "a script called redis.log"),
            1 => tracing::debug!(text, times, "a script called redis.log"),
            2 => tracing::info!(text, times, "a script called redis.log"),
            _ => tracing::warn!(text, times, "a script called redis.log"),
        }
    }
    call.returns(())
}

fn log_text(call: &Call<'_>) -> String {
    let mut text = Vec::new();
    for word in (2..=call.count().min(MAX_LOG_BYTES)).filter_map(|position| call.bytes(position).ok()) {
        text.extend(word.iter().chain(b" ").take(MAX_LOG_BYTES - text.len()));
    }
    String::from_utf8_lossy(text.trim_ascii_end()).into_owned()
}
