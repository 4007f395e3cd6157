//! Holds the constant data of a connection in `Client`, and records the connection's completed requests in the metrics
//! and the logs.

use std::sync::Arc;
use std::time::Instant;

use kvs_protocol::{Answer, ErrorCode, WireError};

use crate::access::Session;
use crate::diagnostics::failed_requests::RequestName;
use crate::diagnostics::slowlog::{Latency, SlowRequest, Times};
use crate::limits::Limits;
use crate::responses::pending::PendingRequest;
use crate::shared::Shared;

/// The data that all parts of one connection share.
pub(crate) struct Client {
    /// The sequence number of the connection since the server started. It identifies the connection in the log.
    pub(super) number: u64,
    pub(super) shared: Arc<Shared>,
    /// The limits at the time when the client connected.
    pub(super) limits: Arc<Limits>,
    pub(super) session: Arc<Session>,
}

impl Client {
    pub(crate) fn new(number: u64, shared: Arc<Shared>, session: Arc<Session>) -> Arc<Self> {
        Arc::new(Self { number, limits: shared.limits(), shared, session })
    }

    /// Records a response in the metrics and the logs. `stalled_until` is the last time at which the request was
    /// blocked by unread responses. The duration in the metrics excludes the time before `stalled_until`.
    pub(super) fn record_response(
        &self,
        request: &PendingRequest,
        times: Times,
        body: &Result<Answer, WireError>,
        stalled_until: Instant,
        now: Instant,
    ) {
        let took = now.duration_since(request.received);
        let server_time = if stalled_until > request.received { now.duration_since(stalled_until) } else { took };
        self.shared.metrics.requests.completed(request.operation, body, server_time);
        if let Err(error) = body {
            self.shared.failed_requests.note(request.operation, error, || self.name_of(request));
        }
        if took >= self.limits.slow_request {
            self.log_slow(request, times, body.as_ref().err().map(|error| error.code), now);
        }
    }

    /// Adds a request to the slow log.
    pub(super) fn log_slow(&self, request: &PendingRequest, times: Times, error: Option<ErrorCode>, now: Instant) {
        self.shared.metrics.requests.was_slow();
        let (name, latency) = (self.name_of(request), Latency::new(request.received, times, now));
        self.shared.handler.slow_log().note(SlowRequest { operation: request.operation, error, name, latency });
    }

    fn name_of(&self, request: &PendingRequest) -> RequestName {
        RequestName { connection: self.number, request: request.number, id: request.format.id() }
    }
}
