//! Reads MessagePack. As in Redis, the types bin and ext are errors. No length in the input reserves memory.

use mlua::{Error, Lua, Result, Value as LuaValue};

use crate::lua::limits::Guard;

pub(super) struct Decoder<'a> {
    lua: &'a Lua,
    guard: &'a Guard,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    pub(super) fn new(lua: &'a Lua, guard: &'a Guard, input: &'a [u8]) -> Self {
        Self { lua, guard, rest: input }
    }

    pub(super) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn value(&mut self, depth: usize) -> Result<LuaValue> {
        self.guard.check_depth(depth)?;
        let [marker] = self.fixed()?;
        match marker {
            0xc0 => Ok(LuaValue::Nil),
            0xc2 | 0xc3 => Ok(LuaValue::Boolean(marker == 0xc3)),
            0xa0..=0xbf => self.string(usize::from(marker & 31)),
            0xd9..=0xdb => self.length(1 << (marker - 0xd9)).and_then(|length| self.string(length)),
            0x90..=0x9f => self.array(usize::from(marker & 15), depth),
            0xdc | 0xdd => self.length(2 << (marker - 0xdc)).and_then(|length| self.array(length, depth)),
            0x80..=0x8f => self.map(usize::from(marker & 15), depth),
            0xde | 0xdf => self.length(2 << (marker - 0xde)).and_then(|length| self.map(length, depth)),
            _ => self.number(marker).map(LuaValue::Number),
        }
    }

    fn number(&mut self, marker: u8) -> Result<f64> {
        Ok(match marker {
            ..=0x7f | 0xe0.. => marker.cast_signed().into(),
            0xca => f32::from_be_bytes(self.fixed()?).into(),
            0xcb => f64::from_be_bytes(self.fixed()?),
            0xcc..=0xce => self.length(1 << (marker - 0xcc))? as f64,
            0xcf => u64::from_be_bytes(self.fixed()?) as f64,
            0xd0 => i8::from_be_bytes(self.fixed()?).into(),
            0xd1 => i16::from_be_bytes(self.fixed()?).into(),
            0xd2 => i32::from_be_bytes(self.fixed()?).into(),
            0xd3 => i64::from_be_bytes(self.fixed()?) as f64,
            _ => return Err(Error::runtime("Bad data format in input.")),
        })
    }

    fn string(&mut self, length: usize) -> Result<LuaValue> {
        self.lua.create_string(self.take(length)?).map(LuaValue::String)
    }

    fn array(&mut self, length: usize, depth: usize) -> Result<LuaValue> {
        let table = self.lua.create_table()?;
        for index in 1..=length {
            table.raw_set(index, self.value(depth + 1)?)?;
        }
        Ok(LuaValue::Table(table))
    }

    fn map(&mut self, length: usize, depth: usize) -> Result<LuaValue> {
        let table = self.lua.create_table()?;
        for _ in 0..length {
            table.raw_set(self.value(depth + 1)?, self.value(depth + 1)?)?;
        }
        Ok(LuaValue::Table(table))
    }

    /// Reads an unsigned number of up to 4 bytes.
    fn length(&mut self, width: usize) -> Result<usize> {
        Ok(self.take(width)?.iter().fold(0, |length, &byte| length << 8 | usize::from(byte)))
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("N bytes were taken"))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..length).ok_or_else(|| Error::runtime("Missing bytes in input."))
    }
}
