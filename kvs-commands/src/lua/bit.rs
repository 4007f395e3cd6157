//! The library `bit`: operations on signed 32-bit integers.

use mlua::{MultiValue, Result};

use super::library::{Call, Functions};

pub(super) const FUNCTIONS: Functions = &[
    ("tobit", |call| signed(call, bits(call, 1)?)),
    ("bnot", |call| signed(call, !bits(call, 1)?)),
    ("bswap", |call| signed(call, bits(call, 1)?.swap_bytes())),
    ("band", |call| fold(call, |left, right| left & right)),
    ("bor", |call| fold(call, |left, right| left | right)),
    ("bxor", |call| fold(call, |left, right| left ^ right)),
    ("lshift", |call| shift(call, u32::wrapping_shl)),
    ("rshift", |call| shift(call, u32::wrapping_shr)),
    ("arshift", |call| shift(call, |bits, count| bits.cast_signed().wrapping_shr(count).cast_unsigned())),
    ("rol", |call| shift(call, u32::rotate_left)),
    ("ror", |call| shift(call, u32::rotate_right)),
    ("tohex", to_hex),
];

/// Rounds an argument and takes it modulo 2^32. Adding 2^52 + 2^51 moves the integer into the low bits of the double.
#[expect(clippy::cast_possible_truncation, reason = "only the low bits count")]
fn bits(call: &Call<'_>, position: usize) -> Result<u32> {
    Ok((call.number(position)? + 6_755_399_441_055_744.0).to_bits() as u32)
}

fn signed(call: &Call<'_>, bits: u32) -> Result<MultiValue> {
    call.returns(bits.cast_signed())
}

fn fold(call: &Call<'_>, combine: fn(u32, u32) -> u32) -> Result<MultiValue> {
    let mut result = bits(call, 1)?;
    for position in 2..=call.count() {
        call.guard.check()?;
        result = combine(result, bits(call, position)?);
    }
    signed(call, result)
}

fn shift(call: &Call<'_>, shift: fn(u32, u32) -> u32) -> Result<MultiValue> {
    signed(call, shift(bits(call, 1)?, bits(call, 2)?))
}

/// A negative number of digits asks for upper case.
fn to_hex(call: &Call<'_>) -> Result<MultiValue> {
    let number = bits(call, 1)?;
    let digits = if call.count() < 2 { 8 } else { bits(call, 2)?.cast_signed() };
    let text = if digits < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    call.returns(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
