//! Diagnoses why a pod is not ready, from the status of the pod and of its PVC. This module performs no I/O.
//!
//! Invariants: the text of a diagnosis does not change while a pod keeps restarting, because each change would cause a
//! write and an event. A ready pod has no problem, even if it had one before.

mod advice;
pub(crate) mod backup_exit;
pub(crate) mod exit;
#[cfg(test)]
mod tests;

use k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateTerminated, ContainerStatus, PersistentVolumeClaim, Pod, PodCondition,
};
use k8s_openapi::jiff::SignedDuration;
use kube::ResourceExt;
use kvs_protocol::termination::{TerminationCause, TerminationMessage};
use kvs_resources::reasons;

use backup_exit::RestoreField;

use crate::pod_layout::{ARCHIVER_CONTAINER, BACKUP_CONTAINER, RESTORE_CONTAINER, SERVER_CONTAINER};
use crate::problem::{PodFailure, Problem};
use crate::quantity::capacity;

/// The condition reason for a full volume.
pub(crate) const VOLUME_FULL: &str = reasons::VOLUME_FULL;
/// The condition reason for an image that a node can't pull.
pub(crate) const IMAGE_PULL_FAILED: &str = reasons::IMAGE_PULL_FAILED;
/// The condition reason for a pod that is not ready, but shows no specific problem.
pub(crate) const WAITING_FOR_MEMBERS: &str = "WaitingForMembers";

/// A container counts as crash-looping once it has restarted this many times.
const LOOP_RESTARTS: i32 = 2;
/// After a container restarts, a busy node may take this long to report that the pod is not ready.
const REPORT_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// Diagnoses a pod; `None` if it is ready, starting or stopping normally. `claim` is the pod's data PVC.
#[must_use]
pub(crate) fn explain(pod: &Pod, claim: Option<&PersistentVolumeClaim>) -> Option<Problem> {
    let name = pod.name_any();
    let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or("(none)");
    if pod.metadata.deletion_timestamp.is_some() {
        // The replacement of this pod can't start until the node confirms that the pod has stopped.
        return is_on_silent_node(pod).then(|| {
            let message = format!(
                "{name}: node {node} is unreachable, so Kubernetes can't confirm that the pod has stopped; {}",
                release_advice(node)
            );
            Problem::degrades(reasons::NODE_LOST, message)
        });
    }
    if has(pod, "Ready") {
        return None;
    }
    if let Some(gates) = message_of(pod, "Ready", "ReadinessGatesNotReady") {
        let message = format!("{name} is running and waits for its readiness gates: {gates}");
        return Some(Problem::waits("ReadinessGatesNotReady", message));
    }
    if is_on_silent_node(pod) {
        let message = format!(
            "{name}: node {node} does not respond, so the pod receives no requests; see kubectl describe node {node}"
        );
        return Some(Problem::degrades(reasons::NODE_SILENT, message));
    }
    of_containers(pod)
        .or_else(|| of_scheduling(pod))
        .or_else(|| claim.and_then(of_claim))
        .or_else(|| last_exit_of_server(pod))
}

/// Whether a pod is ready and is not being deleted.
#[must_use]
pub(crate) fn is_ready(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && has(pod, "Ready")
}

/// Whether the server of a pod has started. The server may still be opening its data, or waiting for its group.
pub(crate) fn has_started(pod: &Pod) -> bool {
    server_of(pod).is_some_and(|server| server.started == Some(true))
}

/// Whether the server of a pod has never run, for example because a volume can't be mounted.
pub(crate) fn has_never_run(pod: &Pod) -> bool {
    let is_waiting = |server: &ContainerStatus| server.state.as_ref().is_some_and(|state| state.waiting.is_some());
    !is_ready(pod) && server_of(pod).is_none_or(|server| server.restart_count == 0 && is_waiting(server))
}

/// Whether the node of a pod has stopped responding. The node controller then marks the pod as not ready, while the
/// node's last report about the containers stays.
pub(crate) fn is_on_silent_node(pod: &Pod) -> bool {
    let is_gated = message_of(pod, "Ready", "ReadinessGatesNotReady").is_some();
    !has(pod, "Ready") && (is_on_lost_node(pod) || has(pod, "ContainersReady") && !is_gated)
}

/// Says how to remove a deleted pod from a node that does not respond.
pub(crate) fn release_advice(node: &str) -> String {
    format!(
        "if the node is switched off, release the pod: kubectl taint nodes {node} \
         node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
    )
}

fn server_of(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|status| status.name == SERVER_CONTAINER)
}

fn condition<'a>(pod: &'a Pod, name: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == name)
}

fn has(pod: &Pod, name: &str) -> bool {
    condition(pod, name).is_some_and(|condition| condition.status == "True")
}

/// The message of the pod condition `name`, if that condition has the given `reason`.
fn message_of<'a>(pod: &'a Pod, name: &str, reason: &str) -> Option<&'a str> {
    let condition = condition(pod, name).filter(|condition| condition.reason.as_deref() == Some(reason))?;
    condition.message.as_deref()
}

/// Whether Kubernetes is deleting a pod because its node does not respond.
fn is_on_lost_node(pod: &Pod) -> bool {
    let target = condition(pod, "DisruptionTarget").filter(|condition| condition.status == "True");
    target.is_some_and(|condition| condition.reason.as_deref() == Some("DeletionByTaintManager"))
}

fn of_scheduling(pod: &Pod) -> Option<Problem> {
    let name = pod.name_any();
    if message_of(pod, "PodScheduled", "SchedulingGated").is_some() {
        let gates = pod.spec.iter().flat_map(|spec| spec.scheduling_gates.iter().flatten());
        let gates: Vec<&str> = gates.map(|gate| gate.name.as_str()).collect();
        let message = format!("{name} is blocked until its scheduling gates are removed: {}", gates.join(", "));
        return Some(Problem::waits("SchedulingGated", message));
    }
    let message = message_of(pod, "PodScheduled", reasons::UNSCHEDULABLE)?;
    // The scheduler also reports Unschedulable for a few seconds while a PVC waits to be bound, which is normal. Only
    // the scheduler's message identifies this case.
    let waits_for_claim = message.contains("unbound immediate PersistentVolumeClaims");
    (!waits_for_claim)
        .then(|| Problem::degrades(reasons::UNSCHEDULABLE, format!("{name}: no node can run the pod: {message}")))
}

/// Explains why a PVC has no volume. Kubernetes fills in the default storage class, so a PVC without a class means that
/// the cluster has no default class.
fn of_claim(claim: &PersistentVolumeClaim) -> Option<Problem> {
    const OTHER_CLASS: &str = "or, only if none of the store's PVCs has a volume, delete the store and its PVCs, and \
                               create it again with another spec.storage.storageClassName";
    let (name, spec) = (claim.name_any(), claim.spec.as_ref()?);
    let class = spec.storage_class_name.as_deref().unwrap_or_default();
    if spec.storage_class_name.as_deref() == Some("") && spec.volume_name.is_none() {
        let message = format!(
            "PVC {name} asks for a volume without a storage class, and none is free; create such a PersistentVolume; {OTHER_CLASS}"
        );
        return Some(Problem::degrades(reasons::NO_STORAGE_CLASS, message));
    }
    if class.is_empty() && spec.volume_name.is_none() {
        let message = format!(
            "PVC {name} has no storage class and the cluster has no default one; set a default storage class; {OTHER_CLASS}"
        );
        return Some(Problem::degrades(reasons::NO_STORAGE_CLASS, message));
    }
    let message = format!("PVC {name} of storage class {class} has no volume yet");
    capacity(claim).is_none().then(|| Problem::waits("WaitingForVolume", message))
}

/// Returns the first problem among a pod's containers. Checks the init containers first, then the server, and then the
/// other containers.
fn of_containers(pod: &Pod) -> Option<Problem> {
    let status = pod.status.as_ref()?;
    let init = status.init_container_statuses.iter().flatten();
    let (server, others): (Vec<_>, Vec<_>) =
        status.container_statuses.iter().flatten().partition(|status| status.name == SERVER_CONTAINER);
    // A member becomes unready when its group loses the leader. An exit from before that time is not the cause.
    let server = server.into_iter().filter(|server| !was_ready(pod, server));
    let mut waiting = init.chain(server).chain(others).filter(|status| !status.ready);
    waiting.find_map(|status| of_container(pod, status))
}

fn of_container(pod: &Pod, status: &ContainerStatus) -> Option<Problem> {
    let field = RestoreField::of(pod);
    let pod = pod.name_any();
    let degrades = |reason, text: String| Problem::degrades(reason, format!("{pod}: {text}"));
    let ContainerStatus { name, image, .. } = status;
    let is_server = name == SERVER_CONTAINER;
    // The operator, not the user, defines these containers. Their image comes from the store's spec, and they write the
    // cause of an exit to their termination message.
    let is_ours = is_server || name == RESTORE_CONTAINER || name == BACKUP_CONTAINER;
    let subject = if is_server { "the server".to_owned() } else { format!("container {name}") };
    let end = last_exit(status);
    if let Some(end) = end {
        if let Some(problem) = backup_exit::of_restore(end, field).filter(|_| name == RESTORE_CONTAINER) {
            return Some(degrades(problem.reason, problem.message));
        }
        let message = end.message.as_deref().filter(|_| is_ours).and_then(TerminationMessage::parse);
        if let Some(message) = message {
            let text = if name == BACKUP_CONTAINER { message.text.clone() } else { advice::for_store(&message) };
            return Some(degrades(reason_of(&message), text));
        }
        if end.reason.as_deref() == Some("OOMKilled") {
            let limit = match name.as_str() {
                SERVER_CONTAINER | RESTORE_CONTAINER => "spec.resources.limits.memory",
                BACKUP_CONTAINER | ARCHIVER_CONTAINER => "spec.jobResources.limits.memory",
                _ => "it",
            };
            return Some(degrades(
                reasons::OUT_OF_MEMORY,
                format!("{subject} was killed at its memory limit; raise {limit}"),
            ));
        }
    }
    match status.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref()) {
        Some("ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull") => {
            let owner = if is_server { String::new() } else { format!(" of {subject}") };
            let field = if is_ours { "spec.image" } else { "its name" };
            let problem = format!("the node can't pull image {image}{owner}; check {field} and the pull secrets");
            Some(Problem { pod_failure: Some(PodFailure::ImagePull), ..degrades(IMAGE_PULL_FAILED, problem) })
        }
        Some("CreateContainerConfigError" | "CreateContainerError" | "RunContainerError") => Some(degrades(
            reasons::CONTAINER_NOT_STARTED,
            format!("the node can't start {subject}; see kubectl describe pod {pod}"),
        )),
        // A crash-looping container runs for a while between two crashes, so check the restart count too.
        waiting if waiting == Some("CrashLoopBackOff") || (end.is_some() && status.restart_count >= LOOP_RESTARTS) => {
            let option = if is_server { String::new() } else { format!(" --container {name}") };
            let advice = format!("see kubectl logs --previous {pod}{option}");
            Some(degrades(
                reasons::CRASH_LOOP,
                format!("{subject} keeps crashing without reporting a reason; {advice}"),
            ))
        }
        _ => None,
    }
}

/// Maps the termination message of a server to the reason of a condition.
fn reason_of(message: &TerminationMessage) -> &'static str {
    if message.is_about_space() {
        return VOLUME_FULL;
    }
    match message.cause {
        TerminationCause::Corruption => reasons::LOG_CORRUPTED,
        TerminationCause::Poisoned => reasons::STORE_POISONED,
        TerminationCause::ForeignVolume => "ForeignVolume",
        TerminationCause::WrongEngine => reasons::WRONG_ENGINE,
        TerminationCause::BackupDamaged => reasons::BACKUP_DAMAGED,
        TerminationCause::Configuration => reasons::CONFIGURATION_REFUSED,
        TerminationCause::Failure => reasons::SERVER_FAILED,
    }
}

/// Describes the server's last exit, for a pod that is not ready because the server is restarting. A single exit does
/// not degrade the store.
fn last_exit_of_server(pod: &Pod) -> Option<Problem> {
    let server = server_of(pod)?;
    if was_ready(pod, server) {
        return None;
    }
    let ContainerStateTerminated { exit_code, signal, reason, .. } = last_exit(server)?;
    // Most nodes report a signal as exit code 128 + signal, as a shell does.
    let signal = signal.or_else(|| (129..=192).contains(exit_code).then_some(exit_code - 128));
    let end = signal.map_or_else(|| format!("with exit code {exit_code}"), |signal| format!("by signal {signal}"));
    let reason = reason.as_ref().filter(|reason| *reason != "Error");
    let reason = reason.map_or_else(String::new, |reason| format!(" ({reason})"));
    let message = format!("the server of {} ended {end}{reason}", pod.name_any());
    Some(Problem { pod_failure: Some(PodFailure::ServerExit), ..Problem::waits(WAITING_FOR_MEMBERS, message) })
}

/// Whether the current server process has ever been ready. The process counts as having been ready if the pod's Ready
/// condition last changed more than `REPORT_DELAY` after the process started. The container status field `started` does
/// not show readiness, because /livez already succeeds during log replay.
fn was_ready(pod: &Pod, server: &ContainerStatus) -> bool {
    let began = server.state.as_ref().and_then(|state| state.running.as_ref()?.started_at.as_ref());
    let changed = condition(pod, "Ready").and_then(|ready| ready.last_transition_time.as_ref());
    began.zip(changed).is_some_and(|(began, changed)| changed.0.duration_since(began.0) > REPORT_DELAY)
}

/// The last termination of a container, unless its exit code was 0.
pub(crate) fn last_exit(status: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    fn ended(state: &Option<ContainerState>) -> Option<&ContainerStateTerminated> {
        state.as_ref()?.terminated.as_ref()
    }
    ended(&status.state).or_else(|| ended(&status.last_state)).filter(|end| end.exit_code != 0)
}
