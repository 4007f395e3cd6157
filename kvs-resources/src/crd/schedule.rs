//! Defines the custom resource `KvsBackupSchedule`, which backs up a store periodically. The doc comments become
//! descriptions in the CRD.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backup::{BackupTarget, StoreRef};
use super::status::conditions_schema;

/// Desired state of the KvsBackupSchedule.
#[derive(CustomResource, KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cel", kube(cel))]
#[kube(
    group = "kvs.aryavarth.io",
    version = "v1alpha1",
    kind = "KvsBackupSchedule",
    plural = "kvsbackupschedules",
    singular = "kvsbackupschedule",
    category = "aryavarth",
    namespaced,
    status = "KvsBackupScheduleStatus",
    derive = "PartialEq",
    doc = "Periodic backups of a KvsStore. The most recent backups are kept.",
    printcolumn(name = "Store", type_ = "string", json_path = ".spec.storeRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Time Zone", type_ = "string", json_path = ".spec.timeZone"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Active", type_ = "string", json_path = ".status.active"),
    printcolumn(name = "Last Success", type_ = "date", json_path = ".status.lastSuccessfulTime"),
    printcolumn(name = "Status", type_ = "string", json_path = r#".status.conditions[?(@.type=="Healthy")].reason"#),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 35").message(
        "metadata.name must be at most 35 characters, because the names of its backups are made from it"
    ),
    validation = Rule::new("self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')").message(
        "metadata.name must hold only a-z, 0-9 and '-', because the names of its backups are made from it"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct KvsBackupScheduleSpec {
    /// The KvsStore to back up, in the same namespace. Its engine must be kvs.
    pub store_ref: StoreRef,

    /// Where the backups are written to. After a change, backups in the old place are kept.
    pub target: BackupTarget,

    /// Schedule in cron format: minute, hour, day of the month, month, day of the week. `0 2 * * *` runs every day at
    /// 02:00. @hourly, @daily, @weekly, @monthly and @yearly are also accepted.
    #[schemars(length(min = 6, max = 200))]
    pub schedule: String,

    /// Time zone of the schedule, for example Asia/Kolkata.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,

    /// What happens if a backup still runs at the next scheduled time. Forbid: the next backup starts when the current
    /// one has finished.
    #[serde(default)]
    pub concurrency_policy: ConcurrencyPolicy,

    /// Retention of the backups.
    #[serde(default)]
    pub keep: Keep,

    /// Suspends the schedule. When it is resumed, one backup is made for the last missed time.
    #[serde(default)]
    pub suspend: bool,
}

/// What happens if a backup still runs at the next scheduled time.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConcurrencyPolicy {
    /// One backup at a time.
    #[default]
    Forbid,
}

/// Retention of backups.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Keep {
    /// Number of complete backups to keep. When a new backup is complete, the oldest ones are deleted with their data.
    /// Backups with another storeId are not counted and not deleted.
    #[schemars(range(min = 1, max = 1000))]
    pub last: i32,
}

impl Default for Keep {
    fn default() -> Self {
        Self { last: 7 }
    }
}

/// Observed state of the KvsBackupSchedule.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct KvsBackupScheduleStatus {
    /// Generation of the spec that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Scheduled: the schedule is valid and not suspended. StoreReplaced: the schedule keeps backups of an earlier
    /// store with the same name and another storeId. Healthy: nothing keeps the schedule from making backups, and
    /// its last backup did not fail. KeysLost: the schedule keeps the backups in keptBeforeLoss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,

    /// Last scheduled time for which a backup was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_schedule_time: Option<String>,

    /// When the last successful backup completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub last_successful_time: Option<String>,

    /// Name of the KvsBackup in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active: Option<String>,

    /// KvsBackups after which the store lost more than half of its keys, as in a flush. They are kept, and do not count
    /// for keep.last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 3), extend("x-kubernetes-list-type" = "atomic"))]
    pub kept_before_loss: Option<Vec<String>>,
}

/// The default of `timeZone`.
fn utc() -> String {
    "UTC".to_owned()
}
