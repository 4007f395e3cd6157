//! Queues client operations for the Raft thread, and groups them into batches. Each batch becomes one log entry.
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

use kvs_engine::{Completion, Error, Operation, Outcome, Result};
use openraft::Instant as _;
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::Notify;

use crate::busy::{BusyGuard, BusyKeys};
use crate::lock::Lock as _;
use crate::tasks::Instant;
use crate::timing::allowance;

/// Maximum number of operations and of bytes in one log entry.
const MAX_OPERATIONS: usize = 1024;
const MAX_BYTES: usize = 256 * 1024;

/// Operations for one log entry, and the completions for their results.
#[derive(Debug)]
pub(crate) struct PendingBatch {
    pub(crate) operations: Vec<Box<RawValue>>,
    waiters: Vec<Waiter>,
    /// The size of the operations, and of the stored values that they may read or rewrite.
    pub(crate) bytes: usize,
    /// Whether the batch is read-only, and so can be retried safely.
    pub(crate) is_read_only: bool,
    pub(crate) created_at: Instant,
    /// Whether the batch was requeued. It then takes no more operations, because later batches may be on their way.
    is_requeued: bool,
    /// The position of the batch in the order of arrival.
    number: u64,
}

/// The receiver of an operation's result.
#[derive(Debug)]
struct Waiter {
    completion: Completion,
    busy: BusyGuard,
    origin: Origin,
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
        self.completion.complete(result);
    }
}

impl PendingBatch {
    fn new(number: u64) -> Self {
        Self {
            operations: Vec::new(),
            waiters: Vec::new(),
            bytes: 0,
            is_read_only: true,
            created_at: Instant::now(),
            is_requeued: false,
            number,
        }
    }

    /// Completes each operation with its result.
    pub(crate) fn complete(self, results: Vec<Result<Outcome>>) {
        self.waiters.into_iter().zip(results).for_each(|(waiter, result)| waiter.complete(result));
    }

    /// Completes all operations with the same error.
    fn fail(self, error: &Error) {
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
        let mut selected = Self { operations: Vec::new(), waiters: Vec::new(), is_requeued: true, number: 0, ..*self };
        for (operation, waiter) in take(&mut self.operations).into_iter().zip(take(&mut self.waiters)) {
            let batch = if is_selected(&waiter) { &mut selected } else { &mut *self };
            batch.operations.push(operation);
            batch.waiters.push(waiter);
        }
        Some(selected)
    }
}

/// A batch that was proposed or forwarded. The response handler and the timeout check both hold this handle. The first
/// of them to call `take` completes the batch.
#[derive(Debug, Clone)]
pub(crate) struct SentBatch(Arc<Mutex<Option<PendingBatch>>>);

impl SentBatch {
    /// Takes the batch to complete it; `None` if it was already taken.
    pub(crate) fn take(&self) -> Option<PendingBatch> {
        self.0.locked().take()
    }
}

/// The result of a read that bypassed the log and used the leader's store. The client must not get the result until a
/// majority confirms that this member is still the leader of `term`.
pub(crate) struct DirectRead {
    pub(crate) term: u64,
    pub(crate) key: Vec<u8>,
    /// The write count of the key before the read; see [`BusyKeys::write_count`].
    pub(crate) write_count: u64,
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
    /// Adds an operation. `stored_bytes` is the size of the stored values that the operation may read or rewrite. Call
    /// [`wake`](Self::wake) afterwards.
    pub(crate) fn push(&self, operation: &Operation, stored_bytes: usize, origin: Origin, completion: Completion) {
        // Serialize outside the lock, because serializing is the slowest step.
        let text = to_raw_value(operation).expect("keys, values and numbers can be written as JSON");
        let busy = self.busy.begin(operation);
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return completion.complete(Err(Error::Closed));
        }
        let is_full = |batch: &PendingBatch| {
            batch.is_requeued || batch.operations.len() >= MAX_OPERATIONS || batch.bytes >= MAX_BYTES
        };
        if state.batches.back().is_none_or(is_full) {
            state.next_number += 1;
            let batch = PendingBatch::new(state.next_number);
            state.batches.push_back(batch);
        }
        let batch = state.batches.back_mut().expect("a batch was added above");
        batch.bytes += text.get().len() + stored_bytes;
        batch.is_read_only &= matches!(operation, Operation::Get { .. });
        batch.operations.push(text);
        batch.waiters.push(Waiter { completion, busy, origin });
    }

    /// Puts a batch back at its original position, after a change of the leader.
    pub(crate) fn requeue(&self, mut batch: PendingBatch) {
        batch.is_requeued = true;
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
        let error = if batch.is_read_only { Error::NoLeader } else { Error::OutcomeUnknown };
        batch.fail(&error);
    }

    /// The number of batches that were refused or given up.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Wakes the Raft thread, which then takes the queued batches.
    pub(crate) fn wake(&self) {
        self.batch_arrived.notify_one();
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

    /// Starts the timeout of a batch that the caller is about to propose or forward.
    pub(crate) fn mark_sent(&self, batch: PendingBatch) -> SentBatch {
        let timed_from = Instant::now() + allowance(batch.bytes);
        let sent = SentBatch(Arc::new(Mutex::new(Some(batch))));
        self.state.locked().sent.push_back((timed_from, sent.clone()));
        sent
    }

    /// Fails the batches that were sent more than `time_limit` ago. This happens if the majority is lost or the leader
    /// hangs. A large batch gets more time, and so do the batches behind it.
    pub(crate) fn fail_timed_out(&self, time_limit: Duration) {
        let mut expired = Vec::new();
        {
            let (mut state, now) = (self.state.locked(), Instant::now());
            let has_ended = |(from, sent): &(Instant, SentBatch)| *from + time_limit < now || sent.0.locked().is_none();
            while state.sent.front().is_some_and(has_ended) {
                expired.extend(state.sent.pop_front().and_then(|(_, sent)| sent.take()));
            }
        }
        expired.into_iter().for_each(|batch| self.give_up(batch));
    }

    /// Holds a direct read until [`next_reads`](Self::next_reads) takes it for confirmation.
    pub(crate) fn push_read(&self, read: DirectRead) {
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return read.completion.complete(Err(Error::Closed));
        }
        state.reads.push(read);
        drop(state);
        self.read_arrived.notify_one();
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
