//! Tests that a flush happens wholly or not at all, whatever interrupts it or copies its store.

use crate::support;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_engine::backup::restore_storage;
use kvs_engine::limits::CLEAR_BATCH_KEYS;
use kvs_engine::repair::plan_storage;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::verify::verify_storage;
use kvs_engine::{Backend, Kind, KvStore, KvsEngine, Mutation, Options, SyncPolicy, dump};
use kvs_testing::{EngineCalls as _, FlushCalls as _};
use support::recording::{Note, Player, Recording};
use support::{Random, copy_when_prepared, figure, open_with};

use crate::contract::collections::{MANY, fill, sweep};
use crate::format::fixture::manifest_of;

/// A sweep needs several steps for this many keys.
const OLD_KEYS: usize = CLEAR_BATCH_KEYS + 100;
/// The old keys that are set again during the sweep.
const REWRITTEN: [&str; 2] = ["old-0", "old-1"];

fn options(sync: SyncPolicy) -> Options {
    Options { sync, segment_bytes: 128 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn set_old_keys(engine: &impl Backend) {
    let numbers: Vec<usize> = (0..OLD_KEYS).collect();
    for part in numbers.chunks(300) {
        let set = |number: &usize| Mutation::Set { key: format!("old-{number}").into(), value: b"old".into() };
        engine.write_batch(part.iter().map(set).collect()).unwrap();
    }
    engine.flush().unwrap();
}

fn keys_with(engine: &impl Backend, value: &str) -> BTreeSet<String> {
    let entries = engine.entries("").map(Result::unwrap);
    let wanted = entries.filter(|entry| entry.value.as_deref() == Some(value.as_bytes()));
    wanted.map(|entry| String::from_utf8(entry.key).unwrap()).collect()
}

/// The storage calls of a flush and its sweep, and the number of calls before each of its events.
struct Workload {
    notes: Vec<Note>,
    began: usize,
    acknowledged: usize,
    rewritten: usize,
}

impl Workload {
    fn record(options: &Options) -> Self {
        let recording = Recording::new(MemoryStorage::new());
        let store = KvStore::open_storage(Arc::new(recording.clone()), options.clone()).unwrap();
        set_old_keys(&store);

        let began = recording.notes().len();
        assert_eq!(store.begin_flush(Some(0), ""), Ok(true));
        if options.sync != SyncPolicy::Always {
            store.flush().unwrap();
        }
        let acknowledged = recording.notes().len();

        store.set(REWRITTEN[0], "new").unwrap();
        assert_eq!(store.sweep_flushes(), Ok(true));
        store.compact().unwrap();
        store.set(REWRITTEN[1], "new").and_then(|()| store.flush()).unwrap();
        let rewritten = recording.notes().len();

        store.finish_flushes().unwrap();
        Self { notes: recording.notes(), began, acknowledged, rewritten }
    }

    /// Checks the directory that a crash after this many calls has left. Returns whether it had a running flush.
    fn check(&self, disk: &MemoryStorage, options: &Options, calls: usize) -> bool {
        let store = open_with(disk, options).unwrap();
        let (old, new) = (keys_with(&store, "old").len(), keys_with(&store, "new"));
        let may_be_undone = calls < self.acknowledged && new.is_empty();
        assert!(old == 0 || old == OLD_KEYS && may_be_undone, "{old} old keys after call {calls}");
        assert_eq!(store.get("old-2").unwrap().is_some(), old > 0, "after call {calls}");
        assert!(calls < self.rewritten || new.len() == REWRITTEN.len(), "only {new:?} after call {calls}");

        let was_running = store.flushes().is_running_in(None);
        assert!(!was_running || manifest_of(disk)["version"] == 12, "older programs would serve flushed keys");
        store.finish_flushes().unwrap();
        assert_eq!(store.count(None), Ok((old + new.len()) as u64), "after call {calls}");
        assert_eq!(manifest_of(disk)["version"], 3, "after call {calls}");
        was_running
    }
}

#[test]
fn a_power_loss_at_each_call_leaves_all_keys_or_none() {
    let mut states = 0;
    for options in [SyncPolicy::Always, SyncPolicy::Os].map(options) {
        let workload = Workload::record(&options);
        let (mut player, mut random) = (Player::new(MemoryStorage::new()), Random::new(7));
        let mut interrupted_sweeps = 0;
        for (note, calls) in workload.notes.iter().zip(1..) {
            if !player.play(note) || calls < workload.began {
                continue;
            }
            for kept_percent in [0, 100, 50] {
                let disk = player.disk.after_power_loss(|| random.below(100) < kept_percent);
                interrupted_sweeps += usize::from(workload.check(&disk, &options, calls));
                states += 1;
            }
        }
        assert!(interrupted_sweeps > 0, "no crash happened during the sweep, so this tests nothing");
    }
    figure(&format!("{states} states"));
}

/// A store in the middle of a sweep. It has one key with the value `new`, and hides a collection with pages.
fn half_swept() -> (MemoryStorage, KvStore) {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options(SyncPolicy::Always)).unwrap();
    set_old_keys(&store);
    fill(&store, b"old list", Kind::List, MANY);
    assert_eq!(store.begin_flush(None, "old"), Ok(true));
    store.set(REWRITTEN[0], "new").unwrap();
    assert_eq!(store.sweep_flushes(), Ok(true));
    (disk, store)
}

fn assert_has_only_the_new_key(store: &KvStore) {
    let mut lines = Vec::new();
    dump::write_lines(store, b"", &mut lines).unwrap();
    assert_eq!(String::from_utf8(lines).unwrap(), "{\"key\":\"old-0\",\"value\":\"new\"}\n");
}

#[test]
fn a_backup_a_dump_and_a_repair_during_a_sweep_have_no_flushed_key() {
    let options = options(SyncPolicy::Always);
    let (disk, store) = half_swept();
    let killed = copy_when_prepared(&disk);
    assert_eq!(verify_storage(&killed).unwrap().findings, []);
    assert_has_only_the_new_key(&KvStore::open_storage_to_read(Arc::new(killed.clone()), options.clone()).unwrap());

    let [backup, restored, repaired] = [(); 3].map(|()| MemoryStorage::new());
    store.backup_storage(&backup, &[]).unwrap();
    restore_storage(&backup, &restored).unwrap();
    let plan = plan_storage(Arc::new(killed)).unwrap();
    assert!(plan.losses.is_empty() && plan.saved_keys == 1, "{plan:?}");
    plan.save_into_storage(Arc::new(repaired.clone())).unwrap();

    for copy in [restored, repaired] {
        let store = open_with(&copy, &options).unwrap();
        assert_has_only_the_new_key(&store);
        store.finish_flushes().unwrap();
        sweep(&store);
        assert_eq!(store.count(None), Ok(1));
        assert_eq!(store.verify().unwrap().findings, []);
    }
}

#[test]
fn a_flush_hides_only_its_own_keys_and_keeps_out_only_overlapping_flushes() {
    let store = open_with(&MemoryStorage::new(), &Options::default()).unwrap();
    let in_database_1 = || kvs_engine::database::stored_key(1, b"old").into_owned();
    for key in [b"old".to_vec(), b"other".to_vec(), in_database_1()] {
        store.set(key, "value").unwrap();
    }

    assert_eq!(store.begin_flush(Some(0), "ol"), Ok(true));
    let exists = |key: Vec<u8>| store.get(key).unwrap().is_some();
    assert_eq!([b"old".to_vec(), b"other".to_vec(), in_database_1()].map(exists), [false, true, true]);
    assert_eq!([Some(0), None, Some(1)].map(|database| store.begin_flush(database, "").unwrap()), [false, false, true]);

    store.finish_flushes().unwrap();
    assert_eq!(keys_with(&store, "value"), ["other".to_owned()].into());
}

#[cfg(feature = "sled")]
#[test]
fn sled_finishes_an_interrupted_flush_when_it_opens() {
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("a-flush-needs-a-newer-version.log");
    let engine = kvs_engine::SledEngine::open(directory.path()).unwrap();
    set_old_keys(&engine);
    engine.set("other", "kept").unwrap();
    // The state that FORMAT.md describes, after the first removal.
    let store_record = |draft: &mut kvs_engine::Draft<'_>| {
        let record = kvs_engine::Held::new(br#"{"id":1,"database":0,"prefix":"old"}"#.into(), None);
        draft.put_head(b"\0kvs/page/own/flush/0".into(), Some(record)).map(|()| kvs_engine::Outcome::Done)
    };
    crate::contract::programs::run(&engine, store_record).unwrap();
    engine.remove("old-0").and_then(|()| engine.close()).unwrap();
    std::fs::write(&marker, "").unwrap();

    let engine = kvs_engine::SledEngine::open(directory.path()).unwrap();
    assert_eq!((engine.count(None), marker.exists()), (Ok(1), false));
    engine.clear().unwrap();
    assert_eq!((engine.count(None), marker.exists()), (Ok(0), false));
}
