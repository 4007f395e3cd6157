//! A member is away while the others take more writes than their logs usually keep.

use std::fs;

use crate::replication::clients::command;
use crate::replication::group::Members;

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn a_member_that_has_missed_less_than_the_store_needs_no_copy_even_from_a_new_leader() {
    let members = Members::start();
    let [leader, _, absent] = members.by_role();
    let store_name = || {
        let metadata = fs::read(members.data(absent).join("raft/member.json")).unwrap();
        let metadata = String::from_utf8_lossy(&metadata).into_owned();
        metadata.split('"').find(|text| text.starts_with("store-")).map(str::to_owned)
    };
    let value = "v".repeat(1 << 20);
    let write = |keys: std::ops::Range<u32>| {
        keys.for_each(|key| _ = command(&members, leader, &["SET", &key.to_string(), &value]))
    };
    write(0..30);
    members.wait_until_whole();
    let before = store_name();
    members.take(absent).kill();
    write(30..300);
    members.take(leader).kill();
    members.start_one(absent);
    command(&members, absent, &["SET", "last", "write"]);
    assert_eq!(store_name(), before);
}
