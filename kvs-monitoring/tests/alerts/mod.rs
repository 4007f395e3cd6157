//! Tests the alerts with real faults. A real Prometheus scrapes real servers and evaluates the production rules, with
//! all durations divided by 60. Each fault must raise its expected alerts. Any other critical alert fails the test,
//! unless it is related to an expected alert. The alerts must resolve after the fault.
//!
//! Each fault runs on a single server, and on the first member of a group. The short version of the tests runs a few
//! faults. The long version, `KVS_TORTURE=full` (make torture-alerts), runs all faults; it needs root, because it mounts
//! loopback file systems. `KVS_FAULTS=full-disk,flood` runs only the named faults, for development.
#![allow(clippy::unwrap_used, unreachable_pub, reason = "a panic fails the test and names the line")]

mod archive;
mod clients;
mod effects;
mod faults;
mod member_faults;
mod members;
mod panicking;
mod shards;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::{Duration, Instant};

use crate::support::kubernetes::{Kubernetes, OperatorProcess};
use crate::support::{Operator, Server, WAIT_LIMIT, disk_library, promtool, say, until};
use faults::{Effect, Fault, Scene};
use kvs_monitoring::prometheus::{Prometheus, Series};
use kvs_monitoring::rules::{ALERTS, Severity, company, milliseconds, rule_file, unit_tests};
use kvs_torture::{FileSystem, LoopMount, is_full};
use tempfile::tempdir;

/// The divisor for all times in the rules.
const SCALE: u32 = 60;
/// The time without faults at the start of a run.
const WARM_UP: Duration = Duration::from_secs(4);
/// How long a fault continues after its last expected alert has fired, so that slower alerts can fire too.
const EXTRA_FAULT_TIME: Duration = Duration::from_secs(20);
/// Alerts whose rules cover hours or days. Even with scaled durations, they take minutes to resolve.
const LONG_RANGE_ALERTS: [&str; 3] = ["KvsErrorBudgetSlowBurn", "KvsLatencyBudgetSlowBurn", "KvsRestartsOften"];
/// Alerts about operators and missing targets. The operator test below and targets.rs cover them.
const NON_SERVER_ALERTS: [&str; 14] = [
    "KvsMetricsAbsent",
    "KvsStoreUnwatched",
    "KvsOperatorDown",
    "KvsOperatorNoLeader",
    "KvsOperatorTwoLeaders",
    "KvsOperatorReconcileErrors",
    "KvsOperatorStoresFailing",
    "KvsStoreNotReady",
    "KvsStoreDegraded",
    "KvsStandbyLate",
    "KvsOperatorWatchErrors",
    "KvsBackupFailed",
    "KvsBackupStoreReplaced",
    "KvsBackupLate",
];
/// Alerts of replicated stores. members.rs tests them.
const REPLICATION_ALERTS: [&str; 5] =
    ["KvsMembersDamaged", "KvsNoLeader", "KvsQuorumAtRisk", "KvsMemberBehind", "KvsClocksDiffer"];
/// Alerts of stores with shards. shards.rs tests them.
const SHARD_ALERTS: [&str; 2] = ["KvsSlotsWithoutOwner", "KvsShardMoveStuck"];
/// Alerts of stores with an archive. archive.rs tests them.
const ARCHIVE_ALERTS: [&str; 2] = ["KvsArchiveLate", "KvsArchiveGap"];
/// Alerts that fire without any injected fault if the test machine's own disk is nearly full.
const HOST_DISK_ALERTS: [&str; 2] = ["KvsDiskSpaceLow", "KvsDiskWillFill"];
/// Servers whose data is on a separate volume.
const OWN_VOLUME: [&str; 2] = ["full-disk", "filling-disk"];
/// Alerts about failed scrapes. An overloaded test machine can also raise them.
const UNREACHABLE: [&str; 4] = ["KvsDown", "KvsScrapesFailing", "KvsOperatorDown", "KvsMetricsAbsent"];

/// Alerts about slow requests, fsyncs or timers. An overloaded test machine can also raise them.
const SLOW: [&str; 6] = [
    "KvsRequestsHang",
    "KvsLatencyBudgetBurn",
    "KvsLatencyBudgetSlowBurn",
    "KvsFsyncSlow",
    "KvsFsyncVerySlow",
    "KvsCpuSaturated",
];

/// Whether the load average is more than twice the number of CPUs.
fn machine_is_overloaded() -> bool {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load: f64 = text.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(0.0);
    load > 2.0 * std::thread::available_parallelism().map_or(1.0, |cores| cores.get() as f64)
}

/// Whether a recent scrape took more than 0.4 s of its 0.5 s limit, for example because of builds on a small machine.
fn machine_is_too_slow(prometheus: &Prometheus) -> bool {
    let slow = prometheus.api.query("max(max_over_time(scrape_duration_seconds[15s])) > 0.4").unwrap();
    if let Some(series) = slow.first() {
        say(&format!("a scrape took {:.1} s, so the machine is overloaded", series.points[0].1));
    }
    !slow.is_empty()
}

/// The faults that the short version of the tests runs. None needs root, and each is of a different kind.
const SHORT: [&str; 3] = ["slow-disk", "bad-config", "flood"];
/// Faults whose clients saturate the CPUs. These faults run separately, because they would slow down the servers of
/// other faults.
const CPU_HEAVY: [&str; 3] = ["saturated", "rejecting", "guessing"];

/// The fault that the short version of the tests runs on a group.
const SHORT_ON_GROUPS: &str = "slow-disk";
/// A fault that can't run on a group, because it replaces the engine of a server.
const NOT_ON_GROUPS: &str = "panicking";
/// The number of groups in one run. More of them would overload a small machine.
const GROUPS_OF_RUN: usize = 5;

/// The stores that get the faults of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stores {
    SingleServers,
    Groups,
}

/// One test run: several simultaneous faults, and the Prometheus that monitors their servers.
struct Run<'a> {
    faults: &'a [&'a Fault],
    stores: Stores,
    prometheus: Prometheus,
    began: Instant,
    /// The time at which each alert of a fault first fired.
    raised: BTreeMap<(&'static str, &'static str), Duration>,
    /// The server name and alert name of every alert that fired.
    seen: BTreeSet<(String, String)>,
    /// Warnings that fired on a server but are unrelated to that server's fault.
    strangers: BTreeSet<(String, String)>,
}

impl Run<'_> {
    /// Checks the firing alerts once. Fails if no fault explains an alert, or if a critical alert is unrelated to the
    /// fault on that alert's server.
    fn watch(&mut self) {
        for alert in self.prometheus.api.firing().unwrap() {
            let (store, name) = (alert.label("kvsstore").to_owned(), alert.label("alertname").to_owned());
            let has = |fault: &&&Fault| fault.alerts.contains(&name.as_str());
            let of_store = self.faults.iter().find(|fault| fault.name == store);
            // An alert about all servers has no `kvsstore` label.
            let fault = if store.is_empty() { self.faults.iter().find(has) } else { of_store };
            if fault.as_ref().is_none_or(|fault| !has(fault)) && self.is_the_machine(&name, &store) {
                continue;
            }
            let Some(fault) = fault else {
                panic!("{alert:?} was not caused by a fault; scrapes: {:?}", self.prometheus.api.scrape_errors());
            };
            if let Some(own) = fault.alerts.iter().find(|own| **own == name) {
                let took = self.began.elapsed();
                self.raised.entry((fault.name, own)).or_insert(took);
            } else {
                let is_known = fault.alerts.iter().any(|own| company(own).contains(name.as_str()));
                let is_page = alert.label("severity") == Severity::Page.as_str();
                assert!(
                    is_known || !is_page,
                    "{name} pages for {store}, but is unrelated to {:?}: {alert:?}",
                    fault.alerts
                );
                // On small servers with little load, many faults raise additional warnings. Warnings do not page an
                // administrator, so they are only printed.
                if !is_known {
                    self.strangers.insert((fault.name.to_owned(), name.clone()));
                }
            }
            self.seen.insert((fault.name.to_owned(), name));
        }
    }

    /// Records the expected alerts that fire while a fault is being set up. Ignores other alerts, because the setup
    /// itself can cause them. For example, one setup stops a server in order to damage its data.
    fn note(&mut self) {
        for alert in self.prometheus.api.firing().unwrap() {
            let (store, name) = (alert.label("kvsstore"), alert.label("alertname"));
            for fault in self.faults.iter().filter(|fault| ["", fault.name].contains(&store)) {
                for own in fault.alerts.iter().filter(|own| **own == name) {
                    self.raised.entry((fault.name, own)).or_insert(self.began.elapsed());
                }
            }
        }
    }

    /// Whether the test machine may have caused an alert.
    fn is_the_machine(&self, name: &str, store: &str) -> bool {
        HOST_DISK_ALERTS.contains(&name) && !OWN_VOLUME.contains(&store)
            || SLOW.contains(&name) && machine_is_overloaded()
            // Three unoptimized members on one machine are slow to replicate large values.
            || name.starts_with("KvsLatencyBudget") && self.stores == Stores::Groups
            || UNREACHABLE.contains(&name) && machine_is_too_slow(&self.prometheus)
    }

    fn missing(&self) -> Vec<(&'static str, &'static str)> {
        let wanted = self.faults.iter().flat_map(|fault| fault.alerts.iter().map(|alert| (fault.name, *alert)));
        wanted.filter(|wanted| !self.raised.contains_key(wanted)).collect()
    }

    fn say(&self) {
        for ((name, alert), took) in &self.raised {
            let wait = ALERTS.iter().find(|found| found.name == *alert).unwrap().wait;
            let others: Vec<&str> = self
                .seen
                .iter()
                .filter(|(store, other)| store == name && other != alert)
                .map(|(_, other)| other.as_str())
                .collect();
            say(&format!(
                "{name:18} {alert:26} after {:5.1} s (for: {:.1} s), with {others:?}",
                took.as_secs_f64(),
                milliseconds(wait) as f64 / 1e3 / f64::from(SCALE)
            ));
        }
        for (name, ticket) in &self.strangers {
            say(&format!("{name:18} {ticket:26} is a ticket that is unrelated to the fault"));
        }
    }
}

/// Starts several faults, waits for their alerts, ends the faults, and waits until the alerts have resolved.
fn run_faults(faults: &[&Fault], stores: Stores) {
    let directory = tempdir().unwrap();
    let needs = |name: &str| faults.iter().any(|fault| fault.name == name);
    let mount = |megabytes| LoopMount::new(FileSystem::Ext4Ordered, megabytes).unwrap();
    let scene = Scene {
        library: disk_library(directory.path()),
        full: needs("full-disk").then(|| mount(if stores == Stores::Groups { 256 } else { 64 })),
        filling: needs("filling-disk").then(|| mount(260)),
        directory: directory.path().to_owned(),
    };
    let operator = Operator::start();
    let mut servers: Vec<Server> = faults.iter().map(|fault| (fault.server)(&scene)).collect();
    if stores == Stores::Groups {
        servers.iter_mut().for_each(Server::add_peers);
    }
    servers.iter_mut().for_each(Server::run);
    let peers = servers.iter().flat_map(|server| &server.peers);
    let mut targets: Vec<_> = servers.iter().chain(peers).map(Server::target).collect();
    targets.push(operator.target());
    let prometheus = Prometheus::start(directory.path(), &targets, &rule_file(SCALE)).unwrap();

    // Certificate alerts fire from the start. Wait for all other alerts to resolve, such as the alerts about missing
    // targets that fire before the first scrapes.
    let is_usual = |alert: &Series| {
        alert.label("kvsstore").ends_with("-certificate")
            || HOST_DISK_ALERTS.contains(&alert.label("alertname"))
            || UNREACHABLE.contains(&alert.label("alertname")) && machine_is_too_slow(&prometheus)
    };
    until("no alert fires", || prometheus.api.firing().unwrap().iter().all(is_usual).then_some(()));
    let calm_until = Instant::now() + WARM_UP;
    while Instant::now() < calm_until {
        for alert in prometheus.api.firing().unwrap() {
            assert!(is_usual(&alert), "{alert:?} fires without a fault");
        }
        std::thread::sleep(Duration::from_millis(100));
    }

    let began = Instant::now();
    let mut run = Run {
        faults,
        stores,
        prometheus,
        began,
        raised: BTreeMap::new(),
        seen: BTreeSet::new(),
        strangers: BTreeSet::new(),
    };
    let mut effects: Vec<Effect> = Vec::new();
    for (fault, server) in faults.iter().zip(&mut servers) {
        // Some faults take long to start, and an alert may fire and resolve during that time.
        effects.push(std::thread::scope(|scope| {
            let beginning = scope.spawn(|| (fault.begin)(server));
            while !beginning.is_finished() {
                run.note();
                std::thread::sleep(Duration::from_millis(100));
            }
            beginning.join().unwrap()
        }));
        run.watch();
    }
    let last = Instant::now();
    while !run.missing().is_empty() {
        run.watch();
        let missing = run.missing();
        assert!(last.elapsed() < WAIT_LIMIT, "these alerts did not fire: {missing:?}; these did: {:?}", run.seen);
        std::thread::sleep(Duration::from_millis(100));
    }
    let until_then = Instant::now() + if is_full() { EXTRA_FAULT_TIME } else { Duration::from_secs(2) };
    while Instant::now() < until_then {
        run.watch();
        std::thread::sleep(Duration::from_millis(100));
    }
    run.say();

    drop(effects);
    let mut ended: Vec<(&str, &str)> = Vec::new();
    for (fault, server) in faults.iter().zip(&mut servers) {
        if (fault.end)(server) {
            ended.extend(fault.alerts.iter().map(|alert| (fault.name, *alert)));
        }
    }
    ended.retain(|(_, alert)| !LONG_RANGE_ALERTS.contains(alert));
    let last = Instant::now();
    until("the alerts resolve after their faults", || {
        let firing = run.prometheus.api.firing().unwrap();
        let fires = |(name, alert): &(&str, &str)| {
            // An alert about all servers has no `kvsstore` label.
            let is_of = |found: &Series| ["", *name].contains(&found.label("kvsstore"));
            firing.iter().any(|found| found.label("alertname") == *alert && is_of(found))
        };
        let left: Vec<_> = ended.iter().filter(|one| fires(one)).collect();
        assert!(last.elapsed() + Duration::from_secs(1) < WAIT_LIMIT, "still firing: {left:?}");
        left.is_empty().then_some(())
    });
    say(&format!(
        "{} alerts resolved within {:.1} s after their faults ended",
        ended.len(),
        last.elapsed().as_secs_f64()
    ));
}

/// The faults that the environment selects. The short version of the tests runs those in `short`.
fn selected(short: &[&str]) -> Vec<&'static Fault> {
    let named = std::env::var("KVS_FAULTS").ok();
    let wanted = |fault: &&Fault| match &named {
        Some(names) => names.split(',').any(|name| name == fault.name),
        None if is_full() => !CPU_HEAVY.contains(&fault.name),
        None => short.contains(&fault.name),
    };
    faults::all().filter(wanted).collect()
}

#[test]
#[ignore = "needs Prometheus"]
fn each_fault_raises_its_alerts_and_no_other() {
    run_faults(&selected(&SHORT), Stores::SingleServers);
}

#[test]
#[ignore = "needs Prometheus"]
fn each_fault_of_a_member_raises_its_alerts_and_no_other() {
    let faults = selected(&[SHORT_ON_GROUPS]).into_iter().filter(|fault| fault.name != NOT_ON_GROUPS);
    let faults: Vec<_> = faults.map(member_faults::on_group).collect();
    faults.chunks(GROUPS_OF_RUN).for_each(|faults| run_faults(faults, Stores::Groups));
}

/// The `CPU_HEAVY` faults saturate the CPUs, so they need a separate run. That run is slow, so only the long version
/// includes it.
#[test]
#[ignore = "slow; make torture-alerts runs it"]
fn overloading_clients_raise_their_alerts_and_no_other() {
    let faults: Vec<_> = faults::all().filter(|fault| CPU_HEAVY.contains(&fault.name)).collect();
    run_faults(&faults, Stores::SingleServers);
    faults.chunks(1).for_each(|fault| run_faults(fault, Stores::Groups));
}

#[test]
fn every_alert_has_a_fault() {
    let others = NON_SERVER_ALERTS.iter().chain(&REPLICATION_ALERTS).chain(&SHARD_ALERTS).chain(&ARCHIVE_ALERTS);
    let known: BTreeSet<&str> = faults::all().flat_map(|fault| fault.alerts).chain(others).copied().collect();
    let all: BTreeSet<&str> = ALERTS.iter().map(|alert| alert.name).collect();
    assert_eq!(known, all);
    let names: BTreeSet<&str> = faults::all().map(|fault| fault.name).collect();
    assert_eq!(names.len(), faults::all().count(), "two faults have the same name");
    for name in SHORT.iter().chain(&CPU_HEAVY).chain(&[SHORT_ON_GROUPS, NOT_ON_GROUPS]) {
        assert!(names.contains(name), "there is no fault {name}");
    }
}

/// Tests the operator's alerts with real operators and a failing fake API server. tests/e2e tests the same faults on a
/// real Kubernetes.
#[test]
#[ignore = "needs Prometheus"]
fn operators_in_trouble_raise_their_alerts_and_no_other() {
    let directory = tempdir().unwrap();
    let [kubernetes, elsewhere] = [(); 2].map(|()| Kubernetes::start());
    // The operator `other` stands by until its own API server, `elsewhere`, grants a Lease. Two API servers simulate a
    // network partition in which both operators hold a Lease.
    elsewhere.gives_leases(false);
    let mut leader = OperatorProcess::start("leader", &kubernetes, directory.path());
    let mut other = OperatorProcess::start("other", &elsewhere, directory.path());
    let mut server = Server::start("beside", None, None, &[]);
    server.run();
    let targets = [leader.target(), other.target(), server.target()];
    let prometheus = Prometheus::start(directory.path(), &targets, &rule_file(SCALE)).unwrap();
    let expect = |wanted: &[&str]| {
        let began = Instant::now();
        let what = if wanted.is_empty() { "no alert fires".to_owned() } else { format!("{wanted:?} fire") };
        until(&what, || {
            let firing = prometheus.api.firing().unwrap();
            let names: BTreeSet<&str> = firing.iter().map(|alert| alert.label("alertname")).collect();
            for alert in &firing {
                let name = alert.label("alertname");
                let is_known = wanted.iter().any(|own| *own == name || company(own).contains(name));
                let is_page = alert.label("severity") == Severity::Page.as_str();
                // If `wanted` is empty, the test is waiting for the previous fault's alerts to resolve. Any alert may
                // still fire during that wait.
                assert!(
                    wanted.is_empty()
                        || is_known
                        || !is_page
                        || UNREACHABLE.contains(&name) && machine_is_too_slow(&prometheus),
                    "{name} pages, but is unrelated to {wanted:?}: {alert:?}"
                );
            }
            let is_healthy = names.iter().all(|name| HOST_DISK_ALERTS.contains(name));
            (if wanted.is_empty() { is_healthy } else { wanted.iter().all(|name| names.contains(name)) }).then_some(())
        });
        say(&format!("{what} after {:.1} s", began.elapsed().as_secs_f64()));
    };
    expect(&[]);

    elsewhere.gives_leases(true);
    expect(&["KvsOperatorTwoLeaders"]);
    other.kill();
    expect(&[]);

    kubernetes.has_late_standby("orders");
    expect(&["KvsStandbyLate"]);
    kubernetes.has_stores(&[]);
    expect(&[]);

    if is_full() {
        // With 60 stores, the operator is always retrying at least one. With a single store, backoff would soon put
        // minutes between retries, which is too slow for a test.
        let names: Vec<String> = (0..60).map(|number| format!("orders-{number}")).collect();
        kubernetes.has_stores(&names.iter().map(String::as_str).collect::<Vec<_>>());
        expect(&["KvsStoreNotReady", "KvsOperatorReconcileErrors", "KvsOperatorStoresFailing"]);
        kubernetes.has_stores(&[]);
        expect(&[]);

        kubernetes.has_degraded_store("orders");
        expect(&["KvsStoreDegraded"]);
        kubernetes.has_stores(&[]);
        expect(&[]);

        kubernetes.has_failed_backups(&["orders-monday"]);
        expect(&["KvsBackupFailed"]);
        kubernetes.has_failed_backups(&[]);
        expect(&[]);
        // The newest backup has a different store ID from the older backups, as if the store had been replaced.
        kubernetes.has_backups_of_stores(&["lost", "lost", "new"]);
        expect(&["KvsBackupStoreReplaced"]);
        kubernetes.has_backups_of_stores(&[]);
        expect(&[]);
        // The API server refuses each new backup.
        kubernetes.has_schedules(&["orders-nightly"]);
        expect(&["KvsBackupLate"]);
        kubernetes.has_schedules(&[]);
        expect(&[]);

        kubernetes.lets_watch(false);
        expect(&["KvsOperatorWatchErrors"]);
        kubernetes.lets_watch(true);
        expect(&[]);
    }

    // An operator that can't renew the Lease exits, and its successor can't acquire the Lease.
    kubernetes.gives_leases(false);
    leader.wait();
    leader.run();
    expect(&["KvsOperatorNoLeader"]);
    kubernetes.gives_leases(true);
    expect(&[]);

    leader.kill();
    expect(&["KvsOperatorDown"]);
    leader.run();
    expect(&[]);
    // Skip fatal errors, which the operator prints as plain text instead of JSON.
    for line in leader.log().lines().filter(|line| !line.starts_with("kvs-operator: ")) {
        let line: serde_json::Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        for name in ["timestamp", "level", "target", "message"] {
            assert!(line[name].is_string(), "{name} is missing: {line}");
        }
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn the_rules_pass_the_promtool_tests() {
    const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/monitoring/rules/kvs.rules.yaml");
    let directory = tempdir().unwrap();
    fs::copy(RULES, directory.path().join("kvs.rules.yaml")).unwrap();
    fs::write(directory.path().join("kvs.test.yaml"), unit_tests("kvs.rules.yaml")).unwrap();
    promtool(directory.path(), &["check", "rules", "kvs.rules.yaml"]);
    promtool(directory.path(), &["test", "rules", "kvs.test.yaml"]);
}
