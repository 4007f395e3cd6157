//! `Commands` runs the commands of one script: it converts the arguments of `redis.call` to words, and the reply to
//! Lua values.

use mlua::{BorrowedBytes, IntoLua, Lua, MultiValue, Result, Table, Value as LuaValue};

use super::errors::Failures;
use super::limits::{Guard, MAX_SMALL_BYTES, creating};
use super::numbers;
use super::redis::{self, tagged};
use crate::encoding::format_double;
use crate::value::{Failure, Value};

pub(super) struct Commands<'a> {
    pub(super) guard: &'a Guard,
    pub(super) call: &'a mut dyn FnMut(&[&[u8]]) -> Value,
    pub(super) failures: &'a mut Failures,
}

enum Word {
    Text(BorrowedBytes),
    Number(String),
}

impl Word {
    fn of(value: &LuaValue) -> Option<Self> {
        match value {
            LuaValue::String(text) => Some(Self::Text(text.as_bytes())),
            other => Some(Self::Number(word_of(numbers::number_of(other)?))),
        }
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Self::Text(text) => text,
            Self::Number(digits) => digits.as_bytes(),
        }
    }
}

/// A number as an argument. A whole number has neither an exponent nor a negative zero, so that it parses as an integer.
fn word_of(number: f64) -> String {
    let whole = numbers::truncate(number);
    if whole as f64 == number && whole.unsigned_abs() <= 1 << 62 { whole.to_string() } else { format_double(number) }
}

/// Whether a reply has strings or tables, and few bytes of them.
fn is_small(reply: &Value) -> bool {
    let bytes_of = |value: &Value| match value {
        Value::Bytes(bytes) => size_of::<Value>() + bytes.len(),
        Value::Status(_) | Value::Nil | Value::Integer(_) | Value::Double(_) => size_of::<Value>(),
        _ => MAX_SMALL_BYTES,
    };
    match reply {
        Value::Array(items) | Value::Set(items) => items.iter().map(bytes_of).sum::<usize>() < MAX_SMALL_BYTES,
        Value::Map(pairs) | Value::Pairs(pairs) => {
            pairs.iter().map(|(name, value)| bytes_of(name) + bytes_of(value)).sum::<usize>() < MAX_SMALL_BYTES
        }
        Value::Nil | Value::Integer(_) => false,
        other => bytes_of(other) < MAX_SMALL_BYTES,
    }
}

impl Commands<'_> {
    /// Returns the reply, and whether it is an error.
    pub(super) fn run(&mut self, lua: &Lua, arguments: MultiValue) -> Result<(LuaValue, bool)> {
        let refusal = |text| Value::Error(Failure::new(text));
        let reply = match arguments.into_iter().map(|value| Word::of(&value)).collect::<Option<Vec<_>>>() {
            None => refusal("ERR Lua redis lib command arguments must be strings or integers"),
            Some(words) if words.is_empty() => {
                refusal("ERR Please specify at least one argument for this redis lib call")
            }
            Some(words) => {
                let words: Vec<&[u8]> = words.iter().map(Word::bytes).collect();
                self.guard.check_size(words.iter().map(|word| word.len()).sum())?;
                match (self.call)(&words) {
                    Value::Error(failure) if failure.is_own_limit() => return Err(self.guard.abort(failure)),
                    reply => reply,
                }
            }
        };
        let failed = matches!(reply, Value::Error(_));
        self.guard.check()?;
        let convert = if redis::uses_resp3(lua) { Self::resp3 } else { Self::resp2 };
        Ok((creating(lua, is_small(&reply), || convert(self, lua, reply))?, failed))
    }

    fn resp2(&mut self, lua: &Lua, reply: Value) -> Result<LuaValue> {
        match reply {
            Value::Nil | Value::NilArray => Ok(LuaValue::Boolean(false)),
            Value::Status(text) => tagged(lua, "ok", &*text).map(LuaValue::Table),
            Value::Error(failure) => {
                let table = tagged(lua, "err", failure.text.as_str());
                self.failures.remember(failure);
                table.map(LuaValue::Table)
            }
            Value::Integer(number) => Ok(LuaValue::Number(number as f64)),
            Value::Bool(truth) => Ok(LuaValue::Number(f64::from(truth))),
            Value::Bytes(bytes) | Value::Verbatim(_, bytes) => lua.create_string(bytes).map(LuaValue::String),
            Value::Double(number) => format_double(number).into_lua(lua),
            Value::BigNumber(digits) => digits.into_lua(lua),
            Value::Array(items) | Value::Set(items) => self.list(lua, items, Self::resp2),
            Value::ByKey(pairs) => self.resp2(lua, Value::nested(pairs)),
            Value::Blocked(blocked) => self.resp2(lua, blocked.otherwise),
            Value::Map(pairs) | Value::Pairs(pairs) => {
                self.list(lua, pairs.into_iter().flat_map(<[Value; 2]>::from).collect(), Self::resp2)
            }
        }
    }

    fn resp3(&mut self, lua: &Lua, reply: Value) -> Result<LuaValue> {
        let table = match reply {
            Value::Nil | Value::NilArray => return Ok(LuaValue::Nil),
            Value::Bool(truth) => return Ok(LuaValue::Boolean(truth)),
            Value::Array(items) => return self.list(lua, items, Self::resp3),
            Value::Status(_) | Value::Error(_) | Value::Integer(_) | Value::Bytes(_) => return self.resp2(lua, reply),
            Value::Double(number) => tagged(lua, "double", number),
            Value::BigNumber(digits) => tagged(lua, "big_number", digits),
            Value::Verbatim(format, text) => {
                let verbatim = tagged(lua, "format", lua.create_string(format)?)?;
                verbatim.raw_set("string", lua.create_string(text)?)?;
                tagged(lua, "verbatim_string", verbatim)
            }
            Value::Pairs(pairs) => return self.resp3(lua, Value::nested(pairs)),
            Value::Blocked(blocked) => return self.resp3(lua, blocked.otherwise),
            Value::Map(pairs) | Value::ByKey(pairs) => tagged(lua, "map", self.map(lua, pairs)?),
            Value::Set(items) => {
                tagged(lua, "set", self.map(lua, items.into_iter().map(|item| (item, Value::Bool(true))))?)
            }
        };
        table.map(LuaValue::Table)
    }

    fn list(
        &mut self,
        lua: &Lua,
        items: Vec<Value>,
        convert: fn(&mut Self, &Lua, Value) -> Result<LuaValue>,
    ) -> Result<LuaValue> {
        let table = lua.create_table_with_capacity(items.len(), 0)?;
        for (index, item) in (1..).zip(items) {
            self.guard.step()?;
            table.raw_seti(index, convert(self, lua, item)?)?;
        }
        Ok(LuaValue::Table(table))
    }

    fn map(&mut self, lua: &Lua, pairs: impl IntoIterator<Item = (Value, Value)>) -> Result<Table> {
        let table = lua.create_table()?;
        for (name, value) in pairs {
            self.guard.step()?;
            table.raw_set(self.resp3(lua, name)?, self.resp3(lua, value)?)?;
        }
        Ok(table)
    }
}
