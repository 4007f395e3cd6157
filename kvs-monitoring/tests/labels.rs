//! Tests that the operator's PodMonitor and deploy/monitoring/prometheus.yaml skip the same pods and set the same
//! labels. Every label that an alert groups by must be set; otherwise the alert could not name its store.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use kvs_monitoring::rules::By;
use serde_yaml::Value;

/// The labels that Prometheus Operator adds to the targets of a PodMonitor, with their sources.
const OF_PROMETHEUS_OPERATOR: [(&str, &str); 2] =
    [("namespace", "__meta_kubernetes_namespace"), ("pod", "__meta_kubernetes_pod_name")];

fn yaml(path: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Maps each label that the relabelling rules set to its source, which is another label or a constant. The caller
/// passes the field names, because they differ between a PodMonitor and prometheus.yaml.
fn labels(rules: &Value, [source, target]: [&str; 2]) -> BTreeMap<String, String> {
    let label = |rule: &Value| {
        let from = rule[source][0].as_str().or(rule["replacement"].as_str())?;
        Some((rule[target].as_str()?.to_owned(), from.to_owned()))
    };
    rules.as_sequence().unwrap().iter().filter_map(label).collect()
}

/// The source label and the regex of each `drop` rule.
fn dropped(rules: &Value, source: &str) -> Vec<[String; 2]> {
    let drops = rules.as_sequence().unwrap().iter().filter(|rule| rule["action"] == "drop");
    drops.map(|rule| [&rule[source][0], &rule["regex"]].map(|word| word.as_str().unwrap().to_owned())).collect()
}

/// The relabelling rules of the operator's PodMonitor, from a golden file of the operator's tests.
fn rules_of_monitor() -> Value {
    let monitor = yaml("../kvs-operator/tests/golden/secured/pod-monitor.yaml");
    monitor["spec"]["podMetricsEndpoints"][0]["relabelings"].clone()
}

/// The relabelling rules of a job in prometheus.yaml.
fn rules_of_plain_prometheus(job: &str) -> Value {
    let config = yaml("../deploy/monitoring/prometheus.yaml");
    let jobs = config["scrape_configs"].as_sequence().unwrap();
    jobs.iter().find(|one| one["job_name"] == job).unwrap()["relabel_configs"].clone()
}

/// The labels that a job of prometheus.yaml sets.
fn of_plain_prometheus(job: &str) -> BTreeMap<String, String> {
    let mut labels = labels(&rules_of_plain_prometheus(job), ["source_labels", "target_label"]);
    // Labels that start with `__` only configure the scrape, and Prometheus drops them. Ignore `instance` too: every
    // target has that label, and any value works.
    labels.retain(|name, _| !name.starts_with("__") && name != "instance");
    labels.insert("job".to_owned(), job.to_owned());
    labels
}

fn assert_has(labels: &BTreeMap<String, String>, by: By) {
    let names: BTreeSet<&str> = labels.keys().map(String::as_str).collect();
    // Every target has an `instance` label. A Prometheus that monitors several clusters adds `cluster`.
    let given = |label: &&&str| names.contains(*label) || matches!(**label, "instance" | "cluster");
    let missing: Vec<_> = by.labels().iter().filter(|label| !given(label)).collect();
    assert!(missing.is_empty(), "alerts group by {missing:?}, which no target has: {names:?}");
}

#[test]
fn pod_monitor_and_plain_prometheus_set_the_same_labels() {
    let mut of_monitor = labels(&rules_of_monitor(), ["sourceLabels", "targetLabel"]);
    of_monitor.extend(OF_PROMETHEUS_OPERATOR.map(|(label, source)| (label.to_owned(), source.to_owned())));
    assert_eq!(of_monitor, of_plain_prometheus("kvs-server"));
    assert_has(&of_monitor, By::Server);
    assert_has(&of_monitor, By::Store);
    assert_has(&of_monitor, By::Job);
}

#[test]
fn pod_monitor_and_plain_prometheus_skip_pending_pods() {
    let of_monitor = dropped(&rules_of_monitor(), "sourceLabels");
    assert_eq!(of_monitor, [["__meta_kubernetes_pod_phase", "Pending"]]);
    assert_eq!(of_monitor, dropped(&rules_of_plain_prometheus("kvs-server"), "source_labels"));
}

#[test]
fn an_operator_has_the_labels_of_its_alerts() {
    let labels = of_plain_prometheus("kvs-operator");
    assert_has(&labels, By::Operator);
    assert_has(&labels, By::Installation);
    assert_has(&labels, By::Job);
}
