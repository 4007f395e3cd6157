//! `RedisSource`: reads the keys of a running Redis or Valkey server over the network, with their values and
//! TTLs. It changes no data in Redis.
//!
//! Invariants: a scan ends with the page during which Redis has evicted a key, unless the user accepts that.
//! A key that exists during the whole import is read at least once. A time to live becomes a time on the store's clock
//! as soon as it is read, so waiting in the queue does not prolong it.

mod ledger;
mod routes;
mod writes;

use std::collections::BTreeMap;
use std::time::{Instant, UNIX_EPOCH};

use kvs_protocol::Expiry;
use kvs_protocol::limits::{DATABASES, HIGHEST_MAX_VALUE_BYTES};

use super::losses::{self, Remarks};
use super::queue::{Entry, Origin, Queue};
use crate::arguments::{ImportFlags, Loss};
use crate::connection::databases;
use crate::connection::redis::{Info, KeyScan, Redis, RedisAddress, Reply};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::input::Position;
use crate::transfer::collection::{ExpiryForm, Kind, Reader, StoreEndpoint, Strings, change_field_times};
use crate::transfer::held_jobs;
use crate::transfer::losses::{Finding, accept, evicted};

use ledger::Ledger;
use routes::Routes;
use writes::Writes;

/// The keys of a Redis server.
pub(super) struct RedisSource {
    pub(super) redis: Redis,
    routes: Routes,
    writes: Writes,
    /// The number of keys in an RDB file that had expired.
    expired: u64,
    /// The prefix of the keys to import.
    pub(super) prefix: Vec<u8>,
    /// The ledger of each database of Redis.
    ledgers: BTreeMap<u32, Ledger>,
    accepted: Vec<Loss>,
    /// Whether a key that changes is read again.
    follows: bool,
    /// The number of keys in the databases that are read; `None` if `--prefix` limits the import.
    pub(super) total: Option<u64>,
    /// The number of keys that are completely in the queue, or left out.
    copied: u64,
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
        let address = RedisAddress::parse(url)?;
        if flags.redis.all_databases && chosen.is_some() {
            return Err(Error::Usage(
                "--all-databases copies each database into its own; leave out --db and KVS_DB".into(),
            ));
        }
        let mut redis = Redis::open(&address, &flags.redis.access, session.timeout).await?;
        let named = address.database.filter(|_| !flags.redis.all_databases);
        let writes = Writes::begin(&mut redis, named.or(chosen.and(Some(0)))).await?;
        let routes = Routes::of_server(&mut redis, named, chosen, flags).await?;
        let keeps_database = routes.has_all || routes.pairs.iter().any(|&(from, to)| from == u32::from(to));
        if keeps_database && writes.are_of(store).await? {
            return Err(Error::Condition("--from-redis leads to the store itself; check both addresses".into()));
        }
        Self::of(session, store, redis, routes, writes, flags).await
    }

    /// The keys of the program that has loaded an RDB file.
    pub(super) async fn of_file(
        session: &mut Router,
        chosen: Option<u8>,
        mut redis: Redis,
        flags: &ImportFlags,
        store: &mut StoreEndpoint,
    ) -> Result<Self, Error> {
        let writes = Writes::begin(&mut redis, None).await?;
        let routes = Routes::of_file(&mut redis, chosen).await?;
        let expired = redis.info().await?.number("rdb_last_load_keys_expired");
        Ok(Self { expired, ..Self::of(session, store, redis, routes, writes, flags).await? })
    }

    async fn of(
        session: &mut Router,
        store: &mut StoreEndpoint,
        mut redis: Redis,
        routes: Routes,
        writes: Writes,
        flags: &ImportFlags,
    ) -> Result<Self, Error> {
        let own_time = || UNIX_EPOCH.elapsed().map_or(0, |now| now.as_millis().try_into().unwrap_or(0));
        let time_ms = store.time_ms().await?.unwrap_or_else(own_time);
        let store_time = (Instant::now(), time_ms);
        let prefix = flags.redis.prefix.as_encoded_bytes().to_vec();
        let mut total = 0;
        for &(from, to) in &routes.pairs {
            if to != 0 {
                // Fail before the first write if the token does not permit the database.
                databases::count(session, to).await?;
            }
            redis.select(from).await?;
            let Reply::Number(keys) = redis.one(&[b"DBSIZE"]).await? else {
                return Err(redis.connection.unexpected("DBSIZE"));
            };
            total += keys.unsigned_abs();
        }
        let (total, reader) = (prefix.is_empty().then_some(total), Reader::new(ExpiryForm::TimeLeft));
        Ok(Self {
            redis,
            routes,
            writes,
            expired: 0,
            total,
            prefix,
            ledgers: BTreeMap::new(),
            accepted: flags.redis.accept_loss.clone(),
            follows: flags.redis.follow,
            copied: 0,
            reader,
            store_time,
        })
    }

    /// Adds all keys to the queue. `found` has the losses so far.
    pub(super) async fn read(mut self, queue: Queue, mut found: Vec<Finding>) -> Result<Remarks, Error> {
        for route @ (from, _) in self.routes.pairs.clone() {
            if !self.prefix.is_empty() {
                found.extend(held_jobs::find(&mut self.redis, from, &self.prefix, held_jobs::OUTSIDE_PREFIX).await?);
            }
            self.read_scan(route, KeyScan::new(from, &self.prefix), &queue).await?;
        }

        self.check().await?;
        found.extend(self.lost_keys());
        found.extend(self.reader.shifted_lists().map(|text| (Loss::Writes, text)));
        found.extend(self.writes.loss(&mut self.redis).await?);

        let skipped =
            (self.expired > 0).then(|| format!("{} entries were skipped, because they have expired", self.expired));
        Ok(Remarks { notices: Vec::from_iter(skipped), losses: found })
    }

    /// Adds the keys of a scan to the queue. A route is a database of Redis, with the one of the store that it goes to.
    pub(super) async fn read_scan(&mut self, route: (u32, u8), mut scan: KeyScan, queue: &Queue) -> Result<(), Error> {
        while let Some(keys) = scan.next_page(&mut self.redis).await? {
            self.read_keys(route, &keys, queue).await?;
            self.check().await?;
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
        let (strings, others) = Strings::among(&mut self.redis, from, keys, HIGHEST_MAX_VALUE_BYTES).await?;
        self.read_strings((from, to), strings, queue).await?;
        let mut collections = Vec::new();
        for (key, name) in others {
            match Kind::named(name.as_bytes()) {
                Some(kind) => collections.push((key, kind)),
                None => self.leave_out(from, key, name),
            }
        }
        self.reader.begin(from, collections);
        while !self.reader.is_idle() {
            let mut parts = self.reader.next(&mut self.redis).await?;
            for part in &mut parts {
                self.fix(&mut part.expiry);
                change_field_times(part, |expiry| self.fix(expiry));
            }
            for part in parts {
                self.ledgers.entry(from).or_default().record(&part);
                let origin = self.count(part.is_last);
                queue.push_part(to, part, origin).await;
            }
        }
        Ok(())
    }

    async fn read_strings(&mut self, (from, to): (u32, u8), mut strings: Strings, queue: &Queue) -> Result<(), Error> {
        while let Some(texts) = strings.next(&mut self.redis).await? {
            let mut entries = Vec::new();
            for text in texts {
                let mut expiry = text.ttl_ms.map_or(Expiry::Never, Expiry::After);
                self.fix(&mut expiry);
                if !self.follows && text.is_torn(&mut self.redis, from).await? {
                    self.leave_out(from, text.key, "long string that changed while it was read".into());
                } else {
                    entries.push(Entry { database: to, key: text.key, value: text.value, expiry });
                }
            }
            for entry in entries {
                queue.push(entry, self.count(true)).await;
            }
        }
        Ok(())
    }

    /// Whether each database goes into its own.
    pub(super) const fn has_all_databases(&self) -> bool {
        self.routes.has_all
    }

    /// The routes so far. If each database goes into its own, also those of the databases that have keys in Redis now.
    pub(super) async fn known_routes(&mut self) -> Result<Vec<(u32, u8)>, Error> {
        self.routes.update(&mut self.redis).await?;
        Ok(self.routes.pairs.clone())
    }

    /// Like [`known_routes`](Self::known_routes), and also those of the databases that have keys only in the store.
    pub(super) async fn routes_with_keys(&mut self, session: &mut Router) -> Result<Vec<(u32, u8)>, Error> {
        for database in (0..DATABASES).take(if self.routes.has_all { usize::MAX } else { 0 }) {
            if databases::count(session, database).await? > 0 {
                self.routes.add(database);
            }
        }
        self.known_routes().await
    }

    /// Returns the state of Redis. Fails after a restart, a failover, or an eviction that the user has not accepted.
    pub(super) async fn check(&mut self) -> Result<Info, Error> {
        let info = self.redis.info().await?;
        self.writes.observe(&info);
        accept(&self.accepted, evicted(&self.redis)).map(|_| info)
    }

    /// Checks that the server has the newest values of all keys, so that a key that it lacks does not exist.
    pub(super) async fn check_whole(&mut self) -> Result<(), Error> {
        let cause = if self.redis.has_other_primaries().await? {
            "is one node of a cluster; copy each primary without these flags"
        } else if self.redis.info().await?.is_replica() {
            "is a replica, which may lag; use the address of the primary, or of a Sentinel"
        } else {
            return Ok(());
        };
        Err(Error::Usage(format!("--follow and --verify need all keys of Redis, but this server {cause}")))
    }

    /// Whether Redis has any of the chosen keys.
    pub(super) async fn has_keys(&mut self) -> Result<bool, Error> {
        for (from, _) in self.known_routes().await? {
            let mut scan = KeyScan::new(from, &self.prefix);
            while let Some(keys) = scan.next_page(&mut self.redis).await? {
                if !keys.is_empty() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Refuses a prefix or a database that chooses none of the keys of Redis, which is probably mistyped.
    pub(super) async fn check_choice(&mut self) -> Result<(), Error> {
        if self.redis.databases().await?.unwrap_or_default().is_empty() || self.has_keys().await? {
            return Ok(());
        }
        let advice = "check the database in the address, and --prefix, which takes no wildcards";
        Err(Error::Condition(format!("Redis has keys, but none of the chosen ones; {advice}")))
    }

    /// Describes the keys and databases that were left out, and the keys that were evicted.
    pub(super) fn lost_keys(&self) -> Vec<Finding> {
        let left_out = losses::keys(self.ledgers.values().flat_map(|ledger| &ledger.left_out));
        left_out.into_iter().chain(self.routes.losses()).chain(evicted(&self.redis)).collect()
    }

    /// The keys of a database that were left out.
    pub(super) fn left_out(&self, from: u32) -> Vec<Vec<u8>> {
        self.ledgers.get(&from).map(|ledger| ledger.left_out.keys().cloned().collect()).unwrap_or_default()
    }

    /// The streams that have changed in a way that Redis may not have announced.
    pub(super) async fn changed_streams(&mut self) -> Result<Vec<Vec<u8>>, Error> {
        let mut changed = Vec::new();
        for (from, ledger) in &self.ledgers {
            changed.extend(ledger.changed_streams(&mut self.redis, *from).await?);
        }
        Ok(changed)
    }

    /// Drops the records of keys that have changed.
    pub(super) fn forget(&mut self, keys: &[Vec<u8>]) {
        self.ledgers.values_mut().for_each(|ledger| keys.iter().for_each(|key| ledger.forget(key)));
    }

    /// Prepares another copy of all keys.
    pub(super) fn forget_all(&mut self) {
        (self.ledgers, self.copied) = Default::default();
    }

    fn leave_out(&mut self, from: u32, key: Vec<u8>, kind: String) {
        self.ledgers.entry(from).or_default().left_out.insert(key, kind);
        self.copied += 1;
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
        Origin { line: self.copied, end: Position::default(), done: self.copied }
    }
}
