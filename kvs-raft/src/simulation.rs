//! Runs real members on a simulated machine, with random faults, and checks that their clients get linearizable
//! results, that pipelined requests keep their order, and that programs and flushes are atomic.
//!
//! Invariant: the same seed always produces the same history. `KVS_SEED=7 cargo test --workspace --lib
//! simulation` repeats a failure, and `KVS_TORTURE=full` runs many more seeds.

mod archive;
pub(crate) mod bank;
mod chance;
mod clocks;
mod cold_reads;
mod collections;
mod copies;
mod durability;
mod exactly_once;
mod flushes;
mod follower_reads;
mod founding;
mod idle;
mod late_messages;
mod pacing;
mod pipeline;
mod rounds;
mod scenarios;
mod seeds;
pub(crate) mod sender;
mod servers;
mod shards;
mod subscribers;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use futures::future::{join, join_all, join5};
use kvs_engine::{Condition, Error, Expected, Operation, Outcome, Work};
use kvs_testing::sized;

use crate::base::platform::{self, Conditions, random, simulate};
use crate::base::tasks::sleep;
use crate::group::health::not_ready;
use chance::{random_below, wait_up_to};
use flushes::Flushing;
use kvs_testing::history::{Action, Event, is_explained};
use pipeline::Pipelines;
use seeds::{Seed, Seeds, only_seed};
use sender::Sender;
use servers::{MACHINES, Servers, address};

const CLIENTS: usize = 4;
const PIPELINING_CLIENTS: usize = 2;
/// The number of fault injection rounds in one simulation run.
const ROUNDS: usize = 6;
/// The clients switch to another key after this many operations. Short per-key histories keep the linearizability check
/// fast.
const OPERATIONS_PER_KEY: u64 = 40;
const HOUR_MS: u64 = 3_600_000;
const ADD_ONE: kvs_engine::Action = kvs_engine::Action::Add { by: 1 };

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Kill,
    Stop,
    Pause,
    BlockedThread,
    PowerLoss,
    PowerLossOfAll,
    Isolation,
    RandomCuts,
    LogCompaction,
    LostDisk,
    Damage,
    OldDisk,
    ClockJump,
    Slowness,
    MemberListChange,
}

/// The faults that can be injected at any time.
const FAULTS: [Fault; 10] = {
    use Fault::*;
    [Kill, Stop, Pause, BlockedThread, Slowness, PowerLoss, PowerLossOfAll, Isolation, RandomCuts, LogCompaction]
};

/// The faults that need a whole group, because together with another one of them, they could destroy a majority.
const SINGLE_FAULTS: [Fault; 5] = {
    use Fault::*;
    [MemberListChange, LostDisk, Damage, OldDisk, ClockJump]
};

/// The operations and faults of the run with one seed.
#[derive(Debug, Default)]
struct History {
    /// A logical clock that advances at each call and each result.
    clock: Cell<u64>,
    operations: Cell<u64>,
    is_over: Cell<bool>,
    events: RefCell<BTreeMap<u64, Vec<Event>>>,
    faults: RefCell<Vec<Fault>>,
}

impl History {
    fn run(seed: u64) -> Self {
        let history = Self::default();
        simulate(seed, async {
            let servers = Servers::new([1, 3, 3, 5][random_below(4)]);
            if seed % 2 == 1 {
                // Only fast commits let a spare follower lag.
                platform::make_steady();
            }
            let clients = join_all((0..CLIENTS).map(|_| history.run_client(&servers)));
            let pipelines = Pipelines::default();
            let pipelining =
                join_all((0..PIPELINING_CLIENTS).map(|_| pipelines.run_client(&servers, &history.is_over)));
            let banking = bank::run_client(&servers, &history.is_over);
            let flushing = Flushing::run(&servers, &history.is_over);
            let (_, _, sums, flushes, ()) =
                join5(clients, pipelining, banking, flushing, history.inject_faults(&servers)).await;
            assert!(flushes > 0, "no flush has begun");
            assert!(sums > 0, "no sum was checked");
            pipelines.check(&servers).await;
            let keys: Vec<u64> = history.events.borrow().keys().copied().collect();
            for key in keys {
                while !history.run_operation(&servers, 0, key, Operation::Get { key: key.to_string().into() }).await {
                    wait_up_to(100).await;
                }
            }
            servers.compare_stores().await;
            for machine in 0..MACHINES {
                servers.kill(machine).await;
            }
        });
        for (key, events) in &*history.events.borrow() {
            assert!(is_explained(events), "key {key}: no order explains {events:#?}");
        }
        history
    }

    /// Sends random operations to random members. Half of the keys are counters, so that a write that is applied twice
    /// changes the result.
    async fn run_client(&self, servers: &Servers) {
        while !self.is_over.get() {
            let number = self.operations.replace(self.operations.get() + 1);
            let (name, value) = (number / OPERATIONS_PER_KEY, number.to_string().into_bytes());
            let key = name.to_string().into_bytes();
            let operation = match random_below(5) {
                0 | 1 => Operation::Get { key },
                _ if name.is_multiple_of(2) => {
                    Operation::Update { key, condition: Expected::Anything, action: ADD_ONE }
                }
                2 => Operation::Set { key, value },
                3 => Operation::SetIf { key, value, condition: Condition::Missing, old: false },
                _ => Operation::Take { key },
            };
            // Some operations go to a server that has left the group.
            let machine = random_below(if random_below(50) == 0 { MACHINES } else { servers.listed.get() });
            self.run_operation(servers, machine, name, operation).await;
            wait_up_to(60).await;
        }
    }

    /// Runs and records an operation. Returns whether the operation had a result.
    async fn run_operation(&self, servers: &Servers, machine: usize, key: u64, operation: Operation) -> bool {
        let tick = || self.clock.replace(self.clock.get() + 1);
        let called = tick();
        let outcome = match servers.submit_from(&Sender::Client, machine, Work::Operation(operation.clone())).await {
            Some(Ok(outcome)) => Some(outcome),
            Some(Err(Error::NoLeader | Error::Closed)) => return false,
            Some(Err(Error::OutcomeUnknown)) | None => None,
            Some(Err(error)) => panic!("{operation:?}: {error}"),
        };
        let has_result = outcome.is_some();
        let action = match (operation, outcome) {
            (Operation::Get { .. }, None) => return false,
            (Operation::Get { .. }, Some(Outcome::Value(value))) => Action::Got(value),
            (Operation::Set { value, .. }, _) => Action::Set(value),
            (Operation::SetIf { value, condition, .. }, outcome) => {
                Action::SetIf(condition, value, outcome != Some(Outcome::Stored(false)))
            }
            (Operation::Take { .. }, Some(Outcome::Value(value))) => Action::Took(value),
            (Operation::Take { .. }, None) => Action::Cleared,
            (Operation::Update { .. }, Some(Outcome::Number(sum))) => Action::Added(1, Some(sum)),
            (Operation::Update { .. }, None) => Action::Added(1, None),
            other => panic!("{other:?}"),
        };
        // An operation without a result may still take effect at any later time.
        let answered = if has_result { tick() } else { u64::MAX };
        let event = Event { called, answered, step: vec![("key", action)], optional: !has_result };
        self.events.borrow_mut().entry(key).or_default().push(event);
        has_result
    }

    /// Injects faults in rounds, and heals them after each round.
    async fn inject_faults(&self, servers: &Servers) {
        for _ in 0..ROUNDS {
            for machine in 0..MACHINES {
                servers.start(machine).await;
            }
            if random_below(2) == 0 {
                // The faults in `FAULTS` are then injected while the group is still recovering.
                servers.wait_until_stable().await;
                let choices = if servers.listed.get() > 1 { SINGLE_FAULTS.len() } else { 1 };
                self.inject(servers, SINGLE_FAULTS[random_below(choices)]).await;
            }
            wait_up_to(1_500).await;
            for _ in 0..=random_below(3) {
                self.inject(servers, FAULTS[random_below(FAULTS.len())]).await;
                wait_up_to([10, 3_000][random_below(2)]).await;
            }
            platform::cut(BTreeSet::new());
            if random_below(3) == 0 {
                platform::set_conditions(Conditions::default());
            }
        }
        servers.wait_until_stable().await;
        self.is_over.set(true);
    }

    async fn inject(&self, servers: &Servers, fault: Fault) {
        self.faults.borrow_mut().push(fault);
        let victim =
            servers.leader().filter(|_| random_below(3) > 0).unwrap_or_else(|| random_below(servers.listed.get()));
        let cut = |is_cut: &dyn Fn(usize, usize) -> bool| {
            let routes = (0..MACHINES).flat_map(|from| (0..MACHINES).map(move |to| (from, to)));
            platform::cut(
                routes.filter(|(from, to)| is_cut(*from, *to)).map(|(from, to)| (address(from), address(to))).collect(),
            );
        };
        match fault {
            Fault::Kill => servers.kill(victim).await,
            Fault::Stop => servers.stop(victim).await,
            Fault::Pause => servers.pause(victim),
            Fault::BlockedThread => servers.block_raft_thread(victim),
            Fault::Slowness => {
                let up_to = |milliseconds: u64| Duration::from_millis(random() % 2 * (random() % milliseconds));
                let (round_trip, fsync, connect, lookup) = (up_to(50), up_to(250), up_to(500), up_to(3_000));
                platform::set_conditions(Conditions { round_trip, fsync, connect, lookup, is_dns_down: false });
            }
            Fault::PowerLoss => {
                servers.cut_power(victim).await;
                servers.start(victim).await;
            }
            Fault::PowerLossOfAll => drop(join_all((0..MACHINES).map(|machine| servers.cut_power(machine))).await),
            Fault::Isolation => cut(&|from, to| from == victim || to == victim),
            Fault::RandomCuts => cut(&|_, _| random_below(3) == 0),
            Fault::LogCompaction => (0..MACHINES).for_each(|machine| servers.compact_log(machine)),
            Fault::LostDisk => {
                servers.lose_disk(victim).await;
                servers.start(victim).await;
            }
            Fault::Damage => {
                servers.damage(victim).await;
                servers.start(victim).await;
            }
            Fault::OldDisk => {
                // The copy is of the victim's own disk, or of another member's.
                let source = [victim, random_below(servers.listed.get())][random_below(2)];
                let is_snapshot = random_below(2) == 0;
                let copy = if is_snapshot { servers.copy_disk(source).await } else { servers.copy_files(source).await };
                servers.wait_until_stable().await;
                wait_up_to(1_500).await;
                servers.replace_disk(victim, &copy).await;
                // Restart the server as a supervisor would, until it has caught up.
                while servers.node(victim).is_none_or(|node| not_ready(&node).is_some()) {
                    let _ = servers.try_start(victim).await;
                    sleep(Duration::from_millis(50)).await;
                    servers.exit_if_failed(victim).await;
                }
            }
            Fault::ClockJump => jump_clock_of_follower(servers).await,
            Fault::MemberListChange => {
                let others: Vec<usize> = [1, 3, 5].into_iter().filter(|size| *size != servers.listed.get()).collect();
                servers.listed.set(others[random_below(2)]);
                // In half of the cases, one server keeps the old member list for a while.
                let outdated = random_below(2 * MACHINES);
                for machine in (0..MACHINES).filter(|machine| *machine != outdated) {
                    servers.stop(machine).await;
                    servers.start(machine).await;
                }
            }
        }
    }
}

/// Sets the clock of a follower's machine ahead for a while, and checks that no member takes that time.
async fn jump_clock_of_follower(servers: &Servers) {
    let leader_and_term = || servers.leader().and_then(|leader| Some((leader, servers.node(leader)?.local().term())));
    let times = || (0..servers.listed.get()).filter_map(|machine| Some(servers.node(machine)?.own.clock.now()));
    let Some((leader, term)) = leader_and_term() else { return };
    let follower = (leader + 1 + random_below(servers.listed.get() - 1)) % servers.listed.get();
    sleep(Duration::from_secs(2)).await;
    let ahead = times().max().unwrap() + HOUR_MS;
    servers.times[follower].store(ahead, Ordering::Relaxed);
    wait_up_to(1_500).await;
    servers.times[follower].store(0, Ordering::Relaxed);
    // An election may have made the follower the leader, whose clock does count.
    if leader_and_term() == Some((leader, term)) {
        assert!(times().all(|time| time < ahead), "a follower's clock has counted");
    }
}

#[test]
fn results_are_linearizable_under_random_faults() {
    let seeds = Mutex::new(Seeds::up_to(sized(2, 20, 500)));
    let next_seed = || seeds.lock().unwrap().next();
    let totals = Mutex::new((0, BTreeMap::<Fault, u64>::new()));
    let run_seeds = || {
        while let Some(seed) = next_seed() {
            let history = History::run(seed.0);
            let (results, faults) = &mut *totals.lock().unwrap();
            *results += history.events.take().values().flatten().filter(|event| !event.optional).count() as u64;
            history.faults.take().into_iter().for_each(|fault| *faults.entry(fault).or_default() += 1);
        }
    };
    let cores = thread::available_parallelism().unwrap().get();
    thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(run_seeds))));
    if only_seed().is_some() {
        return;
    }

    let seeds = seeds.into_inner().unwrap().begun();
    let (results, faults) = totals.into_inner().unwrap();
    eprintln!("{seeds} histories, {results} results, {faults:?}");
    let all = FAULTS.len() + SINGLE_FAULTS.len();
    assert!(faults.len() >= sized(ROUNDS, all, all), "only some kinds of faults happened");
    assert!(results > 200 * seeds, "the members served between the faults");
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn the_same_seed_reproduces_the_same_history() {
    let [first, again, other] = [1, 1, 2].map(|seed| format!("{:?}", History::run(seed)));
    assert!(first == again && first != other);
}

/// The operations are increments, so they can't be retried after an unknown outcome.
#[test]
fn no_operation_fails_during_a_rolling_restart() {
    for seed in (0..sized(1, 10, 10)).map(Seed) {
        simulate(seed.0, async {
            let servers = Servers::new(3);
            let (stopping, is_over, sum) = (Cell::new(None), Cell::new(false), Cell::new(0));
            // Count the requests in progress, because a real server completes them before it stops its Raft member.
            let in_progress = [0; 3].map(Cell::new);
            let add = Operation::Update { key: b"sum".into(), condition: Expected::Anything, action: ADD_ONE };
            let run_client = async || {
                while !is_over.get() {
                    let machine = random_below(3);
                    if stopping.get() != Some(machine) {
                        in_progress[machine].update(|count| count + 1);
                        let result = servers.execute(machine, add.clone()).await;
                        assert!(matches!(result, Some(Ok(_))), "{result:?}");
                        in_progress[machine].update(|count| count - 1);
                        sum.update(|sum| sum + 1);
                    }
                    wait_up_to(10).await;
                }
            };
            let restart = async {
                for _ in 0..4 {
                    let machine = servers.leader().filter(|_| random_below(4) > 0).unwrap_or_else(|| random_below(3));
                    stopping.set(Some(machine));
                    while in_progress[machine].get() > 0 {
                        wait_up_to(2).await;
                    }
                    servers.stop(machine).await;
                    servers.wait_until_stable().await;
                    wait_up_to(200).await;
                }
                is_over.set(true);
            };
            servers.wait_until_stable().await;
            join(join_all((0..CLIENTS).map(|_| run_client())), restart).await;
            assert_eq!(servers.execute(0, add).await, Some(Ok(Outcome::Number(sum.get() + 1))));
        });
    }
}

#[test]
fn a_new_group_survives_the_loss_of_its_leader_as_soon_as_its_members_are_ready() {
    for seed in (0..sized(1, 10, 10)).map(Seed) {
        simulate(seed.0, async {
            let servers = Servers::new(3);
            for machine in 0..3 {
                servers.start(machine).await;
            }
            while !servers.are_ready() {
                sleep(Duration::from_micros(100)).await;
            }
            servers.kill(0).await;
            let read = servers.execute(1, Operation::Get { key: b"key".into() }).await;
            assert_eq!(read, Some(Ok(Outcome::Value(None))));
        });
    }
}
