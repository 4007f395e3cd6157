//! Holds the secret token that authenticates a client.
//!
//! Invariants: the token never appears in logs, errors or debug output. Its memory is overwritten when it is dropped. A
//! comparison takes the same time regardless of where two tokens differ.

use std::fmt;

use zeroize::Zeroizing;

/// A secret authentication token.
#[derive(Clone)]
pub struct Token(Zeroizing<Vec<u8>>);

impl Token {
    /// A token of these bytes.
    #[must_use]
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }

    /// Returns the token's secret bytes, so that the caller can check or send them.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Token(hidden)")
    }
}

impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        let differences = self.0.iter().zip(other.0.iter()).fold(0, |seen, (one, other)| seen | (one ^ other));
        self.0.len() == other.0.len() && std::hint::black_box(differences) == 0
    }
}

impl Eq for Token {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_hides_the_token_and_equality_compares_all_bytes() {
        let token = Token::new("canary-secret");
        assert_eq!(format!("{token:?}"), "Token(hidden)");
        assert_eq!(token, Token::new("canary-secret"));
        assert_ne!(token, Token::new("canary-secreT"));
        assert_ne!(token, Token::new("canary-secret-and-more"));
        assert_eq!(token.as_bytes(), b"canary-secret");
    }
}
