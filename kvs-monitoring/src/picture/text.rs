//! Formats the numbers and escapes the texts of a picture.

use crate::dashboards::Scale;

/// Formats a number with its unit in a few characters.
pub(super) fn short(value: f64, scale: Scale) -> String {
    let with = |value: f64, unit: &str| {
        let digits = if value == 0.0 || value.abs() >= 100.0 {
            0
        } else if value.abs() >= 10.0 {
            1
        } else {
            2
        };
        let number = format!("{value:.digits$}");
        let short = if digits > 0 { number.trim_end_matches('0').trim_end_matches('.') } else { &number };
        format!("{short} {unit}").trim_end().to_owned()
    };
    let large = |value: f64, step: f64, unit: &str| {
        let names = ["", "k", "M", "G", "T"];
        let mut power = 0;
        let mut value = value;
        while value.abs() >= step && power + 1 < names.len() {
            value /= step;
            power += 1;
        }
        with(value, &format!("{}{unit}", names[power]))
    };
    match scale {
        _ if value.is_infinite() => "∞".to_owned(),
        Scale::Count => large(value, 1000.0, ""),
        Scale::Rate => large(value, 1000.0, "/s"),
        Scale::Bytes => large(value, 1024.0, "B"),
        Scale::ByteRate => large(value, 1024.0, "B/s"),
        Scale::Share => with(value * 100.0, "%"),
        Scale::Seconds if value.abs() >= 7200.0 => with(value / 3600.0, "h"),
        Scale::Seconds if value.abs() >= 1.0 || value == 0.0 => with(value, "s"),
        Scale::Seconds if value.abs() >= 1e-3 => with(value * 1e3, "ms"),
        Scale::Seconds => with(value * 1e6, "µs"),
    }
}

pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
