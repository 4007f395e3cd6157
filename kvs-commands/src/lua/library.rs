//! Makes Lua libraries of Rust functions. `Call` gives such a function its arguments, with the conversions and the
//! errors of Lua 5.1. Arguments are numbered from 1, as in Lua.

use std::sync::Arc;

use mlua::{BorrowedBytes, Error, IntoLuaMulti, Lua, MultiValue, Result, Table, Value as LuaValue};

use super::limits::{Guard, MAX_SMALL_BYTES, creating};
use super::numbers::{self, LUA_DIGITS};

/// The functions of a library, by name.
pub(super) type Functions = &'static [(&'static str, fn(&Call<'_>) -> Result<MultiValue>)];

pub(super) fn create(lua: &Lua, guard: &Arc<Guard>, functions: Functions) -> Result<Table> {
    let library = lua.create_table()?;
    for &(name, function) in functions {
        let guard = Arc::clone(guard);
        let function = lua.create_function(move |lua, values| function(&Call { lua, guard: &guard, name, values }))?;
        library.raw_set(name, function)?;
    }
    Ok(library)
}

/// One call of a Rust function by a script.
pub(super) struct Call<'a> {
    pub(super) lua: &'a Lua,
    pub(super) guard: &'a Guard,
    name: &'static str,
    values: MultiValue,
}

impl Call<'_> {
    pub(super) fn count(&self) -> usize {
        self.values.len()
    }

    /// The argument, unless it is missing or nil.
    pub(super) fn optional(&self, position: usize) -> Option<&LuaValue> {
        self.values.get(position - 1).filter(|value| !value.is_nil())
    }

    pub(super) fn value(&self, position: usize) -> &LuaValue {
        self.optional(position).unwrap_or(&LuaValue::Nil)
    }

    pub(super) fn number(&self, position: usize) -> Result<f64> {
        let value = self.value(position);
        match numbers::number_of(value) {
            Some(number) => Ok(number),
            None => self.lua.coerce_number(value.clone())?.ok_or_else(|| self.wrong_type(position, "number")),
        }
    }

    pub(super) fn integer(&self, position: usize) -> Result<i64> {
        self.number(position).map(numbers::truncate)
    }

    pub(super) fn integer_or(&self, position: usize, default: i64) -> Result<i64> {
        self.optional(position).map_or(Ok(default), |_| self.integer(position))
    }

    pub(super) fn bytes(&self, position: usize) -> Result<BorrowedBytes> {
        let value = self.value(position);
        match (value, numbers::number_of(value)) {
            (LuaValue::String(text), _) => Ok(text.as_bytes()),
            (_, Some(number)) => Ok(self.lua.create_string(numbers::format(number, LUA_DIGITS))?.as_bytes()),
            _ => Err(self.wrong_type(position, "string")),
        }
    }

    /// Runs a function that turns the string in the first argument into Lua values.
    pub(super) fn decoding(&self, decode: impl FnOnce(&[u8]) -> Result<MultiValue>) -> Result<MultiValue> {
        let input = self.bytes(1)?;
        creating(self.lua, input.len() < MAX_SMALL_BYTES, || decode(&input))
    }

    pub(super) fn bad_argument(&self, position: usize, reason: &str) -> Error {
        Error::runtime(format!("bad argument #{position} to '{}' ({reason})", self.name))
    }

    pub(super) fn returns(&self, results: impl IntoLuaMulti) -> Result<MultiValue> {
        results.into_lua_multi(self.lua)
    }

    pub(super) fn returns_bytes(&self, bytes: &[u8]) -> Result<MultiValue> {
        self.returns(self.lua.create_string(bytes)?)
    }

    fn wrong_type(&self, position: usize, expected: &str) -> Error {
        let found = self.values.get(position - 1).map_or("no value", type_name);
        self.bad_argument(position, &format!("{expected} expected, got {found}"))
    }
}

/// The result of Lua's `type`.
pub(super) fn type_name(value: &LuaValue) -> &'static str {
    match value {
        LuaValue::Integer(_) => "number",
        LuaValue::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}
