//! Clients write while the disk of one of three members fills up or loses power. Each disk is an ext4 file system on a
//! loop device, so these tests require root.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::File;
use std::path::Path;
use std::time::Instant;

use kvs_torture::{FileSystem, LoopMount};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use rustix::process::Signal;
use serde_json::json;

use crate::replication::clients::{Client, command, work_during};
use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::{say, until};
use kvs_testing::resp::{bulk, ok};

/// The size of a member's disk, in MiB. It is enough for everything that the clients write.
const DISK_MIB: u64 = 256;
/// The number of acknowledged writes that the test waits for during a disk fault.
const WRITES: usize = 2_000;
/// How often a full disk is filled again during these writes.
const REFILLS: usize = 10;

/// Mounts a new file system, and makes `path` a symbolic link to its data directory.
pub(super) fn disk_for(path: &Path) -> LoopMount {
    let disk = LoopMount::new(FileSystem::Ext4Ordered, DISK_MIB).unwrap();
    let data = disk.directory().join("data");
    std::fs::create_dir(&data).unwrap();
    std::os::unix::fs::symlink(data, path).unwrap();
    disk
}

/// Extends a file until its disk is full. ext4 keeps the blocks of an allocation that fails.
fn fill(file: &File) {
    let filled = fallocate(file, FallocateFlags::empty(), 0, DISK_MIB << 20);
    assert_eq!(filled, Err(Errno::NOSPC));
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn three_members_stay_linearizable_while_a_disk_is_full() {
    let directory = tempfile::tempdir().unwrap();
    let disks: Vec<LoopMount> =
        (0..MEMBERS).map(|number| disk_for(&directory.path().join(number.to_string()))).collect();
    let members = Members::start_in(directory, None);
    let large = "v".repeat(256 * 1024);
    work_during(&members, |histories| {
        for (role, place) in [("the leader", 0), ("a follower", 1)] {
            let full = (members.leader() + place) % MEMBERS;
            let filler = disks[full].directory().join("filler");
            let (begin, mut client) = (Instant::now(), Client::new(&members, full));
            let (file, mut number) = (File::create(&filler).unwrap(), 0);
            // The member regains space whenever it purges its log, so only the writes between two refusals count.
            for _ in 0..REFILLS {
                until("clients write while the member has no space", || {
                    fill(&file);
                    // Uses up the disk space that the member has preallocated.
                    number += 1;
                    client.ask(&json!({"set": {"key": format!("large {role} {number}"), "value": large}}));
                    members.is_out_of_space(full).then(|| histories.wait_for_writes(WRITES / REFILLS))?;
                    members.is_out_of_space(full).then_some(())
                });
            }
            drop(file);
            let (pause, end) = (histories.longest_pause(begin), Instant::now());
            std::fs::remove_file(filler).unwrap();
            until("the member has space", || (!members.is_out_of_space(full)).then_some(()));
            members.catch_up();
            let pause_after = histories.longest_pause(end);
            say(&format!(
                "the disk of {role} is full: writes paused for {pause:.1?}, and for {pause_after:.1?} after it"
            ));
        }
    });
}

/// The first expiry time raises the format, so the store needs space for a manifest although its segment has room.
#[test]
#[ignore = "needs root, to mount file systems"]
fn a_leader_without_space_to_apply_an_entry_hands_over() {
    let directory = tempfile::tempdir().unwrap();
    let disks: Vec<_> = (0..MEMBERS).map(|number| disk_for(&directory.path().join(number.to_string()))).collect();
    let members = Members::start_in(directory, None);
    let full = members.leader();
    let (other, filler) = ((full + 1) % MEMBERS, disks[full].directory().join("filler"));
    fill(&File::create(&filler).unwrap());

    assert_eq!(command(&members, other, &["SET", "session", "1", "EX", "1000"]), ok());
    until("the member reports its full disk", || members.is_out_of_space(full).then_some(()));

    // Only the full member can win the next election, because the third one lacks a write.
    let leader = members.leader();
    let third = (0..MEMBERS).find(|number| ![full, leader].contains(number)).unwrap();
    members.take(third).kill();
    assert_eq!(command(&members, leader, &["SET", "other", "1"]), ok());
    members.take(leader).kill();
    members.start_one(third);
    assert_eq!(command(&members, third, &["SET", "other", "2"]), ok());

    members.start_one(leader);
    std::fs::remove_file(filler).unwrap();
    members.wait_until_ready();
    assert_eq!(command(&members, full, &["GET", "session"]), bulk("1"));
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn three_members_stay_linearizable_while_one_loses_power() {
    let directory = tempfile::tempdir().unwrap();
    let mut disks: Vec<_> = (0..MEMBERS).map(|number| disk_for(&directory.path().join(number.to_string()))).collect();
    let members = Members::start_in(directory, None);
    work_during(&members, |histories| {
        // The leader loses power twice as often as a follower.
        for place in [0, 1, 0, 0, 2, 0] {
            histories.wait_for_writes(WRITES);
            let victim = (members.leader() + place) % MEMBERS;
            let process = members.take(victim);
            // Send SIGSTOP first: a machine that loses power has no chance to report a disk failure.
            process.signal(Signal::STOP);
            disks[victim].cut_power().unwrap();
            process.kill();
            histories.wait_for_writes(WRITES);
            disks[victim].unmount().and_then(|()| disks[victim].mount()).unwrap();
            members.start_one(victim);
            members.wait_until_ready();
            members.catch_up();
        }
    });
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_member_without_space_for_a_copy_deletes_its_outdated_store() {
    let directory = tempfile::tempdir().unwrap();
    let _disk = disk_for(&directory.path().join("1"));
    let members = Members::start_in(directory, None);
    let (mut client, large) = (Client::new(&members, 0), "v".repeat(128 * 1024));
    let mut write = |keys: std::ops::Range<u32>| {
        keys.for_each(|key| drop(client.ask(&json!({"set": {"key": (key % 1_000).to_string(), "value": large}}))));
    };
    // These values fill half of member 1's disk.
    write(0..1_000);
    members.take(1).stop();
    // While member 1 is down, write enough that the leader purges its log several times.
    write(0..2_500);
    members.start_one(1);
    let (status, log) = members.take(1).wait();
    assert!(!status.success() && crate::support::has_line_with(&log, &["copy", "bytes", "free"]), "{log}");
    members.start_one(1);
    members.wait_until_ready();
    members.catch_up();
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn restarts_keep_the_entries_that_the_archive_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let _disk = disk_for(&directory.path().join("0"));
    let mut members = Members::new(directory, None, 1);
    members.arguments = vec!["--replication-archived", "true"];
    members.start_all();
    let has_purged =
        || !std::fs::read_to_string(members.data(0).join("raft/member.json")).unwrap().contains(r#""purged":null"#);
    // The log is now larger than a quarter of the free space.
    let filler = File::create(members.data(0).join("../filler")).unwrap();
    let volume = rustix::fs::fstatvfs(&filler).unwrap();
    fallocate(&filler, FallocateFlags::empty(), 0, volume.f_bavail * volume.f_frsize - (60 << 20)).unwrap();
    for _ in 0..2 {
        command(&members, 0, &["SET", "key", "value"]);
        members.take(0).stop();
        members.start_all();
        // The size of the log is checked three times meanwhile.
        std::thread::sleep(std::time::Duration::from_millis(300));
        assert!(!has_purged());
    }
    Client::new(&members, 0).ask(&json!({"log": {"progress": {"index": 1_000}}}));
    poll("the archived entries are purged", || has_purged().then_some(()));
}
