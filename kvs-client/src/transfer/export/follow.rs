//! `export --to-redis --follow`: the [`Mirror`] from a store into Redis.
//!
//! Invariant: the command succeeds only if the store and Redis are the same as at the start, the store holds no job and
//! has one shard, and Redis has as many keys as were copied.

mod copier;
mod ledger;

use kvs_protocol::limits::DATABASES;
use kvs_protocol::queues::HOLD_INDEX;

use super::functions::Libraries;
use super::pages::Pages;
use super::redis::{Target, all_routes, single_route};
use crate::arguments::{ExportFlags, Loss};
use crate::connection::databases;
use crate::connection::idempotency::Idempotency;
use crate::connection::redis::{Info, RedisAddress, RedisConnection};
use crate::connection::retry::Retry;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::output::{Output, print_info};
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::follower::{self, Changed, Changes, Mirror, Pass, Side};
use crate::transfer::held_jobs;
use crate::transfer::losses::{self, Finding};
use crate::transfer::progress::Progress;
use crate::transfer::write_mark::WriteMark;

use copier::Copier;

/// The fields of `INFO` that change when Redis replaces a whole database.
const FLUSH_COUNTS: [&str; 3] = ["cmdstat_flushall", "cmdstat_flushdb", "cmdstat_swapdb"];

struct IntoRedis<'a> {
    flags: &'a ExportFlags,
    /// The database of `--db`, and the one in the address of Redis.
    chosen: Option<u8>,
    named: Option<u32>,
    copier: Copier<'a>,
    /// The libraries that were copied last, and a loss for each one that Redis has refused.
    libraries: Option<Libraries>,
    refused_functions: Vec<Finding>,
    /// The state of Redis at the beginning of the last pass.
    info: Info,
}

/// Mirrors the database `chosen`, or else all databases, into the Redis server at `url`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ExportFlags,
    output: Output,
) -> Result<(), Error> {
    let address = RedisAddress::parse(url)?;
    let limit = session.timeout;
    refuse_shards(session).await?;
    let pages = Pages::open(session, chosen, flags.prefix.as_encoded_bytes().to_vec(), None).await?;
    let mut target = Target::open(session, chosen, &address, pages.databases(), flags).await?;
    let info = target.redis.info().await?;
    let mut mirror = IntoRedis {
        flags,
        chosen,
        named: address.database,
        copier: Copier::new(target, flags, pages.total).await?,
        libraries: None,
        refused_functions: Vec::new(),
        info,
    };
    mirror.check_losses().await?;

    let result = follower::run(&mut mirror, flags.quiet_time, limit, output).await;
    let target = &mut mirror.copier.target;
    // A signal may have cut an exchange short.
    if result.is_err() && target.has_staged() && target.redis.reconnect().await.is_ok() {
        target.discard_staged().await;
    }
    result
}

/// A connection receives the changes of only one shard.
async fn refuse_shards(session: &mut Router) -> Result<(), Error> {
    let layout = session.layout().await?;
    if layout.owners == [session.own()] && !layout.has_copies {
        return Ok(());
    }
    let advice = "reduce it to one shard, or stop the application and export without --follow";
    Err(Error::Usage(format!("--follow can't follow a store with several shards; {advice}")))
}

impl Mirror for IntoRedis<'_> {
    const SOURCE: Side = Side::Store;
    const FLAGS_OF_NEW_RUN: &'static str = "--delete-extra and --delete-extra-collections";
    type Mark = Option<WriteMark>;

    fn progress(&mut self) -> &mut Progress {
        &mut self.copier.progress
    }

    async fn subscribe(&mut self) -> Result<Changes, Error> {
        let target = &mut self.copier.target;
        let limit = target.session.timeout;
        let mut connection: RedisConnection = target.session.connect(Idempotency::ReadOnly, limit).await?;
        connection.set_limit(limit);
        if let Some(database) = self.chosen {
            // The token may permit no other database.
            connection.one(&[b"SELECT", database.to_string().as_bytes()]).await?;
        }
        Changes::subscribe(Side::Store, connection, target.prefix, limit).await
    }

    async fn reconnect(&mut self) -> Result<(), Error> {
        self.copier.progress = Progress::new("exported", 0, None);
        let target = &mut self.copier.target;
        *target.session = target.session.another();
        target.store = StoreEndpoint::new(target.session);
        target.redis.reconnect().await?;
        self.info = target.redis.info().await?;
        self.copier.check_store().await
    }

    async fn copy_functions(&mut self) -> Result<(), Error> {
        let target = &mut self.copier.target;
        let libraries = Libraries::read(&mut target.store, self.chosen.unwrap_or(0), target.prefix).await?;
        self.copier.check_store().await?;

        let redis = &mut self.copier.target.redis;
        let mut found = Vec::new();
        if let Some(earlier) = &self.libraries {
            found = libraries.delete_removed(earlier, redis).await?;
        }
        found.extend(libraries.copy(redis).await?);
        self.libraries = Some(libraries);
        self.refused_functions = found;
        Ok(())
    }

    async fn copy_all(&mut self) -> Result<(), Error> {
        refuse_shards(self.copier.target.session).await?;
        self.update_routes().await?;
        self.copier.all().await
    }

    async fn begin_pass(&mut self) -> Result<Option<Side>, Error> {
        self.copier.check_store().await?;
        if self.update_info().await? {
            return Ok(Some(Side::Redis));
        }
        self.check_permanent_keys().map(|()| None)
    }

    async fn copy_changes(&mut self, changed: Changed, ends_quiet_time: bool) -> Result<Pass, Error> {
        let keys = Vec::from_iter(changed.keys.into_iter().filter(|key| key != HOLD_INDEX));
        if !keys.is_empty() {
            self.update_routes().await?;
        }
        let written = if ends_quiet_time { self.copier.find_written(&keys).await? } else { None };
        self.copier.keys(&keys).await?;
        Ok(Pass { announced: keys.len() as u64, written, is_flushed: changed.is_flushed })
    }

    async fn check_losses(&mut self) -> Result<Vec<String>, Error> {
        losses::accept(&self.flags.accept_loss, self.losses())
    }

    /// Waits for the held jobs, because Redis would never return them.
    async fn settle(&mut self) -> Result<(), Error> {
        let mut held = self.held_jobs().await?;
        if held.is_empty() || self.flags.accept_loss.contains(&Loss::HeldJobs) {
            return Ok(());
        }

        let limit = self.copier.target.session.timeout;
        print_info(&format!("waiting up to {} s (--timeout) for held jobs to return", limit.as_secs()));
        let mut retry = Retry::new(limit);
        while !held.is_empty() && retry.pause().await {
            held = self.held_jobs().await?;
        }
        losses::accept(&self.flags.accept_loss, held).map(drop)
    }

    async fn mark(&mut self) -> Result<Option<WriteMark>, Error> {
        WriteMark::read(&mut self.copier.target.store, self.chosen.map(u32::from)).await
    }

    async fn has_writes(&mut self, before: &Option<WriteMark>, pass: &Pass) -> Result<Option<bool>, Error> {
        if before.is_some() && *before == self.mark().await? {
            return Ok(Some(false));
        }
        if pass.has_seen_write() {
            return Ok(Some(true));
        }

        // A key that was created and deleted again looks like one that has expired. The count can't decide: it also has
        // the writes outside the prefix and those of the index of held jobs, and begins anew with each leader.
        let may_decide_later = before.is_some() && self.flags.prefix.is_empty();
        Ok(if may_decide_later && pass.announced > 0 { None } else { Some(false) })
    }

    async fn conclude(&mut self) -> Result<Vec<String>, Error> {
        refuse_shards(self.copier.target.session).await?;
        // The count of writes does not include the changes of functions.
        self.copy_functions().await?;
        self.update_routes().await?;
        self.check_copies().await?;

        let mut found = self.losses();
        found.extend(self.held_jobs().await?);
        found.extend(follower::check_primary(&mut self.copier.target.redis, &self.info).await?);
        losses::accept(&self.flags.accept_loss, found)
    }
}

impl IntoRedis<'_> {
    /// Adds the databases that have got their first keys. Fails if the address of Redis leaves one of them no place.
    async fn update_routes(&mut self) -> Result<(), Error> {
        if self.chosen.is_some() {
            return Ok(());
        }
        let target = &mut self.copier.target;
        let mut used = Vec::from_iter(target.routes.iter().map(|route| route.from));
        let others = Vec::from_iter((0..DATABASES).filter(|database| !used.contains(database)));
        if others.is_empty() {
            return Ok(());
        }

        let (counts, _) = databases::counts(target.session, &others).await?;
        used.extend(others.into_iter().zip(counts).filter(|(_, keys)| *keys > 0).map(|(database, _)| database));
        if single_route(None, self.named, &used)?.is_none() {
            target.routes = all_routes(&mut target.redis, &used).await?;
        }
        Ok(())
    }

    /// Reads the state of Redis. Returns whether Redis has flushed or swapped a database since the last call.
    async fn update_info(&mut self) -> Result<bool, Error> {
        let now = self.copier.target.check_evictions(&self.flags.accept_loss).await?;
        let earlier = std::mem::replace(&mut self.info, now);
        Ok(FLUSH_COUNTS.iter().any(|name| self.info.field(name) != earlier.field(name)))
    }

    /// Whether the numbers of keys in Redis can be compared with those of the copies.
    fn has_exact_counts(&self) -> bool {
        let redis = &self.copier.target.redis;
        redis.has_identity() && redis.evicted() == 0
    }

    /// Fails if Redis has fewer keys without an expiry than were copied.
    fn check_permanent_keys(&self) -> Result<(), Error> {
        for route in self.copier.target.routes.iter().filter(|_| self.has_exact_counts()) {
            let needed = self.copier.ledger.count_permanent(route.to) + self.info.of_database(route.to, "expires");
            if self.info.of_database(route.to, "keys") < needed {
                return Err(lost_keys(&format!("in database {}", route.to)));
            }
        }
        Ok(())
    }

    /// Checks that Redis has the copies and no further keys: by their numbers, and by a page of each database.
    async fn check_copies(&mut self) -> Result<(), Error> {
        if self.update_info().await? {
            return Err(lost_keys("by a flush"));
        }
        self.check_permanent_keys()?;

        let mut has_further_keys = false;
        for route in self.copier.target.routes.clone() {
            if self.copier.target.redis.evicted() == 0
                && let Some(key) = self.copier.find_lost_key(route).await?
            {
                return Err(lost_keys(&format!("such as '{}'", excerpt(&key))));
            }
            has_further_keys |= self.info.of_database(route.to, "keys") > self.copier.ledger.count(route.to);
        }

        let is_shared = !self.flags.prefix.is_empty() || self.flags.keep_extra || !self.copier.extra.is_empty();
        if has_further_keys && !is_shared { self.copier.remove_extra().await } else { Ok(()) }
    }

    /// The loss of each database that has held jobs.
    async fn held_jobs(&mut self) -> Result<Vec<Finding>, Error> {
        let Target { store, routes, prefix, .. } = &mut self.copier.target;
        let mut found = Vec::new();
        for route in routes {
            found.extend(held_jobs::find(store, route.from.into(), prefix, held_jobs::IN_REDIS).await?);
        }
        Ok(found)
    }

    /// The losses so far.
    fn losses(&self) -> Vec<Finding> {
        let target = &self.copier.target;
        let mut found = [&self.copier.extra[..], &self.refused_functions].concat();
        found.extend(target.lost_field_times());
        found.extend(losses::evicted(&target.redis));
        if !target.redis.has_identity() {
            let text = "restarts and evictions of Redis can't be ruled out, because Redis refuses INFO";
            found.push((Loss::Unchecked, text.to_owned()));
        }
        found
    }
}

fn lost_keys(which: &str) -> Error {
    let advice = "check that no application and no worker uses these keys in Redis";
    Error::Condition(format!("Redis has lost keys that were copied, {which}; {advice}"))
}
