//! Builds the Job of a backup: one pod that receives the backup from the store and writes it to the volume or
//! bucket. The pod then deletes the older backups in `spec.replaces`. This module is pure.
//!
//! Invariants: a failed attempt leaves the cause in its termination message. If an attempt finds that the backup is
//! already complete, it reports that backup again.

use std::collections::BTreeMap;

use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use kvs_resources::pods::Size;

use crate::crd::KvsBackup;
use crate::names;
use crate::pod_layout::{BACKUP_CONTAINER, CA_KEY, CERTIFICATE_KEY, TERMINATION_LOG};
use crate::store::client_pod::{CLIENT_BINARY, ClientPod};
use crate::store::validate::ValidStore;

/// The time limit for a backup, including all retries, in seconds (six hours).
const ACTIVE_DEADLINE_SECONDS: i64 = 6 * 3600;
/// The maximum number of retries. The first retry starts after ten seconds; the delay doubles each time.
const RETRIES: i32 = 4;
/// How long Kubernetes keeps a finished Job so that users can read its log, in seconds (one day).
const TTL_SECONDS: i32 = 24 * 3600;
/// How long Kubernetes keeps a finished Job from `build_search`, in seconds.
const SEARCH_TTL_SECONDS: i32 = 300;

/// If this environment variable is set, `kvs-client backup` looks for a complete backup from an earlier KvsBackup of
/// the same name. If that has the data of a former store, the client reports it and makes no new backup.
const REPORT_EXISTING: &str = "KVS_BACKUP_REPORT_EXISTING";
/// If this environment variable is set, the client only searches for an existing backup and never makes a new one.
const EXISTING_ONLY: &str = "KVS_BACKUP_EXISTING_ONLY";
/// If this environment variable is set, the client keeps old backups whose storeId differs from that of the store.
const REMOVE_SAME_STORE: &str = "KVS_BACKUP_REMOVE_SAME_STORE";
/// Names the store, so that the client never reports another store's backup as the existing one.
const OF_STORE: &str = "KVS_BACKUP_OF_STORE";

/// The annotation of a Job whose pods the operator deletes (see `pods.rs`).
pub(super) const CLEAN_UP: &str = "kvs.aryavarth.io/clean-up";

/// How many characters of the KvsBackup's uid appear in the name of the backup's directory.
const UID_PART: usize = 8;

/// The name of a backup's Job.
#[must_use]
pub fn name(backup: &KvsBackup) -> String {
    format!("{}-backup", backup.name_any())
}

/// The backup's directory in its target. The name contains a part of the uid, so that a later KvsBackup of the same
/// name gets another directory.
#[must_use]
pub fn path(backup: &KvsBackup) -> String {
    let uid = backup.uid().unwrap_or_default();
    let part = uid.get(..UID_PART).unwrap_or(&uid);
    format!("{}/{}-{part}", backup.spec.folder(), backup.name_any())
}

/// The mount path of the backup's volume, or the URL of its bucket.
pub(super) fn root(backup: &KvsBackup) -> String {
    backup.spec.target.root()
}

/// Builds the Job that backs up `store`.
#[must_use]
pub fn build(backup: &KvsBackup, store: &ValidStore) -> Job {
    build_with(backup, store, environment(backup, store), CA_KEY)
}

/// Builds the Job for a store whose TLS Secret has no CA. The client then trusts the certificate in that Secret.
pub(super) fn build_without_ca(backup: &KvsBackup, store: &ValidStore) -> Job {
    build_with(backup, store, environment(backup, store), CERTIFICATE_KEY)
}

/// Builds a Job that only searches for a backup made by an earlier KvsBackup of this name. `store` is the store that
/// waits to be restored from that backup. If the Job finds nothing, Kubernetes deletes the Job after
/// `SEARCH_TTL_SECONDS`. The next Job then searches again or makes a backup.
#[must_use]
pub(crate) fn build_search(backup: &KvsBackup, store: &ValidStore) -> Job {
    let mut variables = environment(backup, store);
    variables.push((EXISTING_ONLY, "true"));
    let mut job = build_with(backup, &ValidStore { token_secret: None, tls: None, ..store.clone() }, variables, CA_KEY);
    if let Some(spec) = &mut job.spec {
        (spec.backoff_limit, spec.ttl_seconds_after_finished) = (Some(0), Some(SEARCH_TTL_SECONDS));
    }
    job
}

/// Whether a Job only searches for a backup.
#[must_use]
pub(crate) fn is_search(job: &Job) -> bool {
    let pod = job.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let mut variables = pod.iter().flat_map(|pod| &pod.containers).flat_map(|container| container.env.iter().flatten());
    variables.any(|variable| variable.name == EXISTING_ONLY)
}

/// Whether a Job belongs to this backup, even if its owner reference was removed.
pub(super) fn belongs_to(job: &Job, backup: &KvsBackup) -> bool {
    match job.owner_references().iter().find(|owner| owner.controller == Some(true)) {
        Some(owner) => Some(&owner.uid) == backup.metadata.uid.as_ref(),
        None => job.labels().get(names::BACKUP) == Some(&backup.name_any()),
    }
}

/// Returns `None` while a Job runs, `Some(Ok(()))` if it succeeded, and `Some(Err(reason))` if it failed.
#[must_use]
pub fn ended(job: &Job) -> Option<Result<(), &str>> {
    let conditions = job.status.as_ref()?.conditions.as_ref()?;
    let holds = |name: &str| conditions.iter().find(|condition| condition.type_ == name && condition.status == "True");
    match (holds("Complete"), holds("Failed")) {
        (Some(_), _) => Some(Ok(())),
        (None, Some(failed)) => Some(Err(failed.reason.as_deref().unwrap_or("Failed"))),
        (None, None) => None,
    }
}

/// `trusted` is the key of the TLS Secret with which the client verifies the server.
fn build_with(backup: &KvsBackup, store: &ValidStore, variables: Vec<(&str, &str)>, trusted: &str) -> Job {
    let mut annotations = store.common_annotations();
    annotations.insert(CLEAN_UP.to_owned(), "true".to_owned());
    Job {
        metadata: ObjectMeta {
            name: Some(name(backup)),
            namespace: backup.namespace(),
            labels: Some(labels(backup, store.common_labels())),
            annotations: Some(annotations),
            owner_references: Some(vec![names::owner_reference(backup)]),
            ..ObjectMeta::default()
        },
        spec: Some(JobSpec {
            parallelism: Some(1),
            completions: Some(1),
            suspend: Some(false),
            active_deadline_seconds: Some(ACTIVE_DEADLINE_SECONDS),
            backoff_limit: Some(RETRIES),
            ttl_seconds_after_finished: Some(TTL_SECONDS),
            template: template(backup, store, variables, trusted),
            ..JobSpec::default()
        }),
        status: None,
    }
}

fn template(backup: &KvsBackup, store: &ValidStore, variables: Vec<(&str, &str)>, trusted: &str) -> PodTemplateSpec {
    let client = ClientPod { store, target: &backup.spec.target, trusted };
    let directory = format!("{}/{}", root(backup), path(backup));
    let log = format!("--termination-log={TERMINATION_LOG}");
    let words = [CLIENT_BINARY, "backup", &directory, "--parents", "--reuse", &log].map(str::to_owned);
    let removals = backup.spec.replaces.iter().map(|name| format!("--remove={name}"));
    let command = words.into_iter().chain(client.flags()).chain(removals).collect();
    let mut pod = client.pod(BACKUP_CONTAINER, command, Size::Small).with_labels(labels(backup, BTreeMap::new()));
    for (name, value) in variables {
        pod = pod.with_variable(name, value);
    }
    pod.build()
}

/// The image of a Job's container.
pub(super) fn image(job: &Job) -> Option<&str> {
    job.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.as_deref()
}

fn environment<'a>(backup: &KvsBackup, store: &'a ValidStore) -> Vec<(&'static str, &'a str)> {
    // Schedules of two clusters may share a volume and use the same backup names. A scheduled backup therefore never
    // adopts an existing backup, and removes only backups of its own store.
    let is_scheduled = backup.labels().contains_key(names::BACKUP_SCHEDULE);
    let mode = if is_scheduled { REMOVE_SAME_STORE } else { REPORT_EXISTING };
    vec![(mode, "true"), (OF_STORE, store.config.store.as_deref().unwrap_or_default())]
}

/// Adds the operator's labels to those of the user.
fn labels(backup: &KvsBackup, mut labels: BTreeMap<String, String>) -> BTreeMap<String, String> {
    labels.extend(names::labels(&backup.spec.store_ref.name));
    labels.extend(names::backup_selector_labels(&backup.spec.store_ref.name));
    labels.insert(names::BACKUP.to_owned(), backup.name_any());
    labels
}
