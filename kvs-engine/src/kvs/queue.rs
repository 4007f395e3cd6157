//! Defines `RoundQueue`, in which writes wait for others, so that they run as one [round](crate::Round). A round runs
//! on the thread that asks for it; it never waits for more requests.
//!
//! Invariants:
//! * one round runs at a time, and the writes of a lane run in their order;
//! * a lane whose write was slow, or waits for memory, does not keep the writes of other lanes back;
//! * a write is a barrier of its lane until it has run, so that a connection can keep its other requests back.

use std::time::Instant;

use super::update::{MAX_ROUND_REQUESTS, MAX_ROUND_TIME, Waiting};
use crate::execution::round::Work;
use crate::interface::completion::Completion;
use crate::interface::lanes::{Barrier, Choice, Lane, Lanes};
use crate::system::sync::{Lock as _, Mutex};

#[derive(Default)]
pub(super) struct RoundQueue {
    /// Last in the lock order.
    writes: Mutex<Lanes<((Work, Completion), Origin)>>,
    /// Held while a round runs, and taken before the locks of keys.
    running: Mutex<()>,
}

struct Origin {
    _barrier: Option<Barrier>,
    has_open_reply: bool,
}

impl RoundQueue {
    /// See [`Backend::queue`](crate::Backend::queue).
    pub(super) fn join(&self, work: Work, completion: Completion, has_open_reply: bool) {
        let lane = completion.lane().map(Lane::id).unwrap_or_default();
        let origin = Origin { _barrier: completion.lane().map(Lane::barrier), has_open_reply };
        self.writes.locked().push(lane, ((work, completion), origin));
    }

    /// Waits for a running round, and offers the next writes to `run`, which removes those that it runs. Returns whether
    /// it has left writes in the queue.
    pub(super) fn run_next(&self, run: impl FnOnce(&mut Waiting)) -> bool {
        let (_running, mut writes) = (self.running.locked(), self.writes.locked());
        let taken = writes.take(MAX_ROUND_REQUESTS, |((_, completion), origin)| {
            if origin.has_open_reply && !completion.has_memory() { Choice::Hold } else { Choice::Take }
        });
        let has_taken_all = writes.is_empty();
        drop(writes);
        let (mut requests, mut origins): (Waiting, Vec<_>) =
            taken.into_iter().map(|(place, (request, origin))| (request, (place, origin))).unzip();
        let began = Instant::now();
        run(&mut requests);
        let last = origins.drain(..origins.len() - requests.len()).next_back();
        if has_taken_all && requests.is_empty() {
            return false;
        }
        let mut writes = self.writes.locked();
        writes.put_back(requests.into_iter().zip(origins).map(|(request, (place, origin))| (place, (request, origin))));
        last.filter(|_| began.elapsed() >= MAX_ROUND_TIME).inspect(|(place, _)| writes.put_last(place.lane()));
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::{Complete, Operation, Outcome};

    /// A queue whose rounds have one write.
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
        fn complete(&self, number: u64, _: crate::Result<Outcome>) {
            std::thread::sleep(self.delay);
            self.order.locked().push(number);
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

        /// Returns the writes that have run, and whether some are left.
        fn run(&self, rounds: usize) -> (Vec<u64>, bool) {
            let has_left = (0..rounds).fold(false, |_, _| self.queue.run_next(|waiting| drop(waiting.pop_front())));
            (std::mem::take(&mut self.order.locked()), has_left)
        }
    }

    #[test]
    fn a_slow_pipeline_lets_other_connections_go_first() {
        let fixture = Fixture::default();
        fixture.join(MAX_ROUND_TIME, &[(1, false), (2, false), (3, false)]);
        assert_eq!(fixture.run(1), (vec![1], true));
        fixture.join(Duration::ZERO, &[(10, false)]);
        assert_eq!(fixture.run(3), (vec![10, 2, 3], false));
    }

    #[test]
    fn only_the_connections_with_long_replies_wait_for_memory() {
        let fixture = Fixture::default();
        fixture.lacks_memory.store(true, Ordering::Relaxed);
        fixture.join(Duration::ZERO, &[(2, true), (3, false)]);
        fixture.join(Duration::ZERO, &[(10, false)]);
        assert_eq!(fixture.run(3), (vec![10], true));
        fixture.lacks_memory.store(false, Ordering::Relaxed);
        assert_eq!(fixture.run(2), (vec![2, 3], false));
    }
}
