//! Defines `Admission`, which decides whether the next request of a connection may begin.

use kvs_commands::Request;
use kvs_engine::Backend;

use super::deployment::Deployment;
use super::write_coalescer;
use super::writes::Writes;
use crate::limits::{EVICTION_DEADLINE, FULL_POOL_BATCH_BYTES};
use crate::responses::ResponseQueue;
use crate::responses::pending::{PendingRequest, WaitingRequest};

/// The maximum number of queued writes of one connection, so that a pipeline does not fill the rounds alone.
const MAX_WRITES_OF_CONNECTION: usize = 64;

pub(crate) struct Admission<'a> {
    pub(super) store: &'a dyn Backend,
    pub(super) deployment: Deployment,
    pub(super) writes: &'a Writes,
    pub(super) responses: &'a ResponseQueue,
}

impl Admission<'_> {
    /// A write waits while the eviction of the cache is behind, and a Redis command until there is memory for its reply.
    #[inline]
    pub(crate) fn may_begin(&self, (pending, work): &WaitingRequest) -> bool {
        let Some(request) = work.request() else { return true };
        let awaits_eviction = pending.is_write && self.store.awaits_eviction(&mut request.keys());
        if awaits_eviction && pending.received.elapsed() < EVICTION_DEADLINE || !self.keeps_order(pending, request) {
            return false;
        }
        if !self.responses.pool().is_short() || self.responses.resp_client.get().is_none() {
            return true;
        }
        let is_open = pending.has_open_reply || request.is_slow(self.deployment.forwards_requests);
        let bytes = self.reply_bytes(request, is_open);
        !is_open && bytes <= FULL_POOL_BATCH_BYTES || self.responses.pool().admits_reply(bytes)
    }

    /// The expected size of the reply to a Redis command.
    pub(super) fn reply_bytes(&self, request: &Request, is_open: bool) -> usize {
        let string_bytes: usize = request.returned_keys().map(|key| self.store.value_bytes_at_most(&key)).sum();
        string_bytes + if is_open { self.responses.estimate_bytes() } else { 0 }
    }

    /// Whether a request would pass no earlier one of its connection. On a single server, this runs the round of the
    /// queued writes, unless the request can join it.
    #[inline]
    fn keeps_order(&self, pending: &PendingRequest, request: &Request) -> bool {
        if self.deployment.queues_all_requests {
            let takes_another_way = pending.awaits_earlier || request.is_slow(true) || request.asks_members();
            return !(takes_another_way && self.responses.has_running());
        }
        // A request that has taken effect only changes the session, as `MULTI` does.
        if self.responses.waiting_writes() == 0 || request.has_taken_effect() {
            return true;
        }
        let max_writes = if self.writes.may_queue(request) { MAX_WRITES_OF_CONNECTION - 1 } else { 0 };
        if self.responses.waiting_writes() > max_writes {
            write_coalescer::begin_write();
            self.writes.run_round();
        }
        self.responses.waiting_writes() <= max_writes
    }
}
