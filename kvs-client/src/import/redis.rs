//! `RedisSource`: reads the string keys of a running Redis or Valkey server over the network, with their values and
//! TTLs. It changes no data in Redis.
//!
//! Invariants: the value and the expiry of a key are read in one transaction. Each transaction has one key, as Redis
//! Cluster requires. Redis has to buffer at most [`GROUP_BYTES`] of replies at a time, unless a single value is larger.
//! A key that exists during the whole import is read at least once.

mod routes;

use std::collections::BTreeMap;

use kvs_protocol::Expiry;
use kvs_protocol::limits::HIGHEST_MAX_VALUE_BYTES;

use super::queue::{Entry, Origin, Queue};
use crate::arguments::ImportFlags;
use crate::databases;
use crate::error::Error;
use crate::input::Position;
use crate::redis::{KeyScan, Redis, RedisAddress, RedisConnection, Reply};
use crate::session::Session;

use routes::Routes;

/// The maximum size of the values in one pipeline, in bytes.
const GROUP_BYTES: i64 = 4 * 1024 * 1024;

/// The strings of a Redis server.
pub(super) struct RedisSource {
    redis: Redis,
    routes: Routes,
    /// The prefix of the keys to import.
    prefix: Vec<u8>,
    /// The number of keys in the databases that are read; `None` if `--prefix` limits the import.
    pub(super) total: Option<u64>,
    /// The number of keys that can't be copied, for each Redis type.
    skipped: BTreeMap<String, u64>,
}

impl RedisSource {
    /// Connects, authenticates and chooses the databases. `chosen` is the database of `--db`.
    pub(super) async fn open(
        session: &mut Session,
        chosen: Option<u8>,
        url: &str,
        flags: &ImportFlags,
    ) -> Result<Self, Error> {
        let (address, prefix) = (RedisAddress::parse(url)?, flags.redis.prefix.as_encoded_bytes().to_vec());
        if flags.redis.all_databases && chosen.is_some() {
            return Err(Error::Usage(
                "--all-databases copies each database into its own; leave out --db and KVS_DB".into(),
            ));
        }
        let mut redis = Redis::open(&address, &flags.redis.access, session.timeout).await?;
        let routes = match flags.redis.all_databases {
            true => Routes::all(&mut redis).await?,
            false => Routes::one(&mut redis, session, (address.database.unwrap_or(0), chosen), flags).await?,
        };
        let mut total = 0;
        for &(from, to) in &routes.pairs {
            if to != 0 {
                // Fail before the first write if the server has only database 0.
                databases::count(session, to).await?;
            }
            redis.select(from).await?;
            let Reply::Number(keys) = redis.connection.one(&[b"DBSIZE"]).await? else {
                return Err(redis.connection.unexpected("DBSIZE"));
            };
            total += keys.unsigned_abs();
        }
        Ok(Self { redis, routes, total: prefix.is_empty().then_some(total), prefix, skipped: BTreeMap::new() })
    }

    /// Adds all strings to the queue. Returns messages about skipped keys.
    pub(super) async fn read(mut self, queue: Queue) -> Result<Vec<String>, Error> {
        let mut copied = 0;
        for (from, to) in std::mem::take(&mut self.routes.pairs) {
            let mut scan = KeyScan::new(from, &self.prefix);
            while let Some(keys) = scan.next_page(&mut self.redis).await? {
                for group in self.group_strings(&keys).await? {
                    for entry in read_strings(&mut self.redis.connection, &group, to).await? {
                        copied += 1;
                        // For a Redis source, progress is measured in keys.
                        let done = copied + self.skipped.values().sum::<u64>();
                        queue.push(entry, Origin { line: copied, end: Position::default(), done }).await;
                    }
                }
            }
        }
        Ok(self.messages())
    }

    /// Divides the string keys into groups with up to [`GROUP_BYTES`] of values. Counts keys of other types as skipped.
    async fn group_strings<'a>(&mut self, keys: &'a [Vec<u8>]) -> Result<Vec<Vec<&'a [u8]>>, Error> {
        let lengths = self.redis.connection.all(keys.iter().map(|key| vec![&b"STRLEN"[..], key])).await?;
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
                Reply::Error(text) => return Err(self.redis.connection.refused(&text)),
                _ => return Err(self.redis.connection.unexpected("STRLEN")),
            }
        }
        let types = self.redis.connection.all(others).await?.into_iter().filter_map(Reply::into_bytes);
        // A key that was deleted after the scan has the type `none`.
        kinds.extend(types.filter(|kind| kind != b"none").map(|kind| String::from_utf8_lossy(&kind).into_owned()));
        kinds.into_iter().for_each(|kind| *self.skipped.entry(kind).or_default() += 1);
        Ok(groups)
    }

    /// Messages about skipped keys, such as `3 keys were not copied, because only strings can be: 2 hash, 1 list`.
    fn messages(self) -> Vec<String> {
        let count: u64 = self.skipped.values().sum();
        let kinds: Vec<_> = self.skipped.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let kinds = kinds.join(", ");
        let types = (count > 0).then(|| format!("{count} keys were not copied, because only strings can be: {kinds}"));
        types.into_iter().chain(self.routes.notices).collect()
    }
}

/// Reads values and expiries, as entries for a database of the store. Skips keys that were deleted, or changed their
/// type, after the scan.
async fn read_strings(connection: &mut RedisConnection, keys: &[&[u8]], database: u8) -> Result<Vec<Entry>, Error> {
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
            found.push(Entry { database, key: key.to_vec(), value, expiry });
        }
    }
    Ok(found)
}
