//! `Updater` runs the requests that depend on the current values of their keys: programs, conditional sets, takes (get
//! and remove), updates and transactions. It locks the keys of a [`Round`], runs it, and appends its changes to the log.
//! A request that does not wait for others is a round of its own.
//!
//! Invariant: a response that reports an expired key as missing waits until the key's removal is durable. Otherwise,
//! the key could reappear after a crash, if the system clock went backwards.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use smallvec::SmallVec;

use super::batch::{EncodedBatch, lock_shards, purpose_of};
use super::index::KeyHash;
use super::key_locks::KeyGuard;
use super::lookups::Lookups;
use super::mutate::{PENDING, Writer};
use super::record::{self, Write};
use super::response::{PendingResponse, respond_when_visible};
use super::scan::{list_keys, page_of_keys};
use super::waiting::Waiting;
use crate::error::{Error, Result};
use crate::execution::announce::announce;
use crate::execution::draft::{Change, Content, Counting, Draft, KnownSource, Listed, Paged, Writing};
use crate::execution::expired_fields::reports_expiry;
use crate::execution::feed::Event;
use crate::execution::round::{Admission, Round, Watchers, Work};
use crate::execution::run::Run;
use crate::execution::step::{Applied, Step, Steps};
use crate::execution::write_rules::Permit;
use crate::interface::completion::Completion;
use crate::interface::database::belongs_to;
use crate::interface::limits::Limits;
use crate::interface::operation::Outcome;
use crate::interface::stats::{Observer, observe};
use crate::system::sync::{Arc, StdArc};

/// A round takes no further request after this time, because other writes of its keys wait for it. The concurrency
/// model tests have no clock.
pub(super) const MAX_ROUND_TIME: Duration = if cfg!(shuttle) { Duration::MAX } else { Duration::from_millis(5) };

#[derive(Clone)]
pub(super) struct Updater {
    pub(super) writer: Arc<Writer>,
    pub(super) limits: Limits,
    pub(super) observer: StdArc<dyn Observer>,
    /// See [`Options::journals`](crate::Options::journals).
    pub(super) has_journals: bool,
    /// Whether the store was opened read-only. A read-only store treats expired keys as missing, but does not remove
    /// them.
    pub(super) is_read_only: bool,
}

impl Updater {
    /// Runs one request at once. Its panic reaches the caller.
    pub(super) fn run(&self, work: Work, completion: Completion) {
        self.run_and_append(&mut Waiting::new([Run::now(work, completion)].into()), 1, true);
    }

    /// Runs the first requests as one round, and removes them.
    pub(super) fn run_round(&self, waiting: &mut Waiting) {
        // A full disk accepts some requests and refuses others, so each must be a batch of its own.
        let count = if self.writer.reader.log.space.is_read_only() { 1 } else { waiting.works().count() };
        self.run_and_append(waiting, count, false);
    }

    /// See [`KvStore::apply_entries`](crate::KvStore::apply_entries).
    pub(super) fn apply(&self, entries: Vec<Steps>) -> Result<Vec<Applied>> {
        let _locks = self.lock(entries.iter().flat_map(|Steps(steps, ..)| steps).flat_map(Step::keys));
        let (mut lookups, mut applied) = (Lookups::new(self.writer.loader(), 0), Vec::<Applied>::new());
        // Each entry has its own draft, so that its results don't depend on which entries a member applies together.
        for Steps(steps, now, limits) in entries {
            let mut read = |key: &[u8], wants_value| {
                let mut earlier = applied.iter().rev().map(|(_, effects)| &effects.changes);
                match earlier.find_map(|changes| changes.get(changes.binary_search_by(|it| it.0[..].cmp(key)).ok()?)) {
                    Some((_, held)) => Ok(held.as_ref().map(|held| held.copy(wants_value).into())),
                    None => lookups.read(key, wants_value),
                }
            };
            let mut draft = Draft::new(&mut read, limits, now);
            draft.repeat_effects();
            let results = steps.into_iter().map(|step| step.apply(&mut draft)).collect();
            let effects = draft.finish()?;
            applied.push((results, effects));
        }
        let effects = || applied.iter().map(|(_, effects)| effects);
        let mut changes: Vec<&Change> = effects().rev().flat_map(|it| &it.changes).collect();
        changes.sort_by_key(|(key, _)| key);
        changes.dedup_by(|older, newer| older.0 == newer.0);
        let (is_changed, expired) = (effects().any(|it| it.is_changed), effects().flat_map(|it| &it.expired).count());
        let response = || PendingResponse::new(Completion::call(drop), Ok(Outcome::Done));
        let writes = Vec::from_iter(changes.into_iter().map(Write::from));
        self.write(Permit::of_upkeep(), &writes, is_changed, true, expired as u64, &mut lookups, response)?;
        Ok(applied)
    }

    /// See [`KvStore::share_cache`](crate::KvStore::share_cache).
    pub(super) fn share_cache(&self, draft: &mut Draft<'_>, writing: Writing) {
        let may_patch = self.has_journals && !self.writer.reader.log.space.is_read_only();
        draft.share(
            &self.writer.nodes,
            if writing == Writing::Patches && !may_patch { Writing::Images } else { writing },
        );
    }

    /// See [`KvStore::serve_clients`](crate::KvStore::serve_clients).
    pub(super) fn serve_clients(&self, draft: &mut Draft<'_>, writing: Writing) {
        self.share_cache(draft, writing);
        draft.set_flushes(self.writer.reader.flushes.if_running());
    }

    /// See [`KvStore::count_after`](crate::KvStore::count_after).
    pub(super) fn count_after(&self, database: u8, mut changes: BTreeMap<&[u8], bool>) -> Result<u64> {
        let reader = &self.writer.reader;
        changes.retain(|key, _| belongs_to(key, database));
        let _locks = self.lock(changes.keys());

        let mut count = self.writer.usage.keys_in(database.into());
        for (key, exists) in changes {
            let existed = reader.find(reader.index.hash(key), key, false)?.content.is_some();
            count = (count + u64::from(exists)).saturating_sub(existed.into());
        }
        Ok(count)
    }

    /// The way from up to `count` waiting requests to one batch in the log.
    fn run_and_append(&self, waiting: &mut Waiting, count: usize, passes_panic: bool) {
        let Writer { reader, feed, key_locks, .. } = &*self.writer;

        // 1. Lock the keys, or all keys if a request computes its own.
        let works: SmallVec<&Work, 16> = waiting.works().take(count).collect();
        let keys = works.iter().map(|work| work.keys()).collect::<Option<Vec<_>>>();
        let locks = keys.map_or_else(|| key_locks.lock_all(), |keys| self.lock(keys.iter().flatten()));

        // 2. Run the requests in order, on one draft.
        let mut lookups = Lookups::new(self.writer.loader(), count);
        let began = (count > 1).then(Instant::now);
        let mut uses_ballast = true;
        let watchers = Watchers { are_of_group: false, keys: &|| feed.watches.keys() };
        let admit = |request: &Admission<'_>| self.admit(request, &mut uses_ballast);
        let is_late = |_: &Work| began.is_some_and(|began| began.elapsed() >= MAX_ROUND_TIME);
        // The time is read under the locks, so the requests on a key have ascending times.
        let Round { ran, changes, history, cache_update, permit, loan: _loan, panic, .. } =
            self.with_draft(&mut lookups, self.limits, reader.clock.now(), |mut draft| {
                self.serve_clients(&mut draft, Writing::Patches);
                Round::run(draft, &feed.write_rules, watchers, works, admit, is_late)
            });
        if let Some(payload) = panic.filter(|_| passes_panic) {
            drop(locks);
            std::panic::resume_unwind(payload);
        }

        // 3. Prepare the replies and events, which the log releases after its fsync.
        let (count, is_changed, expired) = (ran.len(), ran.iter().any(|ran| ran.has_effect), history.expired_keys);
        waiting.charge(&ran);
        let mut unanswered = Some((ran, history));
        // As on the direct path, the feed is asked under the locks of the shards whether it wants strings.
        let mut response = |is_written: bool| {
            let (ran, history) = unanswered.take().expect(PENDING);
            let mut events = history.into_feed_events(feed.wants_strings());
            events.retain(|event| {
                is_written || matches!(event, Event::Message { channel, .. } if !reports_expiry(channel))
            });
            let (completion, result) = waiting.answer(ran);
            let (completion, result) = announce(feed, events, completion, result);
            PendingResponse { completion, result, requests: count as u64 }
        };

        // 4. Append the last change of each key. Without a change, the replies wait only for what they have read.
        let texts: SmallVec<_, 2> = changes.iter().map(|(_, content)| content.as_ref().map(Content::text)).collect();
        let writes: SmallVec<_, 2> =
            changes.iter().zip(&texts).map(|(change, text)| Write::of_content(change, text.as_deref())).collect();
        match self.write(permit, &writes, is_changed, uses_ballast, expired, &mut lookups, || response(true)) {
            Ok(true) => cache_update.commit(),
            Ok(false) => {
                let (PendingResponse { completion, result, .. }, sequence) = (response(false), lookups.sequence);
                drop(locks);
                respond_when_visible(&reader.log, sequence, result, completion);
            }
            Err(error) => {
                drop(locks);
                self.refuse(waiting, count, error);
            }
        }
    }

    /// Refuses a request for which a full disk has no room. Clears `uses_ballast` if the round may not take the reserve.
    fn admit(&self, request: &Admission<'_>, uses_ballast: &mut bool) -> Result<()> {
        let log = &self.writer.reader.log;
        match log.space.check_growth() {
            Ok(()) => *uses_ballast &= !request.share.is_growth(),
            Err(_) if request.share.fits(|| log.used_quarters(self.writer.usage.needed_bytes())) => {}
            // The log refuses the request, unless it has space again by then.
            Err(_) if request.share.is_growth() => *uses_ballast = false,
            Err(refusal) => return Err(refusal),
        }
        Ok(())
    }

    /// Handles a round that could not be appended. The cause may be one request, such as a push onto a disk that has
    /// just become full, so each request then runs alone.
    fn refuse(&self, waiting: &mut Waiting, count: usize, error: Error) {
        if count == 1 {
            return self.writer.refuse(Err(error), Some(waiting.pop_one()));
        }
        waiting.refund(count);
        (0..count).for_each(|_| self.run_and_append(waiting, 1, false));
    }

    fn lock(&self, keys: impl Iterator<Item = impl AsRef<[u8]>>) -> Vec<KeyGuard<'_>> {
        let hashes: Vec<KeyHash> = keys.map(|key| self.writer.reader.index.hash(key.as_ref())).collect();
        self.writer.key_locks.lock_some(&hashes)
    }

    /// Calls `act` with a draft that reads through `lookups`.
    fn with_draft<T>(
        &self,
        lookups: &mut Lookups<'_>,
        limits: Limits,
        now: u64,
        act: impl FnOnce(Draft<'_>) -> T,
    ) -> T {
        let reader = &self.writer.reader;
        let read = |key: &[u8], wants_value| lookups.read(key, wants_value);
        // A listing depends on every earlier removal.
        let listed_at = Cell::new(0);
        let record_listing = || listed_at.set(reader.log.commit.appended_sequence());
        let list = |database| list_keys(reader, database).inspect(|_| record_listing());
        let page =
            |database, cursor, count| page_of_keys(reader, database, cursor, count).inspect(|_| record_listing());
        let count = |database: u8| {
            let keys = self.writer.usage.keys_in(database.into());
            record_listing();
            Ok(keys)
        };
        let source = KnownSource { read, may_have_collections: reader.log.segments.may_have_collections() };
        let source = Paged { source: Listed::new(source, list), page };
        let result = act(Draft::new(&mut Counting { source, count }, limits, now));
        lookups.sequence = lookups.sequence.max(listed_at.get());
        result
    }

    /// Appends the changes as one batch, and returns whether there was anything to append. Only then it has called
    /// `response`. Unless `is_changed` is set, the changes only remove expired keys and fields.
    #[expect(clippy::too_many_arguments, reason = "the callers have these parts of a round in different forms")]
    fn write(
        &self,
        permit: Permit,
        writes: &[Write<'_>],
        is_changed: bool,
        uses_ballast: bool,
        expired_keys: u64,
        lookups: &mut Lookups<'_>,
        response: impl FnOnce() -> PendingResponse,
    ) -> Result<bool> {
        let rules = &self.writer.feed.write_rules;
        if writes.is_empty() || self.is_read_only {
            rules.commit_unstored(permit);
            return Ok(false);
        }
        // Without a change, the requests succeed even if the removals fail.
        let permit = if is_changed {
            permit
        } else {
            rules.commit_unstored(permit);
            Permit::of_upkeep()
        };
        match self.append(permit, writes, uses_ballast, lookups, response) {
            // The log has no room for the removals. The request still succeeds, and treats the keys as missing.
            Err(Error::NoSpace | Error::TooManyFiles | Error::MissingFiles) if !is_changed => return Ok(false),
            appended => appended?,
        }
        if expired_keys > 0 {
            observe(&*self.observer, |observer| observer.expired(expired_keys));
        }
        Ok(true)
    }

    fn append(
        &self,
        permit: Permit,
        writes: &[Write<'_>],
        uses_ballast: bool,
        lookups: &mut Lookups<'_>,
        response: impl FnOnce() -> PendingResponse,
    ) -> Result<()> {
        let reader = &self.writer.reader;
        writes.iter().try_for_each(|write| self.writer.raise_version_for(*write))?;
        let purpose = purpose_of(writes.iter().copied(), uses_ballast);
        // Most requests change one key, and need none of the lists of a batch.
        if let [write] = *writes {
            let payload = record::encode(write);
            let locked = self.writer.lock_shard(write.key, lookups.take(write.key)?)?;
            return self.writer.write_one(permit, locked, write, &payload, purpose, response);
        }

        let batch = EncodedBatch::of(writes, purpose);
        let mut found = Vec::with_capacity(writes.len());
        for write in writes {
            found.push(lookups.take(write.key)?);
        }
        let shards = lock_shards(reader, writes, &mut found)?;
        self.writer.write_all(permit, &batch, &found, shards, response)
    }
}
