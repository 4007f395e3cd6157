//! Chooses the pod that is replaced next, when a store with several pods gets a new pod template. This module is pure;
//! `apply.rs` deletes the chosen pod.
//!
//! Invariants: only one pod is replaced at a time. A healthy member of a Raft group is replaced only while all members
//! have caught up. A failing pod is replaced first, without that check. A healthy leader is replaced last, so that
//! writes pause only once, for the few milliseconds of the leadership transfer.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::observe::Observed;
use super::validate::ValidStore;
use crate::crd::{MemberRole, RolloutMode, UpdateStrategy};
use crate::diagnosis::{explain, is_ready};
use crate::names;
use crate::pod_layout::SERVER_CONTAINER;
use crate::problem::Effect;

/// The pod label in which Kubernetes records the revision of the pod's template.
const REVISION: &str = "controller-revision-hash";

/// The pods whose template is older than the StatefulSet's template. Empty until the StatefulSet controller has
/// processed the new template.
fn outdated(observed: &Observed) -> Vec<&Pod> {
    let set = observed.stateful_set.as_ref();
    let status =
        set.and_then(|set| set.status.as_ref().filter(|status| set.metadata.generation <= status.observed_generation));
    let Some(revision) = status.and_then(|status| status.update_revision.as_ref()) else { return Vec::new() };
    observed.pods.iter().filter(|pod| pod.labels().get(REVISION) != Some(revision)).collect()
}

/// Whether the server of a pod has started. The server may still be waiting for its group.
fn has_started(pod: &Pod) -> bool {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    containers.any(|container| container.name == SERVER_CONTAINER && container.started == Some(true))
}

/// The next pod to delete, so that Kubernetes recreates it with the new template; `None` if no pod may be deleted yet.
/// For a store with one pod, the result is always `None`, because Kubernetes replaces that pod itself.
#[must_use]
pub fn next_restart<'a>(store: &ValidStore, observed: &'a Observed) -> Option<&'a Pod> {
    let update = store.spec.update;
    let is_ours = (update.strategy, update.rollout) == (UpdateStrategy::LeaderLast, RolloutMode::Active);
    if store.members == 1 || !is_ours || !store.is_running() || observed.pods.len() != usize::from(store.members) {
        return None;
    }
    let outdated = outdated(observed);
    if observed.pods.iter().any(|pod| pod.metadata.deletion_timestamp.is_some()) {
        return None;
    }
    if observed.reports.group.is_none() && !observed.pods.iter().any(is_ready) {
        // No pod is ready, so a restart can't affect any client. The old template may even be the cause of the outage.
        return outdated.first().copied();
    }
    // Replace a failing pod first, because the new template may fix it.
    let is_broken = |pod: &&&Pod| explain(pod, None).is_some_and(|problem| problem.effect != Effect::Waits);
    if let Some(broken) = outdated.iter().find(is_broken) {
        return Some(broken);
    }
    let role = |pod: &Pod| observed.reports.group.as_ref().and_then(|group| group.role(&pod.name_any()));
    // During a scale-down, a member that leaves the group stays unready after its restart. Restart the remaining
    // members first, so that they can serve clients while the removed members leave.
    let staying = store.group.unwrap_or(store.members);
    let leaves =
        |pod: &Pod| (staying..store.members).any(|ordinal| pod.name_any() == names::member(&store.name, ordinal));
    let is_settled = |pod: &Pod| match role(pod) {
        Some(_) => has_started(pod) && (is_ready(pod) || leaves(pod)),
        // A scale-up may have added a pod that was never scheduled. That pod must not block scaling back down.
        None => has_started(pod) || leaves(pod),
    };
    let may_stop = match &observed.reports.group {
        // No leader reports a Raft group, as in a scale-up from one member. Only the first member is ready and has the
        // data. The other members wait until the first member restarts with the new template.
        None => observed.pods.iter().filter(|pod| is_ready(pod)).count() == 1,
        Some(group) => group.is_complete(),
    };
    let next = outdated
        .into_iter()
        .min_by_key(|pod| (leaves(pod), role(pod) == Some(MemberRole::Leader), is_ready(pod), pod.name_any()));
    next.filter(|_| may_stop && observed.pods.iter().all(is_settled))
}
