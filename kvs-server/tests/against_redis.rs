//! Compares the replies of the server with those of Redis: for a list of commands, for a list of scripts, and for random
//! commands. The tests start both servers as processes on loopback ports. If Redis is not installed, they are skipped,
//! or fail if `CI` is set. `members.rs` compares three members with one Redis.
//!
//! `KVS_SEED=N` runs the random commands with another seed.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod chance;
mod collections;
mod comparison;
mod connection;
mod counters;
mod events;
mod generator;
mod groups;
mod leaks;
mod members;
mod mirror;
mod pair;
mod rdb_files;
mod routing;

use comparison::compare_databases;
use connection::Command;
use generator::{Generator, Subject};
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
#[ignore = "needs Redis"]
fn listed_commands_get_the_replies_of_redis() {
    let mut pair = Pair::start("kvs");
    for line in COMMANDS.lines() {
        pair.compare(&Command::of(line));
    }
    pair.finish();
}

#[test]
#[ignore = "needs Redis"]
fn listed_scripts_get_the_replies_of_redis() {
    let mut pair = Pair::start("kvs");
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

#[test]
#[ignore = "needs Redis"]
fn random_places_and_subsequences_get_the_replies_of_redis() {
    let (mut pair, mut random) = (Pair::start("kvs"), fastrand::Rng::with_seed(seed_or(0)));
    for round in 0..400 {
        let mut place = || format!("{:.4} {:.4}", 70.0 + random.f64() * 8.0, 15.0 + random.f64() * 8.0);
        let (new, center) = (place(), place());
        let (member, width, height) = (random.usize(..=round), random.usize(..500), random.usize(..500));
        let [one, other] =
            [(); 2].map(|()| (0..random.usize(1..20)).map(|_| random.char('a'..='c')).collect::<String>());
        for line in [
            format!("GEOADD towns {new} m{round}"),
            format!("GEOHASH towns m{member} missing"),
            format!("GEODIST towns m{member} m{round} mi"),
            format!("GEOSEARCH towns FROMLONLAT {center} BYBOX {width} {height} km ASC WITHDIST WITHHASH"),
            format!("GEORADIUSBYMEMBER towns m{member} {width} km DESC COUNT 5 WITHDIST"),
            format!("GEORADIUS towns {center} {height} km STORE near"),
            "ZRANGE near 0 -1".to_owned(),
            format!("MSET one {one} other {other}"),
            "LCS one other".to_owned(),
            format!("LCS one other IDX MINMATCHLEN {} WITHMATCHLEN", round % 3),
        ] {
            pair.compare(&Command::of(&line));
        }
    }
    pair.finish();
}

fn compare_random_commands(subject: Subject, engine: &'static str, seed: u64) {
    let mut pair = Pair::start(engine);
    eprintln!("KVS_SEED={seed} repeats these commands");
    let mut generator = Generator::new(subject, seed);
    for life in 0..=KILLS {
        pair.prepare(["HELLO 2", "HELLO 3"][life % 2]);
        for _ in 0..STEPS {
            pair.compare_step(&generator.step());
        }
        if engine == "kvs" && life == KILLS / 2 {
            cause_compaction(&mut pair);
        }
        if life < KILLS {
            pair.kill_and_reopen();
        }
        compare_databases(|command| pair.compare(command));
        pair.prepare("SELECT 0");
    }
    let directory = pair.finish();
    if subject != Subject::Strings {
        leaks::assert_none(directory.path(), engine);
    }
}

/// Adds obsolete records until this server has compacted its log. The commands of some seeds leave too few.
fn cause_compaction(pair: &mut Pair) {
    let filler = format!("SET filler {}", "x".repeat(50_000));
    kvs_testing::until("the log is compacted", || {
        pair.prepare(&filler);
        pair.prepare("DEL filler");
        (pair.server().metric("kvs_compaction_runs_total{result=\"ok\"}") > 0.0).then_some(())
    });
}

fn seed_or(default: u64) -> u64 {
    std::env::var("KVS_SEED").map_or(default, |seed| seed.parse().unwrap())
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_get_the_replies_of_redis_with_kvs() {
    compare_random_commands(Subject::Strings, "kvs", seed_or(0));
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_get_the_replies_of_redis_with_sled() {
    compare_random_commands(Subject::Strings, "sled", seed_or(1));
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_on_long_strings_get_the_replies_of_redis() {
    compare_random_commands(Subject::LongStrings, "kvs", seed_or(0));
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_on_collections_get_the_replies_of_redis_with_kvs() {
    compare_random_commands(Subject::Collections, "kvs", seed_or(0));
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_on_collections_get_the_replies_of_redis_with_sled() {
    compare_random_commands(Subject::Collections, "sled", seed_or(1));
}

#[test]
#[ignore = "needs Redis"]
fn random_commands_on_consumer_groups_get_the_replies_of_redis() {
    compare_random_commands(Subject::Groups, "kvs", seed_or(0));
    compare_random_commands(Subject::Groups, "sled", seed_or(1));
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn random_commands_of_many_seeds_get_the_replies_of_redis() {
    for seed in 2..32 {
        // One comparison mostly waits for the disk.
        std::thread::scope(|scope| {
            for subject in [Subject::Strings, Subject::LongStrings, Subject::Collections, Subject::Groups] {
                for engine in ["kvs", "sled"] {
                    scope.spawn(move || compare_random_commands(subject, engine, seed));
                }
            }
        });
    }
}
