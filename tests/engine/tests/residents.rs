//! Tests the hot keys that stay decoded: when a key becomes one, its budget, and the bytes that hot keys log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::collection::{List, SortedSet};
use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Backend as _, Clock, KvStore, KvsEngine as _, OpenString, Options, Outcome, Scan};
use kvs_testing::EngineCalls as _;

use crate::contract::collections::expire;
use crate::contract::programs::run;
use crate::format::fixture::EXPIRES_AT;
use crate::paged_strings::{set_paged, text, write};
use crate::support::{content_of, data_files, open_with};

fn options(node_cache_bytes: Option<usize>) -> Options {
    Options { segment_bytes: 1 << 20, compaction_threshold_bytes: u64::MAX, node_cache_bytes, ..Options::default() }
}

fn open(node_cache_bytes: Option<usize>) -> KvStore {
    open_with(&MemoryStorage::new(), &options(node_cache_bytes)).unwrap()
}

fn resident_bytes(store: &KvStore) -> u64 {
    store.stats().resident_bytes
}

fn read_twice(store: &KvStore, key: &str) {
    assert_eq!(store.get(key).unwrap(), store.get(key).unwrap());
}

fn logged(store: &KvStore, change: impl FnOnce()) -> u64 {
    let before = store.stats().appended_bytes;
    change();
    store.stats().appended_bytes - before
}

#[test]
fn only_the_second_read_of_a_long_string_makes_it_a_resident() {
    let store = open(None);
    for _ in 0..3 {
        store.set("short", text(512)).unwrap();
        store.set("long", text(2_000)).unwrap();
        read_twice(&store, "short");
        store.scan(&Scan::default()).unwrap();
        store.backup_storage(&MemoryStorage::new(), &[]).unwrap();
    }
    store.get("long").unwrap();
    assert_eq!(resident_bytes(&store), 0);

    store.get("long").unwrap();
    assert!(resident_bytes(&store) > 2_000);
    store.remove("long").unwrap();
    assert_eq!((resident_bytes(&store), store.get("long").unwrap()), (0, None));
}

#[test]
fn residents_stay_within_half_of_the_cache_and_an_erasure_drops_them() {
    const CACHE_BYTES: usize = 256 * 1024;
    let store = open(Some(CACHE_BYTES));
    for key in (0..2_000).map(|number| number.to_string()) {
        store.set(&*key, text(1_000)).unwrap();
        read_twice(&store, &key);
        assert!(resident_bytes(&store) <= CACHE_BYTES as u64 / 2);
    }
    assert!(resident_bytes(&store) > CACHE_BYTES as u64 / 4);

    store.erase(&|| Ok(())).unwrap();
    assert_eq!(resident_bytes(&store), 0);
}

#[test]
fn a_resident_hides_no_damage_from_a_verification_or_a_read_of_the_record() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options(None)).unwrap();
    store.set("key", vec![b'v'; 2_000]).unwrap();
    read_twice(&store, "key");

    let name = &data_files(&disk)[0];
    let place = content_of(&disk, name).windows(4).position(|window| window == b"vvvv").unwrap();
    disk.open(name).unwrap().write_at(b"w", place as u64).unwrap();
    assert_eq!(store.get("key").unwrap(), Some(vec![b'v'; 2_000]));
    assert!(store.read(b"key", false).is_err() && !store.verify().unwrap().is_sound());
}

#[test]
fn a_session_keeps_its_pages_only_while_it_is_renewed() {
    let store = open(None);
    let is_paged = || store.read(b"session", false).unwrap().unwrap().is_paged();
    let mut time = EXPIRES_AT;
    set_paged(&store, "session", &text(600));

    for length in [2_000, 9_000, 70_000, 70_001, 513] {
        read_twice(&store, "session");
        time += 1;
        assert!(logged(&store, || drop(store.execute(expire("session", time)))) <= 320);
        store.set_until("session", text(length), time).unwrap();
        assert!(is_paged() && store.get("session").unwrap() == Some(text(length)), "{length}");
    }
    store.set_until("session", text(2_000), time).unwrap();
    assert!(!is_paged() && store.verify().unwrap().is_sound());
}

#[test]
fn a_hot_string_keeps_its_summary_until_it_changes() {
    let store = open(None);
    let computations = Arc::new(AtomicU64::new(0));
    let first_byte = || {
        let computations = Arc::clone(&computations);
        let summary = run(&store, move |draft| {
            let compute = |string: &mut OpenString<'_, '_>| {
                computations.fetch_add(1, Ordering::Relaxed);
                string.read(0..1).map(|bytes| bytes[0].into())
            };
            OpenString::open(draft, b"key")?.summary(compute).map(Outcome::Number)
        });
        summary.unwrap()
    };

    store.set("key", vec![1; 9_000]).unwrap();
    assert!((0..10).all(|_| first_byte() == Outcome::Number(1)));
    for byte in [2, 3] {
        write(&store, "key", 0, &[byte]).unwrap();
        assert!((0..10).all(|_| first_byte() == Outcome::Number(byte.into())));
    }
    assert_eq!(computations.load(Ordering::Relaxed), 4);
}

#[test]
fn a_busy_sorted_set_or_list_logs_patches_and_returns_to_its_head_afterwards() {
    type Change = fn(&mut kvs_engine::Draft<'_>, u32) -> kvs_engine::Result<()>;
    let score: Change =
        |draft, step| SortedSet::open(draft, b"key")?.insert(format!("item:{}", step % 90).as_bytes(), step.into());
    let queue: Change = |draft, step| {
        let mut list = List::open(draft, b"key")?;
        list.insert(0, format!("job:{step:08}").as_bytes())?;
        list.remove_range(90..91)
    };

    for change in [score, queue] {
        let time = Arc::new(AtomicU64::new(1));
        let read = Arc::clone(&time);
        let clock = Clock::new(move || read.load(Ordering::Relaxed));
        let store = open_with(&MemoryStorage::new(), &Options { clock, ..options(None) }).unwrap();
        let change_after = |pause_ms, step| {
            time.fetch_add(pause_ms, Ordering::Relaxed);
            logged(&store, || drop(run(&store, move |draft| change(draft, step).map(|()| Outcome::Done)).unwrap()))
        };
        let head_bytes = || store.read(b"key", true).unwrap().unwrap().value.len();

        (0..200).for_each(|step| _ = change_after(10, step));
        let mean_bytes = (200..400).map(|step| change_after(10, step)).sum::<u64>() / 200;
        assert!(mean_bytes < 800 && head_bytes() < 200, "{mean_bytes} bytes, and a head of {}", head_bytes());
        assert!(store.verify().unwrap().is_sound());

        change_after(2_000, 400);
        assert!(head_bytes() > 1_024 && store.verify().unwrap().is_sound());
    }
}
