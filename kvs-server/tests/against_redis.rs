//! Compares the replies of the server with those of Redis: for a list of commands, for a list of scripts, and for random
//! commands. The tests start both servers as processes on loopback ports. If Redis is not installed, they are skipped,
//! or fail if `CI` is set.
//!
//! `KVS_SEED=N` runs the random commands with another seed.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod connection;
mod generator;
mod pair;

use connection::Command;
use generator::{DATABASES, Generator};
use pair::Pair;

/// One command per line.
const COMMANDS: &str = include_str!("against_redis/commands.txt");
/// One script per line.
const SCRIPTS: &str = include_str!("against_redis/scripts.txt");
/// How often the server is killed during the commands of one seed.
const KILLS: usize = 3;
/// The number of steps between two kills. A step is a command, or a few that belong together.
const STEPS: usize = 500;

#[test]
fn listed_commands_get_the_replies_of_redis() {
    let Some(mut pair) = Pair::start("kvs") else { return };
    for line in COMMANDS.lines() {
        pair.compare(&Command::of(line));
    }
    pair.finish();
}

#[test]
fn listed_scripts_get_the_replies_of_redis() {
    let Some(mut pair) = Pair::start("kvs") else { return };
    for protocol in ["HELLO 2", "HELLO 3"] {
        pair.prepare(protocol);
        for script in SCRIPTS.lines().filter(|line| !line.is_empty() && !line.starts_with("--")) {
            pair.prepare("FLUSHALL");
            pair.prepare("MSET number 10 text hello");
            pair.compare(&Command::of("EVAL").and(script).and_all("3 number text missing 5 word"));
            pair.compare(&Command::of("MGET number text missing"));
        }
    }
    pair.finish();
}

/// Compares the keys, values and expiry times of all databases.
fn compare_databases(pair: &mut Pair) {
    for database in 0..DATABASES {
        pair.compare(&Command::of(&format!("SELECT {database}")));
        for key in pair.compare(&Command::of("KEYS *")).items {
            pair.compare(&Command::of("GET").and(&key.payload));
            pair.compare(&Command::of("PEXPIRETIME").and(&key.payload));
        }
    }
}

fn compare_random_commands(engine: &'static str, seed: u64) {
    let Some(mut pair) = Pair::start(engine) else { return };
    eprintln!("KVS_SEED={seed} repeats these commands");
    let mut generator = Generator::new(seed);
    for life in 0..=KILLS {
        pair.prepare(["HELLO 2", "HELLO 3"][life % 2]);
        for _ in 0..STEPS {
            pair.compare_step(&generator.step());
        }
        if life < KILLS {
            pair.kill_and_reopen();
        }
        compare_databases(&mut pair);
        pair.prepare("SELECT 0");
    }
    pair.finish();
}

fn seed_or(default: u64) -> u64 {
    std::env::var("KVS_SEED").map_or(default, |seed| seed.parse().unwrap())
}

#[test]
fn random_commands_get_the_replies_of_redis_with_kvs() {
    compare_random_commands("kvs", seed_or(0));
}

#[test]
fn random_commands_get_the_replies_of_redis_with_sled() {
    compare_random_commands("sled", seed_or(1));
}

#[test]
#[ignore = "slow; make test-long runs it"]
fn random_commands_of_many_seeds_get_the_replies_of_redis() {
    for seed in 2..32 {
        compare_random_commands("kvs", seed);
        compare_random_commands("sled", seed);
    }
}
