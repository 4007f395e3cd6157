//! Collects the `Evidence` about a store. This module never writes to the API server.
//!
//! Invariant: events are read only for a store that is past `CAUSE_DEADLINE`, so a healthy store costs no such request.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use kvs_resources::reasons;

use super::evidence::{CAUSE_DEADLINE, Evidence, PROGRESS_DEADLINE};
use super::fallback::{Fallback, new_revision, revision_of, template_of_revision};
use super::hold::Hold;
use super::members_secret;
use super::observe::{Observed, Observer};
use super::validate::ValidStore;
use crate::crd::{ConditionType, KvsStore, find_condition};
use crate::diagnosis::has_started;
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

    if let Some(set) = &observed.stateful_set {
        observed.evidence.evictions = observer.memory.evictions.of(valid, set, new_revision(set));
    }

    observed.evidence.unchanged_for = time_without_progress(observer, store, valid, observed);
    if valid.is_running() && observed.evidence.unchanged_for >= CAUSE_DEADLINE {
        observed.evidence.warnings = observer.memory.warnings.read(cluster, valid, observed).await?;
    }
    observed.evidence.missing_secret = missing_secret(cluster, valid, observed).await?;

    if let Some(set) = &observed.stateful_set {
        let probation = observed.evidence.probation(valid);
        observed.evidence.fallback = Fallback::find(cluster, set, &observed.pods, probation).await?;
    }
    if let Some(revision) = revision_of_orphans(store, observed) {
        observed.evidence.template_of_orphans = template_of_revision(cluster, &valid.namespace, revision).await?;
    }
    Ok(())
}

/// The revision of the pods that have outlived their StatefulSet; `None` if that had an unfinished rollout.
fn revision_of_orphans<'a>(store: &KvsStore, observed: &'a Observed) -> Option<&'a String> {
    let status = store.status.as_ref()?;
    let revision = revision_of(observed.orphans().next()?)?;

    let was_rolled_out = status.updated_replicas >= status.replicas;
    (was_rolled_out && observed.orphans().all(|pod| revision_of(pod) == Some(revision))).then_some(revision)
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
