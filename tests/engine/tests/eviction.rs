//! Tests the limits that make a store evict its cache.

#![expect(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::sync::Arc;

use kvs_engine::cache::{Cache, EvictionCause};
use kvs_engine::{KvStore, KvsEngine as _, Options};

use crate::support::wait_until;
use crate::volume::Volume;

/// Writes 400 KB of cache to a volume of 16 MiB, and waits until at most `keys` are left.
fn evict_to(keys: u64, foreign_mib: u64, cache: Cache) -> (u64, Option<EvictionCause>) {
    let cache = Some(Cache { databases: vec![0], ..cache });
    let options = Options { segment_bytes: 16 * 1024, cache, ..Options::default() };
    let store = KvStore::open_storage(Volume::new(16 << 20, foreign_mib << 20), options).unwrap();
    (0..400).for_each(|key| store.set(key.to_string(), [b'x'; 1000]).unwrap());
    wait_until("the cache is evicted", || store.count().unwrap() <= keys);
    (store.count().unwrap(), store.stats().eviction_cause)
}

#[test]
fn a_size_keeps_the_cache_on_a_disk_that_other_files_fill() {
    assert_eq!(evict_to(20, 13, Cache::default()).1, Some(EvictionCause::OtherFiles));
    let left = evict_to(200, 13, Cache { max_data_bytes: Some(200_000), ..Cache::default() });
    assert!(matches!(left, (150.., Some(EvictionCause::MaxDataBytes))), "{left:?}");
}

#[test]
fn the_cache_fits_the_smallest_volume_of_the_group() {
    let left = evict_to(270, 0, Cache { smallest_volume_bytes: Some(Arc::new(|| Some(400_000))), ..Cache::default() });
    assert!(matches!(left, (150.., Some(EvictionCause::SmallerMember))), "{left:?}");
}
