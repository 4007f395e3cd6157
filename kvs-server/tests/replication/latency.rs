//! Groups with distant members, slow disks, slow connections and slow DNS. The short tests check that such a group
//! replaces its leader at all. The slow tests also check times, so they need a machine that is otherwise idle.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::time::{Duration, Instant};

use serde_json::json;

use crate::replication::clients::{ask, work_during};
use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::Impairment::{self, ConnectMs, DnsDown, DnsMs, FsyncMs, RoundTripMs};
use crate::replication::impairments::impair;
use crate::replication::network::Network;
use crate::support::say;

/// The longest failover with default settings.
const FAILOVER: Duration = Duration::from_secs(5);
/// The number of failovers that a slow test measures.
const FAILOVERS: usize = 3;
/// How long a slow test watches a group without a fault: once while it is idle, and once under writes.
const WATCH: Duration = Duration::from_secs(10);
/// The setting for members that are four times as distant as the default allows.
const DISTANT: &[&str] = &["--replication-round-trip-ms", "200"];

fn start(network: Network, arguments: &[&'static str], impairments: &[Impairment]) -> Members {
    let mut members = Members::new(tempfile::tempdir().unwrap(), Some(network), MEMBERS);
    members.arguments = arguments.to_vec();
    impair(&members, impairments);
    members.start_all();
    members.wait_until_whole();
    members
}

/// Writes through a member, and returns the time until a write is acknowledged.
fn write(members: &Members, number: usize) -> Duration {
    let begin = Instant::now();
    ask(members, number, &json!({"set": {"key": "k", "value": "v"}}));
    begin.elapsed()
}

/// Kills the leader. Returns its number, and the time until another member acknowledges a write.
fn fail_over(members: &Members) -> (usize, Duration) {
    let leader = members.leader();
    members.take(leader).kill();
    (leader, write(members, (leader + 1) % MEMBERS))
}

/// Checks that an impaired group replaces its leader, and that the old leader rejoins. A write must take at least
/// `least_write_ms`, which shows that the impairment has an effect.
fn assert_fails_over(arguments: &[&'static str], impairment: Impairment, least_write_ms: u64) {
    Network::with(|network| {
        let members = start(network, arguments, &[]);
        impair(&members, &[impairment]);
        assert!(write(&members, 0) >= Duration::from_millis(least_write_ms));
        members.start_one(fail_over(&members).0);
        members.wait_until_whole();
    });
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn a_group_fails_over_with_round_trips_of_50_ms() {
    assert_fails_over(&[], RoundTripMs(50), 50);
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn a_group_fails_over_with_round_trips_of_200_ms_and_the_setting() {
    assert_fails_over(DISTANT, RoundTripMs(200), 200);
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn a_group_fails_over_with_fsyncs_of_250_ms() {
    assert_fails_over(&[], FsyncMs([250; MEMBERS]), 250);
}

#[test]
#[ignore = "needs root, for network namespaces"]
fn a_group_fails_over_with_slow_connections() {
    assert_fails_over(&[], ConnectMs(400), 0);
}

/// Checks that an impaired group has no election without a fault, and that each failover takes at most `limit`. Members
/// start with the impairments `at_start`.
fn assert_stable(arguments: &[&'static str], at_start: &[Impairment], impairments: &[Impairment], limit: Duration) {
    Network::with(|network| {
        let members = start(network, arguments, at_start);
        impair(&members, impairments);
        let term = members.term();
        std::thread::sleep(WATCH);
        work_during(&members, |_| std::thread::sleep(WATCH));
        let elections = members.term() - term;
        let failovers = [(); FAILOVERS].map(|()| {
            let (killed, took) = fail_over(&members);
            impair(&members, at_start);
            members.start_one(killed);
            members.wait_until_whole();
            // Gives the restarted member the time to connect to the other follower.
            std::thread::sleep(FAILOVER);
            impair(&members, impairments);
            took
        });
        say(&format!("{impairments:?}: {elections} elections in {:?}; failovers took {failovers:.1?}", WATCH * 2));
        assert_eq!(elections, 0, "elections without a fault");
        assert!(failovers.iter().all(|took| *took <= limit), "a failover took more than {limit:?}");
    });
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_group_is_stable_with_round_trips_of_50_ms() {
    assert_stable(&[], &[RoundTripMs(50)], &[RoundTripMs(50)], FAILOVER);
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_group_is_stable_with_round_trips_of_200_ms_and_the_setting() {
    assert_stable(DISTANT, &[RoundTripMs(200)], &[RoundTripMs(200)], FAILOVER * 4);
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_group_is_stable_with_fsyncs_of_250_ms() {
    assert_stable(&[], &[FsyncMs([250; MEMBERS])], &[FsyncMs([250; MEMBERS])], FAILOVER);
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_group_is_stable_with_slow_connections_and_slow_dns() {
    assert_stable(&[], &[ConnectMs(400), DnsMs(2_000)], &[ConnectMs(400), DnsMs(2_000)], FAILOVER);
}

#[test]
#[ignore = "slow; make test-long SUITE=member-faults runs it"]
fn a_group_is_stable_while_dns_is_down() {
    assert_stable(&[], &[], &[DnsDown], FAILOVER);
}
