//! Encodes the responses to completed requests into the output buffer, in the order of the requests and in the client's
//! protocol.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures::future::{BoxFuture, FutureExt as _};
use kvs_commands::holds::Receipt;
use kvs_commands::{CommandResult, Format, Label, ReadCommand, Request, Value, to_outcome};
use kvs_engine::{Error, Outcome};
use kvs_protocol::watch::WatchLine;
use kvs_protocol::{Answer, BackupPart, ErrorCode, RequestId, Response, Verb, WireError};

use super::blocking::Miss;
use super::client::Client;
use super::deliveries::{Deliveries, let_sidekiq_retry};
use super::output::Output;
use super::pipeline::Pipeline;
use crate::close_reason::CloseReason;
use crate::diagnostics::slowlog::Times;
use crate::limits::{STREAM_OUTPUT_BYTES, TURN_BYTES};
use crate::protocol::HTTP_HEAD;
use crate::responses::pending::{PendingRequest, ResponseFormat, Task};
use crate::responses::reply::{BackupParts, Reply, Streamed, internal_error};
use crate::waiting::monitor::MonitorLines;
use crate::waiting::watcher::{End, Watcher};

/// The sending side of a connection.
pub(super) struct ResponseWriter {
    client: Arc<Client>,
    pub(super) output: Output,
    /// `None` until a request asks for a hold.
    pub(super) deliveries: Option<Box<Deliveries>>,
    /// The backup that is being sent. No request is accepted meanwhile.
    backup: Option<BackupResponse>,
    /// The watch that is being sent. No request is accepted after it.
    watch: Option<WatchResponse>,
    /// The lines that the client gets between its replies, after `MONITOR`.
    pub(super) monitor: Option<MonitorLines>,
    /// The size of all output that the stream has accepted.
    pub(super) sent_bytes: u64,
    has_unknown_outcome: bool,
    /// Bytes of values that were written in this turn.
    turn_bytes: usize,
    stalled_until: Instant,
}

/// The response to a `backup` request, which is sent in many parts.
struct BackupResponse {
    parts: BackupParts,
    request: PendingRequest,
    times: Times,
}

/// The response to a `watch` request.
struct WatchResponse {
    next: NextLines,
    id: Option<RequestId>,
    /// See [`Watcher::request`].
    request: Box<Request>,
}

/// Waits for the next lines of a watch, and hands the watcher back with them.
type NextLines = BoxFuture<'static, (Result<Vec<u8>, End>, Box<Watcher>)>;

fn next_lines(mut watcher: Box<Watcher>, client: &Client) -> NextLines {
    let pool = Arc::clone(&client.shared.memory);
    async move { (watcher.next(&pool).await, watcher) }.boxed()
}

impl ResponseWriter {
    pub(super) fn new(client: Arc<Client>, now: Instant) -> Self {
        Self {
            client,
            deliveries: None,
            output: Output::default(),
            backup: None,
            watch: None,
            monitor: None,
            sent_bytes: 0,
            has_unknown_outcome: false,
            turn_bytes: 0,
            stalled_until: now,
        }
    }

    /// Makes a new request ask for a hold if it can take a job. Returns whether it has asked.
    #[inline]
    pub(super) fn ask_for_hold(&mut self, number: u64, request: &mut Request) -> bool {
        let shared = &self.client.shared;
        if let Request::Command(command) = request
            && command.may_take_job()
            && let Some(redelivery) = shared.redelivery.get()
            && redelivery.ask_for_hold(command)
        {
            self.deliveries.get_or_insert_with(|| Deliveries::new(shared, redelivery)).expect_job(number, command);
            return true;
        }
        if let Some(deliveries) = &mut self.deliveries {
            deliveries.expect_evidence(number, request);
        }
        false
    }

    /// Writes the responses to the completed requests at the front of the pipeline, until their values exceed
    /// `room_bytes`. Calls `now` only if a request is completed. Returns a blocking command that has found nothing.
    pub(super) fn write_completed(
        &mut self,
        pipeline: &mut Pipeline,
        room_bytes: usize,
        now: impl Fn() -> Instant,
    ) -> Option<Miss> {
        let (mut written_at, max_turn_bytes) = (None, self.turn_bytes + room_bytes);
        while self.turn_bytes < max_turn_bytes
            && let Some((request, reply, times)) = pipeline.take_done()
        {
            let now = *written_at.get_or_insert_with(&now);
            if matches!(&reply, Reply::Engine(Err(error)) if error.is_fatal()) {
                self.client.shared.fatal_error.notify_one();
            }
            self.turn_bytes += reply.value_bytes();
            // Sets that have all succeeded need no list of results.
            let are_all_done = request.later.is_empty() && matches!(reply, Reply::Engine(Ok(Outcome::Done)));
            if (request.count > 1 || !request.later.is_empty()) && !are_all_done {
                self.finish_run(pipeline, &request, times, reply, now);
                continue;
            }
            if let ResponseFormat::Resp(format) = request.format {
                let encoded = |reply| Reply::Engine(Ok(CommandResult::Reply(reply).into()));
                let (reply, receipt) = match reply {
                    Reply::Engine(Ok(outcome)) if !format.is_plain() => match outcome.into() {
                        CommandResult::Reply(reply) => (encoded(reply), None),
                        CommandResult::Failed(failure) => (Reply::Failed(failure), None),
                        CommandResult::Held { reply, queue, field } => {
                            (encoded(reply), Some(Receipt::of(&queue, field)))
                        }
                        CommandResult::Blocked { wait, is_yield } => return Some(Miss { request, wait, is_yield }),
                    },
                    reply => (reply, None),
                };
                // A pop can run again only if no later request has passed it.
                if let Some(deliveries) = self.deliveries.as_mut().filter(|_| request.number == pipeline.last_number())
                    && let Some(pop) = deliveries.retry(request.number, &reply)
                {
                    pipeline.waiting.push_back((request, Task::Run(Request::Command(pop))));
                    return None;
                }
                pipeline.release(&request);
                if format.is_subscription() && !reply.is_error() {
                    self.write_confirmations(pipeline, format);
                }
                self.finish_resp(&request, format, times, reply, receipt, now);
                continue;
            }
            match reply.into_body() {
                Ok(body) => self.finish_json(pipeline, request, times, body, now),
                Err(Streamed::Backup(parts)) => self.backup = Some(BackupResponse { parts, request, times }),
                Err(Streamed::Watch(mut watcher)) => {
                    watcher.set_id(request.format.id());
                    pipeline.release(&request);
                    self.client.record_response(&request, times, None, self.stalled_until, now);
                    self.watch = Some(WatchResponse {
                        request: Box::new(watcher.request()),
                        next: next_lines(watcher, &self.client),
                        id: request.format.id(),
                    });
                }
            }
        }
        None
    }

    /// Writes the confirmations of a command about subscriptions, with the messages before and behind them.
    fn write_confirmations(&mut self, pipeline: &Pipeline, format: Format) {
        let subscriber = pipeline.responses.resp_client.get().and_then(|client| client.subscriber());
        let Some(subscriber) = subscriber.filter(|_| !self.has_unknown_outcome) else { return };
        let unread_bytes = self.output.unread().len();

        subscriber.inbox().confirm();
        subscriber.inbox().write(format.version(), unread_bytes, self.output.tail());
        self.turn_bytes += self.output.unread().len() - unread_bytes;
    }

    /// Writes a response in JSON, and records it in the metrics. For a backup, writes the last part.
    fn finish_json(
        &mut self,
        pipeline: &mut Pipeline,
        request: PendingRequest,
        times: Times,
        mut body: Result<Answer, WireError>,
        now: Instant,
    ) {
        pipeline.release(&request);
        match &mut body {
            Ok(answer) => self.client.record_reads(&request, || u64::from(matches!(answer, Answer::Null))),
            Err(error) => self.client.shared.handler.explain_refusal(error.code, &mut error.message),
        }
        let error = body.as_ref().err().map(|error| (error.code, &error.message[..]));
        self.client.record_response(&request, times, error, self.stalled_until, now);
        if matches!(request.format, ResponseFormat::Http) {
            self.output.tail().extend_from_slice(HTTP_HEAD);
        }
        let id = if let ResponseFormat::Json(id, _) = request.format { id } else { None };
        Response { body, id }.encode(self.output.tail());
    }

    /// Writes a response in RESP, and records it in the metrics.
    fn finish_resp(
        &mut self,
        request: &PendingRequest,
        format: Format,
        times: Times,
        mut reply: Reply,
        receipt: Option<Receipt>,
        now: Instant,
    ) {
        if let Reply::Monitor(monitor) = reply {
            self.monitor = Some(monitor.into_lines());
            reply = Reply::Engine(Ok(to_outcome(Ok(Value::Status("OK".into())), format.version())));
        }
        let mut result = reply.into_resp(format);
        if let Some(deliveries) = self.deliveries.as_mut().filter(|_| !self.has_unknown_outcome) {
            deliveries.finish(request.number, receipt, &result);
        }
        match &mut result {
            Ok(outcome) => self.client.record_reads(request, || format.misses(outcome)),
            Err(failure) => {
                self.client.shared.handler.explain_refusal(failure.code, &mut failure.text);
                let_sidekiq_retry(&self.client.shared, failure);
            }
        }
        if request.operation == Label::Transaction {
            self.client.record_inner_refusal(request, &result);
        }
        let error = result.as_ref().err().map(|failure| (failure.code, &failure.text[..]));
        self.client.record_response(request, times, error, self.stalled_until, now);
        self.has_unknown_outcome |= error.is_some_and(|(code, _)| code == ErrorCode::OutcomeUnknown);
        if !self.has_unknown_outcome {
            let results = std::iter::repeat_n(result, request.count as usize);
            results.for_each(|result| format.write(result, self.output.tail()));
        }
    }

    /// Writes the responses to a run.
    fn finish_run(
        &mut self,
        pipeline: &mut Pipeline,
        first: &PendingRequest,
        times: Times,
        reply: Reply,
        now: Instant,
    ) {
        let entries = || std::iter::once(first).chain(&first.later);
        let count = entries().map(|entry| entry.count as usize).sum();
        let mut results = reply.into_results(count).into_iter();
        debug_assert_eq!(results.len(), count, "each request has a result");

        for entry in entries() {
            let ResponseFormat::Resp(format) = entry.format else { unreachable!("only Redis clients have runs") };
            pipeline.release(entry);
            let have_succeeded = results.as_slice().iter().take(entry.count as usize).all(Format::is_success);
            let results = results.by_ref().take(entry.count as usize);

            let ignores_results = self.deliveries.as_deref().is_none_or(Deliveries::ignores_results);
            if have_succeeded && ignores_results && !self.has_unknown_outcome {
                self.client.record_response(entry, times, None, self.stalled_until, now);
                results.flatten().for_each(|outcome| format.write(Ok(outcome), self.output.tail()));
                continue;
            }
            for (request, result) in entry.each(format).zip(results) {
                if result.as_ref().is_err_and(Error::is_fatal) {
                    self.client.shared.fatal_error.notify_one();
                }
                self.finish_resp(&request, format, times, Reply::Engine(result), None, now);
            }
        }
    }

    /// Writes the response to a get without copying the value first.
    pub(super) fn write_value(&mut self, format: &ResponseFormat, value: Option<&[u8]>) {
        let value_bytes = value.map_or(0, <[u8]>::len);
        self.turn_bytes += value_bytes;
        self.output.expect(value_bytes);
        match format {
            ResponseFormat::Json(id, _) => Response::encode_value(value, id.as_ref(), self.output.tail()),
            ResponseFormat::Resp(format) => format.write_value(value, self.output.tail()),
            ResponseFormat::Http => unreachable!("an HTTP request never runs"),
        }
    }

    /// Encodes the reply to a read directly into the output.
    pub(super) fn write_read(&mut self, command: &ReadCommand<'_>, reply: &Value) {
        let unread_bytes = self.output.unread().len();
        command.write(reply, self.output.tail());
        self.output.fit();
        self.turn_bytes += self.output.unread().len() - unread_bytes;
    }

    /// Writes the next part of a backup, when the part is ready and the output has room. Checks the client's permission
    /// for each part, because the token can be revoked during a backup that takes hours.
    pub(super) fn poll_backup(&mut self, context: &mut Context<'_>, pipeline: &mut Pipeline) -> Poll<()> {
        let has_room = self.output.unread().len() < STREAM_OUTPUT_BYTES;
        let Some(backup) = self.backup.as_mut().filter(|_| has_room) else { return Poll::Pending };
        let part = ready!(backup.parts.poll_recv(context)).unwrap_or_else(|| Err(internal_error()));
        let part =
            part.and_then(|part| self.client.session.authorize(&Request::Verb(Verb::Backup, 0), None).map(|_| part));
        if let Ok(part @ (BackupPart::File(_) | BackupPart::Data(_))) = part {
            Response { body: Ok(Answer::Part(part)), id: backup.request.format.id() }.encode(self.output.tail());
        } else if let Some(BackupResponse { request, times, .. }) = self.backup.take() {
            self.finish_json(pipeline, request, times, part.map(Answer::Part), Instant::now());
        }
        Poll::Ready(())
    }

    /// Writes the next lines of a watch, when they are ready and the socket has taken the earlier ones. If the watch
    /// ends, returns the reason for closing the connection.
    pub(super) fn poll_watch(&mut self, context: &mut Context<'_>) -> Poll<Option<CloseReason>> {
        let has_room = self.output.is_empty();
        let Some(watch) = self.watch.as_mut().filter(|_| has_room) else { return Poll::Pending };
        let (lines, watcher) = ready!(watch.next.poll_unpin(context));
        watch.next = next_lines(watcher, &self.client);
        Poll::Ready(match lines {
            Ok(lines) => {
                // If the token was just revoked, the next pass of the connection ends the watch.
                if self.client.session.permits(&watch.request) {
                    self.turn_bytes += lines.len();
                    self.output.tail().extend_from_slice(&lines);
                }
                None
            }
            Err(End::Compacted) => {
                WatchLine::Compacted.encode(watch.id.as_ref(), self.output.tail());
                Some(self.end_watch(None, CloseReason::Lagged))
            }
            Err(End::Interrupted) => {
                let message = "this member has no leader; resume the watch at its last position";
                Some(self.end_watch(Some(WireError::new(ErrorCode::NoLeader, message)), CloseReason::Lagged))
            }
        })
    }

    /// Ends the watch, with an error as its last line if there is one. Returns `reason`.
    pub(super) fn end_watch(&mut self, error: Option<WireError>, reason: CloseReason) -> CloseReason {
        if let (Some(WatchResponse { id, .. }), Some(error)) = (self.watch.take(), error) {
            Response { body: Err(error), id }.encode(self.output.tail());
        }
        reason
    }

    /// See [`Watcher::request`]; `None` if there is no watch.
    pub(super) fn watch_request(&self) -> Option<&Request> {
        self.watch.as_ref().map(|watch| &*watch.request)
    }

    /// Whether the client watches or monitors.
    pub(super) fn follows_others(&self) -> bool {
        self.is_watching() || self.monitor.is_some()
    }

    pub(super) fn is_watching(&self) -> bool {
        self.watch.is_some()
    }

    /// Whether a backup or a watch is being sent.
    pub(super) fn is_streaming(&self) -> bool {
        self.backup.is_some() || self.is_watching()
    }

    /// Removes `count` bytes, which the stream has accepted, from the output.
    pub(super) fn record_sent(&mut self, count: usize, now: Instant) {
        self.client.shared.metrics.sent_bytes.inc_by(count as u64);
        self.sent_bytes += count as u64;
        if self.output.unread().len() >= self.client.limits.output_bytes {
            self.stalled_until = now;
        }
        self.output.consume(count, now);
        if let Some(deliveries) = &mut self.deliveries {
            deliveries.record_sent(count, now);
        }
    }

    /// The last time at which requests had to wait because the client did not read responses.
    pub(super) fn stalled_until(&self) -> Instant {
        self.stalled_until
    }

    /// Whether the connection must be closed because a write of a Redis client has an unknown outcome. Redis has no
    /// error for this case. Redis clients expect a disconnect instead of a response, and many of them then retry. The
    /// writer therefore drops the response to that write and all later responses.
    pub(super) fn has_unknown_outcome(&self) -> bool {
        self.has_unknown_outcome
    }

    /// Whether the connection has written so many values that it must yield to other connections.
    pub(super) fn is_turn_over(&self) -> bool {
        self.turn_bytes >= TURN_BYTES
    }

    pub(super) fn begin_turn(&mut self) {
        self.turn_bytes = 0;
    }
}
