//! Warns of a cache that covers a named queue. This module is pure.

use kvs_protocol::queues::cache_warning;

use crate::crd::KvsStoreSpec;

pub(super) fn warning(spec: &KvsStoreSpec) -> Option<String> {
    let cache = spec.cache.as_ref()?;
    let databases: Vec<u8> = cache.databases.iter().filter_map(|number| u8::try_from(*number).ok()).collect();
    let prefixes: Vec<Vec<u8>> = cache.prefixes.iter().map(|prefix| prefix.as_bytes().to_vec()).collect();

    let names = spec.queues.iter().chain(&spec.redeliver).flatten();
    cache_warning(names, &databases, &prefixes, cache.only_expiring)
}
