//! Tests members whose data is damaged, and groups that lose most or all of their disks.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use kvs_engine::{Backend as _, Error, KvsEngine as _};
use kvs_raft::leave_at_next_start;

use crate::group::{Members, retry, wait_for};

const VALUE: &[u8] = b"the value that is damaged";

/// Creates three members that store `VALUE` under `key`. The first member keeps its original store directly in its data
/// directory, where `damage` finds the segment files. The other members receive snapshots, which are stored in
/// `raft/store-*`.
fn with_a_key() -> Members {
    let members = Members::with_existing_store(|store| store.set("key", VALUE).unwrap());
    members.wait_until_all_vote();
    members
}

/// Corrupts one byte of `VALUE` in the store in `directory`. Returns the path of the damaged file.
fn damage(directory: &Path) -> PathBuf {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let mut segments = files.filter(|file| file.extension().is_some_and(|end| end == "log"));
    let found = segments.find_map(|file| {
        let offset = fs::read(&file).unwrap().windows(VALUE.len()).position(|bytes| bytes == VALUE)?;
        Some((file, offset))
    });
    let (file, offset) = found.unwrap();
    fs::OpenOptions::new().write(true).open(&file).unwrap().write_all_at(b"T", offset as u64).unwrap();
    file
}

/// Restarts the first member, as a supervisor would, until the member has deleted the damaged file. Then checks that
/// the member's own store has `VALUE` again. On a busy machine, several restarts may be needed, because the member can
/// time out before it reaches a majority.
fn assert_is_rebuilt(members: &mut Members, damaged: &Path) {
    let own = members.addresses[0].clone();
    for attempt in 0.. {
        assert!(attempt < 5, "the member keeps its damaged data");
        let opened = members.try_open_at(0, &own);
        if !damaged.exists() {
            opened.unwrap();
            break;
        }
        opened.iter().for_each(|()| members.stop(0));
    }
    wait_for("the member is back", || members.store(0).is_ready());
    members.make_leader(0);
    assert_eq!(retry(|| members.store(0).get("key")).as_deref(), Some(VALUE));
}

#[test]
fn a_member_that_finds_damage_refuses_to_serve_and_is_rebuilt_at_its_next_start() {
    let mut members = with_a_key();
    members.make_leader(0);
    let file = damage(&members.data(0));
    wait_for("the member reads the record", || {
        let read = members.store(0).get("key");
        assert!(read.is_err() || read.unwrap().as_deref() == Some(VALUE));
        // Scan as well, because a get reads the local store only on the leader.
        let _ = members.store(0).scan(&Default::default());
        members.store(0).fatal().is_some()
    });
    assert!(matches!(members.store(0).fatal(), Some(Error::Corruption { .. })));
    assert_eq!(members.store(0).set("other", "value"), Err(Error::NoLeader));
    assert!(!members.store(0).is_ready());
    members.stop(0);
    assert_eq!(retry(|| members.store(1).get("key")).as_deref(), Some(VALUE));
    assert_is_rebuilt(&mut members, &file);
}

#[test]
fn damaged_data_is_deleted_only_while_the_other_members_have_a_majority() {
    let mut members = with_a_key();
    (0..2).for_each(|number| members.stop(number));
    let file = damage(&members.data(0));
    // Without a checkpoint, the member reads every record at startup.
    let _ = fs::remove_file(members.data(0).join("CHECKPOINT"));
    let own = members.addresses[0].clone();
    assert!(matches!(members.try_open_at(0, &own), Err(Error::Corruption { .. })));
    assert!(file.exists());
    members.open(1);
    retry(|| members.store(1).set("other", "value"));
    assert_is_rebuilt(&mut members, &file);
}

#[test]
fn a_damaged_leader_sends_no_snapshot_to_a_new_member() {
    let mut members = with_a_key();
    members.make_leader(0);
    members.stop(1);
    damage(&members.data(0));
    fs::remove_dir_all(members.data(1)).unwrap();
    members.open(1);
    // The new member needs the vote of the damaged one, and a copy from the third one.
    wait_for("the new member is ready", || members.store(1).is_ready());
    assert_eq!(
        retry(|| members.store(1).scan(&Default::default()))
            .entries
            .iter()
            .filter(|it| it.value.as_deref() == Some(VALUE))
            .count(),
        1
    );
    // These members have no scrub, like an older version, so the damaged one keeps its data.
    assert_eq!([0, 1].map(|number| members.store(number).fatal()), [None, None]);
}

#[test]
fn recover_founds_a_new_group_and_returning_former_members_do_not_serve() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    (0..100).for_each(|number| retry(|| members.store(2).set(format!("{number}"), "value")));
    retry(|| members.store(2).count(None));
    (0..3).for_each(|number| members.stop(number));
    let away = |number: usize| members.directory.path().join(format!("away {number}"));
    let away = [away(0), away(1)];
    (0..2).for_each(|number| fs::rename(members.data(number), &away[number]).unwrap());
    leave_at_next_start(&members.data(2)).unwrap();
    members.is_founded = true;
    (0..3).for_each(|number| members.open(number));
    members.wait_until_all_vote();
    assert_eq!(retry(|| members.store(0).count(None)), 100);

    for (number, away) in away.iter().enumerate() {
        members.stop(number);
        fs::remove_dir_all(members.data(number)).unwrap();
        fs::rename(away, members.data(number)).unwrap();
    }
    (0..2).for_each(|number| members.open(number));
    wait_for("a former member fails", || (0..2).any(|number| members.store(number).fatal().is_some()));
    let failed = usize::from(members.store(0).fatal().is_none());
    assert_eq!(members.store(failed).set("key", "lost"), Err(Error::NoLeader));
    // Simulate the exit of the failed member's process.
    members.stop(failed);
    assert!(members.store(1 - failed).set("key", "lost").is_err());
}

#[test]
fn a_store_without_keys_can_be_recovered() {
    let mut members = Members::start(3);
    members.wait_until_all_vote();
    (0..3).for_each(|number| members.stop(number));
    (0..2).for_each(|number| fs::remove_dir_all(members.data(number)).unwrap());
    leave_at_next_start(&members.data(2)).unwrap();
    members.is_founded = true;
    (0..3).for_each(|number| members.open(number));
    retry(|| members.store(0).set("key", "value"));
}

#[test]
fn no_empty_store_is_created_after_all_members_lose_their_data() {
    let mut members = Members::new(3);
    // Only the last member remembers the store.
    (0..2).for_each(|number| members.open(number));
    members.is_founded = true;
    members.open(2);
    wait_for("the first member fails", || members.store(0).fatal().is_some());
    assert_eq!(members.store(1).get("key"), Err(Error::NoLeader));
}

#[test]
fn founding_restarts_after_a_crash_between_the_vote_and_the_first_entry() {
    let mut members = Members::new(3);
    // A member creates its log before its first vote.
    members.open(0);
    members.stop(0);
    let raft = members.data(0).join("raft");
    fs::write(raft.join("member.json"), r#"{"node":7,"vote":{"term":1,"node":7,"won":true}}"#).unwrap();
    (0..3).for_each(|number| members.open(number));
    retry(|| members.store(1).set("key", "value"));
}
