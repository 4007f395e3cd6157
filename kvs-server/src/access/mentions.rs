//! Finds the tokens and certificates that an invalid token file still mentions. The others were revoked.
//!
//! Invariant: a mistake in one entry hides no other entry, because each line is read alone.

use std::collections::HashSet;

use kvs_protocol::digest::{Digest, digest};
use kvs_protocol::text_file;
use zeroize::Zeroizing;

/// The digests of all words in a file, outside its comments.
pub(crate) struct Mentions(HashSet<Digest>);

impl Mentions {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let text = Zeroizing::new(String::from_utf8_lossy(&text_file::decode(bytes)).into_owned());
        Self(text.lines().map(without_comment).flat_map(words).map(|word| digest(word.as_bytes())).collect())
    }

    /// Whether the file has the token, or its digest in hexadecimal digits.
    pub(super) fn has_token(&self, token: &Digest) -> bool {
        self.0.contains(token) || self.has_word(&hex::encode(token)) || self.has_word(&hex::encode_upper(token))
    }

    pub(super) fn has_word(&self, word: &str) -> bool {
        self.0.contains(&digest(word.as_bytes()))
    }
}

fn without_comment(line: &str) -> &str {
    let begins_comment = |at: &usize| line[..*at].chars().next_back().is_none_or(char::is_whitespace);
    line.match_indices('#').map(|(at, _)| at).find(begins_comment).map_or(line, |at| &line[..at])
}

/// Splits a line in each way in which YAML can delimit a token, because a token may contain the other delimiters.
fn words(line: &str) -> impl Iterator<Item = &str> {
    let in_blocks = line.split("token:");
    let in_quotes = line.split(['"', '\'']);
    let in_braces = line.split(|letter: char| letter.is_whitespace() || ",{}[]".contains(letter));
    in_blocks.chain(in_quotes).chain(in_braces).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_counts_in_each_style_but_not_in_a_comment_or_within_a_word() {
        let has = |text: &str, token: &str| Mentions::of(text.as_bytes()).has_token(&digest(token.as_bytes()));
        for (text, token) in [
            ("- {name: a, token: se:c#ret, role: wirte}", "se:c#ret"),
            (r#"{"tokens":[{"token":"se, cret""#, "se, cret"),
            ("  token: se, {cret # the shop\r\n", "se, {cret"),
            ("\u{feff}secret\nand more", "secret"),
            // printf %s secret | sha256sum
            ("sha256: 2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b}", "secret"),
        ] {
            assert!(has(text, token), "{text}");
        }
        for text in ["", "#- {token: secret}", "tokens: [ # token: secret", "token: secrets", "token: my-secret"] {
            assert!(!has(text, "secret"), "{text}");
        }
    }
}
