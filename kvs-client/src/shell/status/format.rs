//! Formats the values in the output of `status`. A missing figure is printed as `-`.

use jiff::Timestamp;
use serde_json::Value;

/// Formats a JSON value as text. Strings are printed without quotes.
pub(super) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Formats a duration with a suitable unit.
pub(super) fn time(seconds: Option<f64>) -> String {
    match seconds {
        None => "-".to_owned(),
        Some(seconds) if seconds >= 1.0 => format!("{seconds:.1} s"),
        Some(seconds) if seconds >= 1e-3 => format!("{:.1} ms", seconds * 1e3),
        Some(seconds) => format!("{:.1} us", seconds * 1e6),
    }
}

/// Formats a time in milliseconds since 1970 as date and time.
pub(super) fn at(milliseconds: &Value) -> String {
    let moment = milliseconds.as_i64().and_then(|milliseconds| Timestamp::from_millisecond(milliseconds).ok());
    moment.map_or_else(|| "-".to_owned(), |moment| format!("{moment:.3}").trim_end_matches('Z').to_owned())
}

/// Formats a number of bytes with a suitable unit.
pub(in crate::shell) fn size(bytes: Option<f64>) -> String {
    let Some(mut bytes) = bytes else { return "-".to_owned() };
    for unit in ["B", "kB", "MB", "GB"] {
        if bytes < 1000.0 {
            return if unit == "B" { format!("{bytes:.0} B") } else { format!("{bytes:.1} {unit}") };
        }
        bytes /= 1000.0;
    }
    format!("{bytes:.1} TB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_are_short() {
        assert_eq!([Some(0.000_08), Some(0.0123), Some(2.0), None].map(time), ["80.0 us", "12.3 ms", "2.0 s", "-"]);
        assert_eq!([Some(0.0), Some(999.0), Some(4_100_000.0), None].map(size), ["0 B", "999 B", "4.1 MB", "-"]);
    }
}
