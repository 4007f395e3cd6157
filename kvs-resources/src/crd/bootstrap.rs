//! Defines `spec.bootstrap`, which names the backup that a new store is restored from. The doc comments become
//! descriptions in the CRD.

use kube::KubeSchema;
use kube::core::Rule;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::object_storage::ObjectStorage;

/// Initial data of a new store.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "[has(self.backupRef), has(self.persistentVolumeClaim), has(self.objectStorage)].exists_one(isSet, isSet)"
).message("bootstrap must have either backupRef or persistentVolumeClaim or objectStorage"))]
#[x_kube(validation = Rule::new("!has(self.backupRef) || !has(self.newest) || !self.newest").message(
    "bootstrap.newest needs persistentVolumeClaim or objectStorage; backupRef names one backup"
))]
#[x_kube(validation = Rule::new(
    "!has(self.objectStorage) || has(self.objectStorage.path) || has(self.until) || has(self.standby) || (has(self.newest) && self.newest)"
).message("set bootstrap.objectStorage.path to the directory of a backup, or set bootstrap.newest to true"))]
#[x_kube(validation = Rule::new("!has(self.fromStore) || has(self.until) || has(self.standby) || (has(self.newest) && self.newest)").message(
    "bootstrap.fromStore needs bootstrap.newest or bootstrap.until or bootstrap.standby"
))]
#[x_kube(validation = Rule::new("!has(self.until) || !has(self.backupRef) && !(has(self.newest) && self.newest)").message(
    "bootstrap.until reads an archive in persistentVolumeClaim or objectStorage; remove backupRef and newest"
))]
#[x_kube(validation = Rule::new(
    "!has(self.standby) || has(self.objectStorage) && !has(self.until) && !(has(self.newest) && self.newest)"
).message("bootstrap.standby follows an archive in objectStorage; set that, and remove until and newest"))]
pub struct Bootstrap {
    /// A KvsBackup in the same namespace. The store starts when the backup is complete and restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<BackupRef>,

    /// The directory of a backup on a PVC in the same namespace. No KvsBackup is needed. Each file is verified against
    /// the checksums of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub persistent_volume_claim: Option<BackupDirectory>,

    /// The directory of a backup in a bucket. No KvsBackup is needed. Each file is verified against the checksums of
    /// the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_storage: Option<ObjectStorage>,

    /// If true, the path of persistentVolumeClaim or objectStorage is a directory that contains backups, and the
    /// newest complete one of this store is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,

    /// If set, the path of persistentVolumeClaim or objectStorage is the target of an archive, and the store is
    /// restored to this point: latest, before-flush, or a time with its zone, such as 2026-03-01T14:02:00+05:30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 60))]
    #[x_kube(validation = Rule::new(
        "self.matches('^(latest|before-flush|(latest@|before-flush@)?[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}(:[0-9]{2}([.][0-9]+)?)?(Z| UTC| ?[-+][0-9]{2}:[0-9]{2}))$')"
    ).message("until must be latest, before-flush, or a date and a time with its zone, such as 2026-03-01T14:02:00Z"))]
    pub until: Option<String>,

    /// If set, the store is a standby with this name, such as west. It follows the archive in objectStorage, and starts
    /// when kubectl kvs hand-over names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32), regex(pattern = r"^[a-z0-9][-a-z0-9]*$"))]
    pub standby: Option<String>,

    /// With newest, until or standby, the store whose backup is restored, as namespace/name. Needed if the directory has backups of
    /// several other stores, or of a store with this name in another namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 127), regex(pattern = r"^[a-z0-9][-a-z0-9]*/[a-z0-9][-a-z0-9]*$"))]
    pub from_store: Option<String>,
}

/// A KvsBackup in the same namespace.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 48), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
}

/// A backup on a volume.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupDirectory {
    /// Name of the PVC.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub claim_name: String,

    /// Directory of the backup on the volume, as in status.path of its KvsBackup, for example
    /// orders/nightly-202612010200-1a2b3c4d.
    #[schemars(length(min = 1, max = 300), regex(pattern = r"^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$"))]
    #[x_kube(validation = Rule::new("!self.matches('(^|/)[.][.]?(/|$)')").message(
        "path must be a directory inside of the volume, without '.' and '..'"
    ))]
    pub path: String,
}

/// Without the field, a store that has not restored its backup would start empty.
pub(super) fn removal_rule() -> Rule {
    Rule::new("has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || has(oldSelf.status) && has(oldSelf.status.restored)")
        .message("bootstrap can't be removed before the restore is complete; wait until status.restored is set")
}

/// Shards would need one end for all their logs.
pub(super) fn standby_shards_rule() -> Rule {
    Rule::new("!has(self.spec.bootstrap) || !has(self.spec.bootstrap.standby) || !has(self.spec.shards)")
        .message("bootstrap.standby can't be combined with shards; move a store with shards with bootstrap.until")
}

/// Without a timeline after the hand-over, a recreated standby would start from that hand-over again.
pub(super) fn standby_archive_rule() -> Rule {
    let (source, target) = ("self.spec.bootstrap.objectStorage", "self.spec.archive.target.objectStorage");
    let [from, to] = [source, target].map(|it| format!("(has({it}.path) ? {it}.path : self.metadata.name)"));
    Rule::new(format!(
        "!has(self.spec.bootstrap) || !has(self.spec.bootstrap.standby) || !has({source}) || \
         has(self.spec.archive) && has({target}) && {source}.bucket == {target}.bucket && {from} == {to}"
    ))
    .message(
        "bootstrap.standby needs archive.target.objectStorage with the bucket and the path of bootstrap.objectStorage",
    )
}
