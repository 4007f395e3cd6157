//! `Job`: runs the waiting requests of one connection, on a thread that the pool chooses.
//!
//! Invariant: however a job ends (completed, refused or by a panic), each request that it has begun gets a reply or
//! waits for the next job, and the connection is notified.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use kvs_protocol::{ErrorCode, Verb, WireError};

use crate::access::Session;
use crate::handler::{Handler, PREFETCHED_REQUESTS};
use crate::limits::TURN_TIME;
use crate::responses::reply::Reply;
use crate::responses::{BegunRequest, ResponseQueue};

/// The work on one connection's requests.
pub(super) struct Job {
    pub(super) handler: Arc<Handler>,
    pub(super) session: Arc<Session>,
    pub(super) responses: Arc<ResponseQueue>,
    /// The job runs on a thread that serves sockets. Writes are committed when that thread has nothing else to do.
    pub(super) is_inline: bool,
    /// Requests that the job has begun and not completed.
    pub(super) begun: VecDeque<BegunRequest>,
    /// The number of the request that is running.
    pub(super) current: Option<u64>,
}

impl Job {
    /// Runs requests while the connection has room for their values, but not so long that other connections must wait.
    pub(super) fn run(mut self) {
        let began = Instant::now();
        let (mut now, mut is_first) = (began, true);
        while now.duration_since(began) < TURN_TIME {
            self.responses.begin_requests(PREFETCHED_REQUESTS, now, &mut self.begun);
            let has_more = self.begun.len() == PREFETCHED_REQUESTS;
            self.handler.prefetch(self.begun.iter().map(|(_, verb)| verb));
            let mut has_room = self.responses.has_room();
            while has_room && let Some((number, verb)) = self.begun.pop_front() {
                self.current = Some(number);
                if self.handler.is_slow(&verb) {
                    return self.run_slowly(number, verb);
                }
                if is_first {
                    is_first = false;
                } else {
                    // The previous request may have read from the disk, which can take longer than a write may wait for
                    // its commit.
                    self.handler.commit_if_due(Instant::now);
                }
                // The response to a set has no value, so it leaves the room as it is.
                let has_value = !matches!(verb, Verb::Set { .. });
                self.do_request(number, verb);
                has_room = !has_value || self.responses.has_room();
            }
            if !has_more || !self.begun.is_empty() {
                return;
            }
            now = Instant::now();
        }
    }

    fn do_request(&mut self, number: u64, verb: Verb) {
        self.handler.handle(verb, number, &self.session, &self.responses);
        self.current = None;
    }

    /// Runs a request that may wait for the disk, on a thread that may block. Later requests wait for the next job.
    fn run_slowly(mut self, number: u64, verb: Verb) {
        self.handler.commit();
        let handler = Arc::clone(&self.handler);
        handler.spawn_slow(move || self.do_request(number, verb));
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some(number) = self.current {
            let refused = || Reply::Refused(WireError::new(ErrorCode::Busy, QUEUE_IS_FULL));
            self.responses.finish(number, if std::thread::panicking() { Reply::fault() } else { refused() });
        }
        if !self.is_inline {
            self.handler.commit();
        }
        self.responses.end_job(&mut self.begun);
    }
}

/// The error of a request for which the pool has no room.
pub(super) const QUEUE_IS_FULL: &str = "the pool's queue is full; try again later";
