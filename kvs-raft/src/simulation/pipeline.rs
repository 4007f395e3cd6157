//! Clients that send writes without waiting for the results, and the check that these writes keep their order.
//!
//! Each connection appends the numbers 0, 1, 2 and so on to a key of its own. In the end, the key must have ascending
//! numbers: all that were acknowledged, and none that were refused.

use std::cell::{Cell, RefCell};

use futures::future::join_all;
use kvs_engine::{Action, Error, Expected, Operation, Outcome, Result};

use super::chance::{random_below, wait_up_to};
use super::servers::Servers;

/// The number of writes on one connection.
const WRITES: usize = 60;

/// The results of each connection; `None` if the server exited or hung.
#[derive(Default)]
pub(super) struct Pipelines(RefCell<Vec<Vec<Option<Result<Outcome>>>>>);

fn key(connection: usize) -> Vec<u8> {
    format!("pipeline {connection}").into_bytes()
}

impl Pipelines {
    pub(super) async fn run_client(&self, servers: &Servers, is_over: &Cell<bool>) {
        while !is_over.get() {
            self.run_connection(servers, random_below(servers.listed.get())).await;
        }
    }

    pub(super) async fn run_connection(&self, servers: &Servers, machine: usize) {
        let connection = self.0.borrow().len();
        self.0.borrow_mut().push(Vec::new());
        let started_at = || servers.node(machine).map(|node| node.started_at);
        let (connected_to, mut results) = (started_at(), Vec::new());
        for number in 0..WRITES {
            wait_up_to(80).await;
            if started_at() != connected_to {
                break;
            }
            let action = Action::Append { value: format!("{number} ").into_bytes() };
            let append = Operation::Update { key: key(connection), condition: Expected::Anything, action };
            results.push(servers.execute(machine, append));
        }
        let results = join_all(results).await;
        self.0.borrow_mut()[connection] = results;
    }

    /// Checks the order, and returns the number of acknowledged writes.
    pub(super) async fn check(&self, servers: &Servers) -> usize {
        let connections = self.0.take();
        for (connection, results) in connections.iter().enumerate() {
            let value = loop {
                match servers.execute(0, Operation::Get { key: key(connection) }).await {
                    Some(Ok(Outcome::Value(value))) => break String::from_utf8(value.unwrap_or_default()).unwrap(),
                    _ => wait_up_to(100).await,
                }
            };
            let applied: Vec<usize> = value.split_whitespace().map(|number| number.parse().unwrap()).collect();
            assert!(applied.is_sorted_by(|earlier, later| earlier < later), "out of order: {value}\n{results:?}");
            for (number, result) in results.iter().enumerate() {
                if !matches!(result, None | Some(Err(Error::OutcomeUnknown))) {
                    let is_acknowledged = matches!(result, Some(Ok(_)));
                    assert_eq!(applied.contains(&number), is_acknowledged, "{number} in {value}: {result:?}");
                }
            }
        }
        connections.iter().flatten().filter(|result| matches!(result, Some(Ok(_)))).count()
    }
}
