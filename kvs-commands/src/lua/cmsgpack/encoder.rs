//! Writes Lua values as MessagePack, each in its shortest form. A value without a form, such as a function, is nil.

use mlua::{Result, Table, Value as LuaValue};

use crate::lua::limits::Guard;
use crate::lua::numbers::{number_of, truncate};

/// Deeper tables become nil, as in Redis.
const MAX_DEPTH: usize = 16;

pub(super) fn encode<'a>(guard: &Guard, values: impl IntoIterator<Item = &'a LuaValue>) -> Result<Vec<u8>> {
    let mut encoder = Encoder { guard, output: Vec::new() };
    values.into_iter().try_for_each(|value| encoder.value(value, 0))?;
    Ok(encoder.output)
}

struct Encoder<'a> {
    guard: &'a Guard,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &LuaValue, depth: usize) -> Result<()> {
        self.guard.check()?;
        match (value, number_of(value)) {
            (_, Some(number)) => self.number(number),
            (LuaValue::Boolean(truth), _) => self.write(0xc2 + u8::from(*truth), 0, 0),
            (LuaValue::String(text), _) => self.string(&text.as_bytes()),
            (LuaValue::Table(table), _) if depth < MAX_DEPTH => self.table(table, depth + 1),
            _ => self.write(0xc0, 0, 0),
        }
    }

    #[expect(clippy::cast_possible_truncation, reason = "each narrowed number is checked to be equal")]
    fn number(&mut self, number: f64) -> Result<()> {
        let whole = truncate(number);
        if whole as f64 != number {
            let single = number as f32;
            let is_single = f64::from(single) == number;
            return if is_single {
                self.write(0xca, single.to_bits().into(), 4)
            } else {
                self.write(0xcb, number.to_bits(), 8)
            };
        }
        let (marker, width) = match whole {
            -32..=0x7f => (whole.to_le_bytes()[0], 0),
            0x80..=0xff => (0xcc, 1),
            0x100..=0xffff => (0xcd, 2),
            0x1_0000..=0xffff_ffff => (0xce, 4),
            0x1_0000_0000.. => (0xcf, 8),
            -0x80..-32 => (0xd0, 1),
            -0x8000..-0x80 => (0xd1, 2),
            -0x8000_0000..-0x8000 => (0xd2, 4),
            _ => (0xd3, 8),
        };
        self.write(marker, whole.cast_unsigned(), width)
    }

    fn string(&mut self, text: &[u8]) -> Result<()> {
        match u8::try_from(text.len()) {
            Ok(length @ ..32) => self.write(0xa0 | length, 0, 0),
            Ok(length) => self.write(0xd9, length.into(), 1),
            Err(_) => self.long_header(0xda, text.len()),
        }?;
        self.guard.append(&mut self.output, text)
    }

    /// A table is an array if its keys are 1 to n, or if it is empty.
    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        let (mut count, mut highest) = (0, 0);
        table.for_each(|key: LuaValue, _: LuaValue| {
            count += 1;
            highest = highest.max(key.as_usize().filter(|&index| index > 0).unwrap_or(usize::MAX));
            Ok(())
        })?;
        let is_array = highest == count;
        match u8::try_from(count) {
            Ok(count @ ..16) => self.write(count | if is_array { 0x90 } else { 0x80 }, 0, 0),
            _ => self.long_header(if is_array { 0xdc } else { 0xde }, count),
        }?;
        if is_array {
            return (1..=count).try_for_each(|index| self.value(&table.raw_get(index)?, depth));
        }
        table
            .for_each(|key: LuaValue, value: LuaValue| self.value(&key, depth).and_then(|()| self.value(&value, depth)))
    }

    /// Writes `marker` with a length of 16 bits, or the next marker with 32 bits.
    fn long_header(&mut self, marker: u8, length: usize) -> Result<()> {
        if length <= 0xffff { self.write(marker, length as u64, 2) } else { self.write(marker + 1, length as u64, 4) }
    }

    /// Writes `marker` and the low `width` bytes of `number`.
    fn write(&mut self, marker: u8, number: u64, width: usize) -> Result<()> {
        self.output.push(marker);
        self.guard.append(&mut self.output, &number.to_be_bytes()[8 - width..])
    }
}
