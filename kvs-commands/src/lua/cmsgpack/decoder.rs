//! Reads MessagePack. As in Redis, the types bin and ext are errors. No length in the input reserves memory.

use mlua::{Error, Result};

use crate::lua::limits::Guard;
use crate::lua::stack::Stack;

pub(super) struct Decoder<'a> {
    guard: &'a Guard,
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    pub(super) fn new(guard: &'a Guard, input: &'a [u8]) -> Self {
        Self { guard, rest: input }
    }

    pub(super) fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Pushes the next value.
    pub(super) fn value(&mut self, stack: &mut Stack, depth: usize) -> Result<()> {
        self.guard.check_depth(depth)?;
        let [marker] = self.fixed()?;
        match marker {
            0xc0 => stack.nil(),
            0xc2 | 0xc3 => stack.boolean(marker == 0xc3),
            0xa0..=0xbf => stack.bytes(self.take(usize::from(marker & 31))?),
            0xd9..=0xdb => self.length(1 << (marker - 0xd9)).and_then(|length| stack.bytes(self.take(length)?)),
            0x90..=0x9f => self.array(stack, usize::from(marker & 15), depth),
            0xdc | 0xdd => self.length(2 << (marker - 0xdc)).and_then(|length| self.array(stack, length, depth)),
            0x80..=0x8f => self.map(stack, usize::from(marker & 15), depth),
            0xde | 0xdf => self.length(2 << (marker - 0xde)).and_then(|length| self.map(stack, length, depth)),
            _ => stack.number(self.number(marker)?),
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

    fn array(&mut self, stack: &mut Stack, length: usize, depth: usize) -> Result<()> {
        stack.table(0)?;
        (1..=length).try_for_each(|index| self.value(stack, depth + 1).and_then(|()| stack.set_item(index)))
    }

    fn map(&mut self, stack: &mut Stack, length: usize, depth: usize) -> Result<()> {
        stack.table(0)?;
        (0..length).try_for_each(|_| {
            self.value(stack, depth + 1)?;
            self.value(stack, depth + 1)?;
            stack.set_pair()
        })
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
