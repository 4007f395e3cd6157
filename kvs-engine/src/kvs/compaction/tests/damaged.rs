//! Tests that a damaged segment is reported again after `DAMAGE_RETRY`, and does not cause useless compactions.

use std::time::{Duration, Instant};

use crate::kvs::compaction::picker::DAMAGE_RETRY;
use crate::log::segments::segment::Segment;
use crate::storage::MemoryStorage;
use crate::system::sync::Arc;
use crate::system::sync::atomic::Ordering;
use crate::{KvStore, KvsEngine as _, Options};

#[test]
fn a_damaged_segment_is_reported_again_after_the_retry_delay() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: 4 * 1024, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
    store.set("twice", "once").unwrap();
    let overwrite = || (0..30).for_each(|number| store.set(format!("key-{number}"), "x".repeat(300)).unwrap());
    store.set("twice", "again").unwrap();
    overwrite();
    // Damage the first record, which follows the header of 114 bytes.
    disk.flip_bit("00000001.log", 150 * 8);
    let deadline = Instant::now() + Duration::from_secs(30);
    let until_failures = |failures| {
        while store.stats().compaction_failures < failures {
            overwrite();
            assert!(Instant::now() < deadline, "{:?}", store.stats());
        }
    };
    until_failures(1);
    assert_eq!(store.stats().damaged_segments, 1);
    while store.stats().compactions == 0 {
        overwrite();
        assert!(Instant::now() < deadline, "the others are not compacted: {:?}", store.stats());
    }
    let damaged = store.core().reader.log.segments.all().into_iter().find(|segment| segment.is_damaged()).unwrap();
    let before = Instant::now().checked_sub(DAMAGE_RETRY).expect("this machine runs longer than a minute");
    *damaged.damaged_at.lock().unwrap() = Some(before);
    until_failures(2);
    assert_eq!(store.stats().damaged_segments, 1, "the same one");
}

#[test]
fn removals_pinned_by_a_damaged_segment_cause_no_rewrite() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
    store.set("twice", "once").unwrap();
    store.set("twice", "again").unwrap();
    for number in 0..30 {
        store.set(format!("stays-{number}"), "x".repeat(300)).unwrap();
        store.set(format!("goes-{number}"), "x").unwrap();
        store.remove(format!("goes-{number}")).unwrap();
    }
    disk.flip_bit("00000001.log", 150 * 8);
    // The first compaction finds the damage, the second one rewrites all the other segments.
    (0..2).for_each(|_| assert!(store.compact().is_err()));
    let core = store.core();
    assert!(core.reader.log.segments.all().iter().any(|segment| segment.kept_bytes() > 0), "the removals must be kept");
    let compactions = store.stats().compactions;
    let _running = core.background.begin_job();
    assert!(!core.compactor.drop_removals().unwrap());
    assert_eq!(store.stats().compactions, compactions);
}

#[test]
fn removals_inside_a_damaged_segment_cause_no_rewrite() {
    let options = Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: 2 * 1024, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
    for _ in 0..2 {
        (0..30).for_each(|number| store.set(format!("key-{number}"), "x".repeat(300)).unwrap());
    }
    store.set("key-29", "last").unwrap();
    store.compact().unwrap();
    let core = store.core();
    let is_output = |segment: &Arc<Segment>| segment.sealed.get().is_some_and(|sealed| sealed.compacted_at.is_some());
    let output = core.reader.log.segments.all().into_iter().find(is_output).unwrap();
    let compactions = store.stats().compactions;
    output.note_damage();
    output.kept_bytes.store(4 * 1024, Ordering::Relaxed);
    core.compactor.compact_while_due().unwrap();
    assert_eq!(store.stats().compactions, compactions);
}
