//! Adds decimal numbers in fixed-point arithmetic, so that 0.1 + 0.2 is exactly 0.3.

/// The number of digits after the decimal point, as in Redis. Numbers with more digits are rounded.
const DIGITS: u32 = 17;
const ONE: i128 = 10_i128.pow(DIGITS);

/// Returns the sum of two numbers as text, without trailing zeros. Returns `None` if an operand is not a number, or has
/// more than about 20 digits before the decimal point.
#[must_use]
pub fn sum(first: &str, second: &str) -> Option<String> {
    let sum = parse(first)?.checked_add(parse(second)?)?;
    let (whole, part) = (sum.unsigned_abs() / ONE.unsigned_abs(), sum.unsigned_abs() % ONE.unsigned_abs());
    let sign = if sum < 0 { "-" } else { "" };
    let part = format!("{part:017}");
    let part = part.trim_end_matches('0');
    let point = if part.is_empty() { "" } else { "." };
    Some(format!("{sign}{whole}{point}{part}"))
}

/// Parses a number such as `-12.5` or `3.0e2`, in units of 10^-17.
fn parse(text: &str) -> Option<i128> {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let (is_negative, number) = match number.strip_prefix('-') {
        Some(number) => (true, number),
        None => (false, number.strip_prefix('+').unwrap_or(number)),
    };
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{part}");
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let digits = digits.trim_start_matches('0');
    let kept = digits.trim_end_matches('0');
    if kept.is_empty() {
        return Some(0);
    }
    let dropped = i64::try_from(digits.len() - kept.len()).ok()?;
    let places = i64::from(exponent) - i64::try_from(part.len()).ok()? + dropped + i64::from(DIGITS);
    let units = match u32::try_from(places) {
        Ok(places) => kept.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(places)?)?,
        Err(_) => rounded(kept, usize::try_from(-places).ok()?)?,
    };
    Some(if is_negative { -units } else { units })
}

/// Drops the last `dropped` digits of a number, rounding half up.
fn rounded(digits: &str, dropped: usize) -> Option<i128> {
    let Some(left) = digits.len().checked_sub(dropped) else { return Some(0) };
    let number = if left == 0 { 0 } else { digits[..left].parse::<i128>().ok()? };
    number.checked_add(i128::from(digits.as_bytes()[left] >= b'5'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_exact_and_have_no_trailing_zeros() {
        for (first, second, expected) in [
            ("0.1", "0.2", Some("0.3")),
            ("10.50", "0.1", Some("10.6")),
            ("5.0e3", "2.0e2", Some("5200")),
            ("3", "-3.5", Some("-0.5")),
            ("-0.25", "+.25", Some("0")),
            ("1e-17", "0", Some("0.00000000000000001")),
            ("0000000000000000000000000000000000000000001", "0", Some("1")),
            ("123456789012345678", "1", Some("123456789012345679")),
            ("0.0033333333333333335", "0", Some("0.00333333333333333")),
            ("0.123456789012345678", "1", Some("1.12345678901234568")),
            ("1e-18", "0", Some("0")),
            ("9e-18", "0", Some("0.00000000000000001")),
            ("1e-2147483648", "0", Some("0")),
            ("1e30", "0", None),
            ("1e2147483647", "0", None),
            ("", "1", None),
            (".", "1", None),
            ("1 ", "1", None),
            ("0x1", "1", None),
            ("nan", "1", None),
            ("inf", "1", None),
            ("--1", "1", None),
        ] {
            assert_eq!(sum(first, second).as_deref(), expected, "{first} + {second}");
        }
    }
}
