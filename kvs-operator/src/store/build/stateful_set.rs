//! Builds the StatefulSet, which gives each member a stable name and its own volume.
//!
//! Invariant: the PVC template is immutable, so it is copied from the live StatefulSet. A PVC that Kubernetes creates
//! later therefore starts with the store's original size and metadata. `volumes.rs` and `claim_metadata.rs` then
//! update that PVC.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetOrdinals,
    StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, PodTemplateSpec, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::ObjectMeta;

use crate::crd::{RolloutMode, UpdateOptions, UpdateStrategy};
use crate::names;
use crate::pod_layout::DATA_VOLUME;
use crate::store::claim_metadata;
use crate::store::validate::ValidStore;

/// The number of template revisions that Kubernetes keeps. The value is the Kubernetes default.
const REVISION_HISTORY_LIMIT: i32 = 10;

pub(super) fn build(store: &ValidStore, wanted: PodTemplateSpec, live: Option<&StatefulSet>) -> StatefulSet {
    let mut metadata = store.metadata(store.name.clone());
    metadata.annotations = store.annotations_with(records(store));
    StatefulSet {
        metadata,
        spec: Some(StatefulSetSpec {
            replicas: Some(if store.is_running() { i32::from(store.members) } else { 0 }),
            selector: names::pod_selector(&store.name),
            service_name: Some(names::peers_service(&store.name)),
            template: template(store, wanted, live),
            volume_claim_templates: Some(vec![claim_template(store, live)]),
            // Start all members in parallel. With an ordered start, the first member would wait for a quorum for ever.
            pod_management_policy: Some("Parallel".to_owned()),
            update_strategy: Some(update_strategy(store)),
            persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                when_deleted: Some(store.stateful_set_retention().as_str().to_owned()),
                when_scaled: Some("Retain".to_owned()),
            }),
            revision_history_limit: Some(REVISION_HISTORY_LIMIT),
            min_ready_seconds: None,
            // Set the first ordinal explicitly, so that a manual edit is reverted. With any other start value, the
            // members would get new, empty volumes.
            ordinals: Some(StatefulSetOrdinals { start: Some(0) }),
        }),
        status: None,
    }
}

/// The annotations that remember what the store's servers have begun.
fn records(store: &ValidStore) -> Option<BTreeMap<String, String>> {
    let mark = |name: &str| (name.to_owned(), "true".to_owned());
    if store.group.is_some() {
        let members = (names::MEMBERS.to_owned(), store.members.to_string());
        return Some([members].into_iter().chain(store.is_founded.then(|| mark(names::FOUNDED))).collect());
    }

    store.has_data.then(|| BTreeMap::from([mark(names::HAS_DATA)]))
}

/// Chooses the pod template. While the rollout of a replicated store is paused, the live template is kept, so that a
/// recreated pod also gets the old template. A StatefulSet partition can't do this, because the StatefulSet's
/// `currentRevision` is outdated after the operator has replaced pods itself.
fn template(store: &ValidStore, wanted: PodTemplateSpec, live: Option<&StatefulSet>) -> PodTemplateSpec {
    let kept = live.filter(|_| is_template_held(store)).and_then(|set| Some(set.spec.as_ref()?.template.clone()));
    kept.unwrap_or(wanted)
}

/// Whether a paused rollout keeps the spec from reaching the pod template.
pub(super) fn is_template_held(store: &ValidStore) -> bool {
    store.group.is_some() && store.spec.update.rollout == RolloutMode::Paused
}

/// Chooses the StatefulSet's update strategy. With one member, Kubernetes performs the rollout. With several members,
/// the operator deletes the pods itself: followers first, and the leader last. Kubernetes can't use this order, because
/// it has no information about Raft roles.
///
/// To pause the rollout of a single member, the operator sets the StatefulSet's partition above the pod's ordinal. The
/// pod then keeps the old template even if it is recreated. With `OnDelete`, a recreated pod would get the new
/// template.
fn update_strategy(store: &ValidStore) -> StatefulSetUpdateStrategy {
    let UpdateOptions { strategy, rollout, min_ready_seconds: _ } = store.spec.update;
    let is_paused = rollout == RolloutMode::Paused;
    if store.members > 1 || strategy == UpdateStrategy::OnDelete && !is_paused {
        return StatefulSetUpdateStrategy { type_: Some("OnDelete".to_owned()), rolling_update: None };
    }
    let partition = if is_paused { i32::from(store.members) } else { 0 };
    StatefulSetUpdateStrategy {
        type_: Some("RollingUpdate".to_owned()),
        rolling_update: Some(RollingUpdateStatefulSetStrategy { partition: Some(partition), max_unavailable: None }),
    }
}

/// Builds the template for the members' PVCs. The operator's watch selects the PVCs by the template's labels. Like the
/// rest of the template, the labels are immutable.
fn claim_template(store: &ValidStore, live: Option<&StatefulSet>) -> PersistentVolumeClaim {
    let live = live.and_then(|live| live.spec.as_ref()?.volume_claim_templates.as_ref()?.first());
    let (labels, annotations) = live.map_or_else(
        || (Some(store.labels_with(None)), claim_metadata::annotations(store)),
        |live| (live.metadata.labels.clone(), live.metadata.annotations.clone()),
    );
    let live = live.and_then(|live| live.spec.as_ref());
    let live_size = live.and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage").cloned());
    let size = live_size.unwrap_or_else(|| Quantity(store.spec.storage.size.clone()));
    let requests = Some([("storage".to_owned(), size)].into());
    let class = &store.spec.storage.storage_class_name;
    PersistentVolumeClaim {
        metadata: ObjectMeta { name: Some(DATA_VOLUME.to_owned()), labels, annotations, ..ObjectMeta::default() },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements { requests, limits: None }),
            storage_class_name: live.map_or(class, |spec| &spec.storage_class_name).clone(),
            volume_mode: Some("Filesystem".to_owned()),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}
