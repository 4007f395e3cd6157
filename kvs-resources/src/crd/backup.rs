//! Defines the custom resource `KvsBackup`, which describes one backup of a store on a volume or in a bucket.
//!
//! Invariants: the spec is immutable, because it records the location of the backup. A status that is Complete or
//! Failed never changes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::object_storage::ObjectStorage;
use super::status::conditions_schema;
use crate::pod_layout::BACKUP_MOUNT;
use crate::reasons::{COMPLETE, FAILED};

/// Desired state of the KvsBackup.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cel", kube(cel))]
#[kube(
    group = "kvs.aryavarth.io",
    version = "v1alpha1",
    kind = "KvsBackup",
    plural = "kvsbackups",
    singular = "kvsbackup",
    shortname = "kvsb",
    category = "aryavarth",
    namespaced,
    status = "KvsBackupStatus",
    derive = "PartialEq",
    doc = "One backup of a KvsStore, made by a Job onto a volume of the same namespace or into a bucket.",
    printcolumn(name = "Store", type_ = "string", json_path = ".spec.storeRef.name"),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Complete")].reason"#),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.sizeBytes"),
    printcolumn(name = "Completed", type_ = "date", json_path = ".status.completedAt"),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Complete")].message"#,
        priority = "1"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Started", type_ = "string", json_path = ".status.startedAt"),
    printcolumn(name = "Keys", type_ = "integer", json_path = ".status.keys"),
    validation = Rule::new("size(self.metadata.name) <= 48").message(
        "metadata.name must be at most 48 characters, because the names of its Job and pods are made from it"
    ),
    validation = Rule::new("self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message(
        "metadata.name must hold only a-z, 0-9 and '-', because the backup's directory and its Job have this name"
    )
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self == oldSelf").message(
    "a KvsBackup is one run and can't be changed; create another one"
))]
pub struct KvsBackupSpec {
    /// The KvsStore to back up, in the same namespace. Its engine must be kvs.
    pub store_ref: StoreRef,

    /// Where the backup is written to.
    pub target: BackupTarget,

    /// Older backups in the same directory, by the last part of their status.path. Their data is deleted when this
    /// backup is complete. A KvsBackupSchedule sets this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 32),
        inner(length(min = 1, max = 57), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub replaces: Vec<String>,
}

/// A KvsStore in the same namespace.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct StoreRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 48), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
}

/// Where backups are written to.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.persistentVolumeClaim) != has(self.objectStorage)").message(
    "target must have either persistentVolumeClaim or objectStorage"
))]
pub struct BackupTarget {
    /// A PVC in the same namespace.
    // If the target is a bucket, the claim's name is empty.
    #[serde(default, skip_serializing_if = "BackupVolume::is_unset")]
    pub persistent_volume_claim: BackupVolume,

    /// A bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_storage: Option<ObjectStorage>,
}

/// A directory on a volume.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupVolume {
    /// Name of an existing PVC. The operator never creates, expands or deletes it.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub claim_name: String,

    /// Directory on the volume, in which each backup gets its own directory. Created if it does not exist. Defaults to
    /// the name of the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200), regex(pattern = r"^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$"))]
    #[x_kube(validation = Rule::new("!self.matches('(^|/)[.][.]?(/|$)')").message(
        "path must be a directory inside of the volume, without '.' and '..'"
    ))]
    pub path: Option<String>,
}

impl BackupTarget {
    /// The directory on the volume or in the bucket; by default the name of the store.
    pub fn directory<'a>(&'a self, store: &'a str) -> &'a str {
        let path = self.object_storage.as_ref().map_or(&self.persistent_volume_claim.path, |storage| &storage.path);
        path.as_deref().unwrap_or(store)
    }

    /// The mount path of the volume in a pod, or the URL of the bucket.
    pub fn root(&self) -> String {
        self.object_storage.as_ref().map_or_else(|| BACKUP_MOUNT.to_owned(), ObjectStorage::url)
    }
}

impl BackupVolume {
    fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

impl KvsBackupSpec {
    /// The directory on the volume or in the bucket in which each backup gets its own directory.
    #[must_use]
    pub fn folder(&self) -> &str {
        self.target.directory(&self.store_ref.name)
    }

    /// Identifies the volume or bucket, and the directory in it.
    pub fn location(&self) -> impl PartialEq {
        let BackupTarget { persistent_volume_claim: volume, object_storage } = &self.target;
        (&volume.claim_name, object_storage.as_ref().map(ObjectStorage::identity), self.folder())
    }
}

/// Observed state of the KvsBackup.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct KvsBackupStatus {
    /// The conditions Complete and Failed. A finished backup has one of them set to True.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,

    /// When the backup's Job was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub started_at: Option<String>,

    /// When the backup completed or failed. Also set if the Job completed but did not report the backup's result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub completed_at: Option<String>,

    /// Directory of the backup on the volume or in the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,

    /// Total size of the backup in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<i64>,

    /// Number of keys in the store when the backup ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<i64>,

    /// The backup contains every write up to this sequence number of the store's log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i64>,

    /// SHA-256 of the backup's list of checksums. A restore verifies it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,

    /// ID of the store that was backed up. A store that was restored, or lost its data, has a new ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_id: Option<String>,

    /// Backups in spec.replaces whose data was not deleted, because they have another storeId.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "atomic"))]
    pub kept: Vec<String>,
}

impl KvsBackupStatus {
    /// Whether the condition of type `condition` is True.
    #[must_use]
    pub fn says(&self, condition: &str) -> bool {
        self.conditions.iter().any(|candidate| candidate.type_ == condition && candidate.status == "True")
    }

    /// Whether the backup completed or failed.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.says(COMPLETE) || self.says(FAILED)
    }
}

impl KvsBackup {
    /// Whether a condition of the status is True.
    #[must_use]
    pub fn has(&self, condition: &str) -> bool {
        self.status.as_ref().is_some_and(|status| status.says(condition))
    }

    /// Whether the backup completed or failed.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.status.as_ref().is_some_and(KvsBackupStatus::is_final)
    }
}
