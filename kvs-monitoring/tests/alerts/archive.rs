//! Tests the alerts and the panels of an archive. First the archiver is missing, and then an object of its log.

use std::fs;
use std::path::{Path, PathBuf};

use kvs_monitoring::dashboards;
use kvs_monitoring::prometheus::Prometheus;
use kvs_monitoring::rules::rule_file;
use kvs_testing::Group;
use tempfile::tempdir;

use super::{ARCHIVE_ALERTS, SCALE};
use crate::support::{Server, until};

/// The last entry of a directory, or the one that is `back` places before it.
fn last_in(directory: &Path, back: usize) -> PathBuf {
    let mut entries: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries.swap_remove(entries.len().saturating_sub(back + 1))
}

#[test]
#[ignore = "needs Prometheus"]
fn a_missing_archiver_and_a_missing_object_raise_the_alerts_of_the_archive() {
    let directory = tempdir().unwrap();
    let mut server = Server::start("orders", None, None, &["--replication-archived=true"]);
    server.join(&Group::of(1), 0);
    server.run();
    let prometheus = Prometheus::start(directory.path(), &[server.target()], &rule_file(SCALE)).unwrap();
    let expect = |wanted: &[&str]| {
        until(&format!("only {wanted:?} fire"), || {
            let alerts = prometheus.api.firing().unwrap();
            let names =
                alerts.iter().map(|alert| alert.label("alertname")).filter(|name| ARCHIVE_ALERTS.contains(name));
            names.eq(wanted.iter().copied()).then_some(())
        });
    };
    let target = directory.path().join("target");
    expect(&["KvsArchiveLate"]);
    let _archiver = server.archive(&target);
    expect(&[]);
    let overview = dashboards::ALL[0];
    let queries = overview.panels.iter().flat_map(|panel| panel.queries);
    for (expression, _) in queries.filter(|(expression, _)| expression.contains("kvs_archive_")) {
        let query = overview.filled_in(expression, "10s");
        until(&query, || (prometheus.api.query(&query).unwrap().len() == 1).then_some(()));
    }

    let hour = || last_in(&last_in(&target.join("archive"), 0).join("log"), 0);
    until("the log has some objects", || (fs::read_dir(hour()).unwrap().count() > 6).then_some(()));
    fs::remove_file(last_in(&hour(), 2)).unwrap();
    expect(&["KvsArchiveGap"]);
}
