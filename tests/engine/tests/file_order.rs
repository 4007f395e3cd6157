//! Counts the reads of the work that covers a whole store, and the shape of the writes before an fsync.

use std::sync::Arc;

use kvs_engine::backup::Restorer;
use kvs_engine::storage::Storage as _;
use kvs_engine::{Backend as _, Clock, Error, KvStore, KvsEngine as _, Options, dump};
use kvs_testing::EngineCalls as _;

use crate::support::counting::Counting;

const KEYS: u64 = 3_000;
/// The first hundred keys are removed, and the last ten expire at the times 1 to 10.
const LIVE_KEYS: u64 = KEYS - 100;
const FEW_READS: u64 = KEYS / 20;

fn options() -> Options {
    let clock = Clock::new(|| 0);
    Options { segment_bytes: 512 << 10, compaction_threshold_bytes: u64::MAX, clock, ..Options::default() }
}

/// A store of 6 MB in which each key was overwritten.
fn overwritten() -> (KvStore, Arc<Counting>) {
    let disk = Counting::new();
    let store = KvStore::open_storage(disk.clone(), options()).unwrap();
    for byte in *b"ab" {
        (0..KEYS).for_each(|key| store.set_until(key.to_string(), [byte; 1000], 1_000).unwrap());
    }
    (0..100).for_each(|key| store.remove(key.to_string()).unwrap());
    (1..=10).for_each(|time| store.set_until((KEYS - time).to_string(), [b'b'; 1000], time).unwrap());
    (store, disk)
}

/// Returns the opened copy, its directory, and its size.
fn restored() -> (KvStore, Arc<Counting>, u64) {
    let (backup, copy) = (Counting::new(), Counting::new());
    let bytes = overwritten().0.backup_storage(&*backup, &[]).unwrap().bytes;
    Restorer { check: &|_, _| Ok(()), is_opened_next: true }.restore_storage(&*backup, &*copy).unwrap();
    assert!(backup.take().read_bytes <= bytes);
    (KvStore::open_storage(copy.clone(), options()).unwrap(), copy, bytes)
}

fn dumped(disk: &Arc<Counting>) -> Vec<String> {
    let mut text = Vec::new();
    dump::write_lines(&KvStore::open_storage_to_read(disk.clone(), options()).unwrap(), b"", &mut text).unwrap();
    String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn a_restore_of_overwritten_keys_reads_the_backup_and_the_copy_once() {
    let (store, copy, bytes) = restored();
    assert_eq!((store.count(None).unwrap(), store.count_expired([3, 999]).unwrap()), (LIVE_KEYS, [3, 10]));
    let counts = copy.take();
    assert!(counts.reads < FEW_READS && counts.read_bytes < bytes * 12 / 10, "{counts:?}");
    assert!(store.entries("").all(|entry| entry.unwrap().value.unwrap() == [b'b'; 1000]));
}

#[test]
fn a_dump_reads_only_the_live_records_and_in_large_pieces() {
    let (store, copy, bytes) = restored();
    store.close().unwrap();
    copy.take();
    let mut lines = dumped(&copy);
    let counts = copy.take();
    assert!(counts.reads < FEW_READS && counts.read_bytes < bytes * 7 / 10, "{counts:?}");
    assert!(lines.len() as u64 == LIVE_KEYS && lines.iter().all(|line| line.contains("bbbb")));
    lines.sort();
    lines.dedup();
    assert_eq!(lines.len() as u64, LIVE_KEYS);
}

#[test]
fn a_scratch_copy_keeps_only_the_selected_keys() {
    for (named, keys) in [(None, 11), (Some(vec![b"200".to_vec(), b"300".to_vec()]), 1)] {
        let (store, copy, bytes) = restored();
        copy.take();
        store.close_with_only(named.as_deref(), &mut |key, _| key.starts_with(b"200")).unwrap();
        assert_eq!(copy.take().read_bytes < bytes / 100, named.is_some());
        assert_eq!(dumped(&copy).len(), keys);
        assert!(copy.take().read_bytes < bytes / 10);
    }
}

#[test]
fn the_copy_for_a_member_reads_each_segment_once_and_ends_at_damage() {
    let (store, disk) = overwritten();
    let send = || {
        let copy = store.backup_outgoing(&[])?;
        for (position, (_, bytes)) in copy.files().iter().enumerate() {
            copy.read(position, 0, &mut [0])?;
            copy.read(position, 1, &mut vec![0; usize::try_from(*bytes).unwrap() - 1])?;
        }
        Ok::<u64, Error>(copy.files().iter().map(|(_, bytes)| bytes).sum())
    };
    disk.take();
    let bytes = send().unwrap();
    assert!(disk.take().read_bytes < bytes * 14 / 10);
    disk.open("00000002.log").unwrap().write_at(b"?", 100_000).unwrap();
    assert!(matches!(send(), Err(Error::Corruption { .. })));
}

#[test]
fn an_append_fills_its_last_page_and_writes_zeros_ahead_after_a_bulk_load() {
    let disk = Counting::new();
    let store = KvStore::open_storage(disk.clone(), options()).unwrap();
    let long_appends = || {
        disk.take();
        (0..80).for_each(|key| store.set([key], [key; 5_000]).unwrap());
        let appends = disk.take().appends;
        assert!(appends.iter().all(|append| append.end.is_multiple_of(4096)), "{appends:?}");
        appends.iter().filter(|append| append.end - append.start > 64 << 10).count()
    };
    assert_eq!(long_appends(), 0);
    (0..20).for_each(|_| store.set("bulk", vec![b'v'; 200_000]).unwrap());
    assert!((1..=4).contains(&long_appends()));
    assert!(store.verify().unwrap().is_sound());
    assert!((0..80).all(|key| store.get([key]).unwrap().unwrap() == [key; 5_000]));
}
