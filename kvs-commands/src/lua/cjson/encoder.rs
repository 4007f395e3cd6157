//! Writes a Lua value as JSON, byte for byte as Redis does, except for the order of an object's fields.

use mlua::{Error, Result, Table, Value as LuaValue};

use super::settings::{InvalidNumbers, Settings};
use crate::lua::library::type_name;
use crate::lua::limits::Guard;
use crate::lua::numbers::{self, number_of};

pub(super) fn encode(guard: &Guard, settings: Settings, value: &LuaValue) -> Result<Vec<u8>> {
    let mut encoder = Encoder { guard, settings, output: Vec::new() };
    encoder.value(value, 0)?;
    Ok(encoder.output)
}

struct Encoder<'a> {
    guard: &'a Guard,
    settings: Settings,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &LuaValue, depth: usize) -> Result<()> {
        if let LuaValue::Table(table) = value { self.table(table, depth + 1) } else { self.scalar(value) }
    }

    fn scalar(&mut self, value: &LuaValue) -> Result<()> {
        self.guard.check()?;
        match value {
            LuaValue::Nil | LuaValue::LightUserData(_) => self.write(b"null"),
            LuaValue::Boolean(truth) => self.write(if *truth { b"true" } else { b"false" }),
            LuaValue::String(text) => self.string(&text.as_bytes()),
            other => self.number(number_of(other).ok_or_else(|| refusal(type_name(other), "type not supported"))?),
        }
    }

    fn check_depth(&self, depth: usize) -> Result<()> {
        if depth > self.settings.encode_depth {
            return Err(Error::runtime(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        self.guard.check_depth(depth)
    }

    /// The recursive functions are short, so that the deepest value fits the stack of an unoptimized build.
    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        match self.check_depth(depth).and_then(|()| self.array_length(table))? {
            Some(length) => self.array(table, length, depth),
            None => self.object(table, depth),
        }
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<()> {
        for index in 1..=length {
            self.write(if index == 1 { b"[" } else { b"," })?;
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.write(b"]")
    }

    /// The highest index, if the table is an array. An empty table is an object.
    fn array_length(&self, table: &Table) -> Result<Option<usize>> {
        let (mut highest, mut count, mut is_array) = (0, 0_usize, true);
        table.for_each(|key: LuaValue, _: LuaValue| {
            match key.as_usize() {
                Some(index @ 1..) => (highest, count) = (highest.max(index), count + 1),
                _ => is_array = false,
            }
            Ok(())
        })?;
        let Settings { converts_sparse, sparse_ratio, sparse_safe, .. } = self.settings;
        let is_sparse = sparse_ratio > 0 && highest > count.saturating_mul(sparse_ratio).max(sparse_safe);
        if is_array && is_sparse && !converts_sparse {
            return Err(refusal("table", "excessively sparse array"));
        }
        Ok((is_array && !is_sparse && count > 0).then_some(highest))
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<()> {
        self.write(b"{")?;
        let mut separator: &[u8] = b"";
        table.for_each(|key: LuaValue, value: LuaValue| {
            self.write(std::mem::replace(&mut separator, b","))?;
            self.key(&key)?;
            self.value(&value, depth)
        })?;
        self.write(b"}")
    }

    fn key(&mut self, key: &LuaValue) -> Result<()> {
        if let LuaValue::String(name) = key {
            self.string(&name.as_bytes())?;
            return self.write(b":");
        }
        let number = number_of(key).ok_or_else(|| refusal(type_name(key), "table key must be a number or string"))?;
        self.write(b"\"")?;
        self.number(number)?;
        self.write(b"\":")
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match self.settings.invalid_numbers {
            InvalidNumbers::Refuse if !number.is_finite() => Err(refusal("number", "must not be NaN or Inf")),
            InvalidNumbers::WriteNull if !number.is_finite() => self.write(b"null"),
            _ if number.is_nan() => self.write(b"nan"),
            _ => self.write(numbers::format(number, self.settings.digits).as_bytes()),
        }
    }

    fn string(&mut self, mut text: &[u8]) -> Result<()> {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        self.write(b"\"")?;
        while let Some(plain) = text.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\' | b'/' | 0x7f)) {
            self.guard.check()?;
            self.write(&text[..plain])?;
            match text[plain] {
                byte @ (b'"' | b'\\' | b'/') => self.write(&[b'\\', byte]),
                0x08 => self.write(b"\\b"),
                b'\t' => self.write(b"\\t"),
                b'\n' => self.write(b"\\n"),
                0x0c => self.write(b"\\f"),
                b'\r' => self.write(b"\\r"),
                byte => {
                    let [high, low] = [byte >> 4, byte & 15].map(|digit| DIGITS[usize::from(digit)]);
                    self.write(&[b'\\', b'u', b'0', b'0', high, low])
                }
            }?;
            text = &text[plain + 1..];
        }
        self.write(text)?;
        self.write(b"\"")
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.guard.append(&mut self.output, bytes)
    }
}

fn refusal(kind: &str, reason: &str) -> Error {
    Error::runtime(format!("Cannot serialise {kind}: {reason}"))
}
