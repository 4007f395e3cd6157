//! Finds the source of a store whose `archive.restoreIfEmpty` is not false: `latest` of its own archive, through the init container
//! of `spec.bootstrap`. That container decides whether the archive is empty. This module is pure.
//!
//! Invariants:
//! * A store that has served, or has a StatefulSet, pods or a group on its volumes, is never restored. So neither
//!   setting the field nor losing a volume triggers a restore.
//! * Unmarked PVCs that fit the store may be empty, so they don't prevent the restore. It overwrites no data, and
//!   members that have a group never join the restored one.
//! * The result comes from the pod and not from the status, because the status may describe volumes that are lost.

use k8s_openapi::api::core::v1::PodSpec;
use kube::ResourceExt;

use super::group::member_list;
use super::observed::Observed;
use super::restore::{BootstrapSource, restore_container, without_path};
use super::restore_mark::{old_volume, own, staying_claims};
use crate::crd::{BackupTarget, KvsStore, Restored};
use crate::diagnosis::WAITING_FOR_MEMBERS;
use crate::problem::Problem;
use crate::runtime::reporter::Event;

/// The source of a store that is new; `None` for all other stores.
pub(super) fn source(store: &KvsStore, observed: &Observed) -> Option<BootstrapSource> {
    let archive = store.spec.archive.as_ref().filter(|_| store.spec.restores_if_empty())?;
    if has_started(store, observed) {
        return None;
    }
    let set = observed.stateful_set.as_ref();
    if let Some(problem) = old_volume(store, set, &observed.claims) {
        return Some(BootstrapSource::Unavailable(problem));
    }
    let pending = BootstrapSource::Backup(latest(&archive.target, &store.name_any()));
    let Some(restored) = pending.restored(own(store, set), &observed.pods) else { return Some(pending) };
    if restored.point.is_none() {
        // The archive is empty, or the volume had data.
        return Some(BootstrapSource::None);
    }
    // The init container stays until the status has the point, which the further shards need.
    let is_recorded = store.status.as_ref().and_then(|status| status.restored.as_ref()) == Some(&restored);
    Some(if is_recorded { BootstrapSource::Restored(restored) } else { pending })
}

/// Says why the first member takes a while to start.
pub(super) fn waiting(store: &KvsStore, observed: &Observed) -> Option<Problem> {
    let is_pending = store.spec.restores_if_empty() && matches!(observed.source, BootstrapSource::Backup(_));
    let message = "the first member restores the archive, if that has data; after a recent upload, it first waits up to \
                   180 s to see that no other store writes there";
    is_pending.then(|| Problem::waits(WAITING_FOR_MEMBERS, message))
}

/// Reports how a store has begun, in the reconcile that removes its init container.
pub(super) fn event(store: &KvsStore, observed: &Observed) -> Option<Event> {
    if !store.spec.restores_if_empty() || !observed.template().is_some_and(is_first_start) {
        return None;
    }
    match &observed.source {
        BootstrapSource::Restored(Restored { point: Some(point), .. }) => {
            Some(Event::normal("ArchiveRestored", format!("the store starts with the data of its archive at {point}")))
        }
        BootstrapSource::None => {
            let path = store.spec.archive.as_ref()?.target.directory(store.metadata.name.as_deref()?);
            let note =
                format!("nothing was restored, because the archive's path {path} is empty or the volume has data");
            Some(Event::normal("NothingRestored", note))
        }
        _ => None,
    }
}

/// Whether the store, or a former one on its volumes, is past its first start.
fn has_started(store: &KvsStore, observed: &Observed) -> bool {
    let set = observed.stateful_set.as_ref();
    if own(store, set).is_some() {
        return !observed.template().is_some_and(is_first_start);
    }
    let has_group = staying_claims(store, observed).left_by_group(store.spec.replicas).is_some();
    let has_pods = observed.orphans().any(|pod| !pod.spec.as_ref().is_some_and(is_first_start));
    has_group || has_pods || set.is_none() && observed.has_served()
}

fn is_first_start(pod: &PodSpec) -> bool {
    restore_container(pod).is_some() && member_list(pod).is_none()
}

fn latest(target: &BackupTarget, store: &str) -> Restored {
    Restored {
        claim_name: target.persistent_volume_claim.claim_name.clone(),
        object_storage: target.object_storage.as_ref().map(without_path),
        path: target.directory(store).to_owned(),
        until: Some("latest".to_owned()),
        ..Restored::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::names;
    use crate::store::build::build;
    use crate::store::fixture::store;
    use crate::store::members::next_members;
    use crate::store::validate::{Settings, validate};

    fn orders() -> KvsStore {
        let archive = json!({"target": {"objectStorage": {"bucket": "shop"}}});
        store(json!({"replicas": 3, "archive": archive}))
    }

    /// Finds the source, and applies the StatefulSet.
    fn reconcile(store: &KvsStore, observed: &mut Observed) -> Value {
        observed.source = source(store, observed).unwrap_or_default();
        let valid = validate(store, &Settings { server_image: "kvs:1".into() }).unwrap();
        let valid = &next_members(valid, observed);
        let mut set = build(valid, observed).pop().unwrap().body;
        set["metadata"]["uid"] = "set".into();
        observed.stateful_set = serde_json::from_value(set.clone()).unwrap();
        set["spec"].take()
    }

    /// A new store whose init container has ended with this termination message.
    fn after_init_container(message: &str) -> Observed {
        let mut observed = Observed::default();
        let first = reconcile(&orders(), &mut observed);
        let command = first["template"]["spec"]["initContainers"][0]["command"].to_string();
        assert!(
            command.contains(r#""s3://shop/orders","--object-storage","--until","latest","--if-empty""#),
            "{command}"
        );
        assert_eq!(first["replicas"], 1);
        let end = json!({"name": "kvs-restore", "image": "", "imageID": "", "ready": true, "restartCount": 0,
                         "state": {"terminated": {"exitCode": 0, "message": message}}});
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "orders", "uid": "set"});
        let pod = json!({"metadata": {"name": "orders-0", "ownerReferences": [owner]}, "spec": first["template"]["spec"],
                         "status": {"initContainerStatuses": [end]}});
        Observed { pods: vec![serde_json::from_value(pod).unwrap()], ..observed }
    }

    fn with_claims(claims: Value) -> Observed {
        Observed { claims: serde_json::from_value(claims).unwrap(), ..Observed::default() }
    }

    #[test]
    fn over_an_empty_archive_the_store_gets_the_template_of_any_new_store() {
        let mut observed = after_init_container("");
        let first_start = observed.clone();
        let started = reconcile(&orders(), &mut observed);
        let ended = Observed { source: observed.source.clone(), ..first_start };
        assert!(event(&orders(), &ended).is_some() && event(&orders(), &observed).is_none());
        let mut without_field = orders();
        without_field.spec.archive.as_mut().unwrap().restore_if_empty = Some(false);
        assert_eq!(started, reconcile(&without_field, &mut Observed::default()));
        // Neither lost pods nor lost volumes start a restore now.
        observed.pods.clear();
        assert_eq!(source(&orders(), &observed), None);
    }

    #[test]
    fn the_other_members_start_when_the_status_has_the_restored_point() {
        let mut observed = after_init_container(r#"{"until":"2026-03-01T12:00:00Z"}"#);
        let mut store = orders();
        assert_eq!(reconcile(&store, &mut observed)["replicas"], 1);
        let restored = observed.source.restored(observed.stateful_set.as_ref(), &observed.pods);
        assert_eq!(restored.as_ref().unwrap().point.as_deref(), Some("2026-03-01T12:00:00Z"));
        store.status.get_or_insert_default().restored = restored;
        assert_eq!(reconcile(&store, &mut observed)["replicas"], 3);
        // The status does not keep a store from its archive after its StatefulSet and its volumes are lost.
        assert!(matches!(source(&store, &Observed::default()), Some(BootstrapSource::Backup(_))));
    }

    #[test]
    fn the_volumes_of_a_former_store_come_before_the_archive() {
        let first = json!({"metadata": {"name": "data-orders-0", "annotations": {names::MEMBERS: "3"}}});
        let second = json!({"metadata": {"name": "data-orders-1"}});
        let reason = |claims| source(&orders(), &with_claims(claims))?.problem().map(|problem| problem.reason);
        assert_eq!(source(&orders(), &with_claims(json!([first, second]))), None);
        assert_eq!(source(&orders(), &with_claims(json!([second]))), None);
        let mut deleted = first;
        deleted["metadata"]["deletionTimestamp"] = "2026-03-01T12:00:00Z".into();
        assert_eq!(reason(json!([deleted])), Some("WaitingForOldVolumes"));
    }
}
