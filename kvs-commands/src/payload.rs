//! Writes and reads the payload of `DUMP` and `RESTORE`, whose form PROTOCOL.md describes: a mark, words with their
//! lengths, and a checksum.
//!
//! Invariant: a payload comes from a client, so no count in it reserves memory, and a checksum proves nothing about it.

use crate::limits::MAX_REPLY_BYTES;
use crate::value::{Failure, Result};

/// The start of a payload, with its version. No type of Redis has the first byte.
const MARK: &[u8] = b"kvs1";

pub(crate) struct Writer(Vec<u8>);

impl Writer {
    pub(crate) fn new() -> Self {
        Self(MARK.into())
    }

    pub(crate) fn word(&mut self, word: impl AsRef<[u8]>) {
        let word = word.as_ref();
        self.0.extend_from_slice(format!(" {}:", word.len()).as_bytes());
        self.0.extend_from_slice(word);
    }

    /// Writes numbers, each as a word. `None` is an empty word.
    pub(crate) fn numbers(&mut self, numbers: impl IntoIterator<Item = Option<impl ToString>>) {
        numbers.into_iter().for_each(|number| self.word(number.map(|it| it.to_string()).unwrap_or_default()));
    }

    pub(crate) fn number(&mut self, number: impl ToString) {
        self.word(number.to_string());
    }

    pub(crate) fn check_size(&self) -> Result<()> {
        if self.0.len() > MAX_REPLY_BYTES { Err(Failure::reply_too_large()) } else { Ok(()) }
    }

    pub(crate) fn finish(mut self) -> Result<Vec<u8>> {
        self.0.extend_from_slice(ending(&self.0).as_bytes());
        self.check_size().map(|()| self.0)
    }
}

/// The words that are not read yet.
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn new(payload: &'a [u8]) -> Result<Self> {
        let Some(words) = payload.strip_prefix(MARK) else {
            // A payload of Redis ends with the version of RDB, in two bytes, and a checksum of eight.
            return Err(match payload.len().checked_sub(10).map(|at| (payload[at], payload[at + 1])) {
                Some((1..=99, 0)) => Failure::invalid(
                    "DUMP payload is in the format of Redis, which this server does not read; copy the key with \
                     kvs-client import --from-redis",
                ),
                _ => wrong_checksum(),
            });
        };
        let (words, end) = words.split_at(words.len().saturating_sub(ending(b"").len()));
        let is_whole = end == ending(&payload[..MARK.len() + words.len()]).as_bytes();
        is_whole.then_some(Self(words)).ok_or_else(wrong_checksum)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn word(&mut self) -> Result<&'a [u8]> {
        let text = self.0.strip_prefix(b" ").ok_or_else(damaged)?;
        let (length, rest) = text.split_at(text.iter().position(|byte| *byte == b':').ok_or_else(damaged)?);
        let word;
        (word, self.0) = rest[1..].split_at_checked(parse(length)?).ok_or_else(damaged)?;
        Ok(word)
    }

    pub(crate) fn number<T: std::str::FromStr>(&mut self) -> Result<T> {
        parse(self.word()?)
    }

    /// A time or a count, which a reply can hold; `None` for an empty word.
    pub(crate) fn optional(&mut self) -> Result<Option<u64>> {
        let number = Some(self.word()?).filter(|word| !word.is_empty()).map(parse::<i64>).transpose()?;
        number.map(u64::try_from).transpose().map_err(|_| damaged())
    }

    /// All remaining items, of which there must be one.
    pub(crate) fn all<T>(&mut self, mut read: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![read(self)?];
        while !self.is_empty() {
            items.push(read(self)?);
        }
        Ok(items)
    }
}

fn ending(before: &[u8]) -> String {
    format!(" {:08x}", crc32c::crc32c(before))
}

fn parse<T: std::str::FromStr>(word: &[u8]) -> Result<T> {
    str::from_utf8(word).ok().and_then(|text| text.parse().ok()).ok_or_else(damaged)
}

fn wrong_checksum() -> Failure {
    Failure::invalid("DUMP payload version or checksum are wrong")
}

pub(crate) fn damaged() -> Failure {
    Failure::invalid("Bad data format")
}
