//! Races the read that makes a key a resident against a write of that key.

use kvs_engine::{KvStore, KvsEngine as _};

use crate::disk::Disk;
use crate::{go, join, open, try_schedules};

/// Long enough for a resident.
const VALUE_BYTES: usize = 600;

fn version(store: &KvStore) -> u8 {
    store.get("key").unwrap().unwrap()[0]
}

#[test]
fn a_load_that_a_write_overtakes_leaves_no_outdated_resident() {
    try_schedules(|| {
        let store = open(&Disk::default());
        store.set("key", [b'1'; VALUE_BYTES]).unwrap();
        assert_eq!(version(&store), b'1');

        let reader = go(&store, |store| assert!([version(store), version(store), version(store)].is_sorted()));
        let writer = go(&store, |store| store.set("key", [b'2'; VALUE_BYTES]).unwrap());
        join([reader, writer]);

        assert_eq!([version(&store), version(&store), version(&store)], [b'2'; 3]);
        assert!(store.stats().resident_bytes > 0);
        store.close().unwrap();
    });
}
