//! Tests the alerts about missing targets.

use std::fs;

use kube::runtime::{reflector, watcher};
use kvs_monitoring::prometheus::{Prometheus, Series};
use kvs_monitoring::rules::rule_file;
use kvs_operator::crd::KvsStore;
use serde_json::{Value, json};
use tempfile::tempdir;

use super::SCALE;
use crate::support::{Operator, Server, until};

#[test]
#[ignore = "needs Prometheus"]
fn missing_server_targets_raise_metrics_absent() {
    let directory = tempdir().unwrap();
    let operator = Operator::start();
    // The operator reports one ready store, so Prometheus should have a server target.
    operator.metrics.count_stores_of(ready_stores(1));
    let prometheus = Prometheus::start(directory.path(), &[operator.target()], &rule_file(SCALE)).unwrap();
    until_it_fires(&prometheus, "KvsMetricsAbsent");
}

#[test]
#[ignore = "slow; make torture-alerts runs it"]
fn missing_operator_targets_raise_metrics_absent() {
    let directory = tempdir().unwrap();
    let mut server = Server::start("alone", None, None, &[]);
    server.run();
    let prometheus = Prometheus::start(directory.path(), &[server.target()], &rule_file(SCALE)).unwrap();
    assert_eq!(until_it_fires(&prometheus, "KvsMetricsAbsent").label("job"), "kvs-operator");
}

#[test]
#[ignore = "slow; make torture-alerts runs it"]
fn a_store_that_loses_its_target_raises_store_unwatched() {
    let directory = tempdir().unwrap();
    let operator = Operator::start();
    operator.metrics.count_stores_of(ready_stores(2));
    let servers = ["watched", "forgotten"].map(|name| {
        let mut server = Server::start(name, None, None, &[]);
        server.run();
        server
    });
    let watch = |servers: &[Server]| {
        let targets: Vec<Value> = servers
            .iter()
            .map(|server| {
                let labels = json!({ "namespace": "shop", "kvsstore": server.name, "pod": server.name });
                json!({ "targets": [server.admin_addr.to_string()], "labels": labels })
            })
            .collect();
        // Replace the file atomically: a partially written file would contain no targets.
        fs::write(directory.path().join("servers.new"), Value::from(targets).to_string()).unwrap();
        fs::rename(directory.path().join("servers.new"), directory.path().join("servers.json")).unwrap();
    };
    watch(&servers);
    fs::write(directory.path().join("rules.yaml"), rule_file(SCALE)).unwrap();
    let configuration = format!(
        "global: {{scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}}\n\
         rule_files: [rules.yaml]\n\
         scrape_configs:\n\
         - {{job_name: kvs-server, file_sd_configs: [{{files: [servers.json]}}]}}\n\
         - job_name: kvs-operator\n  static_configs: [{{targets: ['{}'], labels: {{namespace: shop, pod: operator}}}}]\n",
        operator.addr
    );
    let prometheus = Prometheus::start_with(directory.path(), &configuration).unwrap();
    until("both servers are scraped", || {
        (prometheus.api.query("up{job=\"kvs-server\"} == 1").unwrap().len() == 2).then_some(())
    });
    watch(&servers[..1]);
    let alert = until_it_fires(&prometheus, "KvsStoreUnwatched");
    assert_eq!(alert.label("kvsstore"), "forgotten", "{alert:?}");
    watch(&servers);
    until("the alert resolves", || {
        let firing = prometheus.api.firing().unwrap();
        firing.iter().all(|alert| alert.label("alertname") != "KvsStoreUnwatched").then_some(())
    });
}

/// A reflector cache that holds `count` ready stores.
fn ready_stores(count: usize) -> reflector::Store<KvsStore> {
    let (reader, mut writer) = reflector::store();
    let condition = |kind: &str| {
        json!({
            "type": kind, "status": "True", "reason": "AsAsked", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z",
        })
    };
    for number in 0..count {
        let store = json!({
            "apiVersion": "kvs.aryavarth.io/v1alpha1",
            "kind": "KvsStore",
            "metadata": { "name": format!("store-{number}"), "namespace": "shop" },
            "spec": {},
            "status": { "conditions": [condition("Available"), condition("Ready")] },
        });
        writer.apply_watcher_event(&watcher::Event::Apply(serde_json::from_value(store).unwrap()));
    }
    reader
}

fn until_it_fires(prometheus: &Prometheus, name: &str) -> Series {
    until(&format!("{name} fires"), || {
        prometheus.api.firing().unwrap().into_iter().find(|alert| alert.label("alertname") == name)
    })
}
