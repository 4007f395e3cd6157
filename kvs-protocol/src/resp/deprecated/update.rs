//! Decodes the read-modify-write commands: INCR and its variants, APPEND, SETNX, GETSET and MSETNX.

use super::decoded::{DecodeResult, ask, integer, invalid, transaction, update};
use super::reply::Reply;
use crate::request::{Action, Change, Condition, Expected, Verb};
use crate::resp::frame::Words;

/// The longest decimal number to add, in bytes. Every number that can be added exactly is shorter.
const MAX_DECIMAL_BYTES: usize = 64;

/// Changes a key unconditionally, and returns the result.
pub(super) fn change(key: Vec<u8>, action: Action) -> DecodeResult {
    ask(update(key, Expected::Anything, action), Reply::Value)
}

/// `INCRBY key number` and `DECRBY key number`.
pub(super) fn add(subtracts: bool, mut words: Words<'_>) -> DecodeResult {
    let key = words.owned();
    let mut by = integer(words.word())?;
    if subtracts {
        by = by.checked_neg().ok_or_else(|| invalid("decrement would overflow"))?;
    }
    change(key, Action::Add { by })
}

/// `INCRBYFLOAT key number`.
pub(super) fn add_decimal(mut words: Words<'_>) -> DecodeResult {
    let (key, by) = (words.owned(), words.owned());
    let by = String::from_utf8(by).ok().filter(|by| by.len() <= MAX_DECIMAL_BYTES);
    change(key, Action::AddDecimal { by: by.ok_or_else(|| invalid("value is not a valid float"))? })
}

/// `SETNX key value` and `GETSET key value`.
pub(super) fn set_if(condition: Condition, mut words: Words<'_>) -> DecodeResult {
    let (key, value) = (words.owned(), words.owned());
    ask(Verb::SetIf { key, value, condition, old: condition == Condition::Always }, Reply::Value)
}

/// `MSETNX key value [key value ...]`.
pub(super) fn set_all_missing(changes: Vec<Change>) -> DecodeResult {
    let keys = changes.iter().filter_map(|change| match change {
        Change::Set { key, .. } => Some((key.clone(), Expected::Missing)),
        _ => None,
    });
    transaction(keys.collect(), vec![(Verb::Batch(changes), Reply::Raw(b":1\r\n".to_vec()))], None, ":0\r\n")
}
