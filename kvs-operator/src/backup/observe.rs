//! Reads the state of a backup from the API server, and writes nothing. If the backup has a Job, this module reads the
//! Job and the reports of its pods. Otherwise it reads the objects that a new Job needs: the store, the PVC and the
//! Secrets.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, PersistentVolumeClaim, Pod};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::runtime::reflector::Store;
use serde_json::Value;

use super::job;
use super::plan::{Observed, PodResult, Prerequisites, ended};
use crate::crd::{KvsBackup, KvsStore};
use crate::diagnosis::explain;
use crate::error::Error;
use crate::names;
use crate::pod_layout::BACKUP_CONTAINER;
use crate::runtime::cluster::Cluster;
use crate::store::secrets::Secrets;
use crate::store::validate::{Settings, validate};

/// If a backup's store is missing or unavailable, the operator waits this long before it searches the volume for an
/// existing backup.
const STORE_MISSING: SignedDuration = SignedDuration::from_mins(1);

/// Reads the state that `plan.rs` needs to decide the next step. `stores` is the cache of all stores.
///
/// # Errors
/// When the API server does not respond.
pub async fn observe(
    cluster: &Cluster,
    settings: &Settings,
    stores: &Store<KvsStore>,
    backup: &KvsBackup,
) -> Result<Observed, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let job = cluster.objects::<Job>(&namespace).get(&job::name(backup)).await?;
    Ok(match job {
        Some(job) => {
            Observed { pod_result: pod_result(cluster, &namespace, &job).await?, job: Some(job), prerequisites: None }
        }
        None => Observed {
            prerequisites: Some(prerequisites(cluster, settings, stores, backup).await?),
            ..Observed::default()
        },
    })
}

/// Reads the reports of a Job's pods.
async fn pod_result(cluster: &Cluster, namespace: &str, job: &Job) -> Result<Option<PodResult>, Error> {
    let status = job.status.clone().unwrap_or_default();
    let is_running = status.ready.unwrap_or(0) > 0 && status.failed.unwrap_or(0) == 0;
    if is_running && ended(job).is_none() {
        return Ok(None);
    }
    let of_job = format!("{}={}", names::BACKUP_JOB_UID, job.uid().unwrap_or_default());
    Ok(result_of(&cluster.objects::<Pod>(namespace).list(&of_job).await?))
}

async fn prerequisites(
    cluster: &Cluster,
    settings: &Settings,
    stores: &Store<KvsStore>,
    backup: &KvsBackup,
) -> Result<Prerequisites, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let claim = &backup.spec.target.persistent_volume_claim.claim_name;
    let claim = cluster.objects::<PersistentVolumeClaim>(&namespace).get(claim).await?;
    let store = cluster.objects::<KvsStore>(&namespace).get(&backup.spec.store_ref.name).await?;
    let has_own = store.as_ref().is_some_and(KvsStore::is_available);
    let awaiting = if has_own { None } else { awaiting(stores, backup) };
    let store = awaiting.or(store).map(|store| {
        let validation = validate(&store, settings);
        (store, validation)
    });
    let secrets = match &store {
        Some((_, Ok(valid))) => Secrets::read(cluster, valid, true).await?,
        _ => Secrets::default(),
    };
    Ok(Prerequisites {
        store,
        has_claim: claim.is_some_and(|claim| claim.metadata.deletion_timestamp.is_none()),
        secrets,
    })
}

/// Finds a store that waits to be restored from this backup. Returns `None` while the backup is younger than
/// [`STORE_MISSING`], because the store in the backup's `spec.storeRef` may still be starting.
fn awaiting(stores: &Store<KvsStore>, backup: &KvsBackup) -> Option<KvsStore> {
    let created = backup.metadata.creation_timestamp.as_ref()?.0;
    let store = stores.state().into_iter().find(|store| store.awaits(backup));
    store.filter(|_| Timestamp::now().duration_since(created) >= STORE_MISSING).map(|store| KvsStore::clone(&store))
}

/// Returns the result of a Job's pods. In order of preference, the result is a pod's report, the last failure, or the
/// reason why a pod can't start.
fn result_of(pods: &[Pod]) -> Option<PodResult> {
    let mut exits: Vec<_> = pods.iter().filter_map(termination).collect();
    exits.sort_by_key(|end| end.finished_at.as_ref().map(|time| time.0));
    if let Some(report) = exits.iter().rev().find_map(|end| serde_json::from_str(end.message.as_ref()?).ok()) {
        return Some(PodResult::Report(report));
    }
    let failed = exits.iter().rev().find(|end| end.exit_code != 0).map(|end| PodResult::Failed(cause_of(end)));
    let problem = || pods.iter().find_map(|pod| explain(pod, None));
    failed.or_else(|| problem().map(|problem| PodResult::Waiting(problem.message)))
}

fn termination(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    let status = statuses.iter().find(|status| status.name == BACKUP_CONTAINER)?;
    status.state.as_ref()?.terminated.as_ref()
}

/// Returns the client's error message. If the client wrote no message, describes how its container exited.
fn cause_of(end: &ContainerStateTerminated) -> String {
    let message = end.message.as_deref().and_then(|line| serde_json::from_str::<Value>(line).ok());
    let message = message.and_then(|message| message["error"]["message"].as_str().map(str::to_owned));
    message.unwrap_or_else(|| {
        let reason = end.reason.as_deref().unwrap_or("Error");
        format!("the pod ended with exit code {} ({reason}) and without a termination message", end.exit_code)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
    const ERROR: &str = r#"{"error": {"code": "connect", "message": "cannot connect", "exit": 3}}"#;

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
        assert_eq!((report.store_id, report.made_at), (None, None), "an older client does not report these");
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
