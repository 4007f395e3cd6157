//! `MemoryEngine` keeps everything in memory and nothing on disk. Tests compare the other engines with it.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::clock::Clock;
use crate::completion::Completion;
use crate::database::{DatabaseStats, split};
use crate::draft::{Draft, Held, version_of};
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::operation::{Operation, Outcome};
use crate::program::{Program, run_within_limits};
use crate::scan::{Page, PageBuilder, Scan};
use crate::stats::Stats;
use crate::sync::{Arc, Lock as _, Mutex, MutexGuard};

/// An engine that stores all entries in one map in memory. A write counts as durable as soon as it is in the map.
#[derive(Debug, Clone, Default)]
pub struct MemoryEngine {
    /// One lock for the whole state. This engine does no I/O, so the lock is never held across I/O.
    map: Arc<Mutex<State>>,
    limits: Limits,
    clock: Clock,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Vec<u8>, Held>,
    /// Whether any key was ever set with an expiry.
    has_expiry: bool,
    closed: bool,
}

impl MemoryEngine {
    /// An empty engine.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty engine that uses `clock` to expire keys.
    #[must_use]
    pub fn with_clock(clock: Clock) -> Self {
        Self { clock, ..Self::default() }
    }

    /// Locks the state and removes the expired keys.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.map.locked();
        if state.has_expiry {
            let now = self.clock.now();
            state.entries.retain(|_, held| !held.is_expired(now));
        }
        state
    }

    /// Locks the state; returns [`Error::Closed`] if the engine is closed.
    fn open_state(&self) -> Result<MutexGuard<'_, State>> {
        Some(self.state()).filter(|state| !state.closed).ok_or(Error::Closed)
    }

    /// Calls `act` with a draft, and stores the draft's changes.
    fn run_round(&self, act: impl FnOnce(&mut Draft<'_>) -> Result<Outcome>) -> Result<Outcome> {
        let mut state = self.open_state()?;
        let mut source = |key: &[u8], wants_value| Ok(state.entries.get(key).map(|held| held.copy(wants_value)));
        let mut draft = Draft::new(&mut source, self.limits, self.clock.now());
        let result = act(&mut draft);
        for (key, held) in draft.finish()?.changes {
            state.has_expiry |= held.as_ref().is_some_and(|held| held.expires_at.is_some());
            match held {
                Some(held) => state.entries.insert(key, held),
                None => state.entries.remove(&key),
            };
        }
        result
    }
}

impl KvsEngine for MemoryEngine {
    const NAME: &'static str = "memory";

    fn submit(&self, operation: Operation, completion: Completion) {
        let checked = self.limits.check_operation(&operation);
        completion.complete(checked.and_then(|()| self.run_round(|draft| draft.apply(operation))));
    }

    fn run(&self, program: Box<dyn Program>, completion: Completion) {
        completion.complete(self.run_round(|draft| run_within_limits(&*program, draft)));
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let state = self.state();
        for key in self.limits.keys_within(keys) {
            if state.closed || !show(state.entries.get(*key).map(|held| &held.value[..])) {
                return;
            }
        }
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        Ok(version_of(self.state().entries.get(key)))
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.state().entries.get(key).map_or(0, |held| held.value.len())
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        let begin = scan.start_bound()?;
        let state = self.open_state()?;
        let entries = state.entries.range((begin, Bound::Unbounded));
        PageBuilder::new(scan).fill_from_sorted(entries.map(|(key, held)| Ok((key, &held.value, held.expires_at))))
    }

    fn count(&self) -> Result<u64> {
        Ok(self.open_state()?.entries.len() as u64)
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        let mut expiries = BTreeMap::<u8, Vec<_>>::new();
        for (key, held) in &self.state().entries {
            expiries.entry(split(key).0).or_default().push(held.expires_at);
        }
        let now = self.clock.now();
        let stats = |(database, all): (u8, Vec<_>)| DatabaseStats::from_sample(database, all.len() as u64, &all, now);
        Some(expiries.into_iter().map(stats).collect())
    }

    fn stats(&self) -> Stats {
        let state = self.state();
        let live_bytes = state.entries.iter().map(|(key, held)| key.len() + held.value.len()).sum::<usize>() as u64;
        Stats { keys: state.entries.len() as u64, live_bytes, ..Stats::default() }
    }

    fn flush(&self) -> Result<()> {
        Ok(())
    }

    fn close(&self) -> Result<()> {
        self.map.locked().closed = true;
        Ok(())
    }

    fn fatal(&self) -> Option<Error> {
        None
    }
}
