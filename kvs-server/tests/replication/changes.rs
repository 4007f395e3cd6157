//! Tests restarts with a changed member list, secret or version, while clients write.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_testing::Timers;
use serde_json::{Value, json};

use crate::replication::clients::{Client, ask, command, work_during};
use crate::replication::group::{MEMBERS, Members, previous_program, server_program};
use crate::support::{Over, Wire, say, until};
use kvs_testing::resp::{self, Reply, bulk, ok};

/// How many acknowledged writes the test waits for at each group size.
const WRITES: usize = 500;
/// The number of writing clients on each member that is not restarted. Half of them use the Redis protocol.
const CLIENTS: usize = 4;
/// How long clients write before a restart. The members have this time to notice the previous restart.
const BEFORE_RESTART: Duration = Duration::from_secs(2);
/// Releases a lock. The previous version runs no Lua, but recognizes this script of its documentation.
const RELEASE: &str =
    r#"if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end"#;

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_store_with_data_grows_to_five_members_and_shrinks_to_one_under_writes() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, 5);
    members.timers = Timers::Production;
    members.listed.store(0, Ordering::SeqCst);
    members.start_one(0);
    Client::new(&members, 0).ask(&json!({"set": {"key": "old", "value": "kept"}})).unwrap();
    work_during(&members, |histories| {
        for (before, after) in [(1, 3), (3, 5), (5, 3), (3, 1)] {
            histories.wait_for_writes(WRITES);
            members.listed.store(after, Ordering::SeqCst);
            (before..after).for_each(|number| members.start_one(number));
            for number in 0..before {
                members.take(number).stop();
                members.start_one(number);
            }
            until("the group has the listed members", || {
                let status = members.status(0);
                let all = status["members"].as_array()?;
                (all.len() == after && all.iter().all(|member| member["votes"] == true)).then_some(())
            });
            (after..before).for_each(|number| drop(members.take(number).stop()));
        }
        histories.wait_for_writes(WRITES);
    });
    let old = until("a read succeeds", || Client::new(&members, 0).ask(&json!({"get": {"key": "old"}})));
    assert_eq!(old, "kept");
}

/// Increments a counter on a member, and writes and reads a key with a time to live, until `is_over` is set. Fails the
/// test if a request fails. Returns the number of increments and the duration of the longest request.
fn count_up(members: &Members, number: usize, client: usize, is_over: &AtomicBool) -> (u64, Duration) {
    let (mut wire, mut count, mut longest) = (Wire::connect(members.addrs[number]), 0, Duration::ZERO);
    let key = format!("session {client}");
    while !is_over.load(Ordering::SeqCst) {
        let mut ask = |request: Value| {
            let begin = Instant::now();
            let response: Value = serde_json::from_str(&wire.ask(&request.to_string())).unwrap();
            longest = longest.max(begin.elapsed());
            response.get("ok").unwrap_or_else(|| panic!("{request} on member {number}: {response}")).clone()
        };
        let sum = ask(json!({"add": {"key": "sum", "by": 1}})).to_string();
        ask(json!({"set": {"key": key, "value": sum, "ttlMs": 600_000}}));
        assert_eq!(ask(json!({"get": {"key": key}})), sum);
        count += 1;
    }
    (count, longest)
}

/// Like `count_up`, with Redis commands. Each pass also runs a transaction, and takes and releases a lock.
fn count_up_with_resp(members: &Members, number: usize, client: usize, is_over: &AtomicBool) -> (u64, Duration) {
    let (mut connection, mut count, mut longest) = (resp::Client::connect(members.addrs[number]), 0, Duration::ZERO);
    let (key, lock) = (&format!("session {client}"), &format!("lock {client}"));
    while !is_over.load(Ordering::SeqCst) {
        let mut ask = |words: &[&str]| {
            let begin = Instant::now();
            let reply = connection.try_ask(words).unwrap_or_else(|| panic!("{words:?} on member {number}: no reply"));
            longest = longest.max(begin.elapsed());
            assert_eq!(resp::error(&reply), None, "{words:?} on member {number}");
            reply
        };
        let Reply::Number(sum) = ask(&["INCR", "sum"]) else { panic!("INCR returns a number") };
        let token = &sum.to_string();
        assert_eq!(ask(&["SET", key, token]), ok());
        assert_eq!(ask(&["GET", key]), bulk(token));
        for words in [&["MULTI"][..], &["INCR", key], &["SET", lock, token, "NX", "PX", "600000"]] {
            ask(words);
        }
        assert_eq!(ask(&["EXEC"]), Reply::Array(vec![Reply::Number(sum + 1), ok()]));
        assert_eq!(ask(&["EVAL", RELEASE, "1", lock, "another token"]), Reply::Number(0));
        assert_eq!(ask(&["EVAL", RELEASE, "1", lock, token]), Reply::Number(1));
        count += 1;
    }
    (count, longest)
}

/// Restarts a member while clients write to the other members. Returns what `count_up` returns, for all clients.
fn restart_under_writes(members: &Members, restarted: usize) -> (u64, Duration) {
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let over = Over(is_over);
        let clients = (0..MEMBERS * CLIENTS).filter(|client| client % MEMBERS != restarted);
        let work =
            move |client: usize| [count_up, count_up_with_resp][client % 2](members, client % MEMBERS, client, is_over);
        let clients: Vec<_> = clients.map(|client| scope.spawn(move || work(client))).collect();
        std::thread::sleep(BEFORE_RESTART);
        members.take(restarted).stop();
        members.start_one(restarted);
        members.wait_until_whole();
        drop(over);
        let counts = clients.into_iter().map(|client| client.join().unwrap());
        counts.fold((0, Duration::ZERO), |(sum, longest), (count, took)| (sum + count, longest.max(took)))
    })
}

/// Checks that each member has all increments of `restarts`, and prints the figures.
fn assert_sum(members: &Members, restarts: &[(u64, Duration)]) {
    let (counts, pauses): (Vec<u64>, Vec<Duration>) = restarts.iter().copied().unzip();
    let sum: u64 = counts.iter().sum();
    for number in 0..MEMBERS {
        assert_eq!(ask(members, number, &json!({"get": {"key": "sum"}})), sum.to_string());
    }
    say(&format!("{sum} increments, no request failed; longest request during each restart: {pauses:.0?}"));
}

#[test]
#[ignore = "a busy machine causes elections; make test-long SUITE=member-faults runs it alone"]
fn no_request_fails_while_the_secret_is_rotated_by_restarts() {
    let members = Members::start_with_production_timers();
    let file = members.directory.path().join("secret");
    let (old, new) = (std::fs::read_to_string(&file).unwrap(), "another secret of the members of a test");
    let mut restarts = Vec::new();
    for secrets in [format!("{old}\n{new}\n"), format!("{new}\n{old}\n"), format!("{new}\n")] {
        std::fs::write(&file, secrets).unwrap();
        restarts.extend((0..MEMBERS).map(|number| restart_under_writes(&members, number)));
    }
    assert_sum(&members, &restarts);
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn no_request_fails_during_an_upgrade_from_the_previous_version_and_back() {
    let previous = previous_program();
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    members.program.clone_from(&previous);
    members.start_all();
    members.wait_until_whole();
    let mut restarts = Vec::new();
    // The leader restarts last, as with the operator, and then first. So each version leads members of the other one.
    for places in [[1, 2, 0], [0, 1, 2]] {
        for program in [server_program(), previous.clone()] {
            members.program = program;
            let leader = members.leader();
            restarts.extend(places.map(|place| restart_under_writes(&members, (leader + place) % MEMBERS)));
        }
    }
    assert_sum(&members, &restarts);
}

/// Publishes through each member, and checks that a subscriber on each member gets each message once.
fn assert_messages_arrive(members: &Members, channel: &str) {
    let mut subscribers: Vec<_> = members.addrs.iter().map(|addr| resp::Client::connect(*addr)).collect();
    for subscriber in &mut subscribers {
        let confirmation = Reply::Array(vec![bulk("subscribe"), bulk(channel), Reply::Number(1)]);
        assert_eq!(subscriber.ask(&["SUBSCRIBE", channel]), confirmation);
    }
    for number in 0..2 * MEMBERS {
        let text = number.to_string();
        command(members, number % MEMBERS, &["PUBLISH", channel, &text]);
        for subscriber in &mut subscribers {
            assert_eq!(subscriber.reply(), Some(Reply::Array(vec![bulk("message"), bulk(channel), bulk(&text)])));
        }
    }
    for subscriber in &mut subscribers {
        let confirmation = Reply::Array(vec![bulk("unsubscribe"), bulk(channel), Reply::Number(0)]);
        assert_eq!(subscriber.ask(&["UNSUBSCRIBE", channel]), confirmation);
    }
}

/// Checks for each pair of members that a write aborts a transaction if it follows the `WATCH`, and only then.
fn assert_watch_sees_later_writes(members: &Members) {
    for watcher in 0..MEMBERS {
        let mut client = resp::Client::connect(members.addrs[watcher]);
        for writer in 0..MEMBERS {
            for is_changed in [false, true] {
                command(members, writer, &["INCR", "watched"]);
                assert_eq!(client.run("WATCH watched missing"), ok());
                if is_changed {
                    command(members, writer, &["INCR", "watched"]);
                }
                client.run("MULTI");
                client.run("SET result done");
                let expected = if is_changed { Reply::Nil } else { Reply::Array(vec![ok()]) };
                assert_eq!(client.run("EXEC"), expected, "WATCH on member {watcher}, INCR on member {writer}");
            }
        }
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn messages_arrive_and_watch_holds_during_an_upgrade() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    members.program = previous_program();
    members.start_all();
    members.wait_until_whole();
    let mut stage = 0;
    // The leader restarts last, and once more with its current version. So each version leads members of the other one.
    for [next, current] in [[server_program(), previous_program()], [previous_program(), server_program()]] {
        let [leader, first, second] = members.by_role();
        for (number, program) in [(first, &next), (second, &next), (leader, &current), (leader, &next)] {
            members.program.clone_from(program);
            members.take(number).stop();
            members.start_one(number);
            members.wait_until_whole();
            stage += 1;
            assert_messages_arrive(&members, &format!("stage {stage}"));
            assert_watch_sees_later_writes(&members);
        }
    }
}
