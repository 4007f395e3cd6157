//! Sends random commands for a few hot keys to stores with residents, and compares them with a store that has none.
//!
//! `KVS_SEED=N` runs the commands of another seed.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::sync::Arc;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{KvStore, KvsEngine as _, Options};
use kvs_protocol::names::PoolStrategy;
use kvs_testing::resp::{self, Client, Reply};
use kvs_testing::sized;
use serde_json::Value;

use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{Embedded, Wire};

/// `Commands::word` explains the words in lower case. `a|b` is a choice.
const FORMS: &[&str] = &[
    "GET string",
    "GET string",
    "GET string",
    "PEXPIREAT string time",
    "PEXPIREAT string|scores|list|hash|counter time",
    "GETEX string PXAT time",
    "SET string text PXAT time",
    "SET string text|short KEEPTTL|GET|XX",
    "APPEND string short|text",
    "SETRANGE string number short",
    "GETRANGE string number -1",
    "STRLEN|PEXPIRETIME|TYPE|EXISTS string",
    "MGET string string counter",
    "RENAME|COPY string string",
    "ZADD scores number member",
    "ZADD scores number member number member number member",
    "ZREM|ZSCORE|ZRANK scores member",
    "ZRANGE scores 0 -1 WITHSCORES",
    "RPUSH|LPUSH list member short",
    "LPOP|RPOP|LLEN list",
    "LRANGE list 0 -1",
    "HSET hash field number",
    "HGET|HDEL hash field",
    "HGETALL hash",
    "PFADD counter short|many",
    "PFCOUNT counter",
    "PFCOUNT counter",
];
/// These end or move the collections, so they are rare.
const RARE_FORMS: &[&str] = &[
    "DEL|PERSIST string|scores|list|hash|counter",
    "RENAME scores scores",
    "RENAME list list",
    "PFMERGE counter counter",
    "LTRIM list 3 -40",
    "ZREMRANGEBYRANK scores 0 40",
];
/// Lengths around the limits of residents and of pages. The longest one needs a node in a page.
const LENGTHS: [usize; 7] = [512, 513, 2_000, 4_096, 4_097, 9_000, 70_000];
const FAR: u64 = 4_102_444_800_000;

pub(super) struct Commands(fastrand::Rng);

impl Commands {
    pub(super) fn new() -> Self {
        let seed = std::env::var("KVS_SEED").map_or(1, |seed| seed.parse().unwrap());
        Self(fastrand::Rng::with_seed(seed))
    }

    /// Sends the same pipelines to each server, and compares the replies with those of the first one.
    pub(super) fn compare(&mut self, addrs: &[SocketAddr], pipelines: usize, longest: usize) {
        let mut clients = Vec::from_iter(addrs.iter().map(|addr| Client::connect(*addr)));
        for _ in 0..pipelines {
            let commands = Vec::from_iter((0..self.0.usize(1..=longest)).map(|_| self.next()));
            let bytes = Vec::from_iter(commands.iter().flat_map(|words| resp::command(words)));
            clients.iter_mut().for_each(|client| client.send(&bytes));

            for words in commands {
                let replies: Vec<Reply> = clients.iter_mut().map(|client| client.reply().unwrap()).collect();
                let differing = replies.iter().position(|reply| *reply != replies[0]);
                assert_eq!(differing, None, "the server with another reply to {} {}", words[0], words[1]);
            }
        }
    }

    fn next(&mut self) -> Vec<String> {
        let forms = if self.0.u8(..100) == 0 { RARE_FORMS } else { FORMS };
        let form = self.0.choice(forms).unwrap();
        let mut words = Vec::new();
        for choices in form.split(' ') {
            match self.0.choice(Vec::from_iter(choices.split('|'))).unwrap() {
                "many" => words.extend((0..400).map(|_| self.word("short"))),
                name => words.push(self.word(name)),
            }
        }
        words
    }

    fn word(&mut self, name: &str) -> String {
        match name {
            "string" => format!("string:{}", self.0.u8(..3)),
            "scores" | "list" | "hash" | "counter" => format!("{name}:{}", self.0.u8(..10) / 9),
            "time" => (FAR + self.0.u64(..1_000)).to_string(),
            "number" => self.0.u32(..10_000).to_string(),
            "member" => format!("member:{}", self.0.u8(..90)),
            "field" => format!("field:{}", self.0.u8(..20)),
            "short" => format!("\"{}\"", self.0.u32(..)),
            "text" => {
                let length = self.0.choice(LENGTHS).unwrap();
                self.word("short").repeat(length)[..length].to_owned()
            }
            literal => literal.to_owned(),
        }
    }
}

/// A server whose cache has this size.
pub(super) fn server_with_cache(node_cache_bytes: Option<usize>) -> (Embedded, KvStore) {
    let options =
        Options { node_cache_bytes, segment_bytes: 1 << 20, compaction_threshold_bytes: 1 << 20, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
    (Embedded::start(store.clone(), PoolStrategy::Inline), store)
}

/// Begins a watch of all keys.
fn watch(addr: SocketAddr) -> Wire {
    let mut wire = Wire::connect(addr);
    assert!(wire.ask(r#"{"watch":{"prefix":""}}"#).contains("position"));
    wire
}

/// The changes of a watch without their positions, up to the write of the key `end`.
fn changes(mut wire: Wire, addr: SocketAddr) -> Vec<Value> {
    Client::connect(addr).run("SET end now");
    let lines =
        std::iter::from_fn(|| wire.line()).map(|line| serde_json::from_str::<Value>(&line).unwrap()["ok"].take());
    let mut changes = Vec::from_iter(lines.take_while(|line| line["key"] != "end"));
    changes.iter_mut().for_each(|line| drop(line.as_object_mut().unwrap().remove("position")));
    changes.retain(|line| line.as_object().is_some_and(|fields| !fields.is_empty()));
    changes
}

/// Compares the events of some commands too. Each has its own round, so that no two share an event.
fn compare_with_events(commands: &mut Commands, addrs: &[SocketAddr]) {
    let wires = Vec::from_iter(addrs.iter().map(|addr| watch(*addr)));
    commands.compare(addrs, 300, 1);
    let all = Vec::from_iter(wires.into_iter().zip(addrs).map(|(wire, addr)| changes(wire, *addr)));
    assert!(all[0].len() > 50, "only {} changes", all[0].len());
    assert_eq!(all.iter().position(|changes| *changes != all[0]), None, "the server with other events");
}

#[test]
fn a_server_replies_the_same_with_no_budget_for_residents_a_tiny_one_and_the_default() {
    const TINY_BYTES: usize = 96 * 1024;
    let servers = [Some(0), Some(TINY_BYTES), None].map(server_with_cache);
    let addrs = servers.each_ref().map(|(server, _)| server.addr);
    let mut commands = Commands::new();

    commands.compare(&addrs, sized(600, 6_000, 30_000), 12);
    compare_with_events(&mut commands, &addrs);

    let [none, tiny, default] = servers.each_ref().map(|(_, store)| store.stats().resident_bytes);
    assert!(none == 0 && (1..=TINY_BYTES as u64 / 2).contains(&tiny) && default > 0, "{none}, {tiny}, {default}");
    for (_, store) in servers {
        assert!(store.verify().unwrap().is_sound());
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn members_reply_like_a_server_without_residents_through_failovers() {
    let (reference, _) = server_with_cache(Some(0));
    let members = Members::start();
    let mut commands = Commands::new();

    for round in 0..sized(3, 12, 60) {
        members.wait_until_connected();
        let leader = members.leader();
        for number in [leader, (leader + 1) % MEMBERS] {
            commands.compare(&[reference.addr, members.addrs[number]], 150, 12);
        }
        assert!(members.with(leader, |server| server.metric("kvs_engine_hot_key_memory_bytes")) > 0.0);

        // A frozen leader keeps its residents, and must update them as a follower.
        if round % 2 == 0 {
            let is_leader = |number| number != leader && members.status(number)["role"] == "leader";
            members.while_frozen(leader, || poll("another member leads", || (0..MEMBERS).find(|it| is_leader(*it))));
        } else {
            drop(members.take(leader));
            members.start_one(leader);
        }
    }
    members.wait_until_connected();
    compare_with_events(&mut commands, &[reference.addr, members.addrs[0]]);
}
