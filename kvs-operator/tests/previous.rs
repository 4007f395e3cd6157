//! Tests that an upgrade of the operator restarts no pod. For the stores in tests/fixtures/previous, this version must
//! build exactly the same pod templates as the previous version.
//!
//! A difference restarts every pod of every store at the next upgrade. If a difference is unavoidable, first add a note
//! to the changelog, and then update the fixtures (see tests/fixtures/previous/README.md).
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::api::apps::v1::StatefulSet;
use kvs_operator::crd::{BackupDirectory, KvsStore};
use kvs_operator::store::members::next_members;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::restore::BootstrapSource;
use kvs_operator::store::validate::{Settings, validate};

/// The entries of a directory in the repository, sorted.
fn entries(directory: &str) -> Vec<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(directory);
    let mut entries: Vec<PathBuf> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    entries
}

/// The fixture directories, one for each store.
fn stores() -> Vec<PathBuf> {
    let stores = entries("tests/fixtures/previous/stores");
    assert!(stores.len() >= 3, "the fixtures are missing");
    stores
}

fn text(directory: &Path, file: &str) -> String {
    fs::read_to_string(directory.join(file)).unwrap()
}

#[test]
fn pod_templates_match_those_of_the_previous_operator() {
    // Each operator version has a different default image.
    let settings = Settings { server_image: "localhost/aryavarth/kvs-server:next".into() };
    for directory in stores() {
        let store = support::store(&text(&directory, "store.yaml"));
        let mut valid = validate(&store, &settings).unwrap();
        // The fixture `three-members` has the default spec, because version 0.1.0 accepted only one member. Its
        // StatefulSet was built for three members without replication.
        valid.members = if directory.ends_with("three-members") { 3 } else { 1 };
        let before: StatefulSet = serde_yaml::from_str(&text(&directory, "stateful-set.yaml")).unwrap();
        let restarts = format!("{}: every pod restarts; see the comment at the top of this file", directory.display());
        let observed = Observed { stateful_set: Some(before.clone()), ..Observed::default() };
        let upgraded = support::stateful_set(&valid, &observed);
        assert_eq!(template(&upgraded), template(&before), "{restarts}");
        let claims =
            |set: &StatefulSet| serde_yaml::to_string(&set.spec.as_ref().unwrap().volume_claim_templates).unwrap();
        assert_eq!(claims(&upgraded), claims(&before), "{}: the API server refuses this change", directory.display());
    }
}

/// The stores of a release in kvs-operator/tests/released, each with the StatefulSet that its operator builds.
fn released(version: &str) -> Vec<(KvsStore, StatefulSet)> {
    let directories = entries(&format!("kvs-operator/tests/released/{version}"));
    assert!(!directories.is_empty(), "the fixtures are missing");
    let read = |directory: PathBuf| {
        let stateful_set = serde_yaml::from_str(&text(&directory, "stateful-set.yaml")).unwrap();
        (support::store(&text(&directory, "store.yaml")), stateful_set)
    };
    directories.into_iter().map(read).collect()
}

fn reconcile(store: &KvsStore, live: &StatefulSet) -> StatefulSet {
    let settings = Settings { server_image: "localhost/aryavarth/kvs-server:next".into() };
    let observed = Observed { stateful_set: Some(live.clone()), ..Observed::default() };
    support::stateful_set(&next_members(validate(store, &settings).unwrap(), &observed), &observed)
}

fn template(set: &StatefulSet) -> String {
    serde_yaml::to_string(&set.spec.as_ref().unwrap().template).unwrap()
}

#[test]
fn pod_templates_match_those_of_each_release() {
    for (store, before) in
        ["0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"].into_iter().flat_map(released)
    {
        let upgraded = reconcile(&store, &reconcile(&store, &before));
        assert_eq!(template(&upgraded), template(&before), "every pod restarts");
    }
}

#[test]
fn a_running_restore_gets_the_variables_of_the_server_with_its_next_restart() {
    let released: serde_json::Value = serde_yaml::from_str(include_str!("released/restore-0.6.0.yaml")).unwrap();
    let mut store = support::store_with(&released["spec"].to_string());
    let before: StatefulSet = serde_json::from_value(released["statefulSet"].clone()).unwrap();
    let directory = BackupDirectory { claim_name: "backups".into(), path: "monday".into() };
    let source = BootstrapSource::of_directory(&directory, None);
    let observed = Observed { stateful_set: Some(before.clone()), source, ..Observed::default() };
    let upgraded = |store: &KvsStore| template(&support::stateful_set(&support::valid(store), &observed));
    assert_eq!(upgraded(&store), template(&before), "the restore starts again");
    store.spec.scheduling.priority_class_name = Some("high".into());
    assert_eq!(upgraded(&store).matches("HTTPS_PROXY").count(), 2);
}

#[test]
fn a_group_gets_new_defaults_with_its_next_restart() {
    for (mut store, before) in released("0.2.0") {
        let upgraded = reconcile(&store, &before);
        store.spec.scheduling.priority_class_name = Some("high".into());
        let restarted = reconcile(&store, &upgraded);
        assert!(template(&restarted).contains("topology.kubernetes.io/zone"), "{}", template(&restarted));
        assert_eq!(template(&reconcile(&store, &restarted)), template(&restarted), "the pods restart only once");
    }
}
