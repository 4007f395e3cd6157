//! Tests `enqueue_sets`, the fast path for several sets that share one completion.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, Clock, Completion, Error, KvStore, KvsEngine as _, Options, Outcome, PlainSet, Result};

fn open(disk: &MemoryStorage, now: u64) -> KvStore {
    let options = Options { segment_bytes: 4 * 1024, clock: Clock::new(move || now), ..Options::default() };
    KvStore::open_storage(Arc::new(disk.clone()), options).expect("the store opens")
}

fn set<'a>(key: &'a str, value: &'a str) -> PlainSet<'a> {
    PlainSet { key: key.as_bytes(), value: value.as_bytes(), lifetime_ms: None }
}

/// Returns how many sets the store has taken. Their result arrives with the state of the disk after a power loss at
/// that moment.
fn enqueue(store: &KvStore, disk: &MemoryStorage, sets: &[PlainSet<'_>]) -> (usize, Receiver<Result<MemoryStorage>>) {
    let ((sender, receiver), mut taken) = (channel(), 0);
    store.enqueue_sets(sets, &mut |count| {
        let (sender, disk) = (sender.clone(), disk.clone());
        taken += count;
        Completion::call(move |result: Result<Outcome>| {
            let _ = sender.send(result.map(|_| disk.after_power_loss(|| false)));
        })
    });
    store.kick();
    (taken, receiver)
}

#[test]
fn all_sets_are_durable_at_their_completion() {
    let (disk, long) = (MemoryStorage::new(), "x".repeat(3000));
    let expiring = PlainSet { lifetime_ms: NonZeroU64::new(500), ..set("expiring", "e") };
    // The long values need two segments.
    let sets = [set("twice", "first"), set("a", &long), expiring, set("b", &long), set("twice", "second")];
    let store = open(&disk, 1000);
    let (taken, result) = enqueue(&store, &disk, &sets);
    assert_eq!(taken, sets.len());
    let survived = result.recv().unwrap().unwrap();
    for (now, expiring) in [(1499, Some("e")), (1500, None)] {
        let store = open(&survived, now);
        for (key, value) in [("twice", Some("second")), ("a", Some(&long)), ("b", Some(&long)), ("expiring", expiring)]
        {
            assert_eq!(store.get(key).unwrap().as_deref(), value.map(str::as_bytes), "{key} at {now}");
        }
    }
}

#[test]
fn a_refused_set_and_those_after_it_are_left_to_the_caller() {
    let (disk, long) = (MemoryStorage::new(), "k".repeat(Options::default().limits.key_bytes + 1));
    let store = open(&disk, 1000);
    let (taken, result) = enqueue(&store, &disk, &[set("before", "v"), set(&long, "v"), set("after", "v")]);
    assert_eq!(taken, 1);
    assert!(result.recv().unwrap().is_ok());
    assert_eq!(store.get("after").unwrap(), None);

    store.feed().unwrap().keep_strings();
    assert_eq!(enqueue(&store, &disk, &[set("watched", "v")]).0, 0);
    assert_eq!(store.get("watched").unwrap(), None);
}

#[test]
fn a_failed_fsync_fails_the_completion() {
    let disk = MemoryStorage::new();
    let store = KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap();
    store.set("first", "v").unwrap();
    // The thread that prepares segments may meet the failure instead of the commit.
    while store.fatal().is_none() {
        disk.fail_sync_after(0);
        let (taken, result) = enqueue(&store, &disk, &[set("a", "v"), set("b", "v")]);
        let result = result.recv().ok();
        assert_eq!(result.is_some(), taken > 0);
        match result {
            Some(Ok(survived)) => assert!(open(&survived, 0).get("b").unwrap().is_some()),
            Some(Err(error)) => assert!(matches!(error, Error::Poisoned { .. }), "{error}"),
            None => {}
        }
    }
    assert_eq!(enqueue(&store, &disk, &[set("c", "v")]).0, 0);
}
