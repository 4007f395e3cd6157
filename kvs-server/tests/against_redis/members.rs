//! Compares three members with one Redis. Six connections are spread over the members, and each step picks some of them
//! at random. The first difference fails the test, which then prints its commands.
//!
//! Invariants: the test waits only for a client to block, and for the members to notice a closed connection or a
//! restarted member. After a step, no connection is blocked, watches a key or is in a transaction.

use kvs_testing::{Random, Redis, say, sized};

use super::comparison::{CLEAR_ERRNO, Comparison, compare_databases, is_comparable};
use super::connection::{Command, Frame};
use super::generator::{Generator, Subject};
use super::mirror::{Mirror, PREFIXES};
use crate::replication::group::{MEMBERS, Members};
use crate::support::until;

/// The connection `n` goes to the member `n % MEMBERS`. Each member has one with RESP2 and one with RESP3.
const CONNECTIONS: usize = 2 * MEMBERS;
const CHANNELS: [&[u8]; 4] = [b"news", b"new", b"sport", b"\xff\0\r\n\x80"];
const PATTERNS: [&[u8]; 4] = [b"*", b"new*", b"[ns]*t", b"\xff*"];
/// Runs the command in its arguments. `Command::called` expects one key before them.
const SCRIPT: &str = "return redis.call(unpack(ARGV))";
/// A command that blocks, and one that ends its wait.
const WAITS: [[&str; 2]; 6] = [
    ["BLPOP other jobs 0", "RPUSH jobs a"],
    ["BRPOP jobs 0", "LPUSH jobs a b"],
    ["BLMOVE jobs other LEFT RIGHT 0", "RPUSH jobs a"],
    ["BLMPOP 0 1 jobs LEFT COUNT 5", "RPUSH jobs a b"],
    ["BZPOPMIN jobs 0", "ZADD jobs 2 a 1 b"],
    ["XREAD BLOCK 0 STREAMS jobs 0", "XADD jobs 1-1 field a"],
];
/// The fields of `CLIENT LIST` that are compared.
const FIELDS: [&str; 6] = ["name=", "db=", "sub=", "psub=", "ssub=", "resp="];

struct Run {
    members: Members,
    redis: Redis,
    /// `None` while the member of a connection is down.
    mirrors: [Option<Mirror>; CONNECTIONS],
    /// The leader, from the beginning of the step that kills it until its restart. No step picks its connections.
    doomed: Option<usize>,
    comparison: Comparison,
    random: Random,
    /// The last number that was used as a value or a message.
    unique: u64,
    compared_messages: usize,
}

impl Run {
    fn start(seed: u64) -> Self {
        let members = Members::start();
        members.wait_until_connected();
        let redis = Redis::start(members.directory.path(), &["--hz", "500"]);
        let mut run = Self {
            members,
            redis,
            mirrors: Default::default(),
            doomed: None,
            comparison: Comparison::default(),
            random: Random::new(seed),
            unique: 0,
            compared_messages: 0,
        };
        (0..CONNECTIONS).for_each(|connection| run.open(connection));
        run
    }

    fn open(&mut self, connection: usize) {
        let addrs = [self.redis.addr, self.members.addrs[connection % MEMBERS]];
        self.mirrors[connection] = Some(Mirror::open(addrs, &format!("connection-{connection}"), 2 + connection % 2));
    }

    /// Compares the messages of a connection, and removes it.
    fn take(&mut self, connection: usize) -> Mirror {
        let mut mirror = self.mirrors[connection].take().unwrap();
        mirror.await_messages();
        self.compared_messages += mirror.compared_messages;
        mirror
    }

    fn mirror(&mut self, connection: usize) -> &mut Mirror {
        self.mirrors[connection].as_mut().unwrap()
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.index(choices.len())]
    }

    fn unique(&mut self) -> String {
        self.unique += 1;
        self.unique.to_string()
    }

    fn any_connection(&mut self, except: Option<usize>) -> usize {
        let is_free = |connection: &usize| Some(*connection) != except && Some(connection % MEMBERS) != self.doomed;
        self.pick(&(0..CONNECTIONS).filter(is_free).collect::<Vec<_>>())
    }

    /// Picks a connection that may send any command. With RESP2, it must end its subscriptions for that.
    fn any_client(&mut self, except: Option<usize>) -> usize {
        let connection = self.any_connection(except);
        if self.mirror(connection).protocol == 2 {
            self.unsubscribe_from_all(connection);
        }
        connection
    }

    /// Picks two different connections, and selects the same database for them.
    fn two_clients(&mut self) -> [usize; 2] {
        let first = self.any_client(None);
        let clients = [first, self.any_client(Some(first))];
        for client in clients {
            self.compare_line(client, "SELECT 0");
        }
        clients
    }

    fn unsubscribe_from_all(&mut self, connection: usize) {
        eprintln!("{connection}: ends its subscriptions");
        self.mirror(connection).unsubscribe_from_all();
    }

    /// Compares the replies that `ask` gets for a command, and returns that of Redis.
    fn compare_with(&mut self, client: usize, command: &Command, ask: impl FnOnce(&mut Mirror) -> [Frame; 2]) -> Frame {
        eprintln!("{client}: {command}");
        let mirror = self.mirrors[client].as_mut().unwrap();
        let reply = self.comparison.compare(command, || ask(mirror));
        assert!(self.comparison.differences.is_empty(), "{}", self.comparison.differences.join("\n"));
        reply
    }

    fn compare(&mut self, client: usize, command: &Command) -> Frame {
        self.compare_with(client, command, |mirror| mirror.ask(command))
    }

    fn compare_line(&mut self, client: usize, line: &str) {
        self.compare(client, &Command::of(line));
    }

    /// Compares a command in which `ID` stands for the id that a connection has on each side.
    fn compare_with_id(&mut self, client: usize, line: &str, ids: [i64; 2]) {
        self.compare_with(client, &Command::of(line), |mirror| {
            [0, 1].map(|side| mirror.sides[side].ask(&with_id(line, ids[side])))
        });
    }

    fn step(&mut self, generator: &mut Generator) {
        match self.random.below(100) {
            0..18 => self.subscribe(),
            18..26 => self.unsubscribe(),
            26..56 => self.publish_or_count(),
            56..62 => self.wait_for_push(),
            62..64 => self.unblock(),
            64..70 => self.watch(),
            70..73 => self.list_clients(),
            73..74 => self.kill_client(),
            _ => self.access_keys(&generator.step()),
        }
    }

    fn access_keys(&mut self, commands: &[Command]) {
        // Each member has its own cache of scripts.
        if commands.iter().any(|command| command.name() == "SCRIPT" || command.name().starts_with("EVALSHA")) {
            return;
        }
        let client = self.any_client(None);
        self.mirror(client).sides[0].ask(&Command::of(CLEAR_ERRNO));
        for command in commands.iter().filter(|command| is_comparable(command)) {
            self.compare(client, command);
        }
    }

    /// Picks a kind of subscription, and at least `least` names for it.
    fn any_names(&mut self, least: usize) -> (usize, Vec<&'static [u8]>) {
        let kind = self.random.index(PREFIXES.len());
        let names = if PREFIXES[kind] == "P" { PATTERNS } else { CHANNELS };
        (kind, (0..least + self.random.index(3)).map(|_| self.pick(&names)).collect())
    }

    fn subscribe(&mut self) {
        let connection = self.any_connection(None);
        let (kind, names) = self.any_names(1);
        eprintln!("{connection}: {}SUBSCRIBE {}", PREFIXES[kind], names.join(&b' ').escape_ascii());
        self.mirror(connection).subscribe(kind, &names);
    }

    fn unsubscribe(&mut self) {
        let connection = self.any_connection(None);
        if self.random.one_in(3) {
            return self.unsubscribe_from_all(connection);
        }
        let (kind, names) = self.any_names(0);
        eprintln!("{connection}: {}UNSUBSCRIBE {}", PREFIXES[kind], names.join(&b' ').escape_ascii());
        self.mirror(connection).unsubscribe(kind, &names);
    }

    /// A command whose reply depends on the subscriptions, sometimes in a script.
    fn counting_command(&mut self) -> Command {
        let channel = self.pick(&CHANNELS);
        let command = match self.random.below(10) {
            0..4 => Command::of("PUBLISH").and(channel).and(self.unique()),
            4..6 => Command::of("SPUBLISH").and(channel).and(self.unique()),
            6 => Command::of("PUBSUB").and(self.pick(&["NUMSUB", "SHARDNUMSUB"])).and(channel).and("news"),
            7 => Command::of("PUBSUB").and(self.pick(&["CHANNELS", "SHARDCHANNELS"])),
            8 => Command::of("PUBSUB").and(self.pick(&["CHANNELS", "SHARDCHANNELS"])).and(self.pick(&PATTERNS)),
            _ => Command::of("PUBSUB NUMPAT"),
        };
        if self.random.one_in(4) {
            return command.0.iter().fold(Command::of("EVAL").and(SCRIPT).and_all("1 key"), Command::and);
        }
        command
    }

    fn publish_or_count(&mut self) {
        let client = self.any_client(None);
        let mut commands = vec![self.counting_command()];
        if self.random.one_in(6) {
            // Redis 7.0 writes a client's own message into the middle of the reply to EXEC.
            self.unsubscribe_from_all(client);
            commands.insert(0, Command::of("MULTI"));
            commands.extend([self.counting_command(), Command::of("EXEC")]);
        }
        for command in &commands {
            self.compare(client, command);
        }
    }

    /// Sends a blocking command on empty keys, without reading its reply. Returns that command, and the push for it.
    fn begin_wait(&mut self, waiter: usize) -> [Command; 2] {
        self.compare_line(waiter, "DEL jobs other");
        let [wait, push] = self.pick(&WAITS).map(Command::of);
        eprintln!("{waiter}: begins {wait}");
        for side in &mut self.mirror(waiter).sides {
            side.send(&wait);
        }
        [wait, push]
    }

    fn end_wait(&mut self, waiter: usize, wait: &Command) {
        self.compare_with(waiter, wait, |mirror| mirror.sides.each_mut().map(|side| side.reply().unwrap()));
    }

    /// Waits until `observer` finds a connection blocked on both sides. Returns the ids of that connection.
    fn await_blocked(&mut self, waiter: usize, observer: usize) -> [i64; 2] {
        let ids = self.mirror(waiter).sides.each_ref().map(|side| side.id);
        for (side, id) in self.mirror(observer).sides.iter_mut().zip(ids) {
            until("CLIENT LIST shows the client as blocked", || {
                let line = String::from_utf8(side.ask(&with_id("CLIENT LIST ID ID", id)).payload).unwrap();
                line.split(' ').any(|field| field.starts_with("flags=") && field.contains('b')).then_some(())
            });
        }
        ids
    }

    fn wait_for_push(&mut self) {
        let [waiter, producer] = self.two_clients();
        let [wait, push] = self.begin_wait(waiter);
        // Otherwise the push races with the first try of the waiter.
        if self.doomed.is_some() || self.random.one_in(2) {
            self.await_blocked(waiter, producer);
        }
        self.kill_doomed_leader(producer);
        self.compare(producer, &push);
        self.end_wait(waiter, &wait);
        self.compare_line(producer, "DEL jobs other");
    }

    fn unblock(&mut self) {
        let [waiter, admin] = self.two_clients();
        let [wait, _] = self.begin_wait(waiter);
        let ids = self.await_blocked(waiter, admin);
        let line = self.pick(&["CLIENT UNBLOCK ID", "CLIENT UNBLOCK ID ERROR"]);
        self.compare_with_id(admin, line, ids);
        self.end_wait(waiter, &wait);
        self.compare_with_id(admin, line, ids);
    }

    /// A failover aborts each open watch, where Redis would close the connection. So the leader dies before `WATCH`.
    fn watch(&mut self) {
        let [watcher, writer] = self.two_clients();
        let access = |run: &mut Self| {
            let line = run.pick(&["SET watched", "RPUSH watched:list", "SET unwatched", "EXISTS watched"]);
            let command = Command::of(line).and(run.unique());
            run.compare(writer, &command);
        };
        access(self);
        self.kill_doomed_leader(writer);
        self.compare_line(watcher, "WATCH watched watched:list");
        access(self);
        for line in ["MULTI", "GET watched", "INCR transactions", "EXEC"] {
            self.compare_line(watcher, line);
        }
    }

    fn list_clients(&mut self) {
        let client = self.any_client(None);
        let command = Command::of(self.pick(&["CLIENT LIST", "CLIENT LIST TYPE pubsub", "CLIENT LIST TYPE normal"]));
        self.compare_with(client, &command, |mirror| mirror.ask(&command).map(comparable_list));
    }

    fn kill_client(&mut self) {
        let admin = self.any_client(None);
        let victim = self.any_connection(Some(admin));
        eprintln!("{victim}: is killed");
        let mut mirror = self.take(victim);
        self.compare_with_id(admin, "CLIENT KILL ID ID", mirror.sides.each_ref().map(|side| side.id));
        assert_eq!(mirror.sides.each_mut().map(|side| side.reply()), [None, None]);
        self.open(victim);
        self.await_connections(admin);
    }

    /// Waits until a client finds the connections and the subscriptions that Redis has.
    fn await_connections(&mut self, client: usize) {
        let mirror = self.mirror(client);
        let list = Command::of("CLIENT LIST");
        until("the members list the connections that Redis has", || {
            let [redis, ours] = mirror.ask(&list).map(comparable_list);
            (redis == ours).then_some(())
        });
        // Each pattern matches one of the channels.
        for channel in CHANNELS {
            for name in ["PUBLISH", "SPUBLISH"] {
                until("the members count the subscribers that Redis has", || {
                    let command = Command::of(name).and(channel).and(self.unique());
                    let [redis, ours] = self.mirror(client).ask(&command);
                    (redis == ours).then_some(())
                });
            }
        }
    }

    /// Kills the leader, if that is due. Redis loses the connections that the leader had. The first counts of the new
    /// leader must be exact.
    fn kill_doomed_leader(&mut self, client: usize) {
        let Some(leader) = self.doomed.filter(|leader| self.mirrors[*leader].is_some()) else { return };
        eprintln!("member {leader} is killed");
        let lost = [leader, leader + MEMBERS].map(|connection| self.take(connection));
        self.members.take(leader).kill();
        for mirror in lost {
            self.mirror(client).sides[0].ask(&with_id("CLIENT KILL ID ID", mirror.sides[0].id));
        }
        for channel in CHANNELS {
            let command = Command::of("PUBLISH").and(channel).and(self.unique());
            self.compare(client, &command);
        }
    }

    /// Kills the leader while a client waits or watches, runs some steps without it, and starts it again.
    fn fail_over(&mut self, generator: &mut Generator, interrupted_step: fn(&mut Self)) {
        let leader = self.members.leader();
        self.doomed = Some(leader);
        interrupted_step(self);
        for _ in 0..sized(20, 100, 100) {
            self.step(generator);
        }
        self.members.start_one(leader);
        self.members.wait_until_connected();
        self.doomed = None;
        self.open(leader);
        self.open(leader + MEMBERS);
    }

    /// Compares all keys, and removes them.
    fn compare_and_remove_keys(&mut self) {
        let client = self.any_client(None);
        compare_databases(|command| self.compare(client, command));
        self.compare_line(client, "SELECT 0");
        self.compare_line(client, "FLUSHALL");
    }
}

/// A command whose last word `ID` is replaced by a number.
fn with_id(line: &str, id: i64) -> Command {
    let (before, after) = line.rsplit_once(" ID").unwrap();
    Command::of(&format!("{before} {id}{after}"))
}

/// Reduces a reply to `CLIENT LIST` to the `FIELDS` of the named connections, in the order of their names.
fn comparable_list(reply: Frame) -> Frame {
    let text = String::from_utf8(reply.payload).unwrap();
    let mut lines = Vec::new();
    for line in text.lines().filter(|line| line.contains(" name=connection-")) {
        let fields = line.split(' ').filter(|field| FIELDS.iter().any(|name| field.starts_with(name)));
        lines.push(fields.collect::<Vec<_>>().join(" "));
    }
    lines.sort();
    // The length in the head differs with the other fields.
    let head = if reply.head.starts_with(b"-") { reply.head } else { reply.head[..1].to_vec() };
    Frame { head, payload: lines.join("; ").into(), items: Vec::new() }
}

fn compare_with_three_members(seed: u64, steps: usize) {
    eprintln!("KVS_SEED={seed} repeats these commands, if the same members lead");
    let mut run = Run::start(seed);
    let interrupted_steps: [Option<fn(&mut Run)>; 4] = [Some(Run::wait_for_push), Some(Run::watch), None, None];
    for (subject, interrupted_step) in [Subject::Strings, Subject::Collections, Subject::Groups, Subject::LongStrings]
        .into_iter()
        .zip(interrupted_steps)
    {
        let mut generator = Generator::new(subject, seed);
        for _ in 0..steps {
            run.step(&mut generator);
        }
        if let Some(step) = interrupted_step {
            run.fail_over(&mut generator, step);
        }
        run.compare_and_remove_keys();
    }
    for connection in 0..CONNECTIONS {
        run.unsubscribe_from_all(connection);
        run.take(connection);
    }
    say(&format!("seed {seed}: {} messages were those of Redis", run.compared_messages));
    assert!(run.compared_messages > steps / 2, "too few messages reached a subscriber");
}

#[test]
#[ignore = "needs Redis"]
fn six_connections_to_three_members_get_the_replies_of_redis() {
    compare_with_three_members(super::seed_or(0), 150);
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn three_members_get_the_replies_of_redis_with_many_seeds() {
    let first = super::seed_or(1);
    for seed in first..first + 4 {
        compare_with_three_members(seed, 600);
    }
}
