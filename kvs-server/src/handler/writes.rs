//! Defines `Writes`, which takes a request about keys to the store: [`Writes::submit`] sends it on its [`Way`],
//! and [`Writes::commit`] stores those that have waited as one batch. Reads come here too: one may remove an expired key.
//!
//! Invariant: a thread that has submitted a write [commits](super::write_coalescer) before it goes idle.

use std::sync::Arc;

use kvs_commands::Request;
use kvs_engine::dynamic::Store;
use kvs_engine::{Action, Completion, Operation, PlainSet, Work};

use super::rounds::{MAX_WRITES_OF_CONNECTION, RoundQueue, joins_round};
use super::write_coalescer;
use crate::responses::ResponseQueue;

/// Where a request waits before it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// Nowhere: reads, plain sets and removals, and all requests of the engine `sled`.
    AtOnce,
    /// In this server's queue, for the next round.
    Round,
    /// In the queue of the group, whose leader runs the round.
    Group,
}

/// A request in the engine's terms.
pub(super) struct Submission {
    pub(super) work: Work,
    pub(super) completion: Completion,
    /// Whether the size of the reply is unknown until the request has run.
    pub(super) has_open_reply: bool,
}

pub(crate) struct Writes {
    store: Arc<dyn Store>,
    rounds: RoundQueue,
    /// The way of a write that depends on the values of its keys.
    way: Way,
}

impl Writes {
    pub(super) fn new(store: Arc<dyn Store>, is_replicated: bool) -> Self {
        let way = match (is_replicated, store.has_rounds()) {
            (true, _) => Way::Group,
            (false, true) => Way::Round,
            (false, false) => Way::AtOnce,
        };
        Self { store, rounds: RoundQueue::default(), way }
    }

    pub(crate) fn is_of_group(&self) -> bool {
        self.way == Way::Group
    }

    pub(crate) const fn rounds(&self) -> &RoundQueue {
        &self.rounds
    }

    #[inline]
    pub(super) fn way_of(&self, request: &Request) -> Way {
        if self.way == Way::Round && !joins_round(request) { Way::AtOnce } else { self.way }
    }

    /// Sends a request on its way. Its completion gets the result when all that it has read or changed is durable.
    #[inline]
    pub(super) fn submit(&self, way: Way, Submission { work, completion, has_open_reply }: Submission) {
        // In a group, reads share the confirmation of the leader, as writes share a commit.
        let needs_commit = way != Way::AtOnce || !matches!(&work, Work::Operation(operation) if is_read(operation));
        if needs_commit {
            write_coalescer::begin_write();
        }
        match (way, work) {
            (Way::Round, work) => self.rounds.join(work, completion, has_open_reply),
            (_, Work::Operation(operation)) if needs_commit => self.store.enqueue(operation, completion),
            (_, Work::Operation(operation)) => self.store.submit(operation, completion),
            (_, Work::Program(program)) => self.store.run(program, completion),
        }
    }

    /// The shortcut for plain sets; see [`KvsEngine::enqueue_sets`](kvs_engine::KvsEngine::enqueue_sets).
    pub(super) fn submit_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        write_coalescer::begin_write();
        self.store.enqueue_sets(sets, completion_for);
    }

    /// If this thread has writes, runs the next round, which appends one batch to the log, and requests the fsync.
    pub(crate) fn commit(&self) {
        if write_coalescer::take_writes() {
            if self.rounds.has_waiting() {
                self.rounds.run_next(&*self.store);
            }
            self.store.kick();
        }
    }

    /// Like [`commit`](Self::commit), for the writes that a round has left.
    pub(crate) fn commit_leftovers(&self) {
        write_coalescer::begin_write();
        self.commit();
    }

    /// Whether a request may begin after the writes of its connection that wait for a round. Runs that round, unless
    /// the request can join it.
    #[inline]
    pub(super) fn may_follow(&self, request: &Request, responses: &ResponseQueue) -> bool {
        // A request that has taken effect only changes the session, as `MULTI` does.
        if self.way != Way::Round || responses.waiting_writes() == 0 || request.has_taken_effect() {
            return true;
        }
        let max_writes = if joins_round(request) { MAX_WRITES_OF_CONNECTION - 1 } else { 0 };
        if responses.waiting_writes() > max_writes {
            write_coalescer::begin_write();
            self.rounds.run_next(&*self.store);
        }
        responses.waiting_writes() <= max_writes
    }
}

const fn is_read(operation: &Operation) -> bool {
    matches!(operation, Operation::Get { .. } | Operation::Update { action: Action::ReadExpiry, .. })
}
