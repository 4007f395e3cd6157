//! `math.random` and `math.randomseed`. After `randomseed`, the numbers are those of Redis, which uses `lrand48`.
//! Without it, each script gets other numbers, because scripts make unique names of them.

use mlua::{Error, Lua, MultiValue, Result};

use super::library::{Call, Functions};

pub(super) const FUNCTIONS: Functions = &[("random", random), ("randomseed", seed)];

/// The state of the generator. Only the low 48 bits count.
struct Generator(u64);

/// Forgets the seed of the previous script.
pub(super) fn reset(lua: &Lua) {
    lua.remove_app_data::<Generator>();
}

fn seed(call: &Call<'_>) -> Result<MultiValue> {
    call.lua.set_app_data(Generator(call.integer(1)?.cast_unsigned() << 16 | 0x330E));
    call.returns(())
}

/// A number from 0 to below 1.
fn next_fraction(lua: &Lua) -> f64 {
    const MAX: u64 = (1 << 31) - 1;
    let state = lua.app_data_ref::<Generator>().map_or_else(|| fastrand::u64(..), |generator| generator.0);
    let state = state.wrapping_mul(0x5_DEEC_E66D).wrapping_add(11);
    lua.set_app_data(Generator(state));
    ((state >> 17 & MAX) % MAX) as f64 / MAX as f64
}

fn random(call: &Call<'_>) -> Result<MultiValue> {
    let fraction = next_fraction(call.lua);
    let (low, high) = match call.count() {
        0 => return call.returns(fraction),
        1 => (1.0, call.number(1)?.trunc()),
        2 => (call.number(1)?.trunc(), call.number(2)?.trunc()),
        _ => return Err(Error::runtime("wrong number of arguments")),
    };
    if low > high {
        return Err(call.bad_argument(call.count(), "interval is empty"));
    }
    call.returns((fraction * (high - low + 1.0)).floor() + low)
}
