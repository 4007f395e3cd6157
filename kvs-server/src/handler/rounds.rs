//! Defines `RoundQueue`, in which the writes of a single server wait for others, so that the engine runs them as one
//! [round](kvs_engine::Round). A round runs when a thread [commits](super::write_coalescer); it never waits for more
//! requests.
//!
//! Invariants:
//! * writes run in the order in which they have joined, and one round at a time;
//! * a write holds its connection's lane until it has run, so that the connection can keep its other requests back;
//! * if a round leaves writes in the queue, [`RoundQueue::has_leftovers`] reports them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_commands::{Command, Label, Request};
use kvs_engine::dynamic::Store;
use kvs_engine::{Completion, Work};
use kvs_protocol::Verb;
use tokio::sync::Notify;

/// The maximum number of waiting writes of one connection, so that a pipeline does not fill the rounds alone.
pub(super) const MAX_WRITES_OF_CONNECTION: usize = 64;

#[derive(Default)]
pub(crate) struct RoundQueue {
    /// The writes that have joined since the last round began. Last in the lock order.
    joined: Mutex<Writes>,
    /// The earlier writes. Held while a round runs, and taken before the engine's locks.
    earlier: Mutex<Writes>,
    /// Whether a write waits that no running round has seen. Set under the lock of `joined`.
    has_waiting: AtomicBool,
    leftovers: Notify,
}

#[derive(Default)]
struct Writes {
    requests: VecDeque<(Work, Completion)>,
    /// The lane of each request.
    lanes: VecDeque<Option<Arc<()>>>,
}

impl RoundQueue {
    pub(super) fn join(&self, work: Work, completion: Completion) {
        let mut joined = lock(&self.joined);
        joined.lanes.push_back(completion.lane().cloned());
        joined.requests.push_back((work, completion));
        self.has_waiting.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.has_waiting.load(Ordering::Relaxed)
    }

    /// Waits for a running round, and then runs the next one, unless there is no memory for its replies.
    pub(super) fn run_next(&self, store: &dyn Store) {
        let mut earlier = lock(&self.earlier);
        let Writes { requests, lanes } = &mut *earlier;
        let mut joined = lock(&self.joined);
        requests.append(&mut joined.requests);
        lanes.append(&mut joined.lanes);
        self.has_waiting.store(false, Ordering::Relaxed);
        drop(joined);
        if requests.front().is_some_and(|(_, completion)| completion.has_memory()) {
            store.run_round(requests);
        }
        lanes.drain(..lanes.len() - requests.len());
        if !requests.is_empty() {
            self.has_waiting.store(true, Ordering::Relaxed);
            self.leftovers.notify_one();
        }
    }

    /// Waits until a round has left writes in the queue.
    pub(crate) async fn has_leftovers(&self) {
        self.leftovers.notified().await;
    }
}

/// Whether a request is a write that depends on the values of its keys. Plain sets and removals need no draft.
pub(super) fn joins_round(request: &Request) -> bool {
    match request {
        Request::Verb(Verb::Update(_), _) => request.is_write() && request.label().0 != Label::Set,
        Request::Verb(Verb::SetIf { .. } | Verb::Take { .. }, _) => true,
        Request::Command(command) => command.needs_draft() && request.is_write(),
        // A transaction's other commands run at once, and so would pass the waiting writes.
        Request::Transaction(commands) => commands.iter().all(Command::needs_draft) && request.is_write(),
        _ => false,
    }
}

fn lock(writes: &Mutex<Writes>) -> MutexGuard<'_, Writes> {
    writes.lock().unwrap_or_else(PoisonError::into_inner)
}
