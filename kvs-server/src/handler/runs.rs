//! Submits consecutive short writes of a Redis client as one *run*, which has one place in the response queue, one in
//! the engine's queue, and one completion.
//!
//! Invariant: a run is no transaction. Each request is admitted and authorized by itself, and keeps its own undo,
//! result, events, metrics and entry in the slow log.

use std::sync::Arc;

use kvs_commands::json::operation_of;
use kvs_commands::{Batch, Client, Request, Rights};
use kvs_engine::Work;

use super::Handler;
use crate::access::Session;
use crate::responses::ResponseQueue;
use crate::responses::pending::{PendingRequest, Task, WaitingRequest, WaitingRequests};

/// A larger request runs alone, so that other clients can pass it. The size is that of [`PendingRequest::bytes`].
const MAX_REQUEST_BYTES: usize = 4096;

impl Handler {
    /// Removes the run at the front of `waiting`, of at most `max` requests. Returns its entry for the response
    /// queue, and the work of each request.
    pub(crate) fn take_run(
        &self,
        waiting: &mut WaitingRequests,
        max: usize,
        session: &Session,
        responses: &ResponseQueue,
    ) -> Option<(PendingRequest, Vec<Work>)> {
        let client = responses.resp_client.get()?;
        let joins = |next: &&WaitingRequest| self.may_join_run(next);
        let length = waiting.iter().take(max).take_while(joins).count();
        if length < 2 || !self.store.has_queue() {
            return None;
        }

        let admission = self.admission(responses);
        let mut works = Vec::with_capacity(length);
        let mut take_next = || {
            let next @ (pending, task) = waiting.front()?;
            let rights = session.rights_for(task.request()?, pending.format.command())?;
            if !admission.may_begin(next) {
                return None;
            }
            let Some((pending, Task::Run(request))) = waiting.pop_front() else { unreachable!("it was the front") };
            works.push(self.work_in_run(request, rights, client));
            Some(pending)
        };

        let mut first = take_next()?;
        std::iter::from_fn(take_next).take(length - 1).for_each(|next| first.extend_run(next));
        Some((first, works))
    }

    fn may_join_run(&self, (pending, task): &WaitingRequest) -> bool {
        let fits = pending.is_write && !pending.has_open_reply && pending.bytes <= MAX_REQUEST_BYTES;
        fits && task.request().is_some_and(|request| request.may_join_run() && self.writes.may_queue(request))
    }

    fn work_in_run(&self, request: Request, rights: Rights, client: &Client) -> Work {
        self.waiting.waiters.expect_push(&request);
        match request {
            Request::Verb(verb, _) => Work::Operation(operation_of(verb).expect("the verb writes a key")),
            Request::Command(command) => {
                let batch = Batch::of_command(command, client.version(), Arc::clone(&self.scripts));
                Work::Program(self.program_of(batch, rights, client))
            }
            _ => unreachable!("no other request joins a run"),
        }
    }
}
