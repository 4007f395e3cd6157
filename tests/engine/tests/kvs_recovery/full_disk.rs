//! A full disk: which operations are refused, which ones still work, and how writes resume.

use std::sync::Arc;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine as _, Options};

use crate::kvs_recovery::{open, options};

#[test]
fn full_disk_refuses_sets_but_allows_reads_and_removals() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    storage.set_capacity(Some(96 * 1024));
    let mut last = 0;
    let error = loop {
        match store.set(format!("key-{}", last % 1000), "v".repeat(200)) {
            Ok(()) => last += 1,
            Err(error) => break error,
        }
        assert!(last < 10_000, "the disk never became full");
    };
    assert!(matches!(error, Error::NoSpace), "{error}");
    assert!(store.stats().read_only && store.fatal().is_none());
    assert_eq!(store.get("key-0").unwrap(), Some("v".repeat(200).into_bytes()), "reads still work");
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    for number in 0..last {
        // With these tiny segments, the ballast has room for 100 removals; then a compaction must free space.
        while let Err(error) = store.remove(format!("key-{number}")) {
            assert!(matches!(error, Error::NoSpace), "{error}");
            assert!(std::time::Instant::now() < deadline, "removals fail: {:?}", store.stats());
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }
    store.compact().expect("a compaction can use the ballast");
    while let Err(error) = store.set("key-1", "there is room again") {
        assert!(matches!(error, Error::NoSpace), "{error}");
        assert!(std::time::Instant::now() < deadline, "writing did not resume by itself");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    drop(store);
    let store = open(&storage.after_kill()).unwrap();
    assert_eq!(store.stats().keys, 1);
    assert_eq!(store.get("key-1").unwrap(), Some(b"there is room again".to_vec()));
}

/// After a requested compaction has returned, the freed space must be available for writes at once.
#[test]
fn writing_resumes_as_soon_as_a_compaction_has_made_room() {
    let storage = MemoryStorage::new();
    let store =
        KvStore::open_storage(Arc::new(storage.clone()), Options { compaction_threshold_bytes: u64::MAX, ..options() })
            .unwrap();
    storage.set_capacity(Some(96 * 1024));
    // The periodic check for free space could resume writes by chance, and so hide a bug. Run four rounds, because that
    // is unlikely to happen in every round.
    for round in 0..4 {
        while store.set("key", "v".repeat(300)).is_ok() {}
        assert!(matches!(store.set("key", "v".repeat(300)), Err(Error::NoSpace)), "round {round}");
        store.compact().expect("a compaction can use the ballast");
        store.set("key", "there is room").unwrap_or_else(|error| panic!("round {round}: {error}"));
    }
}
