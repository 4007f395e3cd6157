//! `Redis`: reads the strings of a running Redis or Valkey server, with the time until they expire.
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
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::lines::Line;
use super::window::{Found, Position};
use crate::arguments::RedisFlags;
use crate::error::Error;
use crate::security::read_password;

use address::RedisAddress;
use connection::{RedisConnection, Reply};

/// The number of keys that Redis visits for each SCAN. This blocks its other clients for a few
/// milliseconds.
const SCAN_COUNT: &[u8] = b"5000";
/// The maximum size of the values in one pipeline, in bytes.
const GROUP_BYTES: usize = 4 * 1024 * 1024;

/// The number of keys that can't be copied, for each Redis type.
type Skipped = BTreeMap<String, u64>;

/// Strings that were read together, and the keys that were skipped before them.
type Group = (Vec<Found>, Skipped);

/// Returns the strings of a Redis server, which a background task reads ahead.
pub(super) struct Redis {
    groups: Receiver<Result<Group, Error>>,
    group: std::vec::IntoIter<Found>,
    /// The number of keys so far.
    seen: u64,
    skipped: Skipped,
    /// The numbers of the databases that have keys and are not read.
    other_databases: Vec<String>,
}

impl Redis {
    /// Connects and starts reading. If all keys are imported, also returns their number.
    pub(super) async fn open(url: &str, flags: &RedisFlags, limit: Duration) -> Result<(Self, Option<u64>), Error> {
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
        let (sender, groups) = channel(1);
        let pattern = pattern(prefix);
        tokio::spawn(async move {
            if let Err(error) = read_all(&mut connection, pattern.as_deref(), &sender).await {
                // If the receiver is gone, the import has ended.
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok((Self { groups, group: Vec::new().into_iter(), seen: 0, skipped: Skipped::new(), other_databases }, total))
    }

    /// Returns the next string, or `None` at the end. Its position is the number of keys read so far. This call is
    /// cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<Line>, Error> {
        loop {
            if let Some(found) = self.group.next() {
                self.seen += 1;
                let end = Position { bytes: self.seen, ..Position::default() };
                return Ok(Some(Line { line: self.seen, end, found }));
            }
            let Some(group) = self.groups.recv().await else { return Ok(None) };
            let (found, skipped) = group?;
            self.group = found.into_iter();
            for (kind, count) in skipped {
                self.seen += count;
                *self.skipped.entry(kind).or_default() += count;
            }
        }
    }

    /// Messages about skipped keys, such as `3 keys were not copied, because only strings can be: 2 hash, 1 list`.
    pub(super) fn skipped(&self) -> Vec<String> {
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
    let info = connection.all([vec![&b"INFO"[..], b"keyspace"]].into_iter()).await?;
    let [Reply::Bytes(info)] = &info[..] else { return Ok(Vec::new()) };
    let info = String::from_utf8_lossy(info);
    let numbers = info.lines().filter_map(|line| Some(line.strip_prefix("db")?.split_once(':')?.0));
    Ok(numbers.filter(|number| *number != own.to_string()).map(str::to_owned).collect())
}

async fn connect(address: &RedisAddress, flags: &RedisFlags, limit: Duration) -> Result<RedisConnection, Error> {
    let place = format!("Redis at {}", address.address);
    let tls = match address.is_tls {
        true => Some(ClientTls::from_files(&flags.redis_tls_ca, None).map_err(|error| {
            Error::Security(format!("TLS with {place}: {error}; name its CA with --redis-tls-ca FILE"))
        })?),
        false => None,
    };
    let options = ConnectOptions { tls, token: None };
    let connecting = async { options.secure(address.address.connect().await?, &address.address.host).await };
    let advice = match address.is_tls {
        true => "check --from-redis and --redis-tls-ca",
        false => "check --from-redis, and whether Redis runs there",
    };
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

/// The pattern of MATCH for a prefix; `None` for all keys.
fn pattern(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut pattern = Vec::new();
    for byte in prefix {
        if b"*?[]^-\\".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    (!prefix.is_empty()).then_some(pattern)
}

/// Reads all pages of SCAN, and sends their strings to `groups`. Stops early if the receiver is dropped.
async fn read_all(
    connection: &mut RedisConnection,
    pattern: Option<&[u8]>,
    groups: &Sender<Result<Group, Error>>,
) -> Result<(), Error> {
    let mut cursor = b"0".to_vec();
    loop {
        let mut scan = vec![&b"SCAN"[..], &cursor, b"COUNT", SCAN_COUNT];
        scan.extend(pattern.into_iter().flat_map(|pattern| [&b"MATCH"[..], pattern]));
        let Some([Reply::Bytes(next), Reply::Array(keys)]) = connection.one(&scan).await?.into_pair() else {
            return Err(connection.unexpected("SCAN"));
        };
        let keys = keys.into_iter().filter_map(|key| if let Reply::Bytes(key) = key { Some(key) } else { None });
        let keys: Vec<Vec<u8>> = keys.collect();
        let (strings, mut skipped) = group_strings(connection, &keys).await?;
        for keys in strings {
            let _ = groups.send(Ok((read_strings(connection, &keys).await?, std::mem::take(&mut skipped)))).await;
        }
        if next == b"0" || groups.is_closed() {
            return Ok(());
        }
        cursor = next;
    }
}

/// Divides the string keys into groups of [`GROUP_BYTES`], and counts the other keys. Returns at least one group.
async fn group_strings<'a>(
    connection: &mut RedisConnection,
    keys: &'a [Vec<u8>],
) -> Result<(Vec<Vec<&'a [u8]>>, Skipped), Error> {
    let lengths = connection.all(keys.iter().map(|key| vec![&b"STRLEN"[..], key])).await?;
    let (mut strings, mut bytes, mut others, mut skipped) = (vec![Vec::new()], 0, Vec::new(), Skipped::new());
    for (key, length) in keys.iter().zip(lengths) {
        match length {
            Reply::Number(length) => match usize::try_from(length) {
                Ok(length) if length <= HIGHEST_MAX_VALUE_BYTES => {
                    if bytes + length > GROUP_BYTES {
                        strings.push(Vec::new());
                        bytes = 0;
                    }
                    bytes += length;
                    strings.last_mut().expect("there is always a group").push(key.as_slice());
                }
                _ => *skipped.entry(format!("string of more than {HIGHEST_MAX_VALUE_BYTES} bytes")).or_default() += 1,
            },
            Reply::Error(text) if text.starts_with("WRONGTYPE") => others.push(key.as_slice()),
            Reply::Error(text) => return Err(connection.refused(&text)),
            _ => return Err(connection.unexpected("STRLEN")),
        }
    }
    for kind in connection.all(others.iter().map(|key| vec![&b"TYPE"[..], key])).await? {
        // A key that was deleted after the scan has the type `none`.
        if let Reply::Bytes(kind) = kind
            && kind != b"none"
        {
            *skipped.entry(String::from_utf8_lossy(&kind).into_owned()).or_default() += 1;
        }
    }
    Ok((strings, skipped))
}

/// Reads values and expiries. Skips keys that were deleted, or changed their type, after the scan.
async fn read_strings(connection: &mut RedisConnection, keys: &[&[u8]]) -> Result<Vec<Found>, Error> {
    let read = |key| [vec![&b"MULTI"[..]], vec![b"GET", key], vec![b"PTTL", key], vec![b"EXEC"]];
    let replies = connection.all(keys.iter().flat_map(|key| read(*key))).await?;
    if let Some(Reply::Error(text)) = replies.iter().find(|reply| matches!(reply, Reply::Error(_))) {
        return Err(connection.refused(text));
    }
    let mut found = Vec::with_capacity(keys.len());
    // Each key has four replies: MULTI, GET, PTTL and EXEC. Only the reply to EXEC contains the results.
    for (key, reply) in keys.iter().zip(replies.into_iter().skip(3).step_by(4)) {
        if let Some([Reply::Bytes(value), Reply::Number(left)]) = reply.into_pair() {
            // PTTL is negative for a key that never expires. The store refuses a time of zero.
            let expiry = u64::try_from(left).map_or(Expiry::Never, |left| Expiry::After(left.max(1)));
            found.push(Found { key: key.to_vec(), value, expiry });
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glob_characters_in_a_prefix_are_escaped() {
        assert_eq!(pattern(b""), None);
        assert_eq!(pattern(b"a*[b]?\\").as_deref(), Some(&b"a\\*\\[b\\]\\?\\\\*"[..]));
    }
}
