//! A member restarts with data that is not its own current data. With a leader and a majority among the other members,
//! it joins as a new member. Without them, it keeps its files, exits and says what to do.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;
use std::sync::atomic::Ordering;

use serde_json::json;

use crate::replication::clients::ask;
use crate::replication::group::{MEMBERS, Members, poll};
use crate::replication::impairments::{Impairment, impair};
use crate::replication::network::Network;
use crate::support::output;

/// A value that the test searches for in a member's files.
const MARKER: &str = "a value from before the change";

/// Kills the follower with this number, and changes what it finds at its next start.
type Change = fn(&mut Members, usize);

fn set(members: &Members, key: &str, value: &str) {
    ask(members, members.leader(), &json!({"set": {"key": key, "value": value}}));
    members.wait_until_whole();
}

/// Applies `change` to a follower twice: while both other members run, and while only one of them runs.
fn assert_noticed(change: Change) {
    let mut members = Members::start_with_production_timers();
    members.wait_until_whole();
    set(&members, "marker", MARKER);
    for has_majority in [true, false] {
        let victim = (members.leader() + 1) % MEMBERS;
        change(&mut members, victim);
        // After this write, both other members hold everything that the victim has acknowledged.
        ask(&members, victim, &json!({"set": {"key": "later", "value": has_majority.to_string()}}));
        let other = (0..MEMBERS).find(|number| ![victim, members.leader()].contains(number)).unwrap();
        if !has_majority {
            members.take(other).kill();
            assert_exits_and_keeps_its_data(&members, victim);
            members.start_one(other);
            ask(&members, other, &json!({"get": {"key": "marker"}}));
        }
        members.start_one(victim);
        members.wait_until_whole();

        // The remaining members have a majority only if the victim votes.
        members.take(other).kill();
        set(&members, "last", "v");
        assert_eq!(ask(&members, victim, &json!({"get": {"key": "marker"}})), MARKER);
        assert_eq!(ask(&members, victim, &json!({"get": {"key": "later"}})), has_majority.to_string());
        members.start_one(other);
        members.wait_until_whole();
    }
}

fn assert_exits_and_keeps_its_data(members: &Members, victim: usize) {
    let file = members.directory.path().join("termination");
    let (code, _, log) = output(members.command(victim).arg("--termination-log").arg(&file));
    assert!(code.is_some_and(|code| code != 0), "{code:?}: {log}");
    let termination = std::fs::read_to_string(file).unwrap();
    assert!(termination.starts_with("failure: ") && termination.contains("majority"), "no advice: {termination}");
    let search = Command::new("grep").args(["-rqF", MARKER]).arg(members.data(victim)).status().unwrap();
    assert!(search.success(), "the member has deleted its data: {log}");
}

fn revert_disk(members: &mut Members, victim: usize) {
    let disk = members.copy_disk(victim);
    (0..3).for_each(|_| set(members, "newer", "than the copy"));
    members.take(victim).kill();
    members.replace_disk(victim, disk);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn an_older_copy_of_a_members_disk_is_noticed() {
    assert_noticed(revert_disk);
}

/// Otherwise the member would take part with its old data, until the leader makes it exit.
#[test]
#[ignore = "needs root, for network namespaces"]
fn an_older_copy_is_noticed_at_the_start_even_if_dns_is_slow() {
    Network::with(|network| {
        let mut members = Members::start_in(tempfile::tempdir().unwrap(), Some(network));
        members.wait_until_whole();
        let victim = (members.leader() + 1) % MEMBERS;
        revert_disk(&mut members, victim);
        impair(&members, &[Impairment::DnsMs(1_200)]);
        members.start_one(victim);
        members.wait_until_whole();
        assert_eq!(ask(&members, victim, &json!({"get": {"key": "newer"}})), "than the copy");
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_copy_of_another_members_disk_is_noticed() {
    assert_noticed(|members, victim| {
        let disk = members.copy_disk((victim + 1) % MEMBERS);
        members.take(victim).kill();
        members.replace_disk(victim, disk);
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn old_data_at_a_new_address_is_noticed() {
    assert_noticed(|members, victim| {
        members.take(victim).kill();
        let port = members.peers[victim].port();
        members.peers[victim].set_port(port + 100);
        // The other members read the new list at their start.
        for number in (0..MEMBERS).filter(|number| *number != victim) {
            members.take(number).kill();
            members.start_one(number);
        }
    });
}

/// No member can know which side is right, and the user who deletes the wrong one loses a restore or the store.
#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn both_sides_name_both_choices_if_a_member_has_data_of_its_own() {
    let members = Members::start();
    members.wait_until_whole();
    members.take(0).kill();
    std::fs::remove_dir_all(members.data(0)).unwrap();
    members.listed.store(0, Ordering::SeqCst);
    members.start_one(0);
    ask(&members, 0, &json!({"set": {"key": "marker", "value": MARKER}}));
    members.take(0).stop();
    members.listed.store(MEMBERS, Ordering::SeqCst);
    members.start_one(0);

    for (member, choice) in [(0, "move this member's away"), (members.leader(), "move its data directory away")] {
        let problem = poll("the member names the conflict", || {
            members.status(member)["problem"].as_str().filter(|text| text.contains(" away")).map(str::to_owned)
        });
        assert!(problem.contains(choice) && problem.contains("of all other members away"), "{problem}");
    }

    (1..MEMBERS).for_each(|number| members.take(number).kill());
    (1..MEMBERS).for_each(|number| std::fs::remove_dir_all(members.data(number)).unwrap());
    (1..MEMBERS).for_each(|number| members.start_one(number));
    members.wait_until_whole();
    assert_eq!(ask(&members, 2, &json!({"get": {"key": "marker"}})), MARKER);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_damaged_member_file_is_noticed() {
    assert_noticed(|members, victim| {
        members.take(victim).kill();
        let file = members.data(victim).join("raft/member.json");
        let content = std::fs::read(&file).unwrap();
        std::fs::write(file, &content[..content.trim_ascii_end().len() / 2]).unwrap();
    });
}
