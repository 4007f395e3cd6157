//! Defines the names, labels and annotations of a store's objects.
//!
//! Invariants: selector labels never change, because the selector of a StatefulSet is immutable. Every object has the
//! label [`MANAGED_BY`], because the operator's watches filter on that label.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, OwnerReference};
use kube::Resource;
use serde_json::{Value, json};

use crate::pod_layout::DATA_VOLUME;

/// The operator's name as field manager, event reporter and value of `app.kubernetes.io/managed-by`.
pub const OPERATOR: &str = "kvs-operator";
/// The label that names the program which created an object.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// The label that names an object's store. Argo CD reads this label as an application name. If an application has the
/// store's name, Argo CD prunes any object that has this label and no owner.
pub const INSTANCE: &str = "app.kubernetes.io/instance";
/// The label that replaces [`INSTANCE`] on objects that must outlive their store: PVCs, and KvsBackups of a schedule.
pub const STORE: &str = "kvs.aryavarth.io/store";
/// The label of the members of all shards of a store. Its value is the name of that store.
pub const SHARD_OF: &str = "kvs.aryavarth.io/shard-of";
/// The label that selects the archiver among the pods of backups. Its value is the name of the store.
pub const ARCHIVER: &str = "kvs.aryavarth.io/archiver";
/// The annotation with a hash of the manifest that the operator last applied.
pub const APPLIED_HASH: &str = "kvs.aryavarth.io/applied-hash";
/// The StatefulSet annotation that holds a hash of the pod template and of all other settings whose change restarts the
/// pods.
pub const TEMPLATE_HASH: &str = "kvs.aryavarth.io/template-hash";
/// The annotation that holds a replicated store's number of pods. It is set on the StatefulSet and on each member's
/// PVC. Its value is `former` on the PVC of a removed member, and `single` on that of a single server.
pub const MEMBERS: &str = "kvs.aryavarth.io/members";
/// The annotation that marks a StatefulSet once its members have formed their Raft group.
pub const FOUNDED: &str = "kvs.aryavarth.io/founded";
/// The annotation of a StatefulSet whose single server has served, and so must never start on an empty volume.
pub const HAS_DATA: &str = "kvs.aryavarth.io/has-data";
/// The annotation of a KvsStore whose `auth` the operator has written.
pub const DEFAULT_TOKEN: &str = "kvs.aryavarth.io/default-token";
/// The annotation that records a completed restore on each member's PVC.
pub const RESTORED: &str = "kvs.aryavarth.io/restored";
/// The pod label in which Kubernetes records the revision of the pod's template.
pub const REVISION: &str = "controller-revision-hash";
/// The label with the zone of a node. Since version 1.35, Kubernetes copies it to the pods of that node.
pub const ZONE: &str = "topology.kubernetes.io/zone";
/// The pod annotation that holds a hash of the server's startup configuration.
pub const CONFIG_HASH: &str = "kvs.aryavarth.io/config-hash";
/// The label that links a Job and its pods to their KvsBackup.
pub const BACKUP: &str = "kvs.aryavarth.io/backup";
/// The label in which Kubernetes stores the uid of a pod's Job.
pub const BACKUP_JOB_UID: &str = "batch.kubernetes.io/controller-uid";
/// The label that links a KvsBackup to the KvsBackupSchedule that created it.
pub const BACKUP_SCHEDULE: &str = "kvs.aryavarth.io/backup-schedule";
/// The annotation that holds a KvsBackup's scheduled time.
pub const SCHEDULED_AT: &str = "kvs.aryavarth.io/scheduled-at";

/// The numbers of members that a spec may ask for, in ascending order.
pub const GROUP_SIZES: [u8; 3] = [1, 3, 5];
/// The maximum number of members in a store. Each pod's ordinal is lower than this number.
pub const MOST_MEMBERS: u8 = 9;

/// The maximum length of an object's name in Kubernetes, in bytes.
const NAME_LIMIT_BYTES: usize = 253;

/// The selector for all objects that the operator created, in any store.
pub const MANAGED_SELECTOR: &str = "app.kubernetes.io/managed-by=kvs-operator";

/// The headless Service that gives each member a DNS name.
#[must_use]
pub fn peers_service(store: &str) -> String {
    format!("{store}-peers")
}

/// The Secret with which the members of a store authenticate each other. The name contains the store's uid, so that a
/// new store never uses the Secret of a deleted one.
#[must_use]
pub fn peers_secret(store: &str, uid: &str) -> String {
    format!("{store}-peers-{}", uid.split('-').next().unwrap_or_default())
}

/// The Secret with which the shards of a store authenticate each other; see [`peers_secret`].
pub fn shards_secret(store: &str, uid: &str) -> String {
    format!("{store}-shards-{}", uid.split('-').next().unwrap_or_default())
}

/// The KvsStore of a shard. Shard 0 is the store itself.
pub fn shard(store: &str, number: i32) -> String {
    if number == 0 { store.to_owned() } else { format!("{store}-s{number}") }
}

/// The Deployment that archives a store.
pub fn archiver(store: &str) -> String {
    format!("{store}-archiver")
}

/// The selector of the archiver's pod.
pub fn archiver_selector(store: &str) -> String {
    format!("{ARCHIVER}={store}")
}

/// The ConfigMap with the server's configuration.
#[must_use]
pub fn config_map(store: &str) -> String {
    format!("{store}-config")
}

/// The service account of the server. Without the suffix in the name, a store named `default` would collide with the
/// account `default` that every namespace has.
#[must_use]
pub fn service_account(store: &str) -> String {
    format!("{store}-server")
}

/// The Secret in which cert-manager stores the server's certificate, if `spec.tls.issuerRef` is set.
#[must_use]
pub fn tls_secret(store: &str) -> String {
    format!("{store}-tls")
}

/// The Secret with a generated token.
pub fn token_secret(store: &str) -> String {
    format!("{store}-token")
}

/// The pod of a member. Ordinals start at 0.
#[must_use]
pub fn member(store: &str, ordinal: u8) -> String {
    format!("{store}-{ordinal}")
}

/// Whether `name` is a valid Kubernetes object name, and so is safe in the URL path of an API call. A name from a spec
/// may contain spaces or slashes, which could make the path invalid or address another object.
#[must_use]
pub fn is_object_name(name: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_edge = |byte: Option<&u8>| byte.is_some_and(|byte| is_inner(*byte));
    let bytes = name.as_bytes();
    bytes.len() <= NAME_LIMIT_BYTES
        && is_edge(bytes.first())
        && is_edge(bytes.last())
        && bytes.iter().all(|byte| is_inner(*byte) || matches!(byte, b'-' | b'.'))
}

/// The PVC of a member, with the name that a StatefulSet gives it.
#[must_use]
pub fn claim(store: &str, ordinal: u8) -> String {
    claim_of_member(&member(store, ordinal))
}

/// The PVC of a member, given the name of the member's pod.
#[must_use]
pub fn claim_of_member(pod: &str) -> String {
    format!("{DATA_VOLUME}-{pod}")
}

/// The merge patch that replaces [`INSTANCE`] by [`STORE`], for an object that must outlive its store.
///
/// Returns `None` if the operator did not create the object, or if the object lacks `INSTANCE`. Also returns `None` if
/// the object has both labels. In that case, a GitOps tool has restored `INSTANCE`, and would restore it again after
/// each patch.
#[must_use]
pub fn retained_label_patch(labels: &BTreeMap<String, String>) -> Option<Value> {
    let store = labels.get(INSTANCE).filter(|_| !labels.contains_key(STORE))?;
    let is_ours = labels.get(MANAGED_BY).is_some_and(|by| by == OPERATOR);
    is_ours.then(|| json!({"metadata": {"labels": {INSTANCE: null, STORE: store}}}))
}

/// The labels that select the pods of a store. They must never change.
#[must_use]
pub fn selector_labels(store: &str) -> BTreeMap<String, String> {
    BTreeMap::from([
        ("app.kubernetes.io/name".to_owned(), "kvs-store".to_owned()),
        (INSTANCE.to_owned(), store.to_owned()),
        ("app.kubernetes.io/component".to_owned(), "server".to_owned()),
    ])
}

/// The selector for the pods of a store.
#[must_use]
pub fn pod_selector(store: &str) -> LabelSelector {
    LabelSelector { match_labels: Some(selector_labels(store)), match_expressions: None }
}

/// Builds an owner reference, so that Kubernetes deletes the object when `owner` is deleted. The reference does not
/// block the owner's deletion, so the operator needs no permission for finalizers.
#[must_use]
pub fn owner_reference(owner: &impl Resource<DynamicType = ()>) -> OwnerReference {
    OwnerReference { block_owner_deletion: Some(false), ..owner.controller_owner_ref(&()).unwrap_or_default() }
}

/// The labels that select the backup pods of a store.
#[must_use]
pub fn backup_selector_labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = selector_labels(store);
    labels.insert("app.kubernetes.io/component".to_owned(), "backup".to_owned());
    labels
}

/// The labels of every managed resource. The labels omit the operator's version, so that an upgrade does not rewrite
/// every object.
#[must_use]
pub fn labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = selector_labels(store);
    labels.insert("app.kubernetes.io/part-of".to_owned(), "aryavarth-kvs".to_owned());
    labels.insert(MANAGED_BY.to_owned(), OPERATOR.to_owned());
    labels
}

/// The labels of an object that must outlive its store.
#[must_use]
pub fn retained_labels(store: &str) -> BTreeMap<String, String> {
    let mut labels = labels(store);
    labels.remove(INSTANCE);
    labels.insert(STORE.to_owned(), store.to_owned());
    labels
}

/// The selector of a store's pods as a string, for the scale subresource.
#[must_use]
pub fn selector(store: &str) -> String {
    let pairs: Vec<String> = selector_labels(store).into_iter().map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_instance_label_is_replaced_only_once_and_only_on_managed_objects() {
        let old = labels("orders");
        let patch = json!({"metadata": {"labels": {INSTANCE: null, STORE: "orders"}}});
        assert_eq!(retained_label_patch(&old), Some(patch));
        assert_eq!(retained_label_patch(&retained_labels("orders")), None);
        let put_back: BTreeMap<_, _> = old.clone().into_iter().chain(retained_labels("orders")).collect();
        assert_eq!(retained_label_patch(&put_back), None);
        let mut of_another = old;
        of_another.insert(MANAGED_BY.to_owned(), "Helm".to_owned());
        assert_eq!(retained_label_patch(&of_another), None);
    }

    #[test]
    fn invalid_object_names_are_rejected() {
        for name in ["a", "orders", "my.secret-2", "9", &"a".repeat(253)] {
            assert!(is_object_name(name), "{name}");
        }
        for name in [
            "",
            "not a name",
            "../../shop/secrets/t",
            "a/status",
            "a?watch=true",
            "a#b",
            "-a",
            "a.",
            "A",
            "\u{fc}",
            &"a".repeat(254),
        ] {
            assert!(!is_object_name(name), "{name}");
        }
    }
}
