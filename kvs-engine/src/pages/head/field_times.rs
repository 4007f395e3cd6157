//! Defines `FieldTimes`, the start of the head of a hash whose fields expire. It tells an engine when the hash needs a
//! trim and when it ends, without parsing the rest of the head.

use super::entry::{Parser, write_number};
use crate::interface::kind::Kind;

/// When the fields of a hash expire, in milliseconds since 1970. The text is `@<first>-<last>,`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FieldTimes {
    /// The earliest time of a field.
    pub first: u64,
    /// The latest time of a field; `None` if a field never expires.
    pub last: Option<u64>,
}

impl FieldTimes {
    /// The longest text, in bytes.
    pub(crate) const MAX_BYTES: usize = 39;

    /// The times at the start of a value; `None` unless it is a hash with a field that expires.
    #[inline]
    #[must_use]
    pub fn of(kind: Kind, value: &[u8]) -> Option<Self> {
        let mut parser = Parser(value);
        if kind == Kind::Hash && parser.skip(b'@') { Self::parse(&mut parser) } else { None }
    }

    /// Parses the text after the `@`.
    pub(super) fn parse(parser: &mut Parser<'_>) -> Option<Self> {
        let first = parser.number()?;
        let has_hyphen = parser.skip(b'-');
        let last = parser.number();
        (has_hyphen && parser.skip(b',')).then_some(Self { first, last })
    }

    pub(super) fn write(self, text: &mut Vec<u8>) {
        text.push(b'@');
        write_number(self.first, text);
        text.push(b'-');
        if let Some(last) = self.last {
            write_number(last, text);
        }
        text.push(b',');
    }
}

/// When a key or the first of its fields expires.
#[inline]
pub(crate) fn first_expiry(expires_at: Option<u64>, fields: Option<FieldTimes>) -> Option<u64> {
    earlier(expires_at, fields.map(|times| times.first))
}

/// When a key or the last of its fields expires. From then on, the key is missing.
#[inline]
pub(crate) fn ends_at(expires_at: Option<u64>, fields: Option<FieldTimes>) -> Option<u64> {
    earlier(expires_at, fields.and_then(|times| times.last))
}

#[inline]
fn earlier(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        _ => one.or(other),
    }
}
