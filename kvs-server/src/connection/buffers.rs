//! Holds the input, the pending requests and the output of a connection, and limits their memory (backpressure).
//!
//! Invariants:
//! * the memory of a connection is bounded, and so is the memory of all connections together;
//! * while a client has `limits.outputBytes` of unread responses, its requests wait;
//! * exception: if that client sends more than [`READ_AHEAD_BYTES`](crate::limits::READ_AHEAD_BYTES) of further
//!   requests, the server runs them until the unread responses reach a quarter of `limits.inFlightBytes`.

use std::sync::Arc;
use std::time::Instant;

use kvs_commands::{Subscriber, Totals};

use super::blocking::Blocking;
use super::client::Client;
use super::pipeline::Pipeline;
use super::reader::RequestReader;
use super::spare_buffers::SPARE_BUFFERS;
use super::writer::ResponseWriter;
use crate::limits::{CONNECTION_ALLOWANCE_BYTES, FULL_POOL_BATCH_BYTES, MAX_SUBSCRIBING_BYTES};
use crate::memory::MemoryReservation;
use crate::responses::ResponseQueue;

/// The input buffer, the pending requests and the output buffer of a connection, with the reservation for their memory.
pub(super) struct Buffers {
    client: Arc<Client>,
    pub(super) reader: RequestReader,
    pub(super) pipeline: Pipeline,
    /// The last request of the pipeline, if it is a blocking command.
    pub(super) blocking: Option<Box<Blocking>>,
    pub(super) invalidations: Option<Held>,
    pub(super) writer: ResponseWriter,
    pub(super) memory: MemoryReservation,
    /// The size of all input so far.
    pub(super) received_bytes: u64,
    /// The [generation](crate::access::Session::generation) of the tokens to which the waits conform.
    pub(super) tokens_generation: u64,
}

/// The invalidations that wait for replies.
#[derive(Clone, Copy)]
pub(super) struct Held {
    /// The number of the last request before them.
    pub(super) after: u64,
    pub(super) bytes: usize,
}

impl Buffers {
    pub(super) fn new(client: Arc<Client>, responses: Arc<ResponseQueue>, now: Instant) -> Self {
        Self {
            reader: RequestReader::new(client.limits.frame_bytes),
            pipeline: Pipeline::new(responses),
            blocking: None,
            invalidations: None,
            writer: ResponseWriter::new(Arc::clone(&client), now),
            memory: MemoryReservation::new(Arc::clone(&client.shared.memory)),
            received_bytes: 0,
            tokens_generation: 0,
            client,
        }
    }

    /// Whether any response is not yet completely sent.
    pub(super) fn owes_responses(&self) -> bool {
        !self.pipeline.is_empty() || !self.writer.output.is_empty() || self.writer.is_streaming()
    }

    /// The subscriptions of a Redis client, if it has ever sent a command about them.
    pub(super) fn subscriber(&self) -> Option<&Subscriber> {
        self.pipeline.responses.resp_client.get()?.subscriber()
    }

    pub(super) fn is_resp(&self) -> bool {
        self.pipeline.responses.resp_client.get().is_some()
    }

    /// Whether the client waits in a blocking command.
    pub(super) fn is_blocked(&self) -> bool {
        self.blocking.as_ref().is_some_and(|blocking| blocking.is_parked())
    }

    /// Whether [`waits`](super::waits) may have work.
    #[inline]
    pub(super) fn has_waits(&self) -> bool {
        let has_inbox = self.pipeline.responses.resp_client.get().is_some_and(|it| it.invalidations().is_some());
        has_inbox || self.subscriber().is_some() || self.blocking.is_some() || self.writer.follows_others()
    }

    /// Whether the client waits for other clients: it is blocked, has subscribed, watches or monitors.
    pub(super) fn is_listening(&self) -> bool {
        self.is_blocked() || self.subscriber().is_some_and(Subscriber::is_subscribed) || self.writer.follows_others()
    }

    /// The memory for requests and responses, in bytes. The result excludes values in the response queue, which has its
    /// own reservation.
    pub(super) fn used_bytes(&self) -> usize {
        let buffer_bytes = self.reader.capacity_bytes() + self.writer.output.capacity_bytes();
        let pending_bytes = if self.is_blocked() { 0 } else { self.pipeline.bytes() };
        buffer_bytes + pending_bytes + self.reader.queued_bytes
    }

    /// The memory that counts among the [registrations](kvs_commands::Registrations) instead, in bytes.
    fn registered_bytes(&self) -> usize {
        let blocked_bytes = if self.is_blocked() { self.pipeline.bytes() } else { 0 };
        blocked_bytes + self.subscriber().map_or(0, Subscriber::bytes) + self.pipeline.responses.watched.bytes()
    }

    /// Updates the connection's memory reservation to the amount that it currently uses.
    pub(super) fn record_memory(&mut self) {
        self.memory.set(self.used_bytes());
        self.memory.set_replies(self.writer.output.held_bytes());
    }

    /// Updates the figures of `CLIENT LIST`.
    pub(super) fn describe(&self) {
        if let Some(client) = self.pipeline.responses.resp_client.get() {
            let total_bytes = self.used_bytes() + self.registered_bytes();
            client.set_memory([self.reader.pending_bytes(), self.writer.output.unread().len(), total_bytes]);
            client.set_totals(Totals {
                received_bytes: self.received_bytes,
                sent_bytes: self.writer.sent_bytes,
                commands: self.pipeline.last_number(),
            });
        }
    }

    /// Whether the memory pool of all connections is nearly used up.
    pub(super) fn is_memory_short(&self) -> bool {
        self.memory.pool().is_short()
    }

    /// Whether the client has unread messages while those of all subscribers exceed their limit.
    pub(super) fn holds_scarce_messages(&self) -> bool {
        self.subscriber().is_some_and(|subscriber| subscriber.inbox().holds_scarce_memory())
    }

    /// Maximum size of unread responses, in bytes. A client that sends a whole pipeline before it reads gets a higher
    /// maximum. Otherwise the client and the server would each wait for the other to read.
    pub(super) fn max_output_bytes(&self) -> usize {
        if self.memory.pool().is_full() {
            return self.client.limits.output_bytes.min(FULL_POOL_BATCH_BYTES);
        }
        let is_still_sending = self.reader.is_full() && !self.is_memory_short();
        if is_still_sending { self.client.limits.unread_bytes() } else { self.client.limits.output_bytes }
    }

    pub(super) fn output_room_bytes(&self) -> usize {
        self.max_output_bytes().saturating_sub(self.writer.output.unread().len())
    }

    /// Whether the connection may accept another request. An unauthenticated client must read each response first.
    /// While the memory pool is full, every client must read its responses after each small batch of requests.
    pub(super) fn may_accept_request(&self) -> bool {
        let limits = &self.client.limits;
        let (is_unauthenticated, is_full) = (self.client.session.is_unauthenticated(), self.memory.pool().is_full());
        let max_requests = if is_unauthenticated { 1 } else { limits.pipeline_requests };
        let max_bytes = if is_full { limits.pipeline_bytes.min(FULL_POOL_BATCH_BYTES) } else { limits.pipeline_bytes };
        let must_read = (is_unauthenticated || is_full) && !self.writer.output.is_empty();
        let follows_barrier = self.writer.is_streaming() || self.pipeline.ends_with_barrier();
        if must_read || follows_barrier {
            return false;
        }

        let subscribing = &self.pipeline.subscribing;
        if subscribing.count() > 0 && !self.may_follow_subscriptions() {
            return false;
        }
        self.pipeline.len() - subscribing.count() < max_requests
            && self.pipeline.bytes() - subscribing.bytes() < max_bytes
    }

    /// Whether the next request may be decoded while commands about subscriptions are pending. The meaning of other
    /// commands depends on whether the client is a subscriber, which is known when those commands have begun.
    fn may_follow_subscriptions(&self) -> bool {
        let max_bytes = if self.memory.pool().is_full() { FULL_POOL_BATCH_BYTES } else { MAX_SUBSCRIBING_BYTES };
        !self.client.session.is_unauthenticated()
            && self.pipeline.subscribing.bytes() < max_bytes
            && (self.pipeline.have_all_begun() || self.reader.begins_with_subscription())
    }

    /// Reserves the additional memory that the input buffer needs for the next read. Returns `false` if the memory pool
    /// has no room. A JSON client, which can handle the error `busy`, overdraws only for a request that could never fit.
    pub(super) fn reserve_input(&mut self, accepts_requests: bool) -> bool {
        let (held_bytes, needed_bytes) = (self.reader.capacity_bytes(), self.reader.buffer().capacity_needed_bytes());
        if needed_bytes <= held_bytes {
            return true;
        }
        let used_bytes = self.used_bytes() - held_bytes + needed_bytes;
        let may_overdraw = accepts_requests && (self.is_resp() || used_bytes > self.memory.pool().limit_bytes());
        self.memory.try_set(used_bytes, used_bytes) || may_overdraw && self.memory.try_overdraw(used_bytes)
    }

    /// Frees spare buffers and discards a large queued transaction, if other connections need the memory.
    pub(super) fn shrink_if_memory_is_short(&mut self) {
        if self.is_memory_short() {
            self.reader.buffer().shrink_fully();
            self.writer.output.shrink();
            SPARE_BUFFERS.free_all();
        }
        if self.memory.pool().is_overrun_by_requests() {
            self.reader.abandon_large_transaction();
        }
    }

    /// Whether a burst of requests has left memory that [`trim`](Self::trim) may free.
    pub(super) fn has_spare_memory(&self) -> bool {
        self.used_bytes() > CONNECTION_ALLOWANCE_BYTES || self.pipeline.has_spare_memory()
    }

    /// Frees the spare memory of an idle connection.
    pub(super) fn trim(&mut self) {
        self.reader.buffer().shrink_fully();
        if self.is_memory_short() {
            self.reader.abandon_large_transaction();
        }
        self.writer.output.trim();
        self.pipeline.trim();
    }
}
