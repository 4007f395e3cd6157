//! Queues the requests of clients for the Raft thread, and groups them into batches. The leader runs a batch as a round,
//! or as several rounds if it is large or slow.
//!
//! A batch is first *queued*. It is *sent* once this member has proposed it or has forwarded it to the leader. A sent
//! batch completes, times out, or is requeued. The queue also holds the results of direct reads, which bypass the log,
//! until a majority has confirmed the leader.
//!
//! Invariant: the operations of this member leave the queue in the order of their arrival, and so do forwarded ones.

use std::collections::VecDeque;
use std::mem::take;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::{Completion, Error, Outcome, Result};
use openraft::Instant as _;
use tokio::sync::Notify;

use crate::busy::{BusyGuard, BusyKeys, WrittenKeys};
use crate::lock::Lock as _;
use crate::tasks::Instant;
use crate::timing::allowance;
use crate::work::Work;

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
    /// Whether the request has run in the round that is in flight, and has had no effect.
    is_harmless: bool,
}

/// Where an operation comes from.
#[derive(Debug, Clone)]
pub(crate) enum Origin {
    /// A client of this member, or the member itself.
    Local,
    /// Another member has forwarded the operation to this member.
    Forwarded(Arc<Forwarding>),
}

/// A request with forwarded operations.
#[derive(Debug)]
pub(crate) struct Forwarding {
    /// The term in which this member has accepted the request, as the leader.
    pub(crate) term: u64,
    /// Whether that term ended before an operation of the request was proposed. No later operation of the term is
    /// proposed either.
    pub(crate) is_too_late: AtomicBool,
}

impl Waiter {
    fn complete(self, result: Result<Outcome>) {
        // Mark the key as idle before completing the operation, because the client may send its next request
        // immediately.
        drop(self.busy);
        self.completion.complete(match result {
            Err(Error::OutcomeUnknown) if self.is_harmless || self.work.is_read_only() => Err(Error::NoLeader),
            result => result,
        });
    }
}

impl PendingBatch {
    fn new(number: u64) -> Self {
        Self { waiters: Vec::new(), bytes: 0, created_at: Instant::now(), is_requeued: false, number }
    }

    pub(crate) fn requests(&self) -> impl Iterator<Item = &Work> {
        self.waiters.iter().map(|waiter| &waiter.work)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Moves the reads that can be sent again into a new batch: those that can't see a later write of this batch, or
    /// one of `later`. Adds the writes of this batch to `later`.
    pub(crate) fn split_off_repeatable(&mut self, later: &mut WrittenKeys) -> Self {
        let is_repeatable = |Waiter { work, .. }: &Waiter| {
            if !work.is_read_only() {
                later.add(work);
            }
            work.is_read_only() && !later.may_affect(work)
        };
        let (mut reads, others): (Vec<_>, _) = take(&mut self.waiters).into_iter().rev().partition(is_repeatable);
        self.waiters = others;
        self.waiters.reverse();
        reads.reverse();
        Self { waiters: reads, ..*self }
    }

    /// Records which requests have had an effect in their round. The others never fail with `OutcomeUnknown`.
    pub(crate) fn record_effects(&mut self, have_effects: &[bool]) {
        self.waiters.iter_mut().zip(have_effects).for_each(|(waiter, has_effect)| waiter.is_harmless = !has_effect);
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
        self.waiters.iter().all(|waiter| matches!(waiter.origin, Origin::Forwarded(_)))
    }

    /// Refuses the operations that were forwarded before `term`.
    pub(crate) fn refuse_forwarded_before(&mut self, term: u64) {
        let Some(refused) = self.split_off_forwarded(|forwarding| forwarding.term < term) else { return };
        for waiter in refused.waiters {
            if let Origin::Forwarded(forwarding) = &waiter.origin {
                forwarding.is_too_late.store(true, Ordering::Release);
            }
            waiter.complete(Err(Error::NoLeader));
        }
    }

    /// Moves the selected forwarded operations into a new batch, whose place is at the front of the queue.
    fn split_off_forwarded(&mut self, selects: impl Fn(&Forwarding) -> bool) -> Option<Self> {
        let is_selected = |waiter: &Waiter| matches!(&waiter.origin, Origin::Forwarded(from) if selects(from));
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
    /// Takes the batch to complete it; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<PendingBatch> {
        self.0.locked().batch.take()
    }

    /// Whether the batch still waits for its results.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.locked().batch.is_some()
    }

    fn take_timed_out(&self) -> Option<PendingBatch> {
        let mut sent = self.0.locked();
        let mut batch = sent.batch.take()?;
        sent.busy = batch.waiters.iter_mut().filter_map(|waiter| waiter.busy.take()).collect();
        Some(batch)
    }
}

/// The result of a read that bypassed the log and used the leader's store. The client must not get the result until a
/// majority confirms that this member is still the leader of `term`.
pub(crate) struct DirectRead {
    pub(crate) term: u64,
    pub(crate) work: Work,
    /// The write count of the keys before the read; see [`BusyKeys::write_count`]. `None` if a retry is always safe.
    pub(crate) write_count: Option<u64>,
    pub(crate) result: Result<Outcome>,
    pub(crate) completion: Completion,
    /// The read counts as unconfirmed until this `Arc` is dropped.
    pub(crate) unconfirmed: Arc<()>,
}

#[derive(Default)]
struct State {
    batches: VecDeque<PendingBatch>,
    reads: Vec<DirectRead>,
    /// The batches that were proposed or forwarded, oldest first, each with the start of its timeout.
    sent: VecDeque<(Instant, SentBatch)>,
    next_number: u64,
    is_closed: bool,
}

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    pub(crate) busy: BusyKeys,
    batch_arrived: Notify,
    read_arrived: Notify,
    /// The number of batches that were refused or given up.
    failures: AtomicU64,
}

impl Queue {
    /// Adds a request. Call [`wake`](Self::wake) afterwards.
    pub(crate) fn push(&self, work: Work, origin: Origin, completion: Completion) {
        let busy = Some(self.busy.begin(&work));
        let bytes = if let Work::Operation(operation) = &work { operation.payload_bytes() } else { 0 };
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return completion.complete(Err(Error::Closed));
        }
        let is_full =
            |batch: &PendingBatch| batch.is_requeued || batch.waiters.len() >= MAX_REQUESTS || batch.bytes >= MAX_BYTES;
        state.next_number += 1;
        if state.batches.back().is_none_or(is_full) {
            let batch = PendingBatch::new(state.next_number);
            state.batches.push_back(batch);
        }
        let batch = state.batches.back_mut().expect("a batch was added above");
        batch.bytes += bytes;
        batch.waiters.push(Waiter { work, completion, busy, origin, is_harmless: false });
    }

    /// Leaves the first `count` requests in a batch, and puts the others back.
    pub(crate) fn requeue_after(&self, batch: &mut PendingBatch, count: usize) {
        if count < batch.waiters.len() {
            let number = if batch.number == 0 { 0 } else { batch.number + count as u64 };
            self.requeue(PendingBatch { waiters: batch.waiters.split_off(count), number, ..*batch });
        }
    }

    /// Puts a batch back at its original position.
    pub(crate) fn requeue(&self, mut batch: PendingBatch) {
        batch.is_requeued = true;
        batch.waiters.iter_mut().for_each(|waiter| waiter.is_harmless = false);
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return batch.fail(&Error::Closed);
        }
        let index = state.batches.partition_point(|other| other.number < batch.number);
        state.batches.insert(index, batch);
        drop(state);
        self.wake();
    }

    /// Moves the forwarded operations before those of this member. Both keep their own order.
    pub(crate) fn prefer_forwarded(&self) {
        let batches = &mut self.state.locked().batches;
        let forwarded: Vec<_> = batches.iter_mut().filter_map(|batch| batch.split_off_forwarded(|_| true)).collect();
        batches.retain(|batch| !batch.waiters.is_empty());
        forwarded.into_iter().rev().for_each(|batch| batches.push_front(batch));
    }

    /// Fails a batch that has had no effect.
    pub(crate) fn refuse(&self, batch: PendingBatch) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        batch.fail(&Error::NoLeader);
    }

    /// Fails a sent batch whose results will not arrive.
    pub(crate) fn give_up(&self, batch: PendingBatch) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        batch.fail(&Error::OutcomeUnknown);
    }

    /// The number of batches that were refused or given up.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Wakes the Raft thread, which then takes the queued batches and reads.
    pub(crate) fn wake(&self) {
        self.batch_arrived.notify_one();
        self.read_arrived.notify_one();
    }

    /// Waits for the next batch; `None` once the queue is closed.
    pub(crate) async fn next_batch(&self) -> Option<PendingBatch> {
        self.wait_for(&self.batch_arrived, |state| state.batches.pop_front()).await
    }

    /// Waits until `next` returns a value, and retries after each `arrived` notification. Returns `None` once the queue
    /// is closed.
    async fn wait_for<T>(&self, arrived: &Notify, next: fn(&mut State) -> Option<T>) -> Option<T> {
        loop {
            {
                let mut state = self.state.locked();
                let work = next(&mut state);
                if work.is_some() || state.is_closed {
                    return work;
                }
            }
            arrived.notified().await;
        }
    }

    /// Starts the timeout of a batch that the caller is about to propose or forward, in `bytes` bytes.
    pub(crate) fn mark_sent(&self, batch: PendingBatch, bytes: usize) -> SentBatch {
        let timed_from = Instant::now() + allowance(bytes);
        let sent = SentBatch(Arc::new(Mutex::new(Sent { batch: Some(batch), busy: Vec::new() })));
        self.state.locked().sent.push_back((timed_from, sent.clone()));
        sent
    }

    /// Gives all sent batches more time.
    pub(crate) fn extend_timeouts(&self, by: Duration) {
        self.state.locked().sent.iter_mut().for_each(|(from, _)| *from += by);
    }

    /// Fails the batches that were sent more than `time_limit` ago. This happens if the majority is lost or the leader
    /// hangs. A large batch gets more time, and so do the batches behind it.
    pub(crate) fn fail_timed_out(&self, time_limit: Duration) {
        let mut expired = Vec::new();
        {
            let (mut state, now) = (self.state.locked(), Instant::now());
            let has_ended = |(from, sent): &(Instant, SentBatch)| *from + time_limit < now || !sent.is_pending();
            while state.sent.front().is_some_and(has_ended) {
                expired.extend(state.sent.pop_front().and_then(|(_, sent)| sent.take_timed_out()));
            }
        }
        expired.into_iter().for_each(|batch| self.give_up(batch));
    }

    /// Holds a direct read until [`next_reads`](Self::next_reads) takes it for confirmation. Call
    /// [`wake`](Self::wake) afterwards.
    pub(crate) fn push_read(&self, read: DirectRead) {
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return read.completion.complete(Err(Error::Closed));
        }
        state.reads.push(read);
    }

    /// Waits for reads and takes all of them; `None` once the queue is closed.
    pub(crate) async fn next_reads(&self) -> Option<Vec<DirectRead>> {
        let all = |state: &mut State| (!state.reads.is_empty()).then(|| take(&mut state.reads));
        self.wait_for(&self.read_arrived, all).await
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state.locked().is_closed
    }

    /// Fails all sent batches with `OutcomeUnknown`. Call this after the member has stopped.
    pub(crate) fn fail_sent(&self) {
        let batches = take(&mut self.state.locked().sent);
        batches.into_iter().filter_map(|(_, sent)| sent.take()).for_each(|batch| batch.fail(&Error::OutcomeUnknown));
    }

    /// Fails all queued and all future operations with `Closed`. Sent batches can still complete.
    pub(crate) fn close(&self) {
        let (batches, reads) = {
            let mut state = self.state.locked();
            state.is_closed = true;
            (take(&mut state.batches), take(&mut state.reads))
        };
        batches.into_iter().for_each(|batch| batch.fail(&Error::Closed));
        reads.into_iter().for_each(|read| read.completion.complete(Err(Error::Closed)));
        self.batch_arrived.notify_one();
        self.read_arrived.notify_one();
    }
}
