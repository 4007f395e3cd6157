//! Tracks the pending requests of a connection and their memory, without a lock. A request passes through two queues.
//! It stays in `Pipeline::waiting` until it starts to run, and then in the [`ResponseQueue`] until its response is
//! written.
//!
//! Invariant: a connection has at most one job. The job borrows the waiting requests, and returns those that it has not
//! started. While the job exists, requests start only inside the job.

use std::sync::Arc;
use std::time::Instant;

use kvs_engine::Completion;
use kvs_protocol::Verb;

use super::payload::payload_bytes;
use super::subscribing::Subscribing;
use crate::diagnostics::slowlog::Times;
use crate::limits::MAX_PAGE_WAITS;
use crate::responses::ResponseQueue;
use crate::responses::pending::{PendingRequest, ResponseFormat, Task, WaitingRequests};
use crate::responses::reply::Reply;
use kvs_commands::{Format, Label, Reads, Request};

/// The memory that the queue entries of a pending request use, in bytes. It excludes the key and the value.
const REQUEST_OVERHEAD_BYTES: usize = 256;
/// The number of requests for which an idle connection keeps capacity in its queue.
const SPARE_REQUESTS: usize = 32;

/// The pending requests of one connection.
pub(super) struct Pipeline {
    pub(super) waiting: WaitingRequests,
    pub(super) responses: Arc<ResponseQueue>,
    /// The operation and arrival time of the first request that a job has borrowed; `None` if there is no job.
    lent: Option<(Label, Instant)>,
    /// The number of pending requests in both queues and in the job.
    len: usize,
    /// The memory of all pending requests, in bytes.
    bytes: usize,
    /// The sequence number of the last request.
    last: u64,
    last_is_barrier: bool,
    pub(super) subscribing: Subscribing,
}

impl Pipeline {
    pub(super) fn new(responses: Arc<ResponseQueue>) -> Self {
        Self {
            waiting: WaitingRequests::new(),
            responses,
            lent: None,
            len: 0,
            bytes: 0,
            last: 0,
            last_is_barrier: false,
            subscribing: Subscribing::default(),
        }
    }

    /// Adds a request. A refused request is queued too, so that its error response is sent in order.
    pub(super) fn push(&mut self, work: Task, format: ResponseFormat, received: Instant) {
        let ((operation, weight), payload_bytes, is_barrier) = match &work {
            Task::Run(request) => (request.label(), payload_bytes(request), request.is_barrier()),
            Task::Refuse(error) => ((Label::Invalid, 1), error.message.len(), false),
        };
        let (is_write, bytes) = (work.request().is_some_and(Request::is_write), REQUEST_OVERHEAD_BYTES + payload_bytes);
        self.last += 1;
        self.last_is_barrier = is_barrier;
        self.len += 1;
        self.bytes += bytes;
        let mut request = PendingRequest {
            number: self.last,
            count: 1,
            later: Vec::new(),
            operation,
            weight,
            is_write,
            has_open_reply: work.request().is_some_and(Request::has_open_reply),
            has_waited_for_disk: false,
            awaits_earlier: false,
            page_waits_left: MAX_PAGE_WAITS,
            is_confirmed: None,
            format,
            bytes,
            received,
        };
        self.subscribing.add(&mut request, &work);
        self.waiting.push_back((request, work));
    }

    /// Adds `count` SETs of `bytes` bytes, which the engine has enqueued already. Returns their completion.
    pub(super) fn begin_sets(&mut self, count: usize, bytes: usize, format: Format, now: Instant) -> Completion {
        let (number, bytes) = (self.skip(count), bytes + REQUEST_OVERHEAD_BYTES * count);
        self.last_is_barrier = false;
        self.len += count;
        self.bytes += bytes;
        let count = u32::try_from(count).expect("the batch is short");
        let request = PendingRequest {
            number,
            count,
            later: Vec::new(),
            operation: Label::Set,
            weight: count,
            is_write: true,
            has_open_reply: false,
            has_waited_for_disk: false,
            awaits_earlier: false,
            page_waits_left: 0,
            is_confirmed: None,
            format: ResponseFormat::Resp(format),
            bytes,
            received: now,
        };
        self.responses.begin(request, now);
        self.responses.completion(number)
    }

    /// Assigns sequence numbers to `count` requests that bypass the waiting ones, and returns the first number.
    pub(super) fn skip(&mut self, count: usize) -> u64 {
        let first = self.last + 1;
        self.last += count as u64;
        first
    }

    /// Removes the first `count` waiting requests, whose responses are written.
    pub(super) fn remove_waiting(&mut self, count: usize) {
        for _ in 0..count {
            let (request, _) = self.waiting.pop_front().expect("each response belongs to a waiting request");
            self.release(&request);
        }
    }

    /// Whether the first waiting request can run in a new job.
    pub(super) fn needs_job(&self) -> bool {
        self.lent.is_none() && !self.waiting.is_empty() && self.has_room()
    }

    /// Hands the waiting requests to a new job.
    pub(super) fn lend(&mut self) -> WaitingRequests {
        self.lent = self.waiting.front().map(|(first, _)| (first.operation, first.received));
        std::mem::take(&mut self.waiting)
    }

    /// Takes back the requests that the job has not begun, if the job has ended.
    pub(super) fn reclaim(&mut self) {
        if self.lent.is_some()
            && let Some(mut returned) = self.responses.take_returned()
        {
            returned.append(&mut self.waiting);
            self.waiting = returned;
            self.lent = None;
        }
    }

    /// Completes the refused requests at the front, which need no job.
    pub(super) fn complete_refused(&mut self, now: Instant) {
        while self.is_first_refused()
            && let Some((request, Task::Refuse(error))) = self.waiting.pop_front()
        {
            self.responses.refuse(request, error, now);
        }
    }

    fn is_first_refused(&self) -> bool {
        self.lent.is_none() && self.waiting.front().is_some_and(|(_, work)| matches!(work, Task::Refuse(_)))
    }

    /// Takes the first request, if it is completed.
    pub(super) fn take_done(&mut self) -> Option<(PendingRequest, Reply, Times)> {
        if self.are_all_waiting() { None } else { self.responses.take_done() }
    }

    /// Subtracts a request from the pipeline's request count and memory, after its response is written.
    pub(super) fn release(&mut self, request: &PendingRequest) {
        self.len -= request.count as usize;
        self.bytes -= request.bytes;
        self.subscribing.release(request);
    }

    /// A batch of the reads at the front of the waiting requests that have this
    /// [confirmation](PendingRequest::is_confirmed).
    pub(super) fn waiting_reads(&self, is_confirmed: Option<bool>) -> Reads<'_> {
        let mut reads = Reads::default();
        for (pending, work) in &self.waiting {
            if reads.is_full() || pending.is_confirmed != is_confirmed || !add_read(&mut reads, work, &pending.format) {
                break;
            }
        }
        reads
    }

    /// Whether the next requests include a read that a leader could serve from its store, once it is confirmed.
    pub(super) fn needs_confirmation(&self) -> bool {
        /// Fewer reads before a write share its round, which saves their round trip.
        const MIN_READS: usize = 4;
        let reads = self.waiting.iter().take_while(|(request, _)| !request.is_write && request.is_confirmed.is_none());
        let mut reads = reads.filter_map(|(_, work)| work.request());
        self.responses.waiting_writes() == 0
            && !self.waiting.iter().take(MIN_READS).any(|(request, _)| request.is_write)
            && reads.any(|read| read.keys().next().is_some() && !read.is_slow(true))
    }

    /// Whether all pending requests are still waiting to start. In that case, the first one may get its response at
    /// once.
    pub(super) fn are_all_waiting(&self) -> bool {
        self.len == self.waiting.len()
    }

    /// Whether no request waits, and no job is running.
    pub(super) fn have_all_begun(&self) -> bool {
        self.waiting.is_empty() && self.lent.is_none()
    }

    /// Whether the response queue has room for the value of another request.
    pub(super) fn has_room(&self) -> bool {
        self.are_all_waiting() || self.responses.has_room()
    }

    /// Whether a job has ended, a response is ready, or a request can begin. A ready response counts only if
    /// `may_write` is set, and a request that needs a job counts only if `may_start_job` is set.
    pub(super) fn has_work(&self, may_write: bool, may_start_job: bool) -> bool {
        let is_in_progress = self.lent.is_some() || !self.are_all_waiting();
        self.is_first_refused()
            || may_start_job && self.needs_job()
            || is_in_progress && self.responses.has_work(may_write)
    }

    /// Whether the last pending request is a [barrier](Request::is_barrier), behind which no request is accepted.
    pub(super) fn ends_with_barrier(&self) -> bool {
        self.last_is_barrier && !self.is_empty()
    }

    #[inline]
    pub(super) fn last_number(&self) -> u64 {
        self.last
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// When the oldest request was received; `None` if its operation is expected to take long, such as a scan.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let begun = if self.are_all_waiting() { None } else { self.responses.first().or(self.lent) };
        let first = begun.or_else(|| self.waiting.front().map(|(first, _)| (first.operation, first.received)));
        first.filter(|(operation, _)| operation.is_short()).map(|(_, received)| received)
    }

    /// Whether a burst of requests has left spare memory behind.
    pub(super) fn has_spare_memory(&self) -> bool {
        self.waiting.capacity() > SPARE_REQUESTS
    }

    /// Frees spare memory.
    pub(super) fn trim(&mut self) {
        self.waiting.shrink_to_fit();
        self.responses.trim();
    }
}

/// Adds a request to `reads` if it can do without a job. Returns whether it can.
fn add_read<'a>(reads: &mut Reads<'a>, work: &'a Task, format: &ResponseFormat) -> bool {
    match (work.request(), format) {
        (Some(request), ResponseFormat::Resp(format)) if !format.is_plain_value() => {
            reads.add_request(request, *format)
        }
        (Some(Request::Verb(Verb::Get { key }, _)), _) => {
            reads.add_get(key.into());
            true
        }
        _ => false,
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.responses.close();
    }
}
