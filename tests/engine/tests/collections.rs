//! Tests how the engines store collections: the format version, crashes, the full disk, a group's steps and the tools.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::backup::restore_storage;
use kvs_engine::collection::{List, rename};
use kvs_engine::repair::{KeyLoss, Then, plan_storage};
use kvs_engine::storage::MemoryStorage;
use kvs_engine::verify::{FindingKind, Report, verify_storage};
use kvs_engine::{
    Backend as _, Clock, Draft, Error, Held, Kind, KvStore, KvsEngine as _, Limits, Operation, Options, Outcome, Step,
};
use kvs_testing::FlushCalls as _;

use crate::contract::collections::{
    KINDS, MANY, add, contents_of, expire, fill, fill_with_group, filled, pages_of, sweep,
};
use crate::contract::field_times::{await_removal, expire_fields, fill_with_times};
use crate::contract::programs::run;
use crate::format::fixture::manifest_of;
use crate::support::{Random, content_of, open_with, tiny, used_bytes, wait_until};

pub(crate) fn version(disk: &MemoryStorage) -> u64 {
    manifest_of(&disk.after_kill())["version"].as_u64().unwrap()
}

fn kinds_of(report: &Report) -> Vec<FindingKind> {
    report.findings.iter().map(|finding| finding.kind).collect()
}

/// Repairs a closed store, and checks that the copy has no finding. Returns the lost keys and the copy.
pub(crate) fn repair(disk: &MemoryStorage) -> (Vec<KeyLoss>, KvStore) {
    let (plan, copy) = (plan_storage(Arc::new(disk.clone())).unwrap(), MemoryStorage::new());
    assert_eq!(plan.save_into_storage(Arc::new(copy.clone())).unwrap().keys, plan.saved_keys);
    assert_eq!(verify_storage(&copy).unwrap().findings, []);
    (plan.losses.iter().flat_map(|loss| loss.keys.clone()).collect(), open_with(&copy, &tiny()).unwrap())
}

pub(crate) fn missing(key: &str) -> KeyLoss {
    KeyLoss { key: key.to_owned(), was_removal: false, then: Then::Missing }
}

/// Changes a key behind the back of its collection.
fn apply(store: &KvStore, step: Step) {
    store.apply_steps(vec![step], 0, Limits::default()).unwrap();
    store.flush().unwrap();
}

#[test]
fn the_first_collection_raises_the_version_and_every_copy_keeps_all_types() {
    let [disk, backup, restored] = std::array::from_fn(|_| MemoryStorage::new());
    let store = open_with(&disk, &tiny()).unwrap();
    run(&store, |draft| List::open(draft, b"missing")?.range(0..0).map(|_| Outcome::Done)).unwrap();
    assert_eq!((store.trash(1), version(&disk)), (Ok(Vec::new()), 3));
    fill(&store, b"small", Kind::Set, 1);
    assert_eq!(version(&disk.after_power_loss(|| false)), 6);
    for kind in KINDS {
        fill(&store, kind.name().as_bytes(), kind, MANY);
    }
    fill(&store, b"in the trash", Kind::SortedSet, MANY);
    store.remove("in the trash").unwrap();
    store.compact().unwrap();
    assert_eq!(store.verify().unwrap().findings, []);
    store.backup_storage(&backup, &[]).unwrap();
    store.close().unwrap();
    restore_storage(&backup, &restored).unwrap();
    let (lost, repaired) = repair(&disk);
    assert_eq!(lost, []);
    let copies = [disk, backup, restored].map(|copy| {
        assert_eq!(verify_storage(&copy).unwrap().findings, []);
        open_with(&copy, &tiny()).unwrap()
    });
    for copy in copies.iter().chain([&repaired]) {
        assert_eq!((copy.stats().keys, contents_of(copy, b"small")), (6, filled(Kind::Set, 1)));
        for kind in KINDS {
            assert_eq!(contents_of(copy, kind.name().as_bytes()), filled(kind, MANY));
        }
    }
}

#[test]
fn a_power_loss_between_compactions_and_sweeps_loses_no_element_and_leaks_no_page() {
    let (mut disk, mut random) = (MemoryStorage::new(), Random::new(1));
    for kind in KINDS {
        let store = open_with(&disk, &tiny()).unwrap();
        store.clear().unwrap();
        for first in (0..MANY).step_by(20) {
            let add_some = move |draft: &mut Draft<'_>| {
                (first..first + 20).try_for_each(|number| add(draft, b"key", kind, number)).map(|()| Outcome::Done)
            };
            run(&store, add_some).unwrap();
            if first == MANY / 2 {
                sweep(&store);
            }
        }
        disk = disk.after_power_loss(|| random.below(2) == 0);
        let report = verify_storage(&disk).unwrap();
        assert!(report.is_sound() && !kinds_of(&report).contains(&FindingKind::LeakedPages), "{report:?}");
        assert_eq!(contents_of(&open_with(&disk, &tiny()).unwrap(), b"key"), filled(kind, MANY));
    }
}

#[test]
fn a_full_disk_refuses_a_push_and_allows_pops_removals_and_sweeps() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 128 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    fill(&store, b"queue", Kind::List, MANY);
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk)));
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 70 * 1024]).unwrap());
    wait_until("the disk is full", || store.stats().read_only);

    assert_eq!(
        run(&store, |draft| add(draft, b"queue", Kind::List, MANY).map(|()| Outcome::Done)),
        Err(Error::NoSpace)
    );
    assert_eq!(store.set("queue", "value"), Err(Error::NoSpace));
    let pop = |draft: &mut Draft<'_>| {
        draft.may_use_reserve(true);
        List::open(draft, b"queue")?.remove_range(u64::from(MANY) - 1..MANY.into()).map(|()| Outcome::Done)
    };
    assert_eq!(run(&store, pop), Ok(Outcome::Done));
    assert_eq!(contents_of(&store, b"queue"), filled(Kind::List, MANY - 1));
    store.remove("queue").unwrap();
    sweep(&store);
}

/// Opens a store that compacts only on request. Also returns the time of its clock.
fn open_with_clock(disk: &MemoryStorage) -> (KvStore, Arc<AtomicU64>) {
    let now = Arc::new(AtomicU64::new(1));
    let time = Arc::clone(&now);
    let clock = Clock::new(move || time.load(Ordering::SeqCst));
    let options =
        Options { segment_bytes: 128 * 1024, compaction_threshold_bytes: u64::MAX, clock, ..Options::default() };
    (open_with(disk, &options).unwrap(), now)
}

#[test]
fn idle_fields_expire_after_a_compaction_has_moved_their_head() {
    let (store, now) = open_with_clock(&MemoryStorage::new());
    fill_with_times(&store, b"hash", 1..MANY, 10);
    store.compact().unwrap();
    await_removal(&store, &now);
    assert_eq!(contents_of(&store, b"hash"), filled(Kind::Hash, 1));
}

#[test]
fn a_full_disk_refuses_a_new_time_and_lets_fields_expire() {
    let disk = MemoryStorage::new();
    let (store, now) = open_with_clock(&disk);
    fill_with_times(&store, b"hash", 1..50, 10);
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk)));
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 70 * 1024]).unwrap());
    wait_until("the disk is full", || store.stats().read_only);

    assert_eq!(expire_fields(&store, b"hash", 0..1, 10), Err(Error::NoSpace));
    await_removal(&store, &now);
    assert_eq!(contents_of(&store, b"hash"), filled(Kind::Hash, 1));
}

/// Each pop rewrites pages, so a long queue needs much more than the reserve. Compactions must reclaim that space.
#[test]
fn a_queue_that_has_filled_the_disk_drains() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_bytes_per_second: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk) + 256 * 1024));
    let push = |draft: &mut Draft<'_>| {
        let mut queue = List::open(draft, b"queue")?;
        (0..20).try_for_each(|_| queue.insert(0, &[b'x'; 400])).map(|()| Outcome::Done)
    };
    let pushes = (0..).take_while(|_| run(&store, push).is_ok()).count();
    assert!(pushes > 10, "{pushes} pushes");
    let pop = |draft: &mut Draft<'_>| {
        draft.may_use_reserve(true);
        List::open(draft, b"queue")?.remove_range(0..1).map(|()| Outcome::Done)
    };
    for _ in 0..pushes * 20 {
        wait_until("a compaction has made room for a pop", || run(&store, pop).is_ok());
    }
    assert_eq!(store.count(None), Ok(0));
    wait_until("pushes are accepted again", || run(&store, push).is_ok());
}

#[test]
fn a_member_applies_the_effects_of_a_leader_and_adds_no_trash() {
    let store = open_with(&MemoryStorage::new(), &tiny()).unwrap();
    let mut source = |key: &[u8], wants_value| store.read(key, wants_value);
    let mut draft = Draft::new(&mut source, Limits::default(), 0);
    (0..MANY).for_each(|number| add(&mut draft, b"key", Kind::Hash, number).unwrap());
    let changes = draft.finish().unwrap().changes;
    let steps = changes.iter().cloned().map(|(key, held)| Step::Put(key, held.unwrap())).collect();
    assert_eq!(store.apply_steps(steps, 0, Limits::default()).unwrap().1.changes, changes);
    store.kick();
    assert_eq!(contents_of(&store, b"key"), filled(Kind::Hash, MANY));

    let steps = [expire("key", 5), Operation::Remove { key: b"key".to_vec() }];
    let [_, (_, effects)] = [(0, 0), (1, 9)].map(|(step, now)| {
        store.apply_steps(vec![Step::Operation(steps[step].clone())], now, Limits::default()).unwrap()
    });
    assert_eq!((effects.changes, effects.expired), (vec![(b"key".to_vec(), None)], vec![b"key".to_vec()]));
}

#[test]
fn verify_finds_broken_collections_and_leaked_pages_and_repair_drops_them() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { clock: Clock::new(|| 0), ..tiny() }).unwrap();
    for key in ["intact", "leaked", "broken", "expired"] {
        fill(&store, key.as_bytes(), Kind::List, MANY);
    }
    store.execute(expire("expired", 5)).unwrap();
    assert_eq!(
        verify_storage(&disk.after_kill())
            .unwrap()
            .findings
            .iter()
            .find(|found| found.kind == FindingKind::LeakedPages),
        None
    );

    apply(&store, Step::Put(b"leaked".to_vec(), Held::new(Vec::new(), None)));
    let report = verify_storage(&disk.after_kill()).unwrap();
    assert!(report.is_sound() && kinds_of(&report).contains(&FindingKind::LeakedPages), "{report:?}");

    apply(&store, Step::Operation(Operation::Remove { key: pages_of(&store, b"broken").remove(1) }));
    assert_eq!(kinds_of(&store.verify().unwrap()), [FindingKind::BrokenCollection]);
    store.close().unwrap();
    let report = verify_storage(&disk).unwrap();
    assert_eq!(kinds_of(&report), [FindingKind::BrokenCollection, FindingKind::LeakedPages]);
    assert!(!report.is_sound() && report.findings[0].reason.starts_with(r#"the list "broken" is broken: page "#));

    let (lost, repaired) = repair(&disk);
    assert_eq!((lost, repaired.count(None)), (vec![missing("broken")], Ok(2)));
    assert_eq!(contents_of(&repaired, b"intact"), filled(Kind::List, MANY));
}

#[test]
fn repair_reports_a_damaged_page_under_the_key_of_its_collection() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options::default()).unwrap();
    fill(&store, b"jobs", Kind::List, MANY);
    fill(&store, b"small", Kind::Set, 1);
    store.close().unwrap();
    let offset = content_of(&disk, "00000001.log").windows(13).position(|bytes| bytes == b"element 00100").unwrap();
    disk.flip_bit("00000001.log", offset as u64 * 8);

    let (lost, repaired) = repair(&disk);
    assert_eq!((lost, repaired.count(None)), (vec![missing("jobs"); 2], Ok(1)));
    let mut salvaged = Vec::new();
    let mut keep = |line: &[u8]| {
        salvaged.push(String::from_utf8_lossy(line).into_owned());
        Ok(())
    };
    plan_storage(Arc::new(disk)).unwrap().dump(&mut keep).unwrap();
    assert_eq!(salvaged, ["{\"key\":\"small\",\"type\":\"set\",\"elements\":[\"element 00000 \"]}\n"]);
}

/// If the removal of the old name is lost, removing either key would destroy the other one.
#[test]
fn repair_leaves_shared_pages_to_the_newer_key() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options::default()).unwrap();
    fill(&store, b"old", Kind::Hash, MANY);
    let head = store.read(b"old", true).unwrap().unwrap();
    run(&store, |draft| rename(draft, b"old", b"new").map(|()| Outcome::Done)).unwrap();
    apply(&store, Step::Put(b"old".to_vec(), head));
    store.execute(expire("new", u64::MAX / 2)).unwrap();
    store.close().unwrap();
    assert_eq!(kinds_of(&verify_storage(&disk).unwrap()), [FindingKind::BrokenCollection]);

    let (lost, repaired) = repair(&disk);
    assert_eq!((lost, contents_of(&repaired, b"new")), (vec![missing("old")], filled(Kind::Hash, MANY)));
}

/// Programs without collections refuse a sled directory that has an unknown `.log` file.
#[cfg(feature = "sled")]
#[test]
fn sled_marks_its_directory_at_the_first_collection_and_the_first_group() {
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("collections-need-a-newer-version.log");
    let engine = kvs_engine::SledEngine::open(directory.path()).unwrap();
    engine.set("string", "value").unwrap();
    assert!(!marker.exists());
    fill(&engine, b"stream", Kind::Stream, 1);
    let of_groups = directory.path().join("groups-need-a-newer-version.log");
    assert!(marker.exists() && !of_groups.exists());
    fill_with_group(&engine, b"with a group", 1);
    assert!(of_groups.exists());
}
