//! Tests the limits that make a store evict its cache.

use std::sync::Arc;
use std::sync::mpsc::channel;

use kvs_engine::cache::{Cache, Evict, EvictionCause, Unexpiring};
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Completion, KvStore, KvsEngine as _, Options, Outcome, Run, Work};

use crate::support::{open_with, wait_until};
use crate::volume::Volume;

/// Writes 400 KB of cache to a volume of 16 MiB, and waits until at most `keys` are left.
fn evict_to(keys: u64, foreign_mib: u64, cache: Cache) -> (u64, Option<EvictionCause>) {
    let cache = Some(Cache { databases: vec![0], ..cache });
    let options = Options { segment_bytes: 16 * 1024, cache, ..Options::default() };
    let store = KvStore::open_storage(Volume::new(16 << 20, foreign_mib << 20), options).unwrap();
    (0..400).for_each(|key| store.set(key.to_string(), [b'x'; 1000]).unwrap());
    wait_until("the cache is evicted", || store.count(None).unwrap() <= keys);
    (store.count(None).unwrap(), store.stats().eviction_cause)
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

#[test]
fn an_eviction_spares_a_key_that_has_no_expiry_when_it_runs() {
    let store = open_with(&MemoryStorage::new(), &Options::default()).unwrap();
    let keys = ["counter", "view:1"];
    for key in keys {
        store.set(key, "1").unwrap();
    }

    let unexpiring = Unexpiring::KeptExceptStrings(vec![b"view:".to_vec()]);
    let eviction = Evict { keys: keys.map(Vec::from).into(), unexpiring };
    let (sender, result) = channel();
    store.begin(Run::now(Work::Program(Box::new(eviction)), Completion::call(move |result| drop(sender.send(result)))));
    store.flush().unwrap();

    assert_eq!(result.recv().unwrap(), Ok(Outcome::Done));
    assert_eq!(keys.map(|key| store.get(key).unwrap().is_some()), [true, false]);
}
