//! Decides the number of pods and of group members while a store is scaled.
//!
//! The operator puts the list of members on the servers' command line. When the list changes, the servers change the
//! membership of their group themselves.
//!
//! Invariants:
//! * A pod joins the Raft group if its template has the member list, and runs alone otherwise. The template keeps the
//!   list while the group exists, so that a new pod never serves an empty store on its own.
//! * There are at least as many pods as group members, so that a quorum can always respond.
//! * A replicated store stays replicated, even with one member. If all its volumes are lost, the store fails instead of
//!   starting without data.

use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, PodSpec};
use kube::ResourceExt;
use kvs_protocol::config::PEER_PORT;

use super::group::{self, member_list, recorded_pods};
use super::observed::Observed;
use super::old_release;
use super::restore::BootstrapSource;
use super::validate::ValidStore;
use crate::crd::RolloutMode;
use crate::diagnosis::is_ready;
use crate::names;

/// The server flag that lists the addresses of all members.
pub(crate) const MEMBERS_FLAG: &str = group::MEMBERS_FLAG;

/// The maximum length of a DNS name, in bytes.
const DNS_NAME_LIMIT_BYTES: usize = 253;

/// The addresses at which the first `count` members of a store reach each other.
#[must_use]
pub fn addresses(store: &ValidStore, count: u8) -> String {
    let all = (0..count).map(|ordinal| address(store, &names::member(&store.name, ordinal)));
    all.collect::<Vec<_>>().join(",")
}

/// The address of a pod in its group. A group records the addresses of its members, so a moved store keeps those of
/// its first namespace.
#[must_use]
pub fn address(store: &ValidStore, pod: &str) -> String {
    let namespace = store.spec.storage.moved_from_namespace.as_ref().unwrap_or(&store.namespace);
    format!("{pod}.{}.{namespace}.svc:{PEER_PORT}", names::peers_service(&store.name))
}

/// Whether the addresses of the members name another namespace than the one that they run in.
pub(super) fn has_moved(store: &ValidStore) -> bool {
    store.spec.storage.moved_from_namespace.as_ref().is_some_and(|first| *first != store.namespace)
}

/// Whether the host name of a member is no valid DNS name with the pod's first search domain. A resolver then fails
/// without trying the other search domains.
pub(super) fn has_overlong_addresses(store: &ValidStore) -> bool {
    let (pod, peers, namespace) = (names::member(&store.name, 0), names::peers_service(&store.name), &store.namespace);
    format!("{pod}.{peers}.{namespace}.svc.{namespace}.svc.cluster.local").len() > DNS_NAME_LIMIT_BYTES
}

/// The number of members that `MEMBERS_FLAG` lists in a StatefulSet's pod template; `None` if the flag is absent.
fn listed(set: &StatefulSetSpec) -> Option<u8> {
    listed_in(set.template.spec.as_ref()?)
}

fn listed_in(pod: &PodSpec) -> Option<u8> {
    u8::try_from(member_list(pod)?.split(',').count()).ok()
}

/// Sets the numbers of pods and group members for the next step towards `spec.replicas`.
#[must_use]
pub fn next_members(store: ValidStore, observed: &Observed) -> ValidStore {
    let set = observed.stateful_set.as_ref();
    let live = set.and_then(|set| set.spec.as_ref());
    let first_claim = observed.claims.iter().find(|claim| claim.name_any() == names::claim(&store.name, 0));
    // While volumes are replaced, the StatefulSet and the first PVC can both be missing.
    let orphaned = observed.orphans().filter_map(|pod| listed_in(pod.spec.as_ref()?)).max();
    let noted = set.and_then(recorded_pods).or_else(|| first_claim.and_then(recorded_pods)).or(orphaned);
    // While the live template is kept, new pods get its member list, so that list must not change.
    let is_paused = live.is_some() && store.spec.update.rollout == RolloutMode::Paused;
    let is_held = is_paused || old_release::of_group(&store, observed).is_some();
    let (members, group) = match (live, live.and_then(listed), noted) {
        // A deleted store left PVCs that still hold the state of its Raft group. Start all members of that group.
        (None, _, Some(noted)) => (noted, Some(noted)),
        (Some(live), Some(listed), _) => {
            // Keep the member list of a hibernated store, because its members must start before they can change the
            // membership.
            let is_hibernated = live.replicas == Some(0);
            let is_kept = is_held || is_hibernated || depends_on_leaving_member(&store, observed);
            let group = if is_kept { listed } else { store.members };
            let is_done = observed.reports.group.as_ref().is_some_and(|found| found.is_within(&store.name, group));
            (if is_done { group } else { noted.unwrap_or(listed).max(group) }, Some(group))
        }
        // Run one unreplicated member while the rollout is paused, a restore is pending, or PVCs of a deleted store
        // remain. In a restore, this member restores the backup, and the others later replicate its data.
        _ if is_held || is_restoring(observed) || former_claims(&store.name, observed).next().is_some() => (1, None),
        _ => (store.members, store.group),
    };
    let is_founded = observed.reports.group.is_some()
        || set.is_some_and(|set| set.annotations().contains_key(names::FOUNDED))
        || orphaned.is_some() && observed.claims.iter().any(|claim| claim.annotations().contains_key(names::FOUNDED));
    let has_data =
        observed.reports.is_serving || set.is_some_and(|set| set.annotations().contains_key(names::HAS_DATA));
    ValidStore { members, group, is_founded, has_data, ..store }
}

/// Whether a scale-down removes this pod.
pub(super) fn is_leaving(store: &ValidStore, pod: &Pod) -> bool {
    let ValidStore { name, members, group, .. } = store;
    (group.unwrap_or(*members)..*members).any(|ordinal| pod.name_any() == names::member(name, ordinal))
}

/// Whether a member that a scale-down would remove is ready, while one that would stay is not. That one may have lost its
/// volume, and with the shorter list it could no longer get the data.
fn depends_on_leaving_member(store: &ValidStore, observed: &Observed) -> bool {
    let serves = |ordinal| {
        let name = names::member(&store.name, ordinal);
        observed.pods.iter().any(|pod| pod.name_any() == name && is_ready(pod))
    };
    !(0..store.members).all(serves) && (store.members..names::MOST_MEMBERS).any(serves)
}

fn is_restoring(observed: &Observed) -> bool {
    matches!(observed.source, BootstrapSource::Backup(_) | BootstrapSource::Unavailable(_))
}

/// The PVCs left by members of a deleted store with this name. Their data must not be mixed with the data of this
/// store.
pub(crate) fn former_claims<'a>(
    store: &str,
    observed: &'a Observed,
) -> impl Iterator<Item = &'a PersistentVolumeClaim> {
    let has_group = observed.stateful_set.as_ref().and_then(|set| listed(set.spec.as_ref()?)).is_some();
    let first = names::claim(store, 0);
    observed.claims.iter().filter(move |claim| !has_group && claim.name_any() != first)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::store::fixture::{World, pod};

    #[test]
    fn a_scale_down_waits_until_the_remaining_member_has_its_data() {
        let World { valid, mut observed, .. } = World::new(&["new"; 3], Some(1));
        let template = json!({"spec": observed.pods[0].spec});
        let spec = json!({"replicas": 3, "selector": {}, "template": template});
        observed.stateful_set.as_mut().unwrap().spec = serde_json::from_value(spec).unwrap();
        let valid = ValidStore { members: 1, ..valid };
        assert_eq!(next_members(valid.clone(), &observed).group, Some(1));
        observed.pods[0] = pod(0, "new", false);
        assert_eq!(next_members(valid, &observed).group, Some(3));
    }

    #[test]
    fn a_group_stays_founded_without_its_stateful_set_its_first_pvc_and_a_leader() {
        let World { valid, mut observed, .. } = World::new(&["new"; 3], None);
        let claim = json!({"metadata": {"name": "data-orders-1", "annotations": {names::FOUNDED: "true"}}});
        (observed.stateful_set, observed.claims) = (None, vec![serde_json::from_value(claim).unwrap()]);
        let next = next_members(valid, &observed);
        assert_eq!((next.members, next.group, next.is_founded), (3, Some(3), true));
    }
}
