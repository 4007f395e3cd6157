//! Tests that an upgrade of the operator restarts no pod. For the stores in `released/0.10.0`, this version must build
//! exactly the pod templates of that release. `old_release.rs` and `old_template.rs` cover older releases.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::api::apps::v1::StatefulSet;
use kvs_operator::crd::KvsStore;
use kvs_operator::store::members::next_members;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::{Settings, validate};
use kvs_protocol::release::OLDEST_RELEASE;
use serde_json::json;

/// The stores of the previous release, each with the StatefulSet that its operator builds.
fn released() -> Vec<(KvsStore, StatefulSet)> {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/released/{OLDEST_RELEASE}"));
    let read = |directory: PathBuf| {
        let text = |file| fs::read_to_string(directory.join(file)).unwrap();
        (support::store(&text("store.yaml")), serde_yaml::from_str(&text("stateful-set.yaml")).unwrap())
    };

    let stores: Vec<_> = fs::read_dir(release).unwrap().map(|entry| read(entry.unwrap().path())).collect();
    assert!(stores.len() >= 5, "the fixtures are missing");
    stores
}

fn reconcile(store: &KvsStore, live: &StatefulSet) -> StatefulSet {
    let settings = Settings { server_image: "localhost/aryavarth/kvs-server:next".into() };
    let mut observed = Observed { stateful_set: Some(live.clone()), ..Observed::default() };

    // The tags in the fixtures name no real release, so the pod reports its version.
    observed.pods.push(serde_json::from_value(json!({"metadata": {"name": "member"}})).unwrap());
    observed.reports.releases.insert("member".into(), OLDEST_RELEASE);
    support::stateful_set(&next_members(validate(store, &settings).unwrap(), &observed), &observed)
}

fn template(set: &StatefulSet) -> String {
    serde_yaml::to_string(&set.spec.as_ref().unwrap().template).unwrap()
}

#[test]
fn pod_templates_match_those_of_the_previous_operator() {
    for (store, before) in released() {
        let upgraded = reconcile(&store, &reconcile(&store, &before));
        assert_eq!(template(&upgraded), template(&before), "every pod restarts");

        let claims = |set: StatefulSet| set.spec.unwrap().volume_claim_templates;
        assert_eq!(claims(upgraded), claims(before), "the API server refuses this change");
    }
}

#[test]
fn a_store_gets_the_new_default_image_with_its_next_restart() {
    for (mut store, before) in released() {
        let upgraded = reconcile(&store, &before);
        store.spec.scheduling.priority_class_name = Some("higher".into());

        let restarted = reconcile(&store, &upgraded);
        assert_eq!(template(&restarted).contains("kvs-server:next"), store.spec.image.is_none());
        assert_eq!(template(&reconcile(&store, &restarted)), template(&restarted), "the pods restart only once");
    }
}
