//! Parses Kubernetes quantities such as `1Gi`, `500m` and `2`, and compares them by value.
//!
//! Invariants: different notations of a value are equal, because the API server stores `1024Mi` as `1Gi`. Like the API
//! server, `Amount` stores a value in billionths, rounded up, with a maximum of 2^63 - 1. The parser accepts everything
//! that the CRD's validation rules accept (`isQuantity`).

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

/// The number of billionths in one.
const NANOS: u128 = 1_000_000_000;
/// The maximum value, 2^63 - 1, in billionths.
const MAX_NANOS: u128 = i64::MAX as u128 * NANOS;
/// The decimal suffixes, starting with `n` (one billionth). Each suffix is 1,000 times the previous one.
const DECIMAL_SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
/// The binary suffixes, starting with `Ki` (1,024). Each suffix is 1,024 times the previous one.
const BINARY_SUFFIXES: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The text is not a valid quantity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a quantity; write a number with an optional suffix, such as 500m, 2, 64Mi or 1Gi")]
pub struct NotAQuantity(String);

/// An amount of bytes, CPU cores or another resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Amount {
    /// The value in billionths.
    nanos: u128,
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
        u64::try_from(self.nanos.div_ceil(NANOS)).unwrap_or(u64::MAX)
    }

    /// The value in billionths of a unit.
    #[must_use]
    pub const fn billionths(self) -> u128 {
        self.nanos
    }

    fn parse_exactly(text: &str) -> Option<Self> {
        let text = text.strip_prefix('+').unwrap_or(text);
        let number_bytes = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
        let (number, suffix) = text.split_at(number_bytes);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if (whole.is_empty() && fraction.is_empty()) || fraction.contains('.') {
            return None;
        }
        let (factor, exponent) = unit_nanos(suffix)?;
        let fraction = fraction.trim_end_matches('0');
        // Saturate intermediate results on overflow. The final result is capped at `MAX_NANOS` anyway.
        let digits: u128 = format!("0{whole}{fraction}").parse().unwrap_or(u128::MAX);
        let exponent = exponent.saturating_sub(i32::try_from(fraction.len()).ok()?);
        let (value, scale) = (digits.saturating_mul(factor), 10_u128.saturating_pow(exponent.unsigned_abs()));
        let nanos = if exponent < 0 { value.div_ceil(scale) } else { value.saturating_mul(scale) };
        Some(Self { nanos: nanos.min(MAX_NANOS) })
    }
}

/// Returns `(factor, exponent)`, where the suffix stands for `factor * 10^exponent` billionths.
fn unit_nanos(suffix: &str) -> Option<(u128, i32)> {
    if let Some((thousands, _)) = (0..).zip(DECIMAL_SUFFIXES).find(|(_, known)| *known == suffix) {
        return Some((1, 3 * thousands));
    }
    if let Some((power, _)) = (1..).zip(BINARY_SUFFIXES).find(|(_, known)| *known == suffix) {
        return Some((1024_u128.pow(power), 9));
    }
    let exponent: i64 = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    // Clamping the exponent does not change the result. With an exponent below -99, a nonzero value rounds up to one
    // billionth. With an exponent above 99, the value is capped at `MAX_NANOS`.
    Some((1, i32::try_from(exponent.clamp(-99, 99)).ok()? + 9))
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
            ("1e9999999999", "8Ei"),
            ("1e-99", "1n"),
            ("1.0000000000000000000000000000000000000000", "1"),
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
