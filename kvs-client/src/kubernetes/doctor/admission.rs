//! Detects a quota or a policy that would refuse a restore. The API server judges the Jobs of a restore and their pods
//! in dry runs, which create nothing.
//!
//! Invariant: a permission that the user lacks is never a finding. It only leaves the check out.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, Resource, ResourceExt as _};
use kvs_resources::names;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::{ClusterError, Permission, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::kubernetes::finding::Finding;
use crate::kubernetes::job::ADMISSION_ADVICE;
use crate::kubernetes::target::Target;
use crate::kubernetes::{backups, in_place};

const REVIEW: Permission = Permission {
    verb: "create",
    resource: "selfsubjectaccessreviews",
    group: "authorization.k8s.io",
    is_cluster_wide: true,
};

/// Returns the first refusal. Fails if the dry runs could not be made.
pub(super) async fn find(
    cluster: &Cluster,
    id: &StoreName,
    store: &StoreObject,
) -> Result<Option<Finding>, ClusterError> {
    let Some(target) = target(cluster, store).await else { return Ok(None) };
    target.require_readable()?;
    let image = backups::default_image(cluster, store).await?;
    let listing = backups::manifest(store, &target, &["/kvs-client", "backups"], &image, Duration::from_secs(60));
    let restore = in_place::trial_job(id, store, &target, &image);
    let cause = match tokio::join!(refusal(cluster, &listing), refusal(cluster, &restore)) {
        (Ok(Some(cause)), _) | (_, Ok(Some(cause))) => cause,
        (Err(error), _) | (_, Err(error)) => return Err(error),
        (Ok(None), Ok(None)) => return Ok(None),
    };
    let description = format!("a restore could not start, because Kubernetes would refuse it; {ADMISSION_ADVICE}");
    Ok(Some(Finding::new("RestoreRefused", description, cause, id.kubectl_on(super::EDIT))))
}

/// What a restore would read; `None` if the store has nothing to restore, or if the check does not apply to it.
async fn target(cluster: &Cluster, store: &StoreObject) -> Option<Target> {
    let is_restoring = in_place::latest(store).is_some_and(|restore| restore.is_unfinished());
    if is_restoring || store.spec.shard_of.is_some() {
        return None;
    }
    match Target::of_archive(store) {
        Some(archive) => Some(archive),
        None => Target::of_backups(cluster, store.name()).await.ok()?,
    }
}

/// Why the API server would refuse a Job or its pod.
async fn refusal(cluster: &Cluster, job: &Job) -> Result<Option<String>, ClusterError> {
    match dry_run(cluster, job).await? {
        Ok(admitted) => Ok(dry_run(cluster, &pod_of(admitted)).await?.err()),
        Err(cause) => Ok(Some(cause)),
    }
}

/// The pod that Kubernetes would create for a Job. It has an owner, because some policies refuse a pod without one.
fn pod_of(job: Job) -> Pod {
    let owner = names::owner_reference(&job);
    let prefix = format!("{}-", job.name_any());
    let template = job.spec.unwrap_or_default().template;
    let mut metadata = template.metadata.unwrap_or_default();
    metadata.generate_name = Some(prefix);
    metadata.owner_references = Some(vec![owner]);
    Pod { metadata, spec: template.spec, status: None }
}

/// Returns the object as the API server would create it, or the cause of its refusal.
async fn dry_run<K>(cluster: &Cluster, object: &K) -> Result<Result<K, String>, ClusterError>
where
    K: k8s_openapi::Resource + Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + Serialize + DeserializeOwned,
{
    let permission = Permission::namespaced("create", K::URL_PATH_SEGMENT, K::GROUP);
    let parameters = PostParams { dry_run: true, field_manager: None };
    let message = match cluster.call(permission, cluster.api::<K>().create(&parameters, object)).await {
        Ok(admitted) => return Ok(Ok(admitted)),
        Err(ClusterError::Refused { message, .. }) => message,
        // A quota responds with the same code as a missing permission.
        Err(ClusterError::Forbidden { message, .. }) if is_allowed(cluster, permission).await => message,
        Err(error) => return Err(error),
    };
    Ok(Err(format!("dry run of a {}: {message}", K::KIND)))
}

/// Whether the user is known to have a permission in the namespace.
async fn is_allowed(cluster: &Cluster, permission: Permission) -> bool {
    let attributes = ResourceAttributes {
        namespace: Some(cluster.namespace.clone()),
        verb: Some(permission.verb.to_owned()),
        group: Some(permission.group.to_owned()),
        resource: Some(permission.resource.to_owned()),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), non_resource_attributes: None };
    let question = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    let reviews = Api::<SelfSubjectAccessReview>::all(cluster.client.clone());
    let review = cluster.call(REVIEW, reviews.create(&PostParams::default(), &question)).await;
    review.is_ok_and(|review| review.status.is_some_and(|status| status.allowed))
}
