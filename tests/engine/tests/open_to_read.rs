//! Tests that opening a store read-only returns the same data as opening it for writing, and changes no file.

use crate::support;

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_engine::backup::restore_storage;
use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::verify::verify_storage;
use kvs_engine::{Error, KvStore, KvsEngine as _, SyncPolicy};
use kvs_testing::sized;
use kvs_testing::{EngineCalls as _, FlushCalls as _};
use support::read_only::ReadOnly;
use support::{Random, content_of, open_with, tiny};

/// All files and their contents.
fn files(disk: &MemoryStorage) -> BTreeMap<String, Vec<u8>> {
    disk.list().unwrap().into_iter().map(|name| (name.clone(), content_of(disk, &name))).collect()
}

fn contents(store: &KvStore) -> BTreeMap<Vec<u8>, Vec<u8>> {
    store.entries("").map(Result::unwrap).map(|entry| (entry.key, entry.value.unwrap())).collect()
}

fn open_to_read(disk: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage_to_read(Arc::new(ReadOnly(disk.clone())), tiny())
}

/// Writes random data to a store and returns its directory. If `is_closed`, the store is closed cleanly. Otherwise, it
/// suffers a power loss.
fn left(random: &mut Random, is_closed: bool) -> MemoryStorage {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &kvs_engine::Options { sync: SyncPolicy::Os, ..tiny() }).unwrap();
    for number in 0..random.below(300) {
        store.set(format!("key-{}", random.below(40)), format!("{number} {}", random.text(200))).unwrap();
        if random.below(8) == 0 {
            let _ = store.remove(format!("key-{}", random.below(40)));
        }
    }
    if is_closed {
        store.close().unwrap();
        return disk;
    }
    disk.after_power_loss(|| random.below(2) == 0)
}

#[test]
fn read_only_store_has_the_same_data_and_changes_no_file() {
    let mut torn = 0;
    for seed in 0..sized(15, 60, 2_000) {
        let mut random = Random::new(seed);
        let disk = left(&mut random, seed % 4 == 0);
        let before = files(&disk);
        let store = open_to_read(&disk).unwrap();
        let found = contents(&store);
        let (backup, restored) = (MemoryStorage::new(), MemoryStorage::new());
        store.backup_storage(&backup, &[]).unwrap();
        let stats = store.stats();
        store.close().unwrap();
        drop(store);
        assert!(files(&disk) == before, "seed {seed}: a file was changed");

        assert!(verify_storage(&backup).unwrap().findings.is_empty(), "seed {seed}");
        restore_storage(&backup, &restored).unwrap();
        assert!(contents(&open_with(&restored, &tiny()).unwrap()) == found, "seed {seed}: the backup differs");
        let written = open_with(&disk, &tiny()).unwrap();
        assert!(contents(&written) == found, "seed {seed}: opening for writing finds different data");
        assert_eq!((stats.keys, stats.torn_bytes), (written.stats().keys, written.stats().torn_bytes), "seed {seed}");
        torn += u32::from(stats.torn_bytes > 0);
    }
    assert!(torn > 5, "{torn} stores had a torn end");
}

#[test]
fn read_only_store_refuses_every_write() {
    let disk = left(&mut Random::new(1), true);
    let store = open_to_read(&disk).unwrap();
    let before = contents(&store);
    let refused = [store.set("key", "value"), store.remove("key-1"), store.clear(), store.compact()];
    for error in refused.map(Result::unwrap_err) {
        let Error::Io { source, .. } = &error else { panic!("{error}") };
        assert_eq!(source.kind(), std::io::ErrorKind::ReadOnlyFilesystem, "{error}");
    }
    store.flush().unwrap();
    assert!(contents(&store) == before);
}

#[test]
fn read_only_open_refuses_an_empty_or_locked_directory() {
    let error = open_to_read(&MemoryStorage::new()).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }), "{error}");
    let disk = left(&mut Random::new(2), true);
    let _writer = open_with(&disk, &tiny()).unwrap();
    assert!(matches!(open_to_read(&disk), Err(Error::Locked { .. })));
}
