//! `import --follow`: copies all keys of Redis, and then each key that changes, until a signal asks for the last changes.
//!
//! Invariants:
//! * a key is read after Redis has announced its change, so a change during a copy causes another copy;
//! * after a flush or a broken connection, all keys are mirrored again;
//! * the command succeeds only if the store has every change, and Redis has had no write for [`QUIET`];
//! * without `--delete-extra`, it begins only on a store without such keys. So a second run can't undo the writes of an
//!   application that has moved. Nor does it follow a Redis that has restarted, and may have lost what the store has.

mod changes;
mod mirror;

use std::cell::Cell;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::redis::RedisSource;
use super::storer::Storer;
use crate::arguments::ImportFlags;
use crate::connection::redis::{Redis, RedisAddress};
use crate::connection::retry::Retry;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape::excerpt;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::progress::Progress;

use changes::Changes;
use mirror::Mirror;

/// The pause between two passes is as long as the last pass, within these limits. It spares both servers while a large
/// collection keeps changing.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The time without a write after which the application counts as stopped.
const QUIET: Duration = Duration::from_millis(500);
/// The passes after the signal in which Redis may still have had writes.
const LAST_PASSES: usize = 3;

struct Follower<'a> {
    chosen: Option<u8>,
    url: &'a str,
    flags: &'a ImportFlags,
    signals: DeferredSignals,
    /// The id that Redis had at the beginning.
    run_id: Option<String>,
    /// The store has all changes of Redis before this time; `None` while all keys are mirrored.
    in_step_at: Cell<Option<Instant>>,
}

/// Follows the Redis at `url`. `chosen` is the database of `--db`.
pub(super) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    url: &str,
    flags: &ImportFlags,
    output: Output,
) -> Result<(), Error> {
    let mut source = RedisSource::open(session, chosen, url, flags, &mut StoreEndpoint::new(session)).await?;
    source.check_whole().await?;
    if !flags.redis.delete_extra {
        check_empty(session, &mut source).await?;
    }
    let mut storer = Storer::new(session, flags, Progress::new("imported", 0, source.total));
    let (run_id, signals) = (run_id(&mut source.redis).await?, DeferredSignals::begin());
    drop(source);
    let follower = Follower { chosen, url, flags, signals, run_id, in_step_at: Cell::new(None) };
    let result = tokio::select! {
        result = follower.follow_with_retries(session, &mut storer) => result,
        never = follower.show_lag() => never,
    };
    storer.progress.finish();
    let skipped =
        result.inspect_err(|_| print_info("the store is NOT in step with Redis; a new run needs --delete-extra"))?;
    print_info(&match skipped.is_empty() {
        true => "the store is in step with Redis; start the application with the store's address".to_owned(),
        false => format!("the store is in step with Redis, except that {}", skipped.join("; ")),
    });
    storer.progress.report(output)
}

/// The id that Redis chooses at each start.
async fn run_id(redis: &mut Redis) -> Result<Option<String>, Error> {
    Ok(redis.info().await?.lines().find_map(|line| Some(line.strip_prefix("run_id:")?.to_owned())))
}

async fn check_empty(session: &mut Router, source: &mut RedisSource) -> Result<(), Error> {
    for (_, to) in source.routes_with_keys(session).await? {
        let mut scan = Scan::new(to, source.prefix.clone(), false);
        while let Some(page) = scan.next_page(session, 1).await? {
            let Some(entry) = page.first() else { continue };
            return Err(Error::Usage(format!(
                "nothing was copied: database {to} of the store has keys, such as '{}', and --follow would replace or \
                 delete them; if no application uses them, add --delete-extra",
                excerpt(&entry.key)
            )));
        }
    }
    Ok(())
}

impl Follower<'_> {
    /// Begins again after a broken connection, for as long as `--timeout` allows. Returns what was not copied.
    async fn follow_with_retries(&self, session: &mut Router, storer: &mut Storer) -> Result<Vec<String>, Error> {
        let mut retry = Retry::new(session.timeout);
        loop {
            let error = match self.follow(session, storer).await {
                Err(error @ (Error::Connect { .. } | Error::Broken { .. } | Error::Timeout { .. })) => error,
                Err(Error::AfterSending(error)) if matches!(*error, Error::Connect { .. }) => *error,
                Err(error @ Error::Loading(_)) => error,
                result => return result,
            };
            if self.in_step_at.take().is_some() || storer.progress.keys > 0 {
                print_info(&format!("{error}; all keys will be copied again"));
                retry.restart();
            }
            if self.signals.has_arrived() || !retry.pause().await {
                return Err(error);
            }
            // An exchange with the store may have been cut short.
            *session = session.another();
            *storer = Storer::new(session, self.flags, Progress::new("imported", 0, None));
        }
    }

    async fn follow(&self, session: &mut Router, storer: &mut Storer) -> Result<Vec<String>, Error> {
        let (limit, mut store) = (session.timeout, StoreEndpoint::new(session));
        let redis = Redis::open(&RedisAddress::parse(self.url)?, &self.flags.redis.access, limit).await?;
        let mut changes = Changes::subscribe(redis, self.flags.redis.prefix.as_encoded_bytes(), limit).await?;
        let mut source = RedisSource::open(session, self.chosen, self.url, self.flags, &mut store).await?;
        source.check_whole().await?;
        if !self.flags.redis.delete_extra && run_id(&mut source.redis).await? != self.run_id {
            let cause = "Redis was restarted or replaced, and may have lost keys, so the store keeps what it has";
            return Err(Error::Condition(format!("{cause}; check the data of Redis before you follow it again")));
        }
        let refused = source.copy_functions(&mut store, true).await?;
        source.take_notices().iter().chain(&refused).for_each(|notice| print_info(notice));
        let mut mirror = Mirror { session, source, storer, store };
        self.signals.interruptible(mirror.all()).await?;
        mirror.storer.progress.hide();
        self.pass(&mut mirror, &mut changes).await?;
        print_info("all keys are copied, and changes follow; stop the application, then press Ctrl-C or send SIGTERM");
        let mut pause = MIN_PAUSE;
        while timeout(pause, self.signals.arrival()).await.is_err() {
            let began = Instant::now();
            self.pass(&mut mirror, &mut changes).await?;
            pause = began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE);
        }
        // Redis announces no change of a function.
        let refused = mirror.source.copy_functions(&mut mirror.store, true).await?;
        self.finish(&mut mirror, &mut changes).await?;
        if let Some(key) = mirror.find_lost_key().await? {
            let cause = format!("the store has lost keys that were copied, such as '{}'", excerpt(&key));
            return Err(Error::Condition(format!("{cause}; check that nothing flushes it, and that it has a volume")));
        }
        let types = mirror.source.skipped_types().into_iter().map(|kind| format!("keys were not copied: {kind}"));
        Ok(types.chain(refused).collect())
    }

    /// Mirrors the changes since the last pass. Returns a key that was written; keys that only expire don't count.
    async fn pass(&self, mirror: &mut Mirror<'_>, changes: &mut Changes) -> Result<Option<Vec<u8>>, Error> {
        let (asked, changed) = (Instant::now(), changes.take().await?);
        if changed.is_flushed {
            print_info("a database of Redis was flushed; all keys are copied again");
            mirror.all().await?;
        }
        let written = mirror.keys(changed.keys.into_iter().collect()).await?;
        self.in_step_at.set(Some(asked));
        Ok(written)
    }

    /// Mirrors the last changes, and checks that the application has stopped.
    async fn finish(&self, mirror: &mut Mirror<'_>, changes: &mut Changes) -> Result<(), Error> {
        let (mut began, mut written) = (Instant::now(), self.pass(mirror, changes).await?);
        for _ in 0..LAST_PASSES {
            mirror.groups().await?;
            sleep(QUIET.saturating_sub(began.elapsed())).await;
            (began, written) = (Instant::now(), self.pass(mirror, changes).await?);
            if written.is_none() {
                break;
            }
        }
        written.map_or(Ok(()), |key| {
            Err(Error::Condition(format!(
                "Redis still receives writes, such as to '{}'; stop the application before you end the command",
                excerpt(&key)
            )))
        })
    }

    async fn show_lag(&self) -> Result<Vec<String>, Error> {
        let display = Progress::new("imported", 0, None);
        loop {
            sleep(display.interval()).await;
            if let Some(at) = self.in_step_at.get() {
                display.show(&format!("{:.1} s behind Redis", at.elapsed().as_secs_f64()));
            }
        }
    }
}
