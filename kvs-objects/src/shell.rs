//! Quotes the words of a command that a user will paste into a shell.

/// A word in single quotes. Control characters and other encodings than UTF-8 need the form `$'…'`.
#[must_use]
pub fn quoted(word: &[u8]) -> String {
    match str::from_utf8(word) {
        Ok(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => format!("$'{}'", word.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_reads_the_word_back() {
        for word in [&b"o'brien:"[..], br#"a\b "$HOME" *"#, "grün".as_bytes(), b"it's\n\xff"] {
            let shell = Command::new("bash").args(["-c", &format!("printf %s {}", quoted(word))]).output().unwrap();
            assert_eq!(shell.stdout, word);
        }
    }
}
