//! Splits a line at the prompt into words, and quotes a word for the prompt.
//!
//! ```text
//! set greeting "two\nlines"     set 'it is' \x00\xff     set "" empty     set C:\temp {"a": 1}
//! ```
//! | a word that begins with | is read |
//! |---|---|
//! | `'` | literally, up to the next `'` |
//! | `"` | up to the next `"`, with the escape sequences `\n`, `\r`, `\t`, `\0`, `\\`, `\"`, `\xNN` and `\u{..}` |
//! | `\x`, `\u{` or `\-` | up to the next space, with the same escape sequences |
//! | a JSON object or array | literally, with its spaces |
//! | anything else | literally, up to the next space |
//!
//! Invariant: no character is dropped or changed unless the word begins as in the first three rows. Such a word is
//! never a flag, but it can follow `--flag=`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::str::Chars;

use serde::de::IgnoredAny;

use crate::escape::{self, excerpt};

/// The advice for a backslash that may be part of a path.
const BACKSLASH_ADVICE: &str = "single quotes keep each backslash, or write it twice within double quotes";

/// Splits a line into words. The `bool` of a word is true if the word is quoted or escaped. Returns an error message if
/// the line is invalid.
pub(super) fn split(line: &str) -> Result<Vec<(OsString, bool)>, String> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start_matches('\u{feff}').trim_start());
    while !rest.is_empty() {
        let (flag, text) = rest.split_at(flag_length(rest));
        let (typed, after) = text.split_at(word_length(text));
        let (word, is_quoted) = read(typed, after)?;
        words.push((OsString::from_vec([flag.as_bytes(), &word].concat()), is_quoted && flag.is_empty()));
        rest = after.trim_start();
    }
    Ok(words)
}

/// A notice if an unquoted word looks as if it had escape sequences, such as a key that `scan` has printed.
pub(super) fn notice(words: &[(OsString, bool)]) -> Option<String> {
    let unquoted = words.iter().filter(|(_, is_quoted)| !is_quoted).filter_map(|(word, _)| word.to_str());
    let mut doubtful = unquoted.filter(|word| !word.starts_with(['{', '[', '-']) && after_drive(word).is_none());
    let word = doubtful.find(|word| word.contains('\\') && unescaped(word).is_ok())?;
    Some(format!("{} is taken as typed; escape sequences need double quotes", excerpt(word.as_bytes())))
}

/// Splits a text into lines. A line can contain newlines within quotes and within JSON.
pub(super) fn lines(text: &str) -> Vec<&str> {
    let (mut lines, mut start, mut index) = (Vec::new(), 0, 0);
    while let Some(character) = text[index..].chars().next() {
        if character == '\n' {
            lines.push(&text[start..index]);
            start = index + 1;
        }
        if character.is_whitespace() {
            index += character.len_utf8();
        } else {
            index += flag_length(&text[index..]);
            index += word_length(&text[index..]);
        }
    }
    lines.push(&text[start..]);
    lines
}

/// The length of `--flag=` at the beginning of a text, or 0.
fn flag_length(text: &str) -> usize {
    let after = text.trim_start_matches(|character: char| character.is_ascii_lowercase() || character == '-');
    if text.starts_with("--") && after.starts_with('=') { text.len() - after.len() + 1 } else { 0 }
}

/// The length of the word at the beginning of a text. A word whose quote is not closed ends at the next space.
fn word_length(text: &str) -> usize {
    let to_space = |start: usize| text[start..].find(char::is_whitespace).map_or(text.len(), |end| start + end);
    if text.starts_with(['{', '[']) {
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        return to_space(values.next().and_then(Result::ok).map_or(0, |_| values.byte_offset()));
    }
    to_space(closing_quote(text).unwrap_or(0))
}

/// If a text begins with a quote, the index of the matching quote.
fn closing_quote(text: &str) -> Option<usize> {
    let quote = text.bytes().next().filter(|byte| matches!(byte, b'\'' | b'"'))?;
    let mut is_escaped = false;
    let inside = text.bytes().skip(1).position(|byte| {
        let is_closing = byte == quote && !is_escaped;
        is_escaped = quote == b'"' && byte == b'\\' && !is_escaped;
        is_closing
    });
    inside.map(|length| length + 1)
}

/// Returns the bytes of a word, and whether it is quoted or escaped. `after` is the rest of the line.
fn read(typed: &str, after: &str) -> Result<(Vec<u8>, bool), String> {
    let shown = || excerpt(typed.as_bytes());
    let Some(quote) = typed.chars().next().filter(|first| matches!(first, '\'' | '"')) else {
        if typed.ends_with('\\') && !after.trim().is_empty() && after_drive(typed).is_none() {
            return Err(format!("a space follows the backslash of {}; put the whole word in quotes", shown()));
        }
        let is_escaped = ["\\x", "\\u{", "\\-"].iter().any(|start| typed.starts_with(start));
        return Ok((if is_escaped { unescaped(typed)? } else { typed.into() }, is_escaped));
    };
    let advice = "put a word that contains one kind of quotes in the other kind";
    let inside = match closing_quote(typed) {
        None => return Err(format!("{} has an unclosed {quote}; close the quote, or {advice}", shown())),
        Some(end) if end + 1 < typed.len() => return Err(format!("text follows the quotes in {}; {advice}", shown())),
        Some(end) => &typed[1..end],
    };
    match quote {
        '\'' => Ok((inside.into(), true)),
        _ if is_mangled_path(inside) => Err(format!("{} looks like a Windows path; {BACKSLASH_ADVICE}", shown())),
        _ => Ok((unescaped(inside)?, true)),
    }
}

/// The text after a Windows drive, such as `C:\`.
fn after_drive(text: &str) -> Option<&str> {
    text.strip_prefix(|letter: char| letter.is_ascii_alphabetic())?.strip_prefix(":\\")
}

/// Whether the backslash of a drive would begin an escape sequence, as in `C:\temp`.
fn is_mangled_path(text: &str) -> bool {
    after_drive(text).is_some_and(|path| !path.starts_with('\\'))
}

/// Replaces the escape sequences of a text.
fn unescaped(text: &str) -> Result<Vec<u8>, String> {
    let (mut word, mut characters) = (Vec::new(), text.chars());
    while let Some(character) = characters.next() {
        if character == '\\' { escaped(&mut characters, &mut word)? } else { push(&mut word, character) }
    }
    Ok(word)
}

/// Parses hexadecimal digits without a sign.
fn hexadecimal(digits: &str) -> Option<u32> {
    u32::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
}

/// Parses an escape sequence after its backslash.
fn escaped(characters: &mut Chars<'_>, word: &mut Vec<u8>) -> Result<(), String> {
    let character = characters.next().ok_or("a word ends with a backslash; write it twice")?;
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
        '\\' | '"' | '\'' | ' ' | '-' => push(word, character),
        other => return Err(format!("\\{other} is not an escape sequence; {BACKSLASH_ADVICE}")),
    }
    Ok(())
}

fn push(word: &mut Vec<u8>, character: char) {
    word.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
}

/// Quotes a word so that [`split`] returns it unchanged.
pub(super) fn quoted(word: &[u8]) -> String {
    let is_special = |character: char| character.is_whitespace() || matches!(character, '\'' | '"');
    let is_plain = |text: &&str| {
        !text.is_empty() && !text.starts_with(['-', '\\']) && !text.ends_with('\\') && !text.contains(is_special)
    };
    if let Some(text) = std::str::from_utf8(word).ok().filter(|text| is_plain(text) && escape::is_harmless(word)) {
        return text.to_owned();
    }
    let escaped = escape::bytes(word).replace('"', "\\\"");
    format!("\"{}\"", if is_mangled_path(&escaped) { escaped.replacen(':', "\\x3a", 1) } else { escaped })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::{DataCommand, PromptCommand, PromptLine};
    use crate::output::Output;

    fn words(line: &str) -> Vec<Vec<u8>> {
        split(line).unwrap().into_iter().map(|(word, _)| word.into_vec()).collect()
    }

    #[test]
    fn words_are_split_and_unquoted() {
        assert_eq!(words("  set  a b "), [b"set", &b"a"[..], b"b"]);
        assert_eq!(words(r#"'a "b' "" --prefix="c d""#), [&b"a \"b"[..], b"", b"--prefix=c d"]);
        assert_eq!(words(r#"\x00\xff "\n\"\\\u{e9}" '\n'"#), [&b"\x00\xff"[..], b"\n\"\\\xc3\xa9", b"\\n"]);
        assert_eq!(words("\u{feff}get"), [b"get"]);
        assert!(words("").is_empty());
    }

    #[test]
    fn an_unquoted_word_is_taken_as_typed() {
        let json = [r#"{"a":1}"#, r#"{"a": ["x y\n", "\"", {}]}"#, "[1, 2]", "{'a':1}", "{user}:1"];
        let other = [r"C:\temp\new", r"C:\", r"\\host\share", r"CORP\anna", r"^\d+$", "don't", r#"a="b""#];
        for word in json.into_iter().chain(other) {
            let line = format!("set {word} v");
            assert_eq!(words(&line), [b"set", word.as_bytes(), b"v"]);
            assert_eq!(notice(&split(&line).unwrap()), None);
        }
        for word in [r"a\tb", r"CORP\\anna"] {
            assert_eq!(words(word), [word.as_bytes()]);
            assert!(notice(&split(word).unwrap()).unwrap().contains("double quotes"));
        }
    }

    #[test]
    fn ambiguous_words_are_rejected() {
        for line in [r#""{"a":1}""#, "'it's'", r#""C:\temp\new""#, r#""CORP\anna""#, r"two\ words"] {
            assert!(split(line).unwrap_err().contains("quotes"), "{line}");
        }
    }

    #[test]
    fn a_line_ends_outside_of_quotes() {
        for (text, expected) in [
            ("get a", &["get a"][..]),
            ("set a 'b\n\"c' \nrm a\n", &["set a 'b\n\"c' ", "rm a", ""]),
            ("set a \"\\\"\n\"\nrm \\'a\nrm \\\nrm b", &["set a \"\\\"\n\"", "rm \\'a", "rm \\", "rm b"]),
            ("set a {\n\"b\": 1\n}\nget a", &["set a {\n\"b\": 1\n}", "get a"]),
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
        for line in ["'a", "\"a", "\\x00\\", "\\xg0", "\\x+1", "\\u{+41}", "\\x1", "\\u{110000}", "\"\\u41\"", "\\u{41"]
        {
            assert!(split(line).is_err(), "{line}");
        }
    }

    #[test]
    fn a_quoted_word_is_read_back() {
        for word in [
            &b"plain"[..],
            b"",
            b"two words",
            b"it's",
            b"\"",
            b"\\",
            b"a\\n",
            b"C:\n",
            b"C:\\ a",
            b"\xff\x00\n",
            "\u{202e}ä".as_bytes(),
            b"-x",
        ] {
            assert_eq!(words(&quoted(word)), [word], "{}", quoted(word));
        }
    }

    #[test]
    fn a_quoted_word_is_never_a_flag() {
        for key in ["-x", "-h", "--help", "--", "-oraw", "\u{fdd0}-x"] {
            let line = format!("set {} \\-hello -o raw", quoted(key.as_bytes()));
            let line = PromptLine::parse(split(&line).unwrap()).unwrap().expect("no request for help");
            assert_eq!(line.output, Some(Output::Raw));
            let PromptCommand::Data(DataCommand::Set { key: found, value, .. }) = line.command else { panic!("a set") };
            assert_eq!((found.to_str(), value.unwrap().to_str()), (Some(key), Some("-hello")));
        }
        let error = PromptLine::parse(split("get a '-x'").unwrap()).unwrap_err().to_string();
        assert!(error.contains("'-x'"), "{error}");
    }
}
