//! Implements the commands that treat a string as an array of bits. Bit 0 is the highest bit of the first byte.

use std::iter::zip;
use std::ops::Range;

use kvs_engine::{Held, OpenString};

use super::range::{bit_at, bit_offset, clamped, set_bit};
use crate::args::{Args, Keys, ONE_KEY, integer};
use crate::draft::Draft;
use crate::row::{READ, Row, WRITE, row};
use crate::value::{Failure, Result, Value};

/// A search reads this many bits, and then twice as many each time.
const FIRST_SEARCHED_BITS: usize = 8 * 4096;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("getbit key offset", 3, READ, ONE_KEY, getbit, "Returns one bit of a value."),
    row("setbit key offset bit", 4, WRITE, ONE_KEY, setbit, "Sets one bit of a value; returns the old bit.")
        .event(b'$', "setbit"),
    row("bitcount key [first last [BYTE | BIT]]", -2, READ, ONE_KEY, bitcount, "Counts the bits that are set."),
    row("bitpos key bit [first [last [BYTE | BIT]]]", -3, READ, ONE_KEY, bitpos,
        "Finds the first bit that is set, or clear."),
    row("bitop (AND | OR | XOR | NOT) destination key...", -4, WRITE, Keys::at(2, -1, 1), bitop,
        "Combines the bits of values, and stores the result.").event(b'$', "set"),
];

/// `GETBIT key offset`.
fn getbit(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let offset = bit_offset(args.word(), 1)?;
    let byte = draft.open_string(&key)?.read(offset / 8..offset / 8 + 1)?;
    Ok(Value::flag(bit_at(&byte, offset % 8)))
}

/// `SETBIT key offset 0 | 1`.
fn setbit(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let offset = bit_offset(args.word(), 1)?;
    let Ok(bit @ (0 | 1)) = args.integer() else {
        return Err(Failure::invalid("bit is not an integer or out of range"));
    };
    draft.change_string(&key, |mut string| {
        let mut byte = string.read(offset / 8..offset / 8 + 1)?;
        let old = bit_at(&byte, offset % 8);
        if old != (bit == 1) || byte.is_empty() {
            byte.resize(1, 0);
            set_bit(&mut byte, offset % 8, bit == 1);
            string.write(offset / 8, &byte)?;
            string.save()?;
        }
        Ok(Value::flag(old))
    })
}

/// `BITCOUNT key [first last [BYTE | BIT]]`.
fn bitcount(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let mut string = draft.open_string(&args.key())?;
    if !string.exists() {
        return Ok(Value::Integer(0));
    }
    let bits = match args.rest() {
        [] => 0..8 * string.length(),
        [first, last] | [first, last, _] => match (integer(first)?, integer(last)?) {
            (first @ ..0, last @ ..0) if first > last => 0..0,
            (first, last) => bit_range(first, last, args.rest().get(2), string.length())?,
        },
        _ => return Err(Failure::syntax()),
    };

    let bytes = isolate(&mut string, &bits, false)?;
    let (words, rest) = bytes.as_chunks();
    let in_words: u64 = words.iter().map(|word| u64::from(u64::from_ne_bytes(*word).count_ones())).sum();
    let in_rest: u64 = rest.iter().map(|byte| u64::from(byte.count_ones())).sum();
    Ok(Value::count(in_words + in_rest))
}

/// `BITPOS key 0 | 1 [first [last [BYTE | BIT]]]`.
fn bitpos(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let bit @ (0 | 1) = args.integer()? else { return Err(Failure::invalid("The bit argument must be 1 or 0.")) };
    let mut string = draft.open_string(&key)?;
    if !string.exists() {
        return Ok(Value::Integer(-bit));
    }
    let bits = match args.rest() {
        [] => 0..8 * string.length(),
        [first] => bit_range(integer(first)?, -1, None, string.length())?,
        [first, last] => bit_range(integer(first)?, integer(last)?, None, string.length())?,
        [first, last, unit] => {
            let first = integer(first)?;
            is_in_bits(Some(unit))?;
            bit_range(first, integer(last)?, Some(unit), string.length())?
        }
        _ => return Err(Failure::syntax()),
    };

    let found = find_bit(&mut string, bits.clone(), bit == 1)?;
    // Without a last position, the value counts as padded with zeros.
    let padding = (bit == 0 && args.rest().len() < 2 && !bits.is_empty()).then_some(bits.end);
    Ok(found.or(padding).map_or(Value::Integer(-1), Value::count))
}

/// `BITOP AND | OR | XOR | NOT destination key [key ...]`.
fn bitop(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (operation, destination) = (args.option().unwrap_or_default(), args.key());
    let combine: fn(&mut [u8], &[u8]) = match (&operation[..], args.rest().len()) {
        ("and", _) => |one, other| zip(one, other).for_each(|(one, other)| *one &= other),
        ("or", _) => |one, other| zip(one, other).for_each(|(one, other)| *one |= other),
        ("xor", _) | ("not", 1) => |one, other| zip(one, other).for_each(|(one, other)| *one ^= other),
        ("not", _) => return Err(Failure::invalid("BITOP NOT must be called with a single source key.")),
        _ => return Err(Failure::syntax()),
    };
    let mut result = draft.value(&args.key())?.unwrap_or_default();
    for key in args.keys() {
        let mut value = draft.value(&key)?.unwrap_or_default();
        result.resize(result.len().max(value.len()), 0);
        value.resize(result.len(), 0);
        combine(&mut result, &value);
    }
    if operation == "not" {
        result.iter_mut().for_each(|byte| *byte = !*byte);
    }
    match result.len() {
        0 => draft.remove(&destination).map(|_| Value::Integer(0)),
        length => draft.put(&destination, Held::new(result, None)).map(|()| Value::count(length)),
    }
}

/// The bits from `first` to `last` of a value with `length` bytes. `unit` is the argument `BYTE` or `BIT`.
fn bit_range(first: i64, last: i64, unit: Option<&&[u8]>, length: usize) -> Result<Range<usize>> {
    if is_in_bits(unit)? {
        return Ok(clamped(first, last, 8 * length));
    }
    let bytes = clamped(first, last, length);
    Ok(8 * bytes.start..8 * bytes.end)
}

fn is_in_bits(unit: Option<&&[u8]>) -> Result<bool> {
    match unit {
        Some(unit) if unit.eq_ignore_ascii_case(b"bit") => Ok(true),
        Some(unit) if !unit.eq_ignore_ascii_case(b"byte") => Err(Failure::syntax()),
        _ => Ok(false),
    }
}

/// The bytes that contain a range of bits. Their other bits become `filler`.
fn isolate(string: &mut OpenString, bits: &Range<usize>, filler: bool) -> Result<Vec<u8>> {
    let first = bits.start / 8 * 8;
    let mut bytes = string.read(bits.start / 8..bits.end.div_ceil(8))?;
    for offset in (first..bits.start).chain(bits.end..first + 8 * bytes.len()) {
        set_bit(&mut bytes, offset - first, filler);
    }
    Ok(bytes)
}

/// The offset of the first of these bits that is set, or of the first that is clear. Reads little beyond that bit.
fn find_bit(string: &mut OpenString, mut bits: Range<usize>, is_set: bool) -> Result<Option<usize>> {
    let mut step = FIRST_SEARCHED_BITS;
    while !bits.is_empty() {
        let searched = bits.start..bits.end.min(bits.start + step);
        if let Some(offset) = first_bit(&isolate(string, &searched, !is_set)?, is_set) {
            return Ok(Some(searched.start / 8 * 8 + offset));
        }
        bits.start = searched.end;
        step *= 2;
    }
    Ok(None)
}

/// The offset of the first bit that is set, or of the first that is clear.
fn first_bit(bytes: &[u8], is_set: bool) -> Option<usize> {
    let unwanted = if is_set { 0 } else { u8::MAX };
    let skipped = 8 * bytes.as_chunks().0.iter().take_while(|word| **word == [unwanted; 8]).count();
    let position = skipped + bytes[skipped..].iter().position(|byte| *byte != unwanted)?;
    Some(8 * position + (bytes[position] ^ unwanted).leading_zeros() as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_has_the_same_first_bit_as_a_search_bit_by_bit() {
        for is_set in [false, true] {
            let mut value = [if is_set { 0 } else { u8::MAX }; 20];
            [3, 13, 155].into_iter().for_each(|offset| set_bit(&mut value, offset, is_set));

            for bits in (0..=160).flat_map(|end| (0..=end).map(move |start| start..end)) {
                let mut source = |_: &[u8], _| Ok(Some(Held::new(value.to_vec(), None)));
                let mut draft = kvs_engine::Draft::new(&mut source, kvs_engine::Limits::default(), 0);
                let found = find_bit(&mut OpenString::open(&mut draft, b"key").unwrap(), bits.clone(), is_set).unwrap();
                let expected = bits.clone().find(|offset| bit_at(&value, *offset) == is_set);
                assert_eq!(found, expected, "{bits:?}");
            }
        }
    }
}
