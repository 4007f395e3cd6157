//! Runs the archiver of a store with `spec.archive`, and describes the archive in the condition `Archiving`. The
//! archiver is a Deployment of one pod for all shards, so the servers never get the keys of the bucket. It reports to
//! the members, which the operator polls anyway.

mod condition;
mod deployment;
mod failover;

use futures::future;
use k8s_openapi::api::core::v1::Secret;
use kvs_resources::reasons;

use super::facts::Facts;
use super::hand_over;
use super::member_poller::poll_stopping;
use super::part::Part;
use super::validate::ValidStore;
use crate::crd::KvsStore;
use crate::error::Error;
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;
use crate::runtime::condition::ConditionValue;
use deployment::Archiver;

/// Creates, changes or deletes the archiver. A store without an archive gets no condition. `has_pods` is whether any
/// shard has a pod.
pub(super) async fn reconcile(
    cluster: &Cluster,
    store: &KvsStore,
    facts: Facts<'_>,
    has_pods: bool,
) -> Result<Part, Error> {
    let Facts { valid, observed, evidence } = facts;
    let has_archive = valid.spec.archive.is_some();
    // A store that has had an archive stays a group.
    if valid.spec.shard_of.is_some() || !has_archive && valid.group.is_none() {
        return Ok(Part::default());
    }
    let has_failed = evidence.views.values().any(|view| view.archive.as_ref().is_some_and(|it| it.problem.is_some()));
    let archiver = Archiver { cluster, store: valid, observed, has_pods, has_failed };
    let problem = match archiver.apply().await {
        Ok(problem) => problem,
        Err(error) if error.is_refusal() || error.is_invalid() => {
            Some(Problem::waits("ApplyRefused", error.stable_message()))
        }
        Err(error) => return Err(error),
    };
    let value = match problem {
        _ if !has_archive => return Ok(Part::default()),
        _ if !valid.is_running() => {
            let reports = future::join_all(observed.pods.iter().map(|pod| poll_stopping(store, pod))).await;
            condition::of_stopped(store, valid, reports.into_iter().flatten())
        }
        Some(problem) => ConditionValue::because_of(&problem).warn(),
        None if hand_over::standby_name(valid, observed).is_some() => {
            ConditionValue::no("Standby", "The archiver starts after the hand-over")
        }
        None => with_cause(condition::of_running(valid, evidence.views.values()), &archiver).await?,
    };
    Ok(Part::with_condition(reasons::ARCHIVING, Some(value), valid.is_running()))
}

/// Adds the causes that the archiver can't report itself.
async fn with_cause(value: ConditionValue, archiver: &Archiver<'_>) -> Result<ConditionValue, Error> {
    if value.is_true() {
        return Ok(value);
    }
    if let Some(cause) = archiver.why_not_running().await? {
        return Ok(condition::without_archiver(value, &cause));
    }
    Ok(unusable_token(archiver.cluster, archiver.store).await.unwrap_or(value))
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
