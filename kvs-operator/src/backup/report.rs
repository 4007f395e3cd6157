//! Parses the report of `kvs-client backup`, which is in the termination message of its pod.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kvs_protocol::backup_record::BackupReport;
use serde::Deserialize;

use super::{job, pods};
use crate::crd::KvsBackup;

/// The client's report of a complete backup.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Report {
    /// The directory, the size and the checksum of the backup.
    #[serde(flatten)]
    pub backup: BackupReport,
    /// The id of the store that was backed up.
    pub store_id: Option<String>,
    /// When the backup was made. Set only if the Job found an existing backup instead of making one.
    pub made_at: Option<Timestamp>,
    /// Backups in `spec.replaces` that the Job kept, because they belong to another store.
    #[serde(default)]
    pub kept: Vec<String>,
}

impl Report {
    /// The backup's directory in its target. An earlier KvsBackup of the same name may have created this directory.
    #[must_use]
    pub fn path(&self, backup: &KvsBackup) -> String {
        let directory = backup.spec.folder();
        let name = self.backup.folder.strip_prefix(&format!("{}/{directory}/", job::root(backup)));
        match name.filter(|name| !name.is_empty() && !name.contains('/') && *name != "..") {
            Some(name) => format!("{directory}/{name}"),
            None => job::path(backup),
        }
    }
}

/// The number of keys in the report of one of a Job's pods.
pub(super) fn keys(all: &[Pod]) -> Option<i64> {
    let mut messages = all.iter().filter_map(|pod| pods::termination(pod)?.message.as_ref());
    messages.find_map(|message| serde_json::from_str::<serde_json::Value>(message).ok()?["keys"].as_i64())
}
