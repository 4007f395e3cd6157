//! Builds the status of a backup, and the events for its changes.
//!
//! Invariants: this module is pure. The status changes only when the backup's state changes, and never after the backup
//! is complete or failed.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kvs_protocol::backup_record::BackupReport;
use kvs_resources::reasons;

use super::plan::{Observed, PodResult, Step};
use super::report::Report;
use super::{job, pods};
use crate::crd::{KvsBackup, KvsBackupStatus};
use crate::names;
use crate::problem::Problem;
use crate::runtime::condition::{ConditionValue, Conditions, Trigger};
use crate::runtime::reporter::Event;

/// How long a manually created backup may wait for its prerequisites. A scheduled backup waits without a limit, because
/// a schedule has only one waiting backup at a time.
const LONGEST_WAIT: SignedDuration = SignedDuration::from_hours(24);

/// If a Job has no pod after this time, the status reports a problem. Kubernetes normally creates the pod in less than
/// a second, and retries until the Job's deadline.
const LONGEST_WITHOUT_POD: SignedDuration = SignedDuration::from_mins(1);

/// The state of a backup.
enum State<'a> {
    /// The backup is running or waiting. The value is the backup's `Complete` condition.
    InProgress(ConditionValue),
    /// The Job completed, but its report is lost. The value is the backup's `Complete` condition.
    Unreported(ConditionValue),
    /// The pod of a failed attempt was deleted. The previous status still names the cause.
    Unchanged,
    /// The backup was written to its target.
    Complete(&'a Report),
    /// The backup failed. The values are the reason and the message of the condition.
    Failed(&'static str, String),
}

/// Builds the status after `step`, and the event for its change.
#[must_use]
pub fn report(
    backup: &KvsBackup,
    observed: &Observed,
    step: &Step,
    now: Timestamp,
) -> (KvsBackupStatus, Option<Event>) {
    let previous = backup.status.clone().unwrap_or_default();
    if previous.is_final() {
        return (previous, None);
    }

    let mut status = KvsBackupStatus { completed_at: None, ..previous.clone() };
    // If the step is `Wait` although a Job exists, that Job belongs to another owner. Ignore its start time.
    if let Some(job) = observed.job.as_ref().filter(|job| !matches!(step, Step::Wait(_)) && !job::is_search(job)) {
        status.started_at = status.started_at.or(job.creation_timestamp().map(|time| time.0.to_string()));
    }

    let not_failed = ConditionValue::no("NotFailed", "the backup has not failed");
    let (complete, failed) = match state(backup, observed, step, now) {
        State::Unchanged => return (previous, None),
        State::InProgress(complete) => (complete, not_failed),
        State::Unreported(complete) => {
            // The completion time lets the schedule start its next backup.
            status.completed_at = previous.completed_at.clone().or_else(|| Some(seconds(now)));
            (complete, not_failed)
        }
        State::Complete(report) => {
            status.path = Some(report.path(backup));
            status.size_bytes = i64::try_from(report.backup.bytes).ok();
            status.keys = super::report::keys(&observed.pods);
            status.sequence = i64::try_from(report.backup.last_sequence).ok();
            status.sha256 = Some(report.backup.sha256.clone());
            status.store_id.clone_from(&report.store_id);
            status.kept.clone_from(&report.kept);
            status.completed_at = Some(seconds(report.made_at.unwrap_or(now)));
            (completed(backup, report), not_failed)
        }
        State::Failed(reason, message) => {
            status.completed_at = Some(seconds(now));
            (ConditionValue::no(reason, &message).warn(), ConditionValue::yes(reason, message))
        }
    };

    let mut conditions = Conditions::new(&previous.conditions, backup.metadata.generation, now);
    conditions.set(reasons::COMPLETE, complete);
    conditions.set(reasons::FAILED, failed);
    (KvsBackupStatus { conditions: conditions.list, ..status }, conditions.events.pop())
}

fn state<'a>(backup: &KvsBackup, observed: &'a Observed, step: &Step, now: Timestamp) -> State<'a> {
    let running = |message: String| State::InProgress(ConditionValue::no("Running", message).inform(Trigger::Changed));
    let delayed = |reason, message: String| State::InProgress(ConditionValue::no(reason, message).warn());
    match step {
        Step::Wait(Problem { reason, message, .. }) if never_began(backup, now) => {
            let hours = LONGEST_WAIT.as_hours();
            let message =
                format!("the backup did not start within {hours} h ({reason}): {message}; create another backup");
            return State::Failed("NeverBegan", message);
        }
        Step::Wait(Problem { reason, message, .. }) => return delayed(*reason, message.clone()),
        Step::Refuse(Problem { reason, message, .. }) => return State::Failed(reason, message.clone()),
        Step::Nothing | Step::Start(_) => {}
    }
    let name = job::name(backup);
    let Some(job) = &observed.job else { return running(format!("Job {name} is being created")) };
    let reason_or = |general| observed.failure_reason.unwrap_or(general);
    let has_failed_before = backup.status.is_some() && failed_attempts(job) > 0;
    match (outcome(job, observed), &observed.pod_result) {
        // Don't wait for the Job, because a sidecar may keep it running.
        (_, Some(PodResult::Report(report))) => State::Complete(report),
        (end, None) if has_failed_before && (end.is_none() || job::is_search(job)) => State::Unchanged,
        (Some(Ok(())), _) => {
            let message = format!(
                "Job {name} completed, but its pod with the report was deleted; delete the Job: the operator recreates it, and the new Job finds the backup"
            );
            State::Unreported(ConditionValue::no("ReportMissing", message).warn())
        }
        (Some(Err(_)), pod_result) if job::is_search(job) => {
            let cause = match pod_result {
                Some(PodResult::Failed(cause)) => cause.as_str(),
                _ => "the target could not be searched",
            };
            delayed(reason_or("BackupNotFound"), format!("{cause}; the search is repeated every few minutes"))
        }
        (Some(Err("DeadlineExceeded")), _) => State::Failed(
            "DeadlineExceeded",
            format!("Job {name} exceeded its deadline; see kubectl describe job {name}, and create another backup"),
        ),
        (Some(Err(_)), Some(PodResult::Failed(cause))) => State::Failed(reason_or("BackupFailed"), cause.clone()),
        (Some(Err(reason)), _) => {
            let message = format!(
                "Job {name} failed ({reason}) without reporting a reason; see kubectl describe job {name}, and create another backup"
            );
            State::Failed("BackupFailed", message)
        }
        (None, Some(PodResult::Failed(cause))) => {
            delayed(reason_or("Retrying"), format!("the backup is retried: {cause}"))
        }
        (None, Some(PodResult::Waiting(cause))) => delayed("PodWaiting", cause.clone()),
        (None, None) if gets_no_pod(job, now) => {
            let message = format!(
                "Job {name} has no pod; see kubectl describe job {name}; a common cause is a quota or an admission policy that rejects the pod"
            );
            delayed("PodWaiting", message)
        }
        (None, _) => running(format!("Job {name} is running")),
    }
}

/// Like [`job::ended`], but a Job has also failed if a sidecar keeps the pod of its last attempt running.
fn outcome<'a>(job: &'a Job, observed: &Observed) -> Option<Result<(), &'a str>> {
    let is_last =
        job.spec.as_ref().and_then(|spec| spec.backoff_limit).is_some_and(|limit| failed_attempts(job) >= limit);
    let is_stuck = is_last && observed.pods.iter().any(pods::is_stuck_after_failure);
    job::ended(job).or(is_stuck.then_some(Err("BackoffLimitExceeded")))
}

fn failed_attempts(job: &Job) -> i32 {
    job.status.as_ref().and_then(|status| status.failed).unwrap_or(0)
}

/// Builds the `Complete` condition of a successful backup. If an earlier KvsBackup of the same name has left a backup,
/// the Job keeps that backup and writes no new one. The operator then records a warning event.
fn completed(backup: &KvsBackup, report: &Report) -> ConditionValue {
    let (target, path) = (&backup.spec.target, report.path(backup));
    let BackupReport { files, bytes, .. } = report.backup;
    let place = match &target.object_storage {
        Some(storage) => format!("{}/{path}", storage.url()),
        None => format!("{path} of PersistentVolumeClaim {}", target.persistent_volume_claim.claim_name),
    };
    if path == job::path(backup) {
        let message = format!("{files} files with {bytes} bytes are in {place}");
        return ConditionValue::yes(reasons::COMPLETE, message).inform(Trigger::Changed);
    }
    let made = report.made_at.map_or_else(|| "earlier".to_owned(), |time| format!("at {}", seconds(time)));
    let store_id = report.store_id.as_deref().unwrap_or("unknown");
    let message = format!(
        "{place} already holds a backup of this name, of a former store: {bytes} bytes, made {made}, storeId {store_id}. \
         It was checked, can be restored, and was not overwritten. To back up the present data, create a KvsBackup of another name"
    );
    ConditionValue::yes(reasons::BACKUP_FOUND, message).warn()
}

/// Whether a manually created backup has waited for `LONGEST_WAIT` without getting a Job.
fn never_began(backup: &KvsBackup, now: Timestamp) -> bool {
    let has_begun = backup.status.as_ref().is_some_and(|status| status.started_at.is_some());
    let made = backup.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    !has_begun && !backup.labels().contains_key(names::BACKUP_SCHEDULE) && now.duration_since(made) >= LONGEST_WAIT
}

/// Whether a Job has existed for `LONGEST_WITHOUT_POD` without ever getting a pod.
fn gets_no_pod(job: &Job, now: Timestamp) -> bool {
    let pods = job.status.iter().flat_map(|status| [status.active, status.succeeded, status.failed]);
    let made = job.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0);
    pods.flatten().all(|count| count == 0) && now.duration_since(made) >= LONGEST_WITHOUT_POD
}

/// Formats a time for a status, in whole seconds.
pub(super) fn seconds(moment: Timestamp) -> String {
    Timestamp::from_second(moment.as_second()).unwrap_or(moment).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The status after `failed` earlier attempts. With `is_stuck`, another attempt has failed beside a sidecar.
    fn status(previous: Option<KvsBackupStatus>, failed: i32, is_stuck: bool) -> KvsBackupStatus {
        let backup = KvsBackup { status: previous, ..KvsBackup::new("monday", crate::crd::KvsBackupSpec::default()) };
        let job = json!({"metadata": {}, "spec": {"backoffLimit": 4, "template": {}}, "status": {"failed": failed}});
        let container = |name: &str, state| json!({"name": name, "state": state});
        let containers = [
            container("a-proxy", json!({"running": {}})),
            container("kvs-backup", json!({"terminated": {"exitCode": 4}})),
        ];
        let pod = serde_json::from_value(json!({"metadata": {}, "status": {"containerStatuses": containers}})).unwrap();
        let mut observed = Observed { job: serde_json::from_value(job).unwrap(), ..Observed::default() };
        if is_stuck {
            observed.pods = vec![pod];
            observed.pod_result = Some(PodResult::Failed("denied".into()));
            observed.failure_reason = Some("AccessDenied");
        }
        report(&backup, &observed, &Step::Nothing, Timestamp::UNIX_EPOCH).0
    }

    #[test]
    fn a_failure_beside_a_sidecar_keeps_its_cause_and_is_final_after_the_last_attempt() {
        let first = status(None, 0, true);
        assert_eq!((first.conditions[0].reason.as_str(), first.is_final()), ("AccessDenied", false));
        assert_eq!(status(Some(first.clone()), 1, false), first, "the pod was deleted");
        assert!(!status(Some(first.clone()), 3, true).is_final());
        let last = status(Some(first), 4, true);
        assert_eq!((last.conditions[1].reason.as_str(), last.says("Failed")), ("AccessDenied", true));
    }
}
