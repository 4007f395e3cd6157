//! Tests the result of `close` and the release of the directory lock.

use std::sync::Arc;

use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage};
use kvs_engine::{Error, KvStore, KvsEngine as _};

use crate::kvs_recovery::{open, options};

/// `close` must unlock the directory even if other handles to the store still exist, for example in a slow thread.
#[test]
fn close_unlocks_the_directory() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    store.set("key-1", "value").unwrap();
    store.close().unwrap();
    let next = open(&storage).expect("the directory is unlocked");
    assert!(matches!(store.compact(), Err(Error::Closed)));
    assert_eq!(next.get("key-1").unwrap(), Some(b"value".to_vec()));
}

/// Every call of `close` must return the result of the first call.
#[test]
fn closing_a_poisoned_store_fails_each_time() {
    let opened = |fault| {
        let faulty = FaultyStorage::new(Arc::new(MemoryStorage::new()), fault);
        (faulty.clone(), KvStore::open_storage(Arc::new(faulty), options()))
    };
    // The fault must start after the store has opened. The number of storage calls during opening varies, because the
    // store prepares the ballast and the next segment in the background. So count the calls of a fault-free run, and
    // start the fault at twice that count.
    let (faulty, store) = opened(None);
    drop(store.unwrap());
    let call = faulty.calls() * 2;
    let (_, store) = opened(Some(Fault { call, kind: FaultKind::Errno(5), for_ever: true }));
    let store = store.unwrap();
    let mut sets = 0..10_000;
    let refused = sets.find_map(|number| store.set(format!("key-{number}"), "value").err()).expect("a set fails");
    assert!(matches!(refused, Error::Poisoned { .. }), "{refused}");
    for _ in 0..3 {
        assert!(matches!(store.close(), Err(Error::Poisoned { .. })));
    }
}
