//! Counts the reads of the work that covers a whole store, and the shape of the writes before an fsync.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_engine::backup::{Extract, Incoming, Restorer, Summaries, restore_storage};
use kvs_engine::storage::Storage as _;
use kvs_engine::verify::verify_storage;
use kvs_engine::{Backend as _, Clock, Error, Held, Kind, KvStore, KvsEngine as _, Options, Scan, TimedChanges, dump};
use kvs_testing::EngineCalls as _;

use crate::contract::collections::fill;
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

/// A restored store, which has just been opened.
struct Copy {
    store: KvStore,
    disk: Arc<Counting>,
    bytes: u64,
    summaries: Option<Summaries>,
}

fn restored() -> Copy {
    let (backup, disk) = (Counting::new(), Counting::new());
    let bytes = overwritten().0.backup_storage(&*backup, &[]).unwrap().bytes;
    let (_, summaries) = Restorer { check: &|_, _| Ok(()) }.restore_storage(&*backup, &*disk).unwrap();
    assert!(backup.take().read_bytes <= bytes);
    Copy { store: KvStore::open_storage(disk.clone(), options()).unwrap(), disk, bytes, summaries }
}

fn assert_reads_only_headers(disk: &Counting, bytes: u64) {
    let counts = disk.take();
    assert!(counts.reads < FEW_READS && counts.read_bytes < bytes / 100, "{counts:?}");
}

fn dumped(disk: &Arc<Counting>) -> Vec<String> {
    let mut text = Vec::new();
    dump::write_lines(&KvStore::open_storage_to_read(disk.clone(), options()).unwrap(), b"", &mut text).unwrap();
    String::from_utf8(text).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn a_restore_of_overwritten_keys_reads_the_backup_once_and_the_copy_never() {
    let Copy { store, disk, bytes, summaries } = restored();
    assert_eq!(store.count(None).unwrap(), LIVE_KEYS);
    assert_eq!(store.count_expired([3, 1_000], summaries.as_ref()).unwrap(), [3, LIVE_KEYS]);
    assert_reads_only_headers(&disk, bytes);

    assert_eq!(store.count_expired([3, 999], None).unwrap(), [3, 10]);
    assert!(store.entries("").all(|entry| entry.unwrap().value.unwrap() == [b'b'; 1000]));
    assert!(store.verify().unwrap().is_sound());
}

#[test]
fn a_replay_makes_at_most_one_read_for_twenty_writes() {
    let Copy { store, disk, summaries, .. } = restored();
    disk.take();
    // The second turn meets the records of the first one, in segments that the restore has not seen.
    for (byte, ends_at) in [(b'c', 2_000), (b'd', 3_000)] {
        for key in 0..KEYS {
            let changes = [(key.to_string().into_bytes(), Some(Held::new(vec![byte; 1000], Some(ends_at))))];
            store
                .replay_changes(TimedChanges { changes: &changes, contents: &[], now: 0 }, summaries.as_ref())
                .unwrap();
        }
        store.flush().unwrap();
        // The newest segment has no summaries, so these writes end it.
        store.set("filler", vec![byte; 900_000]).unwrap();
        kvs_testing::until("the segments are sealed", || (unsealed_segments(&disk) <= 2).then_some(()));
    }
    let counts = disk.take();
    assert!(counts.reads <= 2 * KEYS / 20, "{} reads", counts.reads);
    assert_eq!(store.count(None).unwrap(), KEYS + 1);
    assert_eq!(store.count_expired([2_999, 3_000], summaries.as_ref()).unwrap(), [0, KEYS]);
}

fn unsealed_segments(disk: &Counting) -> usize {
    let manifest = std::fs::read_to_string(disk.path("MANIFEST")).unwrap();
    manifest.matches(r#""id":"#).count() - manifest.matches(r#""sealed":"#).count()
}

#[test]
fn a_start_searches_only_the_segments_in_which_something_expires() {
    let (store, disk) = overwritten();
    let bytes = store.stats().disk_bytes;
    store.close().unwrap();
    disk.take();

    let store = KvStore::open_storage(disk.clone(), Options { clock: Clock::new(|| 500), ..options() }).unwrap();
    kvs_testing::until("the ten keys are removed", || (store.stats().keys == LIVE_KEYS - 10).then_some(()));
    store.close().unwrap();
    let counts = disk.take();
    assert!(counts.read_bytes < (2 << 20).min(bytes / 3), "{} of {bytes} bytes", counts.read_bytes);
}

#[test]
fn a_search_for_queues_reads_only_the_segments_that_have_any() {
    let assert_finds_both = |store: &KvStore, disk: &Counting, step: &str| {
        disk.take();
        let mut scan = Scan { values: false, only_queues: true, ..Scan::default() };
        let mut queues = 0;
        loop {
            let (page, kinds) = store.scan_kinds(None, &scan).unwrap();
            queues += kinds.iter().filter(|kind| **kind != Kind::String).count();
            scan.after = page.next;
            if scan.after.is_none() {
                break;
            }
        }
        let reads = disk.take().reads;
        assert!(queues == 2 && reads < KEYS / 2, "{step}: {queues} queues in {reads} reads");
    };
    let (store, disk) = overwritten();
    fill(&store, b"jobs", Kind::List, 3);
    fill(&store, b"schedule", Kind::SortedSet, 3);
    assert_finds_both(&store, &disk, "written");
    store.compact().unwrap();
    assert_finds_both(&store, &disk, "compacted");

    let (backup, copy) = (Counting::new(), Counting::new());
    store.backup_storage(&*backup, &[]).unwrap();
    store.close().unwrap();
    assert_finds_both(&KvStore::open_storage(disk.clone(), options()).unwrap(), &disk, "reopened");
    restore_storage(&*backup, &*copy).unwrap();
    assert_finds_both(&KvStore::open_storage(copy.clone(), options()).unwrap(), &copy, "restored");
}

#[test]
fn a_dump_reads_only_the_live_records_and_in_large_pieces() {
    let Copy { store, disk: copy, bytes, .. } = restored();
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
fn an_extract_has_only_the_newest_state_of_its_keys() {
    let (backup, disk) = (Counting::new(), Counting::new());
    let bytes = overwritten().0.backup_storage(&*backup, &[]).unwrap().bytes;
    // The key 20 was removed.
    let is_wanted = |key: &[u8]| key.starts_with(b"200") || key == b"20";
    let extract = Extract::begin(&*backup, &*disk, &|_, _| Ok(()), &is_wanted).unwrap();
    assert!(extract.finish(&BTreeSet::new()).unwrap().bytes < bytes / 100);
    assert!(backup.take().read_bytes <= bytes);

    let lines = dumped(&disk);
    assert!(lines.len() == 11 && lines.iter().all(|line| line.contains("bbbb")), "{lines:?}");
    assert_eq!(verify_storage(&*disk).unwrap().findings, []);
}

#[test]
fn a_new_member_opens_its_copy_without_reading_it_and_refuses_an_incomplete_one() {
    let store = overwritten().0;
    let receive = |skipped: &str| {
        let (copy, disk) = (store.backup_outgoing(&[]).unwrap(), Counting::new());
        let bytes = copy.files().iter().map(|(_, bytes)| bytes).sum();
        let mut incoming = Incoming::begin(&disk.path(""), bytes).unwrap();
        for (position, (name, bytes)) in copy.files().iter().enumerate().filter(|(_, (name, _))| name != skipped) {
            let mut content = vec![0; usize::try_from(*bytes).unwrap()];
            copy.read(position, 0, &mut content).unwrap();
            incoming.add(name, &content).unwrap();
        }
        (incoming.finish().map(drop), KvStore::open_storage(disk.clone(), options()), disk, bytes)
    };
    let (finished, opened, disk, bytes) = receive("");
    assert_eq!((finished, opened.unwrap().count(None)), (Ok(()), Ok(LIVE_KEYS)));
    assert_reads_only_headers(&disk, bytes);

    for skipped in ["00000002.log", "MANIFEST"] {
        let (finished, opened, ..) = receive(skipped);
        assert!(
            matches!((finished, opened), (Err(Error::Corruption { .. }), Err(Error::Corruption { .. }))),
            "{skipped}"
        );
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
