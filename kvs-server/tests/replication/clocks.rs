//! A member's clock is wrong for a moment. Only the leader's clock decides when keys expire, and only if others agree.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::take_permit;
use serde_json::json;

use crate::replication::clients::{ask, command};
use crate::replication::group::{MEMBERS, Members, poll};
use crate::replication::impairments::{Impairment, impair};
use crate::support::{has_line_with, until};
use kvs_testing::resp::{Reply, bulk};

/// The time to live of all keys. It is longer than the test, and shorter than the error of the clock.
const TTL_SECONDS: i64 = 600;
const ERROR_SECONDS: i32 = 3_600;

/// Sets a key with the time to live through a member.
fn set(members: &Members, number: usize, key: &str) {
    command(members, number, &["SET", key, "v", "EX", &TTL_SECONDS.to_string()]);
}

/// Describes each way in which a member shows that one of `keys` has expired, or expires at the wrong time.
fn wrong_expiries(members: &Members, number: usize, keys: &[&str]) -> Vec<String> {
    let mut wrong = Vec::new();
    for key in keys {
        let [value, listed, ttl] = ["GET", "KEYS", "TTL"].map(|name| command(members, number, &[name, key]));
        let is_right = matches!(ttl, Reply::Number(seconds) if (1..=TTL_SECONDS + 1).contains(&seconds));
        if !is_right || value != bulk("v") || listed != Reply::Array(vec![bulk(key)]) {
            wrong.push(format!("member {number}, {key}: GET {value:?}, KEYS {listed:?}, TTL {ttl:?}"));
        }
    }
    wrong
}

/// Waits until the leader's metric shows this offset of a member's clock.
fn wait_for_offset(members: &Members, leader: usize, number: usize, seconds: i32) {
    let series = format!("kvs_replication_clock_offset_seconds{{member=\"{}\"}} ", members.name(number));
    poll(&format!("the metric shows an offset of {seconds} s"), || {
        let text = members.admin(leader, "/metrics").1;
        let offset: f64 = text.lines().find_map(|line| line.strip_prefix(&series))?.parse().unwrap();
        ((offset - f64::from(seconds)).abs() < 5.0).then_some(())
    });
}

/// Moves a follower's clock and corrects it. Returns `None` if a busy machine caused an election, because the wrong
/// clock may then have been the leader's.
fn try_with_wrong_clock(error_seconds: i32) -> Option<()> {
    let members = Members::start();
    members.wait_until_whole();
    let (term, leader) = (members.term(), members.leader());
    let [wrong, other] = [1, 2].map(|step| (leader + step) % MEMBERS);
    let keys = ["before", "during", "after"];
    set(&members, leader, "before");

    let offsets = std::array::from_fn(|number| if number == wrong { error_seconds.into() } else { 0 });
    impair(&members, &[Impairment::ClockSeconds(offsets)]);
    set(&members, wrong, "during");
    let found = [leader, wrong].map(|number| wrong_expiries(&members, number, &keys[..2])).concat();
    (members.term() == term).then(|| assert_eq!(found, [""; 0], "while the clock is wrong"))?;
    wait_for_offset(&members, leader, wrong, error_seconds);
    until("a member warns about the clock", || {
        let warns = |number| has_line_with(&members.with(number, |process| process.log()), &["WARN", "clock"]);
        (0..MEMBERS).any(warns).then_some(())
    });
    impair(&members, &[]);
    (members.term() == term).then(|| wait_for_offset(&members, leader, wrong, 0))?;
    set(&members, wrong, "after");
    assert_eq!([leader, wrong].map(|number| wrong_expiries(&members, number, &keys)).concat(), [""; 0]);

    // `other` misses a write, so the next leader is the member whose clock was wrong.
    members.take(other).kill();
    ask(&members, leader, &json!({"set": {"key": "missed", "value": "v"}}));
    members.take(leader).kill();
    members.start_one(other);
    assert_eq!([wrong, other].map(|number| wrong_expiries(&members, number, &keys)).concat(), [""; 0]);
    Some(())
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_followers_clock_that_is_ahead_is_reported_and_changes_no_expiry() {
    take_permit();
    until("the test runs without an election", || try_with_wrong_clock(ERROR_SECONDS));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_followers_clock_that_is_behind_is_reported_and_changes_no_expiry() {
    take_permit();
    until("the test runs without an election", || try_with_wrong_clock(-ERROR_SECONDS));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_step_of_the_leaders_clock_expires_keys_only_with_the_other_clocks() {
    let members = Members::start();
    members.wait_until_connected();
    let [leader, follower, _] = members.by_role();
    set(&members, leader, "before");

    let offsets = std::array::from_fn(|number| if number == leader { ERROR_SECONDS.into() } else { 0 });
    impair(&members, &[Impairment::ClockSeconds(offsets)]);
    wait_for_offset(&members, leader, follower, -ERROR_SECONDS);
    let end = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() + TTL_SECONDS;
    command(&members, follower, &["SET", "absolute", "v", "EXAT", &end.to_string()]);
    assert_eq!([leader, follower].map(|it| wrong_expiries(&members, it, &["before", "absolute"])).concat(), [""; 0]);

    impair(&members, &[Impairment::ClockSeconds([ERROR_SECONDS.into(); MEMBERS])]);
    poll("the key expires", || (command(&members, follower, &["GET", "before"]) == Reply::Nil).then_some(()));
}
