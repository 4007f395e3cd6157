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
//! * Unless a store has served as a single server, it starts all members that may have data on their PVCs. The first
//!   member can then create an empty group only after all others have reported that they are empty.

use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kvs_protocol::config::PEER_PORT;
use kvs_resources::advice::SET_ASIDE;

use super::claim_marks::{CurrentClaims, is_former, is_single};
use super::fallback::{new_revision, revision_of};
use super::group::{self, member_list, recorded_pods, server_of, serves_alone};
use super::observed::Observed;
use super::old_release;
use super::restore::BootstrapSource;
use super::restore_mark::{staying_claims, stays};
use super::validate::ValidStore;
use crate::crd::{KvsStore, RolloutMode};
use crate::diagnosis::is_ready;
use crate::names;
use crate::problem::Problem;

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
    u8::try_from(member_list(set.template.spec.as_ref()?)?.split(',').count()).ok()
}

/// Sets the numbers of pods and group members for the next step towards `spec.replicas`.
#[must_use]
pub fn next_members(store: ValidStore, observed: &Observed) -> ValidStore {
    let set = observed.stateful_set.as_ref();
    let live = set.and_then(|set| set.spec.as_ref());
    let is_founded = observed.reports.group.is_some() || observed.is_marked_founded();
    let has_data = observed.reports.is_serving || observed.is_marked_with_data();
    let size_on_volumes = CurrentClaims::among(observed.all_claims()).group_size();

    // While the live template is kept, new pods get its member list, so that list must not change.
    let is_paused = live.is_some() && store.spec.update.rollout == RolloutMode::Paused;
    let is_held = is_paused || old_release::of_group(&store, observed).is_some();
    let (members, group) = match live.and_then(listed) {
        Some(listed) => {
            // Keep the member list of a hibernated store, because its members must start before they can change the
            // membership.
            let is_hibernated = live.is_some_and(|live| live.replicas == Some(0));
            let waits_for_image = store.members > listed && is_changing_image(&store, observed);
            let is_kept = is_held || is_hibernated || waits_for_image || depends_on_leaving_member(&store, observed);
            let group = if is_kept { listed } else { store.members };
            let is_done = observed.reports.group.as_ref().is_some_and(|found| found.is_within(&store.name, group));
            let pods = set.and_then(recorded_pods).or(size_on_volumes).unwrap_or(listed);
            (if is_done { group } else { pods.max(group) }, Some(group))
        }
        // In a restore, one unreplicated member restores the backup, and the others later replicate its data.
        None if is_held || is_restoring(observed) => (1, None),
        None if may_have_lost_volume(observed) => (1, None),
        None if let Some(size) = size_on_volumes.filter(|_| !is_single_server(observed)) => (size, Some(size)),
        None if is_founded => (store.members, Some(store.members)),
        None if former_claims(&store.name, observed).next().is_some() => (1, None),
        None => (store.members, store.group),
    };
    ValidStore { members, group, is_founded, has_data, ..store }
}

/// Whether pods are still to get the image of the spec. If that image fails, a lost pod can fall back to the former
/// template only while both templates list the same members.
fn is_changing_image(store: &ValidStore, observed: &Observed) -> bool {
    let (Some(image), Some(set)) = (&store.spec.image, &observed.stateful_set) else { return false };
    let is_outdated = |pod: &Pod| revision_of(pod) != new_revision(set);
    let live_image = observed.template().and_then(server_of).and_then(|server| server.image.as_ref());
    live_image != Some(image) || observed.pods.iter().any(is_outdated)
}

/// Whether the data of a store is known to be that of one unreplicated server.
fn is_single_server(observed: &Observed) -> bool {
    observed.is_marked_with_data() || observed.pods.iter().any(serves_alone)
}

/// Whether a single server has not served from its present volume. If that volume is empty, the server refuses it, but
/// a new group would accept it.
fn may_have_lost_volume(observed: &Observed) -> bool {
    observed.is_marked_with_data() && !observed.pods.iter().any(serves_alone) && !observed.claims.iter().any(is_single)
}

/// Whether a scale-down removes this pod.
pub(super) fn is_leaving(store: &ValidStore, pod: &Pod) -> bool {
    let ValidStore { name, members, group, .. } = store;
    (group.unwrap_or(*members)..*members).any(|ordinal| pod.name_any() == names::member(name, ordinal))
}

/// Whether a member that a scale-down would remove may have the data, while one that would stay is not ready. That one
/// may have lost its volume. With the shorter list it could no longer get the data, and might create an empty group.
fn depends_on_leaving_member(store: &ValidStore, observed: &Observed) -> bool {
    let serves = |ordinal| {
        let name = names::member(&store.name, ordinal);
        observed.pods.iter().any(|pod| pod.name_any() == name && is_ready(pod))
    };
    let may_have_data =
        |ordinal| serves(ordinal) || may_have_adopted_data(&names::member(&store.name, ordinal), observed);
    !(0..store.members).all(serves) && (store.members..names::MOST_MEMBERS).any(may_have_data)
}

/// Whether a member has a volume that its StatefulSet has not made, and has not reported that volume as empty.
fn may_have_adopted_data(member: &str, observed: &Observed) -> bool {
    let claim = observed.claims.iter().find(|claim| claim.name_any() == names::claim_of_member(member));
    let Some((claim, set)) = claim.zip(observed.stateful_set.as_ref()) else { return false };

    let is_hand_made = claim.labels().get(names::MANAGED_BY).is_none_or(|by| by != names::OPERATOR);
    let is_bound = claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some());
    let is_adopted = is_hand_made || is_bound && claim.creation_timestamp() < set.creation_timestamp();
    is_adopted && !observed.reports.empty_members.iter().any(|pod| pod == member)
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

/// Refuses a new store whose members would start on the old data of removed members, and on no current data.
pub(super) fn refuse_former_claims(store: &KvsStore, observed: &Observed) -> Option<Problem> {
    let has_group = staying_claims(store, observed).group_size().is_some();
    if observed.stateful_set.is_some() || observed.has_served() || has_group {
        return None;
    }

    let former = observed.claims.iter().find(|claim| is_former(claim) && stays(claim, store, None))?;
    let message = format!(
        "PVC {} has the old data of a removed member, and no PVC has the current data of its group; to start without the \
         old data, give the store another name, or set the volumes of the removed members aside: see {SET_ASIDE}; to \
         continue with the old data, remove the annotation {} from their PVCs",
        former.name_any(),
        names::MEMBERS
    );
    Some(Problem::blocks("VolumeNotEmpty", message))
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
    fn a_group_on_adopted_volumes_shrinks_only_if_the_leaving_members_are_empty() {
        let World { valid, mut observed, .. } = World::new(&["new"; 3], None);
        let spec = json!({"replicas": 3, "selector": {}, "template": {"spec": observed.pods[0].spec}});
        let set = json!({"metadata": {"creationTimestamp": "2026-03-01T12:00:00Z"}, "spec": spec});
        observed.stateful_set = serde_json::from_value(set).unwrap();
        let mut group = |created: &str, volume: Option<&str>, empty_members: &[&str]| {
            let labels = json!({names::MANAGED_BY: names::OPERATOR});
            let metadata = json!({"name": "data-orders-2", "labels": labels, "creationTimestamp": created});
            let claim = json!({"metadata": metadata, "spec": {"volumeName": volume}});
            observed.claims = vec![serde_json::from_value(claim).unwrap()];
            observed.reports.empty_members = empty_members.iter().map(ToString::to_string).collect();
            next_members(ValidStore { members: 1, ..valid.clone() }, &observed).group
        };

        let (earlier, later) = ("2026-03-01T11:00:00Z", "2026-03-01T12:00:01Z");
        assert_eq!(group(earlier, Some("volume"), &["orders-0", "orders-1"]), Some(3));
        assert_eq!(group(earlier, Some("volume"), &["orders-2"]), Some(1));
        assert_eq!(group(earlier, None, &[]), Some(1), "the member has never had a volume");
        assert_eq!(group(later, Some("volume"), &[]), Some(1), "a new store whose pods can't start");
    }
}
