//! `import --follow`: the [`Mirror`] from Redis into a store.
//!
//! Invariants:
//! * the command succeeds only if Redis is the same primary as at the start;
//! * without `--delete-extra`, it begins only on a store without such keys. So a second run can't undo the writes of an
//!   application that has moved. `--delete-extra` covers several databases only with `--all-databases`.

mod copier;

use super::functions::Functions;
use super::redis::RedisSource;
use super::storer::Storer;
use crate::arguments::{ImportFlags, Loss};
use crate::connection::redis::Info;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::output::Output;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::follower::{self, Changed, Changes, Mirror, Pass, Side};
use crate::transfer::losses::{self, Finding};
use crate::transfer::progress::Progress;

use copier::Copier;

struct IntoStore<'a> {
    flags: &'a ImportFlags,
    /// Whether the user has chosen a part of Redis, with a prefix or a database.
    is_partial: bool,
    copier: Copier<'a>,
    functions: Functions,
    /// A loss for each library that was not copied.
    refused_functions: Vec<Finding>,
    /// The state of Redis at the beginning of the last pass, and of the pass before it.
    info: Info,
    earlier: Info,
}

/// Follows the Redis at `url`. `chosen` is the database of `--db`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let limit = session.timeout;
    let mut store = StoreEndpoint::new(session);
    let mut source = RedisSource::open(session, chosen, url, flags, &mut store).await?;
    source.check_whole().await?;
    check_replaceable(session, &mut source, flags).await?;
    let storer = Storer::new(session, flags, Progress::new("imported", 0, source.total));
    let mut mirror = IntoStore {
        flags,
        is_partial: !source.prefix.is_empty() || !source.has_all_databases(),
        info: source.check().await?,
        earlier: Info::default(),
        copier: Copier { session, source, storer, store },
        functions: Functions::new(flags),
        refused_functions: Vec::new(),
    };
    mirror.check_losses().await?;
    mirror.copier.source.check_choice().await?;
    follower::run(&mut mirror, flags.redis.quiet_time, limit, output).await
}

/// Checks that the keys of the store may be replaced with those of Redis.
async fn check_replaceable(session: &mut Router, source: &mut RedisSource, flags: &ImportFlags) -> Result<(), Error> {
    let has_source = flags.redis.delete_extra && source.has_keys().await?;
    for (_, to) in source.routes_with_keys(session).await? {
        let is_named = to == 0 || flags.redis.all_databases || !source.has_all_databases();
        let advice = if !is_named {
            "--follow would replace or delete them; choose one database, as in redis://HOST:PORT/0, or if no \
             application uses them, add --all-databases and --delete-extra"
        } else if !flags.redis.delete_extra {
            "--follow would replace or delete them; if no application uses them, add --delete-extra"
        } else if !has_source {
            "Redis has none, so they may be the only copy; check the address, or delete them yourself"
        } else {
            continue;
        };

        let mut scan = Scan::new(to, source.prefix.clone(), false);
        while let Some(page) = scan.next_page(session, 1).await? {
            let Some(entry) = page.first() else { continue };
            let cause = format!("database {to} of the store has keys, such as '{}'", excerpt(&entry.key));
            return Err(Error::Usage(format!("nothing was copied: {cause}, and {advice}")));
        }
    }
    Ok(())
}

impl Mirror for IntoStore<'_> {
    const SOURCE: Side = Side::Redis;
    const FLAGS_OF_NEW_RUN: &'static str = "--delete-extra";
    type Mark = Info;

    fn progress(&mut self) -> &mut Progress {
        &mut self.copier.storer.progress
    }

    async fn subscribe(&mut self) -> Result<Changes, Error> {
        let Copier { session, source, .. } = &mut self.copier;
        Changes::subscribe(Side::Redis, source.redis.another().await?, &source.prefix, session.timeout).await
    }

    async fn reconnect(&mut self) -> Result<(), Error> {
        let Copier { session, source, storer, store } = &mut self.copier;
        **session = session.another();
        *storer = Storer::new(session, self.flags, Progress::new("imported", 0, None));
        *store = StoreEndpoint::new(session);
        source.redis.reconnect().await
    }

    async fn copy_functions(&mut self) -> Result<(), Error> {
        self.refused_functions = self.functions.copy(&mut self.copier.source.redis, &mut self.copier.store).await?;
        Ok(())
    }

    async fn copy_all(&mut self) -> Result<(), Error> {
        self.copier.all().await
    }

    async fn begin_pass(&mut self) -> Result<Option<Side>, Error> {
        self.earlier = std::mem::replace(&mut self.info, self.copier.source.check().await?);
        Ok((self.info.field("cmdstat_swapdb") != self.earlier.field("cmdstat_swapdb")).then_some(Side::Redis))
    }

    async fn copy_changes(&mut self, mut changed: Changed, ends_quiet_time: bool) -> Result<Pass, Error> {
        if self.info.has_writes_since(&self.earlier) != Some(false) {
            changed.keys.extend(self.copier.source.changed_streams().await?);
        }
        let announced = changed.keys.len() as u64;
        let keys: Vec<_> = changed.keys.into_iter().collect();
        // Redis announces the expiry of a field like a write.
        let may_be_expiry = ends_quiet_time && self.info.expired_fields() > self.earlier.expired_fields();
        let is_expiry = may_be_expiry && self.copier.differ_only_by_expiry(&keys).await?;
        let written = self.copier.keys(keys).await?.filter(|_| !is_expiry);
        Ok(Pass { announced, written, is_flushed: changed.is_flushed })
    }

    async fn check_losses(&mut self) -> Result<Vec<String>, Error> {
        losses::accept(&self.flags.redis.accept_loss, self.losses().await?)
    }

    async fn mark(&mut self) -> Result<Info, Error> {
        self.copier.source.check().await
    }

    /// A snapshot of Redis resets its count of writes, which makes the result uncertain.
    async fn has_writes(&mut self, before: &Info, pass: &Pass) -> Result<Option<bool>, Error> {
        let (has_prefix, counted) = (!self.copier.source.prefix.is_empty(), self.info.has_writes_since(before));
        if counted == Some(false)
            || !(has_prefix || before.writes().is_none() || self.other_database().await?.is_some())
        {
            // A full Redis refuses the writes of an application that still runs.
            let has_refused = !self.is_partial && self.info.field("errorstat_OOM") != before.field("errorstat_OOM");
            return Ok(has_refused.then_some(true).or(counted));
        }
        // The count is missing, or includes the writes of other applications. So the announcements decide. A key that
        // was created and deleted again looks like one that has expired, except that Redis counts those.
        let removed = |info: &Info| info.number("expired_keys") + info.number("evicted_keys") + info.expired_fields();
        let is_unexplained = counted.is_some() && pass.announced + removed(before) > removed(&self.info);
        Ok(Some(pass.has_seen_write() || (has_prefix && is_unexplained)))
    }

    async fn conclude(&mut self) -> Result<Vec<String>, Error> {
        self.copier.remove_left_out().await?;
        if !self.copier.has_evicted().await? {
            self.copier.check_store(&self.info).await?;
        }
        let successor = follower::check_primary(&mut self.copier.source.redis, &self.info).await?;
        losses::accept(&self.flags.redis.accept_loss, self.losses().await?.into_iter().chain(successor))
    }
}

impl IntoStore<'_> {
    /// A database of Redis that has keys, and is not copied.
    async fn other_database(&mut self) -> Result<Option<u32>, Error> {
        let routes = self.copier.source.known_routes().await?;
        Ok(self.info.databases().into_iter().find(|database| routes.iter().all(|(from, _)| from != database)))
    }

    /// The losses so far.
    async fn losses(&mut self) -> Result<Vec<Finding>, Error> {
        let text = "the store has evicted keys of its cache, so its copies can't be checked";
        let mut found = Vec::from_iter(self.copier.has_evicted().await?.then(|| (Loss::Evicted, text.to_owned())));
        let source = &mut self.copier.source;
        // This finds a new database that a store can't hold.
        source.known_routes().await?;
        found.extend(source.lost_keys());
        found.extend(self.refused_functions.iter().cloned());
        if !source.redis.has_identity() || self.info.writes().and(self.info.field("evicted_keys")).is_none() {
            let text =
                "failovers, evictions and writes can't be ruled out, because Redis refuses INFO or omits them there";
            found.push((Loss::Unchecked, text.to_owned()));
        }
        Ok(found)
    }
}
