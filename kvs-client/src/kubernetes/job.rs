//! `Job`: builds, creates and watches the Jobs of `kubectl kvs`, which run one program of the server's image.
//!
//! Invariants: every pod comes from [`JobPod`], so that the quotas and policies that admit the operator's pods admit it
//! too. A Job counts as ended when its own container has exited, even if a sidecar keeps running.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use k8s_openapi::api::batch::v1 as batch;
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Resource as _;
use kube::api::{DeleteParams, ListParams, PostParams};
use kvs_protocol::termination::TerminationMessage;
use kvs_resources::crd::{KvsStoreSpec, Resources, UserIds};
use kvs_resources::names;
use kvs_resources::pods::{JobPod, Size};
use serde_json::{Value, json};

use super::nodes;
use crate::cluster::{ClusterError, Permission};
use crate::connection::api_server::{Cluster, StoreObject, name_of};

/// The time for which a finished Job is kept, in seconds, so that its log can be read.
const KEPT_SECONDS: i32 = 3_600;
/// The reasons for a waiting container that need a user's action.
const BLOCKING_REASONS: [&str; 4] =
    ["CreateContainerConfigError", "ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName"];
/// The fields that make a quota or a policy admit a Job or a scratch store.
pub(super) const ADMISSION_ADVICE: &str = "for a quota or a LimitRange, make room or set spec.jobResources; for a policy, \
    set spec.commonMetadata, or for pods only, spec.podTemplate";
const POD_DELETED: &str = "its pod was deleted";
pub(super) const CREATE_JOB: Permission = Permission::namespaced("create", "jobs", "batch");
const GET_JOB: Permission = Permission::namespaced("get", "jobs", "batch");
const DELETE_JOB: Permission = Permission::namespaced("delete", "jobs", "batch");

/// The settings of a Job that belongs to no store. It runs as the user that the platform assigns, or else as the user
/// of the image. It has limits, because a quota may require them.
static WITHOUT_STORE: LazyLock<KvsStoreSpec> = LazyLock::new(|| {
    let limits = [("cpu", "100m"), ("memory", "128Mi")].map(|(name, amount)| (name.into(), Quantity(amount.into())));
    let resources = Some(Resources { requests: None, limits: Some(limits.into()) });
    KvsStoreSpec { user_ids: Some(UserIds::Platform), resources, ..KvsStoreSpec::default() }
});

/// The state of a Job. The `String` in a variant describes the state to the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum State {
    InProgress(String),
    /// The pod finds no node, or its node does not respond.
    NoNode(String),
    /// The API server refuses the pod. Kubernetes tries again.
    Refused(String),
    /// The pod can't start without a user's action.
    Blocked(String),
    /// The Job failed before its container exited.
    Failed(String),
    /// The container has exited, with this termination message.
    Ended {
        pod: String,
        exit_code: i64,
        message: String,
    },
}

/// Describes a pod whose container is named `component`. `store` may be missing.
pub(super) fn pod<'a>(
    store: &'a StoreObject,
    component: &str,
    image: &str,
    command: &[&str],
    size: Size,
) -> JobPod<'a> {
    let spec = if store.exists() { &store.spec } else { &WITHOUT_STORE };
    let command = command.iter().map(|word| (*word).to_owned()).collect();
    JobPod::new(spec, component, image, command, size).with_labels(labels(store, component))
}

/// Builds the Job of a [`pod`]. Its name begins with `prefix`.
pub(super) fn manifest(store: &StoreObject, prefix: &str, pod: JobPod<'_>) -> batch::Job {
    let spec = batch::JobSpec {
        // A retry would fail for the same reason.
        backoff_limit: Some(0),
        ttl_seconds_after_finished: Some(KEPT_SECONDS),
        template: pod.build(),
        ..batch::JobSpec::default()
    };
    let mut job = batch::Job { metadata: store.user_metadata(), spec: Some(spec), status: None };
    let own_labels = labels(store, container_of(&job));
    job.metadata.labels.get_or_insert_default().extend(own_labels);
    job.metadata.generate_name = Some(prefix.to_owned());
    job
}

/// The labels differ from those of the store's members, so that no Service or PodDisruptionBudget selects the pod. The
/// label `app.kubernetes.io/instance` is omitted, because Argo CD would otherwise prune the Job.
fn labels(store: &StoreObject, component: &str) -> BTreeMap<String, String> {
    let mut labels = BTreeMap::from([
        ("app.kubernetes.io/name".to_owned(), format!("kvs-{component}")),
        ("app.kubernetes.io/component".to_owned(), component.to_owned()),
        ("app.kubernetes.io/part-of".to_owned(), "aryavarth-kvs".to_owned()),
        (names::MANAGED_BY.to_owned(), "kubectl-kvs".to_owned()),
    ]);
    if store.exists() {
        labels.insert(names::STORE.to_owned(), store.name().to_owned());
    }
    labels
}

fn container_of(job: &batch::Job) -> &str {
    let pod = job.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    pod.and_then(|pod| pod.containers.first()).map_or("", |container| &container.name)
}

/// The cause in the termination message of `kvs-server`. The user can't follow advice about its flags.
pub(super) fn server_failure(message: &str) -> String {
    let cause =
        TerminationMessage::parse(message).map_or_else(|| "it left no message".to_owned(), |message| message.text);
    let clauses = cause.split("; ").enumerate().filter(|(index, clause)| *index == 0 || !clause.contains("--"));
    clauses.map(|(_, clause)| clause).collect::<Vec<_>>().join("; ")
}

/// A Job that exists in the cluster.
pub(super) struct Job<'a> {
    cluster: &'a Cluster,
    pub(super) name: String,
    container: String,
    /// Makes this Job the owner of an object; `None` unless this process has created the Job.
    pub(super) as_owner: Option<OwnerReference>,
}

impl<'a> Job<'a> {
    /// Creates the Job of a [`manifest`].
    pub(super) async fn create(cluster: &'a Cluster, manifest: &batch::Job) -> Result<Self, ClusterError> {
        let container = container_of(manifest).to_owned();
        let created = cluster.call(CREATE_JOB, cluster.api().create(&PostParams::default(), manifest)).await?;
        Ok(Self {
            cluster,
            as_owner: created.owner_ref(&()),
            name: created.metadata.name.unwrap_or_default(),
            container,
        })
    }

    /// Like [`create`](Self::create), for a manifest with a name. A Job with that name is taken as it is.
    pub(super) async fn create_once(cluster: &'a Cluster, manifest: &batch::Job) -> Result<Self, ClusterError> {
        let job = Self::named(cluster, manifest.metadata.name.clone().unwrap_or_default(), container_of(manifest));
        let Err(error) = Self::create(cluster, manifest).await else { return Ok(job) };
        let found = cluster.call(GET_JOB, cluster.api::<batch::Job>().get_opt(&job.name)).await?;
        found.map(|_| job).ok_or(error)
    }

    /// A Job that may exist.
    pub(super) fn named(cluster: &'a Cluster, name: String, container: &str) -> Self {
        Self { cluster, name, container: container.to_owned(), as_owner: None }
    }

    /// Like [`delete`](Self::delete), for a Job that may be missing.
    pub(super) async fn delete_if_any(&self) -> Result<(), ClusterError> {
        self.delete()
            .await
            .or_else(|error| if matches!(error, ClusterError::NotFound { .. }) { Ok(()) } else { Err(error) })
    }

    /// The label selector for the Job's pod.
    pub(super) fn selector(&self) -> String {
        format!("batch.kubernetes.io/job-name={}", self.name)
    }

    /// Reads the state of the Job and its pod.
    pub(super) async fn state(&self) -> Result<State, ClusterError> {
        // Read the Job before its pod. If the Job has already failed, the pod status that is read next is final.
        let job = self.cluster.call(GET_JOB, self.cluster.api::<batch::Job>().get_opt(&self.name)).await?;
        let Some(job) = job else { return Ok(State::Failed(format!("Job {} was deleted", self.name))) };
        let (status, uid) = (job.status.unwrap_or_default(), json!(job.metadata.uid));
        let has_failed = status.failed > Some(0);
        let mut pods = self.cluster.pods(&self.selector()).await?;
        // The pod of a deleted Job with the same name may still exist.
        pods.retain(|pod| pod["metadata"]["ownerReferences"][0]["uid"] == uid);
        let state = match pods.pop() {
            Some(pod) => match state_of(&pod, &self.container) {
                state @ State::InProgress(_) => nodes::silence(self.cluster, &pod).await.map_or(state, State::NoNode),
                state => state,
            },
            None if has_failed || status.succeeded > Some(0) => State::Failed(POD_DELETED.to_owned()),
            None => self.refusal().await.map_or_else(|| State::InProgress("it has no pod".to_owned()), State::Refused),
        };
        Ok(match state {
            State::InProgress(cause) | State::NoNode(cause) | State::Refused(cause) | State::Blocked(cause)
                if has_failed =>
            {
                State::Failed(cause)
            }
            state => state,
        })
    }

    /// Why the API server refuses the pod; `None` if no event says so, or the user may not list events.
    async fn refusal(&self) -> Option<String> {
        let fields = format!("involvedObject.name={},reason=FailedCreate", self.name);
        let events =
            self.cluster.list(self.cluster.api::<Event>(), ListParams::default().fields(&fields)).await.ok()?;
        Some(format!("{}; {ADMISSION_ADVICE}", events.last()?["message"].as_str()?))
    }

    /// Deletes the Job with its pod.
    pub(super) async fn delete(&self) -> Result<(), ClusterError> {
        let jobs = self.cluster.api::<batch::Job>();
        self.cluster.call(DELETE_JOB, jobs.delete(&self.name, &DeleteParams::background())).await.map(drop)
    }
}

/// The state of a pod's container, as Kubernetes reports it.
fn state_of(pod: &Value, container: &str) -> State {
    let status = &pod["status"];
    let mut containers = status["containerStatuses"].as_array().into_iter().flatten();
    let state = &containers.find(|found| found["name"] == container).unwrap_or(&Value::Null)["state"];
    let is_deleted = pod["metadata"]["deletionTimestamp"].is_string();
    if is_deleted && state["terminated"]["exitCode"] != 0 {
        let node = pod["spec"]["nodeName"].as_str().map(|node| format!(" from node {node}"));
        return State::Failed(format!("{POD_DELETED}{}", node.unwrap_or_default()));
    }
    if let Some(exit_code) = state["terminated"]["exitCode"].as_i64() {
        let message = state["terminated"]["message"].as_str().unwrap_or_default().to_owned();
        return State::Ended { pod: name_of(pod).to_owned(), exit_code, message };
    }
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let unscheduled =
        conditions.find(|condition| condition["type"] == "PodScheduled" && condition["status"] == "False");
    let mut objects = [Some(status), Some(&state["waiting"]), unscheduled].into_iter().flatten();
    let cause =
        objects.find_map(|object| Some((object["reason"].as_str()?, object["message"].as_str().unwrap_or_default())));
    let Some((reason, message)) = cause else { return State::InProgress("its pod is running".to_owned()) };
    let words = format!("{reason} {message}").trim_end().to_owned();
    // Only the scheduler's message says that a PVC does not exist.
    let lacks_claim = message.contains("persistentvolumeclaim \"") && message.contains("not found");
    match reason {
        _ if lacks_claim || BLOCKING_REASONS.contains(&reason) => State::Blocked(words),
        "Unschedulable" => State::NoNode(words),
        _ => State::InProgress(words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_says_why_a_pod_has_not_finished() {
        let state = |status: Value| state_of(&json!({"metadata": {"name": "p"}, "status": status}), "ours");
        let beside_sidecar = |ours: Value| {
            state(
                json!({"containerStatuses": [{"name": "a", "state": {"running": {}}}, {"name": "ours", "state": ours}]}),
            )
        };
        let waiting = |reason: &str| beside_sidecar(json!({"waiting": {"reason": reason}}));
        assert_eq!(waiting("ErrImagePull"), State::InProgress("ErrImagePull".into()));
        assert_eq!(waiting("ImagePullBackOff"), State::Blocked("ImagePullBackOff".into()));
        assert_eq!(beside_sidecar(json!({"running": {}})), State::InProgress("its pod is running".into()));
        let ended = State::Ended { pod: "p".into(), exit_code: 7, message: "why".into() };
        assert_eq!(beside_sidecar(json!({"terminated": {"exitCode": 7, "message": "why"}})), ended);
        let deleted = json!({"metadata": {"deletionTimestamp": "now"}, "spec": {"nodeName": "a"}});
        assert_eq!(state_of(&deleted, "ours"), State::Failed("its pod was deleted from node a".into()));
        let evicted = state(json!({"phase": "Failed", "reason": "Evicted", "message": "the node has no memory"}));
        assert_eq!(evicted, State::InProgress("Evicted the node has no memory".into()));
    }

    #[test]
    fn a_job_has_the_stores_labels_and_user_ids() {
        let store = StoreObject::new(json!({"metadata": {"name": "orders"}, "spec": {
            "userIds": "Platform", "resources": {"limits": {"cpu": 0.5}}, "commonMetadata": {"labels": {"team": "shop"}},
        }}));
        let job = json!(manifest(&store, "orders-", pod(&store, "repair", "image", &[], Size::Member)));
        let template = &job["spec"]["template"];
        assert!([&job, template].iter().all(|object| object["metadata"]["labels"]["team"] == "shop"), "{job}");
        assert_eq!(template["spec"]["containers"][0]["resources"], json!({"limits": {"cpu": "0.5"}}));
        assert_eq!(template["spec"]["securityContext"].get("runAsUser"), None);
    }
}
