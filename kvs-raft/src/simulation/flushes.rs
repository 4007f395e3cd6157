//! Simulates flushes: clients that flush and use two keys under any faults, and the situations in which the order of a
//! flush and its neighbours is at risk.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use futures::future::{join, join_all, join3};
use kvs_engine::flushes::Flush;
use kvs_engine::{Backend as _, Error, Expected, FlushStep, Operation, Outcome, Result, Work};
use kvs_testing::history::{Action, Event, Step, is_explained};
use serde_json::json;
use serde_json::value::to_raw_value;

use super::ADD_ONE;
use super::bank::Script;
use super::chance::{random_below, wait_up_to};
use super::rounds::number;
use super::scenarios::{ms, with_group};
use super::sender::Sender;
use super::servers::{MACHINES, Servers};
use crate::base::platform::{self, Conditions};
use crate::base::tasks::sleep;

/// The ends of the keys that have the prefix of a flush.
const NAMES: [&str; 2] = ["a", "b"];
const CLIENTS: usize = 2;
/// The clients switch to another prefix after this many operations, so that the check stays fast.
const OPERATIONS_PER_PREFIX: u64 = 20;

/// The history of the keys with each prefix.
#[derive(Default)]
pub(super) struct Flushing {
    clock: Cell<u64>,
    operations: Cell<u64>,
    flushes: Cell<u64>,
    events: RefCell<BTreeMap<String, Vec<Event>>>,
}

impl Flushing {
    /// Runs the clients and the sweep, and checks the history. Returns the number of flushes.
    pub(super) async fn run(servers: &Servers, is_over: &Cell<bool>) -> u64 {
        let history = Self::default();
        let sweeper = async {
            while !is_over.get() {
                sweep(servers).await;
                wait_up_to(1_000).await;
            }
        };
        join(join_all((0..CLIENTS).map(|_| history.run_client(servers, is_over))), sweeper).await;

        for (prefix, events) in history.events.take() {
            assert!(is_explained(&events), "prefix {prefix}: no order explains {events:#?}");
        }
        history.flushes.get()
    }

    async fn run_client(&self, servers: &Servers, is_over: &Cell<bool>) {
        while !is_over.get() {
            // Requests that are in flight together share rounds and applied batches.
            join_all((0..=random_below(2)).map(|_| self.run_operation(servers))).await;
            wait_up_to(200).await;
        }
    }

    async fn run_operation(&self, servers: &Servers) {
        let id = self.operations.replace(self.operations.get() + 1);
        let prefix = format!("flushed {}/", id / OPERATIONS_PER_PREFIX);
        let name = NAMES[random_below(NAMES.len())];
        let (key, value) = (format!("{prefix}{name}").into_bytes(), id.to_string().into_bytes());
        let (work, step): (Work, Step) = match random_below(5) {
            0 => {
                let flush = Script::Flush(id, prefix.clone());
                (Work::Program(Box::new(flush)), NAMES.map(|name| (name, Action::Cleared)).into())
            }
            1 | 2 => (Work::Operation(Operation::Set { key, value: value.clone() }), vec![(name, Action::Set(value))]),
            _ => (Work::Operation(Operation::Get { key }), Vec::new()),
        };

        let tick = || self.clock.replace(self.clock.get() + 1);
        let called = tick();
        let event = match servers.submit_from(&Sender::Client, random_below(servers.listed.get()), work).await {
            Some(Ok(Outcome::Number(0)) | Err(Error::NoLeader | Error::Closed)) => return,
            Some(Ok(Outcome::Value(value))) => {
                Event { called, answered: tick(), step: vec![(name, Action::Got(value))], optional: false }
            }
            Some(Ok(outcome)) => {
                self.flushes.update(|flushes| flushes + u64::from(outcome == Outcome::Number(1)));
                Event { called, answered: tick(), step, optional: false }
            }
            Some(Err(Error::OutcomeUnknown)) | None if step.is_empty() => return,
            Some(Err(Error::OutcomeUnknown)) | None => Event { called, answered: u64::MAX, step, optional: true },
            Some(Err(error)) => panic!("{step:?}: {error}"),
        };
        self.events.borrow_mut().entry(prefix).or_default().push(event);
    }
}

/// Does the work of a server's sweeper, which would block the simulation's only thread.
pub(super) async fn sweep(servers: &Servers) {
    for node in (0..MACHINES).filter_map(|machine| servers.node(machine)) {
        node.frontend.store.get().sweep_flushes_through(None).unwrap();
    }

    let Some(leader) = servers.leader() else { return };
    let flushes = servers.node(leader).unwrap().frontend.store.get().flushes();
    for flush @ Flush { prefix, .. } in flushes.running_in(None) {
        let keys = NAMES.map(|name| format!("{}{name}", str::from_utf8(prefix).unwrap()));
        if run_step(servers, leader, &json!({"removeFlushed": keys})).await == Some(Ok(Outcome::Done)) {
            run_step(servers, leader, &json!({"endFlush": flush})).await;
        }
    }
}

async fn run_step(servers: &Servers, machine: usize, step: &serde_json::Value) -> Option<Result<Outcome>> {
    let step = FlushStep::from_json(&to_raw_value(step).unwrap()).unwrap();
    servers.submit(machine, Work::Program(Box::new(step))).await
}

pub(super) fn flush(id: u64) -> Script {
    Script::Flush(id, String::new())
}

fn increment(key: &str) -> Operation {
    Operation::Update { key: key.into(), condition: Expected::Anything, action: ADD_ONE }
}

fn read(key: &str) -> Script {
    Script::Read(key.to_owned())
}

/// A member that has been away applies many entries in one batch.
#[test]
fn a_key_that_is_set_before_and_after_a_flush_exists_on_each_member() {
    with_group(3, 2, async |servers, leader| {
        let behind = (leader + 1) % 3;
        sleep(ms(500)).await;
        servers.kill(behind).await;

        assert_eq!(join_all(NAMES.map(|key| servers.execute(leader, increment(key)))).await, [1, 1].map(number));
        assert_eq!(servers.run(leader, flush(1)).await, number(1));
        assert_eq!(servers.execute(leader, increment("a")).await, number(1));

        servers.start(behind).await;
        servers.compare_stores().await;
        sweep(servers).await;
        servers.compare_stores().await;
        assert_eq!(join_all(NAMES.map(|key| servers.run(behind, read(key)))).await, [1, 0].map(number));
    });
}

#[test]
fn a_request_directly_behind_a_flush_finds_no_flushed_key() {
    with_group(3, 2, async |servers, leader| {
        platform::set_conditions(Conditions { round_trip: ms(20), ..Conditions::default() });
        let add = || servers.execute(leader, increment("a"));
        assert_eq!(join3(add(), servers.run(leader, flush(1)), add()).await, (number(1), number(1), number(1)));
    });
}

#[test]
fn a_snapshot_carries_a_running_flush_and_the_next_leader_ends_it() {
    with_group(3, 2, async |servers, leader| {
        let behind = (leader + 1) % 3;
        sleep(ms(500)).await;
        servers.kill(behind).await;
        assert_eq!(servers.execute(leader, increment("a")).await, number(1));
        assert_eq!(servers.run(leader, flush(1)).await, number(1));
        servers.compact_log(leader);
        sleep(ms(500)).await;

        servers.wait_until_stable().await;
        servers.compare_stores().await;
        let store = |machine| servers.node(machine).unwrap().frontend.store.get().clone();
        assert!(store(behind).flushes().is_running_in(Some(0)));

        servers.stop(leader).await;
        servers.wait_until_stable().await;
        assert_eq!(servers.run(behind, flush(2)).await, number(0));
        for _ in 0..2 {
            sweep(servers).await;
            servers.compare_stores().await;
        }
        assert_eq!([0, 1, 2].map(|machine| store(machine).has_flush_mark()), [false; 3]);
        assert_eq!(servers.run(behind, read("a")).await, number(0));
    });
}
