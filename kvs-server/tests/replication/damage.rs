//! Members of a group have flipped bits. The tests with two damaged members follow the runbook `KvsMembersDamaged`.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;

use kvs_testing::flip_a_bit;
use kvs_testing::resp::{Client, bulk};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll};

/// The key of each member that a test damages, and its value.
const RECORDS: [[&str; 2]; MEMBERS] = [["a", "first value"], ["b", "second value"], ["c", "third value"]];
/// The cause with which a member exits for its new copy.
const VERIFIED: &str = "the other members have verified theirs";

/// Writes so much that a clean stop leaves a checkpoint. The next start then reads no earlier record.
pub(super) fn age(members: &Members) {
    command(members, 0, &["SET", "filler", &"f".repeat(2 << 20)]);
    members.wait_until_whole();
    command(members, 0, &["SET", "last", "write"]);
}

/// Starts a group whose members have passed their first scrub, so that none finds later damage by itself.
fn scrubbed_group() -> Members {
    let members = Members::start_with_production_timers();
    for [key, value] in RECORDS {
        command(&members, 0, &["SET", key, value]);
        // A count waits until the member has applied the write, so each key gets a record of its own.
        (0..MEMBERS).for_each(|number| drop(command(&members, number, &["DBSIZE"])));
    }
    age(&members);
    (0..MEMBERS).for_each(|number| _ = wait_for_scrub(&members, number, 0));
    members
}

/// Waits for a pass that ends after this time, and returns its end.
fn wait_for_scrub(members: &Members, number: usize, after_ms: u64) -> u64 {
    poll("a pass of the scrub ends", || {
        let status: serde_json::Value = serde_json::from_str(&members.admin(number, "/status").1).unwrap();
        status["scrubbedAtMs"].as_u64().filter(|at| *at > after_ms)
    })
}

fn damage(members: &Members, number: usize) {
    flip_a_bit(&members.data(number), RECORDS[number][1]);
}

fn restart(members: &Members, number: usize) {
    members.take(number).stop();
    members.start_one(number);
}

fn wait_for_warnings(members: &Members, witness: usize, damaged: &[usize]) {
    let is_named =
        |number: &usize| members.warnings(witness).contains(&format!("{} has damaged", members.name(*number)));
    poll("the status names the damaged members", || damaged.iter().all(is_named).then_some(()));
    assert_eq!(members.with(witness, |it| it.metric("kvs_replication_damaged_members")), damaged.len() as f64);
}

fn empty(members: &Members, number: usize) {
    members.take(number).kill();
    fs::remove_dir_all(members.data(number)).unwrap();
}

fn assert_healed(members: &Members) {
    members.wait_until_whole();
    poll("the warnings end", || (0..MEMBERS).all(|number| members.warnings(number) == "null").then_some(()));
    for [key, value] in RECORDS.into_iter().chain([["last", "write"]]) {
        assert_eq!(command(members, 0, &["GET", key]), bulk(value));
    }
    for number in 0..MEMBERS {
        members.take(number).kill();
        assert_eq!(members.run_on_data(number, &["verify"]).0, Some(0));
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_damaged_member_votes_until_all_others_have_passed_a_scrub() {
    let members = scrubbed_group();
    let [intact, damaged, absent] = members.by_role();
    let first_pass = wait_for_scrub(&members, intact, 0);
    members.take(absent).kill();
    damage(&members, damaged);
    restart(&members, damaged);
    wait_for_warnings(&members, intact, &[damaged]);
    wait_for_scrub(&members, intact, first_pass);
    assert!(members.with(intact, |it| it.metric("kvs_engine_last_scrub_timestamp_seconds")) > 0.0);
    // A scan reads the damaged store, and a write needs the vote of its member.
    Client::connect(members.addrs[damaged]).run("SCAN 0");
    command(&members, damaged, &["SET", "later", "write"]);

    members.start_one(absent);
    members.restart_after_exit(damaged, VERIFIED);
    assert_healed(&members);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn two_damaged_members_keep_serving_and_are_replaced_one_at_a_time() {
    let members = scrubbed_group();
    let [leader, follower, intact] = members.by_role();
    // The leader finds its damage only because of the follower's report.
    [leader, follower].into_iter().for_each(|number| damage(&members, number));
    restart(&members, follower);
    wait_for_warnings(&members, intact, &[leader, follower]);
    poll("the intact member leads", || (members.leader() == intact).then_some(()));
    members.wait_until_whole();

    empty(&members, follower);
    members.start_one(follower);
    members.restart_after_exit(leader, VERIFIED);
    assert_healed(&members);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_store_that_two_damaged_members_have_stopped_is_recovered_without_a_loss() {
    let members = scrubbed_group();
    let [intact, damaged @ ..] = members.by_role();
    damaged.into_iter().for_each(|number| damage(&members, number));
    restart(&members, damaged[0]);
    wait_for_warnings(&members, intact, &damaged);
    command(&members, intact, &[&["MSET", "fatal", "write"], RECORDS.as_flattened()].concat());
    for (status, log) in damaged.map(|number| members.take(number).wait()) {
        assert!(status.code() == Some(65) && log.contains("start this member again"), "{log}");
    }
    poll("the status has the last entries", || members.warnings(intact).contains("its last entry is").then_some(()));
    wait_for_warnings(&members, intact, &damaged);

    let (_, _, log) = crate::support::output(&mut members.command(damaged[1]));
    assert!(crate::support::has_line_with(&log, &["its last entry is", "KvsMembersDamaged"]), "{log}");

    // Without an intact member, this would be the way out.
    let (code, refusal) = members.run_on_data(damaged[0], &["repair"]);
    assert!(code == Some(2) && refusal.contains("new copy"), "{refusal}");
    assert!(members.run_on_data(damaged[0], &["recover"]).1.contains("this member has damaged data"));
    let (code, report) = members.run_on_data(damaged[0], &["repair"]);
    assert!(code != Some(2) && report.contains("would save: "), "{report}");

    damaged.into_iter().for_each(|number| fs::remove_dir_all(members.data(number)).unwrap());
    assert_eq!(members.run_on_data(intact, &["recover"]).0, Some(0));
    members.take(intact).kill();
    members.start_all();
    assert_eq!(command(&members, 0, &["GET", "fatal"]), bulk("write"));
    assert_healed(&members);
}
