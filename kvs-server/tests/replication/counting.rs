//! Members count only the keys of clients. The keys that hold the state of the replication appear nowhere.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::replication::clients::{ask, command};
use crate::replication::group::{MEMBERS, Members, server_program};
use crate::support::{output, say};
use kvs_testing::resp::{Client, Reply, ok};

/// The size of the store in which counting is timed, and the limit for that time. Reading all keys takes longer.
const MANY_KEYS: u32 = 200_000;
const COUNT_TIME: Duration = Duration::from_millis(200);
/// The number of keys in one `MSET`.
const BATCH: u32 = 5_000;

fn set_keys(members: &Members, numbers: Range<u32>) {
    let pairs: Vec<String> = numbers.flat_map(|number| [format!("key{number}"), "v".to_owned()]).collect();
    let words: Vec<&str> = ["MSET"].into_iter().chain(pairs.iter().map(String::as_str)).collect();
    assert_eq!(command(members, 0, &words), ok());
}

/// The number of keys in each place where a member shows it.
fn counts(members: &Members, number: usize) -> Value {
    // A read returns when the member has applied all earlier writes.
    ask(members, number, &json!({"get": {"key": "key0"}}));
    let Reply::Number(size) = command(members, number, &["DBSIZE"]) else { panic!("DBSIZE returns a number") };
    let Reply::Number(size_in_script) = command(members, number, &["EVAL", "return redis.call('dbsize')", "0"]) else {
        panic!("DBSIZE returns a number")
    };
    let Reply::Bulk(keyspace) = command(members, number, &["INFO", "keyspace"]) else { panic!("INFO returns a text") };
    let keyspace = String::from_utf8(keyspace).unwrap();
    // Redis leaves out the line of an empty database.
    let in_keyspace = keyspace.split_once("keys=").map_or("0", |(_, rest)| rest.split([',', '\r']).next().unwrap());
    let metric = members.with(number, |process| process.metric("kvs_engine_keys"));
    json!({
        "DBSIZE": size,
        "DBSIZE in a script": size_in_script,
        "INFO keyspace": in_keyspace.parse::<u32>().unwrap(),
        "count": ask(members, number, &json!({"count": {}})),
        "info": ask(members, number, &json!({"info": {}}))["store"]["keys"],
        "/status": serde_json::from_str::<Value>(&members.admin(number, "/status").1).unwrap()["keys"],
        "kvs_engine_keys": metric.to_string().parse::<u32>().unwrap(),
    })
}

fn assert_counts(members: &Members, expected: u32) {
    for number in 0..MEMBERS {
        let counts = counts(members, number);
        let is_right = counts.as_object().unwrap().values().all(|count| *count == expected);
        assert!(is_right, "member {number} has {expected} keys: {counts}");
    }
}

/// The writes are pipelined, so the leader has not applied all of them when it counts.
fn assert_counts_of_unapplied_keys(members: &Members, stored: i64) {
    const KEYS: i64 = 30;
    for address in &members.addrs[..MEMBERS] {
        let additions = (0..KEYS).map(|key| (format!("SETNX new{key} v"), stored + key + 1));
        let removals = (0..KEYS).map(|key| (format!("DEL new{key}"), stored + KEYS - key - 1));
        let steps: Vec<_> = additions.chain(removals).collect();
        let mut client = Client::connect(*address);
        for (write, _) in &steps {
            client.send(format!("{write}\r\nMULTI\r\nDBSIZE\r\nEXEC\r\n"));
        }

        for (write, keys) in steps {
            let replies = [(); 4].map(|()| client.reply().unwrap());
            assert_eq!(replies[3], Reply::Array(vec![Reply::Number(keys)]), "after {write}");
        }
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn each_member_counts_only_the_keys_of_clients() {
    let members = Members::start();
    assert_counts(&members, 0);
    set_keys(&members, 0..10);
    set_keys(&members, 5..12);
    command(&members, 1, &["DEL", "key1", "missing"]);
    command(&members, 2, &["SET", "expiring", "v", "EX", "600"]);
    assert_counts(&members, 12);
    assert_counts_of_unapplied_keys(&members, 12);

    // One member replays its log, and another one gets a copy of the store.
    members.take(0).kill();
    members.start_one(0);
    members.wait_until_whole();
    members.take(1).kill();
    members.replace_disk(1, tempfile::tempdir().unwrap());
    members.start_one(1);
    members.wait_until_whole();
    assert_counts(&members, 12);
    command(&members, 1, &["FLUSHALL"]);
    assert_counts(&members, 0);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_dump_of_a_members_backup_has_only_the_keys_of_clients() {
    let members = Members::start();
    set_keys(&members, 0..2);
    let run = |program: &Path, arguments: &[&str]| {
        let (code, printed, error) =
            output(Command::new(program).env_clear().current_dir(&members.directory).args(arguments));
        assert_eq!(code, Some(0), "{arguments:?}: {error}");
        printed
    };
    let (server, client) = (server_program(), server_program().with_file_name("kvs-client"));
    for number in 0..MEMBERS {
        let (backup, restored) = (format!("backup-{number}"), format!("restored-{number}"));
        ask(&members, number, &json!({"get": {"key": "key0"}}));
        run(&client, &["--addr", &members.addrs[number].to_string(), "backup", &backup]);
        run(&server, &["restore", "--from", &backup, "--data-dir", &restored]);
        for directory in [restored, backup] {
            let dump = kvs_testing::unmarked(&run(&server, &["dump", "--data-dir", &directory]));
            let mut lines: Vec<&str> = dump.lines().collect();
            lines.sort_unstable();
            assert_eq!(lines, [r#"{"key":"key0","value":"v"}"#, r#"{"key":"key1","value":"v"}"#], "{directory}");
        }
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn counting_does_not_read_all_keys() {
    let members = Members::start_with_production_timers();
    (0..MANY_KEYS / BATCH).for_each(|batch| set_keys(&members, batch * BATCH..(batch + 1) * BATCH));
    let fastest = |count: &dyn Fn()| {
        let times = [(); 5].map(|()| {
            let begin = Instant::now();
            count();
            begin.elapsed()
        });
        times.into_iter().min().unwrap()
    };
    let times = [
        fastest(&|| drop(command(&members, 1, &["DBSIZE"]))),
        fastest(&|| drop(command(&members, 1, &["INFO", "keyspace"]))),
        fastest(&|| drop(ask(&members, 1, &json!({"count": {}})))),
    ];
    say(&format!("DBSIZE, INFO keyspace and count of {MANY_KEYS} keys took {times:.1?}"));
    assert!(times.iter().all(|took| *took <= COUNT_TIME));
    assert_counts(&members, MANY_KEYS);
}
