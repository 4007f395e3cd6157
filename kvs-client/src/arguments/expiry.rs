//! Parses durations that users type, such as `15m`, and formats durations for output, such as `14m 59s`.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};
use kvs_protocol::Expiry;

/// The units for printing a duration, each with its length in milliseconds.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Parses a duration, or `never`.
pub(super) fn expiry(text: &str) -> Result<Expiry, String> {
    if text == "never" {
        return Ok(Expiry::Never);
    }
    let duration = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let milliseconds = duration.ok().and_then(|duration| u64::try_from(duration.as_millis()).ok());
    let milliseconds = milliseconds.filter(|milliseconds| *milliseconds > 0);
    milliseconds
        .map(Expiry::After)
        .ok_or_else(|| "expected a time such as 500ms, 30s, 15m, 12h, 7d or never".to_owned())
}

/// Parses a duration.
pub(super) fn duration(text: &str) -> Result<Duration, &'static str> {
    let Ok(Expiry::After(milliseconds)) = expiry(text) else { return Err("expected a time such as 30s, 12h or 7d") };
    Ok(Duration::from_millis(milliseconds))
}

/// Formats a duration in its two largest units, rounded down.
pub(crate) fn time_left(milliseconds: u64) -> String {
    let first = UNITS.iter().position(|(_, length)| milliseconds >= *length).unwrap_or(UNITS.len() - 1);
    let (unit, length) = UNITS[first];
    let whole = format!("{}{unit}", milliseconds / length);
    match UNITS.get(first + 1) {
        // If the duration is a second or longer, its milliseconds are not printed.
        Some((unit, shorter)) if *unit != "ms" && milliseconds % length >= *shorter => {
            format!("{whole} {}{unit}", milliseconds % length / shorter)
        }
        _ => whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_number_and_a_unit() {
        for (text, expected) in
            [("500ms", 500), ("30s", 30_000), ("15m", 900_000), ("12h", 43_200_000), ("7d", 604_800_000)]
        {
            assert_eq!(expiry(text), Ok(Expiry::After(expected)), "{text}");
        }
        assert_eq!(expiry("never"), Ok(Expiry::Never));
        assert_eq!(expiry("1h 30m"), Ok(Expiry::After(5_400_000)));
        for wrong in ["", "15", "0s", "-5m", "5m ago", "1 month", "soon", "1us"] {
            assert!(expiry(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn remaining_time_is_printed_in_two_units() {
        for (milliseconds, expected) in [
            (0, "0ms"),
            (999, "999ms"),
            (1_999, "1s"),
            (899_999, "14m 59s"),
            (900_000, "15m"),
            (3_601_000, "1h"),
            (604_799_999, "6d 23h"),
        ] {
            assert_eq!(time_left(milliseconds), expected);
        }
    }
}
