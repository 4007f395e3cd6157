//! Parses the address of a Redis server, given as HOST:PORT or as a URL that `redis-cli -u` takes.
//!
//! Invariant: errors never quote the address, because it can contain a password.

use kvs_protocol::Token;
use percent_encoding::percent_decode_str;

use crate::connection::address::Address;
use crate::error::Error;

/// The host to use if the URL names no host.
const DEFAULT_HOST: &str = "127.0.0.1";
/// The port to use if the URL names no port.
const DEFAULT_PORT: &str = "6379";

/// A Redis server and how to authenticate there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RedisAddress {
    pub(crate) address: Address,
    pub(crate) is_tls: bool,
    /// The word before the password. If there is no password, `redis-cli` takes this word as the password.
    pub(crate) user: Option<Token>,
    pub(crate) password: Option<Token>,
    pub(crate) database: Option<u32>,
}

impl RedisAddress {
    /// Parses `HOST:PORT` or `redis://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE]`, or `rediss://` for TLS. `valkey`
    /// can stand for `redis`. Of a query, which libraries append for their own options, only `db` is used.
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        Self::read(text).ok_or_else(|| {
            let want =
                "expected HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE, with %40 for an @ in the password";
            Error::Usage(format!("the address of Redis is not valid: {want}"))
        })
    }

    fn read(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").or_else(|| (!text.is_empty()).then_some(("redis", text)))?;
        let is_tls = match scheme.to_ascii_lowercase().as_str() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return None,
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = Some(path.trim_end_matches('/')).filter(|path| !path.is_empty());
        let database = query.split('&').find_map(|option| option.strip_prefix("db=")).or(path);
        let host =
            if host.is_empty() || host.starts_with(':') { format!("{DEFAULT_HOST}{host}") } else { host.to_owned() };
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
        let host = if has_port { host } else { format!("{host}:{DEFAULT_PORT}") };
        let decoded = |text: &str| (!text.is_empty()).then(|| Token::new(Vec::from_iter(percent_decode_str(text))));
        Some(Self {
            address: host.parse().ok()?,
            is_tls,
            user: decoded(user),
            password: decoded(password),
            database: database.map(str::parse).transpose().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_parse_into_address_user_password_and_database() {
        for (text, address, user, password, database) in [
            ("localhost:7000", "localhost:7000", None, None, None),
            ("redis://localhost/", "localhost:6379", None, None, None),
            ("redis://[::1]/3", "[::1]:6379", None, None, Some(3)),
            ("redis://:p%40ss@10.0.0.1:1/2", "10.0.0.1:1", None, Some("p@ss"), Some(2)),
            ("redis://:100%@cache", "cache:6379", None, Some("100%"), None),
            ("rediss://ann:a@b:c@cache:6380", "cache:6380", Some("ann"), Some("a@b:c"), None),
            ("REDIS://word@:7000/0/", "127.0.0.1:7000", Some("word"), None, Some(0)),
            ("valkey://", "127.0.0.1:6379", None, None, None),
            ("valkeys://cache/1?ssl_cert_reqs=required", "cache:6379", None, None, Some(1)),
            ("redis://cache?timeout=5&db=4", "cache:6379", None, None, Some(4)),
        ] {
            let found = RedisAddress::parse(text).unwrap();
            assert_eq!(found.address.to_string(), address);
            assert_eq!((found.user, found.database), (user.map(Token::new), database), "{text}");
            assert_eq!(
                (found.password, found.is_tls),
                (password.map(Token::new), text.contains("s://") && !text.starts_with("redis:"))
            );
        }
    }

    #[test]
    fn no_error_shows_a_password() {
        for wrong in ["redis://:secret@host:port", "a secret", "http://:secret@host:1", ""] {
            let error = RedisAddress::parse(wrong).unwrap_err();
            assert!(error.exit_code() == 2 && !error.to_string().contains("secret"), "{error}");
        }
    }
}
