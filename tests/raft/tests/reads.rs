//! Tests the conditions under which a leader reads its store without a round.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use kvs_engine::backup::GROUP_KEYS;
use kvs_engine::{Backend as _, Completion, KvsEngine as _, Operation, Options, Run, Work};
use kvs_raft::{Group, ReplicatedStore, Role, ShardSettings, Wanted};
use kvs_testing::EngineCalls as _;

use crate::group::{Members, retry, wait_for};

/// Reads a key, and calls `meanwhile` before the read ends. Returns the result if it holds.
fn read(store: &ReplicatedStore, key: &[u8], mut meanwhile: impl FnMut()) -> Option<Option<Vec<u8>>> {
    let mut result = None;
    let holds = store.read_confirmed(&[Cow::Borrowed(key)], &mut |draft| {
        result = Some(draft.get(key).unwrap_or_default().map(|held| held.value));
        meanwhile();
    });
    result.filter(|_| holds)
}

/// A group of one, whose leader serves direct reads.
fn lone_leader() -> Members {
    let members = Members::start(1);
    wait_for("the leader reads directly", || read(members.store(0), b"key", || {}) == Some(None));
    members
}

#[test]
fn a_direct_read_does_not_hold_beside_a_write_of_its_key() {
    let members = lone_leader();
    let store = members.store(0);
    assert_eq!(read(store, b"key", || retry(|| store.set("key", "old"))), None);
    wait_for("the key is idle", || read(store, b"key", || {}) == Some(Some(b"old".to_vec())));

    // This write begins before the read, and ends during the read.
    store.begin(Run::now(
        Work::Operation(Operation::Set { key: b"key".to_vec(), value: b"new".to_vec() }),
        Completion::call(drop),
    ));
    let finish_write = || {
        store.kick();
        wait_for("the write ends", || read(store, b"key", || {}) == Some(Some(b"new".to_vec())));
    };
    assert_ne!(read(store, b"key", finish_write), Some(Some(b"old".to_vec())));
}

#[test]
fn a_direct_read_does_not_hold_if_its_key_expires() {
    let members = lone_leader();
    let store = members.store(0);
    let expires_at = members.clocks[0].now() + 1_000;
    retry(|| store.set_until("key", "value", expires_at));
    wait_for("the key is idle", || read(store, b"key", || {}) == Some(Some(b"value".to_vec())));

    assert_eq!(read(store, b"key", || members.clocks[0].advance_to(expires_at)), None);
}

#[test]
fn a_direct_read_does_not_show_a_reserved_key() {
    let members = lone_leader();
    assert_eq!(read(members.store(0), GROUP_KEYS[1], || {}), None);
}

#[test]
fn a_direct_read_does_not_show_a_key_of_another_shard() {
    let members = Members::new(1);
    let own = members.addresses[0].clone();
    let secrets = vec![vec![7; 32]];
    let group = Group {
        members: vec![own.clone()],
        own,
        secrets: secrets.clone(),
        checks_clients: false,
        reset_steps: Vec::new(),
    };
    let shard = ShardSettings { number: 1, secrets, wanted: None };
    let refuse = Arc::new(kvs_raft::NoPrograms);
    let round_trip = Duration::from_millis(50);
    let store =
        ReplicatedStore::open_shard(&members.data(0), Options::default(), group, round_trip, None, refuse, shard)
            .unwrap();

    let result = RefCell::new(None);
    wait_for("the leader tries a direct read", || {
        store.read_confirmed(&[Cow::Borrowed(b"key")], &mut |draft| *result.borrow_mut() = Some(draft.get(b"key")));
        result.borrow().is_some()
    });
    store.close().unwrap();
    assert!(result.into_inner().unwrap().is_err());
}

#[test]
fn a_direct_read_does_not_hold_if_the_slots_change() {
    let members = lone_leader();
    let store = members.store(0);
    // An empty store that becomes one of several shards has no slots at first.
    let lose_slots = || store.want_shards(Some(Wanted { count: 2, shards: Vec::new() }));
    assert_eq!(read(store, b"key", lose_slots), None);
}

#[test]
fn a_direct_read_needs_a_leader_whose_term_outlasts_it() {
    let mut members = Members::start(3);
    let mut has_new_term = false;
    while !has_new_term {
        members.wait_until_all_vote();
        let leader = members.leader();
        let store = members.store(leader).clone();
        let term = store.status().term;

        let follower = members.store((leader + 1) % 3);
        assert!(read(follower, b"key", || {}).is_none() || follower.status().role == Role::Leader);

        // A leader that stops first transfers its leadership.
        let result = read(&store, b"key", || {
            members.stop(leader);
            has_new_term = store.status().term > term;
            if !has_new_term {
                members.open(leader);
            }
        });
        assert!(result.is_none() || !has_new_term);
    }
}
