//! Converts the words of elements: bytes to and from JSON, and the ids of a stream's entries to and from text.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// A string, or `{"base64":".."}` for bytes that are not UTF-8.
pub(crate) fn word_to_json(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_| json!({"base64": STANDARD.encode(bytes)}), Value::from)
}

pub(super) fn word_from_json(value: Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => Some(text.into_bytes()),
        Value::Object(fields) if fields.len() == 1 => STANDARD.decode(fields.get("base64")?.as_str()?).ok(),
        _ => None,
    }
}

/// The id of a stream's entry. The upper half is the time in milliseconds, the lower half the sequence number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId(u128);

impl StreamId {
    /// Parses an id such as `1526919030474-0`.
    pub(super) fn parse(word: &[u8]) -> Option<Self> {
        let (time, sequence) = str::from_utf8(word).ok()?.split_once('-')?;
        Some(Self(u128::from(time.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?)))
    }

    /// The next higher id; `None` after the highest.
    pub(super) fn next(self) -> Option<Self> {
        self.0.checked_add(1).map(Self)
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.0 >> 64, self.0 & u128::from(u64::MAX))
    }
}
