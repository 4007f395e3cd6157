//! Tests the alerts and the panels of a store with two shards. First shard 1 is missing, and then shard 0.

use kvs_monitoring::dashboards;
use kvs_monitoring::prometheus::Prometheus;
use kvs_monitoring::rules::rule_file;
use kvs_testing::{Group, free_address};
use tempfile::tempdir;

use super::{SCALE, SHARD_ALERTS};
use crate::support::{Server, until};

#[test]
#[ignore = "needs Prometheus"]
fn a_missing_shard_raises_the_alerts_of_shards() {
    let directory = tempdir().unwrap();
    let peers = [(); 2].map(|()| free_address().to_string());
    let shard = |name, peer: &str, flags: &[&str]| {
        let mut server = Server::start(name, None, None, flags);
        server.join(&Group::at([peer]), 0);
        server
    };
    let mut second = shard("orders-s1", &peers[1], &["--shards-number", "1"]);
    let mut first = shard("orders", &peers[0], &["--config", "{directory}/kvs.yaml"]);
    let (file, groups) =
        (first.directory().join("kvs.yaml"), format!("{}={},{}={}", first.addr, peers[0], second.addr, peers[1]));
    let set_count = |count| std::fs::write(&file, format!("shards: {{count: {count}, groups: '{groups}'}}")).unwrap();
    set_count(1);
    first.run();
    assert!(first.ask("{\"set\":{\"key\":\"k\",\"value\":\"v\"}}\n").unwrap().contains("\"ok\""));
    second.run();
    let prometheus =
        Prometheus::start(directory.path(), &[first.target(), second.target()], &rule_file(SCALE)).unwrap();
    second.kill();
    set_count(2);
    first.signal(rustix::process::Signal::HUP);
    let firing = || {
        let alerts = prometheus.api.firing().unwrap();
        let alerts = alerts.iter().filter(|alert| SHARD_ALERTS.contains(&alert.label("alertname")));
        alerts.map(|alert| format!("{} {}", alert.label("alertname"), alert.label("kvsstore"))).collect::<Vec<_>>()
    };
    until("the move is stuck", || (firing() == ["KvsShardMoveStuck orders"]).then_some(()));

    second.run();
    until("shard 1 has its slots", || (second.metric("kvs_shard_slots{shard=\"1\"}") == 8192.0).then_some(()));
    until("the alerts resolve", || firing().is_empty().then_some(()));
    let overview = dashboards::ALL[0];
    let queries = overview.panels.iter().flat_map(|panel| panel.queries);
    // The tile of the backups uses the shards only to leave them out.
    let is_of_shards = |expression: &str| expression.contains("kvs_shard_") && !expression.contains("kvs_operator_");
    for (expression, _) in queries.filter(|(expression, _)| is_of_shards(expression)) {
        let lines = if expression.contains("shard=\"0\"") { 1 } else { 2 };
        // Choosing the store in the dashboard selects all its shards.
        let query = overview.filled_in(expression, "10s").replace("(.*)", "(orders)");
        until(&query, || (prometheus.api.query(&query).unwrap().len() == lines).then_some(()));
    }

    first.kill();
    until("slots have no owner", || (firing() == ["KvsSlotsWithoutOwner orders"]).then_some(()));
    first.run();
    until("the alert resolves", || firing().is_empty().then_some(()));
}
