//! Inspects the pods of a backup's Job, and deletes those that would otherwise block something.
//!
//! A pod that has ended keeps its PVC from being deleted. A sidecar that an admission policy added keeps its pod
//! running after the backup's container has exited, so the Job neither ends nor retries.
//!
//! Invariants: a pod is deleted only after the backup's status has recorded its result. Only Jobs with the annotation
//! [`job::CLEAN_UP`] are changed, so an upgrade of the operator leaves existing Jobs alone.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::ResourceExt;

use super::job;
use crate::crd::KvsBackup;
use crate::error::Error;
use crate::names;
use crate::pod_layout::BACKUP_CONTAINER;
use crate::runtime::cluster::Cluster;

/// Lists the pods of a Job.
pub(super) async fn list(cluster: &Cluster, job: &Job) -> Result<Vec<Pod>, Error> {
    let of_job = format!("{}={}", names::BACKUP_JOB_UID, job.uid().unwrap_or_default());
    cluster.objects::<Pod>(&job.namespace().unwrap_or_default()).list(&of_job).await
}

/// The exit of the backup's container; `None` until it has exited.
pub(super) fn termination(pod: &Pod) -> Option<&ContainerStateTerminated> {
    exit(containers(pod).find(|status| status.name == BACKUP_CONTAINER)?)
}

/// Whether an attempt has failed, but a sidecar keeps its pod running.
pub(super) fn is_stuck_after_failure(pod: &Pod) -> bool {
    is_kept_by_sidecar(pod) && termination(pod).is_some_and(|end| end.exit_code != 0)
}

/// Deletes the pods that are stuck after a failure, so that the Job starts its next attempt.
pub(super) async fn end_failed_attempts(cluster: &Cluster, job: &Job, pods: &[Pod]) -> Result<(), Error> {
    let stuck = pods.iter().filter(|pod| may_clean_up(job) && is_stuck_after_failure(pod));
    delete(cluster, stuck.collect()).await
}

/// Cleans up after a backup that is complete or failed. If nothing is blocked, the pods stay for their logs.
pub(super) async fn clean_up(cluster: &Cluster, backup: &KvsBackup) -> Result<(), Error> {
    let jobs = cluster.objects::<Job>(&backup.namespace().unwrap_or_default());
    let job = jobs.get(&job::name(backup)).await?;
    let Some(job) = job.filter(|job| job::belongs_to(job, backup) && may_clean_up(job)) else { return Ok(()) };
    let pods = list(cluster, &job).await?;
    if job::ended(&job).is_none() {
        // A Job that has not ended would replace a deleted pod. Without a sidecar, it ends within seconds.
        return if pods.iter().any(is_kept_by_sidecar) {
            jobs.delete(&job.name_any(), job.uid()).await
        } else {
            Ok(())
        };
    }
    let mounts_claim = backup.spec.target.object_storage.is_none();
    delete(cluster, pods.iter().filter(|pod| mounts_claim && pod.metadata.deletion_timestamp.is_none()).collect()).await
}

async fn delete(cluster: &Cluster, pods: Vec<&Pod>) -> Result<(), Error> {
    for pod in pods {
        cluster.objects::<Pod>(&pod.namespace().unwrap_or_default()).delete(&pod.name_any(), pod.uid()).await?;
    }
    Ok(())
}

fn may_clean_up(job: &Job) -> bool {
    job.annotations().contains_key(job::CLEAN_UP)
}

/// Kubernetes itself stops a sidecar that is declared as an init container, so only the other containers count.
fn is_kept_by_sidecar(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && termination(pod).is_some()
        && containers(pod).any(|status| exit(status).is_none())
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten())
}

fn exit(status: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    status.state.as_ref()?.terminated.as_ref()
}
