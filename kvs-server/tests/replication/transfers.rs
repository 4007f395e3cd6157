//! Clients that move amounts between accounts with a script, through every member and in two databases.
//!
//! Invariants that they check: the sum of a database's accounts never changes. Each transfer also increments a counter
//! of its client, which includes every acknowledged transfer and no refused one.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use kvs_testing::Random;
use kvs_testing::sized;

use crate::replication::group::{MEMBERS, Members};
use crate::support::{Over, say, until};
use kvs_testing::resp::{Client, Reply, bulk, error, is_error, ok};

const DATABASES: [&str; 2] = ["0", "5"];
const ACCOUNTS: [&str; 4] = ["account 0", "account 1", "account 2", "account 3"];
const OPENING_BALANCE: i64 = 1_000;
const SUM: i64 = 4 * OPENING_BALANCE;
/// The pause between the transfers of a client, which leaves CPU time to the other clients of a test.
const PAUSE: Duration = Duration::from_millis(10);

/// Reads before it writes, so the sum changes if two transfers overlap or one reads an outdated value.
const TRANSFER: &str = "
    local amount = math.min(redis.call('GET', KEYS[1]), ARGV[1])
    redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) - amount)
    redis.call('SET', KEYS[2], redis.call('GET', KEYS[2]) + amount)
    return redis.call('INCR', KEYS[3])";
const ADD_UP: &str = "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + redis.call('GET', key) end return sum";

enum Outcome {
    Done(Reply),
    /// The command had no effect.
    Refused,
    /// The connection broke. The command may take effect at any later time.
    Unknown,
}

/// A client of one member and one database.
struct Teller<'a> {
    members: &'a Members,
    member: usize,
    database: &'static str,
    connection: Option<Client>,
    acknowledged: i64,
    unknown: i64,
}

impl<'a> Teller<'a> {
    fn new(members: &'a Members, member: usize, database: &'static str) -> Self {
        Self { members, member, database, connection: None, acknowledged: 0, unknown: 0 }
    }

    fn connect(&self) -> Option<Client> {
        let mut client = Client::try_connect(self.members.addrs[self.member])?;
        assert_eq!(client.try_ask(&["SELECT", self.database])?, ok());
        Some(client)
    }

    fn ask(&mut self, words: &[&str]) -> Outcome {
        let Some(mut client) = self.connection.take().or_else(|| self.connect()) else { return Outcome::Refused };
        let Some(reply) = client.try_ask(words) else { return Outcome::Unknown };
        self.connection = Some(client);
        if ["LOADING", "TRYAGAIN"].iter().any(|code| is_error(&reply, code)) {
            return Outcome::Refused;
        }
        assert_eq!(error(&reply), None, "{words:?} on member {}", self.member);
        Outcome::Done(reply)
    }

    /// Repeats a command until it succeeds.
    fn insist(&mut self, words: &[&str]) -> Reply {
        until("a command succeeds", || if let Outcome::Done(reply) = self.ask(words) { Some(reply) } else { None })
    }

    fn counter(&self) -> String {
        format!("transfers through {}", self.member)
    }

    /// Returns whether the transfer was acknowledged.
    fn transfer(&mut self, random: &mut Random) -> bool {
        let [from, to] = [(); 2].map(|()| ACCOUNTS[usize::try_from(random.below(4)).unwrap()]);
        match self.ask(&["EVAL", TRANSFER, "3", from, to, &self.counter(), &random.below(300).to_string()]) {
            Outcome::Done(count) => {
                self.acknowledged += 1;
                self.assert_count(&count);
                return true;
            }
            Outcome::Refused => {}
            Outcome::Unknown => self.unknown += 1,
        }
        false
    }

    fn assert_count(&self, count: &Reply) {
        let Self { member, database, acknowledged, unknown, .. } = *self;
        assert!(
            (acknowledged..=acknowledged + unknown).contains(&number(count)),
            "member {member}, database {database}: {count:?} after {acknowledged} transfers and {unknown} unknown ones"
        );
    }

    fn assert_sum(&self, reply: &Reply) {
        assert_eq!(number(reply), SUM, "member {}, database {}: {reply:?}", self.member, self.database);
    }

    /// Transfers and checks the sum until `is_over` is set, and then checks once more.
    fn work(&mut self, transfers: &AtomicU64, is_over: &AtomicBool) {
        // If one client fails, all clients stop.
        let _over = Over(is_over);
        let reads = [[&["EVAL_RO", ADD_UP, "4"][..], &ACCOUNTS].concat(), [&["MGET"][..], &ACCOUNTS].concat()];
        let mut random = Random::new(self.member as u64);
        for read in reads.iter().cycle().take_while(|_| !is_over.load(Ordering::SeqCst)) {
            transfers.fetch_add(self.transfer(&mut random).into(), Ordering::SeqCst);
            if let Outcome::Done(reply) = self.ask(read) {
                self.assert_sum(&reply);
            }
            std::thread::sleep(PAUSE);
        }
        for read in &reads {
            let reply = self.insist(read);
            self.assert_sum(&reply);
        }
        let count = self.insist(&["GET", &self.counter()]);
        self.assert_count(&count);
    }
}

/// The number in a reply, or the sum of an array. A missing key counts as 0.
fn number(reply: &Reply) -> i64 {
    match reply {
        Reply::Number(number) => *number,
        Reply::Bulk(digits) => str::from_utf8(digits).unwrap().parse().unwrap(),
        Reply::Array(items) => items.iter().map(number).sum(),
        Reply::Nil => 0,
        other => panic!("not a number: {other:?}"),
    }
}

/// The progress of all clients.
#[derive(Default)]
pub(crate) struct Transfers {
    /// The acknowledged transfers of each member's clients, by database.
    counts: [[AtomicU64; DATABASES.len()]; MEMBERS],
    is_over: AtomicBool,
}

impl Transfers {
    /// Waits until these members have acknowledged new transfers in both databases.
    pub(crate) fn wait_for(&self, members: impl IntoIterator<Item = usize>) {
        let counts = members.into_iter().flat_map(|member| &self.counts[member]);
        // The reply to one transfer may already be on its way.
        let wanted: Vec<_> = counts.map(|count| (count, count.load(Ordering::SeqCst) + 2)).collect();
        until("clients transfer", || {
            assert!(!self.is_over.load(Ordering::SeqCst), "a client failed");
            wanted.iter().all(|(count, wanted)| count.load(Ordering::SeqCst) >= *wanted).then_some(())
        });
    }
}

/// Runs a client for each member and database until `faults` returns. By then, all members must run again.
pub(crate) fn check_during(members: &Members, faults: impl FnOnce(&Transfers)) {
    let balance = OPENING_BALANCE.to_string();
    let open: Vec<&str> = ["MSETNX"].into_iter().chain(ACCOUNTS.into_iter().flat_map(|key| [key, &balance])).collect();
    for database in DATABASES {
        Teller::new(members, 0, database).insist(&open);
    }
    let transfers = &Transfers::default();
    std::thread::scope(|scope| {
        let _over = Over(&transfers.is_over);
        for (member, counts) in transfers.counts.iter().enumerate() {
            for (database, count) in DATABASES.into_iter().zip(counts) {
                scope.spawn(move || Teller::new(members, member, database).work(count, &transfers.is_over));
            }
        }
        transfers.wait_for(0..MEMBERS);
        faults(transfers);
        transfers.wait_for(0..MEMBERS);
    });
    let count: u64 = transfers.counts.as_flattened().iter().map(|count| count.load(Ordering::SeqCst)).sum();
    say(&format!("{count} transfers by scripts kept their sums"));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn transfers_by_scripts_keep_their_sum_while_leaders_are_killed() {
    let members = Members::start_with_production_timers();
    members.wait_until_whole();
    check_during(&members, |transfers| {
        for _ in 0..sized(2, 3, 30) {
            let leader = members.leader();
            members.take(leader).kill();
            transfers.wait_for((0..MEMBERS).filter(|member| *member != leader));
            members.start_one(leader);
            members.wait_until_whole();
        }
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn an_endless_script_gets_an_error_changes_nothing_and_causes_no_election() {
    const ENDLESS: &str = "redis.call('SET', KEYS[1], 'changed') while true do pcall(redis.call, 'INCR', KEYS[2]) end";
    let members = Members::start();
    members.wait_until_whole();
    Teller::new(&members, 0, "0").insist(&["SET", "text", "kept"]);

    let term = members.term();
    // One script through each member at once keeps the leader busy for longer than an election timeout.
    let run = |member: usize| Client::connect(members.addrs[member]).try_ask(&["EVAL", ENDLESS, "2", "text", "n"]);
    let replies = std::thread::scope(|scope| {
        [0, 1, 2].map(|member| scope.spawn(move || run(member))).map(|client| client.join().unwrap())
    });
    for member in 0..MEMBERS {
        let values = Teller::new(&members, member, "0").insist(&["MGET", "text", "n"]);
        assert_eq!(values, Reply::Array(vec![bulk("kept"), Reply::Nil]));
    }
    assert_eq!(members.term(), term, "the scripts have caused an election: {replies:?}");
    assert!(replies.iter().all(|reply| reply.as_ref().is_some_and(|reply| is_error(reply, "ERR"))), "{replies:?}");
}
