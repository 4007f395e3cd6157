//! Splits a line at the prompt into words, and quotes a word for the prompt.
//!
//! ```text
//! set greeting "two\nlines"     set 'it is' \x00\xff     set "" empty
//! ```
//! Between single quotes all characters are literal. Elsewhere, the escape sequences are `\n`, `\r`, `\t`, `\0`, `\xNN`
//! (a byte) and `\u{..}` (a character). A backslash before any other character makes that character literal. So a key
//! can be typed as `scan` prints it. A word that begins with a quote or a backslash is not a flag.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::str::Chars;

use crate::escape;

/// Splits a line into words. The `bool` of a word is true if the word begins with a quote or a backslash. Returns an
/// error message if the line is invalid.
pub(super) fn split(line: &str) -> Result<Vec<(OsString, bool)>, String> {
    let mut words = Vec::new();
    let mut word: Option<(Vec<u8>, bool)> = None;
    let mut quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None, character) if character.is_whitespace() => words.extend(word.take()),
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert((Vec::new(), true));
            }
            (Some(open), character) if character == open => quote = None,
            (None | Some('"'), '\\') => escaped(&mut characters, &mut word.get_or_insert((Vec::new(), true)).0)?,
            (_, character) => push(&mut word.get_or_insert((Vec::new(), false)).0, character),
        }
    }
    if let Some(quote) = quote {
        return Err(format!("the line has an unclosed {quote}; close the quote, or write \\{quote}"));
    }
    words.extend(word);
    Ok(words.into_iter().map(|(word, is_quoted)| (OsString::from_vec(word), is_quoted)).collect())
}

/// Splits a text into lines. A line can contain newlines within quotes.
pub(super) fn lines(text: &str) -> Vec<&str> {
    let (mut lines, mut rest) = (Vec::new(), text);
    while let Some(end) = line_end(rest) {
        lines.push(&rest[..end]);
        rest = &rest[end + 1..];
    }
    lines.push(rest);
    lines
}

/// Finds the end of the first line in a text; `None` if there is only one line. A line continues past a newline only
/// inside a quoted string. For this purpose, a quoted string must start at the beginning of a word and have a closing
/// quote. Any other quote may be an apostrophe, as in `don't`.
fn line_end(text: &str) -> Option<usize> {
    // Inside quotes, `quote` is `(quote character, whether the quote began a word)`. `held` is the position of the
    // first newline inside the quotes: the line ends there if the quote is never closed.
    let (mut quote, mut held) = (None, None);
    let (mut is_escaped, mut is_in_word) = (false, false);
    for (index, character) in text.char_indices() {
        let stands_for_itself = std::mem::take(&mut is_escaped);
        match (quote, character) {
            (None | Some((_, false)), '\n') => return Some(index),
            (Some(_), '\n') => held = held.or(Some(index)),
            _ if stands_for_itself => {}
            (None | Some(('"', _)), '\\') => is_escaped = true,
            (None, '\'' | '"') => quote = Some((character, !is_in_word)),
            (Some((open, _)), _) if character == open => (quote, held) = (None, None),
            _ => {}
        }
        is_in_word = stands_for_itself || !character.is_whitespace();
    }
    held
}

/// Parses hexadecimal digits without a sign.
fn hexadecimal(digits: &str) -> Option<u32> {
    u32::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
}

/// Parses an escape sequence after its backslash.
fn escaped(characters: &mut Chars<'_>, word: &mut Vec<u8>) -> Result<(), String> {
    let character = characters.next().ok_or("the line ends with a backslash; write it twice")?;
    match character {
        'n' => word.push(b'\n'),
        'r' => word.push(b'\r'),
        't' => word.push(b'\t'),
        '0' => word.push(0),
        'x' => {
            let digits: String = characters.by_ref().take(2).collect();
            let byte = hexadecimal(&digits).filter(|_| digits.len() == 2).and_then(|byte| u8::try_from(byte).ok());
            word.push(byte.ok_or_else(|| format!("\\x{digits} is not a byte; expected two hexadecimal digits"))?);
        }
        'u' => {
            let rest = characters.as_str();
            let (digits, rest) = rest.split_at(rest.find('}').map_or(rest.len(), |end| end + 1));
            *characters = rest.chars();
            let number = digits.strip_prefix('{').and_then(|digits| digits.strip_suffix('}'));
            let character = number.and_then(hexadecimal).and_then(char::from_u32);
            push(word, character.ok_or_else(|| format!("\\u{digits} is not a character; expected \\u{{NUMBER}}"))?);
        }
        other => push(word, other),
    }
    Ok(())
}

fn push(word: &mut Vec<u8>, character: char) {
    word.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Quotes a word so that [`split`] returns it unchanged.
pub(super) fn quoted(word: &[u8]) -> String {
    let escaped = escape::bytes(word);
    let is_plain = !escaped.is_empty()
        && !escaped.starts_with('-')
        && !escaped.chars().any(|character| character.is_whitespace() || matches!(character, '\'' | '"'));
    if is_plain { escaped } else { format!("\"{}\"", escaped.replace('"', "\\\"")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::{DataCommand, PromptLine};
    use crate::output::Output;

    fn words(line: &str) -> Vec<Vec<u8>> {
        split(line).unwrap().into_iter().map(|(word, _)| word.into_vec()).collect()
    }

    #[test]
    fn words_are_split_and_unquoted() {
        assert_eq!(words("  set  a b "), [b"set", &b"a"[..], b"b"]);
        assert_eq!(words(r#"a" b"'c "' "" "#), [&b"a bc \""[..], b""]);
        assert_eq!(words(r#"two\ words "\n\x00\xff\u{e9}" '\n'"#), [&b"two words"[..], b"\n\x00\xff\xc3\xa9", b"\\n"]);
        assert!(words("").is_empty());
    }

    #[test]
    fn a_line_ends_outside_of_quotes() {
        for (text, expected) in [
            ("get a", &["get a"][..]),
            ("set a 'b\n\"c' \nrm a\n", &["set a 'b\n\"c' ", "rm a", ""]),
            ("set a \"\\\"\n\"\nrm \\'a\nrm \\\nrm b", &["set a \"\\\"\n\"", "rm \\'a", "rm \\", "rm b"]),
            // After an apostrophe or an unclosed quote, a newline still ends the line.
            ("set a don't\nset b won't", &["set a don't", "set b won't"]),
            ("set a it's\n rm b", &["set a it's", " rm b"]),
            ("set a 'b\nrm c\n\"d", &["set a 'b", "rm c", "\"d"]),
        ] {
            assert_eq!(lines(text), expected);
        }
    }

    #[test]
    fn unclosed_quotes_and_invalid_escapes_are_rejected() {
        for line in ["'a", "\"a", "a\\", "\\xg0", "\\x+1", "\\u{+41}", "\\x1", "\\u{110000}", "\\u41", "\\u{41"] {
            assert!(split(line).is_err(), "{line}");
        }
    }

    #[test]
    fn a_quoted_word_is_read_back() {
        for word in
            [&b"plain"[..], b"", b"two words", b"it's", b"\"", b"\\", b"\xff\x00\n", "\u{202e}ä".as_bytes(), b"-x"]
        {
            assert_eq!(words(&quoted(word)), [word], "{}", quoted(word));
        }
    }

    #[test]
    fn a_quoted_word_is_never_a_flag() {
        for key in ["-x", "-h", "--help", "--", "-oraw", "\u{fdd0}-x"] {
            let line = format!("set {} \\-hello -o raw", quoted(key.as_bytes()));
            let line = PromptLine::parse(split(&line).unwrap()).unwrap().expect("no request for help");
            assert_eq!(line.output, Some(Output::Raw));
            let DataCommand::Set { key: found, value, .. } = line.command else { panic!("a set") };
            assert_eq!((found.to_str(), value.to_str()), (Some(key), Some("-hello")));
        }
        let error = PromptLine::parse(split("get a '-x'").unwrap()).unwrap_err().to_string();
        assert!(error.contains("'-x'"), "{error}");
    }
}
