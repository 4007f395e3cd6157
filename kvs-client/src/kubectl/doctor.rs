//! `doctor`: finds the causes of a store's problems, and lists the root cause first.
//!
//! Most problems come from the conditions that the operator sets; this module adds the next command to type. It also
//! detects problems that no condition can report: no operator is running, Kubernetes refuses a pod, the storage class
//! does not exist, or a volume is full while the operator can't reach the server.
//!
//! Invariants: [`diagnose`] and [`told`] are pure. Each finding has evidence and the next command to type. Parts that
//! could not be read are listed, so that an empty result is not mistaken for a healthy store.

mod definition;
mod operator;
#[cfg(test)]
mod tests;

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::case::{Case, Finding};
use super::collect::Collected;
use crate::cluster::{Cluster, Condition};
use crate::error::Error;
use crate::escape;
use crate::output::Output;
use crate::store::secrets::NamedSecrets;

/// The exit code if a problem was found and printed.
const FOUND: u8 = 8;

/// The problems of a store, the root cause first. Pure.
pub(super) fn diagnose(case: &Case<'_>, seen: &Collected) -> Vec<Finding> {
    // Problems that the operator can't detect come first, because they explain what the operator reports.
    let unseen = [missing_class, refused_pod, full_volume].into_iter().filter_map(|find| find(case, seen));
    let told = fault(case, seen.events.as_deref().unwrap_or_default()).into_iter().chain(refused_spec(case));
    let mut faults: Vec<Finding> = unseen.chain(told).collect();
    faults.dedup_by(|later, first| later.cause == first.cause);
    let care = [definition::find, operator::find].into_iter().filter_map(|find| find(case, seen)).collect();
    let findings = in_order(case, care, faults);
    if findings.is_empty() { not_ready(case).into_iter().collect() } else { findings }
}

/// The problems that the store's own status reports. Pure.
pub(super) fn told(case: &Case<'_>) -> Vec<Finding> {
    in_order(case, Vec::new(), fault(case, &[]).into_iter().chain(refused_spec(case)).collect())
}

/// Orders the findings: faults first, unless the operator is not acting on the spec, which explains everything else.
fn in_order(case: &Case<'_>, mut care: Vec<Finding>, faults: Vec<Finding>) -> Vec<Finding> {
    care.extend(paused(case));
    let hibernated = Vec::from_iter(hibernated(case));
    let is_left_alone = case.has_pods() == case.is_to_sleep();
    if is_left_alone { [care, faults, hibernated].concat() } else { [hibernated, faults, care].concat() }
}

fn hibernated(case: &Case<'_>) -> Option<Finding> {
    let says = match case.has_pods() {
        false => "the store is hibernated: no member runs, and its data is kept",
        true => "the store is being hibernated, and its members are still running",
    };
    let evidence = "spec.desiredState is Hibernated";
    case.is_to_sleep().then(|| Finding::new("Hibernated", says, evidence, case.plugin("resume")))
}

fn paused(case: &Case<'_>) -> Option<Finding> {
    let says = "the store is paused: the operator repairs and changes nothing";
    let evidence = "spec.reconcilePolicy is Paused";
    (case.text("/spec/reconcilePolicy") == "Paused")
        .then(|| Finding::new("Paused", says, evidence, case.plugin("unpause")))
}

/// The condition Degraded, with the next command for its reason.
fn fault(case: &Case<'_>, events: &[Value]) -> Option<Finding> {
    let degraded = case.condition("Degraded").filter(|degraded| degraded.holds)?;
    let poisoned = if degraded.reason == "ServerFailed" { poisoned_before(&degraded, events) } else { None };
    let (reason, message) = match &poisoned {
        Some(message) => ("StorePoisoned", message),
        None => (degraded.reason.as_str(), &degraded.message),
    };
    let (cause, next) = match reason {
        "LogCorrupted" if case.can_replace_a_member() => (reason, replace_volume(case, message)),
        "LogCorrupted" => (reason, format!("{} && {}", case.plugin("hibernate"), case.plugin("repair"))),
        "StorePoisoned" | "ServerFailed" | "CrashLoop" => (reason, case.plugin("logs --previous")),
        "BackupDamaged" => (reason, case.kubectl("get kvsbackups")),
        "Unschedulable" => (reason, "kubectl describe nodes".to_owned()),
        // These two causes have other names than the reasons of their conditions, for compatibility.
        "ImagePullFailed" => ("ImageMissing", case.edit()),
        "NoStorageClass" => ("StorageClassMissing", "kubectl get storageclasses".to_owned()),
        "VolumeFull" | "WrongEngine" | "ConfigurationRefused" | "OutOfMemory" => (reason, case.edit()),
        "SecretMissing" | "SecretKeyMissing" | "TokenUnusable" => (reason, create_secret(case, message)),
        "CertificateExpired" | "CertificateUnusable" | "CertificateMismatch" => (reason, create_secret(case, message)),
        _ => (reason, case.kubectl(&format!("describe kvsstore {}", case.name))),
    };
    Some(Finding::new(cause, message, format!("condition Degraded: {}", degraded.words()), next))
}

/// The command that gives the member in a message a new volume. The member gets the data from the others.
fn replace_volume(case: &Case<'_>, message: &str) -> String {
    let pod = message.split(':').next().unwrap_or_default();
    let delete_claim = case.kubectl(&format!("delete pvc data-{pod} --wait=false"));
    format!("{delete_claim} && {}", case.kubectl(&format!("delete pod {pod}")))
}

/// The message of a failed fsync since the store became degraded. After a restart, the server may only report that it
/// failed.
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
fn create_secret(case: &Case<'_>, message: &str) -> String {
    let NamedSecrets { certificate, token } = NamedSecrets::of(case.store);
    match (token, certificate) {
        (Some((name, key)), _) if message.contains(&format!("Secret {name}")) => {
            case.kubectl(&format!("create secret generic {name} --from-file={key}=token.txt"))
        }
        (_, Some(_)) if !case.text("/spec/tls/issuerRef/name").is_empty() => {
            case.kubectl(&format!("describe certificate {}", case.name))
        }
        // `create secret tls` has no option for the CA certificate, with which clients verify the server.
        (_, Some(name)) => case.kubectl(&format!(
            "create secret generic {name} --type=kubernetes.io/tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt"
        )),
        (_, None) => case.kubectl("get secrets"),
    }
}

/// Detects a running server that refuses writes, even if the operator can't reach the server.
fn full_volume(case: &Case<'_>, seen: &Collected) -> Option<Finding> {
    let server = seen.servers.iter().flatten().find(|server| server.status["readOnly"] == true)?;
    let says = "the volume is full: writes are refused; raise spec.storage.size, or remove keys";
    Some(Finding::new("VolumeFull", says, format!("{} is read-only", server.pod), case.edit()))
}

/// Detects a pod that the API server refuses. Only an event of the StatefulSet has the reason.
fn refused_pod(case: &Case<'_>, seen: &Collected) -> Option<Finding> {
    let is_refusal = |event: &&Value| {
        event["reason"] == "FailedCreate" && event["involvedObject"]["kind"] == "StatefulSet" && !case.is_to_sleep()
    };
    let refusals = seen.events.iter().flatten().filter(is_refusal);
    let last = refusals.max_by_key(|event| event["lastTimestamp"].as_str().unwrap_or_default())?;
    let says = "Kubernetes refuses to make the pod: a quota, a policy, or a class that does not exist";
    let next = case.kubectl(&format!("describe statefulset {}", case.name));
    (!case.has_pods()).then(|| Finding::new("PodRefused", says, last["message"].as_str().unwrap_or_default(), next))
}

/// Detects a PVC that has no volume because its storage class does not exist.
fn missing_class(_: &Case<'_>, seen: &Collected) -> Option<Finding> {
    let classes = seen.classes.as_ref().ok()?;
    let claim = seen.claims.iter().flatten().find(|claim| claim["spec"]["volumeName"].is_null())?;
    let class = claim["spec"]["storageClassName"].as_str().filter(|class| !class.is_empty())?;
    let says = "the storage class does not exist, so there is no volume; delete the store and its PVC, and create the store \
                again with another class";
    let evidence = format!("{} asks for storage class {class}, which does not exist", claim["metadata"]["name"]);
    (!classes.iter().any(|found| found["metadata"]["name"] == class))
        .then(|| Finding::new("StorageClassMissing", says, evidence, "kubectl get storageclasses".to_owned()))
}

/// Detects a spec that the operator rejects, can't fulfil, or accepts with a security warning.
fn refused_spec(case: &Case<'_>) -> Option<Finding> {
    let accepted = case.condition("SpecAccepted").filter(|accepted| !accepted.holds && !accepted.message.is_empty());
    let resized = || case.condition("StorageResized").filter(|resized| resized.reason == "GrowthRefused");
    let warning = || case.condition("ConfigurationWarning").filter(|warning| warning.reason == "OpenToNetwork");
    let condition = accepted.or_else(resized).or_else(warning)?;
    Some(Finding::new(&condition.reason, condition.message.clone(), condition.words(), case.edit()))
}

/// Detects a store that is not Ready for an unknown reason.
fn not_ready(case: &Case<'_>) -> Option<Finding> {
    let why = Condition::ready(case.store).err()?;
    let says = "the store is not Ready yet, and no cause was found";
    Some(Finding::new("NotReady", says, why, case.plugin("status")))
}

/// Reads all parts and prints the findings.
pub(super) async fn run(cluster: &Cluster, name: &str, output: Output) -> Result<(), Error> {
    let seen = Collected::read(cluster, name).await?;
    let findings = diagnose(&Case::new(&seen.store, &cluster.namespace, name), &seen);
    let text = text(&seen, &findings, &format!("{}/{name}", cluster.namespace));
    let unknown: Vec<Value> = seen.unknown().iter().map(|(what, why)| json!({"what": what, "why": why})).collect();
    output.report(&text, &json!({"ok": findings.is_empty(), "findings": findings, "notLookedAt": unknown}))?;
    // A hibernated or paused store also gives this exit code, because scripts check whether the store serves.
    if findings.is_empty() { Ok(()) } else { Err(Error::Said(FOUND)) }
}

/// The findings as text.
pub(super) fn text(seen: &Collected, findings: &[Finding], place: &str) -> String {
    let mut lines = vec![match findings {
        [] => format!("{place}: no problems found"),
        [first] => format!("{place}: {}", first.says),
        [first, others @ ..] => format!("{place}: {} (and {} more, below)", first.says, others.len()),
    }];
    for (number, Finding { cause, says, evidence, next }) in findings.iter().enumerate() {
        lines.push(format!("{}. {cause}: {says}", number + 1));
        lines.push(format!("   seen: {evidence}"));
        lines.push(format!("   next: {next}"));
    }
    lines.extend(seen.unknown().iter().map(|(what, why)| format!("not checked: {what} ({why})")));
    escape::join(&lines)
}
