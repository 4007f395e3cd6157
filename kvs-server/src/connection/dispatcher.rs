//! Passes the waiting requests of a connection to the thread pool as one job, and retries while the pool is full or
//! the first request may not begin.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_commands::Request;

use super::buffers::Buffers;
use super::client::Client;
use super::fast_path::{self, Rest};
use super::job::{Job, queue_is_full};
use super::pipeline::Pipeline;
use crate::limits::{IN_FLIGHT_RETRY, QUEUE_DEADLINE, QUEUE_RETRY};
use crate::responses::pending::Task;

/// How often a `PUBLISH` checks whether the earlier input of subscribers has run.
const PUBLISH_RETRY: Duration = Duration::from_micros(100);

/// Starts the jobs of one connection.
pub(super) struct Dispatcher {
    client: Arc<Client>,
    /// The time at which the pool first refused the job, and the time of the next retry.
    backoff: Option<(Instant, Instant)>,
    /// When to check again whether the first request [may begin](crate::handler::Handler::admission).
    recheck_at: Option<Instant>,
}

impl Dispatcher {
    pub(super) fn new(client: Arc<Client>) -> Self {
        Self { client, backoff: None, recheck_at: None }
    }

    /// When to retry a job that could not start.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.backoff.map(|(_, retry_at)| retry_at).or(self.recheck_at)
    }

    pub(super) fn may_start_job(&self) -> bool {
        self.recheck_at.is_none() && self.backoff.is_none_or(|(_, retry_at)| Instant::now() >= retry_at)
    }

    /// Runs the waiting requests, on the fast path if possible and otherwise in a job. Returns `true` if requests may
    /// have run during the call.
    pub(super) fn run_requests(&mut self, buffers: &mut Buffers, now: Instant) -> bool {
        buffers.pipeline.reclaim();
        self.recheck_at = None;
        if buffers.pipeline.waiting.is_empty() {
            return false;
        }
        match fast_path::serve_waiting_reads(&self.client, buffers, now) {
            Rest::WaitsForTurn => return true,
            Rest::WaitsForDisk(read) if buffers.pipeline.needs_job() => {
                self.job(&mut buffers.pipeline).end_after(read);
                return true;
            }
            Rest::WaitsForConfirmation if buffers.pipeline.needs_job() => {
                self.job(&mut buffers.pipeline).end_after_confirmation();
                return true;
            }
            Rest::WaitsForDisk(_) | Rest::WaitsForConfirmation | Rest::MayRun => {}
        }
        let (shared, pipeline) = (&self.client.shared, &mut buffers.pipeline);
        pipeline.complete_refused(now);
        if !pipeline.needs_job() || !self.may_start_job() {
            return false;
        }
        if !shared.handler.admission(&pipeline.responses).may_begin(&pipeline.waiting[0]) {
            (self.backoff, self.recheck_at) = (None, Some(now + IN_FLIGHT_RETRY));
            return false;
        }
        if self.would_pass_subscriber(pipeline) {
            (self.backoff, self.recheck_at) = (None, Some(now + PUBLISH_RETRY));
            return false;
        }

        let job = self.job(pipeline);
        let is_accepted = shared.pool.spawn(move || job.run()).is_ok();
        // If the job ran inline or the pool refused it, the job has already ended. Take back its remaining requests.
        pipeline.reclaim();
        if is_accepted {
            self.backoff = None;
            return true;
        }
        // Retry until `QUEUE_DEADLINE` before sending the error `busy`. An immediate error would not reduce the load:
        // clients resend refused requests at once, and a refusal costs as much as running the request.
        let now = Instant::now();
        let since = self.backoff.map_or(now, |(since, _)| since);
        let gives_up = now >= since + QUEUE_DEADLINE;
        self.backoff = (!gives_up).then_some((since, now + QUEUE_RETRY));
        if gives_up {
            shared.metrics.pool.refused();
            for (_, work) in &mut pipeline.waiting {
                if work.request().is_some_and(|request| !request.has_taken_effect()) {
                    *work = Task::Refuse(queue_is_full());
                }
            }
            pipeline.complete_refused(now);
        }
        false
    }

    /// Whether a waiting `PUBLISH` has [arrived](crate::waiting::arrivals) after input of a subscriber that has not run.
    /// In a group, the message's way through the log takes long enough.
    fn would_pass_subscriber(&self, pipeline: &Pipeline) -> bool {
        let handler = &self.client.shared.handler;
        let arrivals = &handler.waiting().arrivals;
        if !arrivals.has_any() || handler.deployment.queues_all_requests {
            return false;
        }
        let last = pipeline.waiting.iter().rfind(|(_, task)| task.request().is_some_and(Request::publishes));
        last.is_some_and(|(publish, _)| arrivals.has_earlier(publish.received, self.client.number))
    }

    fn job(&self, pipeline: &mut Pipeline) -> Job {
        Job::new(&self.client, Arc::clone(&pipeline.responses), pipeline.lend())
    }
}
