//! Tests panics. After a panic during a log write, all waiters get an error and no write is acknowledged. A panic in
//! the caller's code or in an observer does not affect the store.

use crate::support;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine, Mutation, Observer, Options};
use kvs_testing::{EngineCalls as _, Hooked};
use support::{open_with, tiny, wait_until};

#[test]
fn panic_in_storage_fails_all_waiters_and_poisons_the_store() {
    for call in ["write", "sync"] {
        let disk = MemoryStorage::new();
        let armed = Arc::new(AtomicBool::new(false));
        let storage = {
            let armed = Arc::clone(&armed);
            Hooked::new(&disk, move |name, file| {
                let hit = name == call && file.ends_with(".log") && armed.load(Ordering::SeqCst);
                assert!(!hit, "a panic injected by a test");
                Ok(())
            })
        };
        let store = KvStore::open_storage(storage, tiny()).unwrap();
        store.set("before", "kept").unwrap();
        armed.store(true, Ordering::SeqCst);
        std::thread::scope(|scope| {
            for number in 0..4 {
                let store = store.clone();
                scope.spawn(move || {
                    let outcome = store.set(format!("key-{number}"), "v");
                    assert!(matches!(outcome, Err(Error::Poisoned { .. })), "{call}: {outcome:?}");
                });
            }
        });
        wait_until("the store reports a fatal error", || store.fatal().is_some());
        armed.store(false, Ordering::SeqCst);
        assert!(matches!(store.set("after", "v"), Err(Error::Poisoned { .. })), "{call}");
        drop(store);
        let store = open_with(&disk, &tiny()).unwrap();
        assert_eq!(store.get("before").unwrap().unwrap(), b"kept", "{call}");
        assert_eq!(store.get("after").unwrap(), None, "{call}");
    }
}

/// A guard that writes to a store when the guard is dropped, including during unwinding.
struct WritesOnDrop<'a>(&'a KvStore);

impl Drop for WritesOnDrop<'_> {
    fn drop(&mut self) {
        let batch = vec![Mutation::Set { key: b"batch".to_vec(), value: b"whole".to_vec() }];
        let done = self.0.set("ended", "yes").and_then(|()| self.0.remove("ended"));
        let done = done.and_then(|()| self.0.write_batch(batch));
        // Do not panic here: that would abort the process.
        if let Err(error) = done {
            eprintln!("{error}");
        }
    }
}

#[test]
fn writes_during_unwinding_of_the_caller_succeed() {
    let store = open_with(&MemoryStorage::new(), &tiny()).unwrap();
    let fault = catch_unwind(AssertUnwindSafe(|| {
        let _guard = WritesOnDrop(&store);
        panic!("a panic injected by a test");
    }));
    assert!(fault.is_err());
    assert!(store.fatal().is_none(), "{:?}", store.fatal());
    store.set("after", "v").unwrap();
    assert_eq!(store.get("batch").unwrap().unwrap(), b"whole");
}

/// An observer that panics in every method.
struct Faulty;

impl Observer for Faulty {
    fn written(&self, _: Duration, _: u64) {
        panic!("a panic injected by a test");
    }

    fn synced(&self, _: Duration, _: u64, _: u64) {
        panic!("a panic injected by a test");
    }

    fn answers(&self) {
        panic!("a panic injected by a test");
    }

    fn answered(&self) {
        panic!("a panic injected by a test");
    }
}

#[test]
fn panicking_observer_does_not_block_writers() {
    let options = Options { observer: Arc::new(Faulty), ..tiny() };
    let store = open_with(&MemoryStorage::new(), &options).unwrap();
    std::thread::scope(|scope| {
        for number in 0..4 {
            let store = store.clone();
            scope.spawn(move || store.set(format!("key-{number}"), "v").unwrap());
        }
    });
    store.flush().unwrap();
    assert!(store.fatal().is_none(), "{:?}", store.fatal());
}
