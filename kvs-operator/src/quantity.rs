//! Parses Kubernetes quantities such as `1Gi`, `500m` and `2`, and compares them by value.
//!
//! Invariants: different notations of a value are equal, because the API server stores `1024Mi` as `1Gi`. Like the API
//! server, this type stores a value in billionths, rounded up, with a maximum of 2^63 - 1. It accepts everything that
//! the CRD's validation rules accept (`isQuantity`).

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

/// The number of billionths in one.
const NANOS: i128 = 1_000_000_000;
/// The maximum value, 2^63 - 1, in billionths.
const MOST_NANOS: i128 = i64::MAX as i128 * NANOS;
/// Larger exponents of ten are clamped to this one, because one billionth times 10^28 already exceeds the maximum
/// value.
const LARGEST_EXPONENT: i32 = 28;

/// The text is not a valid quantity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a quantity; write a number with an optional suffix, such as 500m, 2, 64Mi or 1Gi")]
pub struct NotAQuantity(String);

/// An amount of bytes, CPU cores or another resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Amount {
    /// The value in billionths.
    nanos: i128,
}

impl Amount {
    /// Parses a quantity.
    ///
    /// # Errors
    /// If the text is not a valid quantity, or is negative.
    pub fn parse(text: &str) -> Result<Self, NotAQuantity> {
        Self::parse_exactly(text).ok_or_else(|| NotAQuantity(text.to_owned()))
    }

    /// The value in whole units, rounded up; `u64::MAX` if it is larger.
    #[must_use]
    pub fn ceiling(self) -> u64 {
        u64::try_from((self.nanos + NANOS - 1) / NANOS).unwrap_or(u64::MAX)
    }

    fn parse_exactly(text: &str) -> Option<Self> {
        let text = text.strip_prefix('+').unwrap_or(text);
        let number_bytes = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
        let (number, suffix) = text.split_at(number_bytes);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
            return None;
        }
        let (multiplier, divisor) = unit_nanos(suffix)?;
        let digits = format!("{whole}{fraction}");
        let digits = digits.trim_start_matches('0');
        // The value is digits * multiplier / (divisor * 10^fraction). A part that overflows becomes `None`.
        let scale = u32::try_from(fraction.len()).ok().and_then(|places| 10_i128.checked_pow(places));
        let divisor = scale.and_then(|scale| scale.checked_mul(divisor));
        let dividend = match digits {
            "" => Some(0),
            digits => digits.parse::<i128>().ok().and_then(|digits| digits.checked_mul(multiplier)),
        };
        let nanos = match (dividend, divisor) {
            (Some(dividend), Some(divisor)) => {
                dividend.checked_add(divisor - 1).map_or(MOST_NANOS, |sum| sum / divisor)
            }
            (None, Some(_)) => MOST_NANOS,
            // A value below the resolution is rounded up to one billionth, unless it is zero.
            (dividend, None) => i128::from(dividend != Some(0)),
        };
        Some(Self { nanos: nanos.min(MOST_NANOS) })
    }
}

/// Returns the value of a suffix in billionths, as a numerator and a denominator.
fn unit_nanos(suffix: &str) -> Option<(i128, i128)> {
    let index_in = |suffixes: &[&str]| (0_u32..).zip(suffixes).find(|(_, one)| **one == suffix).map(|(index, _)| index);
    if let Some(index) = index_in(&["n", "u", "m", "", "k", "M", "G", "T", "P", "E"]) {
        return Some((1000_i128.pow(index), 1));
    }
    if let Some(index) = index_in(&["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]) {
        return Some((NANOS * 1024_i128.pow(index + 1), 1));
    }
    let exponent = suffix.strip_prefix(['e', 'E'])?;
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // With a larger exponent, every value is either zero or the maximum.
    let size = digits.parse::<i32>().unwrap_or(LARGEST_EXPONENT).min(LARGEST_EXPONENT);
    let exponent = 9 + if exponent.starts_with('-') { -size } else { size };
    let power = 10_i128.checked_pow(exponent.unsigned_abs())?;
    Some(if exponent < 0 { (1, power) } else { (power, 1) })
}

/// The size of a PVC's volume; `None` if it has no volume yet.
#[must_use]
pub fn capacity(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    claim.status.as_ref()?.capacity.as_ref()?.get("storage")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_notations_of_a_value_are_equal() {
        for (one, other) in [
            ("1Gi", "1024Mi"),
            ("0.5Gi", "512Mi"),
            ("1", "1000m"),
            ("1.5", "1500m"),
            ("1k", "1e3"),
            (".5", "500m"),
            ("+1Gi", "1Gi"),
            ("1e-2", "10m"),
            ("1E+3", "1k"),
            ("0.1e-8", "1n"),
            ("0e99", "0"),
            ("9999999Ei", "8Ei"),
            ("1e99", "8Ei"),
            ("0.00000000000000000000000000000000000000000000001", "1n"),
        ] {
            assert_eq!(Amount::parse(one).unwrap(), Amount::parse(other).unwrap(), "{one} and {other}");
        }
        assert!(Amount::parse("1Gi").unwrap() > Amount::parse("1G").unwrap());
    }

    #[test]
    fn ceiling_rounds_up_to_whole_units() {
        assert_eq!(Amount::parse("64Mi").unwrap().ceiling(), 64 << 20);
        assert_eq!(Amount::parse("1m").unwrap().ceiling(), 1);
        assert_eq!(Amount::parse("0").unwrap().ceiling(), 0);
    }

    #[test]
    fn invalid_quantities_are_rejected() {
        for text in ["", "lots", "-1Gi", "1 Gi", "1gi", "1.2.3", ".", "Gi", "+", "++1", "1e", "1e+-3", "1e1.5"] {
            assert!(Amount::parse(text).is_err(), "{text}");
        }
    }
}
