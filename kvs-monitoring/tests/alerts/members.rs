//! Tests the alerts of replicated stores with three servers. One test moves the clock of one server, pauses it, and
//! kills another.

use kvs_load::{Group, Wire};
use kvs_monitoring::prometheus::Prometheus;
use kvs_monitoring::rules::{ALERTS, rule_file, spelled};
use rustix::process::Signal;
use tempfile::tempdir;

use super::{REPLICATION_ALERTS, SCALE};
use crate::support::{Background, Server, disk_library, until};

#[test]
#[ignore = "needs Prometheus"]
fn failed_members_raise_the_replication_alerts() {
    let directory = tempdir().unwrap();
    let mut group = Server::group("member", Some(&disk_library(directory.path())), &[]);
    let prometheus =
        Prometheus::start(directory.path(), &group.each_ref().map(Server::target), &rule_file(SCALE)).unwrap();
    let is_firing = |name: &str| prometheus.api.firing().unwrap().iter().any(|alert| alert.label("alertname") == name);

    // An alert fires only after its `for` duration, so query the expressions too. A rate requires two samples.
    let has_result = |expression: &str| !prometheus.api.query(&spelled(expression, SCALE)).unwrap().is_empty();
    until("no replication alert matches the healthy group", || {
        let is_scraped = has_result("count_over_time(kvs_replication_spare_members[@2m]) > 1");
        let mut alerts = ALERTS.iter().filter(|alert| REPLICATION_ALERTS.contains(&alert.name));
        (is_scraped && !alerts.any(|alert| has_result(alert.expression) || is_firing(alert.name))).then_some(())
    });

    // Move the leader to the front of the group.
    let leader =
        until("a leader is elected", || group.iter().position(|one| one.metric("kvs_replication_leader ") == 1.0));
    group.swap(0, leader);
    let [leader, paused, killed] = &mut group;

    paused.fault("clock -60");
    until("the clocks differ", || is_firing("KvsClocksDiffer").then_some(()));
    paused.fault("");

    let writes = Background::start(leader.addr, Wire::JsonLines, vec![Group::sets(4, 1, 1_000)]);
    paused.signal(Signal::STOP);
    // The alert needs a thousand entries. The deadline is for each hundred, because a machine may be slow.
    for entries in (100..=1_000).step_by(100) {
        until("the log grows", || has_result(&format!("kvs_replication_missing_entries > {entries}")).then_some(()));
    }
    until("a member is behind", || is_firing("KvsMemberBehind").then_some(()));
    until("the quorum is at risk", || is_firing("KvsQuorumAtRisk").then_some(()));
    drop(writes);

    killed.kill();
    // No client sends a request, because a Service or a load balancer avoids a member that is not ready.
    until("there is no leader", || is_firing("KvsNoLeader").then_some(()));
    until("the last member is not ready", || is_firing("KvsNotReady").then_some(()));

    paused.signal(Signal::CONT);
    killed.run();
    let mut alerts = REPLICATION_ALERTS.to_vec();
    alerts.push("KvsNotReady");
    until("the alerts resolve", || (!alerts.iter().any(|name| is_firing(name))).then_some(()));
}

#[test]
#[ignore = "needs Prometheus"]
fn the_intact_member_raises_the_alert_about_two_damaged_ones() {
    let directory = tempdir().unwrap();
    let [intact, running, mut restarted] = Server::group("damaged", None, &[]);
    let prometheus = Prometheus::start(directory.path(), &[intact.target()], &rule_file(SCALE)).unwrap();
    // After the long value, a stop leaves a checkpoint, so the next start does not read the damaged record.
    for (key, value) in [("damaged", "gets damaged"), ("long", &"v".repeat(2 << 20)), ("last", "v")] {
        let set = format!("{{\"set\":{{\"key\":\"{key}\",\"value\":\"{value}\"}}}}\n");
        until("a write succeeds", || intact.ask(&set).ok().filter(|response| response.contains("\"ok\"")));
    }
    for member in [&running, &restarted] {
        until("the member has all writes", || member.ask("{\"count\":{}}\n").ok().filter(|it| it.contains("\"ok\"")));
        kvs_testing::flip_a_bit(member.data(), "gets damaged");
    }
    restarted.signal(Signal::TERM);
    restarted.wait();
    restarted.run();
    until("the alert fires", || {
        prometheus.api.firing().unwrap().into_iter().find(|alert| alert.label("alertname") == "KvsMembersDamaged")
    });
}
