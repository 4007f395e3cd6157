//! Keeps the pending requests of one connection in order until their responses are sent. The connection, its jobs and
//! the engine's threads share this `ResponseQueue`.
//!
//! Invariants:
//! * requests begin, and responses are sent, in the order in which the requests were read;
//! * a connection has at most one job;
//! * the thread that completes the request at the front of the queue, or ends a job, wakes the connection;
//! * the lock is held only for a push or a pop, never while waiting for the engine, a socket or another lock;
//! * values beyond the connection's allowance are kept only if the memory pool has room for them.

pub(crate) mod activity;
pub(crate) mod commit_groups;
pub(crate) mod pending;
pub(crate) mod reply;
pub(crate) mod watched;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Instant;

use futures::task::AtomicWaker;
use kvs_engine::{Complete, Completion, Error, Outcome};
use kvs_protocol::{Verb, WireError};

use crate::limits::TURN_BYTES;
use crate::memory::{MemoryPool, MemoryReservation, too_many_bytes};

use activity::ClientActivity;
use commit_groups::{CommitGroup, CommitGroups};
use pending::{PendingRequest, Progress, Times};
use reply::{Reply, internal_error};
use watched::Watched;

/// A request that a job has begun, with its number.
pub(crate) type BegunRequest = (u64, Verb);

/// The pending requests of one connection.
pub(crate) struct ResponseQueue {
    /// This lock is last in the lock order: no other lock is taken while it is held.
    state: Mutex<State>,
    /// No further request begins while the values in the queue exceed this size, in bytes.
    max_value_bytes: usize,
    commit_groups: Arc<CommitGroups>,
    /// Whether the server is shutting down.
    draining: AtomicBool,
    /// Wakes the connection while it is idle.
    connection: AtomicWaker,
    pub(crate) activity: ClientActivity,
    pub(crate) watched: Watched,
}

struct State {
    requests: VecDeque<PendingRequest>,
    /// The number of the first request that no job has begun.
    next: u64,
    /// How many requests wait for a job.
    waiting: usize,
    has_job: bool,
    /// The size of the values in completed replies plus the size reserved for running requests, in bytes.
    value_bytes: usize,
    memory: MemoryReservation,
}

impl ResponseQueue {
    pub(crate) fn new(pool: Arc<MemoryPool>, output_bytes: usize, commit_groups: Arc<CommitGroups>) -> Arc<Self> {
        let memory = MemoryReservation::new(pool);
        Arc::new(Self {
            state: Mutex::new(State {
                requests: VecDeque::new(),
                next: 1,
                waiting: 0,
                has_job: false,
                value_bytes: 0,
                memory,
            }),
            max_value_bytes: output_bytes.min(TURN_BYTES),
            commit_groups,
            draining: AtomicBool::default(),
            connection: AtomicWaker::default(),
            activity: ClientActivity::default(),
            watched: Watched::default(),
        })
    }

    /// Adds requests that were just read.
    pub(crate) fn push(&self, requests: &mut VecDeque<PendingRequest>) {
        let mut state = self.lock();
        state.waiting += requests.iter().filter(|request| matches!(request.progress, Progress::Waiting(_))).count();
        state.requests.append(requests);
    }

    /// Takes the completed requests at the front, until their values exceed `max_bytes`. `done` must be empty.
    pub(crate) fn take_done(&self, max_bytes: usize, done: &mut VecDeque<PendingRequest>) {
        let (mut count, mut taken_bytes) = (0, 0);
        let mut state = self.lock();
        while taken_bytes < max_bytes
            && let Some(PendingRequest { progress: Progress::Done(reply, _), .. }) = state.requests.get(count)
        {
            taken_bytes += reply.value_bytes();
            count += 1;
        }
        if count == state.requests.len() {
            // Usually all requests are completed. Swapping the queues then avoids copying them.
            std::mem::swap(&mut state.requests, done);
        } else {
            done.extend(state.requests.drain(..count));
        }
        state.set_value_bytes(|bytes| bytes - taken_bytes);
    }

    /// Marks a job as running and returns `true`, if no job is running and a request waits for one.
    pub(crate) fn start_job(&self) -> bool {
        let mut state = self.lock();
        let starts = self.needs_job(&state);
        state.has_job |= starts;
        starts
    }

    fn needs_job(&self, state: &State) -> bool {
        state.waiting > 0 && !state.has_job && state.value_bytes < self.max_value_bytes
    }

    /// Marks up to `count` waiting requests as running, and moves their verbs into `begun`.
    pub(crate) fn begin_requests(&self, count: usize, now: Instant, begun: &mut VecDeque<BegunRequest>) {
        let mut state = self.lock();
        let State { requests, next, waiting, .. } = &mut *state;
        let index = requests.partition_point(|request| request.number < *next);
        begun.reserve(count.min(requests.len() - index));
        for request in requests.range_mut(index..).take(count) {
            *next = request.number + 1;
            let running = Progress::Running { began: now, value_bytes: 0 };
            if matches!(request.progress, Progress::Waiting(_))
                && let Progress::Waiting(verb) = std::mem::replace(&mut request.progress, running)
            {
                begun.push_back((request.number, verb));
                *waiting -= 1;
            }
        }
    }

    /// Whether there is room for the value of another request.
    pub(crate) fn has_room(&self) -> bool {
        self.lock().value_bytes < self.max_value_bytes
    }

    /// Ends a job. The requests in `begun` have not reached the engine, and return to the queue.
    pub(crate) fn end_job(&self, begun: &mut VecDeque<BegunRequest>) {
        let mut state = self.lock();
        state.has_job = false;
        if let Some((first, _)) = begun.front() {
            state.next = *first;
            state.waiting += begun.len();
        }
        for (number, verb) in begun.drain(..) {
            if let Some(request) = state.request(number) {
                request.progress = Progress::Waiting(verb);
            }
        }
        drop(state);
        self.connection.wake();
    }

    /// Refuses all requests that wait for a job.
    pub(crate) fn refuse_waiting(&self, error: &WireError) {
        let now = Instant::now();
        let mut state = self.lock();
        state.waiting = 0;
        for request in &mut state.requests {
            if matches!(request.progress, Progress::Waiting(_)) {
                let times = Times { began: now, ended: now, sync: None };
                request.progress = Progress::Done(Reply::Refused(error.clone()), times);
            }
        }
    }

    /// Reserves memory for the value that a request reads. Returns `false` if there is no room.
    pub(crate) fn reserve(&self, number: u64, bytes: usize) -> bool {
        let mut state = self.lock();
        let all_bytes = state.value_bytes + bytes;
        if !state.memory.try_set(all_bytes, bytes) {
            return false;
        }
        if let Some(PendingRequest { progress: Progress::Running { value_bytes, .. }, .. }) = state.request(number) {
            *value_bytes = bytes;
            state.value_bytes = all_bytes;
        }
        true
    }

    /// The callback with which the engine completes a request.
    pub(crate) fn completion(self: &Arc<Self>, number: u64) -> Completion {
        Completion::new(Arc::clone(self) as Arc<dyn Complete>, number)
    }

    /// Completes a request without the engine.
    pub(crate) fn finish(&self, number: u64, reply: Reply) {
        self.finish_after(number, reply, None);
    }

    /// Completes a request. `group` is the commit group that is being completed. A second reply is ignored.
    fn finish_after(&self, number: u64, reply: Reply, group: Option<CommitGroup>) {
        let mut state = self.lock();
        let Some(request) = state.request(number) else { return };
        let Progress::Running { began, value_bytes: reserved_bytes } = request.progress else { return };
        let operation = request.operation;
        let mut reply = reply.without_unused_value(operation);
        let bytes = reply.value_bytes();
        // The value can be larger than the reservation if another client has replaced it meanwhile. A value that was
        // removed from the store is never dropped.
        let all_bytes = state.value_bytes - reserved_bytes + bytes;
        let is_kept = bytes <= reserved_bytes || operation.removes_returned_value();
        if is_kept || state.memory.try_set(all_bytes, bytes) {
            state.set_value_bytes(|_| all_bytes);
        } else {
            reply = Reply::Refused(too_many_bytes());
            state.set_value_bytes(|_| all_bytes - bytes);
        }
        let group = group.filter(|_| operation.is_change());
        let ended = group.map_or_else(Instant::now, |group| group.ended);
        let times = Times { began, ended, sync: group.map(|group| group.sync) };
        let is_first = state.requests.front().is_some_and(|first| first.number == number);
        if let Some(request) = state.request(number) {
            request.progress = Progress::Done(reply, times);
        }
        drop(state);
        if is_first && let Some(waker) = self.connection.take() {
            self.commit_groups.wake(waker);
        }
    }

    /// When the oldest pending request was received, if the connection is waiting for the server to complete it.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        let state = self.lock();
        let first = state.requests.front()?;
        first.operation.is_short().then_some(first.received)
    }

    /// Whether the connection has work: it can write a response (`may_write`) or start a job (`may_start`).
    pub(crate) fn has_work(&self, may_write: bool, may_start: bool) -> bool {
        let state = self.lock();
        let is_done = state.requests.front().is_some_and(|first| matches!(first.progress, Progress::Done(..)));
        is_done && may_write || may_start && self.needs_job(&state)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().requests.is_empty()
    }

    /// Frees the spare memory of a burst of requests.
    pub(crate) fn trim(&self) {
        self.lock().requests.shrink_to_fit();
    }

    /// Notifies the connection that the server is shutting down.
    pub(crate) fn drain_connection(&self) {
        self.draining.store(true, Ordering::SeqCst);
        self.connection.wake();
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Wakes the connection, if it is idle.
    pub(crate) fn wake(&self) {
        self.connection.wake();
    }

    /// Registers the waker before the connection goes idle. The connection must check for work once more after this
    /// call.
    pub(crate) fn register_waker(&self, waker: &Waker) {
        self.connection.register(waker);
    }

    /// Removes the waker when the connection runs again, to avoid needless wake-ups.
    pub(crate) fn clear_waker(&self) {
        self.connection.take();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The request with this number, if it is still in the queue.
    fn request(&mut self, number: u64) -> Option<&mut PendingRequest> {
        let index = number.checked_sub(self.requests.front()?.number)?;
        self.requests.get_mut(usize::try_from(index).ok()?)
    }

    fn set_value_bytes(&mut self, change: impl FnOnce(usize) -> usize) {
        self.value_bytes = change(self.value_bytes);
        self.memory.set(self.value_bytes);
    }
}

impl Complete for ResponseQueue {
    fn complete(&self, number: u64, result: Result<Outcome, Error>) {
        // If a panic drops the completion, the engine reports that the store is closing. That error would mislead the
        // client, so an internal error replaces it.
        let reply = if std::thread::panicking() { Reply::Refused(internal_error()) } else { Reply::Engine(result) };
        self.finish_after(number, reply, self.commit_groups.current());
    }
}
