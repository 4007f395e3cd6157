//! `backup`: creates a KvsBackup for a store, and waits for its result.
//!
//! Invariants: if the backup fails, the error names the cause. If `--wait` expires, the backup continues in the
//! cluster.

use k8s_openapi::jiff::Timestamp;
use kvs_resources::reasons;
use serde_json::json;

use super::shards;
use super::target::Target;
use crate::arguments::KubectlBackupFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{BACKUP, BackupObject, Cluster};
use crate::error::Error;
use crate::escape;
use crate::output::Output;

/// The maximum length that the CRD allows for a backup's name, in bytes.
const LONGEST_NAME_BYTES: usize = 48;

/// Creates the KvsBackup and waits for it.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    flags: &KubectlBackupFlags,
    output: Output,
) -> Result<(), Error> {
    let store = &flags.store.name;
    // Fail early if the store does not exist. Otherwise the operator would keep the KvsBackup waiting for the store.
    let original = cluster.store(store).await?;
    shards::require_whole(&original, id)?;
    let name = flags.backup.clone().unwrap_or_else(|| name_at(store, Timestamp::now()));
    let target = Target::find(cluster, Some(store), &flags.target).await?;
    let spec = json!({"storeRef": {"name": store}, "target": target.to_spec()});
    cluster.create(BACKUP, &name, original.user_metadata(), spec).await?;
    let place = format!("{}/{name}", cluster.namespace);
    let next = id.kubectl(&format!("get kvsbackup {name}"));
    let Some(limit) = flags.wait.limit() else {
        let object = json!({"backup": place, "store": store, "done": false});
        return output.report(&format!("{place} was created; `{next}` shows its progress"), &object);
    };
    let poll = async || {
        let backup = cluster.backup(&name).await?;
        let failure = match State::of(&backup) {
            State::InProgress(progress) => return Ok(Err(progress)),
            State::Made => return Ok(Ok(backup)),
            State::Found(message) => format!("no new backup {place} was made: {message}"),
            State::Failed(cause) => format!("backup {place} failed: {cause}"),
        };
        Err(ClusterError::WrongState(failure).into())
    };
    let backup = cluster.wait_for(&format!("backup {place} is complete"), limit, &next, poll).await?;
    let bytes = backup.status.size_bytes.unwrap_or(0);
    let path = backup.status.path.as_deref().unwrap_or_default();
    let status = &backup.json()["status"];
    let text = format!(
        "{place} is complete: {bytes} bytes in {}; `kubectl kvs restore NEWSTORE --from {name} --namespace {}` \
         makes a store of it",
        target.at(path).describe(),
        cluster.namespace
    );
    output.report(&escape::line(&text), &json!({"backup": place, "store": store, "done": true, "status": status}))
}

/// Generates a backup name such as `STORE-20260301-120000`. A long store name is truncated.
fn name_at(store: &str, now: Timestamp) -> String {
    let time = now.strftime("%Y%m%d-%H%M%S").to_string();
    let longest = LONGEST_NAME_BYTES - time.len() - 1;
    let store = store.get(..longest).unwrap_or(store).trim_end_matches('-');
    format!("{store}-{time}")
}

/// The state of a KvsBackup. The `String` in a variant describes the state to the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    InProgress(String),
    /// A new backup is complete.
    Made,
    /// The target already had a complete backup of this name.
    Found(String),
    Failed(String),
}

impl State {
    pub(super) fn of(backup: &BackupObject) -> Self {
        match (backup.condition(reasons::COMPLETE), backup.condition(reasons::FAILED)) {
            (Some(complete), _) if complete.holds && complete.reason == reasons::BACKUP_FOUND => {
                Self::Found(complete.message)
            }
            (Some(complete), _) if complete.holds => Self::Made,
            (_, Some(failed)) if failed.holds => Self::Failed(failed.summary()),
            (Some(complete), _) if !complete.summary().is_empty() => Self::InProgress(complete.summary()),
            _ if backup.status.started_at.is_some() => Self::InProgress("its Job is running".to_owned()),
            _ => Self::InProgress("the operator has not started it yet (is kvs-operator running?)".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_backup_name_has_the_store_name_and_time() {
        let now: Timestamp = "2026-03-01T12:00:05Z".parse().unwrap();
        assert_eq!(name_at("orders", now), "orders-20260301-120005");
        let long = name_at(&format!("{}-{}", "x".repeat(31), "y".repeat(16)), now);
        assert_eq!(long, format!("{}-20260301-120005", "x".repeat(31)));
    }

    #[test]
    fn a_backup_ends_only_when_complete_or_failed_is_true() {
        let with = |name: &str, status: &str| {
            let condition = json!({"type": name, "status": status, "reason": "JobFailed", "message": "no space"});
            BackupObject::example(json!({"status": {"conditions": [condition]}}))
        };
        assert!(
            matches!(State::of(&BackupObject::new(json!({}))), State::InProgress(text) if text.contains("kvs-operator"))
        );
        assert_eq!(State::of(&with("Complete", "True")), State::Made);
        assert_eq!(State::of(&with("Failed", "True")), State::Failed("JobFailed: no space".into()));
        assert_eq!(State::of(&with("Complete", "False")), State::InProgress("JobFailed: no space".into()));
        let found = json!({"status": {"conditions": [
            {"type": "Complete", "status": "True", "reason": "BackupFound", "message": "of May"},
        ]}});
        assert_eq!(State::of(&BackupObject::example(found)), State::Found("of May".into()));
    }
}
