//! Starts the current servers on the killed groups and sled stores of `tests/fixtures/previous/data`, and compares their
//! replies with those of the release that wrote the data.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use kvs_testing::resp::{Client, Reply, is_error};
use kvs_testing::{take_permit, until_within};
use serde_json::Value;
use tempfile::TempDir;

use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{Process, until};

const PREVIOUS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fixtures/previous");
/// The key that only the last acknowledged entry of a fixture writes.
const LAST_KEY: &str = "last-write";
/// How long a run of this test in another checkout may occupy the addresses of a group.
const ADDRESS_WAIT: Duration = Duration::from_mins(10);
/// A group spends most of its time waiting for its first election, so several groups share one permit.
const GROUPS_AT_ONCE: usize = 4;

#[test]
fn a_killed_group_of_each_release_starts_with_all_its_data() {
    take_permit();
    for batch in releases().chunks(GROUPS_AT_ONCE) {
        std::thread::scope(|scope| {
            for release in batch {
                scope.spawn(|| check_group(release));
            }
        });
    }
}

#[test]
fn a_killed_sled_store_of_each_release_starts_with_all_its_data() {
    for release in releases() {
        let fixture = unpack(&release, "sled");
        let server = Process::start(fixture.path(), &["--engine", "sled", "--data-dir", "data"]);
        compare_replies(fixture.path(), server.addr, &release);
    }
}

fn check_group(release: &str) {
    let fixture = unpack(release, "group");
    let group = read_json(&fixture.path().join("group.json"));
    let peers: Vec<SocketAddr> = serde_json::from_value(group["members"].clone()).unwrap();
    let _reservation = reserve(peers[0]);
    let mut members = Members::new(fixture, None, MEMBERS);
    members.peers = peers;
    let stores_of = |members: &Members| [0, 1, 2].map(|number| store_of(&members.data(number)));
    let stores = stores_of(&members);
    let stores_behind = stores.iter().filter(|store| !has_last_write(store)).count();
    assert!(stores_behind >= 2, "{release}: both followers have unapplied entries");

    members.start_all();
    compare_replies(members.directory.path(), members.addrs[0], release);
    let has_applied_all = || stores_of(&members).iter().all(|store| has_last_write(store));
    poll(&format!("{release}: each member applies the last write"), || has_applied_all().then_some(()));
    for number in members.by_role().into_iter().rev() {
        members.take(number).stop();
    }
    assert_eq!(stores_of(&members), stores, "{release}: no member has needed a copy from the leader");

    // The leader may serve the reads of all members, so each store is also compared on a single server.
    for (number, store) in stores.iter().enumerate() {
        let single = members.data(number).with_extension("single");
        fs::rename(store, &single).unwrap();
        if *store == members.data(number) {
            fs::remove_dir_all(single.join("raft")).unwrap();
        }
        let server = Process::start(&single, &["--data-dir", "."]);
        compare_replies(members.directory.path(), server.addr, &format!("{release}, member {number}"));
    }
}

fn releases() -> Vec<String> {
    let list = fs::read_to_string(format!("{PREVIOUS}/releases")).unwrap();
    list.lines().map(|line| line.split_once(' ').unwrap().0.to_owned()).collect()
}

/// Extracts one directory of a release's fixture.
fn unpack(release: &str, part: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--file", &format!("{PREVIOUS}/data/{release}.tar.gz"), part]);
    let status = tar.current_dir(&directory).status().unwrap();
    assert!(status.success(), "`tests/bin/data-fixture {release}` writes the fixture");
    directory
}

/// Members store their addresses, so two runs of one fixture must take turns. The UDP port serves as their lock.
fn reserve(peer: SocketAddr) -> UdpSocket {
    until_within(ADDRESS_WAIT, Duration::from_millis(100), "the addresses are free", || UdpSocket::bind(peer).ok())
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// The directory of a member's store. It changes with each copy from the leader.
fn store_of(member: &Path) -> PathBuf {
    let state = read_json(&member.join("raft/member.json"));
    state["store"].as_str().map_or_else(|| member.to_owned(), |name| member.join("raft").join(name))
}

fn has_last_write(store: &Path) -> bool {
    let mut grep = Command::new("grep");
    grep.args(["--quiet", "--recursive", "--exclude-dir=raft", "--include=*.log", LAST_KEY, "."]);
    grep.current_dir(store).status().unwrap().success()
}

/// Sends the recorded commands, which read all data, and expects the recorded replies.
fn compare_replies(fixture: &Path, addr: SocketAddr, subject: &str) {
    let mut client = Client::connect(addr);
    let recorded = fs::read_to_string(fixture.join("replies.jsonl")).unwrap();
    assert!(recorded.contains(LAST_KEY));

    for line in recorded.lines() {
        let (command, expected): (Vec<String>, Value) = serde_json::from_str(line).unwrap();
        let words: Vec<Vec<u8>> = command.iter().map(|word| to_bytes(word)).collect();
        let reply = until("the group has a leader", || Some(client.ask(&words)).filter(|reply| !is_transient(reply)));
        let mut found = to_json(reply);
        if let ("KEYS" | "SMEMBERS", Value::Array(items)) = (command[0].as_str(), &mut found) {
            items.sort_by(|left, right| left.as_str().cmp(&right.as_str()));
        }
        assert_eq!(found, expected, "{subject}: {command:?}");
    }
}

fn is_transient(reply: &Reply) -> bool {
    ["LOADING", "ERR the leader was lost"].iter().any(|beginning| is_error(reply, beginning))
}

/// In the recorded strings, each character stands for one byte.
fn to_bytes(text: &str) -> Vec<u8> {
    text.chars().map(|character| u8::try_from(character).unwrap()).collect()
}

fn to_json(reply: Reply) -> Value {
    match reply {
        Reply::Word(word) => word.into(),
        Reply::Error(text) => serde_json::json!({"error": text}),
        Reply::Number(number) => number.into(),
        Reply::Bulk(bytes) => bytes.into_iter().map(char::from).collect::<String>().into(),
        Reply::Nil | Reply::Null => Value::Null,
        Reply::Array(items) | Reply::Map(items) => items.into_iter().map(to_json).collect(),
    }
}
