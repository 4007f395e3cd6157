//! Queues the requests of clients for the Raft thread, and groups them into batches. The leader runs a batch as a round,
//! or as several rounds if it is large or slow.
//!
//! A batch is first *queued*. It is *sent* once this member has proposed it or has forwarded it to the leader. A sent
//! batch completes, times out, or is requeued. The queue also holds the confirmations that wait for their heartbeat.
//!
//! Invariant: the requests of a lane leave the queue in the order of their arrival. They stay in it while the lane
//! has no memory for their results, behind a request that waits for its [turn](super::turns), and behind an
//! [open read](super::open_reads).

use std::collections::VecDeque;
use std::mem::take;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_engine::lanes::{LaneId, Lanes};
use kvs_engine::{Completion, Error, Work};
use openraft::Instant as _;
use tokio::sync::Notify;

use crate::base::lock::Lock as _;
use crate::base::tasks::{Instant, timeout};
use crate::base::timing::allowance;
use crate::requests::busy::BusyKeys;
use crate::requests::open_reads::OpenReads;
use crate::requests::pending::{Origin, PendingBatch, SentBatch, Waiter};
use crate::requests::turns::Turns;

/// How often the requests that wait for memory or for a turn are checked again.
const MEMORY_CHECK: Duration = Duration::from_millis(2);

/// Receives the term in which a majority has confirmed this member as its leader; `None` if it has not.
type Confirmation = Box<dyn FnOnce(Option<u64>) + Send>;

#[derive(Default)]
struct State {
    waiting: Lanes<Waiter>,
    confirmations: Vec<Confirmation>,
    /// The batches that were proposed or forwarded, oldest first, each with the start of its timeout.
    sent: VecDeque<(Instant, SentBatch)>,
    /// No timeout starts before this time.
    timeouts_from: Option<Instant>,
    is_closed: bool,
    turns: Turns,
}

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    pub(crate) busy: BusyKeys,
    pub(crate) open_reads: OpenReads,
    batch_arrived: Notify,
    confirmation_arrived: Notify,
    /// The number of batches that were refused or given up.
    failures: AtomicU64,
}

impl Queue {
    /// Adds a request. Call [`wake`](Self::wake) afterwards.
    pub(crate) fn push(&self, work: Work, origin: Origin, completion: Completion) {
        let busy = self.busy.begin(&work);
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return completion.complete(Err(Error::Closed));
        }
        let (lane, waiter) = Waiter::new(work, origin, completion, busy);
        state.waiting.push(lane, waiter);
    }

    /// Leaves the first `count` requests in a batch, and puts the others back.
    pub(crate) fn requeue_after(&self, batch: &mut PendingBatch, count: usize) {
        batch.split_off(count).into_iter().for_each(|rest| self.requeue(rest));
    }

    /// Puts a batch back at its original position.
    pub(crate) fn requeue(&self, mut batch: PendingBatch) {
        batch.reset();
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return batch.fail(&Error::Closed);
        }
        batch.return_to(&mut state.waiting);
        drop(state);
        self.wake();
    }

    /// Moves the forwarded operations before those of this member. Both keep their own order.
    pub(crate) fn prefer_forwarded(&self) {
        self.state.locked().waiting.prefer(Waiter::is_forwarded);
    }

    /// Lets the other lanes pass one that has made a round slow.
    pub(crate) fn put_last(&self, lane: LaneId) {
        self.state.locked().waiting.put_last(lane);
    }

    /// Fails a batch that has had no effect.
    pub(crate) fn refuse(&self, batch: PendingBatch) {
        self.count_failure();
        batch.fail(&Error::NoLeader);
    }

    /// Fails a sent batch whose results will not arrive.
    pub(crate) fn give_up(&self, batch: PendingBatch) {
        self.count_failure();
        batch.fail(&Error::OutcomeUnknown);
    }

    pub(crate) fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// The number of batches that were refused or given up.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Wakes the Raft thread, which then takes the queued requests.
    pub(crate) fn wake(&self) {
        if !self.state.locked().waiting.is_empty() {
            self.batch_arrived.notify_one();
        }
    }

    /// Waits for the next batch; `None` once the queue is closed.
    pub(crate) async fn next_batch(&self) -> Option<PendingBatch> {
        loop {
            let is_empty = {
                let state = &mut *self.state.locked();
                let batch = PendingBatch::take_runnable(&mut state.waiting, &state.turns, &self.open_reads);
                if batch.is_some() || state.is_closed {
                    return batch;
                }
                state.waiting.is_empty()
            };
            match is_empty {
                true => self.batch_arrived.notified().await,
                false => drop(timeout(MEMORY_CHECK, self.batch_arrived.notified()).await),
            }
        }
    }

    /// Starts the timeout of a batch that the caller is about to propose or forward, in `bytes` bytes. A large result
    /// needs as much time as a large request.
    pub(crate) fn mark_sent(&self, batch: PendingBatch, bytes: usize) -> SentBatch {
        let timed_from = Instant::now() + allowance(bytes.max(batch.large_bytes()));
        let sent = SentBatch::new(batch);
        self.state.locked().sent.push_back((timed_from, sent.clone()));
        sent
    }

    /// Gives all sent batches more time.
    pub(crate) fn extend_timeouts(&self, by: Duration) {
        self.state.locked().sent.iter_mut().for_each(|(from, _)| *from += by);
    }

    /// Starts the timeouts of all sent batches again, `after` this time.
    pub(crate) fn restart_timeouts(&self, after: Duration) {
        self.state.locked().timeouts_from = Some(Instant::now() + after);
    }

    /// Fails the batches that were sent more than `time_limit` ago. This happens if the majority is lost or the leader
    /// hangs. A large batch gets more time, and so do the batches behind it.
    pub(crate) fn fail_timed_out(&self, time_limit: Duration) {
        let mut expired = Vec::new();
        {
            let (mut state, now) = (self.state.locked(), Instant::now());
            let is_due = state.timeouts_from.is_none_or(|from| from + time_limit < now);
            let has_ended =
                |(from, sent): &(Instant, SentBatch)| is_due && *from + time_limit < now || !sent.is_pending();
            while state.sent.front().is_some_and(has_ended) {
                expired.extend(state.sent.pop_front().and_then(|(_, sent)| sent.take_timed_out()));
            }
        }
        expired.into_iter().for_each(|batch| self.give_up(batch));
    }

    /// Whether a sent batch may still be pending. [`fail_timed_out`](Self::fail_timed_out) removes the ended ones.
    pub(crate) fn has_sent(&self) -> bool {
        !self.state.locked().sent.is_empty()
    }

    /// Adds a confirmation, and wakes the Raft thread.
    pub(crate) fn push_confirmation(&self, confirmation: Confirmation) {
        let mut state = self.state.locked();
        if state.is_closed {
            drop(state);
            return confirmation(None);
        }
        state.confirmations.push(confirmation);
        drop(state);
        self.confirmation_arrived.notify_one();
    }

    /// Waits for confirmations, and takes all of them.
    pub(crate) async fn next_confirmations(&self) -> Vec<Confirmation> {
        while self.state.locked().confirmations.is_empty() {
            self.confirmation_arrived.notified().await;
        }
        take(&mut self.state.locked().confirmations)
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
        let (batch, confirmations) = {
            let mut state = self.state.locked();
            state.is_closed = true;
            (PendingBatch::take_all(&mut state.waiting), take(&mut state.confirmations))
        };
        batch.fail(&Error::Closed);
        confirmations.into_iter().for_each(|report| report(None));
        self.batch_arrived.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::Operation;

    use super::*;
    use crate::base::platform::simulate;
    use crate::base::tasks::sleep;

    #[test]
    fn a_read_with_a_large_result_gets_more_time() {
        simulate(0, async {
            let queue = Queue::default();
            let mut sent = Vec::new();
            for result_bytes in [100, 40 << 20] {
                let get = Work::Operation(Operation::Get { key: b"k".into() });
                queue.push(get, Origin::Local, Completion::call(drop).expecting(result_bytes));
                sent.push(queue.mark_sent(queue.next_batch().await.unwrap(), 20));
            }

            sleep(Duration::from_secs(6)).await;
            queue.fail_timed_out(Duration::from_secs(5));
            assert_eq!(sent.iter().map(SentBatch::is_pending).collect::<Vec<_>>(), [false, true]);
        });
    }
}
