//! Splits the bytes of a command, such as `*2\r\n$3\r\nGET\r\n$1\r\nk\r\n`, into words.
//!
//! | part | format | limit |
//! |---|---|---|
//! | count | `*`, digits, CR LF | [`MAX_ARGUMENTS`]; zero and negative numbers are an empty command |
//! | each word | `$`, digits, CR LF, that many bytes, CR LF | the whole command must fit into the maximum frame size |
//!
//! The scanner also finds the end of an inline command, a line of plain text, which `inline` converts.
//!
//! Invariant: when more bytes of an incomplete command arrive, the scanner does not reread the words that it has
//! finished.

use super::inline::{MAX_INLINE_BYTES, begins_inline, is_http};

/// Maximum number of words in a command, as in Redis. The high limit is safe: the frame size bounds the total bytes,
/// and a word needs no additional memory.
pub const MAX_ARGUMENTS: usize = 1024 * 1024;
/// Maximum number of digits in a word count or a word length. Every valid length has fewer digits.
const MAX_DIGITS: usize = 10;

/// The input is not valid RESP. No further input can be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// A count or a word does not begin with the expected character.
    #[error("Protocol error: expected '{expected}', got '{}'", char::from(*.found).escape_default())]
    Expected {
        /// The expected character.
        expected: char,
        /// The character in the input.
        found: u8,
    },
    /// The number of words is invalid or too large.
    #[error("Protocol error: invalid multibulk length; a command has at most {MAX_ARGUMENTS} words")]
    Count,
    /// The length of a word is invalid or negative.
    #[error("Protocol error: invalid bulk length")]
    Length,
    /// A word is not followed by a line end.
    #[error("Protocol error: expected CRLF after the bulk string")]
    Unended,
    /// The command is too long.
    #[error("Protocol error: invalid bulk length; a command is longer than the limit of {limit_bytes} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit_bytes: usize,
    },
}

/// Finds the end of the first command in a buffer. It keeps its position between calls, so it reads each word once.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Scanner {
    /// Whether the scanner has read the command's word count.
    begun: bool,
    /// The position of the next word. In an inline command, the first byte that was not searched for a line end.
    at: usize,
    /// The number of words that are not complete yet.
    left: usize,
}

impl Scanner {
    /// The position after the command; `None` if more bytes must arrive. `bytes` must begin with the command.
    pub(super) fn end(&mut self, bytes: &[u8], limit_bytes: usize) -> Result<Option<usize>, ProtocolError> {
        if bytes.first().is_some_and(|first| begins_inline(*first)) {
            return self.line_end(bytes, limit_bytes.min(MAX_INLINE_BYTES));
        }
        if !self.begun {
            let Some((count, at)) = number(bytes, 0, '*', ProtocolError::Count)? else { return Ok(None) };
            let left = usize::try_from(count).unwrap_or(0);
            if left > MAX_ARGUMENTS {
                return Err(ProtocolError::Count);
            }
            *self = Self { begun: true, at, left };
        }
        while self.left > 0 {
            let Some((_, end)) = word(bytes, self.at, limit_bytes)? else { return Ok(None) };
            (self.at, self.left) = (end, self.left - 1);
        }
        Ok(Some(self.at))
    }

    /// Like [`end`](Self::end), for an inline command.
    fn line_end(&mut self, bytes: &[u8], limit_bytes: usize) -> Result<Option<usize>, ProtocolError> {
        let allowed = &bytes[..bytes.len().min(limit_bytes)];
        let Some(distance) = memchr::memchr(b'\n', allowed.get(self.at..).unwrap_or_default()) else {
            self.at = allowed.len();
            return if allowed.len() < limit_bytes { Ok(None) } else { Err(ProtocolError::TooLarge { limit_bytes }) };
        };
        let end = self.at + distance + 1;
        if is_http(&bytes[..end]) {
            return Err(ProtocolError::Expected { expected: '*', found: bytes[0] });
        }
        Ok(Some(end))
    }
}

/// Puts the words of the first command in `bytes` into `words`, in one pass. Returns the words and the end of the
/// command. Returns `None` if the command is incomplete, invalid, inline or over `limit_bytes`, or has too many words.
#[inline]
pub fn peek_command<'a, 'w>(
    bytes: &'a [u8],
    limit_bytes: usize,
    words: &'w mut [&'a [u8]],
) -> Option<(&'w [&'a [u8]], usize)> {
    let (count, mut at) = number(bytes, 0, '*', ProtocolError::Count).ok()??;
    let words = words.get_mut(..usize::try_from(count).ok()?)?;
    for slot in &mut *words {
        (*slot, at) = word(bytes, at, limit_bytes).ok()??;
    }
    Some((words, at))
}

/// Parses the word at offset `at`. Returns the word and the offset of the next one; `None` if more bytes must arrive.
#[inline]
fn word(bytes: &[u8], at: usize, limit_bytes: usize) -> Result<Option<(&[u8], usize)>, ProtocolError> {
    let Some((length, start)) = number(bytes, at, '$', ProtocolError::Length)? else { return Ok(None) };
    let length = usize::try_from(length).map_err(|_| ProtocolError::Length)?;
    let end = start.saturating_add(length).saturating_add(2);
    if end > limit_bytes {
        return Err(ProtocolError::TooLarge { limit_bytes });
    }
    match bytes.get(start..end) {
        None => Ok(None),
        Some([word @ .., b'\r', b'\n']) => Ok(Some((word, end))),
        Some(_) => Err(ProtocolError::Unended),
    }
}

/// Parses the line at offset `at`, which must be `mark` followed by a number. Returns the number and the offset of the
/// next line; `None` if more bytes must arrive.
#[inline]
fn number(bytes: &[u8], at: usize, mark: char, wrong: ProtocolError) -> Result<Option<(i64, usize)>, ProtocolError> {
    let Some(&found) = bytes.get(at) else { return Ok(None) };
    if char::from(found) != mark {
        return Err(ProtocolError::Expected { expected: mark, found });
    }
    let is_negative = bytes.get(at + 1) == Some(&b'-');
    let first = at + 1 + usize::from(is_negative);
    let (mut position, mut number) = (first, 0_i64);
    loop {
        match bytes.get(position) {
            None => return Ok(None),
            // Leading zeros are not allowed, as in Redis.
            Some(digit @ b'0'..=b'9')
                if position - first < MAX_DIGITS && (position == first || bytes[first] != b'0') =>
            {
                number = number * 10 + i64::from(digit - b'0');
            }
            Some(b'\r') if position > first && !(is_negative && number == 0) => break,
            Some(_) => return Err(wrong),
        }
        position += 1;
    }
    match bytes.get(position + 1) {
        None => Ok(None),
        Some(b'\n') => Ok(Some((if is_negative { -number } else { number }, position + 2))),
        Some(_) => Err(wrong),
    }
}

/// The words of a complete command.
#[derive(Debug, Clone)]
pub struct Words<'a> {
    bytes: &'a [u8],
    /// The position of the next word.
    at: usize,
    left: usize,
}

impl<'a> Words<'a> {
    /// The words of a complete command in RESP.
    pub(super) fn of(command: &'a [u8]) -> Self {
        let (count, at) = checked_number(command, 0);
        Self { bytes: command, at, left: count }
    }

    /// The number of words that are left.
    #[must_use]
    pub fn left(&self) -> usize {
        self.left
    }

    /// The size of the whole command in RESP, in bytes.
    #[must_use]
    pub fn command_bytes(&self) -> usize {
        self.bytes.len()
    }
}

impl<'a> Iterator for Words<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        self.left = self.left.checked_sub(1)?;
        let (length, start) = checked_number(self.bytes, self.at);
        let end = start + length;
        self.at = end + 2;
        Some(&self.bytes[start..end])
    }
}

/// Like [`number`], for a line that has been checked already. A negative number counts as 0.
#[inline]
fn checked_number(bytes: &[u8], at: usize) -> (usize, usize) {
    let (mut position, mut number) = (at + 1, 0_usize);
    while bytes[position] != b'\r' {
        number = number.wrapping_mul(10).wrapping_add(usize::from(bytes[position] & 15));
        position += 1;
    }
    (if bytes[at + 1] == b'-' { 0 } else { number }, position + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 1000;

    #[test]
    fn a_command_is_complete_only_after_its_last_byte() {
        let command = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n$1\r\n";
        let mut scanner = Scanner::default();
        for end in 0..command.len() {
            assert_eq!(scanner.end(&command[..end], LIMIT), Ok(None), "{end} bytes");
        }
        assert_eq!(scanner.end(&[&command[..], b"*1\r\n"].concat(), LIMIT), Ok(Some(command.len())));
        let words: Vec<&[u8]> = Words::of(command).collect();
        assert_eq!(words, [&b"SET"[..], b"k", b"\r\n$1"]);
        for nothing in [&b"*0\r\n"[..], b"*-1\r\n"] {
            assert_eq!(Scanner::default().end(&[nothing, b"*1\r\n"].concat(), LIMIT), Ok(Some(nothing.len())));
            assert_eq!(Words::of(nothing).left(), 0);
        }
    }

    #[test]
    fn an_inline_command_is_complete_after_its_line_end() {
        for line in [&b"GET k\r\n"[..], b"ping\n", b"\r\n", b"\n"] {
            let mut scanner = Scanner::default();
            for end in 0..line.len() {
                assert_eq!(scanner.end(&line[..end], LIMIT), Ok(None), "{end} bytes");
            }
            assert_eq!(scanner.end(&[line, b"*1\r\n"].concat(), LIMIT), Ok(Some(line.len())));
        }
    }

    #[test]
    fn invalid_input_fails_at_the_first_bad_byte() {
        for (bytes, error) in [
            (&b"GET / HTTP/1.1\r\n"[..], ProtocolError::Expected { expected: '*', found: b'G' }),
            (b"$3\r\n", ProtocolError::Expected { expected: '*', found: b'$' }),
            (&[b'x'; LIMIT], ProtocolError::TooLarge { limit_bytes: LIMIT }),
            (b"*1\r\n:3\r\n", ProtocolError::Expected { expected: '$', found: b':' }),
            (b"*x\r\n", ProtocolError::Count),
            (b"*\r\n", ProtocolError::Count),
            (b"*--1\r\n", ProtocolError::Count),
            (b"*01\r\n", ProtocolError::Count),
            (b"*-0\r\n", ProtocolError::Count),
            (b"*1\r\n$03\r\n", ProtocolError::Length),
            (b"*1\rx", ProtocolError::Count),
            (b"*99999999999", ProtocolError::Count),
            (b"*1048577\r\n", ProtocolError::Count),
            (b"*1\r\n$-1\r\n", ProtocolError::Length),
            (b"*1\r\n$x", ProtocolError::Length),
            (b"*1\r\n$1\r\nab\r\n", ProtocolError::Unended),
            (b"*1\r\n$1001\r\n", ProtocolError::TooLarge { limit_bytes: LIMIT }),
            (b"*1\r\n$9999999999\r\n", ProtocolError::TooLarge { limit_bytes: LIMIT }),
        ] {
            assert_eq!(Scanner::default().end(bytes, LIMIT), Err(error), "{:?}", String::from_utf8_lossy(bytes));
        }
    }
}
