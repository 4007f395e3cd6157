//! Detects that no operator is running, or that no operator manages the store.

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::connection::api_server::name_of;
use crate::kubernetes::collect::Collected;
use crate::kubernetes::finding::Finding;

/// A Lease that was not renewed for this many seconds counts as abandoned. An operator renews its Lease every 2 s, but
/// this limit must allow for clock differences between machines.
const LEASE_LIMIT_S: i64 = 300;
/// An operator processes a change within seconds. If a change stays unprocessed for this many seconds, `doctor`
/// concludes that no operator manages the store.
const UNSEEN_LIMIT_S: i64 = 60;
/// The command that lists the pods of operators.
const LIST: &str = "kubectl get pods --all-namespaces --selector app.kubernetes.io/name=kvs-operator";

pub(super) fn find(collected: &Collected) -> Option<Finding> {
    if let Some((evidence, next)) = down(collected) {
        let description = "no operator is running: stores keep serving, but nothing is repaired or changed";
        return Some(Finding::new("OperatorDown", description, evidence, next));
    }
    let description =
        "an operator is running but does not manage this store: it serves another namespace, or is too old to read it";
    let next = match collected.operators.as_deref() {
        Ok([operator, ..]) => {
            format!("kubectl --namespace {} logs deployment/{}", namespace(operator), name_of(operator))
        }
        _ => LIST.to_owned(),
    };
    Some(Finding::new("StoreUnseen", description, unseen(collected)?, next))
}

/// If no operator is running, returns the evidence and the command that the user should run next.
fn down(collected: &Collected) -> Option<(String, String)> {
    let is_available = |operator: &Value| operator["status"]["availableReplicas"].as_i64().unwrap_or(0) > 0;
    let renewed = |lease: &Value| -> Option<Timestamp> {
        let is_held = lease["spec"]["holderIdentity"].as_str().is_some_and(|holder| !holder.is_empty());
        lease["spec"]["renewTime"].as_str().filter(|_| is_held)?.parse().ok()
    };
    match (collected.operators.as_deref(), collected.leases.as_deref()) {
        (Ok([first, others @ ..]), _) if !is_available(first) && !others.iter().any(is_available) => {
            let (namespace, name) = (namespace(first), name_of(first));
            let next = match first["spec"]["replicas"].as_i64() {
                Some(0) => format!("kubectl --namespace {namespace} scale deployment {name} --replicas 2"),
                _ => format!("kubectl --namespace {namespace} describe deployment {name}"),
            };
            Some((format!("Deployment {namespace}/{name} has no pod that is available"), next))
        }
        (Ok([]), Ok([])) => {
            let install = "helm install kvs-operator charts/kvs-operator --namespace kvs-system --create-namespace";
            Some(("there is no Deployment and no Lease of kvs-operator".to_owned(), install.to_owned()))
        }
        (_, Ok(leases @ [_, ..])) => match leases.iter().filter_map(renewed).max() {
            Some(newest) if collected.now.as_second() - newest.as_second() <= LEASE_LIMIT_S => None,
            Some(newest) => Some((format!("the Lease kvs-operator was last renewed at {newest}"), LIST.to_owned())),
            None => Some(("no operator holds the Lease kvs-operator".to_owned(), LIST.to_owned())),
        },
        (Ok(_), _) => None,
        (Err(_), _) => unseen(collected).map(|unseen| (unseen, LIST.to_owned())),
    }
}

/// Detects that no operator has processed the last change of the store.
fn unseen(collected: &Collected) -> Option<String> {
    let store = &collected.store;
    if store.status.observed_generation == store.metadata.generation {
        return None;
    }
    // The operator may not have processed a recent change yet, so report only an old one. `managedFields` has the time
    // of the last change.
    let created = store.metadata.creation_timestamp.as_ref()?.0;
    let changes = store.metadata.managed_fields.iter().flatten().filter(|entry| entry.subresource.is_none());
    let times = changes.filter_map(|entry| Some(entry.time.as_ref()?.0));
    let age = collected.now.as_second() - times.chain([created]).max()?.as_second();
    (age > UNSEEN_LIMIT_S).then(|| format!("the store was changed {age} s ago, and no operator has read it since"))
}

fn namespace(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}
