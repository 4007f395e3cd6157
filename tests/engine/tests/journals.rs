//! Tests the journals of busy collections in the engine `kvs`: the format version, crashes, damage and the full disk.

use std::sync::Arc;

use kvs_engine::backup::restore_storage;
use kvs_engine::collection::{List, Retire};
use kvs_engine::storage::MemoryStorage;
use kvs_engine::verify::{FindingKind, verify_storage};
use kvs_engine::{Backend as _, Draft, Error, Kind, KvStore, KvsEngine as _, Options, Outcome, Program as _, Result};
use kvs_testing::sized;

use crate::collections::{missing, repair, version};
use crate::contract::collections::{KINDS, MANY, add, contents_of, fill, fill_busily, filled, pages_of};
use crate::contract::programs::run;
use crate::support::recording::{Player, Recording};
use crate::support::{Random, content_of, open_with, tiny, used_bytes, wait_until};

fn push(store: &KvStore, kind: Kind, number: u32) -> Result<Outcome> {
    run(store, move |draft| add(draft, b"key", kind, number).map(|()| Outcome::Done))
}

fn retire(store: &KvStore) -> Result<Outcome> {
    run(store, |draft| Retire { key: b"key".into() }.run(draft))
}

fn records(store: &KvStore) -> usize {
    pages_of(store, b"key").iter().filter(|key| key.windows(5).any(|part| part == b"/log/")).count()
}

#[test]
fn the_first_journal_raises_the_version_and_every_copy_keeps_its_patches() {
    for kind in KINDS {
        let [disk, backup, restored] = std::array::from_fn(|_| MemoryStorage::new());
        let store = open_with(&disk, &tiny()).unwrap();
        fill_busily(&store, b"key", kind, MANY);
        assert!(version(&disk.after_power_loss(|| false)) == 9 && records(&store) > 0);
        store.compact().unwrap();
        assert_eq!(store.verify().unwrap().findings, []);
        store.backup_storage(&backup, &[]).and_then(|_| store.close()).unwrap();
        restore_storage(&backup, &restored).unwrap();
        let (lost, repaired) = repair(&disk);
        assert_eq!((lost, verify_storage(&disk).unwrap().findings), (vec![], vec![]));
        for copy in [disk, backup, restored].map(|copy| open_with(&copy, &tiny()).unwrap()).iter().chain([&repaired]) {
            assert_eq!(contents_of(copy, b"key"), filled(kind, MANY));
        }
    }
}

#[test]
fn a_store_without_journals_keeps_its_version() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { journals: Some(false), ..tiny() }).unwrap();
    fill_busily(&store, b"key", Kind::SortedSet, MANY);
    assert_eq!((version(&disk), contents_of(&store, b"key")), (6, filled(Kind::SortedSet, MANY)));
}

/// The small cache makes most rounds retire a record.
#[test]
fn a_power_loss_at_any_call_leaves_a_whole_collection_with_all_acknowledged_elements() {
    let (kind, recording, mut random) = (Kind::SortedSet, Recording::new(MemoryStorage::new()), Random::new(1));
    let options = Options { node_cache_bytes: Some(64 * 1024), ..tiny() };
    let store = KvStore::open_storage(Arc::new(recording.clone()), options.clone()).unwrap();
    fill(&store, b"key", kind, MANY);
    // The number of calls before each acknowledgement.
    let mut calls = vec![recording.notes().len()];
    for number in MANY..MANY + 100 {
        push(&store, kind, number).unwrap();
        calls.push(recording.notes().len());
        if number % 40 == 39 {
            assert!(records(&store) > 0 && retire(&store).is_ok() && records(&store) == 0);
        }
    }
    let mut player = Player::new(MemoryStorage::new());
    for (call, note) in recording.notes().iter().enumerate() {
        let acknowledged = u32::try_from(calls.partition_point(|before| *before <= call + 1)).unwrap();
        if !player.play(note) || acknowledged == 0 || !random.one_in(sized(10, 2, 1)) {
            continue;
        }
        let state = player.disk.after_power_loss(|| random.one_in(2));
        let report = verify_storage(&state).unwrap();
        assert!(
            report.is_sound() && report.findings.iter().all(|it| it.kind != FindingKind::LeakedPages),
            "{report:?}"
        );
        let found = contents_of(&open_with(&state, &options).unwrap(), b"key");
        assert!(
            [acknowledged - 1, acknowledged].iter().any(|added| found == filled(kind, MANY + added)),
            "call {call}"
        );
    }
}

#[test]
fn a_flipped_bit_in_a_patch_is_found_and_repair_drops_its_collection() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &Options { segment_bytes: 64 * 1024, ..Options::default() }).unwrap();
    fill_busily(&store, b"key", Kind::List, MANY);
    fill(&store, b"small", Kind::Set, 1);
    store.close().unwrap();
    let (log, patch) = (content_of(&disk, "00000001.log"), b",0,18:14:element 00197 ;;");
    let start = log.windows(patch.len()).position(|bytes| bytes == patch).unwrap() as u64 * 8;
    for bit in (start - 64..start + 8 * patch.len() as u64).step_by(sized(37, 1, 1)) {
        let damaged = disk.after_kill();
        damaged.flip_bit("00000001.log", bit);
        assert!(!verify_storage(&damaged).unwrap().is_sound());
        let (lost, repaired) = repair(&damaged);
        assert!(lost.contains(&missing("key")) && repaired.count(None) == Ok(1), "{lost:?}");
    }
}

#[test]
fn a_full_disk_adds_no_patch_and_its_queue_drains() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 128 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    fill_busily(&store, b"key", Kind::List, MANY);
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk)));
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 70 * 1024]).unwrap());
    wait_until("the disk is full", || store.stats().read_only);

    assert!(records(&store) > 0 && retire(&store).is_ok() && records(&store) > 0);
    for length in (MANY - 8..MANY).rev() {
        assert_eq!(push(&store, Kind::List, length + 1), Err(Error::NoSpace));
        let pop = move |draft: &mut Draft<'_>| {
            draft.may_use_reserve(true);
            List::open(draft, b"key")?.remove_range(length.into()..u64::MAX).map(|()| Outcome::Done)
        };
        assert_eq!((run(&store, pop), contents_of(&store, b"key")), (Ok(Outcome::Done), filled(Kind::List, length)));
    }
    assert_eq!(records(&store), 0);
}
