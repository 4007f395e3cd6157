//! `WATCH` notices each write and nothing else, and a large `MGET` is atomic, on each kind of store.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_testing::resp::{self, Client, Reply, bulk, error, is_error, ok};

use crate::replication::clients::command;
use crate::replication::group::Members;
use crate::replication::stores::on_each_store;
use crate::support::{Over, Wire};

/// The command that creates the key `k`, and commands that write the key but leave it as it was.
const WRITES: &[(&str, &[&str])] = &[
    ("PING", &["SET k v", "DEL k"]),
    ("PING", &["MULTI", "SET k v", "DEL k", "EXEC"]),
    ("PING", &["EVAL redis.call('SET','k',1);redis.call('DEL','k') 0"]),
    ("PING", &["RPUSH k a", "LPOP k"]),
    ("PING", &["SET k v", "FLUSHDB"]),
    ("SET k v", &["SET k v"]),
    ("SET k v", &["SET a v", "SET k v", "SET b v"]),
    ("SET k v", &["RENAME k a", "RENAME a k"]),
    ("SET k v", &["EXPIRE k 1000", "PERSIST k"]),
    ("SET k v EXAT 9000000000", &["EXPIREAT k 9000000000"]),
    ("SET k v EXAT 9000000000", &["GETEX k EXAT 9000000000"]),
    ("SET k 1", &["INCR k", "DECR k"]),
    ("HSET k f v", &["HSET k f v"]),
    ("RPUSH k a", &["LSET k 0 a"]),
    ("RPUSH k a", &["LTRIM k 0 -1"]),
];

/// Like [`WRITES`], with commands that don't write the key.
const OTHERS: &[(&str, &[&str])] = &[
    ("PING", &["DEL k", "LPOP k", "EXPIRE k 1", "SET k v XX", "FLUSHDB"]),
    ("SET k v", &["GET k", "SET k w NX", "INCR k", "LPUSH k a", "PERSIST k", "WATCH k", "UNWATCH"]),
    ("SET k v", &["SET a v", "SELECT 1", "SET k v", "SELECT 0"]),
    ("SET k v", &["MULTI", "SET k w", "DISCARD"]),
    // The second command exceeds the limit of a value, which undoes the first one.
    ("SET k v", &["MULTI", "SET k w", "SETRANGE a 500000000 x", "EXEC"]),
    ("SET k v", &["SETBIT k 0 0", "BITFIELD k SET u1 0 0"]),
    ("SADD k a", &["SADD k a", "SREM k b"]),
    ("ZADD k 1 a", &["ZADD k 1 a", "ZREM k b"]),
];

/// Sends the lines at once, and returns the last reply.
fn pipeline(client: &mut Client, lines: &[&str]) -> Reply {
    let encode = |line: &&str| resp::command(&line.split(' ').collect::<Vec<_>>());
    client.send(lines.iter().flat_map(encode).collect::<Vec<_>>());
    let mut replies: Vec<_> = lines.iter().map(|_| client.reply().unwrap()).collect();
    replies.pop().unwrap()
}

/// Whether a transaction runs.
fn commits(client: &mut Client) -> bool {
    match pipeline(client, &["MULTI", "INCR commits", "EXEC"]) {
        Reply::Array(_) => true,
        Reply::Nil => false,
        other => panic!("EXEC returned {other:?}"),
    }
}

/// The cases in which a transaction of a client of `watching` has the wrong result.
fn misjudged(watching: SocketAddr, writing: SocketAddr) -> Vec<String> {
    let mut watcher = Client::connect(watching);
    let mut writer = Client::connect(writing);
    let mut wrong = Vec::new();
    for (cases, must_commit) in [(WRITES, false), (OTHERS, true)] {
        for (create, lines) in cases {
            assert_eq!(pipeline(&mut watcher, &["DEL k", create, "WATCH unused k"]), ok());
            pipeline(&mut writer, lines);
            // A second `WATCH` must not hide the write.
            assert_eq!(watcher.run("WATCH k"), ok());
            if commits(&mut watcher) != must_commit {
                wrong.push(format!("{lines:?} after {create}"));
            }
        }
    }

    pipeline(&mut watcher, &["SET k v", "WATCH k"]);
    Wire::connect(writing).ask(r#"{"set":{"key":"k","value":"v"}}"#);
    if commits(&mut watcher) {
        wrong.push("a set in JSON".to_owned());
    }
    if pipeline(&mut watcher, &["WATCH k", "SET k v", "MULTI", "GET k", "EXEC"]) != Reply::Nil {
        wrong.push("the watcher's own write".to_owned());
    }
    wrong
}

#[test]
fn exec_aborts_after_any_write_of_a_watched_key_and_never_without_one() {
    on_each_store(&[], |members, writer| {
        let is_group = members.addrs.len() > 1;
        if is_group {
            members.wait_until_connected();
        }
        for watcher in &members.addrs {
            let check = || misjudged(*watcher, members.addrs[writer]);
            let wrong = if is_group { members.without_election(check) } else { check() };
            assert!(wrong.is_empty(), "{wrong:#?}");
        }
    });
}

#[test]
fn nothing_commits_unguarded_after_a_refused_watch() {
    let keys: Vec<String> = (0..3_000).map(|number| format!("key:{number}")).collect();
    let too_many = format!("WATCH {}", keys.join(" "));
    on_each_store(&[], |members, number| {
        let mut client = Client::connect(members.addrs[number]);
        for refused in [&[too_many.as_str()][..], &["WATCH \0kvs/1/k"], &["SELECT 99", "WATCH k", "SELECT 0"]] {
            let reply = pipeline(&mut client, &[refused, &["WATCH other", "MULTI", "SET k v", "EXEC"]].concat());
            assert!(is_error(&reply, "EXECABORT"), "{reply:?}");
            assert_eq!(client.run("GET k"), Reply::Nil);
            assert!(commits(&mut client));
        }
        for ending in [&["UNWATCH"][..], &["MULTI", "DISCARD"], &["RESET"]] {
            assert!(error(&client.run(&too_many)).is_some());
            pipeline(&mut client, ending);
            assert!(commits(&mut client), "{ending:?}");
        }
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_new_leader_aborts_the_transactions_whose_watch_it_has_not_seen() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, follower, _] = members.by_role();
    let mut watcher = Client::connect(members.addrs[follower]);
    assert_eq!(watcher.run("WATCH k"), ok());

    command(&members, follower, &["SET", "k", "v"]);
    command(&members, follower, &["DEL", "k"]);
    members.take(leader).stop();
    command(&members, follower, &["WATCH", "k"]);
    assert!(!commits(&mut watcher));

    assert_eq!(watcher.run("WATCH k"), ok());
    assert!(commits(&mut watcher), "the client's next attempt succeeds");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_large_mget_never_sees_half_of_an_mset() {
    on_each_store(&[], |members, number| {
        let page = "x".repeat(1_000);
        command(members, number, &["MSET", "first", "0", "last", "0", "page", &page]);
        let mget = [&["MGET", "first"][..], &vec!["page"; 1_500], &["last"]].concat();
        let is_over = AtomicBool::new(false);

        std::thread::scope(|scope| {
            let _over = Over(&is_over);
            scope.spawn(|| {
                let mut writer = Client::connect(members.addrs[number]);
                for value in (1u64..).take_while(|_| !is_over.load(Ordering::SeqCst)) {
                    writer.run(&format!("MSET first {value} last {value}"));
                }
            });
            for _ in 0..10 {
                let Reply::Array(values) = command(members, number, &mget) else { panic!("MGET returns an array") };
                assert_eq!(values[1], bulk(&page));
                assert_eq!(values.first(), values.last());
            }
        });
    });
}
