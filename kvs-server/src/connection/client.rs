//! Holds the constant data of a connection in `Client`, and records the connection's completed requests in the metrics
//! and the logs.

use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use kvs_commands::script_refusals::{has_refusal, is_refusal};
use kvs_commands::{Ending, Failure, Label, ReadCommand, Rights, Scope, Value};
use kvs_engine::Outcome;
use kvs_protocol::ErrorCode;

use crate::access::Session;
use crate::diagnostics::failed_requests::{RequestName, exceeds_limit};
use crate::diagnostics::slowlog::{Latency, SlowRequest, Times};
use crate::limits::Limits;
use crate::metrics::Reads;
use crate::responses::ResponseQueue;
use crate::responses::peer::Peer;
use crate::responses::pending::{PendingRequest, ResponseFormat};
use crate::shared::Shared;

/// The data that all parts of one connection share.
pub(crate) struct Client {
    /// The sequence number of the connection since the server started. It identifies the connection in the log.
    pub(super) number: u64,
    pub(super) shared: Arc<Shared>,
    /// The limits at the time when the client connected.
    pub(super) limits: Arc<Limits>,
    pub(super) session: Arc<Session>,
    /// The queue of the connection, which has the client's address and name.
    pub(super) responses: OnceLock<Weak<ResponseQueue>>,
}

/// What the metrics and the slow log need of a read that has had no job.
#[derive(Clone, Copy)]
pub(super) struct Arrival<'a> {
    /// The sequence number of the request within its connection.
    pub(super) number: u64,
    pub(super) received: Instant,
    /// The format of the reply, if the read is a get.
    pub(super) format: &'a ResponseFormat,
}

impl Client {
    pub(crate) fn new(number: u64, shared: Arc<Shared>, session: Arc<Session>) -> Arc<Self> {
        Arc::new(Self { number, limits: shared.limits(), shared, session, responses: OnceLock::new() })
    }

    /// Records a response in the metrics and the logs. `stalled_until` is the last time at which the request was
    /// blocked by unread responses. The duration in the metrics excludes the time before `stalled_until`.
    pub(super) fn record_response(
        &self,
        request: &PendingRequest,
        times: Times,
        error: Option<(ErrorCode, &str)>,
        stalled_until: Instant,
        now: Instant,
    ) {
        let took = now.duration_since(request.received);
        let server_time = if stalled_until > request.received { now.duration_since(stalled_until) } else { took };
        let code = error.map(|(code, _)| code);
        self.shared.metrics.requests.ended(request.operation, request.weight, code, server_time);
        if let ResponseFormat::Resp(format) = request.format {
            let ending = match code {
                None => Ending::Done,
                Some(ErrorCode::Unauthenticated | ErrorCode::Forbidden | ErrorCode::Busy) => Ending::Rejected,
                Some(_) => Ending::Failed,
            };
            let ran = times.ended.duration_since(times.began) * request.count;
            self.shared.resp_clients.statistics.record(format.command, request.count.into(), ending, ran);
        }
        if let Some((code, message)) = error {
            if exceeds_limit(code) {
                self.shared.metrics.requests.exceeded_limit(message);
            }
            if matches!(code, ErrorCode::Unauthenticated | ErrorCode::Forbidden) {
                self.log_refusal(request, code);
            }
            // The metrics count each command without keys as a ping, such as `SUBSCRIBE`.
            let command = self.command_of(&request.format).filter(|_| request.operation == Label::Ping);
            let operation = command.unwrap_or(request.operation.into_str());
            self.shared.failed_requests.note(operation, code, message, || self.name_of(request));
        }
        if took >= self.limits.slow_request {
            self.log_slow(request, times, code, now);
        }
    }

    /// Logs a refusal inside a script or a transaction, whose result does not have the code of a refusal.
    pub(super) fn record_inner_refusal(&self, request: &PendingRequest, result: &Result<Outcome, Failure>) {
        let only_reads = self.session.only_reads();
        if !only_reads && self.session.rights() == Rights::of(Scope::ALL) {
            return;
        }

        let is_refused = match result {
            Ok(Outcome::Value(Some(reply))) => has_refusal(reply, only_reads),
            Ok(_) => false,
            Err(failure) => failure.code != ErrorCode::Forbidden && is_refusal(&failure.text, only_reads),
        };
        if is_refused {
            self.log_refusal(request, ErrorCode::Forbidden);
        }
    }

    fn log_refusal(&self, request: &PendingRequest, code: ErrorCode) {
        let command = self.command_of(&request.format).unwrap_or(request.operation.into_str());
        // The handler has logged a wrong token, because the client may leave before the delayed response.
        if !matches!(command, "auth" | "hello") {
            self.shared.handler.refusals.denied(&self.peer(), command, code);
        }
    }

    /// Records how many of its values a completed request has missed, if it is a `get`.
    pub(super) fn record_reads(&self, request: &PendingRequest, misses: impl FnOnce() -> u64) {
        if request.operation == Label::Get {
            self.record_misses(request.weight, misses());
        }
    }

    fn record_misses(&self, values: u32, misses: u64) {
        self.shared.metrics.requests.read(Reads { hits: u64::from(values).saturating_sub(misses), misses });
    }

    /// Like [`record_response`](Self::record_response), for consecutive gets that have run during `ran`. `hits` gets
    /// have found a value.
    pub(super) fn record_gets<'a>(
        &self,
        gets: impl ExactSizeIterator<Item = Arrival<'a>> + Clone,
        hits: u64,
        ran: Range<Instant>,
        stalled_until: Instant,
    ) {
        let Some(first) = gets.clone().next() else { return };
        let server_times = gets.clone().map(|get| ran.end.duration_since(get.received.max(stalled_until)));
        self.shared.metrics.requests.gets_completed(hits, server_times);
        if let ResponseFormat::Resp(format) = first.format {
            let statistics = &self.shared.resp_clients.statistics;
            statistics.record(format.command, gets.len() as u64, Ending::Done, ran.end - ran.start);
        }

        // The oldest gets come first.
        for get in gets.take_while(|get| self.is_slow(get, &ran)) {
            self.note_slow_read(Label::Get, get, &ran);
        }
    }

    /// Like [`record_gets`](Self::record_gets), for one command.
    pub(super) fn record_command(
        &self,
        command: &ReadCommand<'_>,
        reply: &Value,
        arrival: Arrival<'_>,
        ran: Range<Instant>,
        stalled_until: Instant,
    ) {
        let operation = command.row.label;
        let server_time = ran.end.duration_since(arrival.received.max(stalled_until));
        self.shared.metrics.requests.ended(operation, command.weight(), None, server_time);
        self.shared.resp_clients.statistics.record(command.format.command, 1, Ending::Done, ran.end - ran.start);
        if operation == Label::Get {
            self.record_misses(command.weight(), ReadCommand::misses(reply));
        }

        if self.is_slow(&arrival, &ran) {
            self.note_slow_read(operation, Arrival { format: &ResponseFormat::Resp(command.format), ..arrival }, &ran);
        }
    }

    fn is_slow(&self, read: &Arrival<'_>, ran: &Range<Instant>) -> bool {
        ran.end.duration_since(read.received) >= self.limits.slow_request
    }

    fn note_slow_read(&self, operation: Label, read: Arrival<'_>, ran: &Range<Instant>) {
        let name = RequestName { connection: self.number, request: read.number, id: read.format.id() };
        let latency = Latency::new(read.received, Times { began: ran.start, ended: ran.end, sync: None }, ran.end);
        self.note_slow(operation, read.format, None, name, latency);
    }

    /// Adds the requests of an entry to the slow log.
    fn log_slow(&self, request: &PendingRequest, times: Times, error: Option<ErrorCode>, now: Instant) {
        for number in (request.number..).take(request.count as usize) {
            let name = RequestName { request: number, ..self.name_of(request) };
            let latency = Latency::new(request.received, times, now);
            self.note_slow(request.operation, &request.format, error, name, latency);
        }
    }

    fn note_slow(
        &self,
        operation: Label,
        format: &ResponseFormat,
        error: Option<ErrorCode>,
        name: RequestName,
        latency: Latency,
    ) {
        let command = self.command_of(format);
        let Peer { address, name: client_name, token_name, .. } = self.peer();
        let client = (address, client_name);
        let client_id = self.responses.get().and_then(|responses| Some(responses.upgrade()?.resp_client.get()?.id));
        self.shared.metrics.requests.was_slow();
        self.shared.handler.slow_log().note(SlowRequest {
            operation,
            command,
            client,
            client_id,
            token_name,
            error,
            name,
            latency,
        });
    }

    /// The name of a Redis command.
    fn command_of(&self, format: &ResponseFormat) -> Option<&'static str> {
        match format {
            ResponseFormat::Resp(format) => self.shared.resp_clients.statistics.name_of(format.command),
            ResponseFormat::Json(..) | ResponseFormat::Http => None,
        }
    }

    fn peer(&self) -> Peer {
        let responses = self.responses.get().and_then(Weak::upgrade);
        responses.map(|responses| responses.peer(self.session.token_name())).unwrap_or_default()
    }

    fn name_of(&self, request: &PendingRequest) -> RequestName {
        RequestName { connection: self.number, request: request.number, id: request.format.id() }
    }
}
