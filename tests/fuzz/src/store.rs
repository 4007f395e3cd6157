//! The checks for a store that has opened a directory with malicious files.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Error, KvStore, KvsEngine, Options, Scan};

/// The smallest allowed segment size, so that one fuzz input fills several segments.
const SEGMENT_BYTES: u64 = 4 * 1024;

type Content = BTreeMap<Vec<u8>, Vec<u8>>;

fn open(storage: &MemoryStorage) -> Result<KvStore, Error> {
    let options = Options { segment_bytes: SEGMENT_BYTES, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    KvStore::open_storage(Arc::new(storage.clone()), options)
}

/// Reads all contents of a store. This may fail if the fuzzer forged a record with a valid checksum but invalid
/// contents.
fn content(store: &KvStore) -> Result<Content, Error> {
    let mut content = Content::new();
    let mut scan = Scan::default();
    loop {
        let page = store.scan(&scan)?;
        for entry in page.entries {
            let value = entry.value.expect("the scan requested values");
            assert!(content.insert(entry.key, value).is_none(), "a scan returned a key twice");
        }
        match page.next {
            None => return Ok(content),
            next => scan.after = next,
        }
    }
}

/// Opens a directory with arbitrary files and uses the store. Operations may return errors, but must not panic.
pub fn check(storage: &MemoryStorage) {
    let Ok(store) = open(storage) else { return };
    let keys = content(&store).unwrap_or_default();
    for key in keys.keys() {
        let _ = store.get(key.clone());
    }
    let _ = store.set("key", "value");
    let _ = store.compact();
    let _ = store.close();
    drop(store);
    let _ = open(storage).map(|store| store.close());
}

/// Opens a directory whose records are in the engine's own encoding. If the store opens, all operations must succeed.
/// With `kill`, the store is first reopened after a simulated crash instead of a clean close.
pub fn check_canonical(storage: &MemoryStorage, kill: bool) {
    let Ok(store) = open(storage) else { return };
    let mut expected = content(&store).expect("an opened store can be read");
    for (key, value) in &expected {
        assert_eq!(store.get(key.clone()).expect("an opened store can be read").as_ref(), Some(value));
    }
    let write = |store: &KvStore, expected: &mut Content| {
        if let Some((key, _)) = expected.pop_first() {
            store.remove(key).expect("the key exists");
        }
        let value = expected.len().to_string().into_bytes();
        store.set("key", value.clone()).expect("in-memory writes succeed");
        expected.insert(b"key".to_vec(), value);
    };
    write(&store, &mut expected);
    let (storage, store) = if kill {
        let storage = storage.after_kill();
        (storage.clone(), open(&storage).expect("the directory is intact after a crash"))
    } else {
        store.close().expect("in-memory writes succeed");
        drop(store);
        (storage.clone(), open(storage).expect("a closed store can be opened"))
    };
    assert_eq!(content(&store).expect("an opened store can be read"), expected);
    write(&store, &mut expected);
    store.compact().expect("an opened store can be compacted");
    assert_eq!(content(&store).expect("a compacted store can be read"), expected);
    store.close().expect("in-memory writes succeed");
    drop(store);
    let store = open(&storage).expect("a closed store can be opened");
    assert_eq!(content(&store).expect("a compacted store can be read"), expected);
}
