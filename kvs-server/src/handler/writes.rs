//! Defines `Writes`, which takes a request about keys to the store: [`Writes::submit`] runs or queues it, and
//! [`Writes::commit`] stores those that have waited as one batch. Reads come here too: one may remove an expired key.
//!
//! Invariants:
//! * a thread that has submitted a write [commits](super::write_coalescer) before it goes idle;
//! * if a round leaves writes in the queue, [`Writes::leftovers`] is notified.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_commands::{Command, Label, Request};
use kvs_engine::{Action, Backend, Completion, Operation, PlainSet, Work};
use kvs_protocol::Verb;
use tokio::sync::Notify;

use super::write_coalescer;
use crate::waiting::bursts::Try;

/// A request in the engine's terms.
pub(super) struct Submission {
    pub(super) work: Work,
    pub(super) completion: Completion,
    /// Whether the size of the reply is unknown until the request has run.
    pub(super) has_open_reply: bool,
}

impl From<Try> for Submission {
    fn from(Try { work, completion, has_open_reply }: Try) -> Self {
        Self { work, completion, has_open_reply }
    }
}

impl From<Submission> for Try {
    fn from(Submission { work, completion, has_open_reply }: Submission) -> Self {
        Self { work, completion, has_open_reply }
    }
}

pub(crate) struct Writes {
    store: Arc<dyn Backend>,
    is_of_group: bool,
    /// Whether the engine has queued a write that no running round has seen.
    has_queued: AtomicBool,
    pub(crate) leftovers: Notify,
}

impl Writes {
    pub(super) fn new(store: Arc<dyn Backend>, is_of_group: bool) -> Self {
        Self { store, is_of_group, has_queued: AtomicBool::new(false), leftovers: Notify::new() }
    }

    pub(crate) fn is_of_group(&self) -> bool {
        self.is_of_group
    }

    pub(crate) fn has_queued(&self) -> bool {
        self.has_queued.load(Ordering::Relaxed)
    }

    /// Whether a request may wait in the engine's queue. On a single server, it must be a write that depends on the
    /// values of its keys. In a group, reads share the confirmation of the leader, as writes share a commit.
    #[inline]
    pub(super) fn may_queue(&self, request: &Request) -> bool {
        match request {
            _ if self.is_of_group => true,
            Request::Verb(Verb::Update(_), _) => request.is_write() && request.label().0 != Label::Set,
            Request::Verb(Verb::SetIf { .. } | Verb::Take { .. }, _) => true,
            Request::Command(command) => command.needs_draft() && request.is_write(),
            // A transaction's other commands run at once, and so would pass the waiting writes.
            Request::Transaction(commands) => commands.iter().all(Command::needs_draft) && request.is_write(),
            _ => false,
        }
    }

    /// Passes a request to the store. Its completion gets the result when all that it has read or changed is durable.
    #[inline]
    pub(super) fn submit(&self, may_queue: bool, Submission { work, completion, has_open_reply }: Submission) {
        let needs_commit = may_queue || !matches!(&work, Work::Operation(operation) if is_read(operation));
        if needs_commit {
            write_coalescer::begin_write();
        }
        match work {
            work if may_queue => {
                if self.store.queue(work, completion, has_open_reply) {
                    self.has_queued.swap(true, Ordering::AcqRel);
                }
            }
            Work::Operation(operation) if !needs_commit => self.store.submit(operation, completion),
            work => self.store.enqueue(work, completion),
        }
    }

    /// Like [`submit`](Self::submit), for a [run](super::runs).
    pub(crate) fn submit_run(&self, works: Vec<Work>, completion: Completion) {
        write_coalescer::begin_write();
        if self.store.queue_run(works, completion) {
            self.has_queued.swap(true, Ordering::AcqRel);
        }
    }

    /// Submits the tries of a [burst](crate::waiting::bursts) in their order, and commits them.
    pub(crate) fn commit_tries(&self, tries: Vec<Try>) {
        tries.into_iter().for_each(|next| self.submit(true, next.into()));
        self.commit();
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

const fn is_read(operation: &Operation) -> bool {
    operation.is_read() || matches!(operation, Operation::Update { action: Action::ReadExpiry, .. })
}
