//! Tests a checkpoint of a program without databases, in which a key with the prefix of a database has a stray entry.

use std::sync::Arc;

use crate::backend::Backend as _;
use crate::engine_calls::EngineCalls as _;
use crate::storage::MemoryStorage;
use crate::{KvStore, KvsEngine as _, Mutation, Options};

const KEY: &[u8] = b"\0kvs/1/key";

fn open(disk: &MemoryStorage, checkpoint_bytes: u64) -> KvStore {
    let options = Options { checkpoint_bytes, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    KvStore::open_storage(Arc::new(disk.clone()), options).unwrap()
}

/// A closed store whose checkpoint has the key in the first space.
fn with_stray_entry() -> MemoryStorage {
    let disk = MemoryStorage::new();
    let store = open(&disk, 1_000);
    store.set(KEY, "old").unwrap();
    let index = &store.core().reader.index;
    let hash = index.hash(KEY);
    let place = index.lock(hash).candidates(hash).next().unwrap();
    assert!(index.lock(hash).remove(hash, place));
    index.lock(hash.in_first_space()).insert(hash.in_first_space(), place);
    store.set("filler", "x".repeat(1_000)).unwrap();
    store.remove("filler").unwrap();
    store.close().unwrap();
    disk
}

#[test]
fn key_with_a_stray_entry_is_read_changed_and_compacted_like_any_other() {
    type Change = fn(&KvStore);
    let changes: [(Change, Option<&str>); 6] = [
        (|_| (), Some("old")),
        (|store| store.compact().unwrap(), Some("old")),
        (|store| store.set(KEY, "new").unwrap(), Some("new")),
        (|store| store.write_batch(vec![Mutation::Set { key: KEY.into(), value: "new".into() }]).unwrap(), Some("new")),
        (|store| store.take(KEY).and_then(|_| store.set(KEY, "new")).unwrap(), Some("new")),
        (|store| store.remove(KEY).unwrap(), None),
    ];
    for (number, (change, wanted)) in changes.into_iter().enumerate() {
        let disk = with_stray_entry();
        let store = open(&disk, u64::MAX);
        assert_eq!(store.count(Some(0)), Ok(1), "the entry is in the first space");
        change(&store);
        let wanted = wanted.map(|value| value.as_bytes().to_vec());
        for store in [open(&disk.after_kill(), u64::MAX), store] {
            assert_eq!(store.get(KEY).unwrap(), wanted, "change {number}");
            store.show_values(&[KEY], &mut |value| (value == wanted.as_deref()) || panic!("change {number}"));
            let scanned: Vec<_> = store.entries("").map(|entry| entry.unwrap().value.unwrap()).collect();
            assert_eq!(scanned, wanted.as_slice(), "change {number}");
        }
    }
}
