//! `Blocking` holds the blocking command of a connection, such as `BLPOP`. If a try finds nothing, the request is
//! *parked*: it stays pending, but is in no queue and on no thread. A wake-up puts it back into the pipeline.
//!
//! Invariants:
//! * a blocking command is a barrier, so it is the connection's last pending request;
//! * a timeout never interrupts a try, because the try may have taken an element;
//! * a client that has yielded an element to another member's client tries again before it times out;
//! * each try counts as newly received, so the metrics and the slow log exclude the time of the wait.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use kvs_commands::{Command, Failure, Registration, Registrations, Request, Wait};
use kvs_engine::Outcome;
use kvs_protocol::forwarded::AttemptCause;
use kvs_protocol::{ErrorCode, WireError};

use super::clock;
use super::pipeline::Pipeline;
use crate::responses::pending::{PendingRequest, Task};
use crate::responses::reply::Reply;
use crate::waiting::waiters::{Line, Ticket, Waiter, Waiters};

/// The memory that an awaited key takes besides the copies of its name, if no other client waits for it.
const KEY_OVERHEAD_BYTES: usize = 600;

/// A blocking command, from when it is read until it has its response.
pub(super) struct Blocking {
    command: Command,
    ticket: Ticket,
    /// `None` until the first try has found nothing.
    waiting: Option<Waiting>,
    registration: Registration,
    /// `None` during a try.
    parked: Option<PendingRequest>,
    /// After a yield: when the client takes the element itself.
    overdue_at: Option<Instant>,
}

/// A try that has got no element.
pub(super) struct Miss {
    pub(super) request: PendingRequest,
    pub(super) wait: Wait,
    /// See [`CommandResult::Blocked`](kvs_commands::CommandResult::Blocked).
    pub(super) is_yield: bool,
}

struct Waiting {
    waiter: Waiter,
    client: Arc<kvs_commands::Client>,
    deadline: Option<Instant>,
    /// The encoded reply after the deadline.
    otherwise: Vec<u8>,
}

impl Blocking {
    pub(super) fn new(command: &Command, waiters: &Waiters) -> Box<Self> {
        Box::new(Self {
            command: command.clone(),
            ticket: waiters.ticket(),
            waiting: None,
            registration: Registration::default(),
            parked: None,
            overdue_at: None,
        })
    }

    /// Registers the memory of a wait. Call it before [`park`](Self::park).
    ///
    /// # Errors
    /// The server has no room for the wait.
    pub(super) fn register(&mut self, miss: &mut Miss, all: &Arc<Registrations>) -> Result<(), WireError> {
        let keys = &mut miss.wait.keys;
        keys.sort_unstable();
        keys.dedup();

        let key_bytes: usize = keys.iter().map(|key| 2 * key.len() + KEY_OVERHEAD_BYTES).sum();
        self.registration.grow_to(miss.request.bytes + key_bytes, all)
    }

    /// Parks the request after a try has found nothing.
    pub(super) fn park(
        &mut self,
        Miss { request, wait, is_yield }: Miss,
        client: &Arc<kvs_commands::Client>,
        waiters: &Arc<Waiters>,
    ) {
        let Wait { mut keys, timeout, otherwise, retry_with, wakes_all } = wait;
        if !retry_with.is_empty() {
            self.command = self.command.with_words(&retry_with);
        }
        let waiting = self.waiting.get_or_insert_with(|| {
            client.set_blocked(true);
            let line = match self.command.consumer_group() {
                None if wakes_all => Line::Readers,
                group => Line::Takers(group.map(Arc::from).unwrap_or_default()),
            };
            keys.shrink_to_fit();
            let waiter = waiters.add(client.number, self.ticket, keys, self.command.awaited_kind(), line);
            let deadline = timeout.and_then(|timeout| request.received.checked_add(timeout));
            Waiting { waiter, client: Arc::clone(client), deadline, otherwise }
        });
        if waiting.waiter.end_try(is_yield) {
            // Further changes must not put off this time, because the older waiter may be gone.
            self.overdue_at.get_or_insert_with(|| clock::now() + waiters.yield_time());
        } else {
            self.overdue_at = None;
        }
        self.parked = Some(request);
    }

    pub(super) fn is_consumer(&self) -> bool {
        self.command.consumer_group().is_some()
    }

    pub(super) fn is_parked(&self) -> bool {
        self.parked.is_some()
    }

    /// When the parked request times out, or must be tried again.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let timeout_at = self.waiting.as_ref().filter(|_| self.is_parked())?.deadline;
        timeout_at.into_iter().chain(self.overdue_at).min()
    }

    /// Waits until the parked request is woken.
    pub(super) fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        let waiting = self.waiting.as_ref().filter(|_| self.is_parked());
        waiting.map_or(Poll::Pending, |waiting| waiting.waiter.poll(context))
    }

    /// Answers the parked request if its wait is over, or tries it again if it was woken. Returns `false` if the request
    /// must be abandoned instead, because `is_connected` has found the client gone.
    pub(super) fn resume(&mut self, pipeline: &mut Pipeline, now: Instant, is_connected: impl Fn() -> bool) -> bool {
        let (Some(waiting), true) = (&mut self.waiting, self.parked.is_some()) else { return true };
        let unblocked = waiting.waiter.unblocked();
        let has_timed_out = waiting.deadline.is_some_and(|deadline| deadline <= now);
        let is_overdue = self.overdue_at.is_some_and(|at| at <= now || has_timed_out);
        let is_over = unblocked.is_some() || has_timed_out && !is_overdue;
        if !is_over && !waiting.waiter.take_turn() && !is_overdue {
            return true;
        }
        if !is_over && !is_connected() {
            return false;
        }
        let request =
            PendingRequest { received: now, is_confirmed: None, ..self.parked.take().expect("the request is parked") };
        if !is_over {
            let cause = if is_overdue { AttemptCause::Overdue } else { AttemptCause::Woken };
            pipeline.waiting.push_back((request, Task::Run(Request::Command(self.command.retried(cause)))));
        } else if unblocked == Some(true) {
            let text = "UNBLOCKED client unblocked via CLIENT UNBLOCK".to_owned();
            pipeline.responses.answer(request, Reply::Failed(Failure { code: ErrorCode::InvalidRequest, text }), now);
        } else {
            let otherwise = Outcome::Value(Some(std::mem::take(&mut waiting.otherwise)));
            pipeline.responses.answer(request, Reply::Engine(Ok(otherwise)), now);
        }
        true
    }

    /// Drops the parked request without a response.
    pub(super) fn abandon(self, pipeline: &mut Pipeline) {
        self.parked.inspect(|request| pipeline.release(request));
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.client.set_blocked(false);
    }
}
