//! Tests the changes of a store's PVCs.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::volumes::{VolumeExpansion, deleted, owner_patch};
use support::{stateful_set, store_with, valid};

fn claim(size: &str) -> PersistentVolumeClaim {
    let yaml = format!(
        "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: data-orders-0}}\nspec: {{volumeName: v, resources: {{requests: {{storage: {size}}}}}}}"
    );
    serde_yaml::from_str(&yaml).unwrap()
}

fn pod() -> Pod {
    serde_yaml::from_str("apiVersion: v1\nkind: Pod\nmetadata: {name: orders-0}").unwrap()
}

#[test]
fn a_pvc_that_is_too_small_is_expanded_once_it_is_bound() {
    let growth =
        |claim: &PersistentVolumeClaim| VolumeExpansion::find(&valid(&store_with("{storage: {size: 2Gi}}")), claim);
    let found = growth(&claim("1Gi")).unwrap();
    assert_eq!((found.from.0.as_str(), found.to.0.as_str()), ("1Gi", "2Gi"));
    for size in ["2Gi", "2048Mi", "3Gi"] {
        assert_eq!(growth(&claim(size)), None, "{size}");
    }
    let mut unbound = claim("1Gi");
    unbound.spec.as_mut().unwrap().volume_name = None;
    assert_eq!(growth(&unbound), None, "the API server rejects the expansion of an unbound PVC");
}

#[test]
fn the_claim_template_keeps_its_size() {
    let size = |spec: &str, live| {
        let observed = Observed { stateful_set: live, ..Observed::default() };
        let set = stateful_set(&valid(&store_with(spec)), &observed);
        let template = set.spec.as_ref().unwrap().volume_claim_templates.clone().unwrap().remove(0);
        (template.spec.unwrap().resources.unwrap().requests.unwrap()["storage"].0.clone(), set)
    };
    let (first, live) = size("{storage: {size: 1Gi}}", None);
    assert_eq!((first, size("{storage: {size: 2Gi}}", Some(live)).0), ("1Gi".into(), "1Gi".into()));
}

#[test]
fn the_owner_of_a_pvc_without_a_pod_follows_the_retention_policy() {
    let owner = |uid: &&str| -> OwnerReference {
        serde_yaml::from_str(&format!("{{apiVersion: apps/v1, kind: StatefulSet, name: orders, uid: {uid}}}")).unwrap()
    };
    // Returns the uids of the PVC's owners after the patch; `None` if no patch is needed.
    let owners = |spec: &str, owned_by: &[&str], pods: &[Pod]| {
        let store = valid(&store_with(spec));
        let mut set = stateful_set(&store, &Observed::default());
        set.metadata.uid = Some("set".into());
        let mut claim = claim("1Gi");
        claim.metadata.owner_references = Some(owned_by.iter().map(owner).collect());
        let patch = owner_patch(&store, Some(&set), pods, &claim)?;
        let owners = patch["metadata"]["ownerReferences"].as_array().unwrap().clone();
        Some(owners.iter().map(|owner| owner["uid"].as_str().unwrap().to_owned()).collect::<Vec<_>>())
    };
    let spec = |kept: &str, state: &str| {
        format!("{{desiredState: {state}, storage: {{retentionPolicy: {{whenDeleted: {kept}}}}}}}")
    };
    let (retained, deleted) = (spec("Retain", "Hibernated"), spec("Delete", "Hibernated"));
    assert_eq!(
        owners(&retained, &["set", "theirs"], &[]),
        Some(vec!["theirs".into()]),
        "otherwise the data would be deleted"
    );
    assert_eq!(owners(&deleted, &["theirs"], &[]), Some(vec!["theirs".into(), "set".into()]));
    assert_eq!((owners(&retained, &[], &[]), owners(&deleted, &["set"], &[])), (None, None));
    // If the member has a pod or will have one, Kubernetes sets the owner.
    assert_eq!((owners(&retained, &["set"], &[pod()]), owners(&deleted, &[], &[pod()])), (None, None));
    assert_eq!(owners(&spec("Delete", "Running"), &[], &[]), None);
    assert_eq!(owners(&spec("Retain", "Running"), &["set"], &[]), Some(vec![]), "a quota may prevent the pod");
}

#[test]
fn a_deleted_pvc_in_use_is_reported_with_the_command_to_keep_its_volume() {
    let mut going = claim("1Gi");
    going.metadata.deletion_timestamp = serde_json::from_value("2026-01-01T00:00:00Z".into()).unwrap();
    let problem = deleted(&going, &[pod()]).unwrap();
    assert_eq!(problem.reason, "VolumeClaimDeleted");
    assert!(problem.message.contains("kubectl patch persistentvolume v --patch '{\"spec\":"), "{}", problem.message);
    assert_eq!(deleted(&claim("1Gi"), &[pod()]), None);
    assert_eq!(deleted(&going, &[]), None, "no pod uses it, so Kubernetes deletes it at once");
}
