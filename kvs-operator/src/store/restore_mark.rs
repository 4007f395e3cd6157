//! Records a completed restore on each member's PVC, and reads that record. The status of a store is lost when
//! the store is deleted and created again, but its PVCs stay. This module is pure.
//!
//! Invariant: a restore is skipped only for the very volume that holds the store's data. Otherwise a store with
//! `spec.bootstrap` could start empty.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kvs_resources::advice::SET_ASIDE;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::claim_marks::CurrentClaims;
use super::group::member_list;
use super::observed::Observed;
use super::restore::BootstrapSource;
use crate::crd::{Bootstrap, KvsStore, Restored};
use crate::diagnosis::is_ready;
use crate::names;
use crate::problem::Problem;

/// The content of the annotation [`names::RESTORED`].
#[derive(Serialize, Deserialize)]
struct Mark {
    /// The name of the PersistentVolume. A copy of the PVC's manifest has the annotation too, but another volume.
    volume: String,
    from: Restored,
}

/// The merge patch that marks a member's PVC. The member must be ready, because a PVC that replaces a lost one has no
/// data until then.
pub(super) fn patch(restored: &Restored, pods: &[Pod], claim: &PersistentVolumeClaim) -> Option<Value> {
    let has_data = pods.iter().any(|pod| names::claim_of_member(&pod.name_any()) == claim.name_any() && is_ready(pod));
    let mark = json!(Mark { volume: volume_of(claim)?.to_owned(), from: restored.clone() }).to_string();
    (has_data && claim.annotations().get(names::RESTORED) != Some(&mark))
        .then(|| json!({"metadata": {"annotations": {names::RESTORED: mark}}}))
}

/// Corrects `source`, which is based on the store's status and its backup, by what the store's volumes already hold.
pub(super) fn correct(source: BootstrapSource, store: &KvsStore, observed: &Observed) -> BootstrapSource {
    let (name, is_pending) =
        (store.name_any(), matches!(source, BootstrapSource::Backup(_) | BootstrapSource::Unavailable(_)));
    let Some(bootstrap) = store.spec.bootstrap.as_ref().filter(|_| is_pending) else { return source };
    let set = observed.stateful_set.as_ref();
    if let (Some(problem), BootstrapSource::Backup(_)) = (old_volume(store, set, &observed.claims), &source) {
        return BootstrapSource::Unavailable(problem);
    }

    let claims = staying_claims(store, observed);
    if let Some(restored) = claims.iter().filter_map(read).find(|restored| is_source_of(&name, bootstrap, restored)) {
        return BootstrapSource::Restored(restored);
    }
    // The members are listed only after the restore, so a StatefulSet with that list has outlived the store's status.
    if claims.iter().next().is_some() && observed.template().and_then(member_list).is_some() {
        return BootstrapSource::None;
    }

    // The init container refuses any other volume with data, and says so.
    let Some(claim) = claims.left_by_group(store.spec.replicas) else { return source };
    let message = format!(
        "PVC {} is of a replicated store that is not known to come from the backup in spec.bootstrap; to continue with that \
         data, create the store again without bootstrap; to restore the backup, give the store another name, or set the \
         volumes of all members aside: see {SET_ASIDE}",
        claim.name_any()
    );
    BootstrapSource::Unavailable(Problem::blocks("VolumeNotEmpty", message))
}

/// The PVCs that may have the data of a store, and that are not about to be deleted.
pub(super) fn staying_claims<'a>(store: &KvsStore, observed: &'a Observed) -> CurrentClaims<'a> {
    CurrentClaims::among(observed.all_claims().filter(|claim| stays(claim, store, observed.stateful_set.as_ref())))
}

/// Reports a PVC that a restore must wait for, because the pods of a new StatefulSet would count its member, or mount it.
pub(super) fn old_volume(
    store: &KvsStore,
    set: Option<&StatefulSet>,
    claims: &[PersistentVolumeClaim],
) -> Option<Problem> {
    let leaving = claims.iter().find(|claim| !stays(claim, store, set)).filter(|_| own(store, set).is_none())?;
    let message =
        format!("PVC {} of a former store is being deleted; the restore begins when it is gone", leaving.name_any());
    Some(Problem::waits("WaitingForOldVolumes", message))
}

/// The StatefulSet, unless it belongs to a former store or is being deleted.
pub(super) fn own<'a>(store: &KvsStore, set: Option<&'a StatefulSet>) -> Option<&'a StatefulSet> {
    set.filter(|set| set.metadata.deletion_timestamp.is_none() && has_no_other_owner(store, *set))
}

/// Whether an object belongs to this very KvsStore, or has no owner.
pub(super) fn has_no_other_owner(store: &KvsStore, object: &impl ResourceExt) -> bool {
    object.owner_references().iter().all(|owner| Some(&owner.uid) == store.metadata.uid.as_ref())
}

/// Whether a PVC is not about to be deleted, by a user or with a former store.
pub(super) fn stays(claim: &PersistentVolumeClaim, store: &KvsStore, set: Option<&StatefulSet>) -> bool {
    let own_set = own(store, set).and_then(|set| set.metadata.uid.as_ref());
    let mut sets = claim.owner_references().iter().filter(|owner| owner.kind == "StatefulSet");
    claim.metadata.deletion_timestamp.is_none() && sets.all(|owner| Some(&owner.uid) == own_set)
}

fn read(claim: &PersistentVolumeClaim) -> Option<Restored> {
    let mark: Mark = serde_json::from_str(claim.annotations().get(names::RESTORED)?).ok()?;
    (volume_of(claim) == Some(&mark.volume)).then_some(mark.from)
}

fn volume_of(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.spec.as_ref()?.volume_name.as_deref()
}

/// Whether a status with `restored` completes this bootstrap.
fn is_source_of(store: &str, bootstrap: &Bootstrap, restored: &Restored) -> bool {
    let source = match &bootstrap.backup_ref {
        Some(backup) => BootstrapSource::of_backup(&backup.name, Some(restored), None),
        None => BootstrapSource::of_location(store, bootstrap, Some(restored)),
    };
    matches!(source, BootstrapSource::Restored(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fixture::{pod, store};

    fn monday() -> Restored {
        Restored { backup: "monday".into(), sha256: "ab".into(), path: "m".into(), ..Restored::default() }
    }

    /// The first PVC of a replicated store that was restored from `monday`.
    fn marked() -> Value {
        let mut claim = json!({"metadata": {"name": "data-orders-0"}, "spec": {"volumeName": "pv-1"}});
        let patch = |claim: &Value, is_ready| {
            patch(&monday(), &[pod(0, "new", is_ready)], &serde_json::from_value(claim.clone()).unwrap())
        };
        assert_eq!(patch(&claim, false), None, "the volume may be empty");
        claim["metadata"]["annotations"] = patch(&claim, true).unwrap()["metadata"]["annotations"].take();
        assert_eq!(patch(&claim, true), None, "the PVC is patched once");
        claim["metadata"]["annotations"][names::MEMBERS] = "3".into();
        claim
    }

    /// The source of a new store whose KvsBackup does not exist.
    fn source(backup: &str, claim: Value) -> BootstrapSource {
        let store = store(json!({"replicas": 3, "bootstrap": {"backupRef": {"name": backup}}}));
        let observed = Observed { claims: vec![serde_json::from_value(claim).unwrap()], ..Observed::default() };
        correct(BootstrapSource::of_backup(backup, None, None), &store, &observed)
    }

    #[test]
    fn a_store_starts_on_its_restored_volumes_without_the_backup() {
        assert_eq!(source("monday", marked()), BootstrapSource::Restored(monday()));
    }

    #[test]
    fn a_restore_waits_until_the_old_volumes_of_all_members_are_gone() {
        let store = store(json!({"replicas": 3, "bootstrap": {"backupRef": {"name": "monday"}}}));
        let source = |claims: &[PersistentVolumeClaim]| {
            let observed = Observed { claims: claims.to_vec(), ..Observed::default() };
            correct(BootstrapSource::Backup(monday()), &store, &observed)
        };
        for name in ["data-orders-0", "data-orders-2"] {
            let metadata = json!({"name": name, "deletionTimestamp": "2026-03-01T12:00:00Z", "annotations": {names::MEMBERS: "3"}});
            let waiting = source(&[serde_json::from_value(json!({"metadata": metadata})).unwrap()]);
            assert_eq!(waiting.problem().map(|problem| problem.reason), Some("WaitingForOldVolumes"), "{name}");
        }
        assert_eq!(source(&[]), BootstrapSource::Backup(monday()));
    }

    #[test]
    fn a_restore_is_not_skipped_for_other_data_or_a_volume_that_is_being_deleted() {
        let reason = |backup, claim| source(backup, claim).problem().map(|problem| problem.reason);
        assert_eq!(reason("tuesday", marked()), Some("VolumeNotEmpty"));
        let mut copy = marked();
        copy["spec"]["volumeName"] = "pv-2".into();
        assert_eq!(reason("monday", copy), Some("VolumeNotEmpty"));
        let owner = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "orders", "uid": "deleted"}]);
        for (field, value) in [("deletionTimestamp", json!("2026-03-01T12:00:00Z")), ("ownerReferences", owner)] {
            let mut leaving = marked();
            leaving["metadata"][field] = value;
            assert_eq!(reason("monday", leaving), Some("BackupMissing"), "{field}");
        }
    }
}
