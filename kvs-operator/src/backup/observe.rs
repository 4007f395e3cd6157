//! Reads the state of a backup from the API server, and writes nothing. If the backup has a Job, this module reads the
//! Job and the reports of its pods. Otherwise it reads the objects that a new Job needs: the store, the target
//! and the Secrets.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::runtime::reflector::Store;

use super::plan::{Observed, PodResult, Prerequisites};
use super::{job, pods};
use crate::crd::{KvsBackup, KvsStore};
use crate::diagnosis::{backup_exit, explain, has_never_run};
use crate::error::Error;
use crate::runtime::cluster::Cluster;
use crate::store::secrets::Secrets;
use crate::store::target;
use crate::store::validate::{Settings, ValidStore, ValidationError, validate};

/// If a backup's store is missing or unavailable, the operator waits this long before it searches the target for an
/// existing backup.
const STORE_MISSING: SignedDuration = SignedDuration::from_mins(1);

/// Reads the state that `plan.rs` needs to decide the next step. `stores` is the cache of all stores.
///
/// # Errors
/// When the API server does not respond.
pub(super) async fn observe(
    cluster: &Cluster,
    settings: &Settings,
    stores: &Store<KvsStore>,
    backup: &KvsBackup,
) -> Result<Observed, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    if let Some(job) = cluster.objects::<Job>(&namespace).get(&job::name(backup)).await? {
        return observe_job(cluster, job).await;
    }
    let prerequisites = Some(prerequisites(cluster, settings, stores, backup).await?);
    Ok(Observed { prerequisites, ..Observed::default() })
}

/// Reads the reports of a Job's pods.
async fn observe_job(cluster: &Cluster, job: Job) -> Result<Observed, Error> {
    let status = job.status.clone().unwrap_or_default();
    let (is_first_attempt, has_ended) = (status.failed.unwrap_or(0) == 0, job::ended(&job).is_some());
    if is_first_attempt && !has_ended && status.ready.unwrap_or(0) > 0 {
        return Ok(Observed { job: Some(job), ..Observed::default() });
    }

    let pods = pods::list(cluster, &job).await?;
    let (mut pod_result, failure_reason) = result_of(&pods);
    if is_first_attempt && !has_ended && pods.is_empty() {
        pod_result = refusal(cluster, &job).await?.map(PodResult::Waiting);
    }
    Ok(Observed { job: Some(job), pod_result, prerequisites: None, pods, failure_reason })
}

/// Reads from a Job's events why the API server refuses its pod.
async fn refusal(cluster: &Cluster, job: &Job) -> Result<Option<String>, Error> {
    let fields = format!("involvedObject.uid={},reason=FailedCreate", job.uid().unwrap_or_default());
    let events = match cluster.objects::<Event>(&job.namespace().unwrap_or_default()).list_by_fields(&fields).await {
        // Without the permission, the status only lacks a detail.
        Err(error) if error.is_refusal() => return Ok(None),
        events => events?,
    };
    let last = events.into_iter().max_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0));
    Ok(last.and_then(|event| event.message).map(|message| {
        // The first part names the pod, which has another name at each attempt.
        let cause = message.split_once(" is forbidden: ").map_or(message.as_str(), |(_, cause)| cause);
        format!(
            "the API server refuses the pod of Job {}: {cause}; change that rule, or change the store's resources or \
             labels and delete the Job",
            job.name_any()
        )
    }))
}

async fn prerequisites(
    cluster: &Cluster,
    settings: &Settings,
    stores: &Store<KvsStore>,
    backup: &KvsBackup,
) -> Result<Prerequisites, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let target_problem = target::check(cluster, &namespace, &backup.spec.target).await?;
    let store = cluster.objects::<KvsStore>(&namespace).get(&backup.spec.store_ref.name).await?;
    let has_own = store.as_ref().is_some_and(KvsStore::serves_backups);
    let awaiting = if has_own { None } else { awaiting(stores, backup) };
    let store = awaiting.or(store).map(|store| {
        let validation = validate_for_job(&store, settings);
        (store, validation)
    });
    let secrets = match &store {
        Some((_, Ok(valid))) => Secrets::read(cluster, valid, None, true).await?,
        _ => Secrets::default(),
    };
    Ok(Prerequisites { store, target_problem, secrets })
}

/// Validates a store, and chooses the image of its Job. While the pods can't run `spec.image`, the status has the image
/// that works.
fn validate_for_job(store: &KvsStore, settings: &Settings) -> Result<ValidStore, Vec<ValidationError>> {
    let status = store.status.as_ref().filter(|status| status.observed_generation == store.metadata.generation);
    let working = status.and_then(|status| status.image.as_deref()).filter(|_| store.spec.image.is_some());
    validate(store, settings).map(|valid| working.map_or_else(|| valid.clone(), |image| valid.with_image(image)))
}

/// The Job of a backup, if its pod has never started and a new Job would get another image.
pub(super) fn outdated_job<'a>(observed: &'a Observed, store: &KvsStore, settings: &Settings) -> Option<&'a Job> {
    let is_waiting =
        matches!(observed.pod_result, Some(PodResult::Waiting(_))) && observed.pods.iter().all(has_never_run);
    let image = validate_for_job(store, settings).ok()?.image;
    observed.job.as_ref().filter(|job| is_waiting && job::image(job) != Some(&image))
}

/// Finds a store that waits to be restored from this backup. Returns `None` while the backup is younger than
/// [`STORE_MISSING`], because the store in the backup's `spec.storeRef` may still be starting.
fn awaiting(stores: &Store<KvsStore>, backup: &KvsBackup) -> Option<KvsStore> {
    let created = backup.metadata.creation_timestamp.as_ref()?.0;
    let store = stores.state().into_iter().find(|store| store.awaits(backup));
    store.filter(|_| Timestamp::now().duration_since(created) >= STORE_MISSING).map(|store| KvsStore::clone(&store))
}

/// Returns the result of a Job's pods. In order of preference, the result is a pod's report, the last failure, or the
/// reason why a pod can't start. The second value is the failure's own condition reason, if any.
fn result_of(all: &[Pod]) -> (Option<PodResult>, Option<&'static str>) {
    let mut exits: Vec<_> = all.iter().filter_map(pods::termination).collect();
    exits.sort_by_key(|end| end.finished_at.as_ref().map(|time| time.0));
    if let Some(report) = exits.iter().rev().find_map(|end| serde_json::from_str(end.message.as_ref()?).ok()) {
        return (Some(PodResult::Report(report)), None);
    }
    if let Some(end) = exits.iter().rev().find(|end| end.exit_code != 0) {
        let (reason, cause) = backup_exit::of_backup(end);
        return (Some(PodResult::Failed(cause)), reason);
    }
    (all.iter().find_map(|pod| explain(pod, None)).map(|problem| PodResult::Waiting(problem.message)), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_of(pods: &[Pod]) -> Option<PodResult> {
        super::result_of(pods).0
    }

    fn pod(state: &str) -> Pod {
        let status = format!(
            "{{containerStatuses: [{{name: kvs-backup, image: i, imageID: '', ready: false, restartCount: 0, state: {state}}}]}}"
        );
        serde_yaml::from_str(&format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: p}}\nstatus: {status}")).unwrap()
    }

    fn ended_at(second: u8, code: i32, message: &str) -> Pod {
        pod(&format!(
            "{{terminated: {{exitCode: {code}, finishedAt: '2026-12-01T00:00:0{second}Z', message: '{message}'}}}}"
        ))
    }

    const REPORT: &str =
        r#"{"folder": "/backups/orders/monday", "files": 3, "bytes": 99, "last_sequence": 7, "sha256": "ab"}"#;
    const ERROR: &str = r#"{"error": {"code": "data", "message": "cannot connect", "exit": 3}}"#;

    #[test]
    fn a_report_takes_precedence_over_the_last_failure() {
        let failed = ended_at(1, 3, ERROR);
        assert_eq!(result_of(&[]), None);
        assert_eq!(result_of(std::slice::from_ref(&failed)), Some(PodResult::Failed("cannot connect".into())));
        let killed = ended_at(2, 137, "");
        let Some(PodResult::Failed(cause)) = result_of(&[killed, failed.clone()]) else { panic!("expected a failure") };
        assert!(cause.contains("exit code 137"), "{cause}");
        let Some(PodResult::Report(report)) = result_of(&[ended_at(3, 0, REPORT), failed]) else {
            panic!("expected a report")
        };
        assert_eq!((report.backup.files, report.backup.bytes, report.backup.last_sequence), (3, 99, 7));
        assert_eq!((report.store_id, report.made_at), (None, None));
        let more = REPORT.replace('}', r#", "store_id": "s", "made_at": "2026-12-01T00:00:00Z", "kept": ["sunday"]}"#);
        let Some(PodResult::Report(report)) = result_of(&[ended_at(3, 0, &more)]) else { panic!("expected a report") };
        assert_eq!((report.store_id.as_deref(), report.kept), (Some("s"), vec!["sunday".to_owned()]));
        assert_eq!(report.made_at, "2026-12-01T00:00:00Z".parse().ok());
    }

    #[test]
    fn the_reason_for_a_waiting_pod_is_stable_across_retries() {
        let pulls = ["ErrImagePull", "ImagePullBackOff"]
            .map(|reason| result_of(&[pod(&format!("{{waiting: {{reason: {reason}}}}}"))]));
        assert_eq!(pulls[0], pulls[1]);
        assert!(matches!(&pulls[0], Some(PodResult::Waiting(cause)) if cause.contains("image i")));
        assert_eq!(result_of(&[pod("{waiting: {reason: ContainerCreating}}")]), None);
    }
}
