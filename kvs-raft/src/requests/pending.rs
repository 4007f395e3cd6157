//! Defines `PendingBatch`, the requests that are run or forwarded together, with the receivers of their results.
//!
//! A *lane* is a connection of a client, or of a member that forwards requests. The requests of a lane take effect in
//! their order.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::{Completion, Error, Outcome, Result, Work};
use openraft::Instant as _;

use crate::base::lock::Lock as _;
use crate::base::tasks::Instant;
use crate::requests::busy::{BusyGuard, WrittenKeys};
use crate::requests::outbox::Outbox;
use crate::requests::turns::{LARGE_BYTES, Turn, Turns};
use crate::storage::receipts::{Fate, Ticket};

/// Identifies a lane. The requests without a lane share `None`.
pub(crate) type LaneId = Option<usize>;

/// Maximum number of requests in a batch.
const MAX_REQUESTS: usize = 1024;
/// A round, or a message with forwarded requests, takes no further request when it has this many bytes.
pub(crate) const MAX_BYTES: usize = 256 * 1024;

/// Requests that are run or forwarded together.
pub(crate) struct PendingBatch {
    waiters: Vec<Waiter>,
    /// The size of the operations. That of a program is unknown until it is encoded.
    bytes: usize,
    pub(crate) created_at: Instant,
    /// Whether the batch was requeued. It then takes no more requests, because later batches may be on their way.
    is_requeued: bool,
    /// The position of the batch's first request in the order of arrival; 0 for a batch that precedes all others.
    number: u64,
}

/// A request, and the receiver of its result.
struct Waiter {
    work: Work,
    completion: Completion,
    busy: Option<BusyGuard>,
    origin: Origin,
    lane: LaneId,
    /// Keeps direct reads of the lane from passing this request: a read until it has run, and a write until it ends.
    barrier: Option<Arc<()>>,
    /// Whether the size of a result was reported to the completion.
    is_charged: bool,
    /// Whether the request has run in the round that is in flight, and has had no effect.
    is_harmless: bool,
    /// The turn of a large request that has left the queue.
    turn: Option<Turn>,
}

/// Where an operation comes from.
#[derive(Debug, Clone)]
pub(crate) enum Origin {
    /// A client of this member, or the member itself.
    Local,
    /// Another member has forwarded the operation to this member, with this number on its connection.
    Forwarded(Arc<Forwarding>, u64),
    /// A direct read that was not confirmed. It never waits for memory, because later results may wait for it.
    Unconfirmed,
}

/// A request with forwarded operations.
#[derive(Debug)]
pub(crate) struct Forwarding {
    /// The term in which this member has accepted the request, as the leader.
    pub(crate) term: u64,
    pub(crate) outbox: Arc<Outbox>,
    /// Whether that term or the connection ended before an operation of the request was proposed. No later operation
    /// of the connection is proposed either.
    pub(crate) is_too_late: AtomicBool,
}

impl Waiter {
    fn has_memory(&self) -> bool {
        self.lane.is_none() || self.completion.has_memory()
    }

    fn is_large(&self) -> bool {
        self.completion.expected_bytes() >= LARGE_BYTES
    }

    fn complete(self, result: Result<Outcome>) {
        // Mark the key as idle before completing the operation, because the client may send its next request
        // immediately.
        drop((self.busy, self.barrier, self.turn));
        self.completion.complete(match result {
            Err(Error::OutcomeUnknown) if self.is_harmless || self.work.is_read_only() => Err(Error::NoLeader),
            result => result,
        });
    }
}

impl PendingBatch {
    pub(crate) fn new(number: u64) -> Self {
        Self { waiters: Vec::new(), bytes: 0, created_at: Instant::now(), is_requeued: false, number }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Whether the batch takes no further request.
    pub(crate) fn is_full(&self) -> bool {
        self.is_requeued || self.waiters.len() >= MAX_REQUESTS || self.bytes >= MAX_BYTES
    }

    pub(crate) fn push(&mut self, work: Work, origin: Origin, completion: Completion, busy: BusyGuard) {
        self.bytes += if let Work::Operation(operation) = &work { operation.payload_bytes() } else { 0 };
        let barrier = completion.lane().filter(|_| !matches!(origin, Origin::Unconfirmed)).cloned();
        let (lane, busy) = (barrier.as_ref().map(|lane| Arc::as_ptr(lane).addr()), Some(busy));
        self.waiters.push(Waiter {
            work,
            completion,
            busy,
            origin,
            lane,
            barrier,
            is_charged: false,
            is_harmless: false,
            turn: None,
        });
    }

    /// Moves the requests after the first `count` into a new batch.
    pub(crate) fn split_off(&mut self, count: usize) -> Option<Self> {
        let number = if self.number == 0 { 0 } else { self.number + count as u64 };
        if count >= self.waiters.len() {
            return None;
        }
        Some(Self { waiters: self.waiters.split_off(count), number, ..*self })
    }

    /// Prepares the batch for its return to the queue.
    pub(crate) fn reset(&mut self) {
        self.is_requeued = true;
        for waiter in &mut self.waiters {
            (waiter.is_harmless, waiter.turn) = (false, None);
            if take(&mut waiter.is_charged) {
                waiter.completion.refund();
            }
        }
    }

    /// Whether all lanes of the batch have memory for results.
    pub(crate) fn has_memory(&self) -> bool {
        self.waiters.chunk_by(|one, next| one.lane == next.lane).all(|run| run[0].has_memory())
    }

    /// Whether a request needs a turn.
    pub(crate) fn has_large(&self) -> bool {
        self.waiters.iter().any(Waiter::is_large)
    }

    /// Moves the requests into a new batch whose lanes have memory, and that get a turn if they need one. `lanes` says
    /// whether each lane may go on, so that no request passes an earlier one of its lane.
    pub(super) fn split_off_runnable(&mut self, lanes: &mut BTreeMap<LaneId, bool>, turns: &Turns) -> Option<Self> {
        let may_run = |waiter: &mut Waiter| {
            let may_run = lanes.entry(waiter.lane).or_insert_with(|| waiter.has_memory());
            if *may_run && waiter.is_large() {
                waiter.turn = turns.take(waiter.completion.expected_bytes());
                *may_run = waiter.turn.is_some();
            }
            *may_run
        };
        let waiters: Vec<_> = self.waiters.extract_if(.., may_run).collect();
        self.is_requeued |= !waiters.is_empty();
        (!waiters.is_empty()).then_some(Self { waiters, ..*self })
    }

    /// The requests, each with the ticket for its receipt.
    pub(crate) fn with_tickets(&self) -> impl Iterator<Item = (&Work, Option<Ticket>)> {
        self.waiters.iter().map(|Waiter { work, origin, .. }| match origin {
            Origin::Forwarded(forwarding, number) => (work, forwarding.outbox.ticket(*number)),
            Origin::Local | Origin::Unconfirmed => (work, None),
        })
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = &Work> {
        self.waiters.iter().map(|waiter| &waiter.work)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Handles a forwarded batch whose response is lost. Keeps the requests that can be sent again, and completes the
    /// others. Returns whether one has failed.
    ///
    /// `later` has the keys of each lane's later requests that may have run, and gets those of this batch. A write never
    /// runs after such a request, and a read only if it has other keys.
    pub(crate) fn settle(&mut self, fates: Vec<Fate>, later: &mut BTreeMap<LaneId, WrittenKeys>) -> bool {
        let mut has_failed = false;
        for (waiter, fate) in take(&mut self.waiters).into_iter().zip(fates).rev() {
            let (work, is_read) = (&waiter.work, waiter.work.is_read_only());
            let result = match fate {
                Fate::Ran(result) => result,
                Fate::Unknown if !is_read => Err(Error::OutcomeUnknown),
                _ if later.get(&waiter.lane).is_some_and(|keys| !is_read || keys.may_affect(work)) => {
                    Err(Error::NoLeader)
                }
                _ => {
                    self.waiters.push(waiter);
                    continue;
                }
            };
            has_failed |= matches!(result, Err(Error::OutcomeUnknown | Error::NoLeader));
            if !matches!(result, Err(Error::NoLeader)) {
                later.entry(waiter.lane).or_default().add(work);
            }
            waiter.complete(result);
        }
        self.waiters.reverse();
        has_failed
    }

    /// Records the results of a round, and which requests have had an effect. The others never fail with
    /// `OutcomeUnknown`.
    pub(crate) fn record_round(&mut self, results: &[Option<Result<Outcome>>], have_effects: &[bool]) {
        for ((waiter, result), has_effect) in self.waiters.iter_mut().zip(results).zip(have_effects) {
            waiter.is_harmless = !has_effect;
            waiter.is_charged = result.as_ref().is_some_and(|result| waiter.completion.charge(result));
            if waiter.work.is_read_only() {
                waiter.barrier = None;
            }
        }
    }

    /// Completes each request with its result.
    pub(crate) fn complete(self, results: impl IntoIterator<Item = Result<Outcome>>) {
        self.waiters.into_iter().zip(results).for_each(|(waiter, result)| waiter.complete(result));
    }

    /// Completes all operations with the same error.
    pub(crate) fn fail(self, error: &Error) {
        self.waiters.into_iter().for_each(|waiter| waiter.complete(Err(error.clone())));
    }

    /// Whether all operations come from other members.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.waiters.iter().all(|waiter| matches!(waiter.origin, Origin::Forwarded(..)))
    }

    /// Refuses the operations that were forwarded before `term`, or on a connection that has ended.
    pub(crate) fn refuse_forwarded_before(&mut self, term: u64) {
        let Some(refused) =
            self.split_off_forwarded(|forwarding| forwarding.term < term || forwarding.outbox.has_ended())
        else {
            return;
        };
        for waiter in refused.waiters {
            if let Origin::Forwarded(forwarding, _) = &waiter.origin {
                forwarding.is_too_late.store(true, Ordering::Release);
            }
            waiter.complete(Err(Error::NoLeader));
        }
    }

    /// Moves the selected forwarded operations into a new batch, whose place is at the front of the queue.
    pub(crate) fn split_off_forwarded(&mut self, selects: impl Fn(&Forwarding) -> bool) -> Option<Self> {
        let is_selected = |waiter: &Waiter| matches!(&waiter.origin, Origin::Forwarded(from, _) if selects(from));
        if !self.waiters.iter().any(is_selected) {
            return None;
        }
        let (selected, others) = take(&mut self.waiters).into_iter().partition(is_selected);
        self.waiters = others;
        Some(Self { waiters: selected, is_requeued: true, number: 0, ..*self })
    }
}

/// A batch that was proposed or forwarded. The response handler and the timeout check both hold this handle. The first
/// of them to take the batch completes it.
#[derive(Clone)]
pub(crate) struct SentBatch(Arc<Mutex<Sent>>);

struct Sent {
    batch: Option<PendingBatch>,
    /// The keys of a batch that has timed out. They stay busy until the response handler ends, because the batch may
    /// still take effect during a direct read.
    busy: Vec<BusyGuard>,
}

impl SentBatch {
    pub(crate) fn new(batch: PendingBatch) -> Self {
        Self(Arc::new(Mutex::new(Sent { batch: Some(batch), busy: Vec::new() })))
    }

    /// Like [`take`](Self::take), for the first `count` requests.
    pub(crate) fn take_first(&self, count: usize) -> Option<PendingBatch> {
        let mut sent = self.0.locked();
        let rest = sent.batch.as_mut()?.split_off(count);
        std::mem::replace(&mut sent.batch, rest)
    }

    /// See [`PendingBatch::has_memory`].
    pub(crate) fn has_memory(&self) -> bool {
        self.0.locked().batch.as_ref().is_none_or(PendingBatch::has_memory)
    }

    /// Takes the batch to complete it; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<PendingBatch> {
        self.0.locked().batch.take()
    }

    /// Whether the batch still waits for its results.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.locked().batch.is_some()
    }

    pub(crate) fn take_timed_out(&self) -> Option<PendingBatch> {
        let mut sent = self.0.locked();
        let mut batch = sent.batch.take()?;
        sent.busy = batch.waiters.iter_mut().filter_map(|waiter| waiter.busy.take()).collect();
        Some(batch)
    }
}
