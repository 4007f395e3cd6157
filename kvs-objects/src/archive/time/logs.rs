//! Reads the forms of times that logs have, so that a user can paste them.
//!
//! Invariant: a date whose day and month could be swapped, such as `3/1/2026`, is refused.

use jiff::Timestamp;
use jiff::civil::Date;

/// The digits of the seconds of a Unix time from 2001 to 2286.
const SECOND_DIGITS: usize = 10;
/// The dates of ISO 8601, of Redis and HTTP, and of syslog and `date` after their year was moved.
const DATE_FORMATS: [&str; 3] = ["%F", "%d %b %Y", "%b %d %Y"];
const WEEKDAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/// Removes the brackets, quotes and punctuation that are copied with a time.
pub(super) fn without_punctuation(text: &str) -> &str {
    text.trim_start_matches(['[', '"']).trim_end_matches([']', '"', ':', ',', ';', '.'])
}

/// Reads seconds since 1970, with or without a fraction, or milliseconds, microseconds or nanoseconds.
pub(super) fn unix_time(text: &str) -> Option<Timestamp> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = format!("{whole}{fraction}");
    if ![0, 3, 6, 9].contains(&whole.len().checked_sub(SECOND_DIGITS)?) || !digits.bytes().all(|it| it.is_ascii_digit())
    {
        return None;
    }
    Timestamp::from_millisecond(format!("{digits}000")[..SECOND_DIGITS + 3].parse().ok()?).ok()
}

/// Rewrites a time such as `01 Mar 2026 14:02:07` as `2026-03-01 14:02:07`. A date without a year is the last one up
/// to `today`.
pub(super) fn with_iso_date(text: &str, today: Date) -> Option<String> {
    let mut words: Vec<&str> = text.split_whitespace().map(|word| word.trim_end_matches(',')).collect();
    words.retain(|word| !WEEKDAYS.contains(word));
    let mut clock = words.split_off(words.iter().position(|word| word.contains(':')).unwrap_or(words.len()));
    words.extend(clock.pop_if(|word| word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_digit())));
    let typed = words.join(" ");
    let in_year = |year: i16| Date::strptime("%b %d %Y", format!("{typed} {year}")).ok().filter(|date| *date <= today);
    let date = DATE_FORMATS.iter().find_map(|format| Date::strptime(format, &typed).ok());
    let date = date.filter(|date| date.year() >= 1970);
    let date = date.or_else(|| in_year(today.year())).or_else(|| in_year(today.year() - 1))?;
    Some(format!("{date} {}", clock.join(" ")))
}
