//! Parses the five fields of a cron schedule and computes the scheduled times. This module performs no I/O.
//!
//! ```text
//! minute  hour  day of the month  month           day of the week
//! 0-59    0-23  1-31              1-12, JAN-DEC   0-7, SUN-SAT (0 and 7 are Sunday)
//! ```
//!
//! A field is `*`, a number or a range `a-b`, each with an optional step `/n`, or a comma-separated list of these. If
//! both the day of the month and the day of the week are restricted (do not begin with `*`), a date needs to match only
//! one of them. Other cron implementations do the same. `?` means `*`, and a macro such as `@daily` replaces all
//! fields.
//!
//! Invariants: if the change to daylight saving time skips a scheduled time, the backup runs later by the length of the
//! gap, for example at 3:30 instead of 2:30. If a scheduled time occurs twice because the clocks go back, the backup
//! runs once. The search for a scheduled time terminates even if the schedule matches no date.

use std::ops::RangeInclusive;

use k8s_openapi::jiff::civil::Date;
use k8s_openapi::jiff::tz::TimeZone;
use k8s_openapi::jiff::{Timestamp, ToSpan as _};

use crate::crd::KvsBackupScheduleSpec;

/// The maximum number of days that a search covers. Every date occurs within this period, including 29 February.
const MAX_DAYS: usize = 8 * 366 + 366;

const MONTHS: [&str; 12] = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
/// The macros of a Kubernetes CronJob.
const MACROS: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// A parsed schedule. In each field, bit `n` is set if the number `n` matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cron {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    /// The days of the week; bit 0 is Sunday.
    weekdays: u64,
    /// Whether both the day of the month and the day of the week are restricted. If so, a date needs to match only one
    /// of them.
    either_day: bool,
}

impl Cron {
    /// Parses a cron schedule with five fields, or a macro.
    ///
    /// # Errors
    /// A message that names the invalid field and lists its valid values.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = expand(text.trim())?.replace('?', "*");
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [minute, hour, day, month, weekday] = fields[..] else {
            return Err(format!("expected five fields (minute hour day month weekday), found {}", fields.len()));
        };
        let weekdays = set("day of the week", weekday, 0..=7, &WEEKDAYS)?;
        let cron = Self {
            minutes: set("minute", minute, 0..=59, &[])?,
            hours: set("hour", hour, 0..=23, &[])?,
            days: set("day of the month", day, 1..=31, &[])?,
            months: set("month", month, 1..=12, &MONTHS)?,
            weekdays: (weekdays | (weekdays >> 7)) & 0x7f,
            either_day: !day.starts_with('*') && !weekday.starts_with('*'),
        };
        if cron.next(Timestamp::UNIX_EPOCH, &TimeZone::UTC).is_none() {
            return Err("no date matches; correct day and month".to_owned());
        }
        Ok(cron)
    }

    /// The first scheduled time after `after`. Returns `None` if the search reaches `MAX_DAYS` days or the end of the
    /// calendar without a match.
    #[must_use]
    pub fn next(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let dates = after.to_zoned(zone.clone()).date().series(1.day()).take(MAX_DAYS);
        dates.flat_map(|date| self.times(date, zone)).find(|time| *time > after)
    }

    /// The last scheduled time that is later than `after` and not later than `until`.
    #[must_use]
    pub fn latest(&self, after: Timestamp, until: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let first = after.to_zoned(zone.clone()).date();
        let dates = until.to_zoned(zone.clone()).date().series(-1.day()).take(MAX_DAYS);
        let last_of = |date| self.times(date, zone).filter(|time| *time <= until).max();
        dates.take_while(|date| *date >= first).find_map(last_of).filter(|time| *time > after)
    }

    fn has_day(&self, date: Date) -> bool {
        let day = has(self.days, date.day());
        let weekday = has(self.weekdays, date.weekday().to_sunday_zero_offset());
        let matches = if self.either_day { day || weekday } else { day && weekday };
        has(self.months, date.month()) && matches
    }

    /// The scheduled times on `date` in the time zone `zone`, ordered by local time.
    fn times(&self, date: Date, zone: &TimeZone) -> impl Iterator<Item = Timestamp> {
        let (hours, minutes) = (if self.has_day(date) { self.hours } else { 0 }, self.minutes);
        let local = (0..24).filter(move |hour| has(hours, *hour)).flat_map(move |hour| {
            (0..60).filter(move |minute| has(minutes, *minute)).map(move |minute| date.at(hour, minute, 0, 0))
        });
        local.filter_map(|time| zone.to_timestamp(time).ok())
    }
}

/// Parses the times and the time zone of a schedule. The error names the invalid field.
pub(crate) fn parse_schedule(spec: &KvsBackupScheduleSpec) -> Result<(Cron, TimeZone), String> {
    let cron = Cron::parse(&spec.schedule).map_err(|cause| format!("spec.schedule: {cause}"))?;
    let zone = TimeZone::get(&spec.time_zone)
        .map_err(|_| format!("spec.timeZone: {} is not a time zone; use one such as Europe/Berlin", spec.time_zone))?;
    Ok((cron, zone))
}

/// Replaces a macro with its five fields.
fn expand(text: &str) -> Result<&str, String> {
    if !text.starts_with('@') {
        return Ok(text);
    }
    let fields = MACROS.iter().find(|(name, _)| *name == text).map(|(_, fields)| *fields);
    fields
        .ok_or_else(|| format!("'{text}': expected five fields, or one of {}", MACROS.map(|(name, _)| name).join(", ")))
}

fn has(set: u64, number: i8) -> bool {
    u32::try_from(number).is_ok_and(|number| (set >> number) & 1 == 1)
}

/// Parses one cron field into a bit set. `names` are aliases for the numbers of `range` in order, such as JAN for 1.
fn set(field: &str, text: &str, range: RangeInclusive<usize>, names: &[&str]) -> Result<u64, String> {
    text.split(',').try_fold(0, |set, item| Some(set | list_item(item, &range, names)?)).ok_or_else(|| {
        let (least, most) = (range.start(), range.end());
        format!(
            "{field} '{text}': expected *, numbers from {least} to {most}, ranges a-b, steps /n, or a \
             comma-separated list of these"
        )
    })
}

/// Parses one item of a field's list; `None` if it is invalid.
fn list_item(text: &str, range: &RangeInclusive<usize>, names: &[&str]) -> Option<u64> {
    let number = |word: &str| {
        let named = range.clone().zip(names).find(|(_, name)| name.eq_ignore_ascii_case(word));
        let digits = word.parse().ok().filter(|_| !word.starts_with('+'));
        named.map(|(number, _)| number).or(digits).filter(|number| range.contains(number))
    };
    let (span, step) = text.split_once('/').unwrap_or((text, "1"));
    let step = step.parse().ok().filter(|step| (1..=*range.end()).contains(step))?;
    let (first, last) = match span.split_once('-') {
        Some((first, last)) => (number(first)?, number(last)?),
        None if span == "*" => (*range.start(), *range.end()),
        // As in other cron implementations, `a/n` means every `n`th number from `a` to the field's maximum.
        None if text.contains('/') => (number(span)?, *range.end()),
        None => (number(span)?, number(span)?),
    };
    (first <= last).then(|| (first..=last).step_by(step).fold(0, |set, number| set | (1 << number)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn zone(name: &str) -> TimeZone {
        TimeZone::get(name).unwrap()
    }

    fn following(cron: &str, zone_name: &str, after: &str, count: usize) -> Vec<String> {
        let (cron, zone) = (Cron::parse(cron).unwrap(), zone(zone_name));
        let mut after = at(after);
        (0..count)
            .map(|_| {
                after = cron.next(after, &zone).unwrap();
                after.to_string()
            })
            .collect()
    }

    #[test]
    fn field_syntax_matches_standard_cron() {
        let days = |cron: &str| following(cron, "UTC", "2026-11-30T23:59:30Z", 3);
        assert_eq!(days("0 2 * * *"), ["2026-12-01T02:00:00Z", "2026-12-02T02:00:00Z", "2026-12-03T02:00:00Z"]);
        assert_eq!(days("*/20 5 * * *"), ["2026-12-01T05:00:00Z", "2026-12-01T05:20:00Z", "2026-12-01T05:40:00Z"]);
        assert_eq!(days("50/5 5 * * *"), ["2026-12-01T05:50:00Z", "2026-12-01T05:55:00Z", "2026-12-02T05:50:00Z"]);
        assert_eq!(days("0 1-9/4 * * *"), ["2026-12-01T01:00:00Z", "2026-12-01T05:00:00Z", "2026-12-01T09:00:00Z"]);
        assert_eq!(days("7,3 0 * * *"), ["2026-12-01T00:03:00Z", "2026-12-01T00:07:00Z", "2026-12-02T00:03:00Z"]);
        // 1 December 2026 is a Tuesday.
        assert_eq!(days("0 0 * * mon-tue"), ["2026-12-01T00:00:00Z", "2026-12-07T00:00:00Z", "2026-12-08T00:00:00Z"]);
        assert_eq!(days("0 0 * * 7"), days("0 0 * * SUN"));
        assert_eq!(days("0 0 1 jan,mar *"), ["2027-01-01T00:00:00Z", "2027-03-01T00:00:00Z", "2028-01-01T00:00:00Z"]);
        assert_eq!(days("0 0 29 2 *"), ["2028-02-29T00:00:00Z", "2032-02-29T00:00:00Z", "2036-02-29T00:00:00Z"]);
        assert_eq!(days("0 0 3 * tue"), ["2026-12-01T00:00:00Z", "2026-12-03T00:00:00Z", "2026-12-08T00:00:00Z"]);
        assert_eq!(days("0 0 */2 * tue"), ["2026-12-01T00:00:00Z", "2026-12-15T00:00:00Z", "2026-12-29T00:00:00Z"]);
        assert_eq!(days("* * * * *")[0], "2026-12-01T00:00:00Z");
    }

    #[test]
    fn macros_and_question_marks_are_those_of_a_cron_job() {
        let next = |cron: &str| following(cron, "UTC", "2026-12-01T10:30:00Z", 1).remove(0);
        for (cron, time) in [
            ("@hourly", "2026-12-01T11"),
            ("@daily", "2026-12-02T00"),
            ("@midnight", "2026-12-02T00"),
            ("@weekly", "2026-12-06T00"),
            ("@monthly", "2027-01-01T00"),
            ("@yearly", "2027-01-01T00"),
            ("0 2 ? * *", "2026-12-02T02"),
            ("0 2 ? * fri", "2026-12-04T02"),
            ("0 2 9 * ?", "2026-12-09T02"),
        ] {
            assert_eq!(next(cron), format!("{time}:00:00Z"), "{cron}");
        }
        assert_eq!(Cron::parse("@annually"), Cron::parse("0 0 1 jan *"));
    }

    #[test]
    fn parse_errors_name_the_invalid_field() {
        for (wrong, field) in [
            ("", "five fields"),
            ("* * * *", "five fields"),
            ("* * * * * *", "five fields"),
            ("@every 1h", "one of @hourly, @daily"),
            ("60 * * * *", "minute '60'"),
            ("-1 * * * *", "minute '-1'"),
            ("+1 * * * *", "minute '+1'"),
            ("* 24 * * *", "hour '24'"),
            ("* * 0 * *", "day of the month '0'"),
            ("* * * 13 *", "month '13'"),
            ("* * * foo *", "month 'foo'"),
            ("* * * * 8", "day of the week '8'"),
            ("9-3 * * * *", "minute '9-3'"),
            ("*/0 * * * *", "minute '*/0'"),
            ("*/x * * * *", "minute '*/x'"),
            ("*/60 * * * *", "minute '*/60'"),
            ("1, * * * *", "minute '1,'"),
            ("*-3 * * * *", "minute '*-3'"),
            ("0 0 30 2 *", "no date matches"),
        ] {
            let error = Cron::parse(wrong).unwrap_err();
            assert!(error.contains(field), "{wrong}: {error}");
        }
    }

    #[test]
    fn times_follow_the_time_zone_and_daylight_saving() {
        assert_eq!(
            following("30 5 * * *", "Asia/Kolkata", "2026-12-01T00:00:00Z", 2),
            ["2026-12-02T00:00:00Z", "2026-12-03T00:00:00Z"]
        );
        // 2:00 on 29 March does not exist.
        assert_eq!(
            following("30 2 * * *", "Europe/Berlin", "2026-03-27T12:00:00Z", 3),
            ["2026-03-28T01:30:00Z", "2026-03-29T01:30:00Z", "2026-03-30T00:30:00Z"]
        );
        // 2:00 on 25 October occurs twice.
        assert_eq!(
            following("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", 2),
            ["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"]
        );
    }

    #[test]
    fn latest_returns_the_last_missed_time() {
        let cron = Cron::parse("*/10 * * * *").unwrap();
        let latest =
            |after: &str, until: &str| cron.latest(at(after), at(until), &TimeZone::UTC).map(|found| found.to_string());
        assert_eq!(latest("2020-01-01T00:00:00Z", "2026-12-01T00:09:59Z").as_deref(), Some("2026-12-01T00:00:00Z"));
        assert_eq!(latest("2026-12-01T00:00:00Z", "2026-12-01T00:09:59Z"), None);
        assert_eq!(latest("2026-12-01T00:00:00Z", "2026-12-01T00:10:00Z").as_deref(), Some("2026-12-01T00:10:00Z"));
        let yearly = Cron::parse("0 0 1 1 *").unwrap();
        let found = yearly.latest(at("2020-06-01T00:00:00Z"), at("2026-12-01T00:00:00Z"), &TimeZone::UTC);
        assert_eq!(found, Some(at("2026-01-01T00:00:00Z")));
    }

    /// `latest` must find the same times as repeated calls of `next`.
    #[test]
    fn latest_agrees_with_next() {
        for (cron, name) in
            [("*/7 1-3 * * *", "Europe/Berlin"), ("30 2 * * 0", "America/New_York"), ("0 */6 1,15 * *", "Asia/Kolkata")]
        {
            let (cron, zone) = (Cron::parse(cron).unwrap(), zone(name));
            let begin = at("2026-03-27T00:00:00Z");
            let mut ahead = begin;
            for _ in 0..300 {
                let next = cron.next(ahead, &zone).unwrap();
                assert_eq!(cron.latest(begin, next, &zone), Some(next), "{name}");
                assert!(next > ahead);
                ahead = next;
            }
        }
    }
}
