//! Tests the scrub: it finds damage that no request reads, and reports none in a busy store.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Clock, KvStore, KvsEngine as _, Options};
use kvs_testing::EngineCalls as _;

use crate::support::{open_with, tiny, wait_until};

/// An offset in the first record of a segment.
const FIRST_RECORD: u64 = 150;

fn scrubbing(interval: Duration) -> Options {
    Options { scrub_interval: Some(interval), ..tiny() }
}

#[test]
fn a_later_pass_finds_damage_in_a_header_a_sealed_segment_and_the_active_one() {
    for (keys, offset) in [(30, 50), (30, FIRST_RECORD), (1, FIRST_RECORD)] {
        let disk = MemoryStorage::new();
        let store = open_with(&disk, &scrubbing(Duration::from_millis(10))).unwrap();
        (0..keys).for_each(|key| store.set(format!("key {key}"), [b'v'; 300]).unwrap());
        let since = Instant::now();
        wait_until("a pass ends", || store.scrub_since(since));
        assert!(store.stats().scrubbed_at_ms.is_some() && store.stats().damaged_segments == 0);
        disk.flip_bit("00000001.log", offset * 8);
        wait_until("the damage is found", || store.stats().damaged_segments == 1);
        store.set("other", "value").unwrap();
    }
}

#[test]
fn a_requested_pass_does_not_rely_on_an_earlier_one() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &scrubbing(Duration::from_hours(24))).unwrap();
    store.set("key", [b'v'; 300]).unwrap();
    for damaged_segments in [0, 1] {
        let since = Instant::now();
        wait_until("a pass ends", || store.scrub_since(since));
        assert_eq!(store.stats().damaged_segments, damaged_segments);
        disk.flip_bit("00000001.log", FIRST_RECORD * 8);
    }
}

#[test]
fn the_search_for_expired_keys_reports_damage() {
    let (disk, now) = (MemoryStorage::new(), Arc::new(AtomicU64::new(0)));
    let time = Arc::clone(&now);
    let store =
        open_with(&disk, &Options { clock: Clock::new(move || time.load(Ordering::SeqCst)), ..tiny() }).unwrap();
    store.set_until("key", [b'v'; 300], 1).unwrap();
    disk.flip_bit("00000001.log", FIRST_RECORD * 8);
    now.store(1, Ordering::SeqCst);
    wait_until("the damage is found", || store.stats().damaged_segments == 1);
}

#[test]
fn writes_and_compactions_during_a_pass_cause_no_false_alarm() {
    let directory = tempfile::tempdir().unwrap();
    let options = Options { segment_bytes: 256 * 1024, ..scrubbing(Duration::from_millis(1)) };
    let store = KvStore::open_with(directory.path(), options).unwrap();
    for _ in 0..20 {
        let (since, compactions) = (Instant::now(), store.stats().compactions);
        wait_until("a pass and a compaction end", || {
            [1, 4_000, 150_000].into_iter().for_each(|bytes| store.set(bytes.to_string(), vec![b'v'; bytes]).unwrap());
            assert_eq!(store.stats().damaged_segments, 0);
            store.scrub_since(since) && store.stats().compactions > compactions
        });
    }
}
