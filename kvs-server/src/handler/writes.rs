//! Defines `Writes`, which takes a request about keys to the store: [`Writes::submit`] runs or queues it, and
//! [`Writes::commit`] stores those that have waited as one batch. Reads come here too: one may remove an expired key.
//!
//! Invariants:
//! * a thread that has submitted a write [commits](super::write_coalescer) before it goes idle;
//! * if a round leaves writes in the queue, [`Writes::leftovers`] is notified.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_commands::{Command, Label, Request};
use kvs_engine::{Backend, Completion, PlainSet, Run, Start};
use kvs_protocol::Verb;
use tokio::sync::Notify;

use super::deployment::Deployment;
use super::write_coalescer;

pub(crate) struct Writes {
    store: Arc<dyn Backend>,
    queues_all_requests: bool,
    /// Whether the engine has queued a write that no running round has seen.
    has_queued: AtomicBool,
    pub(crate) leftovers: Notify,
}

impl Writes {
    pub(super) fn new(store: Arc<dyn Backend>, Deployment { queues_all_requests, .. }: Deployment) -> Self {
        Self { store, queues_all_requests, has_queued: AtomicBool::new(false), leftovers: Notify::new() }
    }

    pub(crate) fn has_queued(&self) -> bool {
        self.has_queued.load(Ordering::Relaxed)
    }

    /// Whether a request may wait in the engine's queue. On a single server, it must be a write that depends on the
    /// values of its keys. In a group, reads share the confirmation of the leader, as writes share a commit.
    #[inline]
    pub(super) fn may_queue(&self, request: &Request) -> bool {
        match request {
            _ if self.queues_all_requests => true,
            Request::Verb(Verb::Update(_), _) => request.is_write() && request.label().0 != Label::Set,
            Request::Verb(Verb::SetIf { .. } | Verb::Take { .. }, _) => true,
            Request::Command(command) => command.needs_draft() && request.is_write(),
            // A transaction's other commands run at once, and so would pass the waiting writes.
            Request::Transaction(commands) => commands.iter().all(Command::needs_draft) && request.is_write(),
            _ => false,
        }
    }

    /// When a request begins.
    #[inline]
    pub(super) fn start_of(&self, request: &Request) -> Start {
        match self.may_queue(request) {
            false => Start::Now,
            true if request.has_open_reply() => Start::InRoundWithMemory,
            true => Start::InRound,
        }
    }

    /// Passes requests to the store. Their completion gets the result when all that they have read or changed is durable.
    #[inline]
    pub(crate) fn submit(&self, run: Run) {
        if !run.is_lone_get() {
            write_coalescer::begin_write();
        }
        if self.store.begin(run) {
            self.has_queued.swap(true, Ordering::AcqRel);
        }
    }

    /// The shortcut for plain sets; see [`Backend::enqueue_sets`](kvs_engine::Backend::enqueue_sets).
    pub(super) fn submit_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion) {
        write_coalescer::begin_write();
        self.store.enqueue_sets(sets, completion_for);
    }

    /// If this thread has writes, runs the next round, which appends one batch to the log, and requests the fsync.
    pub(crate) fn commit(&self) {
        if write_coalescer::take_writes() {
            if self.has_queued() {
                self.run_round();
            }
            self.store.kick();
        }
    }

    /// Like [`commit`](Self::commit), for the writes that a round has left.
    pub(crate) fn commit_leftovers(&self) {
        write_coalescer::begin_write();
        self.commit();
    }

    /// Waits for a running round, and runs the next one. The caller must request the commit.
    pub(super) fn run_round(&self) {
        // The swaps order this round after each write that has set the flag.
        self.has_queued.swap(false, Ordering::AcqRel);
        if self.store.run_queued() {
            self.has_queued.swap(true, Ordering::AcqRel);
            self.leftovers.notify_one();
        }
    }
}
