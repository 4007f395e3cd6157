//! `import --follow`: copies all keys of Redis, and then each key that changes, until a signal asks for the last changes.
//!
//! Invariants:
//! * a key is read after Redis has announced its change, so a change during a copy causes another copy;
//! * after a flush, `SWAPDB` or a broken connection, all keys are mirrored again;
//! * the command succeeds only if Redis is the same primary as at the start, has had no write for the quiet time, and
//!   the user has accepted each loss. It fails as early as it can, so that the application is not stopped in vain;
//! * without `--delete-extra`, it begins only on a store without such keys. So a second run can't undo the writes of an
//!   application that has moved. `--delete-extra` covers several databases only with `--all-databases`.

mod changes;
mod lag;
mod mirror;

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::functions::Functions;
use super::redis::RedisSource;
use super::storer::Storer;
use crate::arguments::{ImportFlags, Loss};
use crate::connection::redis::Info;
use crate::connection::retry::Retry;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::{self, Finding};
use crate::transfer::progress::Progress;

use changes::Changes;
use lag::Lag;
use mirror::Mirror;

/// The pause between two passes is as long as the last pass, within these limits. It spares both servers while a large
/// collection keeps changing.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// How often the quiet time may begin. It begins again if a snapshot of Redis has reset the count of writes.
const QUIET_ATTEMPTS: usize = 3;

struct Follower<'a> {
    flags: &'a ImportFlags,
    /// Whether the user has chosen a part of Redis, with a prefix or a database.
    is_partial: bool,
    signals: DeferredSignals,
    mirror: Mirror<'a>,
    functions: Functions,
    /// A loss for each library that was not copied.
    refused_functions: Vec<Finding>,
    /// The state of Redis at the beginning of the last pass.
    info: Info,
    /// Whether a pass has ended since the last broken connection.
    has_followed: bool,
    lag: &'a Lag,
}

/// What a pass has found.
struct Pass {
    /// The number of keys that have changed or expired, in any database.
    announced: u64,
    /// A key that was written or deleted.
    written: Option<Vec<u8>>,
    is_flushed: bool,
}

/// Follows the Redis at `url`. `chosen` is the database of `--db`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let (mut store, lag) = (StoreEndpoint::new(session), Lag::new(flags.redis.quiet_time));
    let mut source = RedisSource::open(session, chosen, url, flags, &mut store).await?;
    source.check_whole().await?;
    check_replaceable(session, &mut source, flags).await?;
    let storer = Storer::new(session, flags, Progress::new("imported", 0, source.total));
    let mut follower = Follower {
        flags,
        is_partial: !source.prefix.is_empty() || !source.has_all_databases(),
        info: source.check().await?,
        signals: DeferredSignals::begin(),
        mirror: Mirror { session, source, storer, store },
        functions: Functions::new(flags),
        refused_functions: Vec::new(),
        has_followed: false,
        lag: &lag,
    };
    follower.check_losses(None).await?;
    follower.mirror.source.check_choice().await?;
    let result = tokio::select! {
        result = follower.follow_with_retries() => result,
        never = lag.show() => match never {},
    };
    let progress = &follower.mirror.storer.progress;
    progress.finish();
    let lost =
        result.inspect_err(|_| print_info("the store is NOT in step with Redis; a new run needs --delete-extra"))?;
    print_info(&match lost.is_empty() {
        true => "the store is in step with Redis; start the application with the store's address".to_owned(),
        false => format!("the store is in step with Redis, except that {}", lost.join("; ")),
    });
    progress.report(output)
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

impl Follower<'_> {
    /// Begins again after a broken connection, for as long as `--timeout` allows. Returns the accepted losses.
    async fn follow_with_retries(&mut self) -> Result<Vec<String>, Error> {
        let (mut retry, mut result) = (Retry::new(self.mirror.session.timeout), self.follow().await);
        loop {
            let error = match result {
                Err(error @ (Error::Connect { .. } | Error::Broken { .. } | Error::Timeout { .. })) => error,
                Err(Error::AfterSending(error)) if matches!(*error, Error::Connect { .. }) => *error,
                Err(error @ Error::Loading(_)) => error,
                result => return result,
            };
            self.lag.hide();
            if std::mem::take(&mut self.has_followed) || self.mirror.storer.progress.keys > 0 {
                print_info(&format!("{error}; all keys will be copied again"));
                retry.restart();
            }
            if self.signals.has_arrived() || !retry.pause().await {
                return Err(error);
            }
            result = self.follow_again().await;
        }
    }

    /// Follows over new connections, because an exchange with either side may have been cut short.
    async fn follow_again(&mut self) -> Result<Vec<String>, Error> {
        let Mirror { session, source, storer, store } = &mut self.mirror;
        **session = session.another();
        *storer = Storer::new(session, self.flags, Progress::new("imported", 0, None));
        *store = StoreEndpoint::new(session);
        source.redis.reconnect().await?;
        self.follow().await
    }

    async fn follow(&mut self) -> Result<Vec<String>, Error> {
        let (source, limit) = (&mut self.mirror.source, self.mirror.session.timeout);
        let mut changes = Changes::subscribe(source.redis.another().await?, &source.prefix, limit).await?;
        self.copy_functions().await?;
        self.signals.interruptible(self.mirror.all()).await?;
        self.mirror.storer.progress.hide();
        self.pass(&mut changes).await?;
        print_info(&self.lag.expected_stop());
        print_info("all keys are copied, and changes follow; stop the application, then press Ctrl-C or send SIGTERM");
        let mut pause = MIN_PAUSE;
        while timeout(pause, self.signals.arrival()).await.is_err() {
            let began = Instant::now();
            self.pass(&mut changes).await?;
            pause = began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE);
        }
        self.finish(&mut changes).await
    }

    async fn copy_functions(&mut self) -> Result<(), Error> {
        self.refused_functions = self.functions.copy(&mut self.mirror.source.redis, &mut self.mirror.store).await?;
        self.check_losses(None).await.map(drop)
    }

    /// Mirrors the changes since the last pass.
    async fn pass(&mut self, changes: &mut Changes) -> Result<Pass, Error> {
        let (began, mut changed) = (Instant::now(), changes.take().await?);
        let earlier = std::mem::replace(&mut self.info, self.mirror.source.check().await?);
        let is_flushed = changed.is_flushed || self.info.field("cmdstat_swapdb") != earlier.field("cmdstat_swapdb");
        if is_flushed {
            print_info("a database of Redis was flushed or swapped; all keys are copied again");
            self.mirror.all().await?;
        }
        if self.info.has_writes_since(&earlier) != Some(false) {
            changed.keys.extend(self.mirror.source.changed_streams().await?);
        }
        let announced = changed.keys.len() as u64;
        let keys: Vec<_> = changed.keys.into_iter().collect();
        // Redis announces the expiry of a field like a write. Only the last passes need to tell them apart.
        let may_be_expiry = self.signals.has_arrived() && self.info.expired_fields() > earlier.expired_fields();
        let is_expiry = may_be_expiry && self.mirror.differ_only_by_expiry(&keys).await?;
        let written = self.mirror.keys(keys).await?.filter(|_| !is_expiry);
        self.check_losses(None).await?;
        self.has_followed = true;
        self.lag.record(began);
        Ok(Pass { announced, written, is_flushed })
    }

    /// Mirrors the last changes, and checks that the application may start. Returns the accepted losses.
    async fn finish(&mut self, changes: &mut Changes) -> Result<Vec<String>, Error> {
        let seconds = self.flags.redis.quiet_time.as_secs_f64();
        print_info(&format!("copying the last changes; Redis must have no write for {seconds} s (--quiet-time)"));
        self.check_quiet(changes).await?;
        self.mirror.remove_left_out().await?;
        if !self.mirror.has_evicted().await? {
            self.mirror.check_store(&self.info).await?;
        }
        let redis = &mut self.mirror.source.redis;
        // A Sentinel, a Service or a DNS name may lead to another primary by now, while the old one still responds.
        redis.another().await?;
        let text = "a replica has left Redis, and may have become the primary";
        let successor = redis.may_have_successor(&self.info).then(|| (Loss::Unchecked, text.to_owned()));
        self.check_losses(successor).await
    }

    /// Mirrors the last changes, and checks that the quiet time passes without another one.
    async fn check_quiet(&mut self, changes: &mut Changes) -> Result<(), Error> {
        let mut example = String::new();
        for _ in 0..QUIET_ATTEMPTS {
            let (before, began) = (self.mirror.source.check().await?, Instant::now());
            self.pass(changes).await?;
            // Redis announces no change of a function.
            self.copy_functions().await?;
            sleep(self.flags.redis.quiet_time.saturating_sub(began.elapsed())).await;
            let pass = self.pass(changes).await?;
            example = pass.written.as_ref().map(|key| format!(", such as to '{}'", excerpt(key))).unwrap_or_default();
            match self.has_writes(&before, &pass).await? {
                Some(false) => return Ok(()),
                Some(true) => break,
                None => {}
            }
        }
        let advice = "stop the application and its workers before you end the command";
        Err(Error::Condition(format!("Redis still receives writes{example}; {advice}")))
    }

    /// Whether the copied keys had a write between `before` and the last pass; `None` if a snapshot may hide it.
    async fn has_writes(&mut self, before: &Info, pass: &Pass) -> Result<Option<bool>, Error> {
        let (has_prefix, counted) = (!self.mirror.source.prefix.is_empty(), self.info.has_writes_since(before));
        let is_seen = pass.written.is_some() || pass.is_flushed;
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
        Ok(Some(is_seen || (has_prefix && is_unexplained)))
    }

    /// A database of Redis that has keys, and is not copied.
    async fn other_database(&mut self) -> Result<Option<u32>, Error> {
        let routes = self.mirror.source.known_routes().await?;
        Ok(self.info.databases().into_iter().find(|database| routes.iter().all(|(from, _)| from != database)))
    }

    /// Fails unless the user has accepted each loss so far, and a `further` one. Returns their descriptions.
    async fn check_losses(&mut self, further: Option<Finding>) -> Result<Vec<String>, Error> {
        let text = "the store has evicted keys of its cache, so its copies can't be checked";
        let mut found = Vec::from_iter(self.mirror.has_evicted().await?.then(|| (Loss::Evicted, text.to_owned())));
        let source = &mut self.mirror.source;
        // This finds a new database that a store can't hold.
        source.known_routes().await?;
        found.extend(source.lost_keys());
        found.extend(self.refused_functions.iter().cloned());
        if !source.redis.has_identity() || self.info.writes().and(self.info.field("evicted_keys")).is_none() {
            let text =
                "failovers, evictions and writes can't be ruled out, because Redis refuses INFO or omits them there";
            found.push((Loss::Unchecked, text.to_owned()));
        }
        losses::accept(&self.flags.redis.accept_loss, found.into_iter().chain(further))
    }
}
