//! Detects problems that the store's conditions can't report, because the operator lacks the evidence. The operator
//! reads no storage classes, reads events only after a deadline, and a NetworkPolicy can stop it from polling a server.
//!
//! Invariant: no check here examines a pod. The operator explains why an existing pod does not run.

use k8s_openapi::jiff::Timestamp;
use kvs_resources::crd::ConditionType;
use kvs_resources::reasons;
use serde_json::Value;

use crate::cluster::StoreName;
use crate::connection::api_server::StoreObject;
use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;

/// Returns the findings. `lacks_pods` is whether the store has fewer pods than it should.
pub(super) fn find(collected: &Collected, id: &StoreName, lacks_pods: bool) -> Vec<Finding> {
    let refused = refused_pod(collected, id).filter(|_| lacks_pods);
    let findings = [missing_class(collected), refused, full_volume(collected, id), failed_fsync(collected, id)];
    findings.into_iter().flatten().collect()
}

/// Detects a PVC that has no volume because its storage class does not exist.
fn missing_class(collected: &Collected) -> Option<Finding> {
    let classes = collected.classes.as_ref().ok()?;
    let pvc = collected.pvcs.iter().flatten().find(|pvc| pvc["spec"]["volumeName"].is_null())?;
    let class = pvc["spec"]["storageClassName"].as_str().filter(|class| !class.is_empty())?;
    let has_data = collected.pvcs.iter().flatten().any(|pvc| pvc["spec"]["volumeName"].is_string());
    let description = if has_data {
        "the storage class does not exist, so a new member has no volume; create the class, or correct the spec and \
         run kubectl kvs replace-volumes"
    } else {
        "the storage class does not exist, so there is no volume; delete the store and its PVCs, and create the store \
         again with another class"
    };
    let evidence = format!("{} asks for storage class {class}, which does not exist", pvc["metadata"]["name"]);
    (!classes.iter().any(|found| found["metadata"]["name"] == class))
        .then(|| Finding::new("StorageClassMissing", description, evidence, "kubectl get storageclasses".to_owned()))
}

/// Detects a pod that the API server refuses. The reason appears only in an event of the StatefulSet.
fn refused_pod(collected: &Collected, id: &StoreName) -> Option<Finding> {
    // Times in this format sort as text. Events from before the store's creation are about a former store.
    let time = |event: &Value| event["lastTimestamp"].as_str().unwrap_or_default().to_owned();
    let created =
        collected.store.metadata.creation_timestamp.as_ref().map(|time| time.0.to_string()).unwrap_or_default();
    let is_refusal = |event: &Value| event["reason"] == "FailedCreate";
    let events = collected.events.iter().flatten();
    let events = events.filter(|event| event["involvedObject"]["kind"] == "StatefulSet" && *time(event) >= *created);
    let last = events.max_by_key(|event| (time(event), is_refusal(event))).filter(|last| is_refusal(last))?;
    let description = "Kubernetes refuses to create the pod because of a quota, a policy or a missing class";
    let evidence = last["message"].as_str().unwrap_or_default();
    Some(Finding::new(reasons::POD_REFUSED, description, evidence, id.kubectl_on("describe statefulset")))
}

/// Detects a running server that refuses writes, even if the operator can't reach the server.
fn full_volume(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let server = collected.servers.iter().flatten().find(|server| server.status.read_only == Some(true))?;
    let (advice, next) = match waits_for_restart(&collected.store) {
        true => ("the larger size takes effect when the pod restarts", restart(id)),
        false => ("raise spec.storage.size, or remove keys", id.kubectl_on("edit kvsstore")),
    };
    let description = format!("the volume is full: writes are refused; {advice}");
    Some(Finding::new(reasons::VOLUME_FULL, description, format!("{} is read-only", server.pod), next))
}

/// Whether a volume has grown, but its file system has not. Some drivers grow it only when the pod starts.
pub(super) fn waits_for_restart(store: &StoreObject) -> bool {
    store.has_reason(ConditionType::StorageResized, reasons::FILE_SYSTEM_RESIZE_PENDING)
}

/// The command that restarts the pods of a store, one after the other.
pub(super) fn restart(id: &StoreName) -> String {
    id.kubectl_on("rollout restart statefulset")
}

/// Finds the operator's event about a failed fsync during the current outage. A failed fsync makes the server restart,
/// and the restarted server often can't open its data on the failing disk. The `Degraded` condition then shows that
/// startup error, so only the event names the original cause.
fn failed_fsync(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let degraded = collected.store.condition(ConditionType::Degraded);
    let since = degraded.filter(|degraded| degraded.holds && degraded.reason == reasons::SERVER_FAILED)?.since;
    let event = collected.events.iter().flatten().find(|event| {
        let times = [&event["eventTime"], &event["series"]["lastObservedTime"]];
        let mut times = times.into_iter().filter_map(|time| time.as_str()?.parse::<Timestamp>().ok());
        event["reason"] == reasons::STORE_POISONED && times.any(|time| time >= since)
    })?;
    let message = event["message"].as_str()?;
    let evidence = format!("event StorePoisoned: {message}");
    Some(Finding::new(reasons::STORE_POISONED, message, evidence, id.plugin("logs --previous")))
}
