//! Applies `whenDeleted: Delete` to the PVCs of a further shard.
//!
//! Invariant: these PVCs are deleted with the whole store, and never with the KvsStore of the shard. That one is created
//! again after a mistaken delete, and needs its data. So their owner is the whole store, and not their StatefulSet.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::crd::{ClaimRetention, KvsStore, ReconcilePolicy};
use crate::error::Error;
use crate::runtime::cluster::Cluster;

/// Sets or removes the whole store as an owner of each PVC. Does nothing unless `shard` is a further shard.
pub(in crate::store) async fn update_owners(
    cluster: &Cluster,
    shard: &KvsStore,
    claims: &mut [PersistentVolumeClaim],
) -> Result<(), Error> {
    for claim in claims {
        let Some(patch) = owner_patch(shard, claim) else { continue };
        let objects = cluster.objects::<PersistentVolumeClaim>(&shard.namespace().unwrap_or_default());
        match objects.merge(&claim.name_any(), &patch).await {
            // Some clusters forbid changing the owners of a PVC. They keep the PVC.
            Err(error) if error.is_refusal() => {}
            patched => *claim = patched?,
        }
    }
    Ok(())
}

pub(super) fn owner_patch(shard: &KvsStore, claim: &PersistentVolumeClaim) -> Option<Value> {
    let name = &shard.spec.shard_of.as_ref()?.name;
    let whole = shard.owner_references().iter().find(|owner| owner.name == *name && owner.controller == Some(true))?;
    let mut owners = claim.owner_references().to_vec();
    let is_owned = owners.iter().any(|owner| owner.uid == whole.uid);
    let should_be_owned = shard.spec.storage.retention_policy.when_deleted == ClaimRetention::Delete;
    if is_owned == should_be_owned || shard.spec.reconcile_policy == ReconcilePolicy::Paused {
        return None;
    }
    owners.retain(|owner| owner.uid != whole.uid);
    owners.extend(should_be_owned.then(|| OwnerReference {
        controller: None,
        block_owner_deletion: None,
        ..whole.clone()
    }));
    Some(json!({"metadata": {"resourceVersion": claim.resource_version(), "ownerReferences": owners}}))
}
