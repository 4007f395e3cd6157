//! Tests the largest value limit that can be configured, 64 MiB. The tests write values at and above the limit, in
//! every record encoding.

use kvs_engine::limits::{HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES};
use kvs_engine::{Error, KvStore, KvsEngine as _, Limits, Measure, Mutation, Options};
use kvs_testing::EngineCalls as _;

fn largest() -> Options {
    Options { limits: Limits { key_bytes: MAX_KEY_BYTES, value_bytes: HIGHEST_MAX_VALUE_BYTES }, ..Options::default() }
}

/// Text is stored unchanged; binary data is stored as base64.
#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn largest_values_round_trip_and_larger_ones_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(directory.path(), largest()).unwrap();
    let key = vec![b'k'; MAX_KEY_BYTES];
    for byte in [b'v', 0xff] {
        let value = vec![byte; HIGHEST_MAX_VALUE_BYTES];
        store.set(key.clone(), value.clone()).unwrap();
        assert!(
            store.get(key.clone()).unwrap() == Some(value),
            "a value filled with byte {byte} was read back changed"
        );
    }

    let over = vec![b'v'; HIGHEST_MAX_VALUE_BYTES + 1];
    let refused = |error: Error| {
        assert!(
            matches!(error, Error::TooLarge { what: Measure::Value, bytes, limit_bytes }
                if (bytes, limit_bytes) == (HIGHEST_MAX_VALUE_BYTES + 1, HIGHEST_MAX_VALUE_BYTES)),
            "{error}"
        );
    };
    refused(store.set("over", over.clone()).unwrap_err());
    refused(store.write_batch(vec![Mutation::Set { key: b"over".to_vec(), value: over }]).unwrap_err());
    let error = store.set(vec![b'k'; MAX_KEY_BYTES + 1], "value").unwrap_err();
    assert!(matches!(error, Error::TooLarge { what: Measure::Key, .. }), "{error}");
    store.close().unwrap();
    drop(store);

    // Existing values stay readable after the store is reopened with a lower value limit.
    let store = KvStore::open(directory.path()).unwrap();
    assert!(store.get(key).unwrap() == Some(vec![0xff; HIGHEST_MAX_VALUE_BYTES]));
    assert_eq!(store.get("over").unwrap(), None);
    store.close().unwrap();
}

#[test]
fn limit_above_the_maximum_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    for limits in [
        Limits { value_bytes: HIGHEST_MAX_VALUE_BYTES + 1, ..Limits::default() },
        Limits { key_bytes: MAX_KEY_BYTES + 1, ..Limits::default() },
    ] {
        let error = KvStore::open_with(directory.path(), Options { limits, ..Options::default() }).unwrap_err();
        assert!(matches!(error, Error::TooLarge { .. }), "{error}");
    }
}
