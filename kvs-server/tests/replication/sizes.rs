//! The largest permitted writes, and the size of the Raft log while a member is down.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::replication::clients::ask;
use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::{Impairment, impair};
use crate::replication::network::Network;
use crate::support::say;
use kvs_testing::resp::{Client, Reply, bulk, ok};

const MIB: usize = 1024 * 1024;
/// The number of values of 1 MiB in the largest transaction that the default limits permit.
const VALUES: usize = 15;
/// The size of the Raft log that docs/production.md tells users to plan for.
const LOG_LIMIT_MIB: u64 = 300;
/// How much the test writes while a member is down.
const WRITTEN_MIB: usize = 1_000;

/// Sends the largest transaction to a member, and returns how long `EXEC` took.
fn write_transaction(members: &Members, number: usize, byte: u8) -> Duration {
    let (mut client, value) = (Client::connect(members.addrs[number]), vec![byte; MIB]);
    assert_eq!(client.ask(&["MULTI"]), ok());
    for key in 0..VALUES {
        assert_eq!(client.ask(&[b"SET", key.to_string().as_bytes(), &value]), Reply::Word("QUEUED".into()));
    }
    let begin = Instant::now();
    assert_eq!(client.ask(&["EXEC"]), Reply::Array(vec![ok(); VALUES]));
    let took = begin.elapsed();
    assert!(client.ask(&["GET", "0"]) == bulk(value), "the value differs");
    took
}

fn assert_large_writes_cause_no_election(members: &Members) {
    members.wait_until_whole();
    let (term, leader) = (members.term(), members.leader());
    for (role, number) in [("the leader", leader), ("a follower", (leader + 1) % MEMBERS)] {
        // JSON needs six bytes for a zero byte, and base64 for a byte that is not UTF-8.
        let times = [0, 0xff, b'v'].map(|byte| write_transaction(members, number, byte));
        members.wait_until_whole();
        let elections = members.term() - term;
        say(&format!("transactions of {VALUES} MiB on {role} took {times:.1?}; {elections} elections"));
        assert_eq!(elections, 0);
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn the_largest_transactions_cause_no_election() {
    assert_large_writes_cause_no_election(&Members::start_with_production_timers());
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn the_largest_transactions_cause_no_election_with_round_trips_of_50_ms() {
    Network::with(|network| {
        let members = Members::start_in(tempfile::tempdir().unwrap(), Some(network));
        impair(&members, &[Impairment::RoundTripMs(50)]);
        // TCP's BBR remembers the shortest round trip for 10 s, and would send only 0.5 MB a second meanwhile.
        std::thread::sleep(Duration::from_secs(12));
        assert_large_writes_cause_no_election(&members);
    });
}

/// The disk space of a member's Raft log.
fn log_mib(members: &Members, number: usize) -> u64 {
    let files = std::fs::read_dir(members.data(number).join("raft/log")).unwrap();
    // The member may delete a file at any time.
    files.filter_map(|file| Some(file.ok()?.metadata().ok()?.blocks() * 512)).sum::<u64>() / MIB as u64
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn the_log_stays_within_its_documented_size_while_a_member_is_down() {
    let members = Members::start_with_production_timers();
    members.wait_until_whole();
    let down = members.leader();
    members.take(down).kill();
    let (running, mut largest) = ([1, 2].map(|step| (down + step) % MEMBERS), 0);
    let set = json!({"set": {"key": "k", "value": "v".repeat(MIB)}});
    for written in 0..WRITTEN_MIB {
        ask(&members, members.leader(), &set);
        largest = running.iter().map(|number| log_mib(&members, *number)).fold(largest, u64::max);
        assert!(largest <= LOG_LIMIT_MIB, "a log has {largest} MiB after writes of {written} MiB");
    }
    say(&format!("{WRITTEN_MIB} MiB written while a member was down; the largest log had {largest} MiB"));
    members.start_one(down);
    members.wait_until_whole();
    assert!(ask(&members, down, &json!({"get": {"key": "k"}})) == set["set"]["value"], "the value differs");
}
