//! Tests fsyncs and the results that wait for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{KvStore, KvsEngine as _, Options};

use crate::kvs_recovery::{contents, open, options};
use crate::support::{Random, wait_until};
use kvs_testing::Hooked;

/// With the policies `interval` and `os`, an acknowledged write survives a process crash. A power loss may lose a
/// suffix of the writes, and the store still opens. `flush` and `close` make all writes durable.
#[test]
fn weaker_sync_policies_lose_only_an_unflushed_suffix() {
    use kvs_engine::SyncPolicy;
    for sync in [SyncPolicy::Os, SyncPolicy::Interval(std::time::Duration::from_secs(3600))] {
        let storage = MemoryStorage::new();
        let open = |disk: &MemoryStorage| {
            KvStore::open_storage(Arc::new(disk.clone()), Options { sync, ..options() })
                .unwrap_or_else(|error| panic!("{sync:?}: {error}"))
        };
        let store = open(&storage);
        for number in 0..10 {
            store.set(format!("key-{number}"), "flushed").unwrap();
        }
        store.flush().unwrap();
        for number in 10..20 {
            store.set(format!("key-{number}"), "acknowledged").unwrap();
        }
        assert_eq!(contents(&open(&storage.after_kill())).len(), 20, "{sync:?}: after kill -9");
        let mut random = Random::new(11);
        for _ in 0..50 {
            let found = contents(&open(&storage.after_power_loss(|| random.below(2) == 0)));
            let kept = (0..20).take_while(|number| found.contains_key(&format!("key-{number}"))).count();
            assert!(kept >= 10 && found.len() == kept, "{sync:?}: {:?}", found.keys());
        }
        store.close().unwrap();
        assert_eq!(contents(&open(&storage.after_power_loss(|| false))).len(), 20, "{sync:?}: after close");
    }
}

/// The first fsync blocks until all writers have appended their records. One more fsync must cover all those records.
#[test]
fn concurrent_writers_share_fsyncs() {
    let is_blocked = Arc::new(AtomicBool::new(false));
    let storage = {
        let is_blocked = Arc::clone(&is_blocked);
        Hooked::new(&MemoryStorage::new(), move |call, name| {
            if (call, name) == ("sync", "00000001.log") {
                wait_until("the fsync may continue", || !is_blocked.load(Ordering::SeqCst));
            }
            Ok(())
        })
    };
    let store = KvStore::open_storage(storage, options()).unwrap();
    is_blocked.store(true, Ordering::SeqCst);
    std::thread::scope(|scope| {
        for writer in 0..16 {
            let store = &store;
            scope.spawn(move || store.set(format!("key-{writer}"), "value").unwrap());
        }
        wait_until("all writers have appended", || store.stats().keys == 16);
        is_blocked.store(false, Ordering::SeqCst);
    });
    let syncs = store.stats().syncs;
    assert!((1..=2).contains(&syncs), "{syncs} fsyncs for 16 writes");
}

/// Callbacks must not panic. If one does, the other callbacks must still run.
#[test]
fn panicking_callback_does_not_stop_other_callbacks() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    let (sender, receiver) = std::sync::mpsc::channel();
    for number in 0..20_u32 {
        let sender = sender.clone();
        let response = kvs_engine::Completion::call(move |result| {
            assert!(number % 5 != 0, "a panic injected by a test");
            sender.send(result.is_ok()).expect("the receiver exists");
        });
        let operation = kvs_engine::Operation::Set { key: number.to_le_bytes().to_vec(), value: Vec::new() };
        store.submit(operation, response);
    }
    for _ in 0..16 {
        assert!(receiver.recv_timeout(std::time::Duration::from_secs(20)).expect("a result"));
    }
}
