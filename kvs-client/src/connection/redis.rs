//! `Redis`: a running Redis or Valkey server that `import` reads or `export` writes. It waits while the server is
//! busy, replaces a connection that the server has closed, and lists databases and keys.
//!
//! Invariants: no error contains a password. `SELECT` is sent only to change the database, because Redis Cluster and
//! some proxies refuse the command. All connections reach the same process. A pipeline may be sent several times.

mod address;
mod connection;
mod dialer;
mod flags;
mod info;
mod tls;
mod verifier;

use std::time::Duration;

use crate::connection::stream::Stream;
use crate::error::Error;

pub(crate) use address::RedisAddress;
pub(crate) use connection::{RedisConnection, Reply, Subscription};
use dialer::{Dialed, Dialer};
pub(crate) use flags::{RedisAccess, with_export_variable};
pub(crate) use info::Info;

/// The number of keys that Redis visits for each SCAN. One such SCAN blocks the other Redis clients for about a
/// millisecond.
const SCAN_COUNT: &[u8] = b"1000";

/// An authenticated connection, and its current database.
pub(crate) struct Redis {
    pub(crate) connection: RedisConnection,
    database: u32,
    /// `None` if the caller has opened the connection.
    dialer: Option<Box<Dialer>>,
    /// The state of the server at the first connection.
    first: Info,
    has_sentinel: bool,
    /// The latest value of `evicted_keys`, and the evictions since the first connection.
    evictions: (u64, u64),
    /// The bytes that were left below `maxmemory` at the last `INFO`; `None` without that limit.
    pub(crate) room: Option<usize>,
    /// Whether the fields of a hash can expire; `None` until the server was asked.
    pub(crate) has_field_times: Option<bool>,
}

impl Redis {
    /// Connects and authenticates. `limit` is the time limit of each exchange.
    pub(crate) async fn open(address: &RedisAddress, access: &RedisAccess, limit: Duration) -> Result<Self, Error> {
        let dialer = Box::new(Dialer::new(address, access, limit));
        let Dialed { connection, info, has_sentinel } = dialer.dial().await?;
        let evictions = (info.number("evicted_keys"), 0);
        Ok(Self {
            connection,
            database: 0,
            dialer: Some(dialer),
            room: info.room(),
            first: info,
            has_sentinel,
            evictions,
            has_field_times: None,
        })
    }

    /// Uses a new connection that is authenticated already.
    pub(crate) fn over(connection: RedisConnection) -> Self {
        Self {
            connection,
            database: 0,
            dialer: None,
            first: Info::default(),
            has_sentinel: false,
            evictions: (0, 0),
            room: None,
            has_field_times: None,
        }
    }

    /// Uses a stream to a server that needs no password.
    pub(crate) fn over_stream(stream: Box<dyn Stream>, place: String, limit: Duration) -> Self {
        Self::over(RedisConnection::new(stream, place, limit, "import again"))
    }

    /// Whether the server reports the id that it chooses at each start.
    pub(crate) fn has_identity(&self) -> bool {
        self.first.field("run_id").is_some()
    }

    /// Opens another connection. Fails if the address leads to another primary now.
    pub(crate) async fn another(&mut self) -> Result<RedisConnection, Error> {
        let dialed = self.dialer.as_ref().expect("only a server with an address is connected again").dial().await?;
        self.check_identity(&dialed.info).map(|()| dialed.connection)
    }

    /// Replaces the connection.
    pub(crate) async fn reconnect(&mut self) -> Result<(), Error> {
        if !self.has_identity() {
            return Err(replaced("may have restarted, which only INFO would show"));
        }
        (self.connection, self.database) = (self.another().await?, 0);
        Ok(())
    }

    fn check_identity(&self, now: &Info) -> Result<(), Error> {
        let differs = |name| now.field(name) != self.first.field(name);
        // A promotion sets the second replication id, so it reveals a failover that was reversed.
        let was_promoted = now.field("master_replid2").is_some_and(|id| id.bytes().any(|digit| digit != b'0'));
        if self.has_identity() && now.field("run_id").is_none() {
            Err(replaced("no longer permits INFO"))
        } else if differs("run_id") {
            Err(replaced("was restarted or replaced"))
        } else if differs("role") || (was_promoted && differs("master_replid2")) {
            Err(replaced("has had a failover"))
        } else {
            Ok(())
        }
    }

    /// Whether a replica has left, and no Sentinel can confirm that it has not become the primary.
    pub(crate) fn may_have_successor(&self, now: &Info) -> bool {
        !self.has_sentinel && now.number("connected_slaves") < self.first.number("connected_slaves")
    }

    /// Sends commands in one pipeline, and returns their replies.
    pub(crate) async fn all(&mut self, commands: &[Vec<&[u8]>]) -> Result<Vec<Reply>, Error> {
        if self.dialer.is_none() {
            return self.connection.all(commands.to_vec()).await;
        }
        match self.connection.all_when_ready(commands).await {
            Err(Error::Broken { .. }) if self.has_identity() => {}
            result => return result,
        }
        let mut connection = self.another().await?;
        if self.database != 0 {
            connection.one(&[b"SELECT", self.database.to_string().as_bytes()]).await?;
        }
        self.connection = connection;
        self.connection.all_when_ready(commands).await
    }

    /// Sends a command, and returns its reply. An error reply becomes an `Err`.
    pub(crate) async fn one(&mut self, command: &[&[u8]]) -> Result<Reply, Error> {
        let replies = self.all(&[command.to_vec()]).await?;
        self.connection.only(replies)
    }

    /// The state of the server. Fails after a restart or a failover.
    pub(crate) async fn info(&mut self) -> Result<Info, Error> {
        let info = Info::of(&self.all(&[vec![b"INFO"], vec![b"INFO", b"commandstats"]]).await?);
        if self.has_identity() {
            self.check_identity(&info)?;
        }
        // CONFIG RESETSTAT resets the counter.
        let (now, (before, sum)) = (info.number("evicted_keys"), self.evictions);
        self.evictions = (now, sum + now.checked_sub(before).unwrap_or(now));
        self.room = info.room();
        Ok(info)
    }

    /// The number of keys that the server has evicted between the first connection and the last [`info`](Self::info).
    pub(crate) const fn evicted(&self) -> u64 {
        self.evictions.1
    }

    /// Whether the server is a node of a cluster in which other nodes may have keys too.
    pub(crate) async fn has_other_primaries(&mut self) -> Result<bool, Error> {
        if self.first.number("cluster_enabled") == 0 {
            return Ok(false);
        }
        Ok(Info::of(&self.all(&[vec![b"CLUSTER", b"INFO"]]).await?).number("cluster_size") != 1)
    }

    /// Chooses the database of later commands.
    pub(crate) async fn select(&mut self, database: u32) -> Result<(), Error> {
        if database != self.database {
            self.one(&[b"SELECT", database.to_string().as_bytes()]).await?;
            self.database = database;
        }
        Ok(())
    }

    /// Lists the databases that have keys. Returns `None` if Redis refuses `INFO`, which some users may not run.
    pub(crate) async fn databases(&mut self) -> Result<Option<Vec<u32>>, Error> {
        match &self.all(&[vec![b"INFO", b"keyspace"]]).await?[..] {
            replies @ [Reply::Bytes(_)] => Ok(Some(Info::of(replies).databases())),
            [Reply::Error(text)] if text.starts_with("NOAUTH") => Err(self.connection.refused(text)),
            _ => Ok(None),
        }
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
        let page = redis.one(&[b"SCAN", cursor, b"COUNT", SCAN_COUNT, b"MATCH", &self.pattern]).await?;
        let Some([Reply::Bytes(next), Reply::Array(keys)]) = page.into_pair() else {
            return Err(redis.connection.unexpected("SCAN"));
        };
        self.cursor = Some(next).filter(|next| next != b"0");
        Ok(Some(keys.into_iter().filter_map(Reply::into_bytes).collect()))
    }
}

fn replaced(cause: &str) -> Error {
    let advice = "the store may now have keys that Redis has lost, so check the data of Redis before you copy again";
    Error::Condition(format!("Redis {cause}; {advice}"))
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
