//! Checks that the target of a backup, a schedule or an archive is usable: its PVC exists, or the Secrets of its bucket do. This
//! module writes nothing, and never connects to a bucket.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::bucket;
use crate::crd::BackupTarget;
use crate::error::Error;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// Returns the problem that a backup to `target` must wait for, if any.
pub(crate) async fn check(cluster: &Cluster, namespace: &str, target: &BackupTarget) -> Result<Option<Problem>, Error> {
    if let Some(storage) = &target.object_storage {
        let problem = bucket::check(cluster, namespace, storage).await?;
        return Ok(problem.map(|problem| Problem::waits(problem.reason, problem.message)));
    }
    let name = &target.persistent_volume_claim.claim_name;
    let claim = cluster.objects::<PersistentVolumeClaim>(namespace).get(name).await?;
    Ok(claim.is_none_or(|claim| claim.metadata.deletion_timestamp.is_some()).then(|| claim_missing(name)))
}

fn claim_missing(name: &str) -> Problem {
    let message =
        format!("PersistentVolumeClaim {name} does not exist, or is being deleted; create it in this namespace");
    Problem::waits("ClaimMissing", message)
}
