//! The library `struct`, which packs numbers and strings into bytes by a format.
//!
//! | option | meaning |
//! |---|---|
//! | `<`, `>` | little-endian, which is the default, or big-endian |
//! | `!n` | aligns numbers to their size, up to n bytes |
//! | `x` | a zero byte |
//! | `b`, `h`, `in`, `l` | a signed integer of 1, 2, n or 8 bytes; unsigned in upper case, and as `T` |
//! | `f`, `d` | a floating-point number of 4 or 8 bytes |
//! | `cn` | n bytes; `c0` packs a whole string, and unpacks as many bytes as the previous value says |
//! | `s` | a string that ends with a zero |

use mlua::{Error, MultiValue, Result, Value as LuaValue};

use super::library::{Call, Functions};
use super::limits::MAX_RESULTS;
use super::numbers::truncate;

pub(super) const FUNCTIONS: Functions = &[("pack", pack), ("unpack", unpack), ("size", size)];

const MAX_INTEGER_BYTES: usize = 32;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Padding,
    Signed,
    Unsigned,
    Float,
    Bytes,
    Terminated,
}

struct Field {
    kind: Kind,
    /// The zero bytes that align the field.
    gap: usize,
    /// Is 0 if the size depends on the value.
    size: usize,
}

struct Format<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a Call<'a>, text: &'a [u8]) -> Self {
        Self { call, rest: text, is_big_endian: false, alignment: 1 }
    }

    /// The next field, which follows `offset` bytes of data.
    fn next(&mut self, offset: usize) -> Result<Option<Field>> {
        while let Some(&option) = self.rest.split_off_first().filter(|&&option| option != 0) {
            self.call.guard.check()?;
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => (integer, self.integer_size()?),
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Bytes, self.number(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.control(option)?;
                    continue;
                }
            };
            let mask = if kind == Kind::Bytes { 0 } else { size.clamp(1, self.alignment) - 1 };
            return Ok(Some(Field { kind, gap: (mask + 1 - (offset & mask)) & mask, size }));
        }
        Ok(None)
    }

    fn control(&mut self, option: u8) -> Result<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => match self.number(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => return Err(Error::runtime(format!("alignment {other} is not a power of 2"))),
            },
            _ => return Err(self.call.bad_argument(1, &format!("invalid format option '{}'", char::from(option)))),
        }
        Ok(())
    }

    fn integer_size(&mut self) -> Result<usize> {
        match self.number(4)? {
            size @ ..=MAX_INTEGER_BYTES => Ok(size),
            size => Err(Error::runtime(format!("integral size {size} is larger than limit of {MAX_INTEGER_BYTES}"))),
        }
    }

    fn number(&mut self, default: usize) -> Result<usize> {
        let (digits, rest) = self.rest.split_at(self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        self.rest = rest;
        if digits.is_empty() {
            return Ok(default);
        }
        let number = String::from_utf8_lossy(digits).parse().ok().filter(|&number| i32::try_from(number).is_ok());
        number.ok_or_else(|| Error::runtime("integral size overflow"))
    }

    /// Converts between little-endian and the format's byte order.
    fn reorder(&self, bytes: &mut [u8]) {
        if self.is_big_endian {
            bytes.reverse();
        }
    }
}

fn pack(call: &Call<'_>) -> Result<MultiValue> {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text);
    let (mut output, mut position) = (Vec::new(), 1);
    while let Some(Field { kind, gap, size }) = format.next(output.len())? {
        output.resize(output.len() + gap, 0);
        position += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => call.guard.append(&mut output, &[0])?,
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let mut bytes = [0; MAX_INTEGER_BYTES];
                bytes[..8].copy_from_slice(&bits_of(call.number(position)?, kind, size).to_le_bytes());
                format.reorder(&mut bytes[..size]);
                call.guard.append(&mut output, &bytes[..size])?;
            }
            Kind::Bytes | Kind::Terminated => {
                let string = call.bytes(position)?;
                let part = string.get(..if size == 0 { string.len() } else { size });
                call.guard
                    .append(&mut output, part.ok_or_else(|| call.bad_argument(position + 1, "string too short"))?)?;
                output.extend((kind == Kind::Terminated).then_some(0));
            }
        }
    }
    call.returns_bytes(&output)
}

/// Returns the values, and then the position after them.
fn unpack(call: &Call<'_>) -> Result<MultiValue> {
    let (text, data) = (call.bytes(1)?, call.bytes(2)?);
    let start = usize::try_from(call.integer_or(3, 1)?).ok().and_then(|position| position.checked_sub(1));
    let mut offset = start.ok_or_else(|| call.bad_argument(3, "offset must be 1 or greater"))?;
    let too_short = || call.bad_argument(2, "data string too short");
    let mut format = Format::new(call, &text);
    let mut values = MultiValue::new();
    while let Some(Field { kind, gap, mut size }) = format.next(offset)? {
        if values.len() == MAX_RESULTS {
            return Err(Error::runtime("stack overflow (too many results)"));
        }
        let rest = data.get(offset + gap..).ok_or_else(too_short)?;
        if kind == Kind::Terminated {
            size =
                rest.iter().position(|&byte| byte == 0).ok_or_else(|| Error::runtime("unfinished string in data"))?;
        } else if kind == Kind::Bytes && size == 0 {
            let previous = call.lua.coerce_number(values.pop_back().unwrap_or_default())?;
            let previous = previous.ok_or_else(|| Error::runtime("format 'c0' needs a previous size"))?;
            size = usize::try_from(truncate(previous)).map_err(|_| too_short())?;
        }
        let field = rest.get(..size).ok_or_else(too_short)?;
        match kind {
            Kind::Padding => {}
            Kind::Bytes | Kind::Terminated => values.push_back(LuaValue::String(call.lua.create_string(field)?)),
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let mut bytes = field.to_vec();
                format.reorder(&mut bytes);
                values.push_back(LuaValue::Number(number_from(&bytes, kind)));
            }
        }
        offset += gap + size + usize::from(kind == Kind::Terminated);
    }
    values.push_back(LuaValue::Number(offset as f64 + 1.0));
    Ok(values)
}

fn size(call: &Call<'_>) -> Result<MultiValue> {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text);
    let mut total = 0;
    while let Some(Field { kind, gap, size }) = format.next(total)? {
        match kind {
            Kind::Terminated => return Err(call.bad_argument(1, "option 's' has no fixed size")),
            Kind::Bytes if size == 0 => return Err(call.bad_argument(1, "option 'c0' has no fixed size")),
            _ => total += gap + size,
        }
    }
    call.returns(total)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the format asks for the narrower type")]
fn bits_of(number: f64, kind: Kind, size: usize) -> u64 {
    match kind {
        Kind::Float if size == 4 => (number as f32).to_bits().into(),
        Kind::Float => number.to_bits(),
        _ if number < 0.0 => truncate(number).cast_unsigned(),
        _ => number as u64,
    }
}

/// Reads little-endian bytes. Only the first 8 count.
#[expect(clippy::cast_possible_truncation, reason = "a float of 4 bytes has 32 bits")]
fn number_from(bytes: &[u8], kind: Kind) -> f64 {
    let is_negative = kind == Kind::Signed && bytes.last().is_some_and(|&highest| highest >= 0x80);
    let filler = if is_negative { 0xff } else { 0 };
    let bits = u64::from_le_bytes(std::array::from_fn(|index| bytes.get(index).copied().unwrap_or(filler)));
    match kind {
        Kind::Float if bytes.len() == 4 => f32::from_bits(bits as u32).into(),
        Kind::Float => f64::from_bits(bits),
        Kind::Signed => bits.cast_signed() as f64,
        _ => bits as f64,
    }
}
