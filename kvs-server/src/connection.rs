//! Runs the event loop of one client connection. Each pass of the loop decodes requests ([`Intake`]), runs them
//! ([`Dispatcher`]), encodes the completed responses ([`writer`]), and waits for the stream, the engine or the timer
//! ([`Deadlines`]). [`Buffers`] holds the data between these steps and limits its memory. [`waits`] serves
//! blocked clients, subscribers and watchers.
//!
//! A *turn* is the time for which a connection runs without yielding its thread to other connections. Connections that
//! are ready together take turns after each step ([`cohort`]).
//!
//! Invariants:
//! * requests reach the engine in the order in which they were read, and responses reach the client in the same order;
//! * a turn ends after `TURN_TIME`, after `TURN_REQUESTS`, or after `TURN_BYTES` of values. Each connection that has
//!   become ready meanwhile then runs first.

mod archiver;
mod blocking;
mod buffers;
pub(crate) mod client;
mod clock;
pub(crate) mod cohort;
mod deadlines;
mod deliveries;
mod dispatcher;
mod fast_path;
mod intake;
mod invalidations;
mod job;
mod monitoring;
mod output;
mod payload;
mod pipeline;
mod read_run;
mod reader;
mod shards;
pub(crate) mod spare_buffers;
mod stalled_reader;
mod subscribing;
mod tcp_state;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod transport;
mod waits;
mod writer;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::close_reason::CloseReason;
use crate::limits::{TURN_REQUESTS, TURN_TIME};
use crate::responses::ResponseQueue;
use crate::responses::peer::Peer;
use crate::socket::canonical;
use crate::waiting::arrivals::InputWaker;

use buffers::Buffers;
use client::Client;
use deadlines::Deadlines;
use deliveries::Deliveries;
use dispatcher::Dispatcher;
use intake::{Input, Intake};
use transport::{DISCARD_BYTES, Transport};

/// The connection of one client.
pub(crate) struct Connection<S> {
    transport: Transport<S>,
    client: Arc<Client>,
    buffers: Buffers,
    intake: Intake,
    dispatcher: Dispatcher,
    deadlines: Deadlines,
    /// `None` until the first subscription.
    input_waker: Option<Arc<InputWaker>>,
}

/// The event that ends a wait of the event loop.
enum Event {
    Read(usize),
    EndOfInput,
    Wrote(usize),
    /// Another pass of the loop is due, for example because a response is ready or the server is shutting down.
    Woken,
    /// A deadline may have passed.
    Timer,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub(crate) fn new(transport: Transport<S>, client: Arc<Client>, responses: Arc<ResponseQueue>) -> Self {
        let now = clock::now();
        let address = transport.socket().and_then(|socket| socket.peer_addr().ok()).map(canonical);
        responses.set_peer(Peer { connection: client.number, address, ..Peer::default() });
        client.responses.get_or_init(|| Arc::downgrade(&responses));
        Self {
            transport,
            buffers: Buffers::new(Arc::clone(&client), responses, now),
            intake: Intake::new(Arc::clone(&client)),
            dispatcher: Dispatcher::new(Arc::clone(&client)),
            deadlines: Deadlines::new(Arc::clone(&client), now),
            input_waker: None,
            client,
        }
    }

    /// Serves the client until either side closes the connection.
    pub(crate) async fn serve(mut self) -> CloseReason {
        let mut has_more = false;
        // When the current turn began; `None` if other connections have just had a turn.
        let mut turn_began = None;
        // The number of the last request before the thread last polled its sockets for this connection.
        let mut polled_after = 0;
        // All steps of a pass share one timestamp, because reading the clock is as expensive as taking a lock.
        let mut now = clock::now();
        loop {
            let last_number = self.buffers.pipeline.last_number();
            let is_long = now.duration_since(*turn_began.get_or_insert(now)) >= TURN_TIME
                || last_number - polled_after >= TURN_REQUESTS;
            if has_more || is_long || self.buffers.writer.is_turn_over() {
                self.buffers.writer.begin_turn();
                self.buffers.record_memory();
                cohort::end_turn().await;
                now = clock::now();
                (turn_began, polled_after) = (Some(now), last_number);
            }
            if self.is_killed_by_another() {
                return CloseReason::Killed;
            }
            if let Some(reason) = self.reason_to_leave() {
                self.intake.stop(reason);
            }
            if self.client.session.is_locked_out() {
                self.intake.stop(CloseReason::Unauthenticated);
            }
            if self.deadlines.check_authentication() {
                return CloseReason::Unauthenticated;
            }
            let socket = self.transport.socket();
            if self.buffers.has_waits()
                && let Some(reason) = waits::resume(&self.client, &mut self.intake, &mut self.buffers, socket, now)
            {
                return reason;
            }
            has_more = self.process_requests(now);
            if has_more && self.buffers.writer.output.is_empty() && self.buffers.may_accept_request() {
                // The pipeline has room again, so start the next pass at once. No event would wake the loop for
                // requests that are already in the input buffer.
                continue;
            }
            if let Some(reason) = self.intake.close_reason().filter(|_| !has_more && !self.buffers.owes_responses()) {
                if let Some(waker) = &self.input_waker {
                    waker.end();
                }
                if let Some(deliveries) = self.take_deliveries(reason) {
                    return self.confirm_and_close(deliveries, reason).await;
                }
                self.transport.close(reason, self.client.limits.write_deadline).await;
                return reason;
            }
            if !self.buffers.writer.output.is_empty() && cohort::is_shared(self.client.number) {
                cohort::wait_for_others().await;
            }
            let event = loop {
                // Without a partial request, the plan can wait until the output is sent.
                let mut input = self.buffers.reader.has_input().then(|| self.plan_read());
                let mut has_waited = false;
                let event = std::future::poll_fn(|context| {
                    // A client that does not pipeline sends nothing before its response, so skip the read.
                    if has_waited && self.buffers.pipeline.len() == 1 && self.has_work() {
                        return Poll::Ready(Ok(Event::Woken));
                    }
                    let event = self.poll_event(context, &mut input);
                    if event.is_pending() {
                        (turn_began, has_waited) = (None, true);
                        polled_after = self.buffers.pipeline.last_number();
                    }
                    event
                })
                .await;
                self.buffers.pipeline.responses.clear_waker();
                now = clock::now();
                let Ok(Event::Wrote(count)) = event else { break event };
                self.deadlines.record_progress(now);
                self.buffers.writer.record_sent(count, now);
                // Skip the extra pass if the connection is idle. This is the usual case for a client that does not
                // pipeline.
                if !self.is_idle() {
                    break Ok(Event::Woken);
                }
                self.buffers.record_memory();
                self.buffers.describe();
            };
            if matches!(event, Ok(Event::Read(_))) && cohort::is_shared(self.client.number) {
                cohort::wait_for_others().await;
                (now, turn_began) = (clock::now(), None);
            }
            if let Some(reason) = self.handle_event(event, now) {
                if let Some(deliveries) = self.take_deliveries(reason) {
                    return self.confirm_and_close(deliveries, reason).await;
                }
                return reason;
            }
        }
    }

    /// The deliveries of a client that has left, if its close may confirm a job. Many clients of TLS close without its
    /// final record, which is an error.
    fn take_deliveries(&mut self, reason: CloseReason) -> Option<Box<Deliveries>> {
        let has_left = matches!(reason, CloseReason::Client | CloseReason::Quit | CloseReason::Error);
        self.buffers.writer.deliveries.take_if(|deliveries| has_left && deliveries.awaits_close())
    }

    /// Releases everything but the stream at once. The future is on the heap, so that other connections don't grow by it.
    fn confirm_and_close(
        self,
        mut deliveries: Box<Deliveries>,
        reason: CloseReason,
    ) -> Pin<Box<impl Future<Output = CloseReason>>> {
        let write_deadline = self.client.limits.write_deadline;
        let mut transport = self.transport;
        Box::pin(async move {
            let socket = transport.socket();
            deliveries.confirm_after_close(socket).await;
            if reason != CloseReason::Error {
                transport.close(reason, write_deadline).await;
            }
            reason
        })
    }

    /// Decodes requests, runs them, and encodes the completed responses. Returns `true` if decoding stopped at a limit
    /// while more input is waiting.
    fn process_requests(&mut self, now: Instant) -> bool {
        if self.buffers.has_waits() {
            waits::write_messages(&self.intake, &mut self.buffers);
        }
        let has_input = self.buffers.reader.has_input();
        let has_more = self.intake.accept_requests(&mut self.buffers, self.transport.socket(), now);
        // Report the activity before running the requests, too. With the pool `inline`, the requests run on this
        // thread, so a hung engine would prevent the report at the end of this function.
        let reported_requests = (!self.buffers.pipeline.waiting.is_empty()).then(|| {
            self.report_activity(now);
            self.buffers.pipeline.len()
        });
        let has_worked = self.dispatcher.run_requests(&mut self.buffers, now) || has_input;
        let room_bytes = self.buffers.output_room_bytes();
        let Buffers { pipeline, writer, .. } = &mut self.buffers;
        let blocked = writer.write_completed(pipeline, room_bytes, || if has_worked { clock::now() } else { now });
        if let Some(deliveries) = &mut writer.deliveries {
            deliveries.begin(writer.output.unread().len(), self.transport.socket(), now);
        }
        if writer.has_unknown_outcome() {
            self.intake.stop(CloseReason::OutcomeUnknown);
        }
        let has_waits = blocked.is_some() || self.buffers.has_waits();
        if has_waits {
            waits::update(&self.client, &mut self.intake, &mut self.buffers, blocked);
        }
        self.buffers.record_memory();
        self.buffers.describe();
        if has_waits || reported_requests != Some(self.buffers.pipeline.len()) {
            self.report_activity(now);
        }
        has_more
    }

    /// Records the client's activity for the metrics and the listener. A client that does not read its responses does
    /// not count as waiting for the server.
    fn report_activity(&self, now: Instant) {
        let Buffers { pipeline, writer, .. } = &self.buffers;
        let activity = &pipeline.responses.activity;
        let is_waiting = !pipeline.is_empty() && writer.output.is_empty();
        activity.set_oldest_pending(if is_waiting { pipeline.oldest() } else { None });
        activity.set_listening(self.buffers.is_listening());
        let is_active = self.buffers.owes_responses() || self.intake.request_began().is_some();
        if is_active && (activity.has_sent_requests() || !self.client.session.is_unauthenticated()) {
            activity.set_active(now);
        }
    }

    /// Whether the connection has no work until more input arrives: all responses are sent and all input is decoded.
    fn is_idle(&self) -> bool {
        // A pass tells a subscriber's inbox how much the client has read.
        let needs_pass =
            self.buffers.writer.is_turn_over() || self.buffers.is_memory_short() || self.buffers.subscriber().is_some();
        let is_closing = self.intake.close_reason().is_some() || self.client.session.is_locked_out();
        !(self.buffers.owes_responses() || self.buffers.reader.has_input() || needs_pass || is_closing)
    }

    fn plan_read(&mut self) -> Input {
        self.intake.plan_read(&mut self.buffers, self.dispatcher.retry_at().is_some())
    }

    /// Polls for the next event: first writes pending output, then reads input, then waits for a wake-up or the timer.
    fn poll_event(&mut self, context: &mut Context<'_>, input: &mut Option<Input>) -> Poll<io::Result<Event>> {
        if let Poll::Ready(count) = self.transport.poll_write(context, self.buffers.writer.output.unread())? {
            return Poll::Ready(Ok(Event::Wrote(count)));
        }
        let input = *input.get_or_insert_with(|| self.plan_read());
        let read = match self.buffers.subscriber() {
            Some(_) => self.poll_input_of_subscriber(context, input)?,
            None => self.poll_input(context, input)?,
        };
        match read {
            Poll::Ready(0) => return Poll::Ready(Ok(Event::EndOfInput)),
            Poll::Ready(_) if input == Input::Discard => return Poll::Ready(Ok(Event::Woken)),
            Poll::Ready(count) => return Poll::Ready(Ok(Event::Read(count))),
            Poll::Pending => {}
        }

        let Buffers { pipeline, writer, .. } = &mut self.buffers;
        if writer.poll_backup(context, pipeline).is_ready() {
            return Poll::Ready(Ok(Event::Woken));
        }
        if !writer.output.is_empty() {
            writer.output.start_clock(clock::now());
        }
        pipeline.responses.register_waker(context.waker());
        if self.has_work()
            || self.buffers.has_waits()
                && waits::poll(context, &self.client, &mut self.intake, &mut self.buffers).is_ready()
        {
            return Poll::Ready(Ok(Event::Woken));
        }
        ready!(self.deadlines.poll_timer(context, &self.intake, &self.buffers, self.dispatcher.retry_at()));
        Poll::Ready(Ok(Event::Timer))
    }

    fn poll_input(&mut self, context: &mut Context<'_>, input: Input) -> Poll<io::Result<usize>> {
        match input {
            Input::Buffer => self.transport.poll_read(context, self.buffers.reader.buffer().space()),
            Input::Discard => self.transport.poll_read(context, &mut vec![0; DISCARD_BYTES]),
            Input::Pause => Poll::Pending,
        }
    }

    /// Like [`poll_input`](Self::poll_input), and keeps the server's [arrivals](crate::waiting::arrivals) up to date.
    fn poll_input_of_subscriber(&mut self, context: &Context<'_>, input: Input) -> Poll<io::Result<usize>> {
        let arrivals = &self.client.shared.handler.waiting().arrivals;
        let new = || InputWaker::new(arrivals, self.client.number, context.waker());
        let waker = Arc::clone(self.input_waker.get_or_insert_with(new));

        let read = self.poll_input(&mut Context::from_waker(&waker.begin_read()), input);
        let pipeline = &self.buffers.pipeline;
        let is_running = !pipeline.have_all_begun() && pipeline.has_room() && self.dispatcher.may_start_job();
        if read.is_ready() {
            waker.record_input();
        } else if !is_running {
            waker.catch_up();
        }
        read
    }

    /// The number of the connection whose `CLIENT KILL` has named this one.
    fn killer(&self) -> Option<u64> {
        self.buffers.pipeline.responses.resp_client.get()?.killed_by()
    }

    /// Whether the connection must end at once. A client that kills itself still gets its responses.
    fn is_killed_by_another(&self) -> bool {
        self.killer().is_some_and(|killer| killer != self.client.number)
    }

    /// Why the connection must close after its pending responses.
    fn reason_to_leave(&self) -> Option<CloseReason> {
        let connections = &self.client.shared.connections;
        if connections.is_draining()
            && !connections.is_spared(&self.buffers.pipeline.responses)
            && !self.awaits_evidence()
        {
            return Some(CloseReason::Drain);
        }
        if self.killer().is_some() {
            return Some(CloseReason::Killed);
        }
        let needs_leader = || self.buffers.is_resp() && self.buffers.writer.monitor.is_none();
        (connections.is_dismissed(self.client.number) && needs_leader()).then_some(CloseReason::NoLeader)
    }

    fn awaits_evidence(&self) -> bool {
        self.buffers.writer.deliveries.as_ref().is_some_and(|it| it.awaits_evidence(self.buffers.is_blocked()))
    }

    /// Whether work arrived between the last pass and the registration of the waker.
    fn has_work(&self) -> bool {
        let pipeline = &self.buffers.pipeline;
        let must_drain = self.reason_to_leave().is_some() && self.intake.close_reason().is_none();
        pipeline.has_work(self.buffers.output_room_bytes() > 0, self.dispatcher.may_start_job())
            || must_drain
            || self.is_killed_by_another()
            || self.deadlines.has_authentication_changed()
    }

    /// Handles one event. Returns the close reason if the connection must be closed at once.
    fn handle_event(&mut self, event: io::Result<Event>, now: Instant) -> Option<CloseReason> {
        match event {
            Ok(Event::Read(count)) => {
                self.buffers.reader.buffer().filled(count);
                self.buffers.received_bytes += count as u64;
                if let Some(deliveries) = &mut self.buffers.writer.deliveries {
                    deliveries.record_received(count, self.transport.socket());
                }
                self.client.shared.metrics.received_bytes.inc_by(count as u64);
                self.buffers.pipeline.responses.resp_client.get().inspect(|client| client.set_active(now));
                self.deadlines.record_progress(now);
            }
            Ok(Event::EndOfInput) => {
                // The client has closed its side. The requests that it has already sent still get responses.
                self.intake.stop(CloseReason::Client);
                self.buffers.reader.end();
            }
            Ok(Event::Woken | Event::Wrote(_)) => {}
            Ok(Event::Timer) => return self.check_deadlines(now),
            Err(error) => {
                tracing::debug!(%error, "a connection failed");
                return Some(CloseReason::Error);
            }
        }
        None
    }

    fn check_deadlines(&mut self, now: Instant) -> Option<CloseReason> {
        if let Some(deliveries) = &mut self.buffers.writer.deliveries {
            deliveries.check(self.transport.socket(), now);
        }
        self.deadlines.check(&mut self.intake, &mut self.buffers, self.transport.socket(), now)
    }
}
