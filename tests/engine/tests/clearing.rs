//! Tests a power loss during `clear`. Any key that survives must have its old value. No key may survive once `clear`
//! has returned.

use crate::support;

use std::sync::Arc;

use kvs_engine::limits::CLEAR_BATCH_KEYS;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Backend as _, KvStore, KvsEngine, Mutation, Options, Scan, SyncPolicy};
use kvs_testing::EngineCalls as _;
use support::recording::{Note, Player, Recording};
use support::{Random, figure};

/// This exceeds the batch size of `clear`, so that a crash can happen between two batches.
const KEYS: usize = CLEAR_BATCH_KEYS + 100;

fn key(number: usize) -> Vec<u8> {
    format!("key-{number}").into_bytes()
}

/// Fills and clears a store. Returns the recorded storage calls, and the indexes in that list at which `clear` began
/// and returned.
fn record_workload(options: &Options) -> (Vec<Note>, usize, usize) {
    let recording = Recording::new(MemoryStorage::new());
    let store = KvStore::open_storage(Arc::new(recording.clone()), options.clone()).unwrap();
    let numbers: Vec<usize> = (0..KEYS).collect();
    for part in numbers.chunks(300) {
        let set = |number: &usize| Mutation::Set { key: key(*number), value: number.to_string().into_bytes() };
        store.write_batch(part.iter().map(set).collect()).unwrap();
    }
    store.flush().unwrap();
    let began = recording.notes().len();
    store.clear().unwrap();
    let returned = recording.notes().len();
    store.set("after", "value").unwrap();
    (recording.notes(), began, returned)
}

#[test]
fn interrupted_clear_leaves_only_old_values_and_completed_clear_is_durable() {
    let mut states = 0;
    for sync in [SyncPolicy::Always, SyncPolicy::Os] {
        let options =
            Options { sync, segment_bytes: 128 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
        let (notes, began, returned) = record_workload(&options);
        let mut player = Player::new(MemoryStorage::new());
        let mut random = Random::new(7);
        let mut between = false;
        for (number, note) in notes.iter().enumerate() {
            player.play(note);
            let played = number + 1;
            if played < began {
                continue;
            }
            for kept_percent in [0, 100, 50] {
                let disk = player.disk.after_power_loss(|| random.below(100) < kept_percent);
                let store = KvStore::open_storage(Arc::new(disk), options.clone()).unwrap();
                let context = format!("{sync:?}, call {number} of {}, {kept_percent} %", notes.len());
                let mut scan = Scan::default();
                let mut found = 0;
                loop {
                    let page = store.scan(&scan).unwrap();
                    for entry in page.entries.into_iter().filter(|entry| entry.key != b"after") {
                        let value = entry.value.unwrap();
                        assert_eq!(entry.key, [&b"key-"[..], &value].concat(), "{context}: not an old value");
                        found += 1;
                    }
                    let Some(next) = page.next else { break };
                    scan.after = Some(next);
                }
                assert_eq!(
                    store.count(None).unwrap() - u64::from(store.get("after").unwrap().is_some()),
                    found,
                    "{context}"
                );
                if played >= returned {
                    assert_eq!(found, 0, "{context}: keys survived although `clear` had returned");
                }
                between |= found > 0 && found < KEYS as u64;
                states += 1;
            }
        }
        assert!(between, "{sync:?}: no crash happened between the batches, so this tests nothing");
    }
    figure(&format!("{states} states"));
}
