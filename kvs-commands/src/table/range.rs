//! Converts the positions in commands about the bytes and bits of a string.

use std::ops::Range;

use crate::args::integer;
use crate::value::{Failure, Result};

/// The longest string in Redis, in bytes. Positions beyond it get the errors of Redis; this server's own limit is lower.
pub(super) const REDIS_MAX_STRING_BYTES: usize = 512 * 1024 * 1024;

/// The positions from `first` to `last`, inclusive, among `length` bytes or bits. Negative positions count from the end.
pub(super) fn clamped(first: i64, last: i64, length: usize) -> Range<usize> {
    let position = |position: i64| {
        let distance = usize::try_from(position.unsigned_abs()).unwrap_or(usize::MAX);
        if position < 0 { length.saturating_sub(distance) } else { distance }
    };
    let end = position(last).saturating_add(1).min(length);
    position(first).min(end)..end
}

/// Parses the offset of a bit. It counts in units of `width` bits.
pub(super) fn bit_offset(word: &[u8], width: usize) -> Result<usize> {
    let offset = integer(word).ok().and_then(|offset| usize::try_from(offset).ok()?.checked_mul(width));
    let offset = offset.filter(|offset| offset / 8 < REDIS_MAX_STRING_BYTES);
    offset.ok_or_else(|| Failure::invalid("bit offset is not an integer or out of range"))
}

/// A bit of a value. The bits after its end are clear.
pub(super) fn bit_at(value: &[u8], offset: usize) -> bool {
    value.get(offset / 8).is_some_and(|byte| byte & (0x80 >> (offset % 8)) != 0)
}

pub(super) fn set_bit(value: &mut [u8], offset: usize, is_set: bool) {
    let (byte, mask) = (&mut value[offset / 8], 0x80 >> (offset % 8));
    *byte = if is_set { *byte | mask } else { *byte & !mask };
}
