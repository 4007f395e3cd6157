//! Tests that a batch of the `kvs` engine is atomic, although it spans several lines of the log.

use std::sync::Arc;

use kvs_engine::storage::{MemoryStorage, Storage};
use kvs_engine::{Error, KvStore, KvsEngine, Mutation, Operation, Options};
use kvs_testing::EngineCalls as _;

use crate::contract::programs::run;
use crate::support::store_with_a_shared_line;

fn open(storage: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage(Arc::new(storage.clone()), Options { segment_bytes: 16 * 1024, ..Options::default() })
}

/// Builds a batch that takes several sectors of the log. It sets `count` keys to values that start with `word`, and
/// removes one key.
fn batch(count: usize, word: &str) -> Vec<Mutation> {
    let set = |number| Mutation::Set {
        key: format!("key-{number}").into(),
        value: format!("{word} \"{}\"", "x".repeat(90)).into(),
    };
    (0..count).map(set).chain([Mutation::Remove { key: b"removed".to_vec() }]).collect()
}

/// Returns how many keys of the batch have a value that starts with `word`, and whether the batch's removal took
/// effect.
fn seen(store: &KvStore, count: usize, word: &str) -> (usize, bool) {
    let says = |number: &usize| {
        let value = store.get(format!("key-{number}")).expect("readable");
        value.is_some_and(|value| value.starts_with(word.as_bytes()))
    };
    ((0..count).filter(says).count(), store.get("removed").expect("readable").is_none())
}

/// The bytes of a segment, without the trailing zeros.
fn used(storage: &MemoryStorage, name: &str) -> Vec<u8> {
    let file = storage.open(name).expect("readable");
    let mut bytes = vec![0; usize::try_from(file.length().expect("readable")).expect("readable")];
    file.read_at(&mut bytes, 0).expect("readable");
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    bytes
}

#[test]
fn batch_torn_at_any_byte_is_discarded() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    store.set("removed", "still there").unwrap();
    let before = storage.after_kill();
    store.write_batch(batch(40, "new")).unwrap();
    let after = storage.after_kill();
    let name = "00000001.log";
    let (old, new) = (used(&before, name), used(&after, name));
    let lines = new[old.len()..].iter().filter(|byte| **byte == b'\n').count();
    assert_eq!(lines, 1 + 41, "an announcement, and a line for each mutation");
    // Truncate at and around every line end, and at every seventh byte.
    let at_end = |cut: usize| new[cut.saturating_sub(2)..=cut].contains(&b'\n');
    for cut in (old.len()..new.len()).filter(|cut| cut % 7 == 0 || at_end(*cut)) {
        let disk = before.after_kill();
        disk.open(name).unwrap().write_at(&new[old.len()..cut], old.len() as u64).unwrap();
        let store = open(&disk).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
        assert_eq!(seen(&store, 40, "new"), (0, false), "cut at {cut}");
        assert_eq!(store.stats().torn_bytes, (cut - old.len()) as u64);
        // The discarded bytes must not reappear, and the log must accept appends at the truncation point.
        if cut % 50 == 0 {
            store.write_batch(batch(40, "later")).unwrap();
            let store = open(&disk.after_kill()).unwrap();
            assert_eq!(seen(&store, 40, "later"), (40, true), "cut at {cut}");
        }
    }
    assert_eq!(seen(&open(&after).unwrap(), 40, "new"), (40, true));
}

#[test]
fn crash_leaves_all_changes_of_a_program_or_none() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    store.set("removed", "still there").unwrap();
    let before = storage.after_kill();
    run(&store, |draft| draft.apply(Operation::Batch(batch(40, "new")))).unwrap();
    let name = "00000001.log";
    let (old, new) = (used(&before, name), used(&storage, name));
    for cut in (old.len()..new.len()).filter(|cut| new[*cut] == b'\n').flat_map(|cut| [cut, cut + 1]) {
        let disk = before.after_kill();
        disk.open(name).unwrap().write_at(&new[old.len()..cut], old.len() as u64).unwrap();
        let wanted = if cut == new.len() { (40, true) } else { (0, false) };
        assert_eq!(seen(&open(&disk).unwrap(), 40, "new"), wanted, "cut at {cut}");
    }
    assert_eq!(seen(&open(&storage.after_power_loss(|| false)).unwrap(), 40, "new"), (40, true));
}

/// A sector in the middle of a batch never reached the disk. If the batch was never durable, recovery discards it as a
/// torn write. Otherwise, recovery reports corruption.
#[test]
fn batch_with_a_hole_is_discarded_if_unsynced_and_corrupt_if_durable() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    // Wait for the manifest that lists the next segment. If that manifest were written after the batch, it would mark
    // the batch as durable.
    while store.stats().segments < 2 {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    store.set("removed", "still there").unwrap();
    let start = used(&storage.after_kill(), "00000001.log").len();
    store.write_batch(batch(40, "new")).unwrap();
    let torn = storage.after_kill();
    store.set("behind", "says that the batch was durable").unwrap();
    let damaged = storage.after_kill();
    let hole = (start / 512 + 3) * 512;
    for disk in [&torn, &damaged] {
        disk.open("00000001.log").unwrap().write_at(&[0; 512], hole as u64).unwrap();
    }
    assert_eq!(seen(&open(&torn).unwrap(), 40, "new"), (0, false));
    let error = open(&damaged).unwrap_err();
    assert!(matches!(error, Error::Corruption { .. }), "{error}");
}

#[test]
fn batches_survive_restarts_overwrites_and_compactions() {
    let storage = MemoryStorage::new();
    for round in 0..6 {
        let store = open(&storage).unwrap();
        store.set("removed", "there").unwrap();
        store.write_batch(batch(60, &format!("round {round}"))).unwrap();
        for number in (0..60).step_by(7) {
            store.set(format!("key-{number}"), format!("single {round}")).unwrap();
        }
        if round % 2 == 1 {
            store.compact().unwrap();
        }
        assert_eq!(seen(&store, 60, &format!("round {round}")), (51, true));
        assert_eq!(seen(&store, 60, &format!("single {round}")).0, 9);
        assert_eq!(store.stats().keys, 60);
        store.close().unwrap();
    }
    let store = open(&storage).unwrap();
    assert_eq!(seen(&store, 60, "round 5"), (51, true));
}

#[test]
fn keys_that_share_a_line_can_be_read_overwritten_and_compacted() {
    let disk = store_with_a_shared_line();
    let contents = |store: &KvStore| {
        let entries = store.entries("").map(|entry| entry.expect("readable"));
        let mut entries: Vec<_> = entries.map(|entry| (entry.key, entry.value)).collect();
        entries.sort();
        assert!(entries.iter().all(|(key, value)| store.get(key.clone()).expect("readable") == *value));
        entries
    };
    let mut wanted = ["a", "b", "c"].map(|key| (Vec::from(key), Some(Vec::from("value"))));
    assert_eq!(contents(&open(&disk).unwrap()), wanted);

    // The first compaction keeps a line with two keys, and the second one a normal record.
    for (place, key) in ["a", "b"].into_iter().enumerate() {
        let store = open(&disk).unwrap();
        store.set(key, "newer").unwrap();
        wanted[place].1 = Some("newer".into());
        store.compact().unwrap();
        assert_eq!(contents(&store), wanted);
        assert_eq!(store.stats().dead_bytes, 0);
    }
    assert_eq!(contents(&open(&disk).unwrap()), wanted);
}

/// If a batch changes one key several times, the last mutation wins, both immediately and after a restart.
#[test]
fn last_mutation_of_a_key_in_a_batch_wins() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    let set = |value: String| Mutation::Set { key: b"key".to_vec(), value: value.into() };
    let mut mutations: Vec<_> = (0..100).map(|number| set(format!("value {number}"))).collect();
    mutations.extend([Mutation::Remove { key: b"key".to_vec() }, set("last".into())]);
    store.write_batch(mutations).unwrap();
    for store in [&store, &open(&storage.after_kill()).unwrap()] {
        assert_eq!(store.get("key").unwrap(), Some(b"last".to_vec()));
        assert_eq!(store.stats().keys, 1);
    }
}
