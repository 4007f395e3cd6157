//! Compactions free space, and must never bring back removed or replaced values.

use std::sync::{Arc, Mutex};

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{KvStore, KvsEngine as _, Mutation, Options};

use crate::kvs_recovery::{contents, open, options, segments};
use crate::support::{content_of, wait_until};
use kvs_testing::{EngineCalls as _, Hooked};

#[test]
fn compaction_frees_space_while_the_store_serves() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    for round in 0..200 {
        for key in 0..20 {
            store.set(format!("key-{key}"), format!("value of round {round}")).unwrap();
        }
    }
    wait_until("space is freed", || store.stats().disk_bytes <= 96 * 1024);
    let stats = store.stats();
    assert!(stats.compactions > 0 && stats.compaction_reclaimed_bytes > 100_000, "{stats:?}");
    let model = contents(&store);
    assert!(model.values().all(|value| value == "value of round 199") && model.len() == 20);
    assert_eq!(contents(&open(&storage.after_kill()).unwrap()), model);
}

#[test]
fn a_removed_key_stays_removed_through_any_number_of_compactions() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    for key in 0..20 {
        store.set(format!("key-{key}"), "v".repeat(300)).unwrap();
    }
    for key in 0..20 {
        if key % 2 == 0 {
            store.remove(format!("key-{key}")).unwrap();
        }
    }
    for _ in 0..4 {
        store.compact().unwrap();
        let model = contents(&open(&storage.after_kill()).unwrap());
        assert_eq!(model.len(), 10, "{:?}", model.keys());
    }
    for key in 0..20 {
        let _ = store.remove(format!("key-{key}"));
    }
    for _ in 0..3 {
        store.compact().unwrap();
    }
    let stats = store.stats();
    assert_eq!((stats.keys, stats.live_bytes), (0, 0));
    assert!(stats.dead_bytes < 200, "removals of keys that no segment holds are dropped: {stats:?}");
}

/// The kind of segment that contains the value of the removed key.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Holder {
    /// A segment that was never compacted.
    Appended,
    /// The output of a compaction that finished before the key was removed.
    Compacted,
    /// The output of a compaction that had already copied the value when the key was removed.
    BeingCompacted,
}

/// The key's old value is in a segment that is not compacted, because nearly all its records are live. The key's
/// removal record is in a segment that is compacted.
#[test]
fn removal_is_kept_while_an_older_segment_holds_the_value() {
    for holder in [Holder::Appended, Holder::Compacted, Holder::BeingCompacted] {
        let storage = MemoryStorage::new();
        let remover: Arc<Mutex<Option<KvStore>>> = Arc::default();
        let hooked = {
            let (remover, asker) = (Arc::clone(&remover), std::thread::current().id());
            let last_synced = Mutex::new(String::new());
            Hooked::new(&storage, move |call, name| {
                // The test thread runs the compaction. Before `remover` is set, that thread's fsyncs come from sets.
                let is_compacting = std::thread::current().id() == asker && remover.lock().unwrap().is_some();
                if call != "sync" || !name.ends_with(".log") || !is_compacting {
                    return Ok(());
                }
                // A compaction fsyncs its output twice: after the header, and after copying all records. Sealing fsyncs
                // a segment only once. So a repeated fsync of one file means that a compaction has copied all records.
                let is_second = std::mem::replace(&mut *last_synced.lock().unwrap(), name.to_owned()) == name;
                if is_second {
                    let store = remover.lock().unwrap().take();
                    store.expect("the store is set").remove("removed").unwrap();
                }
                Ok(())
            })
        };
        // A high threshold, so that the removal's segment is sealed before a compaction considers it.
        let late = Options { compaction_threshold_bytes: 16 * 1024, ..options() };
        let store = KvStore::open_storage(hooked, late).unwrap();
        store.set("removed", "comes back if its removal is dropped too early").unwrap();
        for key in 0..30 {
            store.set(format!("key-{key}"), "v".repeat(300)).unwrap();
        }
        if holder != Holder::Appended {
            // Create reclaimable space in each segment, so that the compaction rewrites every segment.
            ["key-0", "key-29"].into_iter().for_each(|key| store.set(key, "v".repeat(300)).unwrap());
            *remover.lock().unwrap() = (holder == Holder::BeingCompacted).then(|| store.clone());
            store.compact().unwrap();
        }
        match holder {
            Holder::Appended => store.remove("removed").unwrap(),
            Holder::Compacted => {
                let beside = Mutation::Set { key: b"beside".to_vec(), value: b"the removal".to_vec() };
                store.write_batch(vec![beside, Mutation::Remove { key: b"removed".to_vec() }]).unwrap();
            }
            Holder::BeingCompacted => assert!(remover.lock().unwrap().is_none(), "nothing was copied"),
        }
        // Work on a snapshot of the directory, because compactions delete files.
        let now = storage.after_kill();
        let has_removal = |name: &String| String::from_utf8_lossy(&content_of(&now, name)).contains("\"rm\"");
        let compacted = segments(&now).into_iter().find(has_removal).expect("a segment contains the removal");
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        for round in 0.. {
            assert!(std::time::Instant::now() < deadline, "{holder:?}: the removal's segment is not compacted");
            store.set("churn", format!("{round} {}", "x".repeat(300))).unwrap();
            let disk = storage.after_kill();
            let names = segments(&disk);
            let holds_value = |name: &String| String::from_utf8_lossy(&content_of(&disk, name)).contains("comes back");
            assert!(names.iter().any(holds_value), "{holder:?}: the value was rewritten too, so this tests nothing");
            // Delete the checkpoint, which would also record the removal. The log alone must be correct, because a
            // checkpoint can be damaged.
            let _ = disk.remove("CHECKPOINT");
            assert_eq!(open(&disk).unwrap().get("removed").unwrap(), None, "{holder:?}, round {round}");
            if !names.contains(&compacted) {
                break;
            }
        }
        assert_eq!(store.get("removed").unwrap(), None, "{holder:?}");
    }
}

/// Waits until the store has compacted at least once and no compaction is running.
fn wait_for_compaction(store: &KvStore) {
    wait_until("a compaction ends", || store.stats().compactions > 0 && !store.stats().compacting);
}

/// The old values are in a sealed segment. The new values are acknowledged, but `SyncPolicy::Os` does not fsync them. A
/// compaction may drop the old values only after it has made the new values durable.
#[test]
fn compaction_makes_new_values_durable_before_dropping_old_ones() {
    let storage = MemoryStorage::new();
    let policy = Options { sync: kvs_engine::SyncPolicy::Os, compaction_threshold_bytes: 4 * 1024, ..options() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), policy.clone()).unwrap();
    let store = open(&storage);
    for key in 0..20 {
        store.set(format!("key-{key}"), "old".repeat(120)).unwrap();
    }
    store.flush().unwrap();
    // Sealing a segment fsyncs all writes, so wait until the segment is sealed before writing the new values.
    let manifest = || String::from_utf8_lossy(&content_of(&storage, "MANIFEST")).into_owned();
    wait_until("a segment is sealed", || manifest().contains("\"sealed\":{"));
    for key in 0..20 {
        store.set(format!("key-{key}"), "new").unwrap();
    }
    wait_for_compaction(&store);
    let found = contents(&open(&storage.after_power_loss(|| false)));
    assert_eq!(found.len(), 20, "values are lost: {:?}", found.keys());
}
