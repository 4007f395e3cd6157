//! Reads times as people type them, and prints them with their zone. Times are milliseconds since 1970.

mod logs;

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use jiff::civil::{Date, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp};

/// How far a history reaches back by default, in milliseconds.
const DEFAULT_RANGE_MS: u64 = 3_600_000;
const BEFORE_FLUSH: &str = "before-flush";
const LATEST: &str = "latest";
const EXAMPLES: &str = "expected a time such as 14:02, '2026-03-01 14:02:30 UTC', 2026-03-01T14:02:30+05:30, \
                        'yesterday 14:02' or '10m ago', or latest, or before-flush";

/// The point to which a user wants to restore a store. Its text names the same point in every zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// All writes up to this time.
    Time(u64),
    /// All writes in the archive.
    Latest,
    /// All writes that the archive has up to this time, which may be in a gap.
    LatestBy(u64),
    /// All writes before the last flush, or before the last flush up to this time.
    BeforeFlush(Option<u64>),
}

/// The time zone of a user.
#[derive(Debug, Clone)]
pub struct Zone(TimeZone);

impl Zone {
    /// The zone of the environment variable `TZ`, or else of this machine, or else UTC.
    #[must_use]
    pub fn local() -> Self {
        Self(TimeZone::try_system().unwrap_or(TimeZone::UTC))
    }

    /// The zone with a name such as `Asia/Kolkata`, or with an offset such as `+05:30` or `UTC+2`, which is east of
    /// Greenwich. Other names with an offset, such as `Etc/GMT+2` and `CET-1`, are refused, because their sign is reversed.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_uppercase().replace(' ', "");
        if !name.contains(|character: char| character.is_ascii_digit()) {
            return TimeZone::get(if name == "Z" { "UTC" } else { &name }).ok().map(Self);
        }
        let offset = ["UTC", "GMT"].iter().find_map(|base| name.strip_prefix(base)).unwrap_or(&name);
        let (sign, digits) = offset.split_at_checked(1).filter(|(sign, _)| ["+", "-"].contains(sign))?;
        let padding = if digits.split(':').next()?.len() == 1 { "0" } else { "" };
        DateTimeParser::new().parse_time_zone(format!("{sign}{padding}{digits}")).ok().map(Self)
    }

    /// A time for people, such as `2026-03-01 14:02:30 IST (+05:30)`.
    #[must_use]
    pub fn plain(&self, at: u64) -> String {
        let time = timestamp(at).to_zoned(self.0.clone());
        let has_name = time.strftime("%Z").to_string().starts_with(char::is_alphabetic);
        time.strftime(match time.offset().is_zero() {
            true => "%F %T%.f UTC",
            false if has_name => "%F %T%.f %Z (%:z)",
            false => "%F %T%.f %:z",
        })
        .to_string()
    }

    /// A time that `--until` takes, to the millisecond.
    #[must_use]
    pub fn exact(&self, at: u64) -> String {
        let time = timestamp(at).to_zoned(self.0.clone());
        time.strftime(if time.offset().is_zero() { "%FT%T%.fZ" } else { "%FT%T%.f%:z" }).to_string()
    }

    /// Like [`exact`](Self::exact), always with three digits of milliseconds.
    pub(super) fn aligned(&self, at: u64) -> String {
        let time = timestamp(at).to_zoned(self.0.clone());
        time.strftime(if time.offset().is_zero() { "%FT%T%.3fZ" } else { "%FT%T%.3f%:z" }).to_string()
    }

    /// The offset at a time, as [`named`](Self::named) takes it.
    #[must_use]
    pub fn offset(&self, at: u64) -> String {
        timestamp(at).to_zoned(self.0.clone()).strftime("%:z").to_string()
    }
}

impl Until {
    /// Reads what a user in `zone` has typed at the time `now`. A time of day without a date is the last one that has
    /// passed.
    pub fn parse(text: &str, zone: &Zone, now: u64) -> Result<Self, String> {
        let time = |text: &str| {
            let at = u64::try_from(parse_time(text.trim(), &zone.0, timestamp(now))?.as_millisecond());
            at.map_err(|_| EXAMPLES.to_owned())
        };
        let word = text.trim().to_ascii_lowercase().replace([' ', '_'], "-");
        match text.trim().split_once('@') {
            Some((BEFORE_FLUSH, by)) => Ok(Self::BeforeFlush(Some(time(by)?))),
            Some((LATEST, by)) => Ok(Self::LatestBy(time(by)?)),
            _ if word == BEFORE_FLUSH => Ok(Self::BeforeFlush(None)),
            _ if word == LATEST || word == "now" => Ok(Self::Latest),
            _ => time(text).map(Self::Time),
        }
    }
}

impl FromStr for Until {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A mistyped zone would move the time by hours.
        if let (Ok(name), Err(_)) = (std::env::var("TZ"), TimeZone::try_system()) {
            return Err(format!("TZ={name} is not a time zone; use one such as Asia/Kolkata, or unset it"));
        }
        Self::parse(text, &Zone::local(), now())
    }
}

impl fmt::Display for Until {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Time(at) => timestamp(at).fmt(formatter),
            Self::Latest => formatter.write_str(LATEST),
            Self::LatestBy(by) => write!(formatter, "{LATEST}@{}", timestamp(by)),
            Self::BeforeFlush(None) => formatter.write_str(BEFORE_FLUSH),
            Self::BeforeFlush(Some(by)) => write!(formatter, "{BEFORE_FLUSH}@{}", timestamp(by)),
        }
    }
}

/// Reads a time as [`Until`] does, but no point that only an archive can resolve.
pub fn parse(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(Until::Time(at)) => Ok(at),
        Ok(Until::Latest) => Ok(now()),
        Err(cause) if cause != EXAMPLES => Err(cause),
        _ => Err("expected a time such as 14:02, '2026-03-01 14:02:30 UTC' or '10m ago'".to_owned()),
    }
}

/// The times from `--since` to `--until`.
pub fn range(since: Option<u64>, until: Option<u64>) -> Result<RangeInclusive<u64>, String> {
    let last = until.unwrap_or_else(now);
    let first = since.unwrap_or(last.saturating_sub(DEFAULT_RANGE_MS));
    if first > last {
        let [first, last] = [first, last].map(|at| Zone::local().exact(at));
        return Err(format!("--since is {first}, which is after the end of the range, {last}"));
    }
    // The clock of the store may be ahead of this one.
    Ok(first..=until.unwrap_or(u64::MAX))
}

/// The time of this machine.
#[must_use]
pub fn now() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0)
}

/// The hour of a time in UTC, such as `2026-03-01T14`.
pub(super) fn hour(at: u64) -> String {
    timestamp(at).strftime("%FT%H").to_string()
}

fn timestamp(at: u64) -> Timestamp {
    i64::try_from(at).ok().and_then(|at| Timestamp::from_millisecond(at).ok()).unwrap_or(Timestamp::MAX)
}

fn parse_time(text: &str, zone: &TimeZone, now: Timestamp) -> Result<Timestamp, String> {
    let text = logs::without_punctuation(text);
    if let Some(time) = text.parse().ok().or_else(|| logs::unix_time(text)) {
        return Ok(time);
    }
    // `14:02:30` is a span too, and `+1h` would be in the future.
    let is_past = |span: &Span| span.is_negative() || !text.contains([':', '+']);
    if let Some(span) = text.parse::<Span>().ok().filter(is_past) {
        let span = span.abs().to_duration(SpanRelativeTo::days_are_24_hours());
        return span.and_then(|span| now.checked_sub(span)).map_err(|_| EXAMPLES.to_owned());
    }
    let rewritten = logs::with_iso_date(text, now.to_zoned(zone.clone()).date());
    let text = rewritten.as_deref().unwrap_or(text);
    // An abbreviation names several zones, so only that of the user's zone is known.
    let text = text.strip_suffix(&now.to_zoned(zone.clone()).strftime(" %Z").to_string()).unwrap_or(text);
    // `plain` prints the offset in parentheses, after the abbreviation of the zone.
    let (text, zone) = match text.strip_suffix(')').and_then(|text| text.rsplit_once(" (")) {
        Some((rest, offset)) => {
            let is_name = |word: &str| word.len() > "pm".len() && word.chars().all(char::is_alphabetic);
            (
                rest.rsplit_once(' ').filter(|(_, word)| is_name(word)).map_or(rest, |(rest, _)| rest),
                Zone::named(offset).ok_or(EXAMPLES)?.0,
            )
        }
        None => split_zone(text).unwrap_or_else(|| (text, zone.clone())),
    };
    let (text, today) = (text.to_ascii_lowercase(), now.to_zoned(zone.clone()).date());
    let yesterday = today.yesterday().unwrap_or(today);
    let (date, clock) = match text.split_at_checked("2026-03-01".len()).map(|(date, rest)| (date.parse::<Date>(), rest))
    {
        Some((Ok(date), rest)) => (Some(date), rest.trim_start_matches(['t', ' '])),
        _ if let Some(rest) = text.strip_prefix("yesterday") => (Some(yesterday), rest),
        _ if let Some(rest) = text.strip_prefix("today") => (Some(today), rest),
        _ => (None, text.as_str()),
    };
    let clock = if date.is_some() && clock.is_empty() { "0:00".to_owned() } else { clock.replace(' ', "") };
    let clock = clock.replace(',', ".");
    let formats = ["%H:%M", "%H:%M:%S%.f", "%I:%M%p", "%I:%M:%S%p", "%I%p"];
    let clock = formats.iter().find_map(|format| Time::strptime(format, &clock).ok()).ok_or(EXAMPLES)?;
    let on = |date: Date| {
        zone.to_ambiguous_timestamp(date.to_datetime(clock)).unambiguous().map_err(|_| {
            format!("daylight saving time skips or repeats {date} {clock}; add the offset, such as +01:00")
        })
    };
    match date {
        Some(date) => on(date),
        None => on(today).and_then(|time| if time > now { on(yesterday) } else { Ok(time) }),
    }
}

/// Splits a zone off the end of a time, as in `14:02 UTC`, `14:02Z` or `14:02+05:30`.
fn split_zone(text: &str) -> Option<(&str, TimeZone)> {
    let clock = text.find(':')?;
    let starts = text
        .match_indices([' ', '+', '-', 'Z', 'z', 'U', 'u', 'G', 'g'])
        .map(|(start, _)| start)
        .filter(|start| *start > clock);
    starts.map(|start| text.split_at(start)).find_map(|(rest, name)| Some((rest, Zone::named(name.trim())?.0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_positive_offset_is_east_of_greenwich_or_is_refused() {
        let parse = |text: &str| parse_time(&format!("2026-03-01 {text}"), &TimeZone::UTC, Timestamp::UNIX_EPOCH);
        let noon = "2026-03-01T12:00:00Z".parse().unwrap();
        for text in [
            "14:00 UTC+2",
            "14:00utc+02",
            "2:00pm GMT +2",
            "7:00 GMT-5",
            "17:30 UTC+5:30",
            "14:00 GMT+0200",
            "14:00 +2",
            "14:00 (UTC+2)",
            "2:00 pm (UTC+2)",
        ] {
            assert_eq!(parse(text), Ok(noon), "{text}");
        }
        for text in ["14:00 Etc/GMT+2", "14:00 CET+1", "14:00 UTC2", "14:00 UTC+5.5", "14:00 UTC+99"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
