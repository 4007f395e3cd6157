//! `MemoryEngine` keeps everything in memory and nothing on disk. Tests compare the other engines with it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::PathBuf;

use crate::backend::{Backend, KeyIterator, PlainSet};
use crate::collection::Trim;
use crate::engine::KvsEngine;
use crate::error::{Error, Result};
use crate::execution::announce::announce;
use crate::execution::draft::{Change, Content, Draft, Held, Listed, version_of};
use crate::execution::feed::{Event, Feed};
use crate::execution::flushes::{CurrentFlushes, Flush, Flushes};
use crate::execution::listings::{ExistsUntil, Listing};
use crate::execution::round::{Round, Work};
use crate::execution::run::Run;
use crate::execution::write_rules::Permit;
use crate::interface::backup_summary::Backup;
use crate::interface::completion::Completion;
use crate::interface::database::{DatabaseStats, SampledKey, TRASH, is_internal, split};
use crate::interface::kind::Kind;
use crate::interface::limits::{Limits, MAX_PAGE_KEYS};
use crate::interface::operation::{Operation, Outcome};
use crate::interface::scan::{Page, PageBuilder, Scan, TypedPage};
use crate::interface::stats::Stats;
use crate::storage::Storage;
use crate::system::clock::Clock;
use crate::system::sync::{Arc, Lock as _, Mutex, MutexGuard, StdArc};

/// An engine that stores all entries in one map in memory. A write counts as durable as soon as it is in the map.
#[derive(Debug, Clone, Default)]
pub struct MemoryEngine {
    /// One lock for the whole state. This engine does no I/O, so the lock is never held across I/O.
    map: Arc<Mutex<State>>,
    limits: Limits,
    clock: Clock,
    feed: StdArc<Feed>,
    flushes: StdArc<CurrentFlushes>,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Vec<u8>, Held>,
    /// Whether any key was ever set with an expiry.
    has_expiry: bool,
    closed: bool,
}

impl State {
    /// The entries from `begin` on, without internal keys.
    fn visible(&self, begin: Bound<Vec<u8>>) -> impl Iterator<Item = (&Vec<u8>, &Held)> {
        self.entries.range((begin, Bound::Unbounded)).filter(|(key, _)| !is_internal(key))
    }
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

    /// Locks the state and removes the expired keys, and some expired fields.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.map.locked();
        if state.has_expiry {
            let now = self.clock.now();
            let expired = state.entries.iter().filter(|(_, held)| held.first_expiry().is_some_and(|at| at <= now));
            let expired: Vec<Vec<u8>> = expired.map(|(key, _)| key.clone()).collect();
            for key in expired {
                let trim = Work::Program(Box::new(Trim(vec![key])));
                let (completion, result) = self.change(&mut state, now, &trim, Completion::call(drop));
                completion.complete(result);
            }
        }
        state
    }

    /// Locks the state; returns [`Error::Closed`] if the engine is closed.
    fn open_state(&self) -> Result<MutexGuard<'_, State>> {
        Some(self.state()).filter(|state| !state.closed).ok_or(Error::Closed)
    }

    /// Runs a request. The completion gets its result after the state is unlocked.
    fn run(&self, work: &Work, completion: Completion) {
        let checked =
            if let Work::Operation(operation) = work { self.limits.check_operation(operation) } else { Ok(()) };
        let (completion, result) = match checked.and_then(|()| self.open_state()) {
            Ok(mut state) => self.change(&mut state, self.clock.now(), work, completion),
            Err(error) => (completion, Err(error)),
        };
        completion.complete(result);
    }

    /// Runs a request, and stores its changes. The caller must deliver the returned response.
    fn change(
        &self,
        state: &mut State,
        now: u64,
        work: &Work,
        completion: Completion,
    ) -> (Completion, Result<Outcome>) {
        let (mut round, result) = self.run_round(state, now, work);
        let mut events = Vec::new();
        if let Some(flush) = round.flush.take() {
            events = self.carry_out(state, now, &flush);
            // The record would only hide keys that are gone.
            round.changes.clear();
        }
        events.extend(self.keep(state, round));
        announce(&self.feed, events, completion, result)
    }

    fn run_round(&self, state: &State, now: u64, work: &Work) -> (Round, Result<Outcome>) {
        let read = |key: &[u8], wants_value| Ok(state.entries.get(key).map(|held| held.copy(wants_value)));
        let mut source = Listed::new(read, |_| Ok(state.entries.keys().cloned().collect()));
        Round::of_one(Draft::new(&mut source, self.limits, now), &self.feed.write_rules, work, |_| Ok(()))
    }

    /// Stores the changes of a round, and returns its events.
    fn keep(&self, state: &mut State, Round { changes, history, permit, .. }: Round) -> Vec<Event> {
        let changes = changes.into_iter().map(|(key, content)| (key, content.map(Content::into_held)));
        self.write(state, permit, changes.collect());
        history.into_feed_events(self.feed.wants_strings())
    }

    fn write(&self, state: &mut State, permit: Permit, changes: Vec<Change>) {
        self.feed.write_rules.commit(permit, changes.iter().map(ExistsUntil::after));
        for (key, held) in changes {
            state.has_expiry |= held.as_ref().is_some_and(|held| held.first_expiry().is_some());
            match held {
                Some(held) => state.entries.insert(key, held),
                None => state.entries.remove(&key),
            };
        }
    }

    /// Removes the keys of a flush at once, and returns the events.
    fn carry_out(&self, state: &mut State, now: u64, flush: &Flush) -> Vec<Event> {
        let removal = Work::removal_of(state.entries.keys().filter(|key| flush.covers(key)).cloned());
        let (round, result) = self.run_round(state, now, &removal);
        debug_assert!(result.is_ok(), "a removal from memory can't fail");

        self.flushes.begin(flush.clone(), 0);
        let mut events = self.keep(state, round);
        self.flushes.end(&flush.record_key());
        events.iter_mut().for_each(|event| event.attribute_to(flush.cause()));
        events
    }

    fn typed_page(&self, scan: &Scan) -> Result<TypedPage> {
        let begin = scan.start_bound()?;
        let state = self.open_state()?;
        let entries = state.visible(begin).map(|(key, held)| Ok((key, &held.value, held.expires_at, held.kind)));
        PageBuilder::new(scan).fill_from_sorted(entries)
    }
}

impl KvsEngine for MemoryEngine {
    fn submit(&self, operation: Operation, completion: Completion) {
        self.run(&Work::Operation(operation), completion);
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        Ok(self.typed_page(scan)?.into_page(scan))
    }

    fn stats(&self) -> Stats {
        let state = self.state();
        let live_bytes = state.entries.iter().map(|(key, held)| key.len() + held.value.len()).sum::<usize>() as u64;
        Stats { keys: state.visible(Bound::Unbounded).count() as u64, live_bytes, ..Stats::default() }
    }

    fn flush(&self) -> Result<()> {
        Ok(())
    }

    fn close(&self) -> Result<()> {
        self.map.locked().closed = true;
        Ok(())
    }
}

impl Backend for MemoryEngine {
    fn begin(&self, run: Run) -> bool {
        run.for_each(|work, completion| self.run(&work, completion));
        false
    }

    fn enqueue_sets(&self, _sets: &[PlainSet<'_>], _completion_for: &mut dyn FnMut(usize) -> Completion) {}

    fn run_queued(&self) -> bool {
        false
    }

    fn kick(&self) {}

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(true);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        let state = self.state();
        for key in self.limits.keys_within(keys) {
            let held = state.entries.get(*key);
            let is_collection = held.is_some_and(|held| held.kind != Kind::String);
            if state.closed || is_collection || !show(held.map(|held| &held.value[..])) {
                return;
            }
        }
    }

    fn read_confirmed(&self, _keys: &[Cow<'_, [u8]>], _read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        false
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.state().entries.get(key).map_or(0, |held| held.value.len())
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        Ok(version_of(self.state().entries.get(key)))
    }

    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        Ok(self.typed_page(&scan.within(database))?.of_database(database))
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        self.feed.write_rules.list(listing, &self.clock, |scan| Ok(self.scan_kinds(Some(listing.database), scan)?.0))
    }

    fn count(&self, database: Option<u8>) -> Result<u64> {
        let is_counted = |key: &[u8]| database.is_none_or(|database| split(key).0 == database);
        Ok(self.open_state()?.visible(Bound::Unbounded).filter(|(key, _)| is_counted(key)).count() as u64)
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        let mut samples = BTreeMap::<u8, Vec<_>>::new();
        for (key, held) in self.state().visible(Bound::Unbounded) {
            let has_field_times = held.field_times().is_some();
            let sampled = SampledKey { kind: held.kind, expires_at: held.expires_at, has_field_times };
            samples.entry(split(key).0).or_default().push(sampled);
        }
        let now = self.clock.now();
        let stats = |(database, all): (u8, Vec<_>)| DatabaseStats::from_sample(database, all.len() as u64, &all, now);
        Some(samples.into_iter().map(stats).collect())
    }

    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        let stats = self.database_stats().into_iter().flatten().find(|stats| stats.database == database);
        Ok(stats.map_or(0, |stats| stats.hashes_with_times))
    }

    fn feed(&self) -> Option<StdArc<Feed>> {
        Some(StdArc::clone(&self.feed))
    }

    fn flushes(&self) -> StdArc<Flushes> {
        // A flush runs only under this lock.
        let _state = self.map.locked();
        self.flushes.get()
    }

    fn sweep_flushes(&self) -> Result<bool> {
        Ok(false)
    }

    fn fatal(&self) -> Option<Error> {
        None
    }

    fn is_full(&self) -> bool {
        false
    }

    fn awaits_eviction(&self, _keys: &mut KeyIterator<'_>) -> bool {
        false
    }

    fn is_eviction_blocked(&self) -> bool {
        false
    }

    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        let state = self.open_state()?;
        let keys = state.entries.range(TRASH.to_vec()..).map(|(key, _)| key);
        Ok(keys.take_while(|key| key.starts_with(TRASH)).take(max).cloned().collect())
    }

    fn trash_records(&self) -> Result<u64> {
        self.trash(MAX_PAGE_KEYS).map(|keys| keys.len() as u64)
    }

    fn idle_collections(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn erase(&self, _hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        Err(Error::wrong_value("only the kvs engine compacts on request; export the keys into a new store"))
    }

    fn backup_into(&self, _target: &dyn Storage, _also: &[&str]) -> Result<Backup> {
        let instead = "scan it, and import the entries into a store of the kvs engine";
        Err(Error::NotSupported { engine: "memory", what: "backup", instead })
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }

    fn set_files_missing(&self, _are_missing: bool) {}
}
