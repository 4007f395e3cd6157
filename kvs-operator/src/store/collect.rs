//! Collects the `Evidence` about a store. This module never writes to the API server.
//!
//! Invariant: events are read only for a store that is past `CAUSE_DEADLINE`, so a healthy store costs no such request.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, Secret};
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use kvs_resources::reasons;

use super::evidence::{CAUSE_DEADLINE, Evidence, PROGRESS_DEADLINE};
use super::fallback::Fallback;
use super::hold::Hold;
use super::members_secret;
use super::observe::{Observed, Observer};
use super::probation::Probation;
use super::validate::ValidStore;
use crate::crd::{ConditionType, KvsStore, find_condition};
use crate::diagnosis::{has_started, is_ready};
use crate::error::Error;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The environment variable in which the chart passes the labels that Prometheus selects.
const MONITOR_LABELS_VARIABLE: &str = "KVS_POD_MONITOR_LABELS";

/// Fills `observed.evidence`. The members' views are those that `observer` polled for `observed`.
pub(super) async fn add_evidence(
    observer: &Observer,
    store: &KvsStore,
    valid: &ValidStore,
    observed: &mut Observed,
) -> Result<(), Error> {
    let cluster = &observer.cluster;
    let (views, opening) = observer.poller.views(store);
    observed.evidence = Evidence {
        opening,
        operator_namespace: Some(cluster.client.default_namespace().to_owned()),
        monitor_labels: std::env::var(MONITOR_LABELS_VARIABLE).unwrap_or_default(),
        ..Evidence::new(valid, observed.stateful_set.as_ref(), &observed.pods, views)
    };

    observed.evidence.unchanged_for = time_without_progress(observer, store, valid, observed);
    if valid.is_running() && observed.evidence.unchanged_for >= CAUSE_DEADLINE {
        observed.evidence.warnings = warnings(cluster, valid, observed).await?;
    }
    observed.evidence.missing_secret = missing_secret(cluster, valid, observed).await?;

    if let Some(set) = &observed.stateful_set {
        let probation = Probation::new(valid, observed.evidence.now);
        observed.evidence.fallback = Fallback::find(cluster, set, &observed.pods, probation).await?;
    }
    Ok(())
}

fn time_without_progress(observer: &Observer, store: &KvsStore, valid: &ValidStore, observed: &Observed) -> Duration {
    let Observed { stateful_set, pods, evidence, .. } = observed;
    let pods: Vec<_> =
        pods.iter().map(|pod| (pod.uid(), has_started(pod), pod.metadata.deletion_timestamp.is_some())).collect();
    let versions = (store.uid(), store.metadata.generation, stateful_set.as_ref().map(|set| set.metadata.generation));
    let waits = Hold::find(valid, observed).is_some_and(|hold| hold.has_outdated_pods && hold.needs_only_time());

    let state = (versions, pods, evidence.has_leader(), evidence.is_whole, waits);
    observer.poller.stopwatch().time_in(ObjectRef::from_obj(store), state, time_already_reported(store))
}

/// The deadline that the store's status already reports as missed. A new operator process continues from there, so
/// that its start does not clear the condition Degraded.
fn time_already_reported(store: &KvsStore) -> Duration {
    match find_condition(store.conditions(), ConditionType::Degraded).map(|degraded| degraded.reason.as_str()) {
        Some(reasons::STALLED) => PROGRESS_DEADLINE,
        Some(
            reasons::MAJORITY_LOST
            | reasons::MEMBER_UNREACHABLE
            | reasons::NO_LEADER
            | reasons::POD_REFUSED
            | reasons::POD_NOT_STOPPING
            | reasons::CONTAINER_NOT_STARTED,
        ) => CAUSE_DEADLINE,
        _ => Duration::ZERO,
    }
}

async fn warnings(
    cluster: &Cluster,
    store: &ValidStore,
    observed: &Observed,
) -> Result<BTreeMap<String, String>, Error> {
    let lacks_pod = observed.pods.len() < usize::from(store.members);
    let set = observed.stateful_set.iter().filter(|_| lacks_pod).map(|set| &set.metadata);
    let waiting = observed.pods.iter().filter(|pod| !has_started(pod) && !is_ready(pod)).map(|pod| &pod.metadata);
    let mut warnings = BTreeMap::new();
    for object in set.chain(waiting) {
        let (Some(name), Some(uid)) = (&object.name, &object.uid) else { continue };
        // Select by uid, because the events of a former object with this name outlive that object.
        let fields = format!("involvedObject.uid={uid}");
        let events = match cluster.objects::<Event>(&store.namespace).list_by_fields(&fields).await {
            // Without the permission, the status only lacks a detail.
            Err(error) if error.is_refusal() => break,
            events => events?,
        };
        warnings.extend(last_warning(&events).map(|warning| (name.clone(), warning)));
    }
    Ok(warnings)
}

/// The reason and message of the last event, if it is a warning. Times have whole seconds, so a warning wins a tie.
fn last_warning(events: &[Event]) -> Option<String> {
    let is_warning = |event: &Event| event.type_.as_deref() == Some("Warning");
    let time = |event: &Event| event.last_timestamp.as_ref().map(|time| time.0);
    let last = events.iter().max_by_key(|event| (time(event), is_warning(event))).filter(|last| is_warning(last))?;
    Some(format!("{}: {}", last.reason.as_deref()?, last.message.as_deref()?))
}

async fn missing_secret(cluster: &Cluster, store: &ValidStore, observed: &Observed) -> Result<Option<Problem>, Error> {
    let name = observed.members_secret(store);
    if !members_secret::is_in_use(store, &name, &observed.pods) {
        return Ok(None);
    }
    match cluster.objects::<Secret>(&store.namespace).get(&name).await {
        Err(error) if error.is_refusal() => Ok(None),
        secret => Ok(secret?.is_none().then(|| members_secret::missing(store, &name))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_warning_counts_only_until_a_later_event() {
        let event = |kind: &str, reason: &str, second: u8| -> Event {
            let time = format!("2026-03-01T12:00:0{second}Z");
            let event = json!({"metadata": {}, "involvedObject": {}, "type": kind, "reason": reason, "message": "text",
                               "lastTimestamp": time});
            serde_json::from_value(event).unwrap()
        };
        let failed = || event("Warning", "FailedMount", 2);
        assert_eq!(last_warning(&[failed(), event("Normal", "Scheduled", 2)]).as_deref(), Some("FailedMount: text"));
        assert_eq!(last_warning(&[event("Normal", "Pulling", 3), failed()]), None);
    }
}
