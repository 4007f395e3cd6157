//! Moves a busy group of three members to Valkey and back, each time through a failover. The application repeats each
//! acknowledged write in a further Valkey, its record, which no copy touches.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use kvs_testing::Group;
use kvs_testing::resp::{Client, Reply, bulk, error, ok};

use super::{Follower, Stop};
use crate::support::redis::{Redis, run_commands};
use crate::support::service::Service;
use crate::support::{Server, client, free_address, run, until, until_slowly};

/// The token of the application, which is also the password of each Valkey.
const WRITER: &str = "6b1f0c9a52de44f0a1c8d2b7";
const READER: &str = "0d7e41c2b95a4f7788c3e6a1";
const DATABASES: u32 = 4;

/// The commands of one round of the application. They leave the same data when they are repeated.
fn round(number: u64) -> String {
    let (old, small) = (number.saturating_sub(5), number % 7);
    let retype = if number.is_multiple_of(2) { "SET retyped 1" } else { "SADD retyped 1" };
    format!(
        "SELECT 0\nSET session/{number} v EX 9000\nDEL session/{old}\nSET lock/{number} v PX 50\nDEL stock/{number}\n\
         HSET cart/{small} {number} v\nHDEL cart/{small} {old}\nHEXPIRE cart/{small} 9000 FIELDS 1 {number}\n\
         LREM jobs 0 {number}\nRPUSH jobs {number}\nLREM jobs 0 {old}\nSADD tags {number}\nSREM tags {old}\n\
         ZADD ranks {number}.5 {number}\nZREM ranks {old}\nPFADD visitors {number}\nDEL retyped\n{retype}\n\
         XADD events {number}-1 f v\nXCLAIM events workers ann 0 {number}-1 RETRYCOUNT 1 FORCE JUSTID\n\
         SELECT 1\nSET session/{number} other\nSETBIT bits {number} 1\nSELECT 0\nXACK events workers {old}-1"
    )
}

/// Runs commands; `None` after an error or a broken connection.
fn attempt(addr: SocketAddr, commands: &str) -> Option<Vec<Reply>> {
    let mut client = Client::try_connect(addr)?;
    let is_done = |reply: &Reply| error(reply).is_none_or(|text| text.contains("equal or smaller"));
    client.try_ask(&["AUTH", WRITER]).filter(is_done)?;
    commands.lines().map(|line| client.try_ask(&Vec::from_iter(line.split(' '))).filter(is_done)).collect()
}

fn ask(addr: SocketAddr, commands: &str) -> Reply {
    until_slowly(commands, || attempt(addr, commands)).pop().unwrap()
}

struct Application {
    record: Redis,
    rounds: AtomicU64,
}

impl Application {
    fn write(&self, addr: SocketAddr, commands: &str) {
        ask(addr, commands);
        ask(self.record.addr, commands);
    }

    /// Runs `act` while the application works with the server at `addr`.
    fn beside<T>(&self, addr: SocketAddr, act: impl FnOnce() -> T) -> T {
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _stop = Stop(&is_over);
            scope.spawn(|| {
                while !is_over.load(SeqCst) {
                    self.write(addr, &round(self.rounds.fetch_add(1, SeqCst)));
                    std::thread::sleep(Duration::from_millis(50));
                }
            });
            act()
        })
    }

    fn await_rounds(&self) {
        let goal = self.rounds.load(SeqCst) + 7;
        until("the application works", || (self.rounds.load(SeqCst) >= goal).then_some(()));
    }

    /// Waits until single changes arrive. The last pass before a broken connection can bring the first value, and the
    /// next copy of all keys the second.
    fn await_changes(&self, source: SocketAddr, target: SocketAddr) {
        for _ in 0..3 {
            let value = fastrand::u64(..).to_string();
            self.write(source, &format!("SET marker {value}"));
            until_slowly("the change arrives", || (ask(target, "GET marker") == bulk(&value)).then_some(()));
        }
    }

    #[track_caller]
    fn assert_recorded(&self, addr: SocketAddr) {
        let expected = contents(self.record.addr);
        let mut found = contents(addr);
        for (key, value) in &expected {
            assert_eq!(found.remove(key).as_ref(), Some(value), "{key}");
        }
        assert_eq!(found, BTreeMap::new());
    }
}

/// Describes each key, when all locks have expired.
fn contents(addr: SocketAddr) -> BTreeMap<String, String> {
    until_slowly("the locks expire", || (ask(addr, "KEYS lock/*") == Reply::Array(Vec::new())).then_some(()));
    let mut client = Client::connect(addr);
    assert_eq!(client.ask(&["AUTH", WRITER]), ok());
    let mut contents = BTreeMap::from([("function".to_owned(), format!("{:?}", client.run("FCALL f 0")))]);
    for database in 0..DATABASES {
        client.run(&format!("SELECT {database}"));
        for key in words(client.run("KEYS *")) {
            contents.insert(format!("{database} {key}"), describe(&mut client, &key));
        }
    }
    contents
}

fn describe(client: &mut Client, key: &str) -> String {
    let Reply::Word(kind) = client.ask(&["TYPE", key]) else { panic!("{key} has a type") };
    let mut questions = match &kind[..] {
        "string" if key == "visitors" => vec![format!("PFCOUNT {key}")],
        "string" => vec![format!("GET {key}")],
        "list" => vec![format!("LRANGE {key} 0 -1")],
        "set" => vec![format!("SORT {key}")],
        "zset" => vec![format!("ZRANGE {key} 0 -1 WITHSCORES")],
        "stream" => vec![format!("XRANGE {key} - +"), format!("XPENDING {key} workers")],
        _ => Vec::new(),
    };
    let mut times = vec![client.ask(&["TTL", key])];
    for field in if kind == "hash" { words(client.ask(&["HKEYS", key])) } else { Vec::new() } {
        questions.push(format!("HGET {key} {field}"));
        let Reply::Array(time) = client.run(&format!("HTTL {key} FIELDS 1 {field}")) else { panic!("{key} {field}") };
        times.extend(time);
    }
    let expires = Vec::from_iter(times.iter().map(|time| matches!(time, Reply::Number(8000..=9001))));
    let answers = Vec::from_iter(questions.iter().map(|question| client.run(question)));
    format!("{kind} {questions:?} {answers:?} {expires:?}")
}

/// The strings in an array, sorted.
fn words(reply: Reply) -> Vec<String> {
    let Reply::Array(words) = reply else { panic!("{reply:?}") };
    let text =
        |word| if let Reply::Bulk(bytes) = word { String::from_utf8(bytes).unwrap() } else { panic!("{word:?}") };
    let mut words = Vec::from_iter(words.into_iter().map(text));
    words.sort_unstable();
    words
}

/// Three members that require tokens.
struct Store<'a> {
    here: &'a Path,
    group: Group,
    addresses: [SocketAddr; 3],
    members: [Option<Server>; 3],
}

impl<'a> Store<'a> {
    fn start(here: &'a Path) -> Self {
        let tokens = format!(
            "tokens: [{{name: app, role: write, token: {WRITER}}}, {{name: copy, role: read, token: {READER}}}]"
        );
        for (name, text) in [("tokens", &tokens[..]), ("writer", WRITER), ("reader", READER)] {
            fs::write(here.join(name), text).unwrap();
        }
        fs::write(here.join("secret"), "5".repeat(64)).unwrap();
        let addresses = [0, 1, 2].map(|_| free_address());
        let mut store = Self { here, group: Group::of(3), addresses, members: [None, None, None] };
        (0..3).for_each(|number| store.start_member(number));
        store
    }

    fn start_member(&mut self, number: usize) {
        let file = |name: &str| self.here.join(name).display().to_string();
        let (addr, tokens, secret) = (self.addresses[number].to_string(), file("tokens"), file("secret"));
        let flags = ["--addr", &addr, "--auth-tokens", &tokens, "--replication-secret-file", &secret];
        let directory = self.here.join(number.to_string());
        self.members[number] = Some(Server::start_member(&directory, &self.group, number, &flags));
    }

    fn client(&self, addr: SocketAddr, token: &str, line: &str) -> Command {
        let mut command = client(line.split(' '));
        command.env("KVS_ADDR", addr.to_string()).env("KVS_TOKEN_FILE", self.here.join(token));
        command.env("REDISCLI_AUTH", WRITER);
        command
    }

    /// Returns the leader, and a Service that prefers it.
    fn leader(&self) -> (usize, Service) {
        let leads = |addr: &SocketAddr| run(&mut self.client(*addr, "writer", "status")).text().contains("role leader");
        let leader = until_slowly("a member leads", || self.addresses.iter().position(leads));
        let mut addresses = self.addresses.to_vec();
        addresses.rotate_left(leader);
        (leader, Service::start(addresses))
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn a_busy_group_moves_to_valkey_and_back_through_failovers() {
    let directory = tempfile::tempdir().unwrap();
    let valkey = || Redis::start_valkey(directory.path(), &["--requirepass", WRITER]);
    let (first, second) = (valkey(), valkey());
    let application = Application { record: valkey(), rounds: AtomicU64::new(5) };
    let mut store = Store::start(directory.path());
    let (leader, service) = store.leader();
    let survivor = store.addresses[(leader + 1) % 3];

    let stock = Vec::from_iter((0..60).map(|number| format!("stock/{number} 1"))).join(" ");
    application.write(survivor, &format!("MSET {stock}\nSELECT 2\nSET flushed 1\nSADD flushed/set 1"));
    application.write(survivor, "XGROUP CREATE events workers 0 MKSTREAM");
    let (to_first, to_store) = (Service::start(vec![first.addr]), service.addr);
    let export = |from, to| Follower::spawn(store.client(from, "reader", &format!("export --follow --to-redis {to}")));
    // The first export loses its member, and the second one keeps it.
    let mut exports = application.beside(survivor, || [export(to_store, to_first.addr), export(survivor, second.addr)]);

    application.beside(survivor, || {
        application.write(survivor, "SELECT 2\nFLUSHDB");
        exports[0].wait_for("a database of the store was flushed");
        store.members[leader].take().unwrap().kill();
        exports[0].wait_for("will be copied again");
        application.await_changes(survivor, first.addr);
        application.await_changes(survivor, second.addr);
        store.start_member(leader);

        to_first.cut();
        application.write(survivor, "SELECT 3\nSET new 1");
        application.await_changes(survivor, first.addr);
        application.await_rounds();
    });
    let library = r##"FUNCTION LOAD "#!lua name=jobs\nredis.register_function('f', function() return 7 end)""##;
    for addr in [survivor, application.record.addr] {
        run_commands(addr, &format!("AUTH {WRITER}\n{library}"));
    }
    for (export, valkey) in exports.into_iter().zip([&first, &second]) {
        export.assert_ends(0, "Redis is in step with the store");
        application.assert_recorded(valkey.addr);
    }

    let (leader, service) = store.leader();
    let line = format!("import --follow --all-databases --delete-extra --from-redis {}", first.addr);
    let import = application.beside(first.addr, || {
        application.await_rounds();
        let import = Follower::spawn(store.client(service.addr, "writer", &line));
        store.members[leader].take().unwrap().process.stop();
        application.await_changes(first.addr, service.addr);
        application.await_rounds();
        import
    });
    import.assert_ends(0, "the store is in step with Redis");
    application.assert_recorded(service.addr);
}
