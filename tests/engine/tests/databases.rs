//! Tests how the engines store databases: the format version, the checkpoint, the statistics and the tools.

use std::sync::Arc;

use kvs_engine::backup::restore_storage;
use kvs_engine::database::{DatabaseStats, stored_key};
use kvs_engine::repair::plan_storage;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Clock, Cursor, KvStore, KvsEngine as _, Mutation, Options, Scan};
use kvs_testing::EngineCalls as _;

use crate::format::fixture::{manifest_of, parts_of};
use crate::support::{content_of, open_with, tiny, wait_until};

fn key(database: u8, name: impl ToString) -> Vec<u8> {
    stored_key(database, name.to_string().as_bytes()).into_owned()
}

fn fill(store: &KvStore, database: u8, keys: u32) {
    let set = |number| Mutation::Set { key: key(database, number), value: b"value".to_vec() };
    store.write_batch((0..keys).map(set).collect()).unwrap();
}

fn version(disk: &MemoryStorage) -> u64 {
    manifest_of(&disk.after_kill())["version"].as_u64().unwrap()
}

/// Flips a bit in the first segment, at the first occurrence of `text`.
fn damage(disk: &MemoryStorage, text: &[u8]) {
    let offset = content_of(disk, "00000001.log").windows(text.len()).position(|bytes| bytes == text).unwrap();
    disk.flip_bit("00000001.log", offset as u64 * 8);
}

#[test]
fn every_kind_of_write_raises_the_version_and_every_copy_keeps_it() {
    let writes: [fn(&KvStore); 4] = [
        |store| store.set(key(1, 0), "value").unwrap(),
        |store| fill(store, 1, 1),
        |store| store.set_until(key(1, 0), "value", u64::MAX / 2).unwrap(),
        |store| assert_eq!(store.add(key(1, 0), 1), Ok(1)),
    ];
    for write in writes {
        let [disk, backup, restored, repaired] = std::array::from_fn(|_| MemoryStorage::new());
        let store = open_with(&disk, &tiny()).unwrap();
        write(&store);
        assert_eq!(version(&disk.after_power_loss(|| false)), 5);
        store.set_until("expires", "value", u64::MAX / 2).unwrap();
        store.remove("expires").unwrap();
        store.compact().unwrap();
        store.backup_storage(&backup, &[]).unwrap();
        store.close().unwrap();
        restore_storage(&backup, &restored).unwrap();
        plan_storage(Arc::new(disk.clone())).unwrap().save_into_storage(Arc::new(repaired.clone())).unwrap();
        for copy in [disk, backup, restored, repaired] {
            assert_eq!((version(&copy), open_with(&copy, &tiny()).unwrap().count(Some(1))), (5, Ok(1)));
        }
    }
}

#[test]
fn reads_and_removals_in_other_databases_keep_the_old_format() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &tiny()).unwrap();
    assert_eq!(store.get(key(1, 0)), Ok(None));
    store.write_batch(vec![Mutation::Remove { key: key(2, 0) }]).unwrap();
    fill(&store, 0, 100);
    store.close().unwrap();
    assert_eq!(version(&disk), 3);
    assert!(!String::from_utf8_lossy(&content_of(&disk, "CHECKPOINT")).contains(r#"{"space":"#));
}

#[test]
fn checkpoint_deltas_cover_all_databases() {
    let disk = MemoryStorage::new();
    let options = Options { checkpoint_bytes: 1, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    let await_checkpoints = || {
        // The first one may have begun before the last write.
        let wanted = store.stats().checkpoints + 2;
        wait_until("a later delta is written", || {
            store.set("filler", "x".repeat(4_000)).unwrap();
            store.stats().checkpoints >= wanted && parts_of(&content_of(&disk.after_kill(), "CHECKPOINT")) > 1
        });
    };
    fill(&store, 0, 5_000);
    await_checkpoints();
    fill(&store, 7, 100);
    await_checkpoints();
    store.remove(key(7, 0)).unwrap();
    await_checkpoints();
    let again = open_with(&disk.after_kill(), &options).unwrap();
    assert!(again.stats().replayed_bytes < store.stats().appended_bytes / 2);
    assert_eq!((again.count(Some(0)), again.count(Some(7))), (Ok(5_001), Ok(99)));
    assert_eq!((again.get(key(7, 0)), again.get(key(7, 1))), (Ok(None), Ok(Some(b"value".to_vec()))));
}

#[test]
fn scan_of_a_database_has_numeric_cursors_and_reads_no_other_records() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options::default()).unwrap();
    store.set("other", "damaged").unwrap();
    fill(&store, 15, 20);
    damage(&disk, b"damaged");
    assert!(store.scan_kinds(Some(0), &Scan::default()).is_err());
    let (mut scan, mut keys) = (Scan { max_keys: 3, ..Scan::default() }, 0);
    loop {
        let page = store.scan_kinds(Some(15), &scan).unwrap().0;
        keys += page.entries.len();
        let Some(next) = page.next else { break };
        scan.after = Some(Cursor::from_number(next.to_number().unwrap()));
    }
    assert_eq!(keys, 20);
}

#[test]
fn statistics_are_exact_for_a_small_database_and_estimated_for_a_large_one() {
    let options = Options { clock: Clock::new(|| 1_000), ..Options::default() };
    let store = open_with(&MemoryStorage::new(), &options).unwrap();
    fill(&store, 0, 10);
    store.set_until(key(0, 0), "value", 2_000).unwrap();
    store.set_until(key(0, 1), "value", 4_000).unwrap();
    fill(&store, 3, 1_000);
    (0..500).for_each(|number| store.set_until(key(3, number), "value", 1_500).unwrap());
    let [small, large] = store.database_stats().unwrap()[..] else { panic!("two databases have keys") };
    assert_eq!(
        small,
        DatabaseStats {
            hashes_with_times: 0,
            database: 0,
            keys: 10,
            expiring_keys: 2,
            mean_ttl_ms: 2_000,
            keys_by_kind: [10, 0, 0, 0, 0, 0]
        }
    );
    assert_eq!((large.database, large.keys, large.mean_ttl_ms), (3, 1_000, 500));
    // This range is more than seven standard deviations wide on each side.
    assert!((300..700).contains(&large.expiring_keys), "{large:?}");
}

#[test]
fn repair_names_the_database_of_a_lost_key() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options::default()).unwrap();
    store.set(key(3, "name"), "damaged").unwrap();
    store.close().unwrap();
    damage(&disk, b"damaged");
    assert_eq!(plan_storage(Arc::new(disk)).unwrap().losses[0].keys[0].key, "db3:name");
}

/// Programs without databases refuse a sled directory that has a `.log` file.
#[cfg(feature = "sled")]
#[test]
fn sled_marks_its_directory_at_the_first_key_outside_database_0() {
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("needs-a-newer-version.log");
    let engine = kvs_engine::SledEngine::open(directory.path()).unwrap();
    engine.set(key(0, 0), "value").unwrap();
    engine.write_batch(vec![Mutation::Remove { key: key(1, 0) }]).unwrap();
    assert!(!marker.exists());
    engine.set(key(1, 0), "value").unwrap();
    assert!(marker.exists());
    engine.close().unwrap();
    kvs_engine::SledEngine::open(directory.path()).unwrap().set(key(2, 0), "value").unwrap();
}
