//! Keeps the labels and annotations of `spec.commonMetadata` on a store's PVCs. Kubernetes creates the PVCs from an
//! immutable template, so the operator patches them. This module is pure.
//!
//! Invariant: the operator removes only keys that it has set. It records them in an annotation of the PVC. The template
//! has that annotation too, so a PVC from an outdated template is corrected as well.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::validate::ValidStore;

/// The annotation that holds the [`Keys`] as JSON.
const KEYS: &str = "kvs.aryavarth.io/common-metadata";

/// The keys that a PVC has from `spec.commonMetadata`.
#[derive(Serialize, Deserialize, Default)]
struct Keys {
    labels: Vec<String>,
    annotations: Vec<String>,
}

/// The common annotations with the record of all common keys; `None` if the store has no common metadata.
pub(super) fn annotations(store: &ValidStore) -> Option<BTreeMap<String, String>> {
    let keys = Keys {
        labels: store.common_labels().into_keys().collect(),
        annotations: store.common_annotations().into_keys().collect(),
    };
    let has_keys = !keys.labels.is_empty() || !keys.annotations.is_empty();
    store.annotations_with(has_keys.then(|| [(KEYS.to_owned(), json!(keys).to_string())].into()))
}

/// The merge patch that gives a PVC the common metadata; `None` if the PVC has it.
pub(super) fn patch(store: &ValidStore, claim: &PersistentVolumeClaim) -> Option<Value> {
    let recorded = claim.annotations().get(KEYS).and_then(|keys| serde_json::from_str(keys).ok());
    let mut before: Keys = recorded.unwrap_or_default();
    before.annotations.push(KEYS.to_owned());
    let labels = changes(claim.labels(), before.labels, store.common_labels());
    let annotations = changes(claim.annotations(), before.annotations, annotations(store).unwrap_or_default());
    (!labels.is_empty() || !annotations.is_empty())
        .then(|| json!({"metadata": {"labels": labels, "annotations": annotations}}))
}

/// The entries of a merge patch that sets `wanted`, and removes the other keys of `before`.
fn changes(
    live: &BTreeMap<String, String>,
    before: Vec<String>,
    wanted: BTreeMap<String, String>,
) -> Map<String, Value> {
    let mut all: BTreeMap<String, Option<String>> = before.into_iter().map(|key| (key, None)).collect();
    all.extend(wanted.into_iter().map(|(key, value)| (key, Some(value))));
    all.into_iter()
        .filter(|(key, value)| live.get(key) != value.as_ref())
        .map(|(key, value)| (key, json!(value)))
        .collect()
}
