//! Defines `ArchiverPods`, which tells whether a report is from the archiver of the present spec, and why that archiver
//! does not run. A report names its pod, so it needs no setting in the pod's template. This module is pure.
//!
//! Invariant: a report that names no pod counts as one of the present spec.

use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kvs_protocol::archive::{MAX_LAG_MS, Progress};

use crate::diagnosis::backup_exit::of_backup;
use crate::diagnosis::{explain, last_exit};
use crate::pod_layout::ARCHIVER_CONTAINER;

/// The time that a new pod has to report and to catch up.
const START_TIME: Duration = Duration::from_millis(MAX_LAG_MS);

/// The archiver's Deployment, and the pods that it had afterwards.
pub(super) struct ArchiverPods {
    pub(super) deployment: Deployment,
    /// Whether the Deployment has the template of the spec. That of a paused store may not.
    pub(super) is_applied: bool,
    pub(super) pods: Vec<Pod>,
    pub(super) now: Timestamp,
}

impl ArchiverPods {
    /// Whether a report is from the archiver of the present spec.
    pub(super) fn have_sent(&self, report: &Progress) -> bool {
        // With the network of its node, a pod has the node's name.
        let prefix = format!("{}-", self.deployment.name_any());
        let Some(name) = report.host.as_ref().filter(|host| host.starts_with(&prefix)) else { return true };
        self.is_rolled_out() && self.pods.iter().any(|pod| is_active(pod) && pod.name_any() == *name)
    }

    /// Whether Kubernetes is replacing the pod, or has just done that.
    pub(super) fn are_starting(&self) -> bool {
        let is_recent = |pod: &Pod| {
            let changed = pod.metadata.deletion_timestamp.as_ref().or(pod.metadata.creation_timestamp.as_ref());
            changed.is_some_and(|time| time.0 + START_TIME > self.now)
        };
        let is_stopped = self.deployment.spec.as_ref().is_some_and(|spec| spec.replicas == Some(0));
        !is_stopped && (!self.is_rolled_out() || self.pods.is_empty() || self.pods.iter().any(is_recent))
    }

    /// Why the archiver has exited, or why the API server, the scheduler or the node does not run its pod.
    pub(super) fn why_not_running(&self) -> Option<String> {
        if !self.pods.is_empty() {
            return self.pods.iter().find_map(|pod| error_of(pod).or_else(|| Some(explain(pod, None)?.message)));
        }
        let mut conditions = self.deployment.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let refusal = conditions.find(|condition| condition.type_ == "ReplicaFailure" && condition.status == "True");
        refusal?.message.clone()
    }

    /// Whether each active pod has the template of the spec.
    fn is_rolled_out(&self) -> bool {
        let Some(status) = &self.deployment.status else { return false };
        self.is_applied
            && status.observed_generation >= self.deployment.metadata.generation
            && status.updated_replicas.unwrap_or(0) >= status.replicas.unwrap_or(0)
    }
}

/// Whether the status of the Deployment counts a pod.
fn is_active(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    pod.metadata.deletion_timestamp.is_none() && !matches!(phase, Some("Failed" | "Succeeded"))
}

/// The error in the termination message of an archiver that is down. It has the form of a backup's error.
fn error_of(pod: &Pod) -> Option<String> {
    let containers = pod.status.as_ref().filter(|_| is_active(pod))?.container_statuses.as_ref()?;
    let archiver = containers.iter().find(|container| container.name == ARCHIVER_CONTAINER && !container.ready)?;
    let end = last_exit(archiver).filter(|end| end.message.as_ref().is_some_and(|text| !text.is_empty()))?;
    let (_reason, text) = of_backup(end);
    Some(format!("{} has exited: {text}", pod.name_any()))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// A Deployment of generation 2, with the pod `orders-archiver-new` of this age in seconds.
    pub(in crate::store::archive) fn rolled_out(age: u64) -> ArchiverPods {
        let now = Timestamp::now();
        let deployment = json!({"metadata": {"name": "orders-archiver", "generation": 2},
                                "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1}});
        let created = (now - Duration::from_secs(age)).to_string();
        let pod = json!({"metadata": {"name": "orders-archiver-new", "creationTimestamp": created}});
        ArchiverPods {
            deployment: from_value(deployment).unwrap(),
            is_applied: true,
            pods: vec![from_value(pod).unwrap()],
            now,
        }
    }

    fn from(host: &str) -> Progress {
        Progress { host: Some(host.to_owned()), ..Progress::default() }
    }

    #[test]
    fn only_an_active_pod_of_the_present_template_speaks_for_the_spec() {
        let (new, old) = (from("orders-archiver-new"), from("orders-archiver-old"));
        assert!(rolled_out(0).have_sent(&new) && !rolled_out(0).have_sent(&old));

        let changes: [fn(&mut ArchiverPods); 4] = [
            |it| it.deployment.metadata.generation = Some(3),
            |it| it.deployment.status.as_mut().unwrap().updated_replicas = None,
            |it| it.pods[0].metadata.deletion_timestamp = from_value(json!(it.now.to_string())).unwrap(),
            |it| it.is_applied = false,
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut pods = rolled_out(600);
            assert!(!pods.are_starting());
            change(&mut pods);
            assert!(!pods.have_sent(&new) && pods.are_starting(), "change {number}");
            assert!(pods.have_sent(&Progress::default()) && pods.have_sent(&from("node1")), "change {number}");
        }
    }

    #[test]
    fn a_crashed_archiver_has_its_error_if_its_image_reports_one() {
        let cause = |message: Value, is_ready: bool| {
            let container = json!({"name": ARCHIVER_CONTAINER, "ready": is_ready, "restartCount": 3, "image": "", "imageID": "",
                                   "lastState": {"terminated": {"exitCode": 4, "message": message}}});
            let mut pods = rolled_out(0);
            pods.pods[0].status = from_value(json!({"containerStatuses": [container]})).unwrap();
            pods.why_not_running().unwrap_or_default()
        };
        let error = json!({"error": {"code": "security", "message": "the certificate has another name"}}).to_string();
        assert_eq!(
            cause(json!(error), false),
            "orders-archiver-new has exited: the certificate has another name; check the Secrets in the store's spec.tls and \
             spec.auth"
        );
        assert_eq!(cause(json!(error), true), "");
        assert!(cause(Value::Null, false).contains("keeps crashing without reporting a reason"));
    }
}
