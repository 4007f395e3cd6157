//! Tests long strings that are stored in pages, on one server and on three members: their cost and their watchers.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use kvs_testing::resp::{self, Client, Reply, bulk, error, is_error};
use serde_json::{Value, json};

use crate::replication::group::{MEMBERS, Members};
use crate::replication::stores::{follower, store_of};
use crate::support::Wire;

const FAR: u64 = 4_102_444_800_000;

/// Starts a watch of the keys that begin with `session`. Also returns its first line.
fn watch(members: &Members, number: usize, after: Option<&Value>) -> (Wire, Value) {
    let mut wire = Wire::connect(members.addrs[number]);
    let mut request = json!({"watch": {"prefix": "session"}});
    if let Some(position) = after {
        request["watch"]["after"] = position.clone();
    }
    let first: Value = serde_json::from_str(&wire.ask(&request.to_string())).unwrap();
    (wire, first["ok"].clone())
}

/// The next line that has more than a position.
fn next_change(wire: &mut Wire) -> Value {
    let lines = std::iter::from_fn(|| wire.line()).map(|line| serde_json::from_str::<Value>(&line).unwrap());
    lines.map(|line| line["ok"].clone()).find(|line| *line != json!({"position": line["position"]})).unwrap()
}

/// Sends all commands before it reads their replies, so that they can share a round.
fn pipeline(client: &mut Client, lines: &[&str]) {
    client.send(Vec::from_iter(lines.iter().flat_map(|line| resp::command(&Vec::from_iter(line.split(' '))))));
    for _ in lines {
        assert_eq!(error(&client.reply().unwrap()), None);
    }
}

/// Each change of a pipeline arrives with the value that it has made.
fn watch_pipelined_changes(members: &Members, number: usize) {
    let long = "x".repeat(5_000);
    let (mut wire, _) = watch(members, number, None);
    let changes = [
        (format!("SET session {long} PXAT {FAR}"), Some(long.clone()), Some(FAR)),
        (format!("PEXPIREAT session {}", FAR + 1), Some(long.clone()), Some(FAR + 1)),
        ("PERSIST session".to_owned(), Some(long.clone()), None),
        ("APPEND session a".to_owned(), Some(format!("{long}a")), None),
        ("SETRANGE session 5000 b".to_owned(), Some(format!("{long}b")), None),
        ("APPEND session c".to_owned(), Some(format!("{long}bc")), None),
        ("DEL session".to_owned(), None, None),
    ];
    pipeline(&mut Client::connect(members.addrs[number]), &Vec::from_iter(changes.iter().map(|(line, ..)| &line[..])));

    for (step, (_, value, expires_at)) in changes.into_iter().enumerate() {
        let line = next_change(&mut wire);
        assert!(line["value"] == json!(value) && line["expiresAtMs"] == json!(expires_at), "step {step}: {line}");
    }
}

#[test]
fn a_watch_gets_the_whole_value_with_each_change() {
    let members = store_of(1, &[]);
    members.start_all();
    watch_pipelined_changes(&members, 0);
}

/// Joining a string fails at its damaged page, so a request succeeds only if it leaves that page alone.
#[test]
fn a_request_reads_only_the_pages_that_it_needs_even_beside_a_watch() {
    let members = store_of(1, &[]);
    members.start_all();
    let mut client = Client::connect(members.addrs[0]);
    client.run(&format!("SETRANGE long 0 {}{}", "a".repeat(8_192), "z".repeat(4_096)));
    members.take(0).stop();
    let is_segment = |path: &PathBuf| fs::read(path).is_ok_and(|bytes| bytes.windows(4).any(|it| it == b"zzzz"));
    let segment = fs::read_dir(members.data(0)).unwrap().map(|file| file.unwrap().path()).find(is_segment).unwrap();
    members.start_one(0);
    members.wait_until_ready();
    let place = fs::read(&segment).unwrap().windows(4).position(|it| it == b"zzzz").unwrap();
    File::options().write(true).open(segment).unwrap().write_all_at(b"y", place as u64).unwrap();

    let _other_prefix = watch(&members, 0, None);
    let mut client = Client::connect(members.addrs[0]);
    for (line, reply) in [
        ("SETBIT long 0 1", 0),
        ("EXPIRE long 1000", 1),
        ("BITCOUNT long 1 2", 6),
        ("BITPOS long 0", 3),
        ("DELIFEQ long other", 0),
        ("DELEX long IFEQ other", 0),
    ] {
        assert_eq!(client.run(line), Reply::Number(reply), "{line}");
    }
    assert_eq!(client.run("SET long new IFEQ other"), Reply::Nil);
    assert!(is_error(&client.run("INCR long"), "ERR value is not an integer"));
    assert!(is_error(&client.run("PFCOUNT long"), "WRONGTYPE"));

    let mut wire = Wire::connect(members.addrs[0]);
    assert_eq!(wire.ask(r#"{"exists":{"key":"long"}}"#), r#"{"ok":true}"#);
    assert_eq!(wire.ask(r#"{"length":{"key":"long"}}"#), r#"{"ok":12288}"#);
    assert!(error(&client.run("GET long")).is_some());
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn members_log_only_the_head_and_a_watch_resumes_on_any_of_them() {
    let members = Members::start();
    members.wait_until_connected();
    let leader = members.leader();
    let watched = follower(&members);
    let unwatched = (watched + 1) % MEMBERS;
    let (mut wire, start) = watch(&members, watched, None);

    let long = "x".repeat(100_000);
    let mut client = Client::connect(members.addrs[leader]);
    pipeline(&mut client, &[&format!("SET session {long} EX 1000"), "EXPIRE session 2000"]);
    let logged = || members.with(leader, |server| server.metric("kvs_wal_written_bytes_total"));
    members.catch_up();
    let before = logged();
    for seconds in 3000..3020 {
        assert_eq!(client.run(&format!("EXPIRE session {seconds}")), Reply::Number(1));
    }
    assert!(logged() - before < 20.0 * 1_000.0, "{} bytes", logged() - before);
    for _ in 0..22 {
        assert!(next_change(&mut wire)["value"] == long);
    }

    members.catch_up();
    assert!(Client::connect(members.addrs[unwatched]).run("GET session") == bulk(&long));
    drop(wire);
    let (mut resumed, _) = watch(&members, unwatched, Some(&start["position"]));
    for _ in 0..22 {
        assert!(next_change(&mut resumed)["value"] == long);
    }

    (0..MEMBERS).for_each(|number| watch_pipelined_changes(&members, number));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn changes_of_a_paged_string_share_entries_unless_a_member_watches_its_key() {
    const BITS: u64 = 200;
    let members = Members::start();
    members.wait_until_connected();
    let [leader, watched, _] = members.by_role();
    let last_entry = || members.status(leader)["lastEntry"][1].as_u64().unwrap();

    let mut client = Client::connect(members.addrs[leader]);
    let _other_prefix = watch(&members, watched, None);
    client.run("SETRANGE bits 5999 x");
    let before = last_entry();
    let lines = Vec::from_iter((0..BITS).map(|bit| format!("SETBIT bits {} 1", bit * 200)));
    pipeline(&mut client, &Vec::from_iter(lines.iter().map(String::as_str)));
    assert!(last_entry() - before < BITS, "each change has an entry");
    assert_eq!(client.run("BITCOUNT bits 0 5998"), Reply::Number(BITS.cast_signed()));

    watch_pipelined_changes(&members, watched);

    // The next leader has begun no watch.
    let (mut wire, _) = watch(&members, watched, None);
    let mut client = Client::connect(members.addrs[watched]);
    drop(members.take(leader));
    members.leader();
    pipeline(&mut client, &["SETRANGE session 5000 a", "APPEND session b", "APPEND session c"]);
    for end in ["a", "ab", "abc"] {
        assert!(next_change(&mut wire)["value"] == "\0".repeat(5_000) + end, "no value that ends in {end}");
    }
}
