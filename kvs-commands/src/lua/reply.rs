//! Converts the result of a script to its reply. It reads tables without their metatables, so no Lua code runs.

use mlua::{Result, Table, Value as LuaValue};

use super::errors::{Failures, one_line};
use super::limits::Guard;
use super::numbers::{number_of, truncate};
use crate::value::{Failure, Value};

/// Deeper tables become an error element, as in Redis. This ends a table that contains itself.
const MAX_DEPTH: usize = 32;

pub(super) struct Converter<'a> {
    guard: &'a Guard,
    failures: &'a Failures,
    uses_resp3: bool,
    /// The size of the reply so far. A table or string counts each time it occurs.
    bytes: usize,
}

impl<'a> Converter<'a> {
    pub(super) fn new(guard: &'a Guard, failures: &'a Failures, uses_resp3: bool) -> Self {
        Self { guard, failures, uses_resp3, bytes: 0 }
    }

    pub(super) fn convert(&mut self, value: &LuaValue, depth: usize) -> Result<Value> {
        self.count(size_of::<Value>())?;
        Ok(match value {
            LuaValue::String(text) => Value::Bytes(self.copy(text)?),
            LuaValue::Boolean(truth) if self.uses_resp3 => Value::Bool(*truth),
            LuaValue::Boolean(true) => Value::Integer(1),
            LuaValue::Table(_) if depth == MAX_DEPTH => {
                const TEXT: &str = "ERR reached lua stack limit";
                self.count(TEXT.len())?;
                Value::Error(Failure::new(TEXT))
            }
            LuaValue::Table(table) => self.table(table, depth + 1)?,
            other => number_of(other).map_or(Value::Nil, |number| Value::Integer(truncate(number))),
        })
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<Value> {
        self.guard.check()?;
        if let Some(value) = self.tagged(table, depth)? {
            return Ok(value);
        }
        let mut items = Vec::new();
        for item in table.sequence_values::<LuaValue>() {
            items.push(self.convert(&item?, depth)?);
        }
        Ok(Value::Array(items))
    }

    /// Converts a table such as `{ok = "OK"}`, whose field names the type of the reply.
    fn tagged(&mut self, table: &Table, depth: usize) -> Result<Option<Value>> {
        if let LuaValue::String(text) = table.raw_get("err")? {
            return Ok(Some(Value::Error(self.failures.with_text(one_line(&self.copy(&text)?)))));
        }
        if let LuaValue::String(text) = table.raw_get("ok")? {
            return Ok(Some(Value::Status(one_line(&self.copy(&text)?).into())));
        }
        if let Some(number) = number_of(&table.raw_get("double")?) {
            return Ok(Some(Value::Double(number)));
        }
        if let LuaValue::String(digits) = table.raw_get("big_number")? {
            return Ok(Some(Value::BigNumber(one_line(&self.copy(&digits)?))));
        }
        if let LuaValue::Table(verbatim) = table.raw_get("verbatim_string")?
            && let LuaValue::String(name) = verbatim.raw_get("format")?
            && let LuaValue::String(text) = verbatim.raw_get("string")?
        {
            let format = std::array::from_fn(|index| name.as_bytes().get(index).copied().unwrap_or(b' '));
            return Ok(Some(Value::Verbatim(format, self.copy(&text)?)));
        }
        if let LuaValue::Table(map) = table.raw_get("map")? {
            let mut pairs = Vec::new();
            map.for_each(|name: LuaValue, value: LuaValue| {
                pairs.push((self.convert(&name, depth)?, self.convert(&value, depth)?));
                Ok(())
            })?;
            return Ok(Some(Value::Map(pairs)));
        }
        if let LuaValue::Table(set) = table.raw_get("set")? {
            let mut items = Vec::new();
            set.for_each(|item: LuaValue, _: LuaValue| self.convert(&item, depth).map(|item| items.push(item)))?;
            return Ok(Some(Value::Set(items)));
        }
        Ok(None)
    }

    fn copy(&mut self, text: &mlua::LuaString) -> Result<Vec<u8>> {
        let text = text.as_bytes();
        self.count(text.len())?;
        Ok(text.to_vec())
    }

    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        self.guard.check_size(self.bytes)
    }
}
