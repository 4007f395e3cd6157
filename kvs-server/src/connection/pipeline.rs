//! Counts the pending requests of a connection and their memory, without a lock. Newly decoded requests wait here until
//! they are submitted to the [`ResponseQueue`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use kvs_protocol::resp::Reply as RespReply;
use kvs_protocol::{Verb, WireError};

use crate::operation::{OperationName, payload_bytes};
use crate::responses::ResponseQueue;
use crate::responses::pending::{PendingRequest, Progress, ResponseFormat, Times};
use crate::responses::reply::Reply;

/// The memory that the queue entries of a pending request use, in bytes. It excludes the key and the value.
const REQUEST_OVERHEAD_BYTES: usize = 256;
/// The capacity, in requests, that an idle connection keeps in its queue.
const SPARE_REQUESTS: usize = 32;

/// The pending requests of one connection.
pub(super) struct Pipeline {
    /// Requests that are decoded and not submitted yet.
    pub(super) new: VecDeque<PendingRequest>,
    pub(super) responses: Arc<ResponseQueue>,
    /// How many requests are in `responses`.
    queued: usize,
    /// The memory of all pending requests, in bytes.
    bytes: usize,
    /// The number of the last request.
    last: u64,
    last_is_backup: bool,
}

impl Pipeline {
    pub(super) fn new(responses: Arc<ResponseQueue>) -> Self {
        Self { new: VecDeque::new(), responses, queued: 0, bytes: 0, last: 0, last_is_backup: false }
    }

    /// Adds a request.
    pub(super) fn push(&mut self, verb: Verb, format: ResponseFormat, now: Instant) {
        let operation = OperationName::of(&verb);
        self.last_is_backup = operation == OperationName::Backup;
        let bytes = payload_bytes(&verb) + format.held_bytes();
        self.add(operation, format, bytes, Progress::Waiting(verb), now);
    }

    /// Adds a refused request, so that its error is sent in order.
    pub(super) fn push_refused(&mut self, error: WireError, format: ResponseFormat, now: Instant) {
        let bytes = error.message.len();
        let progress = Progress::Done(Reply::Refused(error), Times { began: now, ended: now, sync: None });
        self.add(OperationName::Invalid, format, bytes, progress, now);
    }

    fn add(
        &mut self,
        operation: OperationName,
        format: ResponseFormat,
        bytes: usize,
        progress: Progress,
        now: Instant,
    ) {
        self.last += 1;
        let bytes = REQUEST_OVERHEAD_BYTES + bytes;
        self.bytes += bytes;
        self.new.push_back(PendingRequest { number: self.last, operation, format, bytes, received: now, progress });
    }

    /// Passes the new requests to the queue.
    pub(super) fn submit(&mut self) {
        if !self.new.is_empty() {
            self.queued += self.new.len();
            self.responses.push(&mut self.new);
        }
    }

    /// Takes the completed requests at the front, until their values exceed `max_bytes`. `done` must be empty.
    pub(super) fn take_done(&mut self, max_bytes: usize, done: &mut VecDeque<PendingRequest>) {
        if self.queued > 0 {
            self.responses.take_done(max_bytes, done);
            self.queued -= done.len();
        }
    }

    /// Subtracts the memory of a request from the total after its response is written.
    pub(super) fn release(&mut self, request: &PendingRequest) {
        self.bytes -= request.bytes;
    }

    /// The keys of the consecutive plain gets among the new requests, from index `first` on. A plain get is a `get`
    /// whose response contains only the value.
    pub(super) fn plain_gets(&self, first: usize) -> impl Iterator<Item = &[u8]> {
        self.new.range(first..).map_while(|request| match (&request.progress, &request.format) {
            (
                Progress::Waiting(Verb::Get { key }),
                ResponseFormat::Json(_) | ResponseFormat::Resp(RespReply::Value),
            ) => Some(key.as_slice()),
            _ => None,
        })
    }

    /// Whether no request is in the queue, so that a new one may run at once.
    pub(super) fn has_only_new(&self) -> bool {
        self.queued == 0
    }

    /// Whether the last pending request is a backup. A backup runs on its own thread, so later requests would overtake
    /// it.
    pub(super) fn ends_with_backup(&self) -> bool {
        self.last_is_backup && !self.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.queued + self.new.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// When the oldest request was received; `None` if its operation is expected to take long, such as a scan.
    pub(super) fn oldest(&self) -> Option<Instant> {
        if self.queued > 0 {
            return self.responses.oldest();
        }
        self.new.front().filter(|first| first.operation.is_short()).map(|first| first.received)
    }

    /// Whether a burst of requests has left spare memory behind.
    pub(super) fn has_spare_memory(&self) -> bool {
        self.new.capacity() > SPARE_REQUESTS
    }

    /// Frees spare memory.
    pub(super) fn trim(&mut self) {
        self.new.shrink_to_fit();
        self.responses.trim();
    }
}
