//! Tests that the store finds the records which are not in the page cache, and reads them without changing them.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::fs::{self, File};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use kvs_engine::collection::Hash;
use kvs_engine::storage::StorageFile;
use kvs_engine::{Backend as _, Clock, Draft, KvStore, KvsEngine as _, Limits, Mutation, Options, Scan, Step};
use kvs_testing::EngineCalls as _;
use rustix::fs::{Advice, fadvise};
use tempfile::TempDir;

use crate::format::fixture::EXPIRES_AT;
use crate::paged_strings::{set_paged, text};

/// A store whose files are not in the page cache. The keys are the positions of the values.
fn cold_store(values: impl Iterator<Item = Vec<u8>>) -> (KvStore, TempDir) {
    cold_after(|store| values.zip(0..=u8::MAX).for_each(|(value, number)| store.set([number], value).unwrap()))
}

fn cold_after(fill: impl FnOnce(&KvStore)) -> (KvStore, TempDir) {
    // The usual directory for temporary files may be in memory.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let limits = Limits { value_bytes: 16 << 20, ..Limits::default() };
    let options =
        || Options { segment_bytes: 256 * 1024, compaction_threshold_bytes: u64::MAX, limits, ..Options::default() };
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    fill(&store);
    store.close().unwrap();
    drop(store);
    // A store that may write has a background thread, which would read the files again.
    let store = KvStore::open_to_read(directory.path(), options()).unwrap();
    drop_from_page_cache(&directory);
    (store, directory)
}

fn drop_from_page_cache(directory: &TempDir) {
    // A store that may write renames its files meanwhile.
    for file in fs::read_dir(directory).unwrap().flat_map(|entry| File::open(entry.unwrap().path())) {
        file.sync_all().unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    }
}

#[test]
fn a_record_needs_the_disk_until_it_has_been_read() {
    let value = |number: u8| vec![b'a' + number % 26; 20_000];
    let (store, _directory) = cold_store((0..60).map(value));
    let read_for = |keys: &[u8]| store.disk_read_for(&mut keys.iter().map(|key| vec![*key].into()));
    read_for(&[200, 3, 20]).expect("the records were dropped from the page cache").run();
    assert!(read_for(&[3, 20]).is_none());
    assert!(read_for(&[200]).is_none(), "a missing key needs no disk");
    assert!(read_for(&[3, 30]).is_some(), "only the records that were asked for are read");

    // After many cached reads, the first read that takes as long as a disk does is enough to notice a cold one.
    assert!((0..20_000).all(|_| read_for(&[3]).is_none()));
    std::thread::sleep(Duration::from_millis(1));
    assert!(read_for(&[40]).is_some());
    assert_eq!(store.get([20]).unwrap(), Some(value(20)));
}

#[test]
fn the_pages_of_a_string_are_read_with_its_head() {
    // The kernel may reclaim a page before the get, so only the best attempt counts.
    assert!((0..5).any(|_| disk_bytes_of_get_after_read() == 0));
}

fn disk_bytes_of_get_after_read() -> usize {
    let (store, _directory) = cold_after(|store| {
        set_paged(store, "key", &text(40_000));
        // The filler moves the records out of the active segment.
        (0..2).for_each(|_| store.set("filler", vec![b'f'; 300_000]).unwrap());
    });
    let read = || store.disk_read_for(&mut std::iter::once(b"key"[..].into()));
    read().expect("the records were dropped from the page cache").run();
    assert!(read().is_none());

    let before = bytes_requested_from_disk();
    assert_eq!(store.get("key").unwrap(), Some(text(40_000)));
    bytes_requested_from_disk() - before
}

/// The hook receives each batch at the moment at which a single server would lock its keys.
#[test]
fn expired_strings_go_in_short_batches_whose_pages_are_in_memory() {
    const KEYS: usize = 100;
    let (store, directory) = cold_after(|store| {
        (0..KEYS).for_each(|number| set_paged(store, &number.to_string(), &text(40_000)));
    });
    drop(store);

    let ((sender, batches), now) = (mpsc::channel(), Arc::new(AtomicU64::new(0)));
    let time = Arc::clone(&now);
    let options = Options {
        clock: Clock::new(move || time.load(Ordering::SeqCst)),
        remove_expired: Some(Arc::new(move |reads, completion| drop(sender.send((reads, completion))))),
        compaction_threshold_bytes: u64::MAX,
        ..Options::default()
    };
    let store = KvStore::open_with(directory.path(), options).unwrap();
    drop_from_page_cache(&directory);
    now.store(EXPIRES_AT, Ordering::SeqCst);

    let (reads, _completion) = batches.recv_timeout(Duration::from_secs(60)).unwrap();
    let keys = reads.keys();
    assert!(keys.len() < KEYS / 2, "a batch has {} keys of 11 records each", keys.len());
    let needs_disk = |key: &&[u8]| {
        // The store checks only one request in a millisecond.
        std::thread::sleep(Duration::from_millis(2));
        store.disk_read_for(&mut std::iter::once((*key).into())).is_some()
    };
    assert!(!keys.iter().any(needs_disk));
}

#[test]
fn a_page_of_a_scan_ends_after_a_few_hundred_reads_of_the_disk() {
    let set = |key: u32| Mutation::Set { key: key.to_string().into(), value: vec![b'v'; 8_200] };
    let (store, _directory) = cold_after(|store| store.write_batch((0..600).map(set).collect()).unwrap());
    let scan = Scan { values: false, ..Scan::default() };
    let first = store.scan(&scan).unwrap();
    assert!(first.entries.len() < 400);
    let rest = store.entries_of(Scan { after: first.next, ..scan });
    assert_eq!(first.entries.len() + rest.map(Result::unwrap).count(), 600);
}

/// The kernel cuts a request to read ahead at a size that depends on the disk, usually a few MiB at most.
#[test]
fn all_pages_of_a_long_record_are_requested_at_once() {
    let (store, _directory) = cold_store([12 << 20, 1].into_iter().map(|bytes| vec![b'v'; bytes]));
    let read = || store.disk_read_for(&mut std::iter::once(vec![0].into()));
    read().expect("the record was dropped from the page cache").begin();
    let began = Instant::now();
    while read().is_some() {
        assert!(began.elapsed() < Duration::from_secs(20), "a part of the record was not requested");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// A start requests its checkpoint in this way.
#[test]
fn all_pages_of_a_long_file_are_requested_at_once() {
    const BYTES: usize = 32 << 20;
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = directory.path().join("file");
    fs::write(&path, vec![1; BYTES]).unwrap();
    let file = File::open(path).unwrap();
    file.sync_all().unwrap();
    fadvise(&file, 0, None, Advice::DontNeed).unwrap();

    let before = bytes_requested_from_disk();
    StorageFile::begin_reading(&file);
    let requested = bytes_requested_from_disk() - before;
    assert!(requested > BYTES * 3 / 4, "only {requested} bytes");
}

/// The bytes that this thread has requested from any disk.
fn bytes_requested_from_disk() -> usize {
    let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")).unwrap().parse().unwrap()
}

/// Each value has a page of its own.
#[test]
fn rehearsals_find_the_pages_of_a_request_one_after_another_and_change_nothing() {
    let (store, _directory) = cold_after(|store| {
        let mut nothing = |_: &[u8], _| Ok(None::<kvs_engine::Held>);
        let mut draft = Draft::new(&mut nothing, Limits::default(), 0);
        let mut hash = Hash::open(&mut draft, b"hash").unwrap();
        (0..4).for_each(|field| assert!(hash.insert(&[field], &[b'v'; 1000]).unwrap()));
        // The filler keeps the records in separate segments, and moves them out of the active one.
        for (key, held) in draft.finish().unwrap().changes {
            store.apply_steps(vec![Step::Put(key, held.unwrap())], 0, Limits::default()).unwrap();
            store.set("filler", vec![b'f'; 300_000]).unwrap();
        }
        store.set("filler", vec![b'f'; 300_000]).unwrap();
    });
    let found = std::cell::RefCell::new(None);
    let get_and_change = |draft: &mut Draft<'_>| {
        let Ok(mut hash) = Hash::open(draft, b"hash") else { return };
        *found.borrow_mut() = (0..4).map(|field| hash.get(&[field]).ok().flatten()).collect::<Option<Vec<_>>>();
        if found.borrow().is_some() {
            hash.insert(&[0], b"changed").unwrap();
        }
    };
    let waits = std::iter::from_fn(|| store.rehearse(&get_and_change)).take(10).map(|read| read.run()).count();
    assert_eq!(waits, 5, "one wait for the head, and one for each page");
    assert_eq!(found.take(), Some(vec![vec![b'v'; 1000]; 4]));
    assert!(store.rehearse(&get_and_change).is_none());
    assert_eq!(found.take(), Some(vec![vec![b'v'; 1000]; 4]), "a rehearsal must change nothing");
}
