//! Computes the patches that change the size and the owner of a store's PVCs. `apply.rs` sends the patches.
//!
//! Invariants:
//! * A PVC grows only after it is bound, because the API server rejects the resize of an unbound PVC. Its request is
//!   lowered only after a failed expansion, and only to more than its capacity, as Kubernetes requires.
//! * If the StatefulSet owns a PVC, Kubernetes deletes the PVC with the store. Kubernetes updates that owner reference
//!   only while the member has a pod, so the operator updates it for members without a pod, as in a hibernated store.
//! * Other owner references are kept.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{Resource, ResourceExt};
use kvs_resources::reasons;
use serde_json::{Value, json};

use super::observe::Observed;
use super::validate::ValidStore;
use crate::crd::ClaimRetention;
use crate::diagnosis::is_ready;
use crate::names;
use crate::problem::Problem;
use crate::quantity::{Amount, capacity};

/// The expansion of a PVC.
#[derive(Debug, Clone, PartialEq)]
pub struct VolumeExpansion {
    /// The PVC.
    pub claim: String,
    /// The size that the PVC currently requests, or its capacity if that request has failed.
    pub from: Quantity,
    /// The size that the spec requires.
    pub to: Quantity,
}

impl VolumeExpansion {
    /// The required expansion of a PVC; `None` if it is large enough or has no volume yet.
    #[must_use]
    pub fn find(store: &ValidStore, claim: &PersistentVolumeClaim) -> Option<Self> {
        let spec = claim.spec.as_ref().filter(|spec| spec.volume_name.is_some())?;
        let from = spec.resources.as_ref()?.requests.as_ref()?.get("storage")?;
        let to = Quantity(store.spec.storage.size.clone());
        let (requested, wanted) = (Amount::parse(&from.0).ok()?, Amount::parse(&to.0).ok()?);
        let has_asked_too_much = requested > wanted && resize_error(claim).is_some();
        let from = capacity(claim).filter(|_| has_asked_too_much).unwrap_or(from);
        let is_smaller = Amount::parse(&from.0).ok()? < wanted;
        let is_to_grow = is_smaller && claim.metadata.deletion_timestamp.is_none();
        is_to_grow.then(|| Self { claim: claim.name_any(), from: from.clone(), to })
    }

    /// The merge patch that expands the PVC.
    #[must_use]
    pub fn patch(&self) -> Value {
        json!({"spec": {"resources": {"requests": {"storage": self.to}}}})
    }
}

/// The error with which the storage driver or the node failed to expand a PVC.
pub(super) fn resize_error(claim: &PersistentVolumeClaim) -> Option<&str> {
    let mut conditions = claim.status.as_ref()?.conditions.as_ref()?.iter().filter(|found| found.status == "True");
    let error = conditions.find(|found| matches!(found.type_.as_str(), "ControllerResizeError" | "NodeResizeError"))?;
    Some(error.message.as_deref().unwrap_or(&error.type_))
}

/// The merge patch that sets or removes the owner reference of a PVC, as the spec requires. Returns `None` while the
/// PVC's member has a pod.
#[must_use]
pub fn owner_patch(
    store: &ValidStore,
    set: Option<&StatefulSet>,
    pods: &[Pod],
    claim: &PersistentVolumeClaim,
) -> Option<Value> {
    let set = set.filter(|set| set.metadata.deletion_timestamp.is_none())?.controller_owner_ref(&())?;
    let has_pod = pod_of(claim, pods).is_some();
    let mut owners = claim.owner_references().to_vec();
    let is_owned = owners.iter().any(|owner| owner.uid == set.uid);
    let should_be_owned = store.stateful_set_retention() == ClaimRetention::Delete;
    if has_pod || is_owned == should_be_owned || claim.metadata.deletion_timestamp.is_some() {
        return None;
    }
    if is_owned {
        owners.retain(|owner| owner.uid != set.uid);
    } else if store.is_running() || owners.iter().any(|owner| owner.controller == Some(true)) {
        // For a running store, Kubernetes sets the owner reference when the pod starts. If the PVC has another
        // controller, Kubernetes adds no owner reference, and the operator follows the same rule.
        return None;
    } else {
        owners.push(set);
    }
    Some(json!({"metadata": {"resourceVersion": claim.resource_version(), "ownerReferences": owners}}))
}

/// Returns a problem to report if the PVC is being deleted. Kubernetes keeps the PVC and its data as long as a pod uses
/// it.
#[must_use]
pub fn deleted(claim: &PersistentVolumeClaim, pods: &[Pod]) -> Option<Problem> {
    claim.metadata.deletion_timestamp.as_ref()?;
    let pod = pod_of(claim, pods).filter(|pod| pod.metadata.deletion_timestamp.is_none())?;
    let (name, member, volume) = (claim.name_any(), pod.name_any(), claim.spec.as_ref()?.volume_name.as_deref()?);
    let message = format!(
        "PVC {name} was deleted, and Kubernetes removes it with its data when pod {member} stops; keep the volume: kubectl patch \
         persistentvolume {volume} --patch '{{\"spec\":{{\"persistentVolumeReclaimPolicy\":\"Retain\"}}}}'; then bind it to a \
         new PVC, see docs/operator.md"
    );
    Some(Problem::degrades("VolumeClaimDeleted", message))
}

/// Like [`deleted`], but only if the data need not be rescued, because a majority of the members keeps its PVCs and
/// serves.
pub(super) fn replaceable(claim: &PersistentVolumeClaim, observed: &Observed) -> Option<Problem> {
    let Observed { pods, claims, reports, .. } = observed;
    let (problem, group) = (deleted(claim, pods)?, reports.group.as_ref()?);
    let kept = claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());
    let serving = kept.filter_map(|claim| pod_of(claim, pods)).filter(|pod| is_ready(pod));
    let serving = serving.filter(|pod| group.voters().any(|voter| voter == pod.name_any())).count();
    let message = format!(
        "PVC {} was deleted; the other members have the data, and the member gets a copy on a new volume after kubectl \
         --namespace {} delete pod {}",
        claim.name_any(),
        claim.namespace().unwrap_or_default(),
        pod_of(claim, pods)?.name_any()
    );
    (serving * 2 > group.voters().count()).then_some(Problem { message, ..problem })
}

/// Adds the remedy for a lost node to the problem of a pod that has a volume but no node, if the others have the data.
pub(super) fn with_advice(mut problem: Problem, pod: &Pod, observed: &Observed) -> Problem {
    let (name, namespace) = (pod.name_any(), pod.namespace().unwrap_or_default());
    let claim = observed.claims.iter().find(|claim| claim.name_any() == names::claim_of_member(&name));
    if problem.reason == reasons::UNSCHEDULABLE
        && observed.reports.group.is_some()
        && claim.and_then(capacity).is_some()
        && let Some((store, ordinal)) = name.rsplit_once('-')
    {
        problem.message = format!(
            "{}; if the node or zone of its volume is lost, run kubectl kvs replace-volumes {store} --namespace {namespace} \
             --member {ordinal}",
            problem.message.trim_end_matches('.')
        );
    }
    problem
}

/// The pod of the member that a PVC belongs to.
fn pod_of<'a>(claim: &PersistentVolumeClaim, pods: &'a [Pod]) -> Option<&'a Pod> {
    pods.iter().find(|pod| names::claim_of_member(&pod.name_any()) == claim.name_any())
}
