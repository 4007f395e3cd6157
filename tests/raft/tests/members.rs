//! Tests of members that serve requests, stop, join and leave.

use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::time::Duration;

use kvs_engine::storage::RealStorage;
use kvs_engine::{Backend as _, Completion, Error, KvStore, KvsEngine as _, Operation, Run, Scan, Work};
use kvs_testing::EngineCalls as _;

use crate::group::{Members, retry, wait_for};

#[test]
fn writes_to_any_member_are_visible_on_all_members() {
    let members = Members::start(3);
    for number in 0..3 {
        let key = format!("key {number}");
        retry(|| members.store(number).set(key.clone(), "value"));
        for reader in 0..3 {
            assert_eq!(retry(|| members.store(reader).get(key.clone())), Some(b"value".to_vec()));
        }
    }
    // Each attempt uses a new key, because an attempt with an unknown outcome may have been applied.
    let mut attempts = 0;
    let sum = retry(|| {
        attempts += 1;
        members.store(1).add(attempts.to_string(), 2)?;
        members.store(2).add(attempts.to_string(), 3)
    });
    assert_eq!(sum, 5);
    retry(|| match members.store(0).remove("missing") {
        Err(Error::KeyNotFound) => Ok(()),
        other => Err(other.unwrap_err()),
    });
}

#[test]
fn the_group_serves_while_any_one_member_is_stopped() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    for stopped in 0..3 {
        members.stop(stopped);
        let other = (stopped + 1) % 3;
        let value = format!("without {stopped}");
        retry(|| members.store(other).set("key", value.clone()));
        members.open(stopped);
        assert_eq!(retry(|| members.store(stopped).get("key")), Some(value.into_bytes()));
    }
}

#[test]
fn new_members_receive_the_data_from_before_replication() {
    let mut members = Members::with_existing_store(|store| {
        (0..1000).for_each(|number| store.set(format!("old {number}"), "x".repeat(1000)).unwrap());
    });
    members.wait_until_all_vote();
    retry(|| members.store(1).set("new", "value"));
    members.stop(0);
    for number in 1..3 {
        assert_eq!(retry(|| members.store(number).get("old 999")), Some("x".repeat(1000).into_bytes()));
        assert_eq!(retry(|| members.store(number).count(None)), 1001);
    }
}

#[test]
fn a_backup_of_any_member_restores_as_a_single_store_or_a_new_group() {
    let mut members = Members::with_existing_store(|store| store.set("key", "value").unwrap());
    std::fs::write(members.data(0).join("identity.json"), "{}").unwrap();
    members.wait_until_all_vote();
    let directory = tempfile::tempdir().unwrap();
    for number in 0..3 {
        let target = RealStorage::create(directory.path().join(number.to_string())).unwrap();
        retry(|| members.store(number).backup_into(&target, &["identity.json"]));
        assert!(
            directory.path().join(number.to_string()).join("identity.json").exists(),
            "the backup of member {number} must contain the identity"
        );
        members.stop(number);
        members.open(number);
    }
    let alone = KvStore::open(directory.path().join("1")).unwrap();
    alone.leave_group().unwrap();
    assert_eq!(alone.count(None).unwrap(), 1);

    let mut again = Members::new(3);
    std::fs::rename(directory.path().join("2"), again.data(0)).unwrap();
    (0..3).for_each(|number| again.open(number));
    again.wait_until_all_vote();
    assert_eq!(retry(|| again.store(1).get("key")), Some(b"value".to_vec()));
}

#[test]
fn a_member_that_lost_its_disk_receives_all_data_again() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    retry(|| members.store(0).set("key", "value"));
    members.stop(1);
    std::fs::remove_dir_all(members.data(1)).unwrap();
    members.open(1);
    members.wait_until_all_vote();
    members.stop(0);
    assert_eq!(retry(|| members.store(1).get("key")), Some(b"value".to_vec()));
    retry(|| members.store(1).set("key", "other"));
}

#[test]
fn a_group_shrinks_to_one_member_and_grows_again() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    retry(|| members.store(0).set("key", "value"));
    let all = members.addresses.clone();
    members.addresses.truncate(1);
    // Each member gets the new member list at its next start.
    for number in [1, 2, 0] {
        members.stop(number);
        members.open_at(number, &all[number]);
    }
    let is_alone = |members: &Members| members.store(0).status().members.len() == 1;
    wait_for("one member is left", || is_alone(&members));
    (1..3).for_each(|number| members.stop(number));
    retry(|| members.store(0).set("key", "alone"));

    members.addresses = all;
    members.stop(0);
    (0..3).for_each(|number| members.open(number));
    members.wait_until_all_vote();
    members.stop(0);
    assert_eq!(retry(|| members.store(2).get("key")), Some(b"alone".to_vec()));
}

#[test]
fn a_leader_with_an_outdated_list_removes_no_member() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    let all = members.addresses.clone();
    members.stop(0);
    members.addresses.truncate(1);
    members.open(0);
    members.addresses = all;
    members.make_leader(0);
    // The leader checks the membership five times during this sleep, so a wrong removal has time to happen.
    std::thread::sleep(Duration::from_secs(1));
    members.stop(0);
    retry(|| members.store(1).set("key", "value"));
    assert_eq!(members.store(1).status().members.len(), 3);
}

#[test]
fn new_keys_do_not_expire_early_after_a_clock_jump_of_the_leader() {
    const MINUTE_MS: u64 = 60_000;
    let mut members = Members::start(3);
    members.make_leader(0);
    members.times[0].store(1_000 * MINUTE_MS, Ordering::SeqCst);
    retry(|| members.store(0).set("key", "value"));
    for restarts in [false, true] {
        for number in 0..3 {
            // `count` waits until the member has all entries.
            retry(|| members.store(number).count(None));
            let key = format!("lock {number} {restarts}");
            let in_a_minute = members.clocks[number].now() + MINUTE_MS;
            retry(|| members.store(number).set_until(key.clone(), "held", in_a_minute));
            assert_eq!(retry(|| members.store(number).get(key.clone())), Some(b"held".to_vec()), "{key}");
        }
        members.times[0].store(0, Ordering::SeqCst);
        (0..3).for_each(|number| members.stop(number));
        (0..3).for_each(|number| members.open(number));
    }
}

#[test]
fn a_scan_and_a_version_include_the_writes_that_were_submitted_before_them() {
    let members = Members::start(3);
    members.wait_until_all_vote();
    for number in 0..30 {
        let (store, key) = (members.store(number % 3), number.to_string().into_bytes());
        let (sender, written) = mpsc::channel();
        let set = Operation::Set { key: key.clone(), value: Vec::new() };
        store.begin(Run::now(Work::Operation(set), Completion::call(move |result| drop(sender.send(result)))));
        let scan = Scan { prefix: key.clone(), ..Scan::default() };
        let is_seen = retry(|| match number % 2 {
            0 => Ok(!store.scan(&scan)?.entries.is_empty()),
            _ => Ok(store.version(&key)? != 0),
        });
        assert!(is_seen || written.recv().unwrap().is_err(), "write {number}");
    }
}
