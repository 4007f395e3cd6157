//! `Redis`: a running Redis or Valkey server that `import` reads or `export` writes. This module connects,
//! authenticates, and lists databases and keys.
//!
//! Invariants: no error contains a password. `SELECT` is sent only to change the database, because Redis Cluster and
//! some proxies refuse the command.

mod address;
mod connection;
mod flags;
mod tls;
mod verifier;

use std::path::Path;
use std::time::Duration;

use kvs_protocol::Token;

use crate::connection::security::read_password;
use crate::connection::stream::Stream;
use crate::error::Error;

pub(crate) use address::RedisAddress;
pub(crate) use connection::{RedisConnection, Reply, Subscription};
pub(crate) use flags::{RedisAccess, with_export_variable};
use tls::Tls;

/// The number of keys that Redis visits for each SCAN. One such SCAN blocks the other Redis clients for a few
/// milliseconds.
const SCAN_COUNT: &[u8] = b"5000";
/// The environment variables in which `redis-cli` and `valkey-cli` take the password.
const PASSWORD_VARIABLES: [&str; 2] = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"];

/// An authenticated connection, and its current database.
pub(crate) struct Redis {
    pub(crate) connection: RedisConnection,
    database: u32,
}

impl Redis {
    /// Connects and authenticates. `limit` is the time limit of each exchange.
    pub(crate) async fn open(address: &RedisAddress, access: &RedisAccess, limit: Duration) -> Result<Self, Error> {
        let (place, tls) = (format!("Redis at {}", address.address), Tls::new(address, access)?);
        let advice = "check the address, and whether Redis runs there";
        let connecting = async {
            let broken =
                |cause: std::io::Error| Error::Broken { place: place.clone(), cause: cause.to_string(), advice };
            let stream = address.address.connect().await.map_err(broken)?;
            match &tls {
                Some(tls) => tls.connect(stream, &place).await,
                None => Ok(Box::new(stream) as Box<dyn Stream>),
            }
        };
        let connected = tokio::time::timeout(limit, connecting).await;
        let stream = connected.map_err(|_| Error::Timeout { place: place.clone(), limit, advice })??;
        // With TLS 1.3, a server refuses a client's certificate only after the handshake.
        let advice =
            if address.is_tls { tls::CLIENT_ADVICE } else { "if it uses TLS, begin the address with rediss://" };
        let mut connection = RedisConnection::new(stream, place, limit, advice);
        log_in(&mut connection, address, access.redis_password_file.as_deref()).await?;
        Ok(Self::over(connection))
    }

    /// Uses a new connection that is authenticated already.
    pub(crate) const fn over(connection: RedisConnection) -> Self {
        Self { connection, database: 0 }
    }

    /// Uses a stream to a server that needs no password.
    pub(crate) fn over_stream(stream: Box<dyn Stream>, place: String, limit: Duration) -> Self {
        Self::over(RedisConnection::new(stream, place, limit, "import again"))
    }

    /// The reply to `INFO`; empty if Redis refuses that command.
    pub(crate) async fn info(&mut self) -> Result<String, Error> {
        let info = self.connection.all([vec![&b"INFO"[..]]]).await?.pop().and_then(Reply::into_bytes);
        Ok(String::from_utf8_lossy(&info.unwrap_or_default()).into_owned())
    }

    /// The sum of the numbers with one of these names in `INFO`; 0 if Redis refuses that command.
    pub(crate) async fn figure(&mut self, names: &[&str]) -> Result<u64, Error> {
        let info = self.info().await?;
        let words: Vec<&str> = info.split(['\r', '\n', ':', ',', '=']).collect();
        Ok(words
            .windows(2)
            .filter(|pair| names.contains(&pair[0]))
            .filter_map(|pair| pair[1].parse::<u64>().ok())
            .sum())
    }

    /// Whether the server is a node of a cluster in which other nodes may have keys too.
    pub(crate) async fn has_other_primaries(&mut self) -> Result<bool, Error> {
        if self.figure(&["cluster_enabled"]).await? == 0 {
            return Ok(false);
        }
        let info = self.connection.all([vec![&b"CLUSTER"[..], b"INFO"]]).await?.pop().and_then(Reply::into_bytes);
        Ok(!String::from_utf8_lossy(&info.unwrap_or_default()).lines().any(|line| line == "cluster_size:1"))
    }

    /// Chooses the database of later commands.
    pub(crate) async fn select(&mut self, database: u32) -> Result<(), Error> {
        if database != self.database {
            self.connection.one(&[b"SELECT", database.to_string().as_bytes()]).await?;
            self.database = database;
        }
        Ok(())
    }

    /// Lists the databases that have keys. Returns `None` if Redis refuses `INFO`, which some users may not run.
    pub(crate) async fn databases(&mut self) -> Result<Option<Vec<u32>>, Error> {
        let info = match self.connection.all([vec![&b"INFO"[..], b"keyspace"]]).await?.pop() {
            Some(Reply::Bytes(info)) => String::from_utf8_lossy(&info).into_owned(),
            Some(Reply::Error(text)) if text.starts_with("NOAUTH") => return Err(self.connection.refused(&text)),
            _ => return Ok(None),
        };
        Ok(Some(info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok()).collect()))
    }

    /// Like [`databases`](Self::databases), for a caller that needs the list.
    pub(crate) async fn all_databases(&mut self) -> Result<Vec<u32>, Error> {
        let advice = "permit INFO, or copy one database at a time with --db N and redis://HOST:PORT/N";
        let databases = self.databases().await?;
        databases.ok_or_else(|| Error::Security(format!("Redis does not list its databases; {advice}")))
    }
}

/// A scan of the keys with a prefix in one database. A key that exists during the whole scan is returned at least once.
pub(crate) struct KeyScan {
    database: u32,
    pattern: Vec<u8>,
    /// The cursor of the next page; `None` after the last page.
    cursor: Option<Vec<u8>>,
}

impl KeyScan {
    pub(crate) fn new(database: u32, prefix: &[u8]) -> Self {
        Self { database, pattern: pattern(prefix), cursor: Some(b"0".to_vec()) }
    }

    /// Selects the database of the scan, and reads the next page; `None` after the last one.
    pub(crate) async fn next_page(&mut self, redis: &mut Redis) -> Result<Option<Vec<Vec<u8>>>, Error> {
        let Some(cursor) = &self.cursor else { return Ok(None) };
        redis.select(self.database).await?;
        let page = redis.connection.one(&[b"SCAN", cursor, b"COUNT", SCAN_COUNT, b"MATCH", &self.pattern]).await?;
        let Some([Reply::Bytes(next), Reply::Array(keys)]) = page.into_pair() else {
            return Err(redis.connection.unexpected("SCAN"));
        };
        self.cursor = Some(next).filter(|next| next != b"0");
        Ok(Some(keys.into_iter().filter_map(Reply::into_bytes).collect()))
    }
}

/// Authenticates. The password comes from the URL, or else from the file, or else from the environment.
async fn log_in(connection: &mut RedisConnection, address: &RedisAddress, file: Option<&Path>) -> Result<(), Error> {
    let variable = |name| std::env::var(name).ok().filter(|word| !word.is_empty());
    let password = match (&address.password, file) {
        (Some(password), _) => Some(password.clone()),
        (None, Some(file)) => Some(read_password(file)?),
        (None, None) => PASSWORD_VARIABLES.into_iter().find_map(variable).map(Token::new),
    };
    // Without a password, the only word before the `@` is sent alone, so Redis takes it as the password.
    let words: Vec<&[u8]> = address.user.iter().chain(&password).map(Token::as_bytes).collect();
    if words.is_empty() {
        return Ok(());
    }
    match connection.all([[&[&b"AUTH"[..]], &words[..]].concat()]).await?.pop() {
        // Redis before version 6 has no WRONGPASS.
        Some(Reply::Error(text)) if text == "ERR invalid password" => Err(connection.refused("WRONGPASS")),
        // Like `redis-cli`, continue if the server needs no password. If it needs one, it refuses the next command.
        // The text is not shown, because a server without `AUTH` quotes the arguments.
        Some(Reply::Error(text)) if !text.starts_with("ERR") => Err(connection.refused(&text)),
        _ => Ok(()),
    }
}

/// Builds the `SCAN ... MATCH` pattern that selects the keys with `prefix`.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    for byte in prefix {
        if b"*?[]^-\\".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glob_characters_in_a_prefix_are_escaped() {
        assert_eq!(pattern(b""), b"*");
        assert_eq!(pattern(b"a*[b]?\\"), b"a\\*\\[b\\]\\?\\\\*");
    }
}
