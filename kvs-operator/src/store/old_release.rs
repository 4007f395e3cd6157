//! Detects servers that are older than `OLDEST_RELEASE`. They can't form a group with current servers, so a rollout
//! would stop their store. This module is pure.
//!
//! Invariant: a store without pods has no old servers, so a hibernated store resumes with the current template.

use k8s_openapi::api::core::v1::PodSpec;
use kube::ResourceExt;
use kvs_protocol::release::{OLDEST_RELEASE, Release};
use kvs_resources::image::image_tag;

use super::group::{member_list, recorded_pods, server_of};
use super::observed::Observed;
use super::validate::ValidStore;

/// The release of a store's oldest server, if that is older than `OLDEST_RELEASE`. The report of a member takes
/// precedence over the tag of its image, which may name no version or another one.
pub(super) fn of_servers(observed: &Observed) -> Option<Release> {
    let set = observed.stateful_set.as_ref()?.spec.as_ref()?;
    let of_pods = observed.pods.iter().filter_map(|pod| {
        let reported = observed.reports.releases.get(&pod.name_any()).cloned();
        reported.or_else(|| of_image(pod.spec.as_ref()?))
    });

    let awaits_pods = observed.pods.is_empty() && set.replicas != Some(0);
    let oldest = if awaits_pods { of_image(set.template.spec.as_ref()?) } else { of_pods.min() };
    oldest.filter(|release| *release < OLDEST_RELEASE)
}

/// Like [`of_servers`], but only if a rollout would connect old servers with new ones. One member of one shard may
/// skip releases.
pub(super) fn of_group(store: &ValidStore, observed: &Observed) -> Option<Release> {
    member_list(observed.template()?)?;
    let has_members = store.members > 1 || observed.stateful_set.as_ref().and_then(recorded_pods) > Some(1);

    of_servers(observed).filter(|_| has_members || has_other_shards(store))
}

/// Says what the operator leaves undone for an old group, and how to upgrade that group.
pub(super) fn advice(store: &ValidStore, release: &Release) -> String {
    let arguments = format!("{} --namespace {}", store.whole_name(), store.namespace);
    let image = if store.spec.image.is_some() { "set spec.image to a current image, then " } else { "" };
    format!(
        "the servers have version {release}, and a rolling upgrade needs {OLDEST_RELEASE} or later, so the operator does \
         not change their pods; to upgrade with a short outage, {image}run kubectl kvs hibernate {arguments}, and kubectl \
         kvs resume {arguments}; or upgrade with an older operator first; see docs/reference/versions.md#older-stores"
    )
}

/// The version at the start of a tag, such as `v1.2.3-arm64`.
fn parse(tag: &str) -> Option<Release> {
    tag.trim_start_matches('v').split(['-', '+', '_']).next()?.parse().ok()
}

fn of_image(pod: &PodSpec) -> Option<Release> {
    parse(image_tag(server_of(pod)?.image.as_deref()?)?)
}

fn has_other_shards(store: &ValidStore) -> bool {
    // After `spec.shards` was lowered, only the configuration names the shards that still have slots.
    let groups = store.config.shards.as_ref().and_then(|shards| shards.groups.as_ref());
    store.spec.shard_of.is_some() || store.spec.shards > Some(1) || groups.is_some_and(|groups| groups.0.len() > 1)
}
