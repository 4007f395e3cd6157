//! The follower of `import --follow` and `export --follow`: copies all keys of a source, and then each key that changes,
//! until a signal asks for the last changes. A [`Mirror`] does the work that depends on the direction.
//!
//! Invariants:
//! * a key is read after the source has announced its change, so a change during a copy causes another copy;
//! * after a flush or a broken connection, all keys are mirrored again;
//! * the command succeeds only if the source has had no write for the quiet time, and the user has accepted each loss.
//!   It fails as early as it can, so that the application is not stopped in vain;
//! * the work after the signal depends on the changed keys, and not on the number of all keys.

mod changes;
mod lag;

use std::time::{Duration, Instant};

use kvs_protocol::ErrorCode;
use tokio::time::{sleep, timeout};

use super::losses::Finding;
use super::progress::Progress;
use crate::arguments::Loss;
use crate::connection::redis::{Info, Redis};
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::escape::excerpt;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};

pub(super) use changes::{Changed, Changes, Side};
use lag::Lag;

/// The number of keys in a pipeline.
pub(super) const PAGE_KEYS: usize = 1000;
/// The pause between two passes is as long as the last pass, within these limits. It spares both servers while a large
/// collection keeps changing.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// How often the quiet time may begin. It begins again if the mirror can't tell whether the source had a write.
const QUIET_ATTEMPTS: usize = 3;

/// Makes the keys of a target equal to those of a source.
pub(super) trait Mirror {
    const SOURCE: Side;
    /// The flags with which a new run replaces the keys that a failed one has left in the target.
    const FLAGS_OF_NEW_RUN: &str;
    /// The writes of the source up to some moment.
    type Mark;

    /// Counts the keys since the last connection.
    fn progress(&mut self) -> &mut Progress;

    async fn subscribe(&mut self) -> Result<Changes, Error>;

    /// Resets the progress, and replaces all connections, because an exchange with either side may have been cut short.
    async fn reconnect(&mut self) -> Result<(), Error>;

    async fn copy_functions(&mut self) -> Result<(), Error>;

    /// Mirrors all keys.
    async fn copy_all(&mut self) -> Result<(), Error>;

    /// Checks the servers before a pass. Returns the side that has flushed or swapped a database without announcing it.
    async fn begin_pass(&mut self) -> Result<Option<Side>, Error>;

    /// Mirrors the changed keys. Only the pass that `ends_quiet_time` must tell a write from an expiry.
    async fn copy_changes(&mut self, changed: Changed, ends_quiet_time: bool) -> Result<Pass, Error>;

    /// Fails unless the user has accepted each loss so far. Returns their descriptions.
    async fn check_losses(&mut self) -> Result<Vec<String>, Error>;

    /// Waits until the source has ended its own work for the stopped application.
    async fn settle(&mut self) -> Result<(), Error> {
        Ok(())
    }

    async fn mark(&mut self) -> Result<Self::Mark, Error>;

    /// Whether the copied keys had a write between `before` and the last pass; `None` if that is uncertain.
    async fn has_writes(&mut self, before: &Self::Mark, pass: &Pass) -> Result<Option<bool>, Error>;

    /// Checks after the quiet time that the target still has the copy. Returns the accepted losses.
    async fn conclude(&mut self) -> Result<Vec<String>, Error>;
}

/// What a pass has found.
pub(super) struct Pass {
    /// The number of keys that have changed or expired, in any database.
    pub(super) announced: u64,
    /// A key that was written or deleted.
    pub(super) written: Option<Vec<u8>>,
    pub(super) is_flushed: bool,
}

impl Pass {
    pub(super) const fn has_seen_write(&self) -> bool {
        self.written.is_some() || self.is_flushed
    }
}

struct Follower<'a, M> {
    mirror: &'a mut M,
    quiet_time: Duration,
    signals: DeferredSignals,
    /// Whether a pass has ended since the last broken connection.
    has_followed: bool,
    lag: &'a Lag,
}

/// Follows until a signal. `limit` is the time for which a side may stay away.
pub(super) async fn run<M: Mirror>(
    mirror: &mut M,
    quiet_time: Duration,
    limit: Duration,
    output: Output,
) -> Result<(), Error> {
    let lag = Lag::new(M::SOURCE, quiet_time);
    let mut follower =
        Follower { mirror, quiet_time, signals: DeferredSignals::begin(), has_followed: false, lag: &lag };
    let result = tokio::select! {
        result = follower.follow_with_retries(limit) => result,
        never = lag.show() => match never {},
    };
    let progress = follower.mirror.progress();
    progress.finish();

    let source = M::SOURCE;
    let target = source.other();
    let lost = result.inspect_err(|_| {
        print_info(&format!("{target} is NOT in step with {source}; a new run needs {}", M::FLAGS_OF_NEW_RUN));
    })?;
    print_info(&match lost.is_empty() {
        true => format!("{target} is in step with {source}; start the application with {}", target.address()),
        false => format!("{target} is in step with {source}, except that {}", lost.join("; ")),
    });
    progress.report(output)
}

/// Fails if the address of Redis leads to another primary by now, as that of a Sentinel or a Service can while the old
/// primary still responds. Returns the loss if that can't be ruled out.
pub(super) async fn check_primary(redis: &mut Redis, now: &Info) -> Result<Option<Finding>, Error> {
    redis.another().await?;
    let text = "a replica has left Redis, and may have become the primary";
    Ok(redis.may_have_successor(now).then(|| (Loss::Unchecked, text.to_owned())))
}

/// Whether new connections can succeed after this error.
fn may_pass(error: &Error) -> bool {
    use ErrorCode::{Busy, NoLeader, OutcomeUnknown, ShuttingDown, Timeout};
    match error {
        Error::Connect { .. } | Error::Broken { .. } | Error::Timeout { .. } | Error::Loading(_) => true,
        Error::Refused { error, .. } => matches!(error.code, Busy | NoLeader | OutcomeUnknown | ShuttingDown | Timeout),
        Error::Cluster(error) => error.is_interruption(),
        _ => false,
    }
}

impl<M: Mirror> Follower<'_, M> {
    /// Begins again after a broken connection. Returns the accepted losses.
    async fn follow_with_retries(&mut self, limit: Duration) -> Result<Vec<String>, Error> {
        let mut retry = Retry::new(limit);
        let mut result = self.follow().await;
        loop {
            let error = match result {
                Err(Error::AfterSending(error)) if may_pass(&error) => *error,
                Err(error) if may_pass(&error) => error,
                result => return result,
            };
            self.lag.hide();
            if std::mem::take(&mut self.has_followed) || self.mirror.progress().keys > 0 {
                print_info(&format!("{error}; all keys will be copied again"));
                retry.restart();
            }
            if self.signals.has_arrived() || !retry.pause().await {
                return Err(error);
            }
            result = self.follow_again().await;
        }
    }

    async fn follow_again(&mut self) -> Result<Vec<String>, Error> {
        self.mirror.reconnect().await?;
        self.follow().await
    }

    async fn follow(&mut self) -> Result<Vec<String>, Error> {
        let mut changes = self.mirror.subscribe().await?;
        self.copy_functions().await?;
        self.signals.interruptible(self.mirror.copy_all()).await?;
        self.mirror.progress().hide();
        self.pass(&mut changes, false).await?;
        print_info(&self.lag.expected_stop());
        print_info("all keys are copied, and changes follow; stop the application, then press Ctrl-C or send SIGTERM");

        let mut pause = MIN_PAUSE;
        while timeout(pause, self.signals.arrival()).await.is_err() {
            let began = Instant::now();
            self.pass(&mut changes, false).await?;
            pause = began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE);
        }

        let source = M::SOURCE;
        let seconds = self.quiet_time.as_secs_f64();
        print_info(&format!("copying the last changes; {source} must have no write for {seconds} s (--quiet-time)"));
        self.mirror.settle().await?;
        self.check_quiet(&mut changes).await?;
        self.mirror.conclude().await
    }

    async fn copy_functions(&mut self) -> Result<(), Error> {
        self.mirror.copy_functions().await?;
        self.mirror.check_losses().await.map(drop)
    }

    /// Mirrors the changes since the last pass.
    async fn pass(&mut self, changes: &mut Changes, ends_quiet_time: bool) -> Result<Pass, Error> {
        let began = Instant::now();
        let mut changed = changes.take().await?;
        let unannounced = self.mirror.begin_pass().await?;
        if let Some(side) = unannounced.or(changed.is_flushed.then_some(M::SOURCE)) {
            print_info(&format!("a database of {side} was flushed or swapped; all keys are copied again"));
            changed.is_flushed = true;
            self.mirror.copy_all().await?;
        }

        let pass = self.mirror.copy_changes(changed, ends_quiet_time).await?;
        self.mirror.check_losses().await?;
        self.has_followed = true;
        self.lag.record(began);
        Ok(pass)
    }

    /// Mirrors the last changes, and checks that the quiet time passes without another one.
    async fn check_quiet(&mut self, changes: &mut Changes) -> Result<(), Error> {
        let mut example = String::new();
        for _ in 0..QUIET_ATTEMPTS {
            let before = self.mirror.mark().await?;
            let began = Instant::now();
            self.pass(changes, false).await?;
            // A source announces no change of a function.
            self.copy_functions().await?;
            sleep(self.quiet_time.saturating_sub(began.elapsed())).await;

            let pass = self.pass(changes, true).await?;
            example = pass.written.as_ref().map(|key| format!(", such as to '{}'", excerpt(key))).unwrap_or_default();
            match self.mirror.has_writes(&before, &pass).await? {
                Some(false) => return Ok(()),
                Some(true) => break,
                None => {}
            }
        }
        let advice = "stop the application and its workers before you end the command";
        Err(Error::Condition(format!("{} still receives writes{example}; {advice}", M::SOURCE)))
    }
}
