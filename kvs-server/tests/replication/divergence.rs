//! A member returns with an old disk while the leader is down, so the group loses writes. Then that leader returns.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::{self, File};
use std::path::PathBuf;

use kvs_testing::resp::{Reply, bulk};
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::replication::clients::command;
use crate::replication::disks::disk_for;
use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{self, output};

const LOST_WRITES: usize = 5;
const CAUSE: &str = "sets its data aside";

/// Makes the group lose writes that only member 0 has, and leaves that member stopped.
fn lose_writes(members: &Members) {
    members.wait_until_whole();
    let disk = members.copy_disk(1);
    members.take(2).kill();
    (0..LOST_WRITES).for_each(|number| drop(command(members, 0, &["SET", &format!("lost:{number}"), "1"])));
    let term = members.term();
    members.take(1).kill();
    members.take(0).stop();
    members.replace_disk(1, disk);
    [1, 2].into_iter().for_each(|number| members.start_one(number));
    // On a busy machine, the lost writes may have a later term than the old disk.
    while let leader = members.leader()
        && members.term() <= term
    {
        members.take(leader).kill();
        members.start_one(leader);
    }
    command(members, 1, &["SET", "later", "1"]);
}

/// The directory that the status of member 0 names.
fn aside(members: &Members) -> PathBuf {
    let warnings = members.warnings(0);
    members.directory.path().join(warnings.split(['"', ' ']).find(|word| word.contains("diverged-")).unwrap())
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_member_with_writes_that_the_group_has_lost_sets_them_aside() {
    let members = Members::start_with_production_timers();
    lose_writes(&members);
    members.start_one(0);
    members.restart_after_exit(0, CAUSE);
    members.wait_until_whole();
    for number in 0..MEMBERS {
        assert_eq!(command(&members, number, &["KEYS", "*"]), Reply::Array(vec![bulk("later")]));
    }

    // The data outlasts another rebuild.
    members.take(0).kill();
    fs::write(members.data(0).join("raft/member.json"), "").unwrap();
    members.start_one(0);
    members.wait_until_whole();
    let (_, dump, errors) = output(support::command().args(["dump", "--data-dir"]).arg(aside(&members)));
    assert_eq!(dump.matches("lost:").count(), LOST_WRITES, "{dump}{errors}");
    fs::remove_dir_all(aside(&members)).unwrap();
    poll("the warning ends", || (members.warnings(0) == "null").then_some(()));
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_diverged_member_without_room_for_a_copy_stays_unready() {
    const FREE_BYTES: u64 = 20 << 20;
    let directory = tempfile::tempdir().unwrap();
    let disk = disk_for(&directory.path().join("0"));
    let members = Members::start_in(directory, None);
    lose_writes(&members);
    let value = "v".repeat(1 << 20);
    (0..40).for_each(|number| drop(command(&members, 1, &["SET", &number.to_string(), &value])));
    members.start_one(0);
    assert!(members.take(0).wait().1.contains(CAUSE));
    let (filler, volume) = (disk.directory().join("filler"), statvfs(disk.directory()).unwrap());
    let bytes = volume.f_bavail * volume.f_frsize - FREE_BYTES;
    fallocate(File::create(&filler).unwrap(), FallocateFlags::empty(), 0, bytes).unwrap();

    members.start_one(0);
    poll("the member says why it is not ready", || members.admin(0, "/readyz").1.contains("no room").then_some(()));
    assert!(members.warnings(0).contains("enlarge this volume"));
    fs::remove_file(filler).unwrap();
    members.wait_until_whole();
    assert!(aside(&members).exists());
}
