//! Names and creates the Secret with which the members of a store authenticate each other.
//!
//! Invariants: all members have the same key, because a member with another key can't reach the others. A store
//! therefore keeps the Secret that its pods name, and a deleted Secret is not recreated while a pod has its key. An
//! existing Secret is never overwritten, so an administrator may change it.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt;
use kvs_resources::reasons;

use super::generated_secret;
use super::validate::ValidStore;
use crate::error::Error;
use crate::names;
use crate::pod_layout::{PEERS_KEY, PEERS_VOLUME};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;

/// The name of the Secret. `template` is the pod spec of the live StatefulSet. A store that returns with a new uid,
/// after a restore or an orphaning delete, finds the name there or in the orphaned pods.
pub(super) fn name(store: &ValidStore, template: Option<&PodSpec>, pods: &[Pod]) -> String {
    mounted(PEERS_VOLUME, template, pods)
        .map_or_else(|| names::peers_secret(&store.name, &store.owner.uid), str::to_owned)
}

/// The Secret that the live template or an orphaned pod has in this volume.
pub(super) fn mounted<'a>(volume: &str, template: Option<&'a PodSpec>, pods: &'a [Pod]) -> Option<&'a str> {
    // A pod with an owner but without a StatefulSet belongs to a deleted store, whose Secret is being deleted too.
    let mut orphans = pods.iter().filter(|pod| pod.owner_references().is_empty() && has_key(pod));
    in_volume(volume, template).or_else(|| orphans.find_map(|pod| in_volume(volume, pod.spec.as_ref())))
}

/// The name of the Secret in a volume of a pod.
fn in_volume<'a>(volume: &str, pod: Option<&'a PodSpec>) -> Option<&'a str> {
    pod?.volumes.as_ref()?.iter().find(|found| found.name == volume)?.secret.as_ref()?.secret_name.as_deref()
}

/// Whether a pod has mounted its volumes and is not being deleted. The mounted key outlives its Secret.
fn has_key(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    phase == Some("Running") && pod.metadata.deletion_timestamp.is_none()
}

/// Whether a new key in the Secret `name` would split the members.
pub(super) fn is_in_use(store: &ValidStore, name: &str, pods: &[Pod]) -> bool {
    store.members > 1 && is_mounted(PEERS_VOLUME, name, pods)
}

/// Whether a pod has the key of the Secret `name` in this volume.
pub(super) fn is_mounted(volume: &str, name: &str, pods: &[Pod]) -> bool {
    pods.iter().any(|pod| has_key(pod) && in_volume(volume, pod.spec.as_ref()) == Some(name))
}

/// The problem to report if the Secret `name` is in use but does not exist.
pub(super) fn missing(store: &ValidStore, name: &str) -> Problem {
    let message = format!(
        "Secret {name} of the members was deleted, so no new pod can start; restore it, or get a new one by restarting all \
         members at once, with a short outage: {}",
        restart_all(store)
    );
    Problem::degrades(reasons::MEMBERS_SECRET_MISSING, message)
}

/// The command after which all members have the same key.
pub(super) fn restart_all(store: &ValidStore) -> String {
    format!("kubectl --namespace {} delete pods --selector {}", store.namespace, names::selector(&store.name))
}

/// Creates the Secret `name` with a new key, if it does not exist.
pub(super) async fn create(cluster: &Cluster, store: &ValidStore, name: &str) -> Result<(), Error> {
    generated_secret::create(cluster, store, name, |key| vec![(PEERS_KEY, key)]).await
}
