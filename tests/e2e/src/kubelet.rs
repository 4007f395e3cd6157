//! `Kubelet`: a fake kubelet, for tests with more pods than the machine can run. A background task watches the pods of
//! one namespace and patches their status: a backup pod becomes completed, and any other pod running and ready.
//!
//! Invariants: only pods without a node are patched. Tests keep their pods unschedulable with `NO_NODE`, so that the
//! fake kubelet never conflicts with a real kubelet. Dropping the `Kubelet` stops the task.

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::api::{Patch, PatchParams};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::failure::Failure;

/// The part of a store's spec that prevents its pods from being scheduled.
pub const NO_NODE: &str = "scheduling: {nodeSelector: {example.com/no-such-node: 'true'}}";
/// The label of a backup's pod.
const BACKUP_LABEL: &str = "kvs.aryavarth.io/backup";
/// The termination message of every simulated backup pod.
const REPORT: &str = "{\"folder\": \"/backups\", \"files\": 3, \"bytes\": 99, \"last_sequence\": 7, \"sha256\": \"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\"}";
/// The maximum number of concurrent status updates.
const CONCURRENCY: usize = 8;

/// A fake kubelet for the pods of a namespace.
pub struct Kubelet {
    task: JoinHandle<()>,
}

impl Kubelet {
    /// Starts to report the status of a namespace's pods.
    #[must_use]
    pub fn start(client: Client, namespace: &str) -> Self {
        let pods = Api::<Pod>::namespaced(client, namespace);
        let task = tokio::spawn(async move {
            let watched = watcher(pods.clone(), watcher::Config::default()).default_backoff().applied_objects();
            let pending = watched.filter_map(|pod| std::future::ready(pod.ok().filter(needs_status)));
            pending
                .for_each_concurrent(CONCURRENCY, |pod| {
                    let pods = pods.clone();
                    async move {
                        let patch = Patch::Merge(json!({"status": simulated_status(&pod)}));
                        let patched = pods.patch_status(&pod.name_any(), &PatchParams::default(), &patch).await;
                        // The pod may have been deleted.
                        if let Err(error) = patched.map_err(Failure::kubernetes("setting the status of a pod")) {
                            eprintln!("    {error}");
                        }
                    }
                })
                .await;
        });
        Self { task }
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Whether a pod is unscheduled, is not being deleted, and has no simulated status yet.
fn needs_status(pod: &Pod) -> bool {
    let has_node = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let has_status =
        pod.status.as_ref().is_some_and(|status| matches!(status.phase.as_deref(), Some("Running" | "Succeeded")));
    !has_node && !has_status && pod.metadata.deletion_timestamp.is_none()
}

/// The simulated status of `pod`: completed for a backup pod, and ready for any other pod.
fn simulated_status(pod: &Pod) -> Value {
    let is_job = pod.labels().contains_key(BACKUP_LABEL);
    let condition = |kind: &str| json!({"type": kind, "status": "True"});
    let container = |container: &Container, state: Value, is_ready: bool| {
        json!({
            "name": container.name, "image": container.image, "imageID": "", "ready": is_ready, "restartCount": 0,
            "started": is_ready, "state": state,
        })
    };
    let terminated = |message: &str| {
        json!({"terminated": {
            "exitCode": 0, "reason": "Completed", "message": message,
            "startedAt": "2026-01-01T00:00:00Z", "finishedAt": "2026-01-01T00:00:01Z",
        }})
    };
    let spec = pod.spec.clone().unwrap_or_default();
    let init_statuses = spec.init_containers.iter().flatten().map(|each| container(each, terminated(""), true));
    let init_statuses: Vec<Value> = init_statuses.collect();
    let (phase, conditions, containers): (_, &[&str], Vec<Value>) = if is_job {
        let containers = spec.containers.iter().map(|each| container(each, terminated(REPORT), false));
        ("Succeeded", &["PodScheduled", "Initialized"], containers.collect())
    } else {
        let containers = spec.containers.iter().map(|each| container(each, json!({"running": {}}), true));
        ("Running", &["PodScheduled", "Initialized", "ContainersReady", "Ready"], containers.collect())
    };
    let conditions: Vec<Value> = conditions.iter().copied().map(condition).collect();
    json!({
        "phase": phase, "conditions": conditions, "containerStatuses": containers, "initContainerStatuses": init_statuses,
    })
}
