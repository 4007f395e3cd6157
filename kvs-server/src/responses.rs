//! Keeps the requests of one connection in order, from their start until their responses are written. The connection,
//! its jobs and the engine's threads share this `ResponseQueue`.
//!
//! Invariants:
//! * requests begin, and responses are sent, in the order in which the requests were read;
//! * the connection is woken when the request at the front of the queue completes, and when a job ends;
//! * the lock is held only for a push or a pop, never while waiting for the engine, a socket or another lock;
//! * the memory pool counts a reply from the moment at which it exists, even while it waits for its commit;
//! * for a JSON client, values that exceed `CONNECTION_ALLOWANCE_BYTES` are buffered only if the pool has room.

pub(crate) mod activity;
mod atomic_instant;
pub(crate) mod commit_groups;
pub(crate) mod peer;
pub(crate) mod pending;
pub(crate) mod reply;
pub(crate) mod watched;

use std::collections::VecDeque;
use std::mem::replace;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{Wake, Waker};
use std::time::Instant;

use futures::task::AtomicWaker;
use kvs_engine::lanes::Lane;
use kvs_engine::{Complete, Completion, Error, Outcome};
use kvs_protocol::WireError;

use crate::diagnostics::slowlog::Times;
use crate::limits::{FULL_POOL_BATCH_BYTES, SMALL_SHARE_BYTES, TURN_BYTES};
use crate::memory::{MemoryPool, MemoryReservation, too_many_bytes};
use kvs_commands::{Client, Label};

use activity::ClientActivity;
use commit_groups::CommitGroups;
use peer::Peer;
use pending::{PendingRequest, ResponseFormat, WaitingRequests};
use reply::{Reply, internal_error};
use watched::Watched;

/// A reply of at most this many bytes, such as `+QUEUED`, is never refused for lack of memory.
const STATUS_BYTES: usize = 16;
/// The least estimate for a reply of unknown size. In a group, at most 32 such requests of a connection run at once.
const MIN_ESTIMATE_BYTES: usize = TURN_BYTES / 32;

/// The running and completed requests of one connection.
pub(crate) struct ResponseQueue {
    /// This lock is last in the lock order, apart from the one with which the pool announces a shortage.
    state: Mutex<State>,
    /// No further request begins while the values in the queue exceed this size, in bytes.
    max_value_bytes: usize,
    commit_groups: Arc<CommitGroups>,
    pool: Arc<MemoryPool>,
    lane: Lane,
    /// Wakes the connection while it is idle.
    connection: AtomicWaker,
    pub(crate) activity: ClientActivity,
    pub(crate) watched: Watched,
    /// The client, once it has turned out to use RESP.
    pub(crate) resp_client: OnceLock<Arc<Client>>,
    /// The client, without its name.
    peer: OnceLock<Peer>,
}

/// Wakes a connection, without keeping its queue.
struct ConnectionWaker(Weak<ResponseQueue>);

impl Wake for ConnectionWaker {
    fn wake(self: Arc<Self>) {
        self.0.upgrade().inspect(|responses| responses.connection.wake());
    }
}

struct State {
    requests: VecDeque<(PendingRequest, Progress)>,
    /// Requests that a finished job did not start. They stay here until the connection calls `take_returned`.
    returned: Option<WaitingRequests>,
    /// Bytes of values in completed replies, plus bytes reserved for running requests.
    value_bytes: usize,
    /// The part of `value_bytes` that exists already.
    reply_bytes: usize,
    /// The expected size of the next reply of unknown size. A long reply raises it at once, and each short one halves it.
    estimate_bytes: usize,
    memory: MemoryReservation,
}

enum Progress {
    Running {
        began: Instant,
        /// The memory that is reserved for the request's value, in bytes.
        value_bytes: usize,
        /// Whether the value exists already.
        is_charged: bool,
    },
    Done(Reply, Times),
}

impl ResponseQueue {
    pub(crate) fn new(pool: Arc<MemoryPool>, output_bytes: usize, commit_groups: Arc<CommitGroups>) -> Arc<Self> {
        let memory = MemoryReservation::new(Arc::clone(&pool));
        Arc::new(Self {
            state: Mutex::new(State {
                requests: VecDeque::new(),
                returned: None,
                value_bytes: 0,
                reply_bytes: 0,
                estimate_bytes: SMALL_SHARE_BYTES,
                memory,
            }),
            max_value_bytes: output_bytes.min(TURN_BYTES),
            commit_groups,
            pool,
            lane: Lane::default(),
            connection: AtomicWaker::default(),
            activity: ClientActivity::default(),
            watched: Watched::default(),
            resp_client: OnceLock::new(),
            peer: OnceLock::new(),
        })
    }

    pub(crate) fn set_peer(&self, peer: Peer) {
        self.peer.get_or_init(|| peer);
    }

    /// The client, for a log.
    pub(crate) fn peer(&self, token_name: Option<Arc<str>>) -> Peer {
        let name = self.resp_client.get().map(|client| client.name()).unwrap_or_default();
        Peer { name, token_name, ..self.peer.get().cloned().unwrap_or_default() }
    }

    /// A waker that calls [`wake`](Self::wake).
    pub(crate) fn waker(self: &Arc<Self>) -> Waker {
        Arc::new(ConnectionWaker(Arc::downgrade(self))).into()
    }

    /// Adds a request that begins to run.
    pub(crate) fn begin(&self, request: PendingRequest, now: Instant) {
        self.lock().requests.push_back((request, Progress::Running { began: now, value_bytes: 0, is_charged: false }));
    }

    /// Adds a request and completes it with an error.
    pub(crate) fn refuse(&self, request: PendingRequest, error: WireError, now: Instant) {
        self.answer(request, Reply::Refused(error), now);
    }

    /// Adds a request and completes it.
    pub(crate) fn answer(&self, request: PendingRequest, reply: Reply, now: Instant) {
        let number = request.number;
        self.begin(request, now);
        self.finish(number, reply);
    }

    /// Takes the first request, if it is completed.
    pub(crate) fn take_done(&self) -> Option<(PendingRequest, Reply, Times)> {
        let mut state = self.lock();
        let (request, Progress::Done(reply, times)) = state.requests.pop_front_if(|(_, first)| first.is_done())? else {
            return None;
        };
        let reply_bytes = reply.value_bytes();
        state.reply_bytes -= reply_bytes;
        state.set_value_bytes(|bytes| bytes - reply_bytes);
        Some((request, reply, times))
    }

    /// Whether there is room for the value of another request.
    pub(crate) fn has_room(&self) -> bool {
        let state = self.lock();
        let is_batch_complete = state.value_bytes >= FULL_POOL_BATCH_BYTES && state.memory.pool().is_full();
        state.value_bytes < self.max_value_bytes && !is_batch_complete
    }

    /// Ends a job, and hands its unstarted requests back to the connection.
    pub(crate) fn end_job(&self, waiting: WaitingRequests) {
        self.lock().returned = Some(waiting);
        self.connection.wake();
    }

    /// Takes the requests that the job did not start. Returns `None` while the job is still running.
    pub(crate) fn take_returned(&self) -> Option<WaitingRequests> {
        self.lock().returned.take()
    }

    /// Reserves memory for the value that a request reads. Returns `false` if there is no room.
    pub(crate) fn reserve(&self, number: u64, bytes: usize) -> bool {
        if bytes == 0 {
            return true;
        }
        let mut state = self.lock();
        let all_bytes = state.value_bytes + bytes;
        if !state.memory.try_set(all_bytes, bytes) {
            return false;
        }
        if let Some((_, Progress::Running { value_bytes, .. })) = state.request(number) {
            *value_bytes = bytes;
            state.value_bytes = all_bytes;
        }
        true
    }

    /// Reserves memory for the reply to a Redis command, even beyond the limit. `is_charged` means that the reply exists.
    pub(crate) fn expect(&self, number: u64, bytes: usize, is_charged: bool) {
        let mut state = self.lock();
        let Some((_, Progress::Running { value_bytes, is_charged: was_charged, .. })) = state.request(number) else {
            return;
        };
        let (before, was_charged) = (replace(value_bytes, bytes), replace(was_charged, is_charged));
        state.reply_bytes = state.reply_bytes + bytes * usize::from(is_charged) - before * usize::from(was_charged);
        state.set_value_bytes(|all| all + bytes - before);
    }

    /// The expected size of a reply whose size is unknown.
    pub(crate) fn estimate_bytes(&self) -> usize {
        self.lock().estimate_bytes
    }

    pub(crate) fn pool(&self) -> &MemoryPool {
        &self.pool
    }

    /// Whether a request has begun, and has no reply yet.
    pub(crate) fn has_running(&self) -> bool {
        self.lock().requests.iter().any(|(_, progress)| !progress.is_done())
    }

    /// The number of the connection's writes that wait for a round, or whose round is running.
    #[inline]
    pub(crate) fn waiting_writes(&self) -> usize {
        self.lane.barriers()
    }

    /// Drops all replies, because the connection has ended. Its queued requests may wait for their memory.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        let requests = std::mem::take(&mut state.requests);
        state.reply_bytes = 0;
        state.set_value_bytes(|_| 0);
        drop((state, requests));
    }

    /// The callback with which the engine completes a request.
    pub(crate) fn completion(self: &Arc<Self>, number: u64) -> Completion {
        Completion::new(Arc::clone(self) as Arc<dyn Complete>, number)
    }

    /// Completes a request with a reply that did not come through the engine's callback.
    pub(crate) fn finish(&self, number: u64, reply: Reply) {
        self.finish_after(number, reply, false);
    }

    /// Completes a request. Does nothing if the request is already complete.
    fn finish_after(&self, number: u64, reply: Reply, is_of_engine: bool) {
        let mut state = self.lock();
        let Some((request, Progress::Running { began, value_bytes, is_charged })) = state.request(number) else {
            return;
        };
        let (is_write, began, reserved_bytes) = (request.is_write, *began, *value_bytes);
        let (charged_bytes, has_open_reply) = (reserved_bytes * usize::from(*is_charged), request.has_open_reply);
        let is_resp = matches!(request.format, ResponseFormat::Resp(_));
        if matches!(request.format, ResponseFormat::Resp(format) if format.is_watch()) && reply.is_error() {
            self.watched.record_refusal();
        }
        let mut reply = match (&request.format, reply) {
            (ResponseFormat::Json(_, shape), Reply::Engine(result)) => Reply::Engine(shape.apply(result)),
            (_, reply) => reply,
        };
        let bytes = reply.value_bytes();
        // The value can exceed its reservation if another client has replaced it meanwhile. Without memory for the
        // larger value, a JSON request fails. The reply to a write is always kept, because the write has taken effect,
        // and the client may be unable to read the value again.
        let all_bytes = state.value_bytes - reserved_bytes + bytes;
        let is_kept = bytes <= reserved_bytes.max(STATUS_BYTES) || is_write || is_resp;
        let mut kept_bytes = bytes;
        if !is_kept && !state.memory.try_set(all_bytes, bytes) {
            (reply, kept_bytes) = (Reply::Refused(too_many_bytes()), 0);
        }
        state.reply_bytes = state.reply_bytes + kept_bytes - charged_bytes;
        state.set_value_bytes(|_| all_bytes - bytes + kept_bytes);
        if has_open_reply {
            state.estimate_bytes = bytes.max(state.estimate_bytes / 2).clamp(MIN_ESTIMATE_BYTES, TURN_BYTES);
        }
        let group = if is_of_engine { self.commit_groups.times(is_write) } else { None };
        let ended = group.map_or_else(Instant::now, |group| group.ended);
        let times = Times { began, ended, sync: group.map(|group| group.sync) };
        let is_first = state.requests.front().is_some_and(|(first, _)| first.number == number);
        if let Some((_, progress)) = state.request(number) {
            *progress = Progress::Done(reply, times);
        }
        drop(state);
        if is_first && let Some(waker) = self.connection.take() {
            self.commit_groups.wake(waker);
        }
    }

    /// The operation and the arrival time of the first request.
    pub(crate) fn first(&self) -> Option<(Label, Instant)> {
        self.lock().requests.front().map(|(first, _)| (first.operation, first.received))
    }

    /// Whether the connection has work: either a job has ended, or `may_write` is set and the first response is ready.
    pub(crate) fn has_work(&self, may_write: bool) -> bool {
        let state = self.lock();
        state.returned.is_some() || may_write && state.requests.front().is_some_and(|(_, first)| first.is_done())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().requests.is_empty()
    }

    /// Frees the spare capacity that a burst of requests left in the queue.
    pub(crate) fn trim(&self) {
        self.lock().requests.shrink_to_fit();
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
    fn request(&mut self, number: u64) -> Option<&mut (PendingRequest, Progress)> {
        let index = usize::try_from(number.checked_sub(self.requests.front()?.0.number)?).ok()?;
        // The index is too high if an earlier entry stands for several requests.
        let index = match self.requests.get(index) {
            Some((request, _)) if request.number == number => index,
            _ => self.requests.binary_search_by_key(&number, |(request, _)| request.number).ok()?,
        };
        self.requests.get_mut(index)
    }

    fn set_value_bytes(&mut self, change: impl FnOnce(usize) -> usize) {
        self.value_bytes = change(self.value_bytes);
        self.memory.set(self.value_bytes);
        self.memory.set_replies(self.reply_bytes);
    }
}

impl Progress {
    const fn is_done(&self) -> bool {
        matches!(self, Self::Done(..))
    }
}

impl Complete for ResponseQueue {
    fn complete(&self, number: u64, result: Result<Outcome, Error>) {
        // When a panic drops a `Completion`, the result says that the store is closing. That error would mislead the
        // client, so report an internal error instead.
        let reply = if std::thread::panicking() { Reply::Refused(internal_error()) } else { Reply::Engine(result) };
        self.finish_after(number, reply, true);
    }

    fn lane(&self) -> Option<&Lane> {
        Some(&self.lane)
    }

    fn has_memory(&self) -> bool {
        self.pool.admits_reply(0)
    }

    fn charge(&self, number: u64, bytes: usize) {
        self.expect(number, bytes, true);
    }
}
