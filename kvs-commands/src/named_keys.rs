//! Finds the keys among the words of a command, by which a cluster client routes it.

use crate::args::{Keys, WordList};
use crate::row::Row;

/// The keys at fixed positions. A shard channel has a slot, so it counts as a key.
pub(crate) fn fixed(row: &Row) -> Keys {
    row.shard_channels.unwrap_or(row.keys)
}

/// All keys that the words of a command name; `None` if they are invalid.
pub(crate) fn find<'a>(row: &Row, words: &[&'a [u8]]) -> Option<WordList<'a>> {
    let mut keys: WordList<'a> = fixed(row).positions(words.len()).map(|position| words[position]).collect();
    if let Some(movable) = row.movable {
        keys.extend(movable.find(words)?.iter().copied().step_by(movable.step()));
    }
    Some(keys)
}

/// Like [`find`], without shard channels. Invalid words still have their keys at fixed positions.
pub(crate) fn keys<'a>(row: &Row, words: &[&'a [u8]]) -> WordList<'a> {
    let named = if row.shard_channels.is_some() { None } else { find(row, words) };
    named.unwrap_or_else(|| row.keys.positions(words.len()).map(|position| words[position]).collect())
}

/// The words that must have one slot: the keys of a command, and the patterns from which `SORT` makes keys.
pub(crate) fn slotted_words<'a>(row: &Row, words: &[&'a [u8]]) -> WordList<'a> {
    let mut keys = find(row, words).unwrap_or_default();
    if row.has_key_patterns {
        let is_pattern = |pair: &&[&[u8]]| {
            (pair[0].eq_ignore_ascii_case(b"by") || pair[0].eq_ignore_ascii_case(b"get")) && pair[1].contains(&b'*')
        };
        keys.extend(words[2..].windows(2).filter(is_pattern).map(|pair| pair[1]));
    }
    keys
}
