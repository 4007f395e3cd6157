//! Runs the loads that take memory, with default settings and a real memory limit.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{BufRead as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use kvs_testing::resp::Reply::{self, Bulk, Number};
use kvs_testing::resp::{Client, command, error, ok};

use crate::replication::group::{MEMBERS, poll};
use crate::replication::resources::LimitedStore;
use crate::support::Process;

const LIMIT_BYTES: u64 = 128 << 20;
/// The default of `maxValueBytes` on a member with that limit.
const VALUE_BYTES: usize = 5 << 20;
/// Stalled readers are disconnected after 10 s, so the loads run with and without them.
const DURATION: Duration = Duration::from_secs(25);

/// Clients of all members, which end together.
struct Loads<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    state: &'env State,
}

struct State {
    addrs: Vec<SocketAddr>,
    until: Instant,
    connections: AtomicUsize,
    /// The clients that send, but never read.
    stalled: Mutex<Vec<TcpStream>>,
}

impl State {
    fn next_addr(&self) -> SocketAddr {
        self.addrs[self.connections.fetch_add(1, Ordering::Relaxed) % self.addrs.len()]
    }
}

impl<'env> Loads<'_, 'env> {
    /// Starts clients that repeat a pipeline and read all replies. Only an error that names the memory is allowed.
    fn repeat(&self, clients: usize, pipeline: fn(usize) -> Vec<Vec<u8>>) {
        let state = self.state;
        for number in 0..clients {
            self.scope.spawn(move || {
                let mut client = Client::connect(state.next_addr());
                for turn in (number..).step_by(clients).take_while(|_| Instant::now() < state.until) {
                    let commands = pipeline(turn);
                    client.send(commands.concat());
                    commands.iter().for_each(|_| assert_is_served_or_refused(&client.reply().unwrap()));
                }
            });
        }
    }

    /// Starts clients that send these bytes, as far as their sockets take them, and read nothing.
    fn stall(&self, clients: usize, request: &[u8]) {
        for _ in 0..clients {
            let mut stream = TcpStream::connect(self.state.next_addr()).unwrap();
            stream.set_nonblocking(true).unwrap();
            drop(stream.write(request));
            self.state.stalled.lock().unwrap().push(stream);
        }
    }
}

fn assert_is_served_or_refused(reply: &Reply) {
    assert!(error(reply).is_none_or(|text| text.contains("memory")), "{reply:?}");
}

fn fill(addr: SocketAddr) {
    let mut client = Client::connect(addr);
    assert_eq!(client.ask(&["SET", "large", &"l".repeat(1_000_000)]), ok());
    for number in 0..4_000 {
        client.send(command(&["HSET", "hash", &number.to_string(), &"h".repeat(1_000)]));
    }
    (0..4_000).for_each(|_| assert_eq!(client.reply(), Some(Number(1))));

    assert_eq!(client.run("SELECT 1"), ok());
    for first in (0..60_000).step_by(2_000) {
        let pairs = (first..first + 2_000).flat_map(|number| [format!("{number:x>260}"), "1".to_owned()]);
        assert_eq!(client.ask(&Vec::from_iter(["MSET".to_owned()].into_iter().chain(pairs))), ok());
    }
}

fn sessions(turn: usize) -> Vec<Vec<u8>> {
    let store = |key: String| [command(&["SET", &key, &"s".repeat(50_000)]), command(&["EXPIRE", &key, "3600"])];
    (0..10).flat_map(|number| store(format!("session:{}", (turn * 10 + number) % 1_000))).collect()
}

fn with_names(verb: &str, prefix: &str, count: usize, last: &[&str]) -> Vec<u8> {
    let names = (0..count).map(|number| format!("{prefix}:{number}"));
    let last = last.iter().map(ToString::to_string);
    command(&Vec::from_iter([verb.to_owned()].into_iter().chain(names).chain(last)))
}

fn start_all(loads: &Loads<'_, '_>) {
    loads.stall(300, b"");
    loads.stall(300, &command(&["MONITOR"]));
    loads.stall(150, b"{\"watch\":{\"prefix\":\"session:\"}}\n");
    loads.stall(60, &command(&["SUBSCRIBE", "news"]));
    loads.stall(15, &with_names("SUBSCRIBE", "channel", 4_000, &[]));
    loads.stall(15, &with_names("BLPOP", "queue", 1_000, &["0"]));

    loads.repeat(100, sessions);
    loads.repeat(4, |_| vec![command(&["SELECT", "1"]), command(&["KEYS", "*"])]);
    loads.repeat(6, |_| vec![command(&["HGETALL", "hash"])]);
    loads.repeat(6, |turn| vec![command(&["SET", &format!("blob:{}", turn % 6), &"b".repeat(4_000_000)])]);
    loads.repeat(3, |_| vec![command(&["PUBLISH", "news", &"n".repeat(100_000)])]);
    loads.repeat(3, |turn| vec![command(&["EVAL", &format!("return #'{}' + {turn}", "t".repeat(50_000)), "0"])]);
    loads.repeat(1, |_| vec![command(&["EVAL", "return #string.rep('x', 6e7)", "0"])]);
    loads.repeat(3, |turn| vec![with_names("BLPOP", &format!("reply:{turn}"), 64, &["0.01"])]);

    thread::sleep(DURATION / 5);
    loads.stall(100, &command(&["GET", "large"]).repeat(50));
    loads.stall(20, &command(&["HGETALL", "hash"]).repeat(5));
    for stream in &mut *loads.state.stalled.lock().unwrap().get_mut(750..810).unwrap() {
        // A subscriber that sends a command gets a copy of its messages.
        drop(stream.write(&command(&["PING"])));
    }
}

fn survives_all_loads(count: usize) {
    let store = LimitedStore::start("kvs-all-loads", count, LIMIT_BYTES, &[]);
    let addrs = store.members.addrs.clone();
    fill(addrs[0]);

    let state = State { addrs, until: Instant::now() + DURATION, connections: 0.into(), stalled: Mutex::default() };
    let mut peak_bytes = vec![0; count];
    thread::scope(|scope| {
        let loads = Loads { scope, state: &state };
        scope.spawn(move || start_all(&loads));
        while Instant::now() < state.until {
            for (peak, group) in peak_bytes.iter_mut().zip(&store.groups) {
                *peak = group.anonymous_bytes().unwrap().max(*peak);
            }
            thread::sleep(Duration::from_millis(10));
        }
        eprintln!("peaks of the servers in MiB: {:?}", Vec::from_iter(peak_bytes.iter().map(|bytes| bytes >> 20)));
        state.stalled.lock().unwrap().clear();
    });
    assert!(!store.has_kills());

    let (mut client, value) = (Client::connect(state.next_addr()), vec![0xff; VALUE_BYTES]);
    poll("the memory has returned", || (client.ask(&[b"SET", b"max", &value[..]]) == ok()).then_some(()));
    assert!(client.run("GET max") == Bulk(value));
    let has_one_client = |list: Reply| matches!(list, Bulk(lines) if lines.lines().count() == 1);
    poll("the servers notice each disconnect", || has_one_client(client.run("CLIENT LIST")).then_some(()));
    assert!(!store.has_kills());
}

#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn one_server_with_128_mib_survives_all_loads_at_once() {
    survives_all_loads(1);
}

#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn three_members_with_128_mib_survive_all_loads_at_once() {
    survives_all_loads(MEMBERS);
}

#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn one_server_with_128_mib_survives_more_busy_clients_than_it_has_memory_for() {
    let store = LimitedStore::start("kvs-many-clients", 1, LIMIT_BYTES, &[]);
    let addr = store.members.addrs[0];
    let requests = [command(&["SET", "key", &"v".repeat(7_000)]), command(&["GET", "key"])].concat();
    let send = |mut stream: &TcpStream| drop(stream.write(&requests));

    // A client that waits for memory stays in the listen backlog, until that is full.
    let connect = |_| TcpStream::connect_timeout(&addr, Duration::from_secs(3)).ok();
    let begin = |stream: &TcpStream| {
        stream.set_nonblocking(true).unwrap();
        (0..3).for_each(|_| send(stream));
    };
    let clients: Vec<TcpStream> = (0..9_000).map_while(connect).inspect(begin).collect();
    for _ in 0..5 {
        clients.iter().for_each(send);
        thread::sleep(Duration::from_millis(500));
    }
    assert!(!store.has_kills());
    let status: serde_json::Value = serde_json::from_str(&store.members.admin(0, "/status").1).unwrap();
    let connections = status["connections"].as_u64().unwrap();
    assert!((2_000..4_000).contains(&connections), "{connections} of {} clients are served", clients.len());
    assert!(store.members.with(0, Process::log).contains("new clients wait for memory"));

    drop(clients);
    assert_eq!(poll("a new client connects", || Client::try_connect(addr)).run("DEL key"), Number(1));
}

/// Each of these values makes the leader wait until it is applied.
#[test]
#[ignore = "slow; make test-long SUITE=slow"]
fn large_writes_of_followers_do_not_starve_a_client_of_the_leader() {
    const WRITERS: usize = 8;
    let store = LimitedStore::start("kvs-starving", MEMBERS, 2 * LIMIT_BYTES, &[]);
    let [leader, followers @ ..] = store.members.by_role().map(|number| store.members.addrs[number]);
    let (written, value) = (AtomicUsize::new(0), "v".repeat(8 << 20));
    let write = |addr| {
        let mut client = Client::connect(addr);
        while written.fetch_add(1, Ordering::Relaxed) < 6 * WRITERS {
            assert_is_served_or_refused(&client.ask(&["SET", "large", &value]));
        }
    };

    thread::scope(|scope| {
        for addr in followers.into_iter().cycle().take(WRITERS) {
            scope.spawn(move || write(addr));
        }
        poll("the writers are busy", || (written.load(Ordering::Relaxed) > WRITERS + 2).then_some(()));
        let before = written.load(Ordering::Relaxed);
        assert_eq!(Client::connect(leader).run("SET small 1"), ok());
        let passed = written.load(Ordering::Relaxed) - before;
        assert!(passed < WRITERS, "{passed} large writes have passed the small one");
    });
}
