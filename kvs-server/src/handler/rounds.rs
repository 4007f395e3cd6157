//! Defines `RoundQueue`, in which the writes of a single server wait for others, so that the engine runs them as one
//! [round](kvs_engine::Round). A round runs when a thread [commits](super::write_coalescer); it never waits for more
//! requests.
//!
//! Invariants:
//! * one round runs at a time, and the writes of a connection run in their order;
//! * a connection whose write was slow, or waits for memory, does not keep the writes of other connections back;
//! * a write is a barrier of its connection's lane until it has run, so that the connection can keep its other requests back;
//! * if a round leaves writes in the queue, [`RoundQueue::has_leftovers`] reports them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kvs_commands::{Command, Label, Request};
use kvs_engine::dynamic::Store;
use kvs_engine::lanes::{Barrier, Choice, Lane, Lanes};
use kvs_engine::{Completion, Work};
use kvs_protocol::Verb;
use tokio::sync::Notify;

/// The maximum number of waiting writes of one connection, so that a pipeline does not fill the rounds alone.
pub(super) const MAX_WRITES_OF_CONNECTION: usize = 64;
/// After a round of this duration, the connection of its last write goes to the end of the queue.
const SLOW_ROUND: Duration = Duration::from_millis(5);
/// The number of writes that a round is offered.
const MAX_WRITES: usize = 256;

#[derive(Default)]
pub(crate) struct RoundQueue {
    /// Last in the lock order.
    writes: Mutex<Lanes<((Work, Completion), Origin)>>,
    /// Held while a round runs, and taken before the engine's locks.
    running: Mutex<()>,
    /// Whether a write waits that no running round has seen.
    has_waiting: AtomicBool,
    leftovers: Notify,
}

struct Origin {
    _barrier: Option<Barrier>,
    has_open_reply: bool,
}

impl RoundQueue {
    /// Adds a write. If the size of its reply is unknown, it waits while other replies hold too much memory.
    pub(super) fn join(&self, work: Work, completion: Completion, has_open_reply: bool) {
        let lane = completion.lane().map(Lane::id).unwrap_or_default();
        let origin = Origin { _barrier: completion.lane().map(Lane::barrier), has_open_reply };
        let mut writes = lock(&self.writes);
        writes.push(lane, ((work, completion), origin));
        self.has_waiting.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_waiting(&self) -> bool {
        self.has_waiting.load(Ordering::Relaxed)
    }

    /// Waits for a running round, and then runs the next one.
    pub(super) fn run_next(&self, store: &dyn Store) {
        let _running = lock(&self.running);
        let mut writes = lock(&self.writes);
        let taken = writes.take(MAX_WRITES, |((_, completion), origin)| {
            if origin.has_open_reply && !completion.has_memory() { Choice::Hold } else { Choice::Take }
        });
        let has_left_some = !writes.is_empty();
        self.has_waiting.store(false, Ordering::Relaxed);
        drop(writes);
        let (mut requests, mut origins): (VecDeque<_>, Vec<_>) =
            taken.into_iter().map(|(place, (request, origin))| (request, (place, origin))).unzip();
        let began = Instant::now();
        store.run_round(&mut requests);
        let last = origins.drain(..origins.len() - requests.len()).next_back();
        if has_left_some || !requests.is_empty() {
            let mut writes = lock(&self.writes);
            writes.put_back(
                requests.into_iter().zip(origins).map(|(request, (place, origin))| (place, (request, origin))),
            );
            last.filter(|_| began.elapsed() >= SLOW_ROUND).inspect(|(place, _)| writes.put_last(place.lane()));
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

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_engine::{Complete, MemoryEngine, Operation, Outcome};

    use super::*;

    /// A queue in front of an engine whose rounds have one write.
    #[derive(Default)]
    struct Fixture {
        queue: RoundQueue,
        /// The numbers of the writes that have run.
        order: Arc<Mutex<Vec<u64>>>,
        lacks_memory: Arc<AtomicBool>,
    }

    struct Connection {
        lane: Lane,
        delay: Duration,
        order: Arc<Mutex<Vec<u64>>>,
        lacks_memory: Arc<AtomicBool>,
    }

    impl Complete for Connection {
        fn complete(&self, number: u64, _: kvs_engine::Result<Outcome>) {
            std::thread::sleep(self.delay);
            lock(&self.order).push(number);
        }

        fn lane(&self) -> Option<&Lane> {
            Some(&self.lane)
        }

        fn has_memory(&self) -> bool {
            !self.lacks_memory.load(Ordering::Relaxed)
        }
    }

    impl Fixture {
        /// Adds the writes of a new connection: their numbers, and whether their replies may be long.
        fn join(&self, delay: Duration, writes: &[(u64, bool)]) {
            let (order, lacks_memory) = (Arc::clone(&self.order), Arc::clone(&self.lacks_memory));
            let connection = Arc::new(Connection { lane: Lane::default(), delay, order, lacks_memory });
            for &(number, has_open_reply) in writes {
                let completion = Completion::new(Arc::clone(&connection) as _, number);
                self.queue.join(Work::Operation(Operation::Take { key: b"key".into() }), completion, has_open_reply);
            }
        }

        fn run(&self, rounds: usize) -> Vec<u64> {
            (0..rounds).for_each(|_| self.queue.run_next(&MemoryEngine::default()));
            std::mem::take(&mut lock(&self.order))
        }
    }

    #[test]
    fn a_slow_pipeline_lets_other_connections_go_first() {
        let fixture = Fixture::default();
        fixture.join(SLOW_ROUND, &[(1, false), (2, false), (3, false)]);
        assert_eq!(fixture.run(1), [1]);
        fixture.join(Duration::ZERO, &[(10, false)]);
        assert_eq!((fixture.run(3), fixture.queue.has_waiting()), (vec![10, 2, 3], false));
    }

    #[test]
    fn only_the_connections_with_long_replies_wait_for_memory() {
        let fixture = Fixture::default();
        fixture.lacks_memory.store(true, Ordering::Relaxed);
        fixture.join(Duration::ZERO, &[(2, true), (3, false)]);
        fixture.join(Duration::ZERO, &[(10, false)]);
        assert_eq!((fixture.run(3), fixture.queue.has_waiting()), (vec![10], true));
        fixture.lacks_memory.store(false, Ordering::Relaxed);
        assert_eq!((fixture.run(2), fixture.queue.has_waiting()), (vec![2, 3], false));
    }
}
