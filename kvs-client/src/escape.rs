//! Escapes untrusted text for terminals: control characters are replaced with visible escape sequences.
//!
//! Invariant: the result of [`line`] and [`bytes`] is one line without control characters, whatever the input. A
//! malicious server must not be able to move the cursor, set the window title, or disguise text by changing the
//! direction of writing.

use std::fmt::Write as _;

/// The maximum length of an error text, in characters: longer than any message of an Aryavarth KVS server, and shorter
/// than a screen.
const LONGEST_LINE_CHARACTERS: usize = 2_000;
/// The maximum length of an excerpt, in bytes: enough to recognize a line.
const EXCERPT_BYTES: usize = 60;

/// Whether this character can control a terminal or reorder the characters around it.
fn is_dangerous(character: char) -> bool {
    character.is_control()
        || matches!(character,
            // Bidirectional marks, embeddings, overrides and isolates.
            '\u{061c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
            // Line and paragraph separators, and the invisible byte order mark.
            | '\u{2028}' | '\u{2029}' | '\u{feff}')
}

/// Escapes a text as one line of limited length.
pub(crate) fn line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut characters = text.chars();
    characters.by_ref().take(LONGEST_LINE_CHARACTERS).for_each(|character| push(&mut shown, character));
    if characters.next().is_some() { shown + "..." } else { shown }
}

/// The beginning of a piece of input, for a message. The caller escapes the message with [`line`].
pub(crate) fn excerpt(bytes: &[u8]) -> String {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(EXCERPT_BYTES)]);
    if bytes.len() > EXCERPT_BYTES { format!("{}...", start.trim_end_matches('\u{fffd}')) } else { start.into() }
}

/// Escapes each text with [`line`], and joins the lines.
pub(crate) fn join(texts: &[String]) -> String {
    texts.iter().map(|text| line(text)).collect::<Vec<_>>().join("\n")
}

/// Escapes a text of several lines.
pub(crate) fn lines(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if matches!(character, '\n' | '\t') { shown.push(character) } else { push(&mut shown, character) }
    }
    shown
}

/// Escapes arbitrary bytes as one unambiguous line. The escape sequences include `\n`, `\\` and `\u{..}`. Each byte of
/// invalid UTF-8 becomes `\xNN`.
pub(crate) fn bytes(bytes: &[u8]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character == '\\' {
                shown.push('\\');
            }
            push(&mut shown, character);
        }
        // Invalid bytes are never ASCII, so each becomes `\xNN`.
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Whether bytes can be sent to a terminal unchanged: they are UTF-8, and `lines` would escape nothing.
pub(crate) fn is_harmless(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| lines(text) == text)
}

/// Escapes dangerous characters in JSON text. Outside of strings JSON is plain ASCII, so every dangerous character is
/// inside a string.
pub(crate) fn json(text: &str) -> String {
    if !text.chars().any(is_dangerous) {
        return text.to_owned();
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if is_dangerous(character) {
            write!(shown, "\\u{:04x}", u32::from(character)).expect("writing into a string can't fail");
        } else {
            shown.push(character);
        }
    }
    shown
}

fn push(shown: &mut String, character: char) {
    if is_dangerous(character) { shown.extend(character.escape_default()) } else { shown.push(character) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(line("plain, äöü, 漢字"), "plain, äöü, 漢字");
        assert_eq!(line("\u{1b}]0;title\u{7}\r\n"), "\\u{1b}]0;title\\u{7}\\r\\n");
        assert_eq!(line("a\u{202e}b\u{9b}c"), "a\\u{202e}b\\u{9b}c");
        assert_eq!(line(&"x".repeat(5_000)).len(), LONGEST_LINE_CHARACTERS + 3);
    }

    #[test]
    fn escaped_bytes_are_unambiguous() {
        assert_eq!(bytes(b"a\\n\n\xff\x00"), "a\\\\n\\n\\xff\\u{0}");
        assert_ne!(bytes(b"\\xff"), bytes(b"\xff"));
    }

    #[test]
    fn escaped_json_parses_to_the_same_value() {
        let text = serde_json::to_string("a\u{9b}\u{202e}\u{1b}").unwrap();
        let shown = json(&text);
        assert!(!shown.chars().any(is_dangerous), "{shown}");
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), "a\u{9b}\u{202e}\u{1b}");
    }

    #[test]
    fn newlines_and_tabs_are_harmless_but_escape_sequences_are_not() {
        assert!(is_harmless(b"two\nlines\twith a tab"));
        assert_eq!(lines("two\nlines\t\u{9b}31m\r"), "two\nlines\t\\u{9b}31m\\r");
        assert!(!is_harmless(b"\x1b[31mred"));
        assert!(!is_harmless(b"\xff"));
    }
}
