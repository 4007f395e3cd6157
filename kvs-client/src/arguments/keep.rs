//! Parses `archive --keep`. Other tools read the unit `m` as months, and a time that is too short deletes history for
//! good, so that unit is refused.
//!
//! Invariant: the command line of the operator's archiver is accepted. It keeps the unit `m`, because another word in
//! the pod's template would restart the archiver.

use std::ffi::OsString;
use std::time::Duration;

use super::expiry::duration;

/// Parses a duration without the unit `m`.
pub(super) fn parse(text: &str) -> Result<Duration, String> {
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let count = text.strip_suffix(unit).and_then(|count| count.parse::<u32>().ok());
    match (count.map(|count| (count, 30 * u64::from(count))), unit.trim()) {
        (Some((count, days)), "m" | "M") => {
            let unit = unit.trim();
            return Err(format!("the unit {unit} is ambiguous; write {count}min for minutes, or {days}d for months"));
        }
        (Some((_, days)), "mo" | "mos" | "month" | "months") => {
            return Err(format!("months differ in length; write days, such as {days}d"));
        }
        _ => {}
    }

    let keep = duration(text)?;
    if !text.split(|letter: char| !letter.is_ascii_alphabetic()).any(|unit| unit == "m") {
        return Ok(keep);
    }

    let example = if text.ends_with('m') { format!("{text}in") } else { "1h30min".to_owned() };
    Err(format!("the unit m is ambiguous; write min for minutes, as in {example}"))
}

/// Changes the unit `m` to `min` in the command line of the operator's archiver, where it always means minutes.
pub(super) fn spell_out_operator_minutes(arguments: &mut [OsString]) {
    if let [_program, command, _target, keep, _addr, timeout, output, ..] = arguments
        && [&*command, &*timeout, &*output] == ["archive", "--timeout=60", "--output=json"]
        && keep.to_str().is_some_and(|keep| keep.starts_with("--keep=") && keep.ends_with('m'))
    {
        keep.push("in");
    }
}
