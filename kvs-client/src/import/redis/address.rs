//! Parses the address of the Redis server to import from, given as HOST:PORT or as a URL.
//!
//! Invariant: errors never quote the address, because it can contain a password.

use kvs_protocol::Token;

use crate::address::Address;
use crate::error::Error;

/// The port to use if the URL names no port.
const DEFAULT_PORT: &str = "6379";

/// A Redis server and how to authenticate there.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RedisAddress {
    pub(super) address: Address,
    pub(super) is_tls: bool,
    pub(super) user: Option<String>,
    pub(super) password: Option<Token>,
    pub(super) database: u32,
}

impl RedisAddress {
    /// Parses `HOST:PORT` or `redis://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE]`, or `rediss://` for TLS.
    pub(super) fn parse(text: &str) -> Result<Self, Error> {
        Self::read(text).ok_or_else(|| {
            let want =
                "expected HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE, with %40 for an @ in the password";
            Error::Usage(format!("the address of Redis is not valid: {want}"))
        })
    }

    fn read(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("redis", text));
        let is_tls = match scheme {
            "redis" => false,
            "rediss" => true,
            _ => return None,
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (host, database) = rest.split_once('/').unwrap_or((rest, ""));
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
        let host = if has_port { host.to_owned() } else { format!("{host}:{DEFAULT_PORT}") };
        let given = |bytes: Vec<u8>| Some(bytes).filter(|bytes| !bytes.is_empty());
        Some(Self {
            address: host.parse().ok()?,
            is_tls,
            user: given(decode(user)?).map(String::from_utf8).transpose().ok()?,
            password: given(decode(password)?).map(Token::new),
            database: if database.is_empty() { 0 } else { database.parse().ok()? },
        })
    }
}

/// Decodes the percent-encoding of a URL, such as `%40`.
fn decode(text: &str) -> Option<Vec<u8>> {
    let mut parts = text.split('%');
    let mut decoded = parts.next()?.as_bytes().to_vec();
    for part in parts {
        decoded.push(u8::from_str_radix(part.get(..2)?, 16).ok()?);
        decoded.extend_from_slice(&part.as_bytes()[2..]);
    }
    Some(decoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_parse_into_address_user_password_and_database() {
        for (text, address, user, password, database) in [
            ("localhost:7000", "localhost:7000", None, None, 0),
            ("redis://localhost", "localhost:6379", None, None, 0),
            ("redis://[::1]/3", "[::1]:6379", None, None, 3),
            ("redis://:p%40ss@10.0.0.1:1/2", "10.0.0.1:1", None, Some("p@ss"), 2),
            ("rediss://ann:a@b:c@cache:6380", "cache:6380", Some("ann"), Some("a@b:c"), 0),
        ] {
            let found = RedisAddress::parse(text).unwrap();
            assert_eq!(found.address.to_string(), address);
            assert_eq!((found.user.as_deref(), found.database), (user, database), "{text}");
            assert_eq!((found.password, found.is_tls), (password.map(Token::new), text.starts_with("rediss")));
        }
    }

    #[test]
    fn no_error_shows_a_password() {
        for wrong in ["redis://:secret@host:port", "a secret", "redis://:secret%4@host", "http://:secret@host:1", ""] {
            let error = RedisAddress::parse(wrong).unwrap_err();
            assert!(error.exit_code() == 2 && !error.to_string().contains("secret"), "{error}");
        }
    }
}
