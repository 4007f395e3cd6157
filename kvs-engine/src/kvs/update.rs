//! `Updater` runs the requests that depend on the current values of their keys: programs, conditional sets, takes (get
//! and remove), updates and transactions. It locks the keys, runs the request on a [`Draft`], and appends the draft's
//! changes to the log.
//!
//! Invariant: a response that reports an expired key as missing waits until the key's removal is durable. Otherwise,
//! the key could reappear after a crash, if the system clock went backwards.

use super::batch::{EncodedBatch, find_and_lock_all, purpose_of};
use super::index::KeyHash;
use super::key_locks::KeyGuard;
use super::lookups::Lookups;
use super::mutate::{PENDING, Writer};
use super::record::{self, Write};
use super::response::{PendingResponse, respond_when_visible};
use super::scan::list_keys;
use crate::announce::announce;
use crate::completion::Completion;
use crate::draft::{Draft, Effects, KnownSource, Listed};
use crate::error::{Error, Result};
use crate::limits::Limits;
use crate::operation::{Operation, Outcome};
use crate::program::{Program, run_within_limits};
use crate::stats::{Observer, observe};
use crate::step::Step;
use crate::sync::{Arc, StdArc};

#[derive(Clone)]
pub(super) struct Updater {
    pub(super) writer: Arc<Writer>,
    pub(super) limits: Limits,
    pub(super) observer: StdArc<dyn Observer>,
    /// Whether the store was opened read-only. A read-only store treats expired keys as missing, but does not remove
    /// them.
    pub(super) is_read_only: bool,
}

/// The conditions under which a request runs.
struct Round<'a> {
    locks: Vec<KeyGuard<'a>>,
    limits: Limits,
    now: u64,
    /// Whether the feed gets the events of the request. In a group, the caller fills the feed instead.
    is_announced: bool,
}

impl Updater {
    /// Computes the result of an operation, and writes its changes atomically.
    pub(super) fn decide(&self, operation: Operation, completion: Completion) {
        let locks = self.lock(&operation.keys());
        self.respond(locks, |draft| draft.apply(operation), completion);
    }

    /// See [`KvsEngine::run`](crate::KvsEngine::run).
    pub(super) fn run(&self, program: &dyn Program, completion: Completion) {
        let locks = program.keys().map_or_else(|| self.writer.key_locks.lock_all(), |keys| self.lock(&keys));
        self.respond(locks, |draft| run_within_limits(program, draft), completion);
    }

    /// See [`KvStore::apply_steps`](crate::KvStore::apply_steps).
    pub(super) fn apply(&self, steps: Vec<Step>, now: u64, limits: Limits) -> Result<(Vec<Result<Outcome>>, Effects)> {
        let locks = self.lock(&steps.iter().flat_map(Step::keys).collect::<Vec<_>>());
        let mut results = Vec::with_capacity(steps.len());
        let act = |draft: &mut Draft<'_>| {
            draft.repeat_effects();
            results.extend(steps.into_iter().map(|step| step.apply(draft)));
            Ok(Outcome::Done)
        };
        let round = Round { locks, limits, now, is_announced: false };
        let effects = self.run_round(round, act, &mut Some(Completion::call(drop)))?;
        Ok((results, effects))
    }

    fn lock(&self, keys: &[impl AsRef<[u8]>]) -> Vec<KeyGuard<'_>> {
        let hashes: Vec<KeyHash> = keys.iter().map(|key| self.writer.reader.index.hash(key.as_ref())).collect();
        self.writer.key_locks.lock_some(&hashes)
    }

    /// Runs a client's request. The time is read under the locks, so the requests on a key have ascending times.
    fn respond(
        &self,
        locks: Vec<KeyGuard<'_>>,
        act: impl FnOnce(&mut Draft<'_>) -> Result<Outcome>,
        completion: Completion,
    ) {
        let round = Round { locks, limits: self.limits, now: self.writer.reader.clock.now(), is_announced: true };
        let mut completion = Some(completion);
        let written = self.run_round(round, act, &mut completion);
        self.writer.refuse(written.map(drop), completion);
    }

    /// Calls `act` with a draft, writes the draft's changes, and releases the locks. After an error, nothing is written.
    fn run_round(
        &self,
        round: Round<'_>,
        act: impl FnOnce(&mut Draft<'_>) -> Result<Outcome>,
        completion: &mut Option<Completion>,
    ) -> Result<Effects> {
        let Writer { reader, feed, .. } = &*self.writer;
        let mut lookups = Lookups::new(reader);
        let read = |key: &[u8], wants_value| lookups.read(key, wants_value);
        // A listing depends on every earlier removal.
        let mut listed_at = 0;
        let list =
            |database| list_keys(reader, database).inspect(|_| listed_at = reader.log.commit.appended_sequence());
        let source = KnownSource { read, may_have_collections: reader.log.segments.may_have_collections() };
        let mut source = Listed::new(source, list);
        let mut draft = Draft::new(&mut source, round.limits, round.now);
        let result = act(&mut draft);
        let effects = draft.finish()?;
        drop(source);
        completion.as_ref().expect(PENDING).charge(&result);
        let mut result = Some(result);
        if !effects.changes.is_empty() && !self.is_read_only {
            match self.write(&effects, &mut lookups, round.is_announced, &mut result, completion) {
                Ok(()) if effects.expired.is_empty() => return Ok(effects),
                Ok(()) => {
                    observe(&*self.observer, |observer| observer.expired(effects.expired.len() as u64));
                    return Ok(effects);
                }
                // The only writes were removals of expired keys, and the log has no room for them. The request still
                // succeeds, and treats these keys as missing.
                Err(Error::NoSpace | Error::TooManyFiles) if !effects.is_changed => {}
                Err(error) => return Err(error),
            }
        }
        let sequence = lookups.sequence.max(listed_at);
        let messages = feed.events_of(&[], &[], &effects.messages);
        let (completion, result) = announce(feed, messages, completion.take().expect(PENDING), result.expect(PENDING));
        drop(round.locks);
        respond_when_visible(&reader.log, sequence, result, completion);
        Ok(effects)
    }

    /// Appends the changes as one batch. Takes the result and the completion only on success.
    fn write(
        &self,
        Effects { changes, expired, messages, needs_space, is_upkeep, .. }: &Effects,
        lookups: &mut Lookups<'_>,
        is_announced: bool,
        result: &mut Option<Result<Outcome>>,
        completion: &mut Option<Completion>,
    ) -> Result<()> {
        let Writer { reader, feed, .. } = &*self.writer;
        changes.iter().try_for_each(|change| self.writer.raise_version_for(change.into()))?;
        let purpose = purpose_of(
            changes.iter().map(Write::from),
            !needs_space || *is_upkeep && reader.log.space.is_read_only() && reader.log.admits_upkeep(),
        );
        // As on the direct path, the feed is asked under the locks of the shards whether it wants strings.
        let events = || if is_announced { feed.events_of(changes, expired, messages) } else { Vec::new() };
        let mut response = |events| {
            let (completion, result) = (completion.take().expect(PENDING), result.take().expect(PENDING));
            let (completion, result) = announce(feed, events, completion, result);
            PendingResponse { completion, result }
        };
        // Most requests change one key, and need none of the lists of a batch.
        if let [change] = &changes[..] {
            let (write, payload) = (Write::from(change), record::encode(change));
            let locked = self.writer.find_and_lock(reader.index.hash(write.key), write.key, lookups.take(write.key))?;
            let events = events();
            return self.writer.write_one(locked, write, &payload, purpose, || response(events));
        }
        let writes: Vec<Write<'_>> = changes.iter().map(Write::from).collect();
        let keys: Vec<&[u8]> = writes.iter().map(|write| write.key).collect();
        let hashes: Vec<KeyHash> = keys.iter().map(|key| reader.index.hash(key)).collect();
        let batch = EncodedBatch::of(&writes, &hashes, purpose);
        let (found, shards) = find_and_lock_all(reader, &keys, &hashes, |key| lookups.take(key))?;
        let events = events();
        self.writer.write_all(&batch, &found, shards, || response(events))
    }
}
