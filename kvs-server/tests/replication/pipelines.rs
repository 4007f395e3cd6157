//! Clients that send requests without waiting for responses, and check that the requests of one connection take effect
//! in their order.
//!
//! Each connection has its own key, and each write stores its own number. So every value that a request returns must be
//! the number of an earlier write that was not refused, and at least the number of the last acknowledged write.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::HashSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_testing::Random;
use kvs_testing::sized;
use serde_json::{Value, json};

use crate::replication::clients::ask;
use crate::replication::group::Members;
use crate::support::{Over, PATIENCE, say, until};

/// The number of requests that a client sends before it reads the responses.
const PIPELINE: u64 = 8;
/// The longest pause between two requests. Pauses put the requests of a pipeline into different batches of the server.
const MAX_GAP_MS: u64 = 30;

/// What the responses on one connection have shown about its key.
#[derive(Default)]
struct Order {
    /// The number of the last write that is known to have taken effect.
    last: Option<u64>,
    /// The numbers of the writes that the server has refused.
    refused: HashSet<u64>,
}

impl Order {
    /// The request with this number. A pipeline alternates sets and sets that return the old value, and ends with a get.
    fn request(key: &str, number: u64) -> Value {
        match number % PIPELINE {
            place if place == PIPELINE - 1 => json!({"get": {"key": key}}),
            place if place % 2 == 0 => json!({"set": {"key": key, "value": number.to_string()}}),
            _ => json!({"set": {"key": key, "value": number.to_string(), "old": true}}),
        }
    }

    /// Checks the response to the request with this number. Returns whether the request succeeded.
    fn check(&mut self, number: u64, request: &Value, response: &Value) -> bool {
        match response["error"]["code"].as_str() {
            None => {}
            Some("no_leader" | "no_space" | "shutting_down") => {
                self.refused.insert(number);
                return false;
            }
            Some("outcome_unknown") => return false,
            Some(_) => panic!("{request}: {response}"),
        }
        let is_get = request.get("get").is_some();
        if is_get || request["set"]["old"] == true {
            let seen = response["ok"].as_str().map(|value| value.parse::<u64>().unwrap());
            let is_possible = seen.is_none_or(|seen| seen < number && !self.refused.contains(&seen));
            assert!(
                is_possible && seen >= self.last,
                "out of order: request {number}, {request}, returned {seen:?} after write {:?}; refused: {:?}",
                self.last,
                self.refused
            );
            self.last = seen;
        }
        if !is_get {
            self.last = Some(number);
        }
        true
    }
}

/// The state that all clients share.
#[derive(Default)]
struct Pipelines {
    is_over: AtomicBool,
    connections: AtomicU64,
    acknowledged: AtomicU64,
}

impl Pipelines {
    /// Sends pipelines on one connection. Returns `None` if the connection breaks.
    fn use_connection(&self, addr: SocketAddr) -> Option<()> {
        let mut stream = TcpStream::connect(addr).ok()?;
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut lines = BufReader::new(stream.try_clone().unwrap()).lines();
        let connection = self.connections.fetch_add(1, Ordering::SeqCst);
        let (key, mut random, mut order) =
            (format!("pipeline {connection}"), Random::new(connection), Order::default());
        for first in (0..).map(|count| count * PIPELINE).take_while(|_| !self.is_over.load(Ordering::SeqCst)) {
            for number in first..first + PIPELINE {
                stream.write_all(format!("{}\n", Order::request(&key, number)).as_bytes()).ok()?;
                std::thread::sleep(Duration::from_millis(random.below(MAX_GAP_MS + 1)));
            }
            for number in first..first + PIPELINE {
                let response = serde_json::from_str(&lines.next()?.ok()?).ok()?;
                let is_acknowledged = order.check(number, &Order::request(&key, number), &response);
                self.acknowledged.fetch_add(is_acknowledged.into(), Ordering::SeqCst);
            }
        }
        Some(())
    }
}

/// Runs `clients` clients on each member until `faults` returns.
pub(crate) fn check_during(members: &Members, clients: usize, faults: impl FnOnce()) {
    let pipelines = &Pipelines::default();
    std::thread::scope(|scope| {
        let _over = Over(&pipelines.is_over);
        for addr in members.addrs.repeat(clients) {
            scope.spawn(move || {
                while !pipelines.is_over.load(Ordering::SeqCst) {
                    pipelines.use_connection(addr);
                    std::thread::sleep(Duration::from_millis(MAX_GAP_MS));
                }
            });
        }
        until("a pipeline succeeds", || (pipelines.acknowledged.load(Ordering::SeqCst) >= PIPELINE).then_some(()));
        faults();
    });
    say(&format!("{} pipelined requests took effect in order", pipelines.acknowledged.load(Ordering::SeqCst)));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn pipelined_writes_keep_their_order_through_changes_of_the_leader() {
    let members = Members::start_with_production_timers();
    check_during(&members, 8, || {
        for _ in 0..sized(2, 8, 50) {
            let leader = members.leader();
            members.take(leader).kill();
            ask(&members, leader, &json!({"set": {"key": "k", "value": "v"}}));
            members.start_one(leader);
            members.wait_until_whole();
        }
    });
}
