//! `doctor`: finds the causes of a store's problems, and lists the root cause first.
//!
//! Most problems come from the conditions that the operator sets; this module adds the next command to type. It also
//! detects problems that no condition can report: no operator is running, Kubernetes refuses a pod, the storage class
//! does not exist, or a volume is full while the operator can't reach the server.
//!
//! Invariants: [`diagnose`] and [`from_status`] do no I/O. Each finding has evidence and the next command to type.
//! Objects that could not be read are listed, so that an empty result is not mistaken for a healthy store.

mod crd;
mod operator;
#[cfg(test)]
mod tests;

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::collect::Collected;
use super::finding::Finding;
use crate::cluster::{Cluster, Condition};
use crate::error::Error;
use crate::escape;
use crate::kubernetes::StoreName;
use crate::output::Output;
use crate::store::secrets::NamedSecrets;

/// The exit code if a problem was found and printed.
const FOUND: u8 = 8;
/// The command of kubectl that changes the spec of a store.
const EDIT: &str = "edit kvsstore";

/// Returns the problems of a store, with the root cause first.
pub(super) fn diagnose(collected: &Collected, id: &StoreName) -> Vec<Finding> {
    let store = &collected.store;
    // Problems that the operator can't detect come first, because they explain what the operator reports.
    let unreported = [missing_class(collected), refused_pod(collected, id), full_volume(collected, id)];
    let reported = [fault(store, id, collected.events.as_deref().unwrap_or_default()), refused_spec(store, id)];
    let mut faults: Vec<Finding> = unreported.into_iter().chain(reported).flatten().collect();
    faults.dedup_by(|later, first| later.cause == first.cause);
    let management = crd::find(collected).into_iter().chain(operator::find(collected)).collect();
    let findings = in_order(store, id, management, faults);
    if findings.is_empty() { not_ready(store, id).into_iter().collect() } else { findings }
}

/// Returns the problems that the store's own status reports.
pub(super) fn from_status(store: &Value, id: &StoreName) -> Vec<Finding> {
    in_order(store, id, Vec::new(), fault(store, id, &[]).into_iter().chain(refused_spec(store, id)).collect())
}

/// Orders the findings. Faults usually come first. If the operator is not applying the spec, that finding comes first,
/// because it explains the others.
fn in_order(store: &Value, id: &StoreName, mut management: Vec<Finding>, faults: Vec<Finding>) -> Vec<Finding> {
    management.extend(paused(store, id));
    let hibernated = Vec::from_iter(hibernated(store, id));
    let is_state_unapplied = has_pods(store) == wants_hibernation(store);
    if is_state_unapplied {
        [management, faults, hibernated].concat()
    } else {
        [hibernated, faults, management].concat()
    }
}

fn wants_hibernation(store: &Value) -> bool {
    store["spec"]["desiredState"] == "Hibernated"
}

fn has_pods(store: &Value) -> bool {
    store["status"]["replicas"].as_i64().unwrap_or(0) > 0
}

fn hibernated(store: &Value, id: &StoreName) -> Option<Finding> {
    let description = match has_pods(store) {
        false => "the store is hibernated: no member runs, and its data is kept",
        true => "the store is being hibernated, and its members are still running",
    };
    let evidence = "spec.desiredState is Hibernated";
    wants_hibernation(store).then(|| Finding::new("Hibernated", description, evidence, id.plugin("resume")))
}

fn paused(store: &Value, id: &StoreName) -> Option<Finding> {
    let description = "the store is paused: the operator repairs and changes nothing";
    let evidence = "spec.reconcilePolicy is Paused";
    (store["spec"]["reconcilePolicy"] == "Paused")
        .then(|| Finding::new("Paused", description, evidence, id.plugin("unpause")))
}

/// Converts the condition Degraded to a finding. The reason of the condition determines the suggested command.
fn fault(store: &Value, id: &StoreName, events: &[Value]) -> Option<Finding> {
    let degraded = Condition::find(store, "Degraded").filter(|degraded| degraded.holds)?;
    let poisoned = if degraded.reason == "ServerFailed" { poisoned_before(&degraded, events) } else { None };
    let (reason, message) = match &poisoned {
        Some(message) => ("StorePoisoned", message),
        None => (degraded.reason.as_str(), &degraded.message),
    };
    let (cause, next) = match reason {
        "LogCorrupted" if can_replace_a_member(store) => (reason, replace_volume(id, message)),
        "LogCorrupted" => (reason, format!("{} && {}", id.plugin("hibernate"), id.plugin("repair"))),
        "StorePoisoned" | "ServerFailed" | "CrashLoop" => (reason, id.plugin("logs --previous")),
        "BackupDamaged" => (reason, id.kubectl("get kvsbackups")),
        "Unschedulable" => (reason, "kubectl describe nodes".to_owned()),
        // For compatibility, these two causes are named differently from their condition reasons.
        "ImagePullFailed" => ("ImageMissing", id.kubectl_on(EDIT)),
        "NoStorageClass" => ("StorageClassMissing", "kubectl get storageclasses".to_owned()),
        "VolumeFull" | "WrongEngine" | "ConfigurationRefused" | "OutOfMemory" => (reason, id.kubectl_on(EDIT)),
        "SecretMissing" | "SecretKeyMissing" | "TokenUnusable" => (reason, create_secret(store, id, message)),
        "CertificateExpired" | "CertificateUnusable" | "CertificateMismatch" => {
            (reason, create_secret(store, id, message))
        }
        _ => (reason, id.kubectl_on("describe kvsstore")),
    };
    Some(Finding::new(cause, message, format!("condition Degraded: {}", degraded.summary()), next))
}

/// Whether a majority of members is ready. A majority has all data, so a damaged member can be replaced.
fn can_replace_a_member(store: &Value) -> bool {
    let members = store["status"]["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ready = members.iter().filter(|member| member["ready"] == true && member["role"].is_string()).count();
    members.len() > 1 && ready * 2 > members.len()
}

/// The command that replaces the volume of the member named in a message. The member then copies the data from the
/// other members.
fn replace_volume(id: &StoreName, message: &str) -> String {
    let pod = message.split(':').next().unwrap_or_default();
    let delete_claim = id.kubectl(&format!("delete pvc data-{pod} --wait=false"));
    format!("{delete_claim} && {}", id.kubectl(&format!("delete pod {pod}")))
}

/// Finds an event about a failed fsync since the store became degraded, and returns its message. A restarted server may
/// not report this cause any more.
fn poisoned_before(degraded: &Condition, events: &[Value]) -> Option<String> {
    let since = degraded.since?;
    let event = events.iter().find(|event| {
        let times = [&event["eventTime"], &event["series"]["lastObservedTime"]];
        let mut times = times.into_iter().filter_map(|time| time.as_str()?.parse::<Timestamp>().ok());
        event["reason"] == "StorePoisoned" && times.any(|time| time >= since)
    })?;
    event["message"].as_str().map(str::to_owned)
}

/// The command that creates the Secret named in a message.
fn create_secret(store: &Value, id: &StoreName, message: &str) -> String {
    let NamedSecrets { certificate, token } = NamedSecrets::of(store);
    match (token, certificate) {
        (Some((name, key)), _) if message.contains(&format!("Secret {name}")) => {
            id.kubectl(&format!("create secret generic {name} --from-file={key}=token.txt"))
        }
        (_, Some(_)) if store["spec"]["tls"]["issuerRef"]["name"].as_str().is_some_and(|name| !name.is_empty()) => {
            id.kubectl_on("describe certificate")
        }
        // `create secret tls` has no option for the CA certificate, with which clients verify the server.
        (_, Some(name)) => id.kubectl(&format!(
            "create secret generic {name} --type=kubernetes.io/tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
        )),
        (_, None) => id.kubectl("get secrets"),
    }
}

/// Detects a running server that refuses writes, even if the operator can't reach the server.
fn full_volume(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let server = collected.servers.iter().flatten().find(|server| server.status["readOnly"] == true)?;
    let description = "the volume is full: writes are refused; raise spec.storage.size, or remove keys";
    Some(Finding::new("VolumeFull", description, format!("{} is read-only", server.pod), id.kubectl_on(EDIT)))
}

/// Detects a pod that the API server refuses. Only an event of the StatefulSet has the reason.
fn refused_pod(collected: &Collected, id: &StoreName) -> Option<Finding> {
    let is_refusal =
        |event: &&Value| event["reason"] == "FailedCreate" && event["involvedObject"]["kind"] == "StatefulSet";
    let refusals = collected.events.iter().flatten().filter(is_refusal);
    let last = refusals.max_by_key(|event| event["lastTimestamp"].as_str().unwrap_or_default())?;
    let description = "Kubernetes refuses to create the pod because of a quota, a policy or a missing class";
    let evidence = last["message"].as_str().unwrap_or_default();
    (!has_pods(&collected.store) && !wants_hibernation(&collected.store))
        .then(|| Finding::new("PodRefused", description, evidence, id.kubectl_on("describe statefulset")))
}

/// Detects a PVC that has no volume because its storage class does not exist.
fn missing_class(collected: &Collected) -> Option<Finding> {
    let classes = collected.classes.as_ref().ok()?;
    let claim = collected.pvcs.iter().flatten().find(|claim| claim["spec"]["volumeName"].is_null())?;
    let class = claim["spec"]["storageClassName"].as_str().filter(|class| !class.is_empty())?;
    let description = "the storage class does not exist, so there is no volume; delete the store and its PVC, and create the store \
                again with another class";
    let evidence = format!("{} asks for storage class {class}, which does not exist", claim["metadata"]["name"]);
    (!classes.iter().any(|found| found["metadata"]["name"] == class))
        .then(|| Finding::new("StorageClassMissing", description, evidence, "kubectl get storageclasses".to_owned()))
}

/// Detects a spec that the operator rejects, can't fulfil, or accepts with a security warning.
fn refused_spec(store: &Value, id: &StoreName) -> Option<Finding> {
    let accepted =
        Condition::find(store, "SpecAccepted").filter(|accepted| !accepted.holds && !accepted.message.is_empty());
    let resized = || Condition::find(store, "StorageResized").filter(|resized| resized.reason == "GrowthRefused");
    let warning = || Condition::find(store, "ConfigurationWarning").filter(|warning| warning.reason == "OpenToNetwork");
    let condition = accepted.or_else(resized).or_else(warning)?;
    Some(Finding::new(&condition.reason, condition.message.clone(), condition.summary(), id.kubectl_on(EDIT)))
}

/// Detects a store that is not Ready for an unknown reason.
fn not_ready(store: &Value, id: &StoreName) -> Option<Finding> {
    let why = Condition::ready(store).err()?;
    let description = "the store is not Ready yet, and no cause was found";
    Some(Finding::new("NotReady", description, why, id.plugin("status")))
}

/// Reads all parts and prints the findings.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, output: Output) -> Result<(), Error> {
    let collected = Collected::read(cluster, &id.name).await?;
    let findings = diagnose(&collected, id);
    let text = text(&collected, &findings, id);
    let unknown: Vec<Value> = collected.unknown().iter().map(|(what, why)| json!({"what": what, "why": why})).collect();
    output.report(&text, &json!({"ok": findings.is_empty(), "findings": findings, "notLookedAt": unknown}))?;
    // A hibernated or paused store also exits with `FOUND`, because scripts use the exit code to check whether the
    // store serves requests.
    if findings.is_empty() { Ok(()) } else { Err(Error::Reported(FOUND)) }
}

/// The findings as text.
pub(super) fn text(collected: &Collected, findings: &[Finding], id: &StoreName) -> String {
    let mut lines = vec![match findings {
        [] => format!("{id}: no problems found"),
        [first] => format!("{id}: {}", first.description),
        [first, others @ ..] => format!("{id}: {} (and {} more, below)", first.description, others.len()),
    }];
    for (number, Finding { cause, description, evidence, next }) in findings.iter().enumerate() {
        lines.push(format!("{}. {cause}: {description}", number + 1));
        lines.push(format!("   seen: {evidence}"));
        lines.push(format!("   next: {next}"));
    }
    lines.extend(collected.unknown().iter().map(|(what, why)| format!("not checked: {what} ({why})")));
    escape::join(&lines)
}
