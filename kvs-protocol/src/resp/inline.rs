//! Converts an inline command, a line of plain text such as `SET greeting "hello, world"`, to its RESP encoding.
//!
//! Blanks separate the words. A word that begins with a quote ends at the closing quote. Between double quotes, the
//! escapes are those of Redis: `\n`, `\r`, `\t`, `\b`, `\a` and `\xHH`, and a backslash before any other character
//! stands for that character. Between single quotes, the only escape is `\'`. Other words are taken as they are.
//!
//! Invariant: a line of HTTP is never a command. Otherwise a web page could make a browser send commands in the body
//! of a request.

use zeroize::Zeroizing;

use super::write::{write_array, write_bulk};

/// Maximum length of an inline command with its line end, in bytes, as in Redis. The limit bounds the memory of the
/// converted command.
pub(super) const MAX_INLINE_BYTES: usize = 64 * 1024;

/// A command in RESP. It is overwritten on drop, because it may contain a token.
type Encoded = Zeroizing<Vec<u8>>;

/// Whether an inline command can begin with this byte. Other bytes suggest JSON, another protocol, or RESP with a wrong
/// length.
#[must_use]
pub const fn begins_inline(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\'' | b'#')
}

/// Whether a line is an HTTP request line, such as `GET / HTTP/1.1`, or a header, such as `Host: localhost`.
pub(super) fn is_http(line: &[u8]) -> bool {
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let is_version = |word: &[u8]| matches!(word.strip_prefix(b"HTTP/"), Some([b'0'..=b'9', b'.', b'0'..=b'9']));
    words.next().is_some_and(|name| name.ends_with(b":")) || words.skip(1).last().is_some_and(is_version)
}

/// The words of a line, without quotes and escapes; `None` if the quotes are unbalanced.
pub(crate) fn split_words(line: &[u8]) -> Option<Vec<Zeroizing<Vec<u8>>>> {
    let (mut words, mut rest) = (Vec::new(), line.trim_ascii());
    while !rest.is_empty() {
        let (word, after) = first_word(rest)?;
        words.push(word);
        rest = after.trim_ascii_start();
    }
    Some(words)
}

/// Encodes the words of a line as a RESP command; `None` if the quotes are unbalanced.
pub(super) fn encode(line: &[u8]) -> Option<Encoded> {
    let words = split_words(line)?;
    let mut command = Encoded::default();
    write_array(&mut command, words.len());
    words.iter().for_each(|word| write_bulk(&mut command, word));
    Some(command)
}

/// Splits `text` into its first word, without quotes and escapes, and the rest.
fn first_word(text: &[u8]) -> Option<(Zeroizing<Vec<u8>>, &[u8])> {
    let Some((&quote @ (b'"' | b'\''), mut rest)) = text.split_first() else {
        let (word, rest) = text.split_at(text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len()));
        return Some((Zeroizing::new(word.to_vec()), rest));
    };
    let mut word = Zeroizing::new(Vec::new());
    loop {
        let (byte, after) = match rest {
            [] => return None,
            [b'\\', b'\'', after @ ..] => (b'\'', after),
            [b'\\', b'x', high, low, after @ ..] if let (b'"', Some(byte)) = (quote, hex(*high, *low)) => (byte, after),
            [b'\\', letter, after @ ..] if quote == b'"' => (unescaped(*letter), after),
            [byte, after @ ..] if *byte == quote => {
                return after.first().is_none_or(u8::is_ascii_whitespace).then_some((word, after));
            }
            [byte, after @ ..] => (*byte, after),
        };
        word.push(byte);
        rest = after;
    }
}

fn hex(high: u8, low: u8) -> Option<u8> {
    u8::try_from(char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?).ok()
}

const fn unescaped(letter: u8) -> u8 {
    match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::super::frame::Words;
    use super::*;

    #[test]
    fn only_quoted_words_are_unescaped() {
        for (line, expected) in [
            ("\r\n", &[][..]),
            (" SET\tk  v \r\n", &["SET", "k", "v"]),
            (r#"SET C:\temp\new {"a":1} it's"#, &["SET", r"C:\temp\new", r#"{"a":1}"#, "it's"]),
            (r#""a b" "" "\x41\xZ\n\"\\""#, &["a b", "", "AxZ\n\"\\"]),
            (r#"'a "b"\n\x41\''"#, &[r#"a "b"\n\x41'"#]),
        ] {
            let command = encode(line.as_bytes()).unwrap();
            assert_eq!(Words::of(&command).map(String::from_utf8_lossy).collect::<Vec<_>>(), expected, "{line}");
        }
        for unbalanced in [r#"SET k "v"#, "SET k 'v", r#"SET k "v"w"#, r#"SET k "v\""#] {
            assert!(encode(unbalanced.as_bytes()).is_none(), "{unbalanced}");
        }
    }

    #[test]
    fn request_lines_and_headers_are_http() {
        for line in ["GET / HTTP/1.1\r\n", "PRI * HTTP/2.0\r\n", "PROPFIND /a b HTTP/1.0\n", "host: kvs\r\n"] {
            assert!(is_http(line.as_bytes()), "{line}");
        }
        for line in ["GET /\r\n", "GET HTTP/1.1\n", "SET k \"HTTP/1.1\"\n", "GET user:\n", "\n"] {
            assert!(!is_http(line.as_bytes()), "{line}");
        }
    }
}
