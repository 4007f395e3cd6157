//! Writes and reads the lines of `MONITOR`, such as `1772366407.123456 [0 10.0.0.7:52114] "GET" "cart:17"`.
//!
//! Invariant: a line is printable ASCII of limited length. A notice has the form of a request, so every parser reads it.

use std::fmt::{Display, Write as _};
use std::time::{Duration, UNIX_EPOCH};

use crate::resp::split_words;

/// The sender of the commands that a script calls.
pub const SCRIPT: &str = "lua";
/// The sender of notices. Parsers expect an address, and no client has this one.
pub const SERVER: &str = "0.0.0.0:0";

/// Stands for the arguments that may be secrets.
pub const HIDDEN: &[u8] = b"(redacted)";

/// The notice that lines were dropped. Their number follows.
pub const DROPPED: &str = "KVS.DROPPED";
/// The notice that the requests of a member are missing from now on. Its address follows.
pub const MISSING: &str = "KVS.MISSING";
/// The notice that the requests of a member are shown again. Its address follows.
pub const RESUMED: &str = "KVS.RESUMED";

/// A line shows this many words of a request, and this many bytes of each word.
const MAX_WORDS: usize = 32;
const MAX_WORD_BYTES: usize = 256;

/// The line for a request that arrives now.
#[must_use]
pub fn line(database: u8, sender: impl Display, words: &[&[u8]]) -> String {
    line_at(UNIX_EPOCH.elapsed().unwrap_or_default(), database, sender, words)
}

/// The line for one of the notices.
#[must_use]
pub fn notice(name: &str, detail: impl Display) -> String {
    line(0, SERVER, &[name.as_bytes(), detail.to_string().as_bytes()])
}

/// The time of a line, as a text that sorts like the time.
#[must_use]
pub fn time_of(line: &str) -> &str {
    line.split_once(' ').map_or(line, |(time, _)| time)
}

fn line_at(time: Duration, database: u8, sender: impl Display, words: &[&[u8]]) -> String {
    let mut line = format!("{}.{:06} [{database} {sender}]", time.as_secs(), time.subsec_micros());
    for word in words.iter().take(MAX_WORDS) {
        write_word(&mut line, word);
    }
    if words.len() > MAX_WORDS {
        _ = write!(line, " \"... ({} more arguments)\"", words.len() - MAX_WORDS);
    }
    line
}

/// Appends a word with the quotes and escapes of Redis.
fn write_word(line: &mut String, word: &[u8]) {
    line.push_str(" \"");
    for &byte in word.iter().take(MAX_WORD_BYTES) {
        match byte {
            b'"' | b'\\' => line.extend(['\\', char::from(byte)]),
            b' '..=b'~' => line.push(char::from(byte)),
            b'\n' => line.push_str("\\n"),
            b'\r' => line.push_str("\\r"),
            b'\t' => line.push_str("\\t"),
            0x07 => line.push_str("\\a"),
            0x08 => line.push_str("\\b"),
            _ => _ = write!(line, "\\x{byte:02x}"),
        }
    }
    if word.len() > MAX_WORD_BYTES {
        _ = write!(line, "... ({} more bytes)", word.len() - MAX_WORD_BYTES);
    }
    line.push('"');
}

/// A line that was read.
#[derive(Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The selected database.
    pub database: u8,
    /// The address of a client, [`SCRIPT`] or [`SERVER`].
    pub sender: &'a str,
    /// The first words of the request. There is at least one.
    pub words: Vec<Vec<u8>>,
}

impl<'a> Line<'a> {
    /// `None` if the text is not a line of `MONITOR`.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        let (_time, rest) = text.split_once(" [")?;
        let (origin, words) = rest.split_once("] ")?;
        let (database, sender) = origin.split_once(' ')?;

        let words = Vec::from_iter(split_words(words.as_bytes())?.iter().take(MAX_WORDS).map(|word| word.to_vec()));
        (!words.is_empty()).then_some(Self { database: database.parse().ok()?, sender, words })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_the_form_of_redis() {
        let line = line_at(Duration::from_micros(1_772_366_407_000_042), 3, "[::1]:7", &[b"SET", b"a\"b", b"\r\n\xff"]);
        assert_eq!(line, r#"1772366407.000042 [3 [::1]:7] "SET" "a\"b" "\r\n\xff""#);
    }

    #[test]
    fn each_byte_is_read_back() {
        let words = vec![Vec::from_iter(0..=255), b"] \"x\" [0 lua] ".to_vec(), Vec::new(), b"\\'".to_vec()];
        let line = line(15, "[::1]:7", &Vec::from_iter(words.iter().map(Vec::as_slice)));
        assert!(line.bytes().all(|byte| matches!(byte, b' '..=b'~')));
        assert_eq!(Line::parse(&line), Some(Line { database: 15, sender: "[::1]:7", words }));
    }

    #[test]
    fn long_requests_are_cut() {
        let line = line(0, SCRIPT, &[&[b'x'; 1000][..]; 100]);
        assert!(line.ends_with(r#"x... (744 more bytes)" "... (68 more arguments)""#), "{line}");
        assert_eq!(Line::parse(&line).map(|line| line.words.len()), Some(MAX_WORDS));
    }
}
