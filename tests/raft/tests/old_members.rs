//! Tests that a member refuses one whose release is too old. The other member is a fake that only reports its level.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use kvs_engine::{KvsEngine as _, Options, Result};
use kvs_raft::{Group, ReplicatedStore};
use kvs_testing::TIMEOUT;
use serde_json::{Value, json};

use crate::group::{Members, wait_for};

const TOO_OLD_LEVEL: u32 = 13;
const PREVIOUS_LEVEL: u32 = 14;

/// Answers each request at the address of a member with a `Hello`. The node id is the member's number.
fn start_fake(members: &Members, number: usize, level: Option<u32>) {
    let listener = TcpListener::bind(&members.addresses[number]).unwrap();
    let hello = json!({"hello": {
        "node": number, "level": level, "members": members.addresses, "hasGroup": true, "group": "7", "hasData": true,
        "hasSpace": true, "leads": [], "learners": [],
    }});
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let response = format!("{hello}\n");
            thread::spawn(move || {
                for _ in BufReader::new(&stream).lines().map_while(std::io::Result::ok) {
                    let _ = (&stream).write_all(response.as_bytes());
                }
            });
        }
    });
}

/// Opens the first member, without a secret.
fn open(members: &Members) -> Result<ReplicatedStore> {
    let own = members.addresses[0].clone();
    let group = Group {
        members: members.addresses.clone(),
        own,
        secrets: Vec::new(),
        checks_clients: false,
        reset_steps: Vec::new(),
    };
    ReplicatedStore::open(&members.data(0), Options::default(), group)
}

/// Sends a `Hello` with this level and then a request to the first member. Returns the response to that request.
fn ask(members: &Members, level: Option<u32>, request: &Value) -> Value {
    let mut stream = TcpStream::connect(&members.addresses[0]).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let hello = json!({"hello": {"version": 1, "level": level}});
    stream.write_all(format!("{hello}\n{request}\n").as_bytes()).unwrap();
    serde_json::from_str(&BufReader::new(stream).lines().nth(1).unwrap().unwrap()).unwrap()
}

/// Each Raft message, from the member `node` in term 5.
fn raft_messages(node: usize) -> [Value; 5] {
    let vote = |committed| json!({"leader_id": {"term": 5, "voted_for": node}, "committed": committed});
    let meta = json!({"last_membership": {"membership": {"configs": [], "nodes": {}}}, "snapshot_id": ""});
    [
        json!({"preVote": {"vote": vote(false)}}),
        json!({"vote": {"vote": vote(false)}}),
        json!({"append": {"vote": vote(true), "entries": []}}),
        json!({"transferLeader": {"from_leader": vote(true), "to_node_id": 9}}),
        json!({"snapshot": {"vote": vote(true), "meta": meta, "files": []}}),
    ]
}

fn assert_refused(members: &Members, level: Option<u32>, request: &Value) {
    let response = ask(members, level, request);
    assert!(response["refused"].as_str().is_some_and(|cause| cause.contains("too old")), "{request}: {response}");
}

fn is_reported(store: &ReplicatedStore, address: &str) -> bool {
    let report = serde_json::to_value(store.report()).unwrap();
    let mut unreachable = report["unreachable"].as_array().into_iter().flatten();
    unreachable.any(|member| member["address"] == address && member["cause"] == "tooOld")
}

#[test]
fn a_starting_member_exits_before_it_writes_a_file_if_another_one_is_too_old() {
    // The first release with members reports no level.
    for level in [Some(TOO_OLD_LEVEL), None] {
        let members = Members::new(3);
        start_fake(&members, 1, Some(PREVIOUS_LEVEL));
        start_fake(&members, 2, level);

        let message = open(&members).err().unwrap().to_string();
        for part in [&members.addresses[2], "release by release", "all members stopped", "versions.md#older-stores"] {
            assert!(message.contains(part), "{message}");
        }
        assert!(!members.data(0).exists());
    }
}

#[test]
fn an_old_member_does_not_keep_an_upgraded_majority_from_starting() {
    let members = Members::new(3);
    start_fake(&members, 1, Some(u32::MAX));
    start_fake(&members, 2, Some(TOO_OLD_LEVEL));

    let store = open(&members).unwrap();
    wait_for("the old member is reported", || is_reported(&store, &members.addresses[2]));
    store.close().unwrap();
}

#[test]
fn a_running_member_refuses_the_raft_messages_of_an_old_one() {
    let members = Members::new(3);
    let store = open(&members).unwrap();
    // The old member can send before it has responded to a probe.
    for message in raft_messages(2) {
        assert_refused(&members, None, &message);
    }

    start_fake(&members, 1, Some(PREVIOUS_LEVEL));
    start_fake(&members, 2, Some(TOO_OLD_LEVEL));
    wait_for("both members are probed", || {
        is_reported(&store, &members.addresses[2]) && store.report().peers.len() == 1
    });
    for message in raft_messages(2) {
        assert_refused(&members, None, &message);
        assert_refused(&members, Some(TOO_OLD_LEVEL), &message);
    }
    for level in [Some(TOO_OLD_LEVEL), None] {
        let envelope = json!({"shard": {"store": 0, "shard": 0, "level": level, "request": "report"}});
        assert_refused(&members, None, &envelope);
    }
    assert_eq!(store.status().term, 0);

    let [_, vote, append, ..] = raft_messages(1);
    assert_eq!(ask(&members, Some(PREVIOUS_LEVEL), &vote)["vote"]["vote_granted"], true);
    assert_eq!(ask(&members, Some(PREVIOUS_LEVEL), &append), json!({"append": "Success"}));
    store.close().unwrap();
}
