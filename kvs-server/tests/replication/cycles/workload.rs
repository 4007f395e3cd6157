//! `Workload`: clients of all members that send random transactions on a few shared keys.
//!
//! The clients use one set of keys at a time, and then move to the next set, so that the lists stay short. Most
//! operations go to the set's busy keys. `WATCH` uses the quiet keys, because it would rarely commit on a busy one.
//! `KEYS` and `EXISTS` read the named keys.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use kvs_testing::Random;
use kvs_testing::list_append::{Element, Key, Operation, Outcome, Transaction};

use super::connection::{Connection, Recording};
use super::flushes::{FIRST_FLUSH, WITNESSES, flush_witnesses, store_witnesses};
use super::request::{Form, Request};
use crate::replication::group::{MEMBERS, Members};
use crate::support::{Over, until};

const BUSY_KEYS: u64 = 4;
const QUIET_KEYS: u64 = 6;
const NAMED_KEYS: u64 = 2;
const KEYS_OF_SET: u64 = BUSY_KEYS + QUIET_KEYS + NAMED_KEYS;
const APPENDS_OF_SET: u64 = 200;
/// Without `WATCH`, one in this many operations goes to a quiet key.
const QUIET_ODDS: u64 = 16;
const MAX_REQUESTS_OF_PIPELINE: u64 = 8;
const MAX_OPERATIONS_OF_REQUEST: u64 = 4;
/// The pause between the pipelines of a client, which leaves CPU time to the other clients of a test.
const PAUSE: Duration = Duration::from_millis(10);
/// The time for which witnesses exist before their flush.
const WITNESS_LIFE: Duration = Duration::from_millis(100);
/// The time between the requests of some pipelines, which puts them into different batches of the server.
const GAP: Duration = Duration::from_millis(2);
/// How many successes of a client show its progress. The replies of the first may already have been on their way.
const SUCCESSES: u64 = 3;

/// The requests of a client. A follower forwards reads differently, depending on the connection's other requests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mix {
    All,
    WithoutScripts,
    OnlyReads,
}

impl Mix {
    fn of(client: usize) -> Self {
        match client / MEMBERS {
            0 => Self::All,
            2 => Self::OnlyReads,
            _ => Self::WithoutScripts,
        }
    }
}

pub(crate) struct Workload<'a> {
    members: &'a Members,
    pub(super) recording: Recording,
    next_element: AtomicU64,
    /// The number of fully committed pipelines of each client. Client `n` uses member `n % MEMBERS`.
    successes: Vec<AtomicU64>,
    /// The last flush whose witnesses have been stored; 0 if there is none.
    last_flush: AtomicU64,
    is_over: AtomicBool,
}

impl<'a> Workload<'a> {
    /// Runs `clients` clients on each member until `faults` returns, and then reads all keys.
    pub(super) fn record(members: &'a Members, clients: usize, faults: impl FnOnce(&Self)) -> Recording {
        let workload = Self {
            members,
            recording: Recording::default(),
            next_element: AtomicU64::new(0),
            successes: (0..clients * MEMBERS).map(|_| AtomicU64::new(0)).collect(),
            last_flush: AtomicU64::new(0),
            is_over: AtomicBool::new(false),
        };

        std::thread::scope(|scope| {
            let workload = &workload;
            let _over = Over(&workload.is_over);
            for client in 0..workload.successes.len() {
                scope.spawn(move || workload.run_client(client));
            }
            scope.spawn(|| workload.run_flushes());
            workload.wait_for_clients_of(&[0, 1, 2]);
            faults(workload);
            workload.wait("each form commits", || workload.recording.commits.lock().unwrap().len() == Form::ALL.len());
        });

        workload.read_all_keys();
        workload.recording
    }

    /// Waits until each client of these members has committed new transactions.
    pub(super) fn wait_for_clients_of(&self, members: &[usize]) {
        let clients = self.successes.iter().enumerate().filter(|(client, _)| members.contains(&(client % MEMBERS)));
        let goals: Vec<_> = clients.map(|(_, count)| (count, count.load(SeqCst) + SUCCESSES)).collect();
        self.wait("the clients commit transactions", || goals.iter().all(|(count, goal)| count.load(SeqCst) >= *goal));
    }

    fn wait(&self, what: &str, is_done: impl Fn() -> bool) {
        until(what, || {
            assert!(!self.is_over.load(SeqCst), "a client failed");
            is_done().then_some(())
        });
    }

    fn run_client(&self, client: usize) {
        // If one client fails, all clients stop.
        let _over = Over(&self.is_over);
        let mut random = Random::new(client as u64);
        let mut connection: Option<Connection<'_>> = None;
        while !self.is_over.load(SeqCst) {
            match &mut connection {
                Some(open) if open.is_open() => {
                    self.successes[client].fetch_add(self.transact(open, Mix::of(client), &mut random).into(), SeqCst);
                }
                _ => connection = Connection::open(&self.recording, self.members, client % MEMBERS),
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Stores witnesses and flushes them, through each member in turn.
    fn run_flushes(&self) {
        let _over = Over(&self.is_over);
        let mut members = self.members.addrs.iter().copied().cycle().take_while(|_| {
            std::thread::sleep(WITNESS_LIFE);
            !self.is_over.load(SeqCst)
        });
        // Witnesses with an unknown outcome may arrive at any time, so each try has a prefix of its own.
        for flush in FIRST_FLUSH.. {
            let Some(member) = members.next() else { return };
            if !store_witnesses(member, flush) {
                continue;
            }
            self.last_flush.store(flush, SeqCst);

            // Only the first try that takes effect removes keys.
            let sent = self.recording.now();
            let is_acknowledged = members.any(|member| flush_witnesses(member, flush).unwrap_or(false));
            let outcome = if is_acknowledged { Outcome::Committed(self.recording.now()) } else { Outcome::Unknown };
            let operations = vec![Operation::Append(flush, flush)];
            self.recording.history.lock().unwrap().push(Transaction { connection: sent, sent, outcome, operations });
        }
    }

    /// Sends a random pipeline, or a transaction with `WATCH`. Returns whether everything has committed.
    fn transact(&self, connection: &mut Connection<'_>, mix: Mix, random: &mut Random) -> bool {
        if mix != Mix::OnlyReads && random.one_in(4) {
            return connection.append_with_watch(&[self.quiet_key(random), self.quiet_key(random)], self.element());
        }

        if random.one_in(8) {
            return self.read_names(connection);
        }

        let mut requests: Vec<_> =
            (0..=random.below(MAX_REQUESTS_OF_PIPELINE)).map(|_| self.request(mix, random)).collect();
        let gap = if random.one_in(4) { GAP } else { Duration::ZERO };
        connection.pipeline(&mut requests, gap)
    }

    /// Sends `KEYS`, and then `EXISTS` for the names that it has found. Returns whether `KEYS` has succeeded.
    fn read_names(&self, connection: &mut Connection<'_>) -> bool {
        let mut listing = [Request::keys(&self.named_keys())];
        if !connection.pipeline(&mut listing, Duration::ZERO) {
            return false;
        }

        let [Request { operations: mut reads, .. }] = listing;
        reads.retain(|read| matches!(read, Operation::Read(_, elements) if !elements.is_empty()));
        if !reads.is_empty() {
            connection.pipeline(&mut [Request::exists(reads)], Duration::ZERO);
        }
        true
    }

    fn request(&self, mix: Mix, random: &mut Random) -> Request {
        let places = 0..=random.below(MAX_OPERATIONS_OF_REQUEST);
        let flush = self.last_flush.load(SeqCst);
        match random.below(8) {
            0 => Request::multi(places.map(|_| self.operation(mix, random)).collect()),
            1..=3 if mix == Mix::All => Request::script(places.map(|_| self.operation(mix, random)).collect()),
            4 => Request::mget(&places.map(|_| self.key(random)).collect::<Vec<_>>()),
            5 if mix == Mix::All => Request::renaming(self.named_keys()[usize::from(random.one_in(2))], self.element()),
            6 if flush > 0 => Request::witnesses(flush, &[0; 2].map(|_| random.below(WITNESSES)), &[self.key(random)]),
            _ => Request::single(self.operation(mix, random)),
        }
    }

    fn operation(&self, mix: Mix, random: &mut Random) -> Operation {
        let key = self.key(random);
        if mix != Mix::OnlyReads && random.one_in(2) {
            Operation::Append(key, self.element())
        } else {
            Operation::Read(key, Vec::new())
        }
    }

    fn element(&self) -> Element {
        self.next_element.fetch_add(1, SeqCst)
    }

    fn current_set(&self) -> u64 {
        self.next_element.load(SeqCst) / APPENDS_OF_SET
    }

    fn key(&self, random: &mut Random) -> Key {
        if random.one_in(QUIET_ODDS) {
            return self.quiet_key(random);
        }
        self.current_set() * KEYS_OF_SET + random.below(BUSY_KEYS)
    }

    fn quiet_key(&self, random: &mut Random) -> Key {
        self.current_set() * KEYS_OF_SET + BUSY_KEYS + random.below(QUIET_KEYS)
    }

    fn named_keys(&self) -> Vec<Key> {
        let end = (self.current_set() + 1) * KEYS_OF_SET;
        (end - NAMED_KEYS..end).collect()
    }

    fn read_all_keys(&self) {
        for (set, member) in (0..=self.current_set()).zip((0..MEMBERS).cycle()) {
            let keys: Vec<Key> = (set * KEYS_OF_SET..(set + 1) * KEYS_OF_SET).collect();
            until("a final read succeeds", || {
                let mut connection = Connection::open(&self.recording, self.members, member)?;
                connection.pipeline(&mut [Request::mget(&keys)], Duration::ZERO).then_some(())
            });
        }
    }
}
