//! Detects a quota, a policy or taints that would stop a restore. The API server judges the objects of a restore in dry
//! runs, which create nothing.
//!
//! Invariant: a permission that the user lacks is never a finding. It only leaves the check out.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod, PodTemplateSpec, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::{ObjectMeta, PostParams};
use kube::{Resource, ResourceExt as _};
use kvs_protocol::config::ADMIN_PORT;
use kvs_resources::crd::KvsStore;
use kvs_resources::names;
use kvs_resources::pods::{JobPod, Size};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::advice::EDIT;
use crate::cluster::{ClusterError, Permission, StoreName};
use crate::connection::api_server::{Cluster, GROUP, StoreObject};
use crate::kubernetes::finding::Finding;
use crate::kubernetes::job::{ADMISSION_ADVICE, CREATE_JOB};
use crate::kubernetes::target::Target;
use crate::kubernetes::{backups, in_place, nodes, scratch};

/// The beginning of the names in dry runs.
const TRIAL: &str = "kvs-trial-";
const CREATE_POD: Permission = Permission::namespaced("create", "pods", "");
const CREATE_CLAIM: Permission = Permission::namespaced("create", "persistentvolumeclaims", "");
const CREATE_STORE: Permission = Permission::namespaced("create", "kvsstores", GROUP);

/// Why a dry run has not passed.
enum Failure {
    /// The API server would refuse the object, for this cause.
    Refused(String),
    NotChecked(ClusterError),
}

/// Returns the first refusal. Fails if the dry runs could not be made.
pub(super) async fn find(
    cluster: &Cluster,
    id: &StoreName,
    store: &StoreObject,
) -> Result<Option<Finding>, ClusterError> {
    let Some(target) = target(cluster, store).await else { return Ok(None) };
    target.require_readable()?;
    let image = backups::default_image(store).to_owned();
    let listing = backups::manifest(store, &target, &["/kvs-client", "backups"], &image, Duration::from_secs(60));
    let restore = in_place::trial_job(id, store, &target, &image);
    let listing_pod = json!(listing.spec.as_ref().map(|spec| &spec.template));
    let (of_listing, of_restore, of_scratch, placement) = tokio::join!(
        try_job(cluster, &listing),
        try_job(cluster, &restore),
        try_scratch_store(cluster, store, &image),
        nodes::without_node(cluster, &listing_pod),
    );
    let finding = |description, cause| Finding::new("RestoreRefused", description, cause, id.kubectl_on(EDIT));
    if let Some(cause) = placement {
        let description = "a restore could not start, because no node would run it; set spec.scheduling.tolerations";
        return Ok(Some(finding(description.to_owned(), cause)));
    }
    let mut not_checked = None;
    let subjects = ["a restore", "a restore", "a drill or a restore of some keys"];
    for (subject, result) in subjects.into_iter().zip([of_listing, of_restore, of_scratch]) {
        match result {
            Ok(()) => {}
            Err(Failure::NotChecked(error)) => not_checked = not_checked.or(Some(error)),
            Err(Failure::Refused(cause)) => {
                let description =
                    format!("{subject} could not start, because Kubernetes would refuse it; {ADMISSION_ADVICE}");
                return Ok(Some(finding(description, cause)));
            }
        }
    }
    not_checked.map_or(Ok(None), Err)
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

/// Tries a Job and its pod. The pod has an owner, because some policies refuse a pod without one.
async fn try_job(cluster: &Cluster, job: &Job) -> Result<(), Failure> {
    let job = dry_run(cluster, CREATE_JOB, job).await?;
    let owner = names::owner_reference(&job);
    let mut pod = pod_of(job.spec.clone().unwrap_or_default().template);
    pod.metadata.generate_name = Some(format!("{}-", job.name_any()));
    pod.metadata.owner_references = Some(vec![owner]);
    dry_run(cluster, CREATE_POD, &pod).await.map(drop)
}

/// Tries a scratch store, and a PVC and a pod of its size.
async fn try_scratch_store(cluster: &Cluster, store: &StoreObject, image: &str) -> Result<(), Failure> {
    let metadata = ObjectMeta { generate_name: Some(TRIAL.to_owned()), ..store.user_metadata() };
    let spec = serde_json::from_value(scratch::spec(store, Value::Null, None)).unwrap_or_default();
    let scratch = dry_run(cluster, CREATE_STORE, &KvsStore { metadata, spec, status: None }).await?;
    let member = JobPod::new(&store.spec, "kvs-server", image, vec!["/kvs-server".to_owned()], Size::Burstable);
    let mut pod = pod_of(member.with_labels(names::labels(store.name())).build());
    pod.metadata.owner_references = Some(vec![names::owner_reference(&scratch)]);
    // A member has probes, which some policies demand.
    let probe = |path| serde_json::from_value(json!({"httpGet": {"path": path, "port": ADMIN_PORT}})).ok();
    for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
        (container.liveness_probe, container.readiness_probe) = (probe("/livez"), probe("/readyz"));
    }
    dry_run(cluster, CREATE_POD, &pod).await?;
    dry_run(cluster, CREATE_CLAIM, &claim_of(store)).await.map(drop)
}

fn pod_of(template: PodTemplateSpec) -> Pod {
    let metadata = ObjectMeta { generate_name: Some(TRIAL.to_owned()), ..template.metadata.unwrap_or_default() };
    Pod { metadata, spec: template.spec, status: None }
}

/// A PVC like that of a scratch store.
fn claim_of(store: &StoreObject) -> PersistentVolumeClaim {
    let common = store.spec.common_metadata.clone().unwrap_or_default();
    let mut labels = common.labels.unwrap_or_default();
    labels.extend(names::labels(store.name()));
    let size = store.status.storage.as_ref().map_or(&store.spec.storage.size, |storage| &storage.requested);
    let requests = Some([("storage".to_owned(), Quantity(size.clone()))].into());
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            generate_name: Some(TRIAL.to_owned()),
            labels: Some(labels),
            annotations: common.annotations,
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            resources: Some(VolumeResourceRequirements { requests, limits: None }),
            storage_class_name: store.spec.storage.storage_class_name.clone(),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// Returns the object as the API server would create it.
async fn dry_run<K>(cluster: &Cluster, permission: Permission, object: &K) -> Result<K, Failure>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + Serialize + DeserializeOwned,
{
    let parameters = PostParams { dry_run: true, field_manager: None };
    let created = cluster.call(permission, cluster.api::<K>().create(&parameters, object)).await;
    created.map_err(|error| match error {
        ClusterError::Refused { message, .. } => Failure::Refused(format!("dry run of a {}: {message}", K::kind(&()))),
        error => Failure::NotChecked(error),
    })
}
