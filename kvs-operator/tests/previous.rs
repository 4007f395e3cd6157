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
use kvs_operator::store::members::next_members;
use kvs_operator::store::observe::Observed;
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
        let template = |set: &StatefulSet| serde_yaml::to_string(&set.spec.as_ref().unwrap().template).unwrap();
        let restarts = format!("{}: every pod restarts; see the comment at the top of this file", directory.display());
        let observed = Observed { stateful_set: Some(before.clone()), ..Observed::default() };
        let upgraded = support::stateful_set(&valid, &observed);
        assert_eq!(template(&upgraded), template(&before), "{restarts}");
        let claims =
            |set: &StatefulSet| serde_yaml::to_string(&set.spec.as_ref().unwrap().volume_claim_templates).unwrap();
        assert_eq!(claims(&upgraded), claims(&before), "{}: the API server refuses this change", directory.display());
    }
}

/// Each directory of kvs-operator/tests/released has a replicated store, and the StatefulSet that the operator of
/// commit 154f45e6 builds for it.
#[test]
fn a_group_gets_new_defaults_only_with_its_next_restart() {
    let settings = Settings { server_image: "localhost/aryavarth/kvs-server:next".into() };
    let directories = entries("kvs-operator/tests/released");
    assert!(!directories.is_empty(), "the fixtures are missing");
    for directory in directories {
        let mut store = support::store(&text(&directory, "store.yaml"));
        let before: StatefulSet = serde_yaml::from_str(&text(&directory, "stateful-set.yaml")).unwrap();
        let reconcile = |store: &_, live: &StatefulSet| {
            let observed = Observed { stateful_set: Some(live.clone()), ..Observed::default() };
            support::stateful_set(&next_members(validate(store, &settings).unwrap(), &observed), &observed)
        };
        let template = |set: &StatefulSet| serde_yaml::to_string(&set.spec.as_ref().unwrap().template).unwrap();
        let upgraded = reconcile(&store, &reconcile(&store, &before));
        assert_eq!(template(&upgraded), template(&before), "{}: every pod restarts", directory.display());

        store.spec.scheduling.priority_class_name = Some("high".into());
        let restarted = reconcile(&store, &upgraded);
        assert!(template(&restarted).contains("topology.kubernetes.io/zone"), "{}", template(&restarted));
        assert_eq!(template(&reconcile(&store, &restarted)), template(&restarted), "the pods restart only once");
    }
}
