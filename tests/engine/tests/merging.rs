//! Tests that the number of segments follows the size of the data, and what a merge of small segments must keep.
//!
//! Most tests write their small segments with a small `segment_bytes`, and then open the store with a larger one.

use std::ops::Range;
use std::sync::Arc;

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Backend as _, KvStore, KvsEngine as _, Options};

use crate::format::fixture::manifest_of;
use crate::support::recording::{Player, Recording};
use crate::support::{open_with, used_bytes, wait_until};

const SEGMENT_BYTES: u64 = 64 * 1024;
const SMALL_BYTES: u64 = 4 * 1024;
/// A small segment has room for one such value, and a large one for `VALUES_OF_LARGE`.
const VALUE: [u8; 3_000] = [b'v'; 3_000];
const VALUES_OF_LARGE: u64 = 21;

fn automatic() -> Options {
    Options { segment_bytes: SEGMENT_BYTES, ..Options::default() }
}

fn on_request() -> Options {
    Options { compaction_threshold_bytes: u64::MAX, ..automatic() }
}

/// Adds keys in segments of this size.
fn write(disk: &MemoryStorage, segment_bytes: u64, keys: Range<u64>) {
    let store = open_with(disk, &Options { segment_bytes, ..on_request() }).unwrap();
    for key in keys {
        store.set(key.to_string(), VALUE).unwrap();
    }
}

fn with_small_segments(count: u64) -> MemoryStorage {
    let disk = MemoryStorage::new();
    write(&disk, SMALL_BYTES, 0..count);
    disk
}

fn assert_has(store: &KvStore, keys: Range<u64>) {
    for key in keys {
        assert!(store.get(key.to_string()).unwrap().is_some_and(|value| value == VALUE), "key {key}");
    }
}

/// The first and the last sequence of each sealed segment, sorted.
fn sequences(disk: &MemoryStorage) -> Vec<(u64, u64)> {
    let manifest = manifest_of(disk);
    let sealed = manifest["segments"].as_array().unwrap().iter().filter_map(|entry| entry.get("sealed"));
    let mut sequences: Vec<_> =
        sealed.map(|it| (it["first"].as_u64().unwrap(), it["last"].as_u64().unwrap())).collect();
    sequences.sort_unstable();
    sequences
}

#[test]
fn requested_compactions_leave_few_segments() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &on_request()).unwrap();
    for order in 0..200 {
        store.set("cache", VALUE).unwrap();
        store.set(format!("order:{order}"), "1").unwrap();
        store.compact().unwrap();
        assert!(sequences(&disk).len() <= 6, "after {order} orders: {:?}", sequences(&disk));
    }
    assert_eq!(store.count(None).unwrap(), 201);
}

#[test]
fn automatic_compactions_leave_few_segments() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { compaction_threshold_bytes: 1, ..automatic() }).unwrap();
    for order in 0..40 {
        let reclaimed_bytes = store.stats().compaction_reclaimed_bytes;
        store.set(format!("order:{order}"), "1").unwrap();
        wait_until("another compaction has run", || {
            store.set("cache", VALUE).unwrap();
            store.stats().compaction_reclaimed_bytes > reclaimed_bytes + SEGMENT_BYTES / 2
        });
    }
    wait_until("the small segments are merged", || sequences(&disk).len() <= 6);
    assert_eq!(store.count(None).unwrap(), 41);
}

#[test]
fn an_idle_store_without_reclaimable_space_loses_its_small_segments() {
    const KEYS: u64 = 10 * VALUES_OF_LARGE;
    let disk = with_small_segments(KEYS);
    assert_eq!(sequences(&disk).len() as u64, KEYS);

    let store = open_with(&disk, &automatic()).unwrap();
    wait_until("the small segments are merged", || sequences(&disk).len() <= 14);
    assert_has(&store, 0..KEYS);
    assert_has(&open_with(&disk.after_kill(), &on_request()).unwrap(), 0..KEYS);
}

#[test]
fn a_large_store_with_a_few_small_segments_rewrites_nothing() {
    let disk = with_small_segments(3);
    write(&disk, SEGMENT_BYTES, 3..13 * VALUES_OF_LARGE);

    let store = open_with(&disk, &automatic()).unwrap();
    store.compact().unwrap();
    assert_eq!(store.stats().compactions, 0);
}

/// Eviction takes a whole segment at once, beginning with the one that has the oldest key.
#[test]
fn a_merge_joins_no_keys_across_a_large_segment() {
    let disk = with_small_segments(4);
    write(&disk, SEGMENT_BYTES, 4..20);
    write(&disk, SMALL_BYTES, 20..25);

    open_with(&disk, &on_request()).unwrap().compact().unwrap();
    assert_eq!(sequences(&disk), [(1, 3), (4, 20), (21, 24), (25, 25)]);
}

/// The removed keys have their values in a large segment, which stays, and in a small one.
#[test]
fn a_power_loss_after_any_call_of_a_merge_loses_no_key_and_brings_none_back() {
    let disk = MemoryStorage::new();
    write(&disk, SEGMENT_BYTES, 0..20);
    write(&disk, SMALL_BYTES, 20..22);
    let store = open_with(&disk, &Options { segment_bytes: SMALL_BYTES, ..on_request() }).unwrap();
    store.remove("0").unwrap();
    store.remove("20").unwrap();
    drop(store);
    write(&disk, SMALL_BYTES, 22..25);

    let recording = Recording::new(disk.after_kill());
    drop(KvStore::open_storage(Arc::new(recording.clone()), automatic()).unwrap());
    let mut player = Player::new(disk);
    for (call, note) in recording.notes().iter().enumerate() {
        if !player.play(note) {
            continue;
        }
        for keeps_unsynced in [false, true] {
            let store = open_with(&player.disk.after_power_loss(|| keeps_unsynced), &on_request()).unwrap();
            assert_eq!(store.count(None).unwrap(), 23, "call {call}");
            assert_has(&store, 1..20);
            assert_has(&store, 21..25);
        }
    }
    assert_eq!(sequences(&player.disk).len(), 4, "three of the six segments were merged");
}

#[test]
fn merges_wait_for_a_copy() {
    let disk = with_small_segments(10);
    let store = open_with(&disk, &on_request()).unwrap();
    let copy = store.backup_outgoing(&[]).unwrap();
    store.compact().unwrap();
    assert_eq!(sequences(&disk).len(), 10);

    drop(copy);
    store.compact().unwrap();
    assert_eq!(sequences(&disk).len(), 2);
}

#[test]
fn merges_wait_for_free_space_and_do_not_fail() {
    let disk = with_small_segments(10);
    disk.set_capacity(Some(used_bytes(&disk) + SMALL_BYTES));
    let store = open_with(&disk, &automatic()).unwrap();
    store.compact().unwrap();
    assert_eq!(store.stats().compactions, 0);

    disk.set_capacity(None);
    wait_until("the small segments are merged", || sequences(&disk).len() <= 2);
    assert_eq!(store.stats().compaction_failures, 0);
    assert_has(&store, 0..10);
}

#[test]
fn a_damaged_segment_stays_and_the_others_are_merged() {
    let disk = with_small_segments(10);
    let store = open_with(&disk, &Options { segment_bytes: SMALL_BYTES, checkpoint_bytes: 1, ..on_request() }).unwrap();
    drop(store);
    disk.flip_bit("00000005.log", 1_000 * 8);

    let store = open_with(&disk, &automatic()).unwrap();
    wait_until("the other segments are merged", || sequences(&disk).len() <= 4);
    assert!(disk.open("00000005.log").is_ok());
    assert_eq!(store.stats().compaction_failures, 1);
    assert_has(&store, 0..4);
    assert_has(&store, 5..10);
}
