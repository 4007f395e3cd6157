//! `export --to-redis`: copies the keys of a store into a running Redis or Valkey server.
//!
//! Usually Redis still has the data from before the move. A key there that the store lacks was probably deleted in
//! the store, and would come back. So the export refuses such *extra* keys, unless the user decides about them.
//!
//! Invariants: a key and its expiry are written in one step. Only `--delete-extra` deletes a string or replaces a key of
//! another type, and only `--delete-extra-collections` deletes a collection. A refusal comes before the first write. Two
//! databases are never merged.

use std::time::UNIX_EPOCH;

use kvs_protocol::limits::DATABASES;
use kvs_protocol::{Entry, Expiry};

use super::pages::{Page, Pages};
use super::source::Source;
use crate::arguments::{ExportFlags, Loss};
use crate::connection::databases;
use crate::connection::redis::{Info, KeyScan, Redis, RedisAddress, Reply};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::output::{Output, print_info};
use crate::transfer::collection::{
    Endpoint as _, ExpiryForm, Kind, Part, StoreEndpoint, Writer, change_field_times, for_each_key,
};
use crate::transfer::losses::{self, ExtraKeys, Finding};
use crate::transfer::progress::Progress;
use crate::transfer::write_mark::WriteMark;

/// The latest expiry that is written, in milliseconds since 1970. Redis refuses a time beyond 63 bits; the margin of a
/// day is for a server whose clock is ahead.
const LATEST_EXPIRY_MS: u64 = i64::MAX.unsigned_abs() - 86_400_000;

/// Redis holds a part in its input buffer, in its transaction and in its key.
const COPIES_OF_A_PART: usize = 3;
/// The end of the refusal of an older Redis.
const NEEDS_FIELD_TIMES: &str =
    "has fields that expire, which need Redis 7.4 or Valkey 9; upgrade Redis, or add --accept-loss field-expiry";

/// A database of the store, and the database of Redis that receives its keys.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) from: u8,
    pub(super) to: u32,
}

/// Copies the database `chosen`, or else all databases, into the Redis server at `url`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ExportFlags,
    output: Output,
) -> Result<(), Error> {
    let address = RedisAddress::parse(url)?;
    let mut source = Source::open(session, chosen, flags, Some(ExpiryForm::TimeLeft)).await?;
    let pages = &mut source.pages;
    let mut target = Target::open(session, chosen, &address, pages.databases(), flags).await?;
    let mut found = target.check(flags, |_, _| {}).await?;
    let mut progress = Progress::new("exported", 0, pages.total);
    let result = target.copy(pages, &mut progress, &flags.accept_loss).await;
    progress.finish();
    if result.is_err() {
        target.discard_staged().await;
    }
    result?;

    found.extend(source.libraries.copy(&mut target.redis).await?);
    found.extend(target.lost_field_times());
    if flags.delete_extra {
        let deleted = target.delete(|found| found.strings).await?;
        print_info(&format!("{deleted} strings were deleted in Redis, because the store does not have them"));
    }
    if flags.delete_extra_collections {
        let deleted = target.delete(|found| found.collections).await?;
        print_info(&format!("{deleted} collections were deleted in Redis, because the store does not have them"));
    }

    found.extend(source.losses(session).await);
    losses::conclude("the keys are in Redis, but are not a whole copy", &flags.accept_loss, found)?;
    progress.report(output)
}

/// The route if `--db` or the address names a database; `None` if each database goes into its own.
pub(super) fn single_route(chosen: Option<u8>, named: Option<u32>, with_keys: &[u8]) -> Result<Option<Route>, Error> {
    match (chosen, named, with_keys) {
        (None, None, _) => Ok(None),
        (Some(from @ 1..), None, _) => Err(Error::Usage(format!(
            "name the database of Redis that receives database {from}, as in redis://HOST:PORT/{from}"
        ))),
        (None, Some(_), [_, others @ ..]) if !others.is_empty() => Err(Error::Usage(format!(
            "the address names only the database of Redis, and the store has keys outside database 0 (in {}); choose the \
             store's database with --db, or leave the database out of the address to copy each into its own",
            Vec::from_iter(others.iter().map(u8::to_string)).join(", ")
        ))),
        (from, to, _) => Ok(Some(Route { from: from.unwrap_or(0), to: to.unwrap_or(0) })),
    }
}

/// Routes each database into its own. A database that has keys only in Redis is included, because the application may
/// have emptied it in the store.
pub(super) async fn all_routes(redis: &mut Redis, in_store: &[u8]) -> Result<Vec<Route>, Error> {
    let in_redis = redis.all_databases().await?;
    let routes = (0..DATABASES).map(|from| Route { from, to: from.into() });
    Ok(routes.filter(|route| in_store.contains(&route.from) || in_redis.contains(&route.to)).collect())
}

/// The Redis server of an export, and the store that it is compared with.
pub(super) struct Target<'a> {
    pub(super) redis: Redis,
    pub(super) session: &'a mut Router,
    pub(super) store: StoreEndpoint,
    pub(super) prefix: &'a [u8],
    pub(super) routes: Vec<Route>,
    /// The database and the staging key of the last large collection.
    staged: Option<(u32, Vec<u8>)>,
    /// The number of fields that were copied without their expiry.
    lost_times: u64,
}

/// Some keys of Redis, compared with the store.
#[derive(Default)]
pub(super) struct Differences {
    /// Strings that the store lacks.
    pub(super) strings: Vec<Vec<u8>>,
    /// Collections that the store lacks.
    pub(super) collections: Vec<Vec<u8>>,
    /// Keys that the store has too.
    shared: Vec<Vec<u8>>,
    /// Keys that have another type in the store, with the name of that type.
    retyped: Vec<(Vec<u8>, &'static str)>,
}

/// The extra keys for which the flags have no decision. Each list has a description for each database.
pub(super) fn undecided(flags: &ExportFlags, strings: &[String], collections: &[String]) -> Vec<Finding> {
    let kinds = [
        ("strings", strings, "--delete-extra", flags.delete_extra),
        ("collections", collections, "--delete-extra-collections", flags.delete_extra_collections),
    ];
    let mut found = Vec::new();
    for (kind, keys, flag, deletes) in kinds {
        if !keys.is_empty() && !deletes && !flags.keep_extra {
            let cause = format!("Redis has {kind} that the store does not have ({})", keys.join("; "));
            let advice = "if they belong to another application, add --keep-extra, or leave them out with --prefix or \
                          a database in the address";
            found.push((Loss::ExtraKeys, format!("{cause}; if the application deleted them, add {flag}; {advice}")));
        }
    }
    found
}

/// The time of this machine, in milliseconds since 1970.
pub(super) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
}

impl<'a> Target<'a> {
    /// Connects to Redis, and chooses the routes. `in_store` has the databases that the export reads.
    pub(super) async fn open(
        session: &'a mut Router,
        chosen: Option<u8>,
        address: &RedisAddress,
        in_store: &[u8],
        flags: &'a ExportFlags,
    ) -> Result<Self, Error> {
        let route = single_route(chosen, address.database, in_store)?;
        let mut redis = Redis::open(address, &flags.redis, session.timeout).await?;
        let routes = match route {
            Some(route) => vec![route],
            None => all_routes(&mut redis, in_store).await?,
        };

        // A copy of a key onto itself would undo the writes since its read.
        let mut store = StoreEndpoint::new(session);
        let keeps_database = route.is_none_or(|route| u32::from(route.from) == route.to);
        if keeps_database
            && redis.info().await?.field("store_id").is_some()
            && let Some(mark) = WriteMark::read_through(&mut redis, None).await?
            && mark.is_of(&mut store).await?
        {
            return Err(Error::Condition("--to-redis leads to the store itself; check both addresses".into()));
        }

        let prefix = flags.prefix.as_encoded_bytes();
        Ok(Self { redis, store, session, prefix, routes, staged: None, lost_times: 0 })
    }

    /// Checks that Redis and the store have all databases, and that the flags decide about each difference. Returns the
    /// accepted losses. `on_shared` gets each key that both sides have, with its database in Redis.
    pub(super) async fn check(
        &mut self,
        flags: &ExportFlags,
        mut on_shared: impl FnMut(u32, &[u8]),
    ) -> Result<Vec<Finding>, Error> {
        let (mut found, mut found_collections, mut stored_keys) = (Vec::new(), Vec::new(), 0);
        for route in self.routes.clone() {
            self.redis.select(route.to).await?;
            stored_keys += databases::count(self.session, route.from).await?;
            let (mut scan, mut strings, mut collections) =
                (KeyScan::new(route.to, self.prefix), ExtraKeys::default(), ExtraKeys::default());
            while let Some(differences) = self.compare_page(&mut scan, route).await? {
                if let Some((key, kind)) = differences.retyped.first().filter(|_| !flags.delete_extra) {
                    return Err(Error::Data(format!(
                        "nothing was copied: '{}' is a {kind} in the store, but not in database {} of Redis; remove \
                         one of them, or let --delete-extra replace it",
                        excerpt(key),
                        route.to
                    )));
                }
                differences.shared.iter().for_each(|key| on_shared(route.to, key));
                strings.add(&differences.strings);
                collections.add(&differences.collections);
            }
            found.extend(strings.describe(route.to));
            found_collections.extend(collections.describe(route.to));
        }

        let kept = undecided(flags, &found, &found_collections);
        let accepted = losses::accept(&flags.accept_loss, kept.clone());
        let deletes_strings = flags.delete_extra && !found.is_empty();
        let deletes_collections = flags.delete_extra_collections && !found_collections.is_empty();
        if stored_keys == 0 && (deletes_strings || deletes_collections || accepted.is_err()) {
            let cause = "nothing was changed: the store has no keys, so those of Redis may be the only copy";
            return Err(Error::Data(format!("{cause}; check the store's address and --db, or delete them yourself")));
        }
        accepted.map_err(|error| Error::Condition(format!("nothing was copied: {error}")))?;
        self.check_field_times(&flags.accept_loss).await.map(|()| kept)
    }

    /// Refuses an older Redis before the first write, if the store's sample of its keys has a field that expires.
    async fn check_field_times(&mut self, accepted: &[Loss]) -> Result<(), Error> {
        if !self.prefix.is_empty() || accepted.contains(&Loss::FieldExpiry) {
            return Ok(());
        }
        let shards = self.store.send_to_all(vec![b"INFO".to_vec(), b"keyspace".to_vec()]).await?;
        let has_times = |info: Info| self.routes.iter().any(|route| info.hashes_with_times(route.from.into()) > 0);
        if shards.chunks(1).map(Info::of).any(has_times) && !self.redis.has_field_times().await? {
            return Err(Error::Condition(format!("nothing was copied: the store {NEEDS_FIELD_TIMES}")));
        }
        Ok(())
    }

    /// Removes the times of fields for an older Redis, if the user has accepted that.
    async fn fit_field_times(&mut self, parts: &mut [Part], accepted: &[Loss]) -> Result<(), Error> {
        if self.redis.has_field_times().await? {
            return Ok(());
        }
        for part in parts {
            self.lost_times += change_field_times(part, |expiry| *expiry = Expiry::Never);
            if self.lost_times > 0 && !accepted.contains(&Loss::FieldExpiry) {
                let key = excerpt(&part.key);
                return Err(Error::Condition(format!("the copy is incomplete: '{key}' {NEEDS_FIELD_TIMES}")));
            }
        }
        Ok(())
    }

    /// The loss, if fields were copied without their expiry.
    pub(super) fn lost_field_times(&self) -> Option<Finding> {
        let text = format!("{} fields of hashes have lost their expiry, and stay in Redis", self.lost_times);
        (self.lost_times > 0).then_some((Loss::FieldExpiry, text))
    }

    pub(super) const fn has_staged(&self) -> bool {
        self.staged.is_some()
    }

    /// Tries to delete an incomplete collection, which would take the memory of Redis until it expires.
    pub(super) async fn discard_staged(&mut self) {
        if let Some((database, key)) = self.staged.take() {
            let _ = for_each_key(&mut self.redis, database, b"UNLINK", &[key]).await;
        }
    }

    /// Writes all pages into Redis.
    async fn copy(&mut self, pages: &mut Pages, progress: &mut Progress, accepted: &[Loss]) -> Result<(), Error> {
        loop {
            let (database, mut page) = match pages.next(self.session).await {
                Ok(Some(page)) => page,
                Ok(None) => return Ok(()),
                Err(error) => {
                    let cause = pages.interruption(&error).ok_or(error)?;
                    return Err(Error::Data(format!("{cause} during the export; export again")));
                }
            };
            let route = *self.routes.iter().find(|route| route.from == database).expect("each database has a route");
            self.write_page(route.to, &mut page, accepted).await?;
            progress.count(page.keys(), progress.done + page.keys());
        }
    }

    /// Writes a page into a database of Redis.
    pub(super) async fn write_page(&mut self, database: u32, page: &mut Page, accepted: &[Loss]) -> Result<(), Error> {
        match page {
            Page::Strings(entries) => {
                self.redis.select(database).await?;
                self.write(entries).await?;
            }
            Page::Collections(parts) => {
                self.fit_field_times(parts, accepted).await?;
                self.write_collections(database, parts, accepted.contains(&Loss::Evicted)).await?;
            }
            Page::LeftOut(_) => unreachable!("these pages read the elements of collections"),
        }
        self.check_evictions(accepted).await.map(drop)
    }

    /// Returns the state of Redis. Fails after a restart, a failover, or an eviction that the user has not accepted.
    pub(super) async fn check_evictions(&mut self, accepted: &[Loss]) -> Result<Info, Error> {
        let info = self.redis.info().await?;
        if self.redis.evicted() > 0 && !accepted.contains(&Loss::Evicted) {
            let cause = format!("Redis has evicted {} keys during the export", self.redis.evicted());
            return Err(Error::Condition(format!("{cause}; raise its maxmemory, or add --accept-loss evicted")));
        }
        Ok(info)
    }

    async fn write_collections(&mut self, database: u32, parts: &[Part], may_evict: bool) -> Result<(), Error> {
        if let Some(part) = parts.iter().find(|part| !part.is_last || part.before > 0) {
            self.staged = Some((database, Writer::for_redis().staging_key(part)));
            if !may_evict && self.redis.room.is_some_and(|room| room < COPIES_OF_A_PART * part.bytes()) {
                return Err(Error::Data(format!(
                    "Redis has no room for a copy of '{}' beside its present keys; raise its maxmemory, or delete that \
                     key in Redis first",
                    excerpt(&part.key)
                )));
            }
        }
        let (routed, mut written): (Vec<_>, _) = (parts.iter().map(|part| (database, part)).collect(), 0);
        Writer::for_redis().write(&mut self.redis, &routed, &mut written).await.map_err(|error| match error {
            Error::Data(cause) => Error::Data(format!("key '{}': {cause}", excerpt(&parts[written].key))),
            error => error,
        })
    }

    /// Sets keys in the current database. The expiry is sent as a duration, because `PXAT` needs Redis 6.2.
    async fn write(&mut self, entries: &[Entry]) -> Result<(), Error> {
        let now = now_ms();
        // A key that has just expired is written with 1 ms, so that its older value in Redis disappears.
        let left = |at: u64| at.min(LATEST_EXPIRY_MS).saturating_sub(now).max(1).to_string();
        let times: Vec<Option<String>> = entries.iter().map(|entry| entry.expires_at_ms.map(left)).collect();
        let commands = entries.iter().zip(&times).map(|(Entry { key, value, .. }, time)| {
            let expiry = time.iter().flat_map(|time| [&b"PX"[..], time.as_bytes()]);
            [&b"SET"[..], key, value.as_deref().unwrap_or_default()].into_iter().chain(expiry).collect()
        });
        let replies = self.redis.all(&commands.collect::<Vec<_>>()).await?;
        for (entry, reply) in entries.iter().zip(replies) {
            if let Reply::Error(text) = reply {
                return Err(self.redis.connection.refused(&format!("{text} (key '{}')", excerpt(&entry.key))));
            }
        }
        Ok(())
    }

    /// Deletes the keys that `choose` selects from the differences, and returns their number.
    async fn delete(&mut self, choose: fn(Differences) -> Vec<Vec<u8>>) -> Result<usize, Error> {
        let mut deleted = 0;
        for route in self.routes.clone() {
            let mut scan = KeyScan::new(route.to, self.prefix);
            while let Some(differences) = self.compare_page(&mut scan, route).await? {
                let replies = for_each_key(&mut self.redis, route.to, b"DEL", &choose(differences)).await?;
                deleted += replies.iter().filter(|reply| **reply == Reply::Number(1)).count();
            }
        }
        Ok(deleted)
    }

    /// Compares the next page of Redis' keys with the store; `None` after the last page.
    pub(super) async fn compare_page(
        &mut self,
        scan: &mut KeyScan,
        route: Route,
    ) -> Result<Option<Differences>, Error> {
        let Some(keys) = scan.next_page(&mut self.redis).await? else { return Ok(None) };
        let is_stored = databases::has_keys(self.session, route.from, &keys).await?;
        let stored_kinds = self.store.kinds(self.session, route.from, &keys).await?;
        let types = for_each_key(&mut self.redis, route.to, b"TYPE", &keys).await?;
        let mut differences = Differences::default();
        for (((key, is_stored), stored_kind), kind) in keys.into_iter().zip(is_stored).zip(stored_kinds).zip(types) {
            let stored_kind = stored_kind.map_or("string", Kind::name);
            differences.shared.extend(is_stored.then(|| key.clone()));
            // A key that was deleted after the scan has the type `none`.
            match (&kind.into_bytes().unwrap_or_default()[..], is_stored) {
                (b"string", false) => differences.strings.push(key),
                (kind, false) if Kind::named(kind).is_some() => differences.collections.push(key),
                (b"none", true) | (_, false) => {}
                (kind, true) if kind == stored_kind.as_bytes() => {}
                (_, true) => differences.retyped.push((key, stored_kind)),
            }
        }
        Ok(Some(differences))
    }
}
