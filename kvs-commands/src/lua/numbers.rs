//! Converts Lua's numbers as the C code of Redis does.

use mlua::Value as LuaValue;

/// The digits with which Lua 5.1 and cjson print a number.
pub(super) const LUA_DIGITS: usize = 14;

/// The number in `value`. Lua 5.1 has only doubles, but mlua reports whole ones as integers.
pub(super) fn number_of(value: &LuaValue) -> Option<f64> {
    match *value {
        LuaValue::Integer(number) => Some(number as f64),
        LuaValue::Number(number) => Some(number),
        _ => None,
    }
}

/// Drops the fraction. A number outside of the range becomes the lowest integer, as in Redis on x86.
#[expect(clippy::cast_possible_truncation, reason = "truncation is the purpose")]
pub(super) fn truncate(number: f64) -> i64 {
    if number < i64::MAX as f64 { number as i64 } else { i64::MIN }
}

/// Prints `number` like C's `%.{digits}g`, for 1 to 17 digits.
pub(super) fn format(number: f64, digits: usize) -> String {
    if !number.is_finite() {
        let sign = if number.is_sign_negative() { "-" } else { "" };
        return format!("{sign}{}", if number.is_nan() { "nan" } else { "inf" });
    }
    let whole = truncate(number);
    if whole as f64 == number && whole.unsigned_abs().checked_ilog10().is_some_and(|log| (log as usize) < digits) {
        return whole.to_string();
    }
    let scientific = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: isize = exponent.parse().expect("the exponent is a number");
    match (digits - 1).checked_add_signed(-exponent).filter(|_| exponent >= -4) {
        Some(decimals) => without_trailing_zeros(&format!("{number:.decimals$}")).to_owned(),
        None => format!("{}e{exponent:+03}", without_trailing_zeros(mantissa)),
    }
}

fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}
