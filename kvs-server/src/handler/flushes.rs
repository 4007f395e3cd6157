//! `Flushes` runs the [flushes](kvs_engine::flushes) of this server's clients. It also keeps flushes apart from the
//! requests that read all keys of this server's own store, which still has the keys that a flush hides. Its methods block.
//!
//! Invariant: a flush succeeds only if it was not interrupted between its beginning and the removal of its last key.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_commands::{Batch, Channels, FlushReply, FlushStep, Scripts, wire_error};
use kvs_engine::database::{DATABASES, split};
use kvs_engine::flushes::FlushState;
use kvs_engine::limits::CLEAR_BATCH_KEYS;
use kvs_engine::{Backend, Scan};
use kvs_protocol::{ErrorCode, WireError};

use super::own_batch::run_batch;

type Result<T> = std::result::Result<T, WireError>;

/// How often a reader asks whether a flush has ended, and a flush whether a pause has.
const RETRY: Duration = Duration::from_millis(10);

const INTERRUPTED: &str =
    "the flush was interrupted, as by a change of the leader, and some keys may remain; send it again";

pub(super) struct Flushes {
    store: Arc<dyn Backend>,
    channels: Arc<Channels>,
    /// The default limits, whatever the settings of scripts.
    scripts: Arc<Scripts>,
    /// The number of the last [idle](FlushState::Idle) state of each database, and then that of all.
    last_idle: [AtomicU64; DATABASES as usize + 1],
}

/// A flush or a pause. It ends when this is dropped.
pub(super) struct Lease {
    flushes: Arc<Flushes>,
    id: i64,
}

impl Flushes {
    pub(super) fn new(store: Arc<dyn Backend>, channels: Arc<Channels>) -> Arc<Self> {
        Arc::new(Self { store, channels, scripts: Arc::default(), last_idle: Default::default() })
    }

    /// Durably removes the keys with a prefix, from one database or from all. Clients see all of them go at one moment.
    pub(super) fn remove(self: &Arc<Self>, database: Option<u8>, prefix: &[u8]) -> Result<()> {
        let lease = Lease::new(self);
        let begin = FlushStep::Begin { id: lease.id, database, prefix };
        while self.send(begin)?.is_refusal() {
            std::thread::sleep(RETRY);
        }

        // Like a loop of DEL, a removal by prefix is reported to subscribers.
        let is_quiet = prefix.is_empty();
        self.visit_pages(database, prefix, |database, keys| {
            self.sweep(FlushStep::Sweep { id: lease.id, is_quiet, database, keys })
        })?;
        self.store.flush().map_err(|error| wire_error(&error))
    }

    /// Returns the result of a `read` during which no flush of its database has run.
    pub(super) fn between<T>(self: &Arc<Self>, database: Option<u8>, read: impl Fn() -> Result<T>) -> Result<T> {
        let mut _pause = None;
        loop {
            let before = FlushState::Idle(self.last_idle(database).load(Ordering::Acquire));
            let result = read()?;
            if self.send(FlushStep::State { database })?.state() == before {
                return Ok(result);
            }
            _pause = Some(self.pause(database)?);
        }
    }

    /// Waits until no flush of a database is running. The next one then waits for the result, but only for some seconds.
    pub(super) fn pause(self: &Arc<Self>, database: Option<u8>) -> Result<Lease> {
        let lease = Lease::new(self);
        loop {
            if let FlushState::Idle(number) = self.send(FlushStep::Pause { id: lease.id, database })?.state() {
                self.last_idle(database).store(number, Ordering::Release);
                return Ok(lease);
            }
            std::thread::sleep(RETRY);
        }
    }

    fn last_idle(&self, database: Option<u8>) -> &AtomicU64 {
        &self.last_idle[usize::from(database.unwrap_or(DATABASES))]
    }

    /// Passes the keys with a prefix to `visit`, some of one database at a time. An empty page causes a call too.
    fn visit_pages(
        &self,
        database: Option<u8>,
        prefix: &[u8],
        visit: impl Fn(u8, &[&[u8]]) -> Result<()>,
    ) -> Result<()> {
        let mut scan = Scan { prefix: prefix.to_vec(), values: false, max_keys: CLEAR_BATCH_KEYS, ..Scan::default() };
        loop {
            let (page, _) = self.store.scan_kinds(database, &scan).map_err(|error| wire_error(&error))?;
            let keys: Vec<(u8, &[u8])> = match database {
                Some(database) => page.entries.iter().map(|entry| (database, &entry.key[..])).collect(),
                None => page.entries.iter().map(|entry| split(&entry.key)).collect(),
            };

            if keys.is_empty() {
                visit(0, &[])?;
            }
            for of_database in keys.chunk_by(|one, next| one.0 == next.0) {
                let names: Vec<&[u8]> = of_database.iter().map(|(_, name)| *name).collect();
                visit(of_database[0].0, &names)?;
            }

            scan.after = page.next;
            if scan.after.is_none() {
                return Ok(());
            }
        }
    }

    fn sweep(&self, step: FlushStep<'_>) -> Result<()> {
        if self.send(step)?.is_refusal() {
            return Err(WireError::new(ErrorCode::OutcomeUnknown, INTERRUPTED));
        }
        Ok(())
    }

    /// See [`FlushReply::of`].
    fn send(&self, step: FlushStep<'_>) -> Result<FlushReply> {
        let outcome = self.run(step.to_batch(Arc::clone(&self.scripts)))?;
        FlushReply::of(outcome).map_err(WireError::from)
    }

    fn run(&self, batch: Batch) -> Result<kvs_engine::Outcome> {
        run_batch(&*self.store, batch.with_channels(&self.channels)).map_err(|error| wire_error(&error))
    }
}

impl Lease {
    fn new(flushes: &Arc<Flushes>) -> Self {
        Self { flushes: Arc::clone(flushes), id: kvs_engine::random_id().cast_signed() }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        // If this request fails, the lease runs out.
        let _ = self.flushes.send(FlushStep::End { id: self.id });
    }
}
