//! The library `cmsgpack`, which packs and unpacks MessagePack.

mod decoder;
mod encoder;

use mlua::{Error, MultiValue, Result, Value as LuaValue};

use self::decoder::Decoder;
use super::library::{Call, Functions};
use super::limits::MAX_RESULTS;
use super::stack::Stack;

pub(super) const FUNCTIONS: Functions = &[
    ("pack", pack),
    ("unpack", |call| unpack(call, 0, 0)),
    ("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?)),
    ("unpack_limit", |call| unpack(call, call.integer(2)?, call.integer_or(3, 0)?)),
];

fn pack(call: &Call<'_>) -> Result<MultiValue> {
    if call.count() == 0 {
        return Err(call.bad_argument(0, "MessagePack pack needs input."));
    }
    call.returns_bytes(&encoder::encode(call.guard, (1..=call.count()).map(|position| call.value(position)))?)
}

/// Returns the next offset, or -1 at the end, and up to `limit` values. If `limit` and `offset` are 0, it returns all
/// values and no offset.
fn unpack(call: &Call<'_>, limit: i64, offset: i64) -> Result<MultiValue> {
    let input = call.bytes(1)?;
    let (Ok(count), Ok(start)) = (usize::try_from(limit), usize::try_from(offset)) else {
        return Err(Error::runtime(format!("Invalid request to unpack with offset of {offset} and limit of {limit}.")));
    };
    let Some(rest) = input.get(start..) else {
        return Err(Error::runtime(format!("Start offset {offset} greater than input length {}.", input.len())));
    };
    let wants_all = (count, start) == (0, 0);
    let mut decoder = Decoder::new(call.guard, rest);
    let mut values = Stack::build(call.lua, |stack| {
        let mut decoded = 0;
        while decoder.remaining() > 0 && (wants_all || decoded < count) {
            if decoded == MAX_RESULTS {
                return Err(Error::runtime("too many return values at once; use unpack_one or unpack_limit instead."));
            }
            decoder.value(stack, 0)?;
            decoded += 1;
        }
        Ok(())
    })?;
    if !wants_all {
        let next = if decoder.remaining() == 0 { -1.0 } else { (input.len() - decoder.remaining()) as f64 };
        values.push_front(LuaValue::Number(next));
    }
    Ok(values)
}
