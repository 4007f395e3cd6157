//! The settings of `cjson`. Each of its functions changes those for which it gets an argument, and returns the values.

use mlua::{Lua, MultiValue, Result, Value as LuaValue};

use crate::lua::library::Call;
use crate::lua::numbers::LUA_DIGITS;

const MAX_INTEGER: usize = i32::MAX as usize;

/// How the encoder writes infinity and NaN.
#[derive(Clone, Copy)]
pub(super) enum InvalidNumbers {
    Refuse,
    Write,
    WriteNull,
}

#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// Whether an array that is too sparse becomes an object instead of an error.
    pub(super) converts_sparse: bool,
    /// An array is too sparse if its highest index exceeds both `sparse_safe` and its elements times `sparse_ratio`.
    pub(super) sparse_ratio: usize,
    pub(super) sparse_safe: usize,
    pub(super) encode_depth: usize,
    pub(super) decode_depth: usize,
    pub(super) digits: usize,
    pub(super) invalid_numbers: InvalidNumbers,
    pub(super) decodes_invalid_numbers: bool,
    /// Has no effect.
    keeps_buffer: bool,
}

impl Settings {
    pub(super) fn of(lua: &Lua) -> Self {
        lua.app_data_ref::<Self>().as_deref().copied().unwrap_or(Self {
            converts_sparse: false,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: 1000,
            decode_depth: 1000,
            digits: LUA_DIGITS,
            invalid_numbers: InvalidNumbers::Refuse,
            decodes_invalid_numbers: true,
            keeps_buffer: true,
        })
    }
}

/// Restores the defaults.
pub(in crate::lua) fn reset(lua: &Lua) {
    lua.remove_app_data::<Settings>();
}

pub(super) fn encode_sparse_array(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| {
        call.returns((
            switch(call, &mut settings.converts_sparse)?,
            integer(call, 2, &mut settings.sparse_ratio, 0, MAX_INTEGER)?,
            integer(call, 3, &mut settings.sparse_safe, 0, MAX_INTEGER)?,
        ))
    })
}

pub(super) fn encode_max_depth(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| call.returns(integer(call, 1, &mut settings.encode_depth, 1, MAX_INTEGER)?))
}

pub(super) fn decode_max_depth(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| call.returns(integer(call, 1, &mut settings.decode_depth, 1, MAX_INTEGER)?))
}

pub(super) fn encode_number_precision(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| call.returns(integer(call, 1, &mut settings.digits, 1, LUA_DIGITS)?))
}

pub(super) fn encode_keep_buffer(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| call.returns(switch(call, &mut settings.keeps_buffer)?))
}

pub(super) fn decode_invalid_numbers(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| call.returns(switch(call, &mut settings.decodes_invalid_numbers)?))
}

pub(super) fn encode_invalid_numbers(call: &Call<'_>) -> Result<MultiValue> {
    change(call, |settings| {
        if call.value(1).as_string().is_some_and(|option| option == "null") {
            settings.invalid_numbers = InvalidNumbers::WriteNull;
        } else if call.optional(1).is_some() {
            let writes = switch(call, &mut false)?;
            settings.invalid_numbers = if writes { InvalidNumbers::Write } else { InvalidNumbers::Refuse };
        }
        match settings.invalid_numbers {
            InvalidNumbers::Refuse => call.returns(false),
            InvalidNumbers::Write => call.returns(true),
            InvalidNumbers::WriteNull => call.returns("null"),
        }
    })
}

fn change(call: &Call<'_>, change: impl FnOnce(&mut Settings) -> Result<MultiValue>) -> Result<MultiValue> {
    let mut settings = Settings::of(call.lua);
    let results = change(&mut settings)?;
    call.lua.set_app_data(settings);
    Ok(results)
}

fn switch(call: &Call<'_>, setting: &mut bool) -> Result<bool> {
    match call.value(1) {
        LuaValue::Nil => {}
        LuaValue::Boolean(truth) => *setting = *truth,
        LuaValue::String(option) if option == "on" || option == "off" => *setting = option == "on",
        _ => return Err(call.bad_argument(1, "invalid option")),
    }
    Ok(*setting)
}

fn integer(call: &Call<'_>, position: usize, setting: &mut usize, low: usize, high: usize) -> Result<usize> {
    if call.optional(position).is_some() {
        let value = usize::try_from(call.integer(position)?).ok().filter(|value| (low..=high).contains(value));
        *setting = value.ok_or_else(|| call.bad_argument(1, &format!("expected integer between {low} and {high}")))?;
    }
    Ok(*setting)
}
