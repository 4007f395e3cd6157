//! Writes a floating-point number as the shortest text that parses to the same number, in the notation of C's `%g`.
//! Whole numbers are written as in Redis.
//!
//! Invariant: the text is that of [`format_any`], whichever function writes it.

/// Below this size, each whole number is a double, so its shortest text has all of its digits.
const EXACT_INTEGERS: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
/// Up to this size, Redis writes a whole number with its exact digits.
const MAX_INTEGER: f64 = (1u64 << 62) as f64;
/// Redis writes a larger number with an exponent if its shortest text would end with more zeros.
const MAX_TRAILING_ZEROS: usize = 7;
/// A smaller number is written with an exponent.
const LEAST_PLAIN: f64 = 1e-4;

pub(crate) fn format_double(number: f64) -> String {
    show_double(number, str::to_owned)
}

/// Passes the text of a number to `show`. The usual scores need no allocation.
pub(crate) fn show_double<T>(number: f64, show: impl FnOnce(&str) -> T) -> T {
    #[expect(clippy::cast_possible_truncation, reason = "the result is compared with the number")]
    let whole = number as i64;
    // The bits tell 0 from -0.
    if number.abs() <= MAX_INTEGER && (whole as f64).to_bits() == number.to_bits() {
        return show(itoa::Buffer::new().format(whole));
    }

    if (LEAST_PLAIN..EXACT_INTEGERS).contains(&number.abs()) {
        let mut buffer = zmij::Buffer::new();
        let text = buffer.format_finite(number);
        if !is_tie(number, text) {
            return show(text);
        }
    }
    show(&format_any(number))
}

/// Whether a number lies halfway between `text` and another text of that length. zmij then rounds to an even digit, and
/// `std::fmt` away from zero. Such a number has one more decimal place than the text, and so one more binary place.
fn is_tie(number: f64, text: &str) -> bool {
    let places = text.bytes().rev().take_while(u8::is_ascii_digit).count();
    (number.abs() * f64::from(1u32 << places)).fract() == 0.5
}

fn format_any(number: f64) -> String {
    if number.fract() == 0.0 && number.abs() <= MAX_INTEGER {
        return format!("{number:.0}");
    }

    let plain = number.to_string();
    let has_few_zeros = plain.len() - plain.trim_end_matches('0').len() <= MAX_TRAILING_ZEROS;
    let scientific = format!("{number:e}");
    match scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?))) {
        Some((_, -4..17)) => plain,
        Some((_, 17..)) if has_few_zeros => plain,
        Some((digits, exponent)) => format!("{digits}e{exponent:+03}"),
        None => scientific.to_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_written_like_in_c() {
        let numbers = [1.5, 3.0, -0.0, -0.0001, 1e19, 1.25e-7, f64::NEG_INFINITY, f64::NAN];
        assert_eq!(numbers.map(format_double), ["1.5", "3", "-0", "-0.0001", "1e+19", "1.25e-07", "-inf", "nan"]);
    }

    #[test]
    fn the_fast_forms_have_the_text_of_the_general_form() {
        let check = |number: f64| {
            for near in [number.next_down(), number, number.next_up(), -number] {
                assert_eq!(format_double(near), format_any(near));
            }
        };
        (-20..70).for_each(|exponent| check(2f64.powi(exponent)));
        (-6..19).for_each(|exponent| check(10f64.powi(exponent)));

        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..kvs_testing::sized(10_000, 100_000, 1_000_000) {
            let whole = (random.u64(..) >> random.u32(8..64)) as f64;
            check(whole / 10f64.powi(random.i32(0..20)));
            // Some of these are ties.
            check(whole / 2f64.powi(random.i32(0..70)));
        }
    }
}
