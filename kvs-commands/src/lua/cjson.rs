//! The library `cjson`. Its settings last until the end of the script.

mod decoder;
mod encoder;
mod settings;

use mlua::{MultiValue, Result};

use self::settings::Settings;
pub(super) use self::settings::reset;
use super::library::{Call, Functions};

pub(super) const FUNCTIONS: Functions = &[
    ("encode", encode),
    ("decode", decode),
    ("encode_sparse_array", settings::encode_sparse_array),
    ("encode_max_depth", settings::encode_max_depth),
    ("decode_max_depth", settings::decode_max_depth),
    ("encode_number_precision", settings::encode_number_precision),
    ("encode_keep_buffer", settings::encode_keep_buffer),
    ("encode_invalid_numbers", settings::encode_invalid_numbers),
    ("decode_invalid_numbers", settings::decode_invalid_numbers),
];

fn encode(call: &Call<'_>) -> Result<MultiValue> {
    expect_one_argument(call)?;
    call.returns_bytes(&encoder::encode(call.guard, Settings::of(call.lua), call.value(1))?)
}

fn decode(call: &Call<'_>) -> Result<MultiValue> {
    expect_one_argument(call)?;
    call.decoding(|input| call.returns(decoder::decode(call.lua, call.guard, Settings::of(call.lua), input)?))
}

fn expect_one_argument(call: &Call<'_>) -> Result<()> {
    if call.count() == 1 { Ok(()) } else { Err(call.bad_argument(1, "expected 1 argument")) }
}
