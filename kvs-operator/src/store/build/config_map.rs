//! Builds the ConfigMap, which has a configuration file for each pod template that is in use. This module is pure.
//!
//! Invariants:
//! * A pod always reads the configuration of its own template. So a restarted or recreated pod works while a rollout
//!   has stopped at a bad change.
//! * A pod that mounts the whole ConfigMap finds its file under the plain name. A store can keep such a template
//!   through any number of upgrades of the operator.
//! * The settings that a server reloads follow the spec in all files: the log level and the shards.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PodSpec};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use serde_yaml::Mapping;

use super::config_hash;
use crate::names;
use crate::pod_layout::{CONFIG_FILE, CONFIG_MOUNT, CONFIG_VOLUME, FOUNDED_KEY, HAS_DATA_KEY, SHARDS_CONFIG_FILE};
use crate::store::group::server_of;
use crate::store::observe::Observed;
use crate::store::shards;
use crate::store::validate::ValidStore;

/// Builds the ConfigMap for the StatefulSet `set`, the live StatefulSet and the pods. Also returns the keys of earlier
/// specs. They get the present configuration, which [`keep_earlier`] replaces unless the live ConfigMap has lost them.
pub(super) fn build(store: &ValidStore, observed: &Observed, set: &StatefulSet) -> (ConfigMap, Vec<String>) {
    let templates = [set].into_iter().chain(&observed.stateful_set).filter_map(|set| {
        let template = &set.spec.as_ref()?.template;
        ConfigFile::of(template.metadata.as_ref()?, template.spec.as_ref()?)
    });
    let pods = observed.pods.iter().filter_map(|pod| ConfigFile::of(&pod.metadata, pod.spec.as_ref()?));

    let mut data = BTreeMap::new();
    let mut earlier_keys = Vec::new();
    for file in templates.chain(pods) {
        let is_first = data.insert(file.key.clone(), shards::config_text(store, file.name)).is_none();
        if is_first && !config_hash::matches(&store.config, file.hash) {
            earlier_keys.push(file.key);
        }
    }

    // A shard that mounts the whole ConfigMap keeps both of its files.
    if data.contains_key(SHARDS_CONFIG_FILE) {
        data.entry(CONFIG_FILE.to_owned()).or_insert_with(|| shards::config_text(store, CONFIG_FILE));
    }
    if store.is_founded {
        data.insert(FOUNDED_KEY.to_owned(), "true".to_owned());
    }
    if set.annotations().contains_key(names::HAS_DATA) {
        data.insert(HAS_DATA_KEY.to_owned(), "true".to_owned());
    }

    let metadata = store.metadata(names::config_map(&store.name));
    (ConfigMap { metadata, data: Some(data), ..ConfigMap::default() }, earlier_keys)
}

/// The key of the file `name` for the pods whose configuration has this hash.
pub(super) fn key(hash: &str, name: &str) -> String {
    format!("{hash}.{name}")
}

/// Whether a pod or a pod template mounts all keys of the ConfigMap, as those of the operators up to 0.9.0 do.
pub(super) fn is_mounted_whole(pod: &PodSpec) -> bool {
    let volume = pod.volumes.iter().flatten().find(|volume| volume.name == CONFIG_VOLUME);
    volume.and_then(|volume| volume.config_map.as_ref()).is_some_and(|source| source.items.is_none())
}

/// The text of an `earlier` file, with the reloaded settings of the `present` one; `None` if it is damaged.
pub(super) fn keep_earlier(earlier: &str, present: &str) -> Option<String> {
    let mut earlier: Mapping = serde_yaml::from_str(earlier).ok()?;
    let present: Mapping = serde_yaml::from_str(present).ok()?;

    let level = present.get("log")?.get("level")?;
    earlier.get_mut("log")?.as_mapping_mut()?.insert("level".into(), level.clone());
    if let Some(shards) = present.get("shards") {
        earlier.insert("shards".into(), shards.clone());
    }
    serde_yaml::to_string(&earlier).ok()
}

/// The file that the server of a pod or a pod template reads.
struct ConfigFile<'a> {
    name: &'static str,
    hash: &'a str,
    /// Its key in the ConfigMap.
    key: String,
}

impl<'a> ConfigFile<'a> {
    fn of(metadata: &'a ObjectMeta, pod: &PodSpec) -> Option<Self> {
        let command = server_of(pod)?.command.as_ref()?;
        let is_read = |name: &&str| command.contains(&format!("{CONFIG_MOUNT}/{name}"));
        let name = [CONFIG_FILE, SHARDS_CONFIG_FILE].into_iter().find(is_read)?;

        // An edited annotation could give a key that the API server refuses.
        let hash = metadata.annotations.as_ref()?.get(names::CONFIG_HASH).filter(|hash| config_hash::is_hash(hash))?;
        let key = if is_mounted_whole(pod) { name.to_owned() } else { key(hash, name) };
        Some(Self { name, hash, key })
    }
}
