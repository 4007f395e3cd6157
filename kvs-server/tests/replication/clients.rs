//! Clients that write and read concurrently, and the linearizability check of their history. Further clients
//! check the order within pipelines (see `pipelines.rs`).
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::Condition;
use serde_json::{Value, json};

use crate::replication::group::{MEMBERS, Members};
use crate::replication::pipelines;
use crate::support::{Over, PATIENCE, say, until};
use kvs_testing::history::{Action, Event, is_explained};
use kvs_testing::resp;

const CLIENTS: u64 = 12;
/// The maximum number of operations on one key. This limit bounds the search of the linearizability checker.
const OPERATIONS_OF_KEY: u64 = 80;
/// Each time the clients together have begun this many operations, one client reconnects to the next member. Otherwise,
/// a restarted member could be left without clients.
const OPERATIONS_TO_MOVE: u64 = 500;
/// How long a client waits for a response.
const CLIENT_PATIENCE: Duration = Duration::from_secs(5);
/// A time to live of one day, which is longer than any test and any jump of a clock.
const LONG_TTL_MS: u64 = 86_400_000;

/// A client that connects to the next member when its connection breaks.
pub(crate) struct Client<'a> {
    addrs: &'a [SocketAddr],
    next: usize,
    connection: Option<(TcpStream, BufReader<TcpStream>)>,
}

impl<'a> Client<'a> {
    /// The client first connects to the member after `last`.
    pub(crate) fn new(members: &'a Members, last: usize) -> Self {
        Self { addrs: &members.addrs, next: last, connection: None }
    }

    /// Sends a request. Returns its result, or `None` if the outcome is unknown.
    pub(crate) fn ask(&mut self, request: &Value) -> Option<Value> {
        let begin = Instant::now();
        loop {
            assert!(begin.elapsed() < PATIENCE, "no member accepts {request}");
            if self.connection.is_none() {
                self.next = (self.next + 1) % self.addrs.len();
                let Ok(stream) = TcpStream::connect(self.addrs[self.next]) else {
                    std::thread::sleep(Duration::from_millis(5));
                    continue;
                };
                stream.set_nodelay(true).unwrap();
                stream.set_read_timeout(Some(CLIENT_PATIENCE)).unwrap();
                self.connection = Some((stream.try_clone().unwrap(), BufReader::new(stream)));
            }
            let (writer, reader) = self.connection.as_mut().unwrap();
            let mut line = String::new();
            let received =
                writer.write_all(format!("{request}\n").as_bytes()).and_then(|()| reader.read_line(&mut line));
            if !matches!(received, Ok(1..)) {
                self.connection = None;
                return None;
            }
            let response: Value = serde_json::from_str(&line).unwrap();
            match response["error"]["code"].as_str() {
                None => return Some(response["ok"].clone()),
                Some("no_leader" | "no_space" | "shutting_down") => self.connection = None,
                Some("outcome_unknown") => return None,
                code => panic!("{request}: {code:?}"),
            }
        }
    }
}

/// Sends a request that is safe to repeat until it succeeds, first to the member `number`. Returns its result.
pub(crate) fn ask(members: &Members, number: usize, request: &Value) -> Value {
    let before = number + members.addrs.len() - 1;
    until("a request succeeds", || Client::new(members, before).ask(request))
}

/// Sends a Redis command that is safe to repeat to the member `number`, until it succeeds.
pub(crate) fn command(members: &Members, number: usize, words: &[&str]) -> resp::Reply {
    until("a command succeeds", || {
        let mut client = resp::Client::connect(members.addrs[number]);
        client.send(resp::command(words));
        client.reply().filter(|reply| resp::error(reply).is_none())
    })
}

/// Sends a random operation. Returns the resulting `Action`, and whether its outcome is known. Returns `None` for a get
/// with an unknown outcome, because it has no effect on the history.
fn act(client: &mut Client<'_>, random: u64, key: &str, value: &str) -> Option<(Action, bool)> {
    let text = |value: &Value| value.as_str().map(|text| text.as_bytes().to_vec());
    let new = || value.as_bytes().to_vec();
    Some(match random % 8 {
        0..3 => (Action::Got(text(&client.ask(&json!({"get": {"key": key}}))?)), true),
        3 => {
            let set = client.ask(&json!({"set": {"key": key, "value": value, "ttlMs": LONG_TTL_MS}}));
            (Action::Set(new()), set.is_some())
        }
        4..6 => {
            let set = client.ask(&json!({"set": {"key": key, "value": value}}));
            (Action::Set(new()), set.is_some())
        }
        6 => {
            let set = client.ask(&json!({"set": {"key": key, "value": value, "if": "missing"}}));
            let stored = set.as_ref().is_none_or(|stored| stored == true);
            (Action::SetIf(Condition::Missing, new(), stored), set.is_some())
        }
        _ => match client.ask(&json!({"take": {"key": key}})) {
            Some(taken) => (Action::Took(text(&taken)), true),
            None => (Action::Cleared, false),
        },
    })
}

/// The history of operations on each key.
#[derive(Default)]
pub(crate) struct Histories {
    clock: AtomicU64,
    operations: AtomicU64,
    /// The times at which writes were acknowledged.
    writes: Mutex<Vec<Instant>>,
    is_over: AtomicBool,
    events: Mutex<HashMap<u64, Vec<Event>>>,
}

impl Histories {
    /// Whether the clients are still running and have begun fewer than `operations` operations.
    pub(crate) fn are_below(&self, operations: u64) -> bool {
        !self.is_over.load(Ordering::SeqCst) && self.operations.load(Ordering::SeqCst) < operations
    }

    /// Waits until `wanted` more writes are acknowledged. The deadline is for each hundred, because a machine may be slow.
    pub(crate) fn wait_for_writes(&self, wanted: usize) {
        let writes = || self.writes.lock().unwrap().len();
        let end = writes() + wanted;
        while writes() < end {
            let next = end.min(writes() + 100);
            until("clients write", || {
                assert!(!self.is_over.load(Ordering::SeqCst), "a client failed");
                (writes() >= next).then_some(())
            });
        }
    }

    /// The longest time without an acknowledged write.
    pub(crate) fn longest_pause(&self, since: Instant) -> Duration {
        let writes = self.writes.lock().unwrap();
        let later = writes.iter().skip_while(|at| **at < since).copied();
        let times: Vec<Instant> = [since].into_iter().chain(later).chain([Instant::now()]).collect();
        times.windows(2).map(|pair| pair[1].saturating_duration_since(pair[0])).max().unwrap()
    }

    fn work(&self, members: &Members, worker: u64) {
        // If one client fails, all clients stop.
        let _over = Over(&self.is_over);
        let mut client = Client::new(members, usize::try_from(worker).unwrap() % MEMBERS);
        let mut random = kvs_testing::Random::new(worker);
        while !self.is_over.load(Ordering::SeqCst) {
            let number = self.operations.fetch_add(1, Ordering::SeqCst);
            if number.is_multiple_of(OPERATIONS_TO_MOVE) {
                client.connection = None;
            }
            // All clients share four keys at a time, and then move on to the next four.
            let key = number / (OPERATIONS_OF_KEY * 4) * 4 + random.below(4);
            let called = self.clock.fetch_add(1, Ordering::SeqCst);
            let acted = act(&mut client, random.number(), &format!("key {key}"), &number.to_string());
            let Some((action, has_response)) = acted else { continue };
            // Without a response, the operation can take effect at any later time.
            let answered = if has_response { self.clock.fetch_add(1, Ordering::SeqCst) } else { u64::MAX };
            if has_response && !matches!(action, Action::Got(_)) {
                let mut writes = self.writes.lock().unwrap();
                writes.push(Instant::now());
            }
            let event = Event { called, answered, step: vec![("key", action)], optional: !has_response };
            self.events.lock().unwrap().entry(key).or_default().push(event);
        }
    }
}

/// Runs clients until `faults` returns, and checks that their history is linearizable and that pipelines keep their
/// order.
pub(crate) fn work_during(members: &Members, faults: impl FnOnce(&Histories)) {
    let (begin, histories) = (Instant::now(), Histories::default());
    std::thread::scope(|scope| {
        let _over = Over(&histories.is_over);
        for worker in 0..CLIENTS {
            let histories = &histories;
            scope.spawn(move || histories.work(members, worker));
        }
        pipelines::check_during(members, 1, || faults(&histories));
    });
    let (took, operations) = (begin.elapsed(), histories.operations.into_inner());
    let events = histories.events.into_inner().unwrap();
    let unknown = events.values().flatten().filter(|event| event.optional).count();
    say(&format!("{operations} operations in {took:.0?}, {unknown} without a response"));
    for (key, events) in &events {
        assert!(is_explained(events), "the history of key {key} is not linearizable: {events:#?}");
    }
}
