//! Runs the archiver of a store with `spec.archive`, and describes the archive in the condition `Archiving`. The
//! archiver is a Deployment of one pod for all shards, so the servers never get the keys of the bucket. It reports to
//! the members, which the operator polls anyway.

mod condition;
mod deployment;
mod failover;
mod pods;
mod restorable;

use futures::future;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kvs_protocol::archive::Progress;
use kvs_resources::reasons;

use super::evidence::Evidence;
use super::hand_over;
use super::member_poller::poll_stopping;
use super::observe::{Observed, Observer};
use super::part::Part;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::error::Error;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;
use crate::runtime::condition::ConditionValue;
use crate::runtime::reporter::record;
use deployment::Archiver;
pub(super) use restorable::Restorable;

/// Creates, changes or deletes the archiver. A store without an archive gets no condition. `has_pods` is whether any
/// shard has a pod.
pub(super) async fn reconcile(
    observer: &Observer,
    store: &KvsStore,
    valid: &ValidStore,
    observed: &Observed,
    has_pods: bool,
) -> Result<(Part, Restorable), Error> {
    let cluster = &observer.cluster;
    let has_archive = valid.spec.archive.is_some();
    // A store that has had an archive stays a group.
    if valid.spec.shard_of.is_some() || !has_archive && valid.group.is_none() {
        return Ok(Default::default());
    }
    let archiver = Archiver { cluster, checked: &observer.memory.checked, store: valid, observed, has_pods };
    let problem = match archiver.apply().await {
        Ok(problem) => problem,
        Err(error) if error.is_refusal() || error.is_invalid() => {
            Some(Problem::waits("ApplyRefused", error.stable_message()))
        }
        Err(error) => return Err(error),
    };

    let (value, report) = match problem {
        _ if !has_archive => return Ok(Default::default()),
        _ if !valid.is_running() => {
            let reports = future::join_all(observed.pods.iter().map(|pod| poll_stopping(store, pod))).await;
            (condition::of_stopped(store, valid, reports.into_iter().flatten()), None)
        }
        Some(problem) => (ConditionValue::because_of(&problem).warn(), None),
        None if hand_over::standby_name(valid, observed).is_some() => {
            (ConditionValue::no("Standby", "The archiver starts after the hand-over"), None)
        }
        None => of_running(store, &archiver, &observed.evidence).await?,
    };
    let range = restorable(cluster, store, &value, report).await;
    Ok((Part::with_condition(reasons::ARCHIVING, Some(value), valid.is_running()), range))
}

/// Describes the archive of a running store. Also returns the report on which that is based.
async fn of_running<'a>(
    store: &KvsStore,
    archiver: &Archiver<'_>,
    evidence: &'a Evidence,
) -> Result<(ConditionValue, Option<&'a Progress>), Error> {
    let value = condition::of_running(archiver.store, evidence.views.values());
    let newest = condition::newest_report(evidence.views.values());
    let report = newest.map(|(_, report)| report);
    // Once this spec is archived, a new pod changes nothing, and the usual reconcile needs no further request.
    if value.is_true() && previous_of_spec(store).is_some_and(|previous| previous.status == "True") {
        return Ok((value, report));
    }

    let pods = archiver.pods().await?;
    let awaited = newest.and_then(|(view, report)| condition::of_awaited(archiver.store, view, report, &pods));
    if value.is_true() && awaited.is_none() {
        return Ok((value, report));
    }

    // The archiver can't report these causes itself.
    let report = report.filter(|_| awaited.is_none());
    let value = match (unusable_token(archiver.cluster, archiver.store).await.or(awaited), pods.why_not_running()) {
        (Some(value), _) => value,
        (None, Some(cause)) => condition::without_archiver(value, &cause),
        (None, None) => value,
    };
    Ok((value, report))
}

/// The condition in the present status, if it is about the present spec.
fn previous_of_spec(store: &KvsStore) -> Option<&Condition> {
    let previous = store.conditions().iter().find(|condition| condition.type_ == reasons::ARCHIVING)?;
    (previous.observed_generation == store.metadata.generation).then_some(previous)
}

/// The range for the status. Records an event if the archive has lost its history.
async fn restorable(
    cluster: &Cluster,
    store: &KvsStore,
    value: &ConditionValue,
    report: Option<&Progress>,
) -> Restorable {
    // Another spec may have another target.
    let previous = previous_of_spec(store).map(|_| Restorable::of_status(store)).unwrap_or_default();
    let Some((report, archive)) = report.zip(store.spec.archive.as_ref()) else { return previous };

    if let Some(event) = previous.loss(report, archive.keep_duration(), Timestamp::now()) {
        record(cluster, store, vec![event]).await;
    }
    Restorable::of_report(report, value.is_true())
}

/// Detects a token file that has only hashes. The archiver can't report that, because it can't authenticate.
async fn unusable_token(cluster: &Cluster, store: &ValidStore) -> Option<ConditionValue> {
    let wanted = store.token_secret.as_ref()?;
    let secret = cluster.objects::<Secret>(&store.namespace).get(&wanted.name).await.ok()??;
    let file: serde_yaml::Value = serde_yaml::from_slice(&secret.data?.get(&wanted.key)?.0).ok()?;
    let message = format!(
        "The archiver can't authenticate, because Secret {} has only the sha256 of each token; add an entry with a \
         token and the role write",
        wanted.name
    );
    let has_only_hashes = file["tokens"].as_sequence()?.iter().all(|entry| entry["token"].is_null());
    has_only_hashes.then(|| ConditionValue::no(reasons::TOKEN_UNUSABLE, message).warn())
}
