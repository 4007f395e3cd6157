//! Clients that send requests without waiting for the results, and the check that these requests keep their order.
//!
//! Each connection appends the numbers 0, 1, 2 and so on to a key of its own. In the end, the key must have ascending
//! numbers: all that were acknowledged, and none that were refused. A read between the writes must return the numbers
//! before it, and none after it.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use futures::future::{join, join_all};
use kvs_engine::{Action, Error, Expected, Operation, Outcome, Result, Work};

use super::chance::{random_below, wait_up_to};
use super::sender::Sender;
use super::servers::Servers;

/// The number of writes on one connection.
const WRITES: usize = 60;

#[derive(Default)]
pub(super) struct Pipelines(RefCell<Vec<Results>>);

/// The results of one connection; `None` if the server exited or hung.
#[derive(Default)]
struct Results {
    writes: Vec<Option<Result<Outcome>>>,
    /// Each read, with the number of writes before it.
    reads: Vec<(usize, Option<Result<Outcome>>)>,
}

fn key(connection: usize) -> Vec<u8> {
    format!("pipeline {connection}").into_bytes()
}

fn numbers(value: Option<&[u8]>) -> Vec<usize> {
    let text = str::from_utf8(value.unwrap_or_default()).unwrap();
    text.split_whitespace().map(|number| number.parse().unwrap()).collect()
}

impl Pipelines {
    pub(super) async fn run_client(&self, servers: &Servers, is_over: &Cell<bool>) {
        while !is_over.get() {
            self.run_connection(servers, random_below(servers.listed.get())).await;
        }
    }

    pub(super) async fn run_connection(&self, servers: &Servers, machine: usize) {
        let connection = self.0.borrow().len();
        self.0.borrow_mut().push(Results::default());
        let started_at = || servers.node(machine).map(|node| node.started_at);
        let connected_to = started_at();
        let sender = Sender::Pipeline(Arc::default());
        let send = |operation| servers.submit_from(&sender, machine, Work::Operation(operation));
        let mut writes = Vec::new();
        let mut reads = Vec::new();
        while writes.len() < WRITES {
            wait_up_to([1, 100][random_below(2)]).await;
            if started_at() != connected_to {
                break;
            }
            let number = writes.len();
            if random_below(3) == 0 {
                let read = send(Operation::Get { key: key(connection) });
                reads.push(async move { (number, read.await) });
            } else {
                let action = Action::Append { value: format!("{number} ").into_bytes() };
                writes.push(send(Operation::Update { key: key(connection), condition: Expected::Anything, action }));
            }
        }
        let (writes, reads) = join(join_all(writes), join_all(reads)).await;
        self.0.borrow_mut()[connection] = Results { writes, reads };
    }

    /// Checks the order, and returns the number of acknowledged writes.
    pub(super) async fn check(&self, servers: &Servers) -> usize {
        let connections = self.0.take();
        for (connection, results) in connections.iter().enumerate() {
            let applied = loop {
                match servers.execute(0, Operation::Get { key: key(connection) }).await {
                    Some(Ok(Outcome::Value(value))) => break numbers(value.as_deref()),
                    _ => wait_up_to(100).await,
                }
            };
            results.check_writes(&applied);
            results.check_reads();
        }
        connections.iter().map(|results| results.acknowledged().count()).sum()
    }
}

impl Results {
    fn acknowledged(&self) -> impl Iterator<Item = usize> {
        (0..self.writes.len()).filter(|number| matches!(self.writes[*number], Some(Ok(_))))
    }

    fn check_writes(&self, applied: &[usize]) {
        assert!(applied.is_sorted_by(|earlier, later| earlier < later), "out of order: {applied:?}\n{:?}", self.writes);
        for (number, result) in self.writes.iter().enumerate() {
            if !matches!(result, None | Some(Err(Error::OutcomeUnknown))) {
                let is_acknowledged = matches!(result, Some(Ok(_)));
                assert_eq!(applied.contains(&number), is_acknowledged, "{number} in {applied:?}: {result:?}");
            }
        }
    }

    fn check_reads(&self) {
        for (earlier, result) in &self.reads {
            let Some(Ok(Outcome::Value(value))) = result else { continue };
            let read = numbers(value.as_deref());
            assert!(read.iter().all(|number| number < earlier), "the read before {earlier} has {read:?}");
            let missed = self.acknowledged().find(|number| number < earlier && !read.contains(number));
            assert_eq!(missed, None, "the read before {earlier} has {read:?}");
        }
    }
}
