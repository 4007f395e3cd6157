//! Builds what the member of a shard needs beyond an ordinary member: its configuration file, the Secret of the shards,
//! and the label by which the shards find each other. This module is pure.
//!
//! Invariant: the settings of shards are in a file of their own, which only pods with the new template read. A server
//! that is not yet a member of a group would reject them.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kvs_protocol::config::{ServerConfig, ShardsConfig};

use crate::names;
use crate::pod_layout::{CONFIG_FILE, PEERS_KEY, SHARDS_CONFIG_FILE, SHARDS_MOUNT, SHARDS_VOLUME, mount_read_only};
use crate::store::members_secret;
use crate::store::observe::Observed;
use crate::store::validate::ValidStore;

/// Whether the servers get the settings of shards. A server that restores a backup first runs without a group.
fn is_member(store: &ValidStore) -> bool {
    store.spec.has_shards() && store.group.is_some()
}

/// The name of the configuration file in a new pod.
pub(in crate::store) fn config_file(store: &ValidStore) -> &'static str {
    if is_member(store) { SHARDS_CONFIG_FILE } else { CONFIG_FILE }
}

/// The text of the configuration file `name`. Pods may still read the file of shards after `spec.shards` is removed.
pub(in crate::store) fn config_text(store: &ValidStore, name: &str) -> String {
    let number = store.spec.shard_of.as_ref().map(|shard| shard.number.unsigned_abs());
    let own = ShardsConfig { number, count: number.is_none().then_some(1), ..ShardsConfig::default() };
    let secret_file = Some(format!("{SHARDS_MOUNT}/{PEERS_KEY}").into());
    let shards = ShardsConfig { secret_file, ..store.config.shards.clone().unwrap_or(own) };

    ServerConfig { shards: (name == SHARDS_CONFIG_FILE).then_some(shards), ..store.config.clone() }.to_yaml()
}

/// The name of the Secret of the shards. Like the Secret of the members, it keeps the name that the pods have.
pub(super) fn secret_name(store: &ValidStore, observed: &Observed) -> String {
    let of_owner = store.spec.shard_of.as_ref().map(|shard| shard.secret_name.as_str());
    let known = of_owner.or_else(|| members_secret::mounted(SHARDS_VOLUME, observed.template(), &observed.pods));
    known.map_or_else(|| names::shards_secret(&store.name, &store.owner.uid), str::to_owned)
}

/// Selects the members of all shards; `None` for a store without shards.
pub(in crate::store) fn pod_selector(store: &ValidStore) -> Option<LabelSelector> {
    let match_labels = Some([(names::SHARD_OF.to_owned(), store.whole_name().to_owned())].into());
    store.spec.has_shards().then_some(LabelSelector { match_labels, match_expressions: None })
}

/// Adds the label and the Secret of the shards to a pod template whose only container is the server.
pub(in crate::store) fn add_to_pod(template: &mut PodTemplateSpec, store: &ValidStore, observed: &Observed) {
    let labels = template.metadata.get_or_insert_default().labels.get_or_insert_default();
    labels.extend(pod_selector(store).and_then(|selector| selector.match_labels).into_iter().flatten());
    let Some(pod) = template.spec.as_mut().filter(|_| is_member(store)) else { return };
    let volume = store.secret_volume(SHARDS_VOLUME, &secret_name(store, observed), &[(PEERS_KEY, PEERS_KEY)]);
    pod.volumes.get_or_insert_default().push(volume);
    for server in &mut pod.containers {
        server.volume_mounts.get_or_insert_default().push(mount_read_only(SHARDS_VOLUME, SHARDS_MOUNT));
    }
}
