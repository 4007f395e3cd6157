//! Decides whether a connection reads more input, and moves decoded requests into the pipeline. Before the first
//! request, it detects the protocol, registers a RESP client with the server, and refuses an unsupported protocol. It
//! also requests commits, so that decoding does not delay the writes that this thread has already enqueued.
//!
//! Invariants:
//! * requests enter the pipeline in the order in which they were read;
//! * an invalid or unsupported request gets an error response, and later requests are still accepted;
//! * exception: after the error for `Received::Unreadable` input, no later request is accepted;
//! * the refusal of a protocol bypasses the pipeline: it is written directly to the output, and the input stops.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_protocol::{ErrorCode, WireError};
use tokio::net::TcpStream;

use super::blocking::Blocking;
use super::buffers::Buffers;
use super::client::Client;
use super::reader::Received;
use super::tcp_state::has_closed;
use super::{archiver, clock, fast_path, monitoring, shards};
use crate::close_reason::CloseReason;
use crate::handler::write_coalescer;
use crate::responses::pending::{ResponseFormat, Task};
use crate::socket::canonical;
use kvs_commands::{Label, Request, Session};

/// If the undecoded input exceeds this size in bytes, the thread first commits the writes that it has already enqueued
/// in the engine. Decoding that much input would delay their commit for too long.
const COMMIT_FIRST_BYTES: usize = 256 * 1024;

/// What a connection does with new input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Input {
    /// Reads the input into the request buffer.
    Buffer,
    /// Reads and discards the input.
    Discard,
    /// Leaves the input in the socket.
    Pause,
}

/// Tracks whether a connection still accepts requests, and how long it has waited for input or memory.
pub(super) struct Intake {
    client: Arc<Client>,
    /// Why the connection accepts no further input; `None` while it accepts input. The connection closes after the
    /// remaining responses.
    close_reason: Option<CloseReason>,
    /// When the current incomplete request began to arrive. It is `None` while the server does not read, because the
    /// client then can't send the rest.
    request_began: Option<Instant>,
    /// When a large request began to wait for room in the memory pool.
    starved_since: Option<Instant>,
    /// Whether the memory pool had no room for the last read, also for a read ahead.
    lacks_memory: bool,
}

impl Intake {
    pub(super) fn new(client: Arc<Client>) -> Self {
        Self { client, close_reason: None, request_began: None, starved_since: None, lacks_memory: false }
    }

    pub(super) fn close_reason(&self) -> Option<CloseReason> {
        self.close_reason
    }

    pub(super) fn request_began(&self) -> Option<Instant> {
        self.request_began
    }

    pub(super) fn starved_since(&self) -> Option<Instant> {
        self.starved_since
    }

    pub(super) fn lacks_memory(&self) -> bool {
        self.lacks_memory
    }

    /// Stops reading input. If a close reason is already set, that reason is kept.
    pub(super) fn stop(&mut self, reason: CloseReason) {
        self.close_reason.get_or_insert(reason);
    }

    /// Queues a connection-level error as the last response, and discards the remaining input.
    pub(super) fn fail(&mut self, buffers: &mut Buffers, reason: CloseReason, error: WireError, now: Instant) {
        let format = buffers.reader.plain_format();
        self.starved_since = None;
        self.end_with(buffers, reason, error, format, now);
    }

    fn end_with(
        &mut self,
        buffers: &mut Buffers,
        reason: CloseReason,
        error: WireError,
        format: ResponseFormat,
        now: Instant,
    ) {
        self.close_reason = Some(reason);
        self.request_began = None;
        buffers.reader.discard();
        buffers.pipeline.push(Task::Refuse(error), format, now);
    }

    /// Decides what happens to the next input, and reserves the memory for a long request. `is_backing_off` means that
    /// the thread pool has refused the pending requests.
    ///
    /// While unsent responses block further requests, the connection *reads ahead*: it buffers input without decoding
    /// it. Many clients send a whole pipeline before they read a response. Without read-ahead, such a client and the
    /// server would deadlock, each waiting for the other to read. A blocked connection reads ahead too, to detect a
    /// disconnect. Its empty buffer needs no memory for that.
    pub(super) fn plan_read(&mut self, buffers: &mut Buffers, is_backing_off: bool) -> Input {
        self.lacks_memory = false;
        if self.close_reason == Some(CloseReason::Unread) && !buffers.reader.has_ended {
            // Keep reading, because the client may block on sending its remaining requests and never read the error
            // response.
            return Input::Discard;
        }
        let may_read = self.close_reason.is_none() && !is_backing_off;
        if may_read && buffers.writer.is_watching() {
            return Input::Discard;
        }
        let accepts_requests =
            may_read && buffers.may_accept_request() && buffers.output_room_bytes() > 0 && buffers.pipeline.has_room();
        if !accepts_requests {
            buffers.memory.end_overdraft();
            self.starved_since = None;
            // The client can't complete a request while the server does not read, so the request's deadline is
            // cancelled.
            self.request_began = None;
            let reads_ahead = may_read
                && (!buffers.writer.output.is_empty() || buffers.is_blocked())
                && !self.client.session.is_unauthenticated()
                && !buffers.reader.is_full()
                && (!buffers.is_memory_short() || buffers.is_blocked() && !buffers.reader.has_input());
            if !reads_ahead {
                return Input::Pause;
            }
            buffers.reader.read_ahead();
        }
        if buffers.reserve_input(accepts_requests) {
            // The wait for memory does not count against the client.
            if let (Some(since), Some(began)) = (self.starved_since.take(), &mut self.request_began) {
                *began += clock::now() - since;
            }
            return Input::Buffer;
        }
        self.lacks_memory = true;
        if accepts_requests {
            self.starved_since.get_or_insert_with(clock::now);
        }
        Input::Pause
    }

    /// Decodes requests from the received input, as far as the limits allow, after the fast paths have taken their share.
    /// Returns `true` if decoding stopped at a limit while more input is waiting.
    ///
    /// The first bytes of the connection determine its protocol. A RESP client is registered in `resp_clients`. For an
    /// unsupported protocol, this method writes the refusal directly to the output, and stops the input.
    ///
    /// Before decoding, requests a commit if this thread's enqueued writes have waited long enough, or if the undecoded
    /// input exceeds `COMMIT_FIRST_BYTES`.
    pub(super) fn accept_requests(&mut self, buffers: &mut Buffers, socket: Option<&TcpStream>, now: Instant) -> bool {
        buffers.shrink_if_memory_is_short();
        if write_coalescer::is_due(|| now) {
            self.client.shared.commit();
        }
        if !buffers.reader.has_input() {
            self.request_began = None;
            return false;
        }
        let register = || {
            let addresses = socket.and_then(|socket| socket.peer_addr().ok().zip(socket.local_addr().ok()));
            let addresses = addresses.map(|(peer, own)| (canonical(peer), canonical(own)));
            let (shared, responses) = (&self.client.shared, &buffers.pipeline.responses);
            let add = || shared.resp_clients.add_numbered(self.client.number, addresses, responses.waker());
            let (client, channels) = (responses.resp_client.get_or_init(add), &shared.handler.waiting().channels);
            client.set_token_name(self.client.session.token_name());
            client.set_rights(&self.client.session.rights());
            Session::new(Arc::clone(client))
                .with_channels(Arc::clone(channels))
                .with_own_clock(shared.handler.deployment.has_own_clock)
        };
        let Some(protocol) = buffers.reader.choose_protocol(register) else {
            // More input is needed to detect the protocol. The received input counts as an incomplete request.
            self.await_rest_of_request(buffers, now);
            return false;
        };
        if let Some(refusal) = protocol.refusal() {
            if self.close_reason != Some(CloseReason::Protocol) {
                buffers.writer.output.tail().extend_from_slice(&refusal);
                let code = Some(ErrorCode::WrongProtocol);
                self.client.shared.metrics.requests.ended(Label::Invalid, 1, code, Duration::ZERO);
                self.close_reason = Some(CloseReason::Protocol);
            }
            return false;
        }
        let is_inspected = buffers.writer.deliveries.as_ref().is_some_and(|it| it.inspects_next_request());
        let may_take_shortcuts = self.close_reason.is_none() && !is_inspected && !self.serves_only_archiver(buffers);
        if may_take_shortcuts && fast_path::serve_input(&self.client, buffers, now) {
            self.request_began = None;
        }
        let has_more = self.decode(buffers, socket, now);
        buffers.reader.buffer().shrink();
        let received = std::mem::take(&mut buffers.reader.received);
        if received > 0 {
            buffers.memory.end_overdraft();
            self.client.shared.metrics.requests.received(protocol, received);
        }
        has_more
    }

    fn decode(&mut self, buffers: &mut Buffers, socket: Option<&TcpStream>, now: Instant) -> bool {
        buffers.reader.set_disk_full(self.client.shared.handler.is_disk_full());
        // Requests that have already arrived still run after the client closes its side, and during a shutdown.
        while buffers.reader.has_input()
            && matches!(self.close_reason, None | Some(CloseReason::Client | CloseReason::Drain))
        {
            if !buffers.may_accept_request() {
                self.request_began = None;
                return true;
            }
            if buffers.reader.pending_bytes() > COMMIT_FIRST_BYTES {
                self.client.shared.handler.writes.commit();
            }
            let is_authenticated = !self.client.session.is_unauthenticated();
            let Some(received) = buffers.reader.next(is_authenticated) else {
                self.await_rest_of_request(buffers, now);
                return false;
            };
            if self.serves_only_archiver(buffers) && !archiver::sends(&received) {
                self.refuse_during_shutdown(buffers, received, now);
                continue;
            }
            match received {
                Received::Nothing => {}
                Received::Request(mut request, format) => {
                    let number = buffers.pipeline.last_number() + 1;
                    let is_held = buffers.writer.ask_for_hold(number, &mut request);
                    if let Some(reason) = self.reason_to_take_no_job(&request, is_held, socket) {
                        // Without a reply to this command, the client would mistake the replies to its later commands.
                        self.stop(reason);
                        buffers.reader.discard();
                        return false;
                    }
                    if request.is_last() {
                        self.close_reason = Some(CloseReason::Quit);
                    }
                    if let Some(command) = request.blocking() {
                        buffers.blocking = Some(Blocking::new(command, &self.client.shared.handler.waiting().waiters));
                    }
                    buffers.pipeline.push(Task::Run(request), format, now);
                }
                Received::Json { verb, database, shard, format } => {
                    monitoring::show_json(&self.client, buffers, database, Some(&verb));
                    if archiver::reads_log(&verb) {
                        buffers.pipeline.responses.activity.set_may_be_archiver();
                    }
                    // The handler refuses a client that has not authenticated, and tells it nothing about shards.
                    let own = self.client.shared.handler.server_info().shards.as_deref();
                    let checked = if is_authenticated { shards::check(&verb, shard, own) } else { Ok(()) };
                    let task = checked.map_or_else(Task::Refuse, |()| Task::Run(Request::Verb(verb, database)));
                    buffers.pipeline.push(task, format, now);
                }
                Received::Refused(error, format) => {
                    monitoring::show_json(&self.client, buffers, 0, None);
                    buffers.pipeline.push(Task::Refuse(error), format, now);
                }
                Received::Unsupported(name, request, format) => {
                    if is_authenticated && let Some(client) = buffers.pipeline.responses.resp_client.get() {
                        self.client.shared.unsupported.note(name, &client.library(), self.client.number);
                    }
                    buffers.pipeline.push(Task::Run(request), format, now);
                }
                Received::Unreadable(error, format) => {
                    self.end_with(buffers, CloseReason::Protocol, error, format, now)
                }
            }
            buffers.record_memory();
            self.request_began = None;
        }
        false
    }

    /// Why the connection ends instead of running a request that takes a job. A client that has closed its side would
    /// lose the job, and a server that stops could not confirm a held one.
    fn reason_to_take_no_job(
        &self,
        request: &Request,
        is_held: bool,
        socket: Option<&TcpStream>,
    ) -> Option<CloseReason> {
        if is_held && self.client.shared.connections.is_draining() {
            return Some(CloseReason::Drain);
        }
        // A consumer group keeps the entries that it delivers.
        let pops =
            request.blocking().is_some_and(|command| command.row.is_write() && command.consumer_group().is_none());
        let has_left = || self.close_reason == Some(CloseReason::Client) || socket.is_some_and(has_closed);
        (pops && has_left()).then_some(CloseReason::Client)
    }

    fn serves_only_archiver(&self, buffers: &Buffers) -> bool {
        self.client.shared.connections.is_draining() && buffers.pipeline.responses.activity.may_be_archiver()
    }

    /// Ends the connection of a client that is not the archiver.
    fn refuse_during_shutdown(&mut self, buffers: &mut Buffers, received: Received, now: Instant) {
        match received {
            Received::Nothing => {}
            Received::Json { format, .. } => {
                let error = WireError::new(ErrorCode::ShuttingDown, "the server is shutting down; connect again");
                self.end_with(buffers, CloseReason::Drain, error, format, now);
            }
            // A Redis library reconnects after a closed connection, but passes an error on to the application.
            _ => {
                self.stop(CloseReason::Drain);
                buffers.reader.discard();
            }
        }
    }

    /// Starts the frame deadline if part of a request has arrived.
    fn await_rest_of_request(&mut self, buffers: &Buffers, now: Instant) {
        self.request_began = (buffers.reader.pending_bytes() > 0).then(|| self.request_began.unwrap_or(now));
    }
}
