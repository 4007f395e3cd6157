//! Compares what cluster clients route by with a Redis Cluster: the slots of keys, and the keys of commands.

use kvs_testing::{Random, Redis};
use tempfile::tempdir;

use super::connection::{Command, Connection};
use super::generator::{Generator, Subject};
use crate::support::Process;

#[test]
#[ignore = "needs Redis and Valkey"]
fn slots_and_the_keys_of_commands_are_those_of_redis() {
    let here = tempdir().unwrap();
    let bus = kvs_testing::free_address().port().to_string();
    let redis = Redis::start(here.path(), &["--cluster-enabled", "yes", "--cluster-port", &bus]);
    let server = Process::start(here.path(), &["--data-dir", "data", "--shards-count", "1"]);
    let mut connections = [redis.addr, server.addr].map(Connection::open);
    let mut ask = |command: &Command| connections.each_mut().map(|connection| connection.ask(command));

    let mut random = Random::new(super::seed_or(0));
    for _ in 0..2_000 {
        let key: Vec<u8> = (0..random.below(9)).map(|_| b"{}{}ab\0\xff"[random.index(8)]).collect();
        let command = Command::of("CLUSTER KEYSLOT").and(key);
        let [redis, ours] = ask(&command);
        assert!(redis == ours && ours.number().is_some(), "{command}: {redis} in Redis, {ours} here");
    }
    // Valkey answers for the commands that are newer than Debian's Redis. Neither has `DELEX`.
    let there = tempdir().unwrap();
    let valkey = Redis::start_valkey(there.path(), &[]);
    let mut newer = Connection::open(valkey.addr);
    for name in kvs_commands::rows().map(|row| row.name).filter(|name| !name.starts_with("sort") && *name != "delex") {
        let command = Command::of("COMMAND INFO").and(name);
        let [mut redis, ours] = ask(&command).map(|mut reply| reply.items.remove(0).items);
        if redis.is_empty() {
            redis = newer.ask(&command).items.remove(0).items;
        }
        let is_movable =
            |fields: &[super::connection::Frame]| fields[2].items.iter().any(|flag| flag.head == b"+movablekeys");
        assert!(redis[3..6] == ours[3..6] && is_movable(&redis) == is_movable(&ours) && ours.len() == 10, "{name}");
    }
    for subject in [Subject::Strings, Subject::Collections, Subject::Groups] {
        let mut generator = Generator::new(subject, super::seed_or(0));
        for Command(words) in (0..1_000).flat_map(|_| generator.step()) {
            let command = words.iter().fold(Command::of("COMMAND GETKEYS"), Command::and);
            let [redis, ours] = ask(&command);
            assert!(redis.error().is_some() || redis == ours, "{command}: {redis} in Redis, {ours} here");
        }
    }
}
