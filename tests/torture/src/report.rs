//! The reports that a workload writes to its standard output, one per line, in the order of the events.
//!
//! Invariants: an operation is reported before it begins and after it returns. Each report is one `write`, small enough
//! to be atomic on a pipe. So the reader can tell which operations were in progress when the process was killed.

use std::fmt;

/// The effect of an operation on one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Sets the key to a value that is unique to the operation; see [`value_of`].
    Set(usize),
    /// Removes the key.
    Remove(usize),
}

impl Change {
    /// The number of the key.
    #[must_use]
    pub const fn key(self) -> usize {
        match self {
            Self::Set(key) | Self::Remove(key) => key,
        }
    }
}

/// One report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The store was opened, and recovery truncated this many bytes of a torn tail.
    Opened(u64),
    /// The value of a key after opening.
    Value(usize, Option<String>),
    /// The values of all keys were reported.
    Dumped,
    /// An operation begins. An operation with several changes is a batch.
    Intent(u64, Vec<Change>),
    /// An operation was acknowledged.
    Done(u64),
    /// An operation was refused, and took no effect.
    Refused(u64, String),
    /// An operation failed; whether it took effect is unknown.
    Failed(u64, String),
    /// A read returned this value.
    Read(usize, String),
    /// The following reports belong to the phase with this name.
    Phase(String),
    /// A call without an operation number failed, such as closing the store.
    Trouble(String),
    /// The workload is complete. This is always the last report.
    End(String),
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Opened(torn_bytes) => write!(formatter, "opened {torn_bytes}"),
            Self::Value(key, value) => write!(formatter, "value {key} {}", value.as_deref().unwrap_or("-")),
            Self::Dumped => write!(formatter, "dumped"),
            Self::Intent(number, changes) => {
                write!(formatter, "intent {number}")?;
                changes.iter().try_for_each(|change| match change {
                    Change::Set(key) => write!(formatter, " s{key}"),
                    Change::Remove(key) => write!(formatter, " r{key}"),
                })
            }
            Self::Done(number) => write!(formatter, "done {number}"),
            Self::Refused(number, why) => write!(formatter, "refused {number} {why}"),
            Self::Failed(number, why) => write!(formatter, "failed {number} {why}"),
            Self::Read(key, value) => write!(formatter, "read {key} {value}"),
            Self::Phase(name) => write!(formatter, "phase {name}"),
            Self::Trouble(what) => write!(formatter, "trouble {what}"),
            Self::End(how) => write!(formatter, "end {how}"),
        }
    }
}

impl Report {
    /// Parses a line; `None` if it is not a report, for example because it is incomplete.
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let (first, text) = rest.split_once(' ').unwrap_or((rest, ""));
        let number = || first.parse::<u64>().ok();
        let key = || first.parse::<usize>().ok();
        Some(match word {
            "opened" => Self::Opened(number()?),
            "value" if text == "-" => Self::Value(key()?, None),
            "value" => Self::Value(key()?, Some(text.to_owned())),
            "dumped" => Self::Dumped,
            "intent" => Self::Intent(number()?, text.split(' ').map(parse_change).collect::<Option<_>>()?),
            "done" => Self::Done(number()?),
            "refused" => Self::Refused(number()?, text.to_owned()),
            "failed" => Self::Failed(number()?, text.to_owned()),
            "read" => Self::Read(key()?, text.to_owned()),
            "phase" => Self::Phase(rest.to_owned()),
            "trouble" => Self::Trouble(rest.to_owned()),
            "end" => Self::End(rest.to_owned()),
            _ => return None,
        })
    }
}

fn parse_change(word: &str) -> Option<Change> {
    let key = word.get(1..)?.parse().ok()?;
    match word.get(..1)? {
        "s" => Some(Change::Set(key)),
        "r" => Some(Change::Remove(key)),
        _ => None,
    }
}

/// Generates the value that operation `number` writes in `run`. Each value is unique, and long enough that log lines
/// cross sector boundaries and segments fill up.
#[must_use]
pub fn value_of(run: u64, number: u64) -> String {
    let filler = usize::try_from((run.wrapping_mul(31) + number).wrapping_mul(2_654_435_761) % 240).unwrap_or(0);
    format!("{run}.{number}.{}", "v".repeat(filler))
}

/// Pads `value` to a length of `bytes`. The workload stores values in this form.
#[must_use]
pub fn stored(value: &str, bytes: usize) -> String {
    let filler = bytes.saturating_sub(value.len());
    format!("{value}{}", FILLER.repeat(filler))
}

/// Removes the padding of a stored value; returns the whole text if the padding is damaged.
#[must_use]
pub fn unstored(text: &str, bytes: usize) -> &str {
    let value = text.trim_end_matches(FILLER);
    if text.len() == value.len().max(bytes) { value } else { text }
}

/// The padding character. Values never contain it.
const FILLER: &str = "=";

/// Generates the name of key number `key`.
#[must_use]
pub fn key_of(key: usize) -> String {
    format!("key-{key:05}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]
    use super::*;

    #[test]
    fn padding_round_trips_and_a_shortened_value_is_detected() {
        let value = value_of(1, 2);
        assert_eq!(unstored(&stored(&value, 0), 0), value);
        let long = stored(&value, 4096);
        assert_eq!((long.len(), unstored(&long, 4096)), (4096, value.as_str()));
        assert_eq!(unstored(&long[..4095], 4096), &long[..4095]);
    }

    #[test]
    fn reports_round_trip_through_text() {
        let reports = [
            Report::Opened(17),
            Report::Value(3, None),
            Report::Value(4, Some(value_of(1, 2))),
            Report::Dumped,
            Report::Intent(9, vec![Change::Set(1), Change::Remove(22)]),
            Report::Done(9),
            Report::Refused(10, "no-space".into()),
            Report::Failed(11, "poisoned".into()),
            Report::Read(4, value_of(1, 2)),
            Report::Phase("compact".into()),
            Report::Trouble("closing: the store is poisoned".into()),
            Report::End("poisoned".into()),
        ];
        for report in reports {
            assert_eq!(Report::parse(&report.to_string()), Some(report));
        }
        assert_eq!(Report::parse("inte"), None);
        assert_eq!(Report::parse("intent 5 s"), None);
    }
}
