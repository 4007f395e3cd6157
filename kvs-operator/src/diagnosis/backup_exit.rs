//! Explains why the container of a backup or of a restore failed. This module performs no I/O.
//!
//! Invariant: an explanation advises fields of a resource, and never a flag of kvs-client or kvs-server, because the
//! reader can't change the container's command.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;
use kvs_protocol::termination::{Refusal, TerminationMessage};
use kvs_resources::reasons;
use serde_json::Value;

use crate::names;
use crate::pod_layout::{BACKUP_MOUNT, RESTORE_IF_EMPTY_FLAG};
use crate::problem::Problem;

/// The exit code of both programs for an unknown flag.
const USAGE_EXIT_CODE: i32 = 2;

/// The field of the spec that has caused a restore.
pub(super) enum RestoreField {
    Bootstrap,
    /// Has the words with which `kubectl kvs` names the store.
    RestoreIfEmpty(String),
}

impl RestoreField {
    pub(super) fn of(pod: &Pod) -> Self {
        let containers = pod.spec.iter().flat_map(|pod| pod.init_containers.iter().flatten());
        let mut words = containers.flat_map(|container| container.command.iter().flatten());
        if !words.any(|word| word == RESTORE_IF_EMPTY_FLAG) {
            return Self::Bootstrap;
        }
        let store = pod.labels().get(names::INSTANCE).cloned().unwrap_or_default();
        Self::RestoreIfEmpty(format!("{store} --namespace {}", pod.namespace().unwrap_or_default()))
    }
}

/// A failure of object storage.
struct StorageFailure {
    /// The name in the error of kvs-client, which becomes the reason of a condition.
    reason: &'static str,
    advice: &'static str,
}

const STORAGE_FAILURES: [StorageFailure; 6] = [
    StorageFailure {
        reason: "AccessDenied",
        advice: "check the keys in objectStorage.credentialsSecretRef, or the role of serviceAccountName",
    },
    StorageFailure {
        reason: "NoCredentials",
        advice: "check objectStorage.credentialsSecretRef, or give serviceAccountName an identity in the cloud",
    },
    StorageFailure { reason: "BucketNotFound", advice: "create the bucket, or check objectStorage.bucket and region" },
    StorageFailure { reason: "Throttled", advice: "check the load and the limits of the service" },
    StorageFailure {
        reason: "Unreachable",
        advice: "check objectStorage.endpoint, any HTTPS_PROXY in podTemplate, and that no NetworkPolicy blocks the \
                 pod's egress",
    },
    StorageFailure { reason: "CertificateUntrusted", advice: "name the endpoint's CA in objectStorage.caSecretRef" },
];

impl StorageFailure {
    /// Replaces the advice at the end of `text`, which is about environment variables.
    fn explain(&self, text: &str) -> Problem {
        let cause = text.rsplit_once("; ").map_or(text, |(cause, _)| cause);
        Problem::degrades(self.reason, format!("{cause}; {}", self.advice))
    }
}

/// Explains the failure of `kvs-client backup`. The reason is `None` unless the failure has its own.
pub(crate) fn of_backup(end: &ContainerStateTerminated) -> (Option<&'static str>, String) {
    let message = end.message.as_deref().and_then(|line| serde_json::from_str::<Value>(line).ok()).unwrap_or_default();
    let error = &message["error"];
    let Some(text) = error["message"].as_str() else { return (None, without_message(end)) };
    if let Some(failure) = STORAGE_FAILURES.iter().find(|failure| error["storage"] == failure.reason) {
        return (Some(failure.reason), failure.explain(text).message);
    }
    let advice = match error["code"].as_str().unwrap_or_default() {
        "connect" | "timeout" | "broken" => "check the store's conditions, and the NetworkPolicies of its namespace",
        "unauthenticated" | "forbidden" => "the Secret in the store's spec.auth needs a token with the role write",
        "security" => "check the Secrets in the store's spec.tls and spec.auth",
        _ => return (None, without_flags(text)),
    };
    (None, format!("{}; {advice}", without_flags(text)))
}

/// Explains the failures of `kvs-server restore` that a running server does not have.
pub(super) fn of_restore(end: &ContainerStateTerminated, field: RestoreField) -> Option<Problem> {
    let Some(TerminationMessage { text, .. }) = end.message.as_deref().and_then(TerminationMessage::parse) else {
        return (end.exit_code == USAGE_EXIT_CODE).then(image_too_old);
    };
    let detail = end.message.as_deref().and_then(TerminationMessage::detail);
    if let Some(refusal) = detail.and_then(|name| name.parse().ok()) {
        let message = match field {
            RestoreField::Bootstrap => explain_refusal(refusal, &text),
            RestoreField::RestoreIfEmpty(store) => format!(
                "{}. The store waits, because archive.restoreIfEmpty is not false; to choose the data yourself, run kubectl \
                 kvs restore {store} --in-place --until TIME, with a time from kubectl kvs backups {store}",
                without_file_to_delete(&text)
            ),
        };
        return Some(Problem::degrades(refusal.into(), message));
    }
    if text.contains(BACKUP_MOUNT) && text.contains("(os error 13)") {
        let message = format!(
            "{}; only the user id that made a backup can read it: set that id as runAsUser in \
             spec.podTemplate.spec.securityContext, or change the owner of the backup's files",
            first_clause(&text)
        );
        return Some(Problem::degrades("BackupUnreadable", message));
    }
    STORAGE_FAILURES.iter().find(|failure| detail == Some(failure.reason)).map(|failure| failure.explain(&text))
}

/// Replaces the advice to delete a file, which a user can't reach in a pod whose containers don't run.
fn without_file_to_delete(text: &str) -> String {
    match text.split_once("is lost for good, delete /") {
        Some((start, _)) => {
            format!("{start}is lost for good, delete this store and its empty first PVC, and apply it again")
        }
        None => text.to_owned(),
    }
}

fn explain_refusal(refusal: Refusal, text: &str) -> String {
    match refusal {
        Refusal::BackupMissing => {
            format!("{}; check the path in spec.bootstrap with kubectl kvs backups", first_clause(text))
        }
        Refusal::BackupHasShards => format!("{}; set spec.shards", first_clause(text)),
        Refusal::BackupAmbiguous => format!(
            "{}; kubectl kvs backups lists them; create the store again with the path of one backup in spec.bootstrap, \
             with the name of one store in bootstrap.fromStore, or for an archive with another bootstrap.until",
            text.rsplit_once("; name one").map_or(text, |(cause, _)| cause)
        ),
        Refusal::TimeNotArchived => format!("{text}; create the store again with another bootstrap.until"),
    }
}

fn image_too_old() -> Problem {
    let message = "the store's image does not support this restore; set spec.image to the server image of the \
                   operator's version, or remove that field";
    Problem::degrades(reasons::IMAGE_TOO_OLD, message)
}

fn without_message(end: &ContainerStateTerminated) -> String {
    match end.reason.as_deref().unwrap_or("Error") {
        "OOMKilled" => {
            "the pod was killed at its memory limit; raise the store's spec.jobResources.limits.memory".to_owned()
        }
        reason => {
            format!("the pod ended with exit code {} ({reason}) and without a termination message", end.exit_code)
        }
    }
}

/// The cause without the advice. Both programs separate the two with a semicolon.
fn first_clause(text: &str) -> &str {
    text.split_once("; ").map_or(text, |(cause, _)| cause)
}

/// Removes each piece of advice that names a flag.
fn without_flags(text: &str) -> String {
    let advice = text.split("; ").skip(1).filter(|clause| !clause.contains("--"));
    [first_clause(text)].into_iter().chain(advice).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn exit(exit_code: i32, message: &str) -> ContainerStateTerminated {
        ContainerStateTerminated { exit_code, message: Some(message.to_owned()), ..ContainerStateTerminated::default() }
    }

    fn of_restore(end: &ContainerStateTerminated) -> Option<Problem> {
        super::of_restore(end, RestoreField::Bootstrap)
    }

    fn backup(error: &Value) -> (Option<&'static str>, String) {
        of_backup(&exit(7, &json!({"error": error}).to_string()))
    }

    #[test]
    fn a_failure_of_object_storage_is_the_reason_and_names_a_field() {
        let (reason, message) =
            backup(&json!({"storage": "AccessDenied", "message": "s3://b: denied; set AWS_REGION"}));
        assert_eq!(reason, Some("AccessDenied"));
        assert!(message.starts_with("s3://b: denied; check the keys in objectStorage."), "{message}");
    }

    #[test]
    fn advice_about_flags_is_replaced() {
        let text = "cannot connect to a:1: refused; is kvs-server running there? (--addr names another address)";
        let (reason, message) = backup(&json!({"code": "connect", "message": text}));
        assert!(
            reason.is_none() && message.starts_with("cannot connect to a:1: refused; check the store's"),
            "{message}"
        );
        let text = "cannot write /backups/a: No space left on device; check the free space";
        assert_eq!(backup(&json!({"code": "data", "message": text})).1, text);
    }

    #[test]
    fn an_image_that_rejects_a_flag_of_the_restore_is_too_old() {
        assert_eq!(of_restore(&exit(2, "")).unwrap().reason, "ImageTooOld");
        assert_eq!(of_restore(&exit(137, "")), None);
    }

    #[test]
    fn a_waiting_copy_is_not_told_to_delete_a_file_in_its_pod() {
        let line = "configuration: [BackupAmbiguous] another store is writing the archive. If the other store is lost for good, \
                    delete /var/lib/kvs/data/other-writer.json, or this store with its volume";
        let problem = super::of_restore(&exit(2, line), RestoreField::RestoreIfEmpty("orders".into())).unwrap();
        assert!(
            problem.message.contains("for good, delete this store and its empty first PVC, and apply it again. The"),
            "{problem:?}"
        );
    }

    #[test]
    fn a_backup_of_another_user_id_is_reported_as_unreadable() {
        let denied =
            |path| of_restore(&exit(74, &format!("failure: cannot read {path}: Permission denied (os error 13)")));
        let problem = denied("/backups/orders/monday.sha256").unwrap();
        assert!(problem.reason == "BackupUnreadable" && problem.message.contains("runAsUser"), "{problem:?}");
        assert_eq!(denied("/var/lib/kvs/data"), None);
    }

    #[test]
    fn the_reason_of_a_restore_comes_from_the_detail_of_its_message() {
        let reason = |line| of_restore(&exit(2, line)).unwrap().reason;
        assert_eq!(reason("failure: [Throttled] other words"), "Throttled");
        let problem = of_restore(&exit(2, "configuration: [TimeNotArchived] cannot choose a backup")).unwrap();
        assert!(problem.reason == "TimeNotArchived" && problem.message.starts_with("cannot choose"), "{problem:?}");
    }
}
