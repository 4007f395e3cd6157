//! `RedisSource`: reads the string keys of a running Redis or Valkey server over the network, with their values and
//! TTLs. It changes no data in Redis.
//!
//! Invariants: the value and the expiry of a key are read in one transaction. Each transaction has one key, as Redis
//! Cluster requires. Redis has to buffer at most [`GROUP_BYTES`] of replies at a time, unless a single value is larger.
//! A key that exists during the whole import is read at least once.

mod address;
mod connection;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use kvs_protocol::limits::HIGHEST_MAX_VALUE_BYTES;
use kvs_protocol::{ClientTls, ConnectOptions, Expiry, Token};

use super::queue::{Entry, Origin, Queue};
use crate::arguments::RedisFlags;
use crate::error::Error;
use crate::input::Position;
use crate::security::read_password;

use address::RedisAddress;
use connection::{RedisConnection, Reply};

/// The number of keys that Redis visits for each SCAN. One such SCAN blocks the other Redis clients for a few
/// milliseconds.
const SCAN_COUNT: &[u8] = b"5000";
/// The maximum size of the values in one pipeline, in bytes.
const GROUP_BYTES: i64 = 4 * 1024 * 1024;

/// The strings of a Redis server.
pub(super) struct RedisSource {
    connection: RedisConnection,
    /// The pattern of the keys to import.
    pattern: Vec<u8>,
    /// The number of keys in the Redis database; `None` if `--prefix` limits the import.
    pub(super) total: Option<u64>,
    /// The number of keys that can't be copied, for each Redis type.
    skipped: BTreeMap<String, u64>,
    /// The indexes of the other Redis databases that have keys. The import does not read those databases.
    other_databases: Vec<String>,
}

impl RedisSource {
    /// Connects and authenticates.
    pub(super) async fn open(url: &str, flags: &RedisFlags, limit: Duration) -> Result<Self, Error> {
        let address = RedisAddress::parse(url)?;
        let mut connection = connect(&address, flags, limit).await?;
        let database = address.database;
        log_in(&mut connection, address, flags.redis_password_file.as_deref()).await?;
        let other_databases = other_databases(&mut connection, database).await?;
        let prefix = flags.prefix.as_encoded_bytes();
        let total = match connection.one(&[b"DBSIZE"]).await? {
            Reply::Number(keys) => u64::try_from(keys).ok().filter(|_| prefix.is_empty()),
            _ => return Err(connection.unexpected("DBSIZE")),
        };
        Ok(Self { connection, pattern: pattern(prefix), total, skipped: BTreeMap::new(), other_databases })
    }

    /// Adds all strings to the queue. Returns messages about skipped keys.
    pub(super) async fn read(mut self, queue: Queue) -> Result<Vec<String>, Error> {
        let (mut cursor, mut copied) = (b"0".to_vec(), 0);
        loop {
            let page = self.connection.one(&[b"SCAN", &cursor, b"COUNT", SCAN_COUNT, b"MATCH", &self.pattern]).await?;
            let Some([Reply::Bytes(next), Reply::Array(keys)]) = page.into_pair() else {
                return Err(self.connection.unexpected("SCAN"));
            };
            let keys: Vec<Vec<u8>> = keys.into_iter().filter_map(Reply::into_bytes).collect();
            for group in self.group_strings(&keys).await? {
                for entry in read_strings(&mut self.connection, &group).await? {
                    copied += 1;
                    // For a Redis source, the field `bytes` counts keys, because progress is measured in keys.
                    let done = copied + self.skipped.values().sum::<u64>();
                    queue.push(entry, Origin { line: copied, end: Position::default(), done }).await;
                }
            }
            if next == b"0" {
                return Ok(self.messages());
            }
            cursor = next;
        }
    }

    /// Divides the string keys into groups with up to [`GROUP_BYTES`] of values. Counts keys of other types as skipped.
    async fn group_strings<'a>(&mut self, keys: &'a [Vec<u8>]) -> Result<Vec<Vec<&'a [u8]>>, Error> {
        let lengths = self.connection.all(keys.iter().map(|key| vec![&b"STRLEN"[..], key])).await?;
        let (mut groups, mut bytes) = (vec![Vec::new()], 0);
        let (mut others, mut kinds) = (Vec::new(), Vec::new());
        for (key, length) in keys.iter().zip(lengths) {
            match length {
                Reply::Number(length) if length.unsigned_abs() > HIGHEST_MAX_VALUE_BYTES as u64 => {
                    kinds.push(format!("string of more than {HIGHEST_MAX_VALUE_BYTES} bytes"));
                }
                Reply::Number(length) => {
                    if bytes + length > GROUP_BYTES {
                        groups.push(Vec::new());
                        bytes = 0;
                    }
                    bytes += length;
                    groups.last_mut().expect("there is always a group").push(key.as_slice());
                }
                Reply::Error(text) if text.starts_with("WRONGTYPE") => others.push(vec![&b"TYPE"[..], key]),
                Reply::Error(text) => return Err(self.connection.refused(&text)),
                _ => return Err(self.connection.unexpected("STRLEN")),
            }
        }
        let types = self.connection.all(others).await?.into_iter().filter_map(Reply::into_bytes);
        // A key that was deleted after the scan has the type `none`.
        kinds.extend(types.filter(|kind| kind != b"none").map(|kind| String::from_utf8_lossy(&kind).into_owned()));
        kinds.into_iter().for_each(|kind| *self.skipped.entry(kind).or_default() += 1);
        Ok(groups)
    }

    /// Messages about skipped keys, such as `3 keys were not copied, because only strings can be: 2 hash, 1 list`.
    fn messages(&self) -> Vec<String> {
        let count: u64 = self.skipped.values().sum();
        let kinds: Vec<_> = self.skipped.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let kinds = kinds.join(", ");
        let types = (count > 0).then(|| format!("{count} keys were not copied, because only strings can be: {kinds}"));
        let databases = self.other_databases.iter().map(|number| {
            format!("database {number} has keys too, and was not copied; to copy it, use --from-redis redis://HOST:PORT/{number}")
        });
        types.into_iter().chain(databases).collect()
    }
}

/// Lists the other databases that have keys. The list is empty if the Redis user lacks the permission for INFO.
async fn other_databases(connection: &mut RedisConnection, own: u32) -> Result<Vec<String>, Error> {
    let info = connection.all([vec![&b"INFO"[..], b"keyspace"]]).await?;
    let [Reply::Bytes(info)] = &info[..] else { return Ok(Vec::new()) };
    let info = String::from_utf8_lossy(info);
    let numbers = info.lines().filter_map(|line| Some(line.strip_prefix("db")?.split_once(':')?.0));
    Ok(numbers.filter(|number| *number != own.to_string()).map(str::to_owned).collect())
}

async fn connect(address: &RedisAddress, flags: &RedisFlags, limit: Duration) -> Result<RedisConnection, Error> {
    let place = format!("Redis at {}", address.address);
    let unusable = |error| Error::Security(format!("TLS with {place}: {error}; name its CA with --redis-tls-ca FILE"));
    let (tls, advice) = match address.is_tls {
        true => (Some(ClientTls::from_files(&flags.redis_tls_ca, None)), "check --from-redis and --redis-tls-ca"),
        false => (None, "check --from-redis, and whether Redis runs there"),
    };
    let options = ConnectOptions { tls: tls.transpose().map_err(unusable)?, token: None };
    let connecting = async { options.secure(address.address.connect().await?, &address.address.host).await };
    match tokio::time::timeout(limit, connecting).await {
        Ok(Ok(stream)) => Ok(RedisConnection::new(Box::new(stream), place, limit)),
        Ok(Err(cause)) => Err(Error::Broken { place, cause: cause.to_string(), advice }),
        Err(_) => Err(Error::Timeout { place, limit, advice }),
    }
}

/// Authenticates and selects the database. The password comes from the URL, or else from the file, or else from
/// `REDISCLI_AUTH`.
async fn log_in(connection: &mut RedisConnection, address: RedisAddress, file: Option<&Path>) -> Result<(), Error> {
    let RedisAddress { user, password, database, .. } = address;
    let password = match (password, file) {
        (Some(password), _) => Some(password),
        (None, Some(file)) => Some(read_password(file)?),
        (None, None) => std::env::var("REDISCLI_AUTH").ok().filter(|word| !word.is_empty()).map(Token::new),
    };
    if let Some(password) = password {
        let user = user.as_ref().map(String::as_bytes);
        let words: Vec<&[u8]> = [&b"AUTH"[..]].into_iter().chain(user).chain([password.as_bytes()]).collect();
        connection.one(&words).await?;
    }
    if database > 0 {
        connection.one(&[b"SELECT", database.to_string().as_bytes()]).await?;
    }
    Ok(())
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

/// Reads values and expiries. Skips keys that were deleted, or changed their type, after the scan.
async fn read_strings(connection: &mut RedisConnection, keys: &[&[u8]]) -> Result<Vec<Entry>, Error> {
    let read = |key| [vec![&b"MULTI"[..]], vec![b"GET", key], vec![b"PTTL", key], vec![b"EXEC"]];
    let replies = connection.all(keys.iter().flat_map(|key| read(*key))).await?;
    if let Some(Reply::Error(text)) = replies.iter().find(|reply| matches!(reply, Reply::Error(_))) {
        return Err(connection.refused(text));
    }
    let mut found = Vec::with_capacity(keys.len());
    // Each key has four replies: MULTI, GET, PTTL and EXEC. Only the reply to EXEC contains the results.
    for (key, reply) in keys.iter().zip(replies.into_iter().skip(3).step_by(4)) {
        if let Some([Reply::Bytes(value), Reply::Number(left)]) = reply.into_pair() {
            // PTTL is negative for a key that never expires. Use at least 1 ms, because the store refuses a TTL of
            // zero.
            let expiry = u64::try_from(left).map_or(Expiry::Never, |left| Expiry::After(left.max(1)));
            found.push(Entry { key: key.to_vec(), value, expiry });
        }
    }
    Ok(found)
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
