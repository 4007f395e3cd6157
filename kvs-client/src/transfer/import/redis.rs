//! `RedisSource`: reads the keys of a running Redis or Valkey server over the network, with their values and
//! TTLs. It changes no data in Redis.
//!
//! Invariants: the value and the expiry of a string are read in one transaction. Each transaction has one key, as Redis
//! Cluster requires. Redis has to buffer at most [`GROUP_BYTES`] of strings at a time, unless a single value is larger.
//! A key that exists during the whole import is read at least once. A time to live becomes a time on the store's clock
//! as soon as it is read, so waiting in the queue does not prolong it.

mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Instant, UNIX_EPOCH};

use kvs_protocol::Expiry;
use kvs_protocol::limits::{DATABASES, HIGHEST_MAX_VALUE_BYTES};

use super::queue::{Entry, Origin, Queue};
use crate::arguments::ImportFlags;
use crate::connection::databases;
use crate::connection::redis::{KeyScan, Redis, RedisAddress, RedisConnection, Reply};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::input::Position;
use crate::transfer::collection::{ExpiryForm, Kind, Reader, StoreEndpoint};

use routes::Routes;

/// The maximum size of the values in one pipeline, in bytes.
const GROUP_BYTES: i64 = 4 * 1024 * 1024;

/// What a store does not have, each with the fields of `INFO` that count it.
const LEFT_BEHIND: [(&[&str], &str); 1] = [(
    &["subexpiry", "keys_with_volatile_items"],
    "hashes in Redis have fields that expire; in the store, these fields stay",
)];

/// The keys of a Redis server.
pub(super) struct RedisSource {
    pub(super) redis: Redis,
    routes: Routes,
    /// The prefix of the keys to import.
    pub(super) prefix: Vec<u8>,
    /// The streams that were read, for each route.
    pub(super) streams: BTreeMap<(u32, u8), BTreeSet<Vec<u8>>>,
    /// The number of keys in the databases that are read; `None` if `--prefix` limits the import.
    pub(super) total: Option<u64>,
    /// The number of keys that can't be copied, for each Redis type.
    skipped: BTreeMap<String, u64>,
    /// The number of keys that are completely in the queue.
    copied: u64,
    /// Whether the store can hold collections.
    has_collections: bool,
    reader: Reader,
    /// The time of the store at some moment, in milliseconds since 1970.
    store_time: (Instant, u64),
}

impl RedisSource {
    /// Connects, authenticates and chooses the databases. `chosen` is the database of `--db`.
    pub(super) async fn open(
        session: &mut Router,
        chosen: Option<u8>,
        url: &str,
        flags: &ImportFlags,
        store: &mut StoreEndpoint,
    ) -> Result<Self, Error> {
        let (address, prefix) = (RedisAddress::parse(url)?, flags.redis.prefix.as_encoded_bytes().to_vec());
        if flags.redis.all_databases && chosen.is_some() {
            return Err(Error::Usage(
                "--all-databases copies each database into its own; leave out --db and KVS_DB".into(),
            ));
        }
        let mut redis = Redis::open(&address, &flags.redis.access, session.timeout).await?;
        let mut routes = match flags.redis.all_databases {
            true => Routes::all(&mut redis).await?,
            false => Routes::one(&mut redis, session, (address.database.unwrap_or(0), chosen), flags).await?,
        };
        if redis.has_other_primaries().await? {
            routes.notices.push(format!(
                "only a part of the keys was copied: {} is one node of a cluster; import from each other primary too",
                address.address
            ));
        }
        Self::of(session, store, redis, routes, prefix).await
    }

    /// The keys of the program that has loaded an RDB file.
    pub(super) async fn of_file(
        session: &mut Router,
        chosen: Option<u8>,
        mut redis: Redis,
        prefix: Vec<u8>,
        store: &mut StoreEndpoint,
    ) -> Result<Self, Error> {
        let mut routes = Routes::of_file(&mut redis, chosen).await?;
        if let expired @ 1.. = redis.figure(&["rdb_last_load_keys_expired"]).await? {
            routes.notices.push(format!("{expired} entries were skipped, because they have expired"));
        }
        Self::of(session, store, redis, routes, prefix).await
    }

    async fn of(
        session: &mut Router,
        store: &mut StoreEndpoint,
        mut redis: Redis,
        mut routes: Routes,
        prefix: Vec<u8>,
    ) -> Result<Self, Error> {
        let has_collections = store.has_collections().await?;
        let own_time = || UNIX_EPOCH.elapsed().map_or(0, |now| now.as_millis().try_into().unwrap_or(0));
        let time_ms = store.time_ms().await?.unwrap_or_else(own_time);
        let store_time = (Instant::now(), time_ms);
        for (fields, text) in LEFT_BEHIND {
            routes.notices.extend(
                Some(redis.figure(fields).await?).filter(|count| *count > 0).map(|count| format!("{count} {text}")),
            );
        }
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
        let (total, reader) = (prefix.is_empty().then_some(total), Reader::new(ExpiryForm::TimeLeft));
        Ok(Self {
            redis,
            routes,
            total,
            prefix,
            streams: BTreeMap::new(),
            skipped: BTreeMap::new(),
            copied: 0,
            has_collections,
            reader,
            store_time,
        })
    }

    /// Adds all keys to the queue. Returns messages about what was not copied.
    pub(super) async fn read(mut self, queue: Queue) -> Result<Vec<String>, Error> {
        for route in self.routes.pairs.clone() {
            self.read_scan(route, KeyScan::new(route.0, &self.prefix), &queue).await?;
        }
        Ok(self.messages())
    }

    /// Adds the keys of a scan to the queue. A route is a database of Redis, with the one of the store that it goes to.
    pub(super) async fn read_scan(&mut self, route: (u32, u8), mut scan: KeyScan, queue: &Queue) -> Result<(), Error> {
        while let Some(keys) = scan.next_page(&mut self.redis).await? {
            self.read_keys(route, &keys, queue).await?;
        }
        Ok(())
    }

    /// Adds those of the keys to the queue that exist.
    pub(super) async fn read_keys(
        &mut self,
        (from, to): (u32, u8),
        keys: &[Vec<u8>],
        queue: &Queue,
    ) -> Result<(), Error> {
        self.redis.select(from).await?;
        let (groups, others) = self.group_strings(keys).await?;
        for group in groups {
            let mut entries = read_strings(&mut self.redis.connection, &group, to).await?;
            entries.iter_mut().for_each(|entry| self.fix(&mut entry.expiry));
            for entry in entries {
                queue.push(entry, self.count(true)).await;
            }
        }
        let collections = self.collections(others).await?;
        let streams = collections.iter().filter(|(_, kind)| *kind == Kind::Stream).map(|(key, _)| key.clone());
        self.streams.entry((from, to)).or_default().extend(streams);
        self.reader.begin(from, collections);
        while !self.reader.is_idle() {
            let mut parts = self.reader.next(&mut self.redis).await?;
            parts.iter_mut().for_each(|part| self.fix(&mut part.expiry));
            for part in parts {
                let origin = self.count(part.is_last);
                queue.push_part(to, part, origin).await;
            }
        }
        Ok(())
    }

    /// The routes so far. With `--all-databases`, also those of the databases that have keys in Redis now.
    pub(super) async fn known_routes(&mut self) -> Result<Vec<(u32, u8)>, Error> {
        if self.routes.has_all {
            let found = Routes::all(&mut self.redis).await?.pairs;
            self.routes.add(found);
        }
        Ok(self.routes.pairs.clone())
    }

    /// Like [`known_routes`](Self::known_routes), and also those of the databases that have keys only in the store.
    pub(super) async fn routes_with_keys(&mut self, session: &mut Router) -> Result<Vec<(u32, u8)>, Error> {
        for database in (0..DATABASES).take(if self.routes.has_all { usize::MAX } else { 0 }) {
            if databases::count(session, database).await? > 0 {
                self.routes.add([(database.into(), database)]);
            }
        }
        self.known_routes().await
    }

    /// Copies the libraries of functions to each shard, unless a prefix limits the import. Returns a message for each one
    /// that the store has refused.
    pub(super) async fn copy_functions(
        &mut self,
        store: &mut StoreEndpoint,
        replaces: bool,
    ) -> Result<Vec<String>, Error> {
        if !self.prefix.is_empty() || self.redis.figure(&["number_of_libraries"]).await? == 0 {
            return Ok(Vec::new());
        }
        let listed = self.redis.connection.all([vec![&b"FUNCTION"[..], b"LIST", b"WITHCODE"]]).await?.pop();
        let Some(libraries) = listed.and_then(Reply::into_array) else {
            return Ok(vec!["functions were not copied, because Redis refuses FUNCTION LIST".to_owned()]);
        };
        let mut messages = Vec::new();
        for library in libraries {
            let field = |name| library.field(name).and_then(Reply::bytes).unwrap_or_default();
            let words = [&b"FUNCTION"[..], b"LOAD"].into_iter().chain(replaces.then_some(&b"REPLACE"[..]));
            let replies = store.send_to_all(words.chain([field("library_code")]).map(Vec::from).collect()).await?;
            let name = String::from_utf8_lossy(field("library_name"));
            let refusal = replies.iter().find_map(Reply::error);
            messages.extend(refusal.map(|text| format!("the library {name} was not copied: {text}")));
        }
        Ok(messages)
    }

    /// Checks that the server has the newest values of all keys, so that a key that it lacks does not exist.
    pub(super) async fn check_whole(&mut self) -> Result<(), Error> {
        let cause = if self.redis.has_other_primaries().await? {
            "is one node of a cluster; copy each primary without these flags"
        } else if self.redis.info().await?.lines().any(|line| line == "role:slave") {
            "is a replica, which may lag; use the address of the primary"
        } else {
            return Ok(());
        };
        Err(Error::Usage(format!("--follow and --verify need all keys of Redis, but this server {cause}")))
    }

    /// Messages about what the import leaves behind.
    pub(super) fn take_notices(&mut self) -> Vec<String> {
        std::mem::take(&mut self.routes.notices)
    }

    /// The types of the keys that could not be copied.
    pub(super) fn skipped_types(&self) -> Vec<String> {
        self.skipped.keys().cloned().collect()
    }

    /// Converts a time to live that was just read to a point in time.
    fn fix(&self, expiry: &mut Expiry) {
        let (moment, time_ms) = self.store_time;
        if let Expiry::After(left) = *expiry {
            let now = time_ms.saturating_add(moment.elapsed().as_millis().try_into().unwrap_or(u64::MAX));
            *expiry = Expiry::At(now.saturating_add(left));
        }
    }

    /// Counts a key if it is complete, and returns its origin. For a Redis source, progress is measured in keys.
    fn count(&mut self, is_complete: bool) -> Origin {
        self.copied += u64::from(is_complete);
        Origin { line: self.copied, end: Position::default(), done: self.copied + self.skipped.values().sum::<u64>() }
    }

    /// Divides the string keys into groups with up to [`GROUP_BYTES`] of values. Also returns the keys of other types.
    async fn group_strings<'a>(&mut self, keys: &'a [Vec<u8>]) -> Result<(Vec<Vec<&'a [u8]>>, Vec<Vec<u8>>), Error> {
        let lengths = self.redis.connection.all(keys.iter().map(|key| vec![&b"STRLEN"[..], key])).await?;
        let (mut groups, mut bytes) = (vec![Vec::new()], 0);
        let mut others = Vec::new();
        for (key, length) in keys.iter().zip(lengths) {
            match length {
                Reply::Number(length) if length.unsigned_abs() > HIGHEST_MAX_VALUE_BYTES as u64 => {
                    *self.skipped.entry(format!("string of more than {HIGHEST_MAX_VALUE_BYTES} bytes")).or_default() +=
                        1;
                }
                Reply::Number(length) => {
                    if bytes + length > GROUP_BYTES {
                        groups.push(Vec::new());
                        bytes = 0;
                    }
                    bytes += length;
                    groups.last_mut().expect("there is always a group").push(key.as_slice());
                }
                Reply::Error(text) if text.starts_with("WRONGTYPE") => others.push(key.clone()),
                Reply::Error(text) => return Err(self.redis.connection.refused(&text)),
                _ => return Err(self.redis.connection.unexpected("STRLEN")),
            }
        }
        Ok((groups, others))
    }

    /// Selects the collections that the store can hold, and counts the other keys as skipped.
    async fn collections(&mut self, keys: Vec<Vec<u8>>) -> Result<Vec<(Vec<u8>, Kind)>, Error> {
        let (types, mut found) = (self.redis.connection.for_each(b"TYPE", &keys).await?, Vec::new());
        for (key, name) in keys.into_iter().zip(types) {
            let name = name.into_bytes().unwrap_or_default();
            match Kind::named(&name) {
                Some(kind) if self.has_collections => found.push((key, kind)),
                // The key was deleted or replaced after the scan.
                None if name == b"none" || name == b"string" => {}
                _ => *self.skipped.entry(String::from_utf8_lossy(&name).into_owned()).or_default() += 1,
            }
        }
        Ok(found)
    }

    /// Messages about what was not copied. Skipped keys are counted by type, as in `2 hash, 1 list`.
    fn messages(self) -> Vec<String> {
        let count: u64 = self.skipped.values().sum();
        let kinds: Vec<_> = self.skipped.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let cause = if self.has_collections {
            "a store can't hold them"
        } else {
            "only strings can be, until the server is upgraded"
        };
        let types = (count > 0).then(|| format!("{count} keys were not copied, because {cause}: {}", kinds.join(", ")));
        types.into_iter().chain(self.reader.warnings()).chain(self.routes.notices).collect()
    }
}

/// Reads values and expiries, as entries for a database of the store. Skips keys that were deleted, or changed their
/// type, after the scan.
async fn read_strings(connection: &mut RedisConnection, keys: &[&[u8]], database: u8) -> Result<Vec<Entry>, Error> {
    let read = |key| [vec![&b"MULTI"[..]], vec![b"GET", key], vec![b"PTTL", key], vec![b"EXEC"]];
    let replies = connection.all(keys.iter().flat_map(|key| read(*key))).await?;
    if let Some(text) = replies.iter().find_map(Reply::error) {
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
