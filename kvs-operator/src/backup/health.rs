//! Builds the condition `Healthy` of a schedule, which says whether the schedule produces backups. This module is pure.
//!
//! The condition is not called `Ready`, because Helm and Flux wait for a condition of that name. One failed backup
//! would then fail the next deployment.

use kube::ResourceExt;
use kvs_resources::reasons;

use crate::crd::KvsBackup;
use crate::problem::Problem;
use crate::runtime::condition::ConditionValue;

/// The type of the condition.
pub(super) const HEALTHY: &str = "Healthy";

/// Builds the condition for a schedule that is valid and not suspended. `problem` is a problem of its store or target.
/// `backups` are its backups, the newest first.
pub(super) fn condition(problem: Option<Problem>, backups: &[&KvsBackup]) -> ConditionValue {
    let delayed = || of_backup(backups.first().filter(|newest| !newest.is_final())?, "BackupDelayed", "is delayed");
    let failed = || of_backup(backups.iter().find(|backup| backup.is_final())?, "BackupFailed", "failed");
    match problem.or_else(delayed).or_else(failed) {
        Some(problem) => ConditionValue::because_of(&problem).warn(),
        None => ConditionValue::yes("AsExpected", "no problems detected"),
    }
}

/// Quotes the cause of a backup that is neither running nor complete.
fn of_backup(backup: &KvsBackup, reason: &'static str, verb: &str) -> Option<Problem> {
    let complete = backup.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == reasons::COMPLETE)?;
    let message = format!("KvsBackup {} {verb} ({}): {}", backup.name_any(), complete.reason, complete.message);
    (complete.status != "True" && complete.reason != "Running").then(|| Problem::degrades(reason, message))
}
