//! Tests long strings that are stored in pages: their bytes, their cost in the log, every reader, crashes and damage.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_engine::backup::restore_storage;
use kvs_engine::cache::{Cache, Unexpiring};
use kvs_engine::collection::{List, copy, rename};
use kvs_engine::repair::plan_storage;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::verify::{FindingKind, verify_storage};
use kvs_engine::{
    Action, Backend as _, Clock, Draft, Entry, Error, Expected, Kind, KvStore, KvsEngine as _, Limits, Measure,
    Mutation, OpenString, Operation, Options, Outcome, Result, Scan, dump,
};
use kvs_testing::EngineCalls as _;
use kvs_testing::sized;

use crate::collections::{missing, repair, version};
use crate::contract::collections::{expire, sweep};
use crate::contract::programs::run;
use crate::format::fixture::EXPIRES_AT;
use crate::support::recording::{Player, Recording};
use crate::support::{Random, content_of, copy_when_prepared, open_with, tiny, used_bytes, wait_until};

const PART_BYTES: usize = 4096;

/// Text in which each place differs from the same place of the other parts.
pub(crate) fn text(length: usize) -> Vec<u8> {
    (0..).flat_map(|number| format!("\"é{number}\",").into_bytes()).take(length).collect()
}

pub(crate) fn write(store: &KvStore, key: &'static str, offset: usize, bytes: &[u8]) -> Result<Outcome> {
    let bytes = bytes.to_vec();
    run(store, move |draft| {
        let mut string = OpenString::open(draft, key.as_bytes())?;
        string.write(offset, &bytes)?;
        string.save().map(|()| Outcome::Done)
    })
}

/// Stores a string that expires at [`EXPIRES_AT`], and turns it into pages.
pub(crate) fn set_paged(store: &KvStore, key: &str, value: &[u8]) {
    store.set_until(key, value, EXPIRES_AT - 1).unwrap();
    store.execute(expire(key, EXPIRES_AT)).unwrap();
}

fn update(key: &str, action: Action) -> Operation {
    Operation::Update { key: key.into(), condition: Expected::Anything, action }
}

fn append(key: &str, bytes: &[u8]) -> Operation {
    update(key, Action::Append { value: bytes.to_vec() })
}

fn is_paged(store: &KvStore, key: &str) -> bool {
    store.read(key.as_bytes(), false).unwrap().unwrap().is_paged()
}

/// The number of pages and trash records.
fn internal_keys(store: &KvStore) -> usize {
    store.scan_stored(&Scan { values: false, ..Scan::default() }, true).unwrap().0.entries.len()
}

fn shown(store: &KvStore, key: &str) -> Option<Vec<u8>> {
    let mut shown = None;
    store.show_values(&[key.as_bytes()], &mut |value| shown.replace(value.unwrap().to_vec()).is_none());
    shown
}

fn roomy() -> Options {
    Options { segment_bytes: 256 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

#[test]
fn only_a_change_of_a_part_or_of_an_existing_expiry_needs_the_new_format() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &roomy()).unwrap();
    store.set("first expiry", text(10_000)).unwrap();
    store.execute(expire("first expiry", EXPIRES_AT)).unwrap();
    set_paged(&store, "short", &text(512));
    store.execute(append("one part", &text(PART_BYTES))).unwrap();
    assert_eq!((version(&disk), internal_keys(&store)), (4, 0));

    store.execute(append("one part", b"!")).unwrap();
    store.execute(expire("first expiry", EXPIRES_AT + 1)).unwrap();
    assert!(is_paged(&store, "one part") && is_paged(&store, "first expiry"));
    assert_eq!((version(&disk.after_power_loss(|| false)), internal_keys(&store)), (11, 5));
}

#[test]
fn a_store_without_journals_keeps_its_version() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { journals: Some(false), ..roomy() }).unwrap();
    set_paged(&store, "key", &text(10_000));
    store.execute(append("key", b"!")).unwrap();
    assert_eq!((version(&disk), store.get("key").unwrap()), (4, Some([&text(10_000)[..], b"!"].concat())));
}

#[test]
fn a_change_logs_only_the_head_and_the_pages_that_it_touches() {
    let store = open_with(&MemoryStorage::new(), &roomy()).unwrap();
    let logged = |change: &dyn Fn() -> Result<Outcome>| {
        let before = store.stats().appended_bytes;
        change().unwrap();
        store.stats().appended_bytes - before
    };
    for length in [5_000, 20_000, 60_000, 100_000, 1_000_000] {
        set_paged(&store, "key", &text(length));
        assert!(logged(&|| store.execute(expire("key", EXPIRES_AT + 1))) <= 320, "{length}");
        assert!(logged(&|| write(&store, "key", length / 2, b"x")) <= 6_500, "{length}");
        assert!(logged(&|| store.execute(append("key", b"0123456789"))) <= 8_500, "{length}");
    }
    assert!(logged(&|| write(&store, "bitmap", 250 * PART_BYTES, b"\x01")) <= 3_000, "zeros need no pages");
}

#[test]
fn random_writes_and_reads_around_the_borders_of_parts_match_a_model() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { node_cache_bytes: Some(16 * 1024), ..roomy() }).unwrap();
    let mut random = Random::new(1);
    for parts in [3, 20, 250] {
        let mut model = Vec::new();
        for step in 1..=sized(150, 1_000, 10_000) {
            let mut place = || (random.index(parts) * PART_BYTES + random.index(5)).saturating_sub(2);
            let (offset, start) = (place(), place());
            let length = [0, 1, 2, 700, PART_BYTES, 2 * PART_BYTES + 1][random.index(6)];
            let bytes = if random.one_in(3) { vec![0; length] } else { text(length + step).split_off(step) };
            write(&store, "key", offset, &bytes).unwrap();
            model.resize(model.len().max(offset + length), 0);
            model[offset..offset + length].copy_from_slice(&bytes);

            let read = run(&store, move |draft| {
                OpenString::open(draft, b"key")?.read(start..start + length).map(Some).map(Outcome::Value)
            });
            let expected = model.iter().skip(start).take(length).copied().collect();
            assert!(read == Ok(Outcome::Value(Some(expected))), "{parts} parts, step {step}");
        }
        assert!(store.get("key").unwrap() == Some(model.clone()) && shown(&store, "key") == Some(model));
        assert_eq!(store.verify().unwrap().findings, []);

        store.remove("key").unwrap();
        sweep(&store);
        assert_eq!(internal_keys(&store), 0);
    }
}

#[test]
fn every_reader_and_every_copy_has_a_string() {
    for length in [10_000, 100_000] {
        let [disk, backup, restored] = std::array::from_fn(|_| MemoryStorage::new());
        let store = open_with(&disk, &roomy()).unwrap();
        let value = text(length);
        set_paged(&store, "key", &value);
        assert_eq!(run(&store, |draft| List::open(draft, b"key").map(|_| Outcome::Done)), Err(Error::WrongType));
        assert_eq!(store.database_stats().unwrap()[0].keys_by_kind, [1, 0, 0, 0, 0, 0]);
        let version = Expected::Version(store.version(b"key").unwrap());
        for condition in [version, Expected::Value(value.clone())] {
            let read = Operation::Update { key: b"key".into(), condition, action: Action::ReadExpiry };
            assert_eq!(store.execute(read), Ok(Outcome::ExpiresAt(Some(EXPIRES_AT))));
        }

        store.compact().unwrap();
        store.backup_storage(&backup, &[]).and_then(|_| store.close()).unwrap();
        restore_storage(&backup, &restored).unwrap();
        let entry = Entry { key: b"key".into(), value: Some(value.clone()), expires_at: Some(EXPIRES_AT) };
        assert!(salvaged(&disk) == dump::line_of(&entry));
        let (lost, repaired) = repair(&disk);
        assert_eq!(lost, []);

        let read_only = KvStore::open_storage_to_read(Arc::new(backup), roomy()).unwrap();
        for store in [open_with(&disk, &roomy()).unwrap(), open_with(&restored, &roomy()).unwrap(), read_only, repaired]
        {
            assert!(is_paged(&store, "key") && store.value_bytes_at_most(b"key") >= length);
            assert!(store.get("key").unwrap() == entry.value && shown(&store, "key") == entry.value);
            assert!(Vec::from_iter(store.entries("")) == [Ok(entry.clone())]);
            assert_eq!(store.scan_kinds(None, &Scan { values: false, ..Scan::default() }).unwrap().1, [Kind::String]);
            let mut lines = Vec::new();
            assert!(dump::write_lines(&store, b"", &mut lines) == Ok(1) && lines == dump::line_of(&entry));
        }
    }
}

/// The dump of what a repair saves.
fn salvaged(disk: &MemoryStorage) -> Vec<u8> {
    let mut lines = Vec::new();
    let mut keep = |line: &[u8]| {
        lines.extend_from_slice(line);
        Ok(())
    };
    plan_storage(Arc::new(disk.clone())).unwrap().dump(&mut keep).unwrap();
    lines
}

#[test]
fn readers_without_a_round_never_see_half_of_a_write() {
    let store = open_with(&MemoryStorage::new(), &roomy()).unwrap();
    let length = 3 * PART_BYTES;
    write(&store, "key", 0, &vec![1; length]).unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            (2..=u8::MAX).for_each(|byte| drop(write(&store, "key", 0, &vec![byte; length])));
            is_done.store(true, Ordering::SeqCst);
        });
        while !is_done.load(Ordering::SeqCst) {
            let scanned = store.entries("").next().unwrap().unwrap().value;
            for value in (0..20).filter_map(|_| shown(&store, "key")).chain(scanned) {
                assert!(value == vec![value[0]; length]);
            }
        }
    });
    assert!(shown(&store, "key") == Some(vec![u8::MAX; length]));
}

#[test]
fn a_replaced_removed_or_expired_string_leaves_no_page() {
    let now = Arc::new(AtomicU64::new(1));
    let time = Arc::clone(&now);
    let clock = Clock::new(move || time.load(Ordering::SeqCst));
    let store = open_with(&MemoryStorage::new(), &Options { clock, ..roomy() }).unwrap();
    let replace = |with: fn(&mut Draft<'_>, &[u8], &[u8]) -> Result<()>| {
        store.set("short", "value").unwrap();
        run(&store, move |draft| with(draft, b"short", b"key").map(|()| Outcome::Done)).unwrap();
    };
    let ends: [&dyn Fn(); 8] = [
        &|| store.set("key", "short").unwrap(),
        &|| store.remove("key").unwrap(),
        &|| assert!(store.take("key").unwrap().is_some()),
        &|| store.write_batch(vec![Mutation::Remove { key: b"key".into() }]).unwrap(),
        &|| replace(rename),
        &|| replace(copy),
        &|| assert_eq!(store.execute(expire("key", 1)), Ok(Outcome::Stored(true))),
        &|| {
            store.execute(expire("key", now.load(Ordering::SeqCst) + 1)).unwrap();
            wait_until("the idle key is removed", || {
                now.fetch_add(1_000, Ordering::SeqCst);
                store.read(b"key", false) == Ok(None)
            });
        },
    ];
    for (number, end) in ends.iter().enumerate() {
        for length in [10_000, 100_000] {
            set_paged(&store, "key", &text(length));
            assert!(is_paged(&store, "key"));
            end();
            sweep(&store);
            assert_eq!(internal_keys(&store), 0, "end {number}, {length} bytes");
        }
    }
}

/// Only the journal of a busy string has the new lengths of its parts, and the trash needs no journal.
#[test]
fn the_trash_of_a_busy_string_is_sound() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &roomy()).unwrap();
    set_paged(&store, "key", &text(100_000));
    for _ in 0..100 {
        store.execute(append("key", b"more")).unwrap();
    }

    store.remove("key").unwrap();
    assert_eq!(verify_storage(&copy_when_prepared(&disk)).unwrap().findings, []);
}

#[test]
fn an_evicted_string_leaves_no_page_although_lists_are_kept() {
    let keeps = Arc::new(|_, _: &[u8], kind| kind == Kind::List);
    let cache = Cache { databases: vec![0], keeps: Some(keeps), max_data_bytes: Some(100_000), ..Cache::default() };
    let options = Options { segment_bytes: 32 * 1024, cache: Some(cache), ..Options::default() };
    let store = open_with(&MemoryStorage::new(), &options).unwrap();
    for number in 0..40 {
        store.execute(append(&number.to_string(), &text(10_000))).unwrap();
    }
    wait_until("the cache is evicted with its pages", || {
        let keys = usize::try_from(store.count(None).unwrap()).unwrap();
        keys < 10 && internal_keys(&store) == 3 * keys
    });
}

#[test]
fn an_eviction_counts_the_pages_of_the_strings_that_it_takes() {
    const KEYS: u64 = 100;
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    (0..KEYS).for_each(|key| set_paged(&store, &key.to_string(), &[b'x'; 10_000]));
    // These heads share a segment, which the last key seals.
    (0..KEYS).for_each(|key| drop(store.execute(expire(&key.to_string(), EXPIRES_AT + 1))));
    store.set("other", [b'x'; 70_000]).unwrap();
    let max_data_bytes = store.stats().live_bytes - 10_000;
    drop(store);

    let cache = Cache { databases: vec![0], max_data_bytes: Some(max_data_bytes), ..Cache::default() };
    let store = open_with(&disk, &Options { cache: Some(cache), ..options }).unwrap();
    wait_until("the cache fits", || store.stats().live_bytes <= max_data_bytes);
    assert!(store.count(None).unwrap() > KEYS * 8 / 10, "{:?} keys are left", store.count(None));
}

#[test]
fn pages_count_towards_the_memory_of_the_index() {
    let cache = Cache { databases: vec![0], max_keys: Some(100), ..Cache::default() };
    let options = Options { segment_bytes: 32 * 1024, cache: Some(cache), ..Options::default() };
    let store = open_with(&MemoryStorage::new(), &options).unwrap();
    (0..50).for_each(|key| drop(store.execute(append(&key.to_string(), &text(10_000))).unwrap()));
    wait_until("a key and its three pages count as four", || store.count(None).unwrap() <= 25);
}

#[test]
fn a_paged_string_without_an_expiry_is_evicted_only_under_a_prefix() {
    let unexpiring = Unexpiring::KeptExceptStrings(vec![b"view:".to_vec()]);
    let cache = Cache { databases: vec![0], unexpiring, max_data_bytes: Some(100_000), ..Cache::default() };
    let options = Options { segment_bytes: 32 * 1024, cache: Some(cache), ..Options::default() };
    let store = open_with(&MemoryStorage::new(), &options).unwrap();
    store.execute(append("log", &text(10_000))).unwrap();
    for number in 0..40 {
        store.execute(append(&format!("view:{number}"), &text(10_000))).unwrap();
    }
    wait_until("the views are evicted", || store.count(None).unwrap() < 10);
    assert!(is_paged(&store, "log"));
}

#[test]
fn the_longest_value_can_be_paged_and_can_not_grow() {
    let limits = Limits { value_bytes: 16 << 20, ..Limits::default() };
    let store = open_with(&MemoryStorage::new(), &Options { limits, ..roomy() }).unwrap();
    set_paged(&store, "key", &vec![b'x'; limits.value_bytes]);
    assert!(is_paged(&store, "key"));
    assert!(matches!(store.execute(append("key", b"x")), Err(Error::TooLarge { what: Measure::Value, .. })));
}

#[test]
fn a_full_disk_converts_no_string_refuses_a_part_and_allows_a_new_expiry() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { segment_bytes: 128 * 1024, ..roomy() }).unwrap();
    set_paged(&store, "paged", &text(5_000));
    store.set_until("whole", text(5_000), EXPIRES_AT).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk)));
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 70 * 1024]).unwrap());
    wait_until("the disk is full", || store.stats().read_only);

    assert_eq!(store.execute(append("paged", b"x")), Err(Error::NoSpace));
    for key in ["paged", "whole"] {
        let renewed = run(&store, move |draft| {
            draft.may_use_reserve(true);
            draft.apply(expire(key, EXPIRES_AT + 1))
        });
        assert_eq!((renewed, is_paged(&store, key)), (Ok(Outcome::Stored(true)), key == "paged"));
    }
    store.remove("paged").unwrap();
}

#[test]
fn a_power_loss_at_any_call_leaves_the_old_value_or_the_new_one() {
    let recording = Recording::new(MemoryStorage::new());
    let options = Options { segment_bytes: 32 * 1024, ..tiny() };
    let store = KvStore::open_storage(Arc::new(recording.clone()), options.clone()).unwrap();
    let changes: [&dyn Fn() -> Result<Outcome>; 9] = [
        &|| store.set_until("key", text(10_000), EXPIRES_AT).map(|()| Outcome::Done),
        &|| store.execute(expire("key", EXPIRES_AT + 1)),
        &|| store.execute(append("key", &text(3_000))),
        &|| write(&store, "key", PART_BYTES - 1, &text(PART_BYTES + 2)),
        &|| store.set("key", text(70_000)).map(|()| Outcome::Done),
        &|| store.execute(append("key", b"converted")),
        &|| write(&store, "key", 0, &[0; PART_BYTES]),
        &|| write(&store, "key", 200_000, b"far"),
        &|| store.remove("key").map(|()| Outcome::Done),
    ];
    // Each state, and the number of calls before its acknowledgement.
    let mut states = vec![(Vec::new(), recording.notes().len())];
    for change in changes {
        change().unwrap();
        states.push((Vec::from_iter(store.entries("")), recording.notes().len()));
    }
    sweep(&store);

    let mut random = Random::new(1);
    let mut player = Player::new(MemoryStorage::new());
    for (call, note) in recording.notes().iter().enumerate() {
        let acknowledged = states.partition_point(|(_, calls)| *calls <= call + 1);
        if !player.play(note) || acknowledged == 0 {
            continue;
        }
        let state = player.disk.after_power_loss(|| random.one_in(2));
        let report = verify_storage(&state).unwrap();
        assert!(
            report.is_sound() && report.findings.iter().all(|it| it.kind != FindingKind::LeakedPages),
            "{report:?}"
        );
        let found = Vec::from_iter(open_with(&state, &options).unwrap().entries(""));
        assert!(states[acknowledged - 1..].iter().take(2).any(|(entries, _)| *entries == found), "call {call}");
    }
}

#[test]
fn a_damaged_page_costs_only_its_key_and_verify_names_it() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &roomy()).unwrap();
    write(&store, "damaged", 0, &[&text(5_000)[..], b"needle", &text(5_000)].concat()).unwrap();
    set_paged(&store, "intact", &text(10_000));
    let offset = content_of(&disk, "00000001.log").windows(6).position(|bytes| bytes == b"needle").unwrap();
    disk.flip_bit("00000001.log", offset as u64 * 8);

    assert!(matches!(store.get("damaged"), Err(Error::Corruption { .. })) && shown(&store, "damaged").is_none());
    assert!(store.get("intact").unwrap() == Some(text(10_000)));
    store.close().unwrap();
    let report = verify_storage(&disk).unwrap();
    assert!(
        !report.is_sound() && report.findings[0].reason.contains(r#"a page of the string "damaged""#),
        "{report:?}"
    );

    let (lost, repaired) = repair(&disk);
    assert_eq!((lost, repaired.count(None)), (vec![missing("damaged"); 2], Ok(1)));
    assert!(repaired.get("intact").unwrap() == Some(text(10_000)));
}
