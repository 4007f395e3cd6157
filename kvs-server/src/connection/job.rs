//! Runs the waiting requests of one connection as a `Job`, on a thread that the pool chooses. The job passes each
//! request to the handler, which reads or writes the store. A slow request, such as a scan, moves to a separate thread.
//! A request that waits for a flush keeps its job, but no thread.
//! If records are not in memory, another thread reads them, and the requests run in the connection's next job.
//!
//! Invariant: each request that a job has begun gets a reply. When the job ends, the remaining requests return to the
//! connection. Both rules also hold if the pool refuses the job or the job panics.

use std::sync::Arc;
use std::time::Instant;

use kvs_commands::{CommandId, Request};
use kvs_engine::{Complete as _, DiskRead, Run};
use kvs_protocol::{ErrorCode, Verb, WireError};

use super::client::Client;
use crate::access::Session;
use crate::handler::flush_waits::{Postponed, Sequel};
use crate::handler::{Handler, PREFETCHED_REQUESTS};
use crate::limits::TURN_TIME;
use crate::responses::ResponseQueue;
use crate::responses::pending::{Task, WaitingRequests};
use crate::responses::reply::{Reply, internal_error};

/// A job that runs the waiting requests of one connection.
pub(super) struct Job {
    handler: Arc<Handler>,
    session: Arc<Session>,
    responses: Arc<ResponseQueue>,
    /// Whether the job runs on a thread that serves sockets, which commits the job's writes when it becomes idle. On any
    /// other thread, the job commits its writes when it ends.
    is_inline: bool,
    waiting: WaitingRequests,
    /// The sequence number of the request that is running.
    current: Option<u64>,
    /// When that request was first postponed.
    postponed_at: Option<Instant>,
}

/// How a job goes on after it has begun a request.
enum Step {
    Next,
    End,
    /// The request with this number must run on another thread.
    Slow(u64, Box<Request>, Option<CommandId>),
    /// The request with this number must wait for a flush.
    Postpone(u64, Box<Postponed>, Option<CommandId>),
}

impl Job {
    pub(super) fn new(client: &Client, responses: Arc<ResponseQueue>, waiting: WaitingRequests) -> Self {
        let (handler, session) = (Arc::clone(&client.shared.handler), Arc::clone(&client.session));
        Self {
            handler,
            session,
            responses,
            is_inline: client.shared.pool.is_inline(),
            waiting,
            current: None,
            postponed_at: None,
        }
    }

    /// Runs requests until the response queue has no room for more values, or for at most [`TURN_TIME`].
    pub(super) fn run(mut self) {
        let began = Instant::now();
        let mut now = began;
        // Requests that have arrived during a confirmation need another one, so they wait for the next job.
        let is_confirmed = self.waiting.front().and_then(|(request, _)| request.is_confirmed);
        self.responses.lane().inspect(|lane| lane.set_confirmed(is_confirmed == Some(true)));

        let mut prefetched = 0;
        loop {
            if prefetched == 0 {
                if let Some(read) = self.next_disk_read() {
                    return self.end_after(read);
                }
                self.handler.prefetch(&self.waiting);
                prefetched = PREFETCHED_REQUESTS;
            }

            if let Some(count) = self.begin_run(prefetched, now) {
                prefetched -= count;
            } else {
                prefetched -= 1;
                match self.begin_one(is_confirmed, now) {
                    Step::Next => {}
                    Step::End => return,
                    Step::Slow(number, request, sent_as) => return self.run_slowly(number, *request, sent_as),
                    Step::Postpone(number, postponed, sent_as) => return self.postpone(number, *postponed, sent_as),
                }
            }
            if self.waiting.is_empty() {
                return;
            }

            // The request may have taken long, for example for a disk read. Check whether earlier writes are due for a
            // commit.
            now = Instant::now();
            self.handler.commit_if_due(|| now);
            if now.duration_since(began) >= TURN_TIME {
                return;
            }
        }
    }

    /// Submits up to `max` consecutive writes as a run, if there are several. Returns their number.
    fn begin_run(&mut self, max: usize, now: Instant) -> Option<usize> {
        let (first, works) = self.handler.take_run(&mut self.waiting, max, &self.session, &self.responses)?;
        let (number, count) = (first.number, works.len());
        self.responses.begin(first, now);
        self.handler.writes.submit(Run::of_writes(works, self.responses.completion(number)));
        Some(count)
    }

    /// Runs or submits the next request, if it may begin and has this confirmation.
    fn begin_one(&mut self, is_confirmed: Option<bool>, now: Instant) -> Step {
        let admission = self.handler.admission(&self.responses);
        let next = self.waiting.pop_front_if(|next| next.0.is_confirmed == is_confirmed && admission.may_begin(next));
        let (pending, request) = match next {
            Some((pending, Task::Run(request))) => (pending, request),
            Some((pending, Task::Refuse(error))) => {
                self.responses.refuse(pending, error, now);
                return Step::Next;
            }
            None => return Step::End,
        };

        let (number, sent_as) = (pending.number, pending.format.command());
        self.responses.begin(pending, now);
        self.current = Some(number);
        if self.handler.is_slow(&request) {
            return Step::Slow(number, Box::new(request), sent_as);
        }
        if let Some(wait) = self.handler.wait_before(&request) {
            return Step::Postpone(number, Box::new(Postponed::before(request, wait)), sent_as);
        }

        // Skip `has_room` after a `set`. The check takes a lock, and the response to a `set` contains no value.
        let has_value = !matches!(request, Request::Verb(Verb::Set { .. }, _));
        let postponed = self.handler.handle(request, sent_as, number, &self.session, &self.responses);
        debug_assert!(postponed.is_none(), "only a slow request is postponed when it has run");
        self.current = None;
        let is_full = has_value && !self.waiting.is_empty() && !self.responses.has_room();
        if is_full { Step::End } else { Step::Next }
    }

    /// The read that the next requests would wait for: first for their keys, and then for pages of collections.
    fn next_disk_read(&mut self) -> Option<Box<dyn DiskRead>> {
        let Self { handler, session, waiting, .. } = self;
        let of_keys = handler.disk.for_keys(waiting.iter().take(PREFETCHED_REQUESTS));
        of_keys.or_else(|| handler.disk.for_pages(waiting.iter_mut().take(PREFETCHED_REQUESTS), session))
    }

    /// Ends the job after `read`, which is for its next requests. The thread that waits does not run them, because
    /// other reads of its batch would wait meanwhile.
    pub(super) fn end_after(mut self, read: Box<dyn DiskRead>) {
        if !self.is_inline {
            self.handler.writes.commit();
        }
        self.waiting.iter_mut().take(PREFETCHED_REQUESTS).for_each(|(request, _)| request.has_waited_for_disk = true);
        Arc::clone(&self.handler).disk.hold_during(self, read);
    }

    /// Ends the job when a majority has confirmed the leader for its requests, or has failed to.
    pub(super) fn end_after_confirmation(mut self) {
        Arc::clone(&self.handler).confirm(move |is_confirmed| {
            self.waiting.iter_mut().for_each(|(request, _)| request.is_confirmed = Some(is_confirmed));
            drop(self);
        });
    }

    /// Runs a request that may wait for the disk, on a thread that may block. Later requests wait for the next job.
    fn run_slowly(mut self, number: u64, request: Request, sent_as: Option<CommandId>) {
        self.handler.writes.commit();
        self.is_inline = false;
        Arc::clone(&self.handler).spawn_slow(move || {
            match self.handler.handle(request, sent_as, number, &self.session, &self.responses) {
                Some(postponed) => self.postpone(number, *postponed, sent_as),
                None => self.finish(),
            }
        });
    }

    /// Goes on with a request when its flushes have ended.
    fn postpone(mut self, number: u64, postponed: Postponed, sent_as: Option<CommandId>) {
        self.handler.writes.commit();
        let since = *self.postponed_at.get_or_insert_with(Instant::now);
        self.session.runtime().clone().spawn(async move {
            match self.handler.resume(postponed, since).await {
                Sequel::Run(request) => self.run_slowly(number, request, sent_as),
                Sequel::Reply(reply) => {
                    self.responses.finish(number, reply);
                    self.finish();
                }
            }
        });
    }

    /// Ends the job after its running request has been answered or submitted.
    fn finish(mut self) {
        self.current = None;
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(number) = self.current {
            let error = if std::thread::panicking() { internal_error() } else { queue_is_full() };
            self.responses.finish(number, Reply::Refused(error));
        }
        if !self.is_inline {
            self.handler.writes.commit();
        }
        self.responses.end_job(std::mem::take(&mut self.waiting));
    }
}

/// The error for a request that is refused because the thread pool's queue is full.
pub(super) fn queue_is_full() -> WireError {
    WireError::new(ErrorCode::Busy, "the pool's queue is full; try again later")
}
