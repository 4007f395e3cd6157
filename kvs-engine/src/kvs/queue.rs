//! Defines `RoundQueue`, in which writes wait for others, so that they run as one [round](crate::Round). A round runs
//! on the thread that asks for it; it never waits for more requests.
//!
//! Invariants:
//! * one round runs at a time, and the writes of a lane run in their order;
//! * a lane whose write was slow, or waits for memory, does not keep the writes of other lanes back;
//! * a write is a barrier of its lane until it has run, so that a connection can keep its other requests back.

use std::collections::VecDeque;
use std::time::Instant;

use super::update::MAX_ROUND_TIME;
use super::waiting::Waiting;
use crate::execution::run::{Run, Start};
use crate::interface::lanes::{Barrier, Choice, Lane, Lanes, Place};
use crate::system::sync::{Lock as _, Mutex};

/// A round takes no further run when it has this many requests, because it locks the keys of all.
const MAX_ROUND_REQUESTS: usize = 256;

#[derive(Default)]
pub(super) struct RoundQueue {
    /// Last in the lock order.
    writes: Mutex<Lanes<(Run, Option<Barrier>)>>,
    /// Held while a round runs, and taken before the locks of keys.
    running: Mutex<()>,
}

impl RoundQueue {
    /// Lets a run wait for the next round.
    pub(super) fn join(&self, run: Run) {
        let lane = run.completion.lane();
        let lane_id = lane.map(Lane::id).unwrap_or_default();
        let barrier = lane.map(|lane| lane.barrier_of(run.works.len()));
        self.writes.locked().push(lane_id, (run, barrier));
    }

    /// Waits for a running round, and offers the next writes to `round`, which removes those that it runs. Returns
    /// whether it has left writes in the queue.
    pub(super) fn run_next(&self, round: impl FnOnce(&mut Waiting)) -> bool {
        let _running = self.running.locked();
        let mut writes = self.writes.locked();
        let (mut waiting, mut origins) = take_for_round(&mut writes);
        let has_taken_all = writes.is_empty();
        drop(writes);

        let began = Instant::now();
        round(&mut waiting);

        let finished = origins.len() - waiting.runs.len();
        let begun = finished + usize::from(waiting.is_first_cut && !waiting.runs.is_empty());
        let last_lane = origins[..begun].last().map(|(place, _)| place.lane());
        drop(origins.drain(..finished));
        if has_taken_all && waiting.runs.is_empty() {
            return false;
        }

        let mut writes = self.writes.locked();
        writes.put_back(waiting.runs.into_iter().zip(origins).map(|(run, (place, origin))| (place, (run, origin))));
        if let Some(lane) = last_lane
            && began.elapsed() >= MAX_ROUND_TIME
        {
            writes.put_last(lane);
        }
        true
    }
}

/// Takes the first runs that need not wait for memory, and where each has come from.
fn take_for_round(writes: &mut Lanes<(Run, Option<Barrier>)>) -> (Waiting, Vec<(Place, Option<Barrier>)>) {
    let mut requests = 0;
    let taken = writes.take(MAX_ROUND_REQUESTS, |(run, _)| {
        if requests >= MAX_ROUND_REQUESTS {
            return Choice::Stop;
        }
        if run.start == Start::InRoundWithMemory && !run.completion.has_memory() {
            return Choice::Hold;
        }
        requests += run.works.len();
        Choice::Take
    });

    let (runs, origins): (VecDeque<_>, _) =
        taken.into_iter().map(|(place, (run, origin))| (run, (place, origin))).unzip();
    (Waiting::new(runs), origins)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::{Complete, Completion, Operation, Outcome, Work};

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

    fn write() -> Work {
        Work::Operation(Operation::Take { key: b"key".into() })
    }

    fn run_one(waiting: &mut Waiting) {
        if !waiting.runs.is_empty() {
            drop(waiting.pop_one());
        }
    }

    impl Fixture {
        /// Adds the writes of a new connection: their numbers, and whether their replies may be long.
        fn join(&self, delay: Duration, writes: &[(u64, bool)]) {
            let (order, lacks_memory) = (Arc::clone(&self.order), Arc::clone(&self.lacks_memory));
            let connection = Arc::new(Connection { lane: Lane::default(), delay, order, lacks_memory });
            for &(number, has_open_reply) in writes {
                let completion = Completion::new(Arc::clone(&connection) as _, number);
                let start = if has_open_reply { Start::InRoundWithMemory } else { Start::InRound };
                self.queue.join(Run::new(write(), completion, start));
            }
        }

        /// Returns the writes that have run, and whether some are left.
        fn run(&self, rounds: usize) -> (Vec<u64>, bool) {
            let has_left = (0..rounds).fold(false, |_, _| self.queue.run_next(run_one));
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
    fn the_rest_of_a_slow_run_goes_last_and_stays_a_barrier() {
        let fixture = Fixture::default();
        let order = Arc::clone(&fixture.order);
        let slow =
            Arc::new(Connection { lane: Lane::default(), delay: Duration::ZERO, order, lacks_memory: Arc::default() });
        let completion = Completion::new(Arc::clone(&slow) as _, 1);
        fixture.queue.join(Run::of_writes(vec![write(), write(), write()], completion));
        fixture.join(Duration::ZERO, &[(10, false)]);

        assert!(fixture.queue.run_next(|waiting| {
            std::thread::sleep(MAX_ROUND_TIME);
            run_one(waiting);
        }));
        assert_eq!(fixture.run(2), (vec![10], true));
        assert_eq!(slow.lane.barriers(), 3);
        assert_eq!(fixture.run(1), (vec![1], false));
        assert_eq!(slow.lane.barriers(), 0);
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
