//! Checks the settings that name the cache, and converts them for the engine.

use std::sync::Arc;

use kvs_engine::Kind;
use kvs_engine::cache::{Cache, KeepsKey, Unexpiring};
use kvs_protocol::config::{CacheConfig, MemberList};
use kvs_protocol::limits::DATABASES;
use kvs_protocol::queues::{HOLD_INDEX, cache_warning, queue_of_abandoned, queue_of_held};
use kvs_protocol::secrets::shown;

use super::queues::{Queues, covers};

/// The index may take `1 / INDEX_SHARE` of the memory limit. Requests, replication and the page cache need the rest.
const INDEX_SHARE: u64 = 3;
/// The memory of one key in the index, in bytes.
const KEY_BYTES: u64 = 16;

/// The refusal of a cache with the engine `sled`.
pub(crate) const NEEDS_KVS: &str = "cache-databases and cache-prefixes need the engine kvs, not sled";

/// The cache of a server with this memory limit.
///
/// # Errors
/// A message that names the invalid setting.
pub(super) fn cache_of(config: &CacheConfig, memory_bytes: usize) -> Result<Cache, String> {
    let database = |text: &String| {
        let number = text.parse().ok().filter(|number| *number < DATABASES);
        number.ok_or_else(|| {
            format!("cache-databases must have numbers from 0 to {}, not '{}'", DATABASES - 1, shown(text))
        })
    };
    let prefix = |text: &String| match text.as_bytes() {
        [] => Err("cache-prefixes has an empty prefix, which would match every key; remove it".to_owned()),
        [.., b'*'] => Err(format!("cache-prefixes takes prefixes, not patterns; remove the * from '{text}'")),
        bytes => Ok(bytes.to_vec()),
    };
    if config.databases.is_none() && config.prefixes.is_none() {
        return Err(
            "cache-max-data-bytes needs cache-databases or cache-prefixes, which name the keys to evict".to_owned()
        );
    }

    let databases = items(config.databases.as_ref()).map(database).collect::<Result<_, _>>()?;
    let prefixes: Vec<_> = items(config.prefixes.as_ref()).map(prefix).collect::<Result<_, _>>()?;
    // Jobs, counters and tags have no expiry. A prefix is a narrower choice than a database, but also covers tags.
    let unexpiring = match config.only_expiring {
        None => Unexpiring::KeptExceptStrings(prefixes.clone()),
        Some(true) => Unexpiring::KeptExceptStrings(Vec::new()),
        Some(false) => Unexpiring::Evicted,
    };
    Ok(Cache {
        databases,
        prefixes,
        max_keys: Some(memory_bytes as u64 / INDEX_SHARE / KEY_BYTES),
        max_data_bytes: config.max_data_bytes,
        unexpiring,
        ..Cache::default()
    })
}

/// Keeps the queues with these names, and the held and abandoned jobs of all queues. Other types are evicted, because a
/// prefix such as `celery*` also covers the results of jobs.
pub(super) fn keep_queues(names: Queues) -> KeepsKey {
    Arc::new(move |database, key, kind| match kind {
        Kind::List | Kind::SortedSet | Kind::Stream => {
            queue_of_abandoned(key).is_some() || names.iter().any(|name| covers(name, database, key))
        }
        Kind::Hash => key == HOLD_INDEX || queue_of_held(key).is_some(),
        Kind::String | Kind::Set => false,
    })
}

/// Warns if the cache can evict the other keys of a queue in one of these settings.
pub(super) fn queue_warning(config: &CacheConfig, settings: [Option<&MemberList>; 2]) -> Option<String> {
    let cache = cache_of(config, 0).ok()?;
    cache_warning(settings.into_iter().flat_map(items), &cache.databases, &cache.prefixes, config.only_expiring)
}

/// The settings without their empty lists; `None` if they name no key and no size.
pub(super) fn named(config: CacheConfig) -> Option<CacheConfig> {
    // An empty list has the same text as one empty item.
    let filled = |list: Option<MemberList>| list.filter(|list| !list.0.join(",").is_empty());
    Some(CacheConfig { databases: filled(config.databases), prefixes: filled(config.prefixes), ..config })
        .filter(|it| it.databases.is_some() || it.prefixes.is_some() || it.max_data_bytes.is_some())
}

fn items(list: Option<&MemberList>) -> impl Iterator<Item = &String> {
    list.into_iter().flat_map(|list| &list.0)
}

#[cfg(test)]
mod tests {
    use kvs_engine::Options;
    use kvs_protocol::config::ServerConfig;

    use crate::settings::Settings;

    #[test]
    fn the_cache_is_named_by_lists_or_by_texts() {
        let cache = |text| {
            let settings = Settings::from_config(ServerConfig::from_yaml(text).unwrap()).unwrap();
            settings.engine_options(Options::default().observer).cache.map(|it| (it.databases, it.prefixes.concat()))
        };
        assert_eq!(cache("cache: {databases: [1, 15], prefixes: [':1:', a]}"), Some((vec![1, 15], b":1:a".to_vec())));
        assert_eq!(cache("cache: {databases: 1, prefixes: 'a, b'}"), Some((vec![1], b"ab".to_vec())));
        assert_eq!([cache("{}"), cache("cache: {databases: [], prefixes: ''}")], [None, None]);
    }
}
