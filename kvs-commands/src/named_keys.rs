//! Finds the keys among the words of a command, by which a cluster client routes it. A row declares those at fixed
//! positions; this module adds the others.

use crate::args::{ALL_KEYS, Keys, ONE_KEY, integer};
use crate::row::Row;

/// Where a command has keys whose positions depend on its words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Movable {
    /// The word at this position is the number of keys that follow it.
    Counted(usize),
    /// Like `Counted`, with a value after each key.
    CountedPairs(usize),
    /// The first half of the words after `STREAMS`, which is at this position or later.
    Streams(usize),
    /// The word after `STORE` or `STOREDIST`, which is at this position or later.
    Store(usize),
}

impl Movable {
    pub(crate) fn of(row: &Row) -> Option<Self> {
        Some(match row.name {
            "lmpop" | "zmpop" | "sintercard" | "zunion" | "zinter" | "zdiff" | "zintercard" => Self::Counted(1),
            "blmpop" | "bzmpop" | "zunionstore" | "zinterstore" | "zdiffstore" => Self::Counted(2),
            "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall" | "fcall_ro" => Self::Counted(2),
            "msetex" => Self::CountedPairs(1),
            "xread" => Self::Streams(1),
            "xreadgroup" => Self::Streams(4),
            "sort" => Self::Store(2),
            "georadiusbymember" => Self::Store(5),
            "georadius" => Self::Store(6),
            _ => return None,
        })
    }

    /// The distance from one key to the next.
    pub(crate) const fn step(self) -> usize {
        if matches!(self, Self::CountedPairs(_)) { 2 } else { 1 }
    }

    /// The keys, and the values between them; `None` if the words are invalid.
    fn find<'w, 'a>(self, words: &'w [&'a [u8]]) -> Option<&'w [&'a [u8]]> {
        let after = |first: usize, keyword: &[u8]| {
            let words = words.get(first..)?;
            Some(&words[words.iter().position(|word| word.eq_ignore_ascii_case(keyword))? + 1..])
        };
        match self {
            Self::Counted(at) | Self::CountedPairs(at) => {
                let count = usize::try_from(integer(words.get(at)?).ok()?).ok()?;
                words[at + 1..].get(..count.checked_mul(self.step())?)
            }
            Self::Streams(first) => after(first, b"streams").map(|rest| &rest[..rest.len() / 2]),
            Self::Store(first) => {
                after(first, b"store").or_else(|| after(first, b"storedist")).map_or(Some(&[]), |rest| rest.get(..1))
            }
        }
    }
}

/// The keys at fixed positions. A shard channel has a slot, so it counts as a key.
pub(crate) fn fixed(row: &Row) -> Keys {
    match row.name {
        "spublish" => ONE_KEY,
        "ssubscribe" | "sunsubscribe" => ALL_KEYS,
        _ => row.keys,
    }
}

/// All keys that the words of a command name; `None` if they are invalid.
pub(crate) fn find<'a>(row: &Row, words: &[&'a [u8]]) -> Option<Vec<&'a [u8]>> {
    let mut keys: Vec<_> = fixed(row).positions(words.len()).map(|position| words[position]).collect();
    if let Some(movable) = Movable::of(row) {
        keys.extend(movable.find(words)?.iter().step_by(movable.step()));
    }
    Some(keys)
}

/// The words that must have one slot: the keys of a command, and the patterns from which `SORT` makes keys.
pub(crate) fn slotted_words<'a>(row: &Row, words: &[&'a [u8]]) -> Vec<&'a [u8]> {
    let mut keys = find(row, words).unwrap_or_default();
    if row.name.starts_with("sort") {
        let is_pattern = |pair: &&[&[u8]]| {
            (pair[0].eq_ignore_ascii_case(b"by") || pair[0].eq_ignore_ascii_case(b"get")) && pair[1].contains(&b'*')
        };
        keys.extend(words[2..].windows(2).filter(is_pattern).map(|pair| pair[1]));
    }
    keys
}
