//! Runs every query of the dashboards and every expression of the rules on a real Prometheus. The metrics come from the
//! operator's code and from real servers under load. A query without a result fails the test. The exceptions are the
//! queries of panels with `may_be_empty`, and the complete expressions of alerts. The test also checks the metrics with
//! promtool, counts the series and measures the duration of scrapes.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

mod pictures;
mod tiles;

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, SystemTime};

use crate::support::kubernetes::complete_backup;
use crate::support::{Background, Operator, Server, WAIT_LIMIT, get, say, time_of, until};
use kube::runtime::{reflector, watcher};
use kvs_load::load::Pace;
use kvs_load::{Group, Wire};
use kvs_monitoring::ask;
use kvs_monitoring::dashboards;
use kvs_monitoring::metrics::all;
use kvs_monitoring::picture;
use kvs_monitoring::prometheus::{Prometheus, tool};
use kvs_monitoring::rules::rule_file;
use kvs_operator::crd::{KvsBackup, KvsStore};
use serde_json::json;
use tempfile::tempdir;

/// The maximum number of series that one server may export.
const MAX_SERIES: usize = 700;
/// The number of scrapes whose duration the test measures.
const SCRAPES: usize = 100;
/// Long enough for a busy machine. If a scrape takes longer, the server's series are missing until the next one.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(4);
/// The dashboards compute rates over this time, which holds several scrapes.
const RANGE: &str = "30s";
/// Divides the durations in rules, so that five minutes become [`RANGE`].
const SCALE: u32 = 10;
/// The time that the picture shows. It computes rates over a sixth of that.
const PICTURE_SECONDS: u32 = 180;

/// Checks the metrics in `text` with promtool, and returns promtool's findings.
fn judge(text: &str) -> String {
    let mut promtool = Command::new(tool("promtool").unwrap())
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    promtool.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = promtool.wait_with_output().unwrap();
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// A reflector cache with some stores in each state.
fn stores() -> reflector::Store<KvsStore> {
    let (reader, mut writer) = reflector::store();
    let states: [(u64, [[&str; 3]; 2]); 5] = [
        (5, [["Available", "True", "MembersAnswer"], ["Ready", "True", "AsAsked"]]),
        (1, [["Available", "False", "Unschedulable"], ["Ready", "False", "Unschedulable"]]),
        (2, [["Available", "True", "MembersAnswer"], ["Paused", "True", "Asked"]]),
        (3, [["Available", "False", "Hibernated"], ["Ready", "False", "Hibernated"]]),
        (1, [["Available", "False", "Standby"], ["Following", "True", "Standby"]]),
    ];
    for (state, (count, conditions)) in states.iter().enumerate() {
        let conditions = conditions.map(|[kind, status, reason]| {
            let time = "2026-01-01T00:00:00Z";
            json!({"type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": time})
        });
        for number in 0..*count {
            let store = json!({
                "apiVersion": "kvs.aryavarth.io/v1alpha1",
                "kind": "KvsStore",
                "metadata": {"name": format!("store-{state}-{number}"), "namespace": "shop"},
                "spec": if state == 3 { json!({"desiredState": "Hibernated"}) } else { json!({}) },
                "status": {"conditions": conditions},
            });
            writer.apply_watcher_event(&watcher::Event::Apply(serde_json::from_value(store).unwrap()));
        }
    }
    reader
}

/// A reflector cache in which the store `orders` has a recent backup and an old one.
fn backups() -> reflector::Store<KvsBackup> {
    let (reader, mut writer) = reflector::store();
    for (name, ended) in [("recent", "1 hour ago"), ("old", "9 days ago")] {
        let backup = serde_json::from_value(complete_backup(name, &time_of(ended))).unwrap();
        writer.apply_watcher_event(&watcher::Event::Apply(backup));
    }
    reader
}

/// Sends failing requests and counts work of the operator, until the result is dropped. A thread does that, so that no
/// rate falls to zero while a slow machine runs the queries.
fn make_trouble(server: &Server, operator: &Operator) -> mpsc::Sender<()> {
    const WRONG: &str =
        "{\"rm\":{\"key\":\"nobody\"}}\n{\"frob\":{}}\n{\"scan\":{\"limit\":10}}\n{\"exists\":{\"key\":\"k\"}}\n";
    let (addr, metrics) = (server.addr, Arc::clone(&operator.metrics));
    let (running, stopped) = mpsc::channel();
    std::thread::spawn(move || {
        let error = kvs_operator::error::Error::TimedOut { action: "a test".into() };
        let mut turn = 0_u64;
        while stopped.recv_timeout(Duration::from_millis(100)) == Err(mpsc::RecvTimeoutError::Timeout) {
            // If these requests never arrive, the test reports the queries without a result.
            let _ = crate::support::ask(addr, WRONG);
            metrics.count_reconcile(Duration::from_millis(2 + turn % 7), (turn % 20 == 19).then_some(&error));
            metrics.count_write("StatefulSet", "apply", Ok(()));
            metrics.count_watch_error("Pod");
            turn += 1;
        }
    });
    running
}

#[test]
#[ignore = "needs Prometheus"]
fn every_query_has_a_result_and_the_metrics_are_well_formed_under_load() {
    let directory = tempdir().unwrap();
    let arguments = [
        "--pool",
        "sharedQueue",
        "--threads",
        "2",
        "--compaction-threshold-bytes",
        "65536",
        "--limits-slow-request-ms",
        "5",
        "--redeliver",
        "queue:*",
    ];
    let mut server = Server::start("orders", None, None, &arguments);
    server.run();
    // A group of three members provides the metrics of replication, of shards, of queues and of the archive.
    let group = Server::group("users", None, &["--shards-count", "1", "--queues", "events"]);
    let create_group = || group[0].ask("XGROUP CREATE events mail 0 MKSTREAM\r\n").ok();
    until("the stream has a group", || create_group().filter(|reply| reply.contains("BUSYGROUP")));
    let _archiver = group[0].archive(&directory.path().join("target"));
    let operator = Operator::start();
    operator.metrics.count_stores_of(stores());
    operator.metrics.count_backups_of(backups(), reflector::store().0);
    let mut targets = vec![server.target(), operator.target()];
    targets.extend(group.iter().map(Server::target));
    let prometheus =
        Prometheus::start_scraping_every(SCRAPE_INTERVAL, directory.path(), &targets, &rule_file(SCALE)).unwrap();

    // Generate four kinds of load: reads, overwrites (to trigger compaction), replicated writes and failing requests.
    let load = [
        Background::start(server.addr, Wire::JsonLines, vec![Group::gets(4, 4, 2_000).at(Pace::PerSecond(2_000.0))]),
        Background::start(server.addr, Wire::Resp, vec![Group::sets(4, 8, 2_000).at(Pace::PerSecond(1_000.0))]),
        Background::start(group[0].addr, Wire::Resp, vec![Group::sets(1, 1, 10).at(Pace::PerSecond(20.0))]),
    ];
    let _trouble = make_trouble(&server, &operator);
    until("a compaction has run", || {
        let runs = prometheus.api.query("kvs_compaction_runs_total{result=\"ok\"} > 0").unwrap();
        (!runs.is_empty()).then_some(())
    });
    // Retry, because a scrape or a rule may be late.
    let deadline = Instant::now() + WAIT_LIMIT;
    let questions = loop {
        std::thread::sleep(SCRAPE_INTERVAL);
        let mut asked = ask::everything(&prometheus.api, SCALE, RANGE).unwrap();
        for metric in all() {
            let name = if matches!(metric.kind, kvs_protocol::metric::Kind::Histogram { .. }) {
                format!("{}_count", metric.name)
            } else {
                metric.name.to_owned()
            };
            if prometheus.api.query(&name).unwrap().is_empty() {
                asked.silent.push(format!("{name}, which every scrape should have"));
            }
        }
        // These panels may be empty, but not with a group and failing requests.
        let overview = dashboards::ALL[0];
        let panels = overview.panels.iter().filter(|panel| panel.may_be_empty);
        for query in panels.flat_map(|panel| panel.queries).map(|(query, _)| overview.filled_in(query, RANGE)) {
            if !prometheus.api.query(&query).unwrap().iter().any(|series| series.points[0].1.is_finite()) {
                asked.silent.push(query);
            }
        }
        if asked.silent.is_empty() {
            break asked.questions;
        }
        assert!(Instant::now() < deadline, "queries without a result:\n{}", asked.silent.join("\n"));
    };

    until("the tiles show the real servers", || {
        let text =
            picture::draw_part(dashboards::ALL[0], &prometheus.api, PICTURE_SECONDS, SystemTime::now(), 1).unwrap();
        // The operator reports one more store, which has no pod.
        let has_tiles =
            [">4 of 5<", ">none in store-1-0<", ">no TLS<", ">not every store<"].iter().all(|tile| text.contains(tile));
        let has_lines = text.matches("<path ").count() > 5 && text.ends_with("</svg>\n");
        (has_tiles && has_lines && !text.contains(">idle<") && !text.contains(">no data<")).then_some(())
    });

    let mut took = Vec::new();
    let mut text = String::new();
    for _ in 0..SCRAPES {
        let begin = Instant::now();
        text = get(server.admin_addr, "/metrics")
            .unwrap_or_else(|| panic!("no response; the server's log: {}", server.log()));
        took.push(begin.elapsed());
    }
    took.sort();
    let series = text.lines().filter(|line| !line.starts_with('#')).count();
    assert!(series <= MAX_SERIES, "{series} series");
    assert_eq!(judge(&text), "", "promtool rejects the server's metrics");
    let of_member = get(group[0].admin_addr, "/metrics").unwrap();
    assert_eq!(judge(&of_member), "", "promtool rejects a member's metrics");
    assert_eq!(judge(&get(operator.addr, "/metrics").unwrap()), "", "promtool rejects the operator's metrics");
    say(&format!(
        "{questions} queries; {series} series of a server; a scrape under load takes {:.1} ms, p99 {:.1} ms",
        took[SCRAPES / 2].as_secs_f64() * 1e3,
        took[SCRAPES * 99 / 100].as_secs_f64() * 1e3
    ));
    drop(load);
}
