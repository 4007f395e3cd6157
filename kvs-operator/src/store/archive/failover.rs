//! Adds the settings with which Kubernetes replaces the archiver of a dead node: a probe, tolerations and a strategy.
//! This module is pure.
//!
//! Invariant: only a bucket may have two archivers at once. A volume must be released by the old pod first.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentStrategy, RollingUpdateDeployment};
use k8s_openapi::api::core::v1::{ExecAction, Probe, Toleration};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::crd::BackupTarget;
use crate::store::client_pod::CLIENT_BINARY;

/// The taints that a node gets 40 to 50 s after its last heartbeat.
const TAINTS: [&str; 2] = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
/// How long the archiver stays on such a node. The default of Kubernetes is 300 s.
const TOLERATION_SECONDS: i64 = 5;

pub(super) fn add_to(mut deployment: Deployment, target: &BackupTarget) -> Deployment {
    let spec = deployment.spec.get_or_insert_default();
    let pod = spec.template.spec.get_or_insert_default();
    for container in &mut pod.containers {
        container.readiness_probe = Some(probe());
    }
    if target.object_storage.is_some() {
        // Kubernetes uses the first toleration that matches, and those of the members may last for ever.
        pod.tolerations.get_or_insert_default().splice(..0, TAINTS.map(toleration));
        spec.strategy = Some(strategy());
    }
    deployment
}

/// Only shows that the node runs the container. The condition `Archiving` reports the bucket and the members.
fn probe() -> Probe {
    let command = Some(vec![CLIENT_BINARY.to_owned(), "--version".to_owned()]);
    Probe {
        exec: Some(ExecAction { command }),
        period_seconds: Some(30),
        timeout_seconds: Some(10),
        ..Probe::default()
    }
}

fn toleration(taint: &str) -> Toleration {
    Toleration {
        key: Some(taint.to_owned()),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        toleration_seconds: Some(TOLERATION_SECONDS),
        value: None,
    }
}

/// Unlike `Recreate`, it does not wait for a terminating pod. A surge could wait for ever for room in a quota.
fn strategy() -> DeploymentStrategy {
    let limits =
        RollingUpdateDeployment { max_surge: Some(IntOrString::Int(0)), max_unavailable: Some(IntOrString::Int(1)) };
    DeploymentStrategy { type_: Some("RollingUpdate".to_owned()), rolling_update: Some(limits) }
}
