//! Tests expiring keys in the `kvs` engine: they require format version 4, and an expired key never reappears.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use kvs_engine::backup::restore_storage;
use kvs_engine::limits::MAX_BATCH_OPERATIONS;
use kvs_engine::repair::plan_storage;
use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{
    Action, Backend as _, Condition, Error, Expected, Expiry, KvStore, KvsEngine as _, Operation, Options,
};

use crate::format::fixture::{self, differences, manifest_of};
use crate::format::upgrade::directory_of;
use crate::support::read_only::ReadOnly;
use crate::support::recording::{Note, Player, Recording};
use crate::support::workload::{EXPIRES_AT, options, options_at};
use crate::support::{content_of, open_with, wait_until};
use kvs_testing::{EngineCalls as _, Hooked};

/// A time span in milliseconds that exceeds the minimum interval between two expiry scans of a segment.
const LATER: u64 = 100_000;

fn version(disk: &MemoryStorage) -> u64 {
    manifest_of(disk)["version"].as_u64().unwrap()
}

/// Copies a fixture to in-memory storage and fsyncs it.
fn copy_of(format: &str) -> MemoryStorage {
    let disk = MemoryStorage::new();
    for entry in std::fs::read_dir(directory_of(format)).unwrap() {
        let path = entry.unwrap().path();
        let file = disk.create(path.file_name().unwrap().to_str().unwrap()).unwrap();
        file.write_at(&std::fs::read(&path).unwrap(), 0).unwrap();
        file.sync_data().unwrap();
    }
    disk.sync_folder().unwrap();
    disk
}

/// Older releases can open a store that has format version 3.
#[test]
fn store_without_expiring_keys_keeps_format_3() {
    let disk = MemoryStorage::new();
    for round in 0..2 {
        let store = open_with(&disk, &options()).unwrap();
        (0..60).for_each(|key| store.set(format!("key-{key}"), format!("{round} {}", "x".repeat(100))).unwrap());
        // The expiry time is in the past, so the store writes no record with an expiry.
        store.set_until("key-1", "expired already", 0).unwrap();
        store.compact().unwrap();
        store.close().unwrap();
        assert_eq!(version(&disk), 3);
    }
}

#[test]
fn format_upgrade_is_durable_before_the_first_expiring_record() {
    let before = copy_of("format-3");
    let recording = Recording::new(before.after_kill());
    let store = KvStore::open_storage(Arc::new(recording.clone()), fixture::options()).unwrap();
    store.set("never expires", "value").unwrap();
    let count = recording.notes().len();
    store.set_until("expires", "value", fixture::EXPIRES_AT).unwrap();
    store.compact().unwrap();
    store.close().unwrap();
    let mut player = Player::new(before);
    let mut written = 0;
    for (number, note) in recording.notes().iter().enumerate() {
        let has_expiry = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains("expiresAtMs");
        let is_record = matches!(note, Note::Write(_, _, bytes) if has_expiry(bytes));
        let version = version(&player.disk.after_power_loss(|| false));
        assert!(number > count || version == 3, "call {number}: {note:?}");
        assert!(written == 0 && !is_record || version == 4, "call {number}: {note:?}");
        written += usize::from(is_record);
        player.play(note);
    }
    assert!(written > 1, "the record must be written by the set and by the compaction");
}

#[test]
fn backups_restores_and_repairs_keep_version_and_expiry() {
    let old = fixture::from_lines(&std::fs::read_to_string(directory_of("format-4.jsonl")).unwrap());
    check_copies(&copy_of("format-4"), &old, 4);
    let (disk, contents) = fixture::write();
    check_copies(&disk, &contents, 7);
}

fn check_copies(disk: &MemoryStorage, contents: &fixture::Contents, wanted_version: u64) {
    let [backup, restored, repaired] = [(); 3].map(|()| MemoryStorage::new());
    let plan = plan_storage(Arc::new(disk.after_kill())).unwrap();
    plan.save_into_storage(Arc::new(repaired.clone())).unwrap();
    open_with(disk, &fixture::options()).unwrap().backup_storage(&backup, &[]).unwrap();
    restore_storage(&backup, &restored).unwrap();
    for (how, disk) in [("backup", backup), ("restore", restored), ("repair", repaired)] {
        assert_eq!(version(&disk), wanted_version, "{how}");
        let store = open_with(&disk, &fixture::options()).unwrap();
        assert_eq!(differences(&store, contents), Vec::<String>::new(), "{how}");
    }
}

/// A function that reads the key named "key" and returns whether that key is missing.
type IsMissing = fn(&KvStore) -> bool;

const READS: [(&str, IsMissing); 5] = [
    ("get", |store| store.get("key").unwrap().is_none()),
    ("scan", |store| store.entries("k").next().is_none()),
    ("take", |store| store.take("key").unwrap().is_none()),
    ("remove", |store| store.remove("key") == Err(Error::KeyNotFound)),
    ("set_if", |store| !store.set_if("key", "new", Condition::Present).unwrap()),
];

#[test]
fn expired_key_stays_missing_after_a_crash_and_a_clock_rollback() {
    for (how, is_missing) in READS {
        for is_compacted in [false, true] {
            let (disk, now) = (MemoryStorage::new(), Arc::new(AtomicU64::new(0)));
            let store = open_with(&disk, &options_at(&now)).unwrap();
            store.set_until("key", "value", EXPIRES_AT).unwrap();
            store.set("other", "value").unwrap();
            if is_compacted {
                store.compact().unwrap();
            }
            now.store(EXPIRES_AT - 1, Ordering::SeqCst);
            assert_eq!(store.get("key").unwrap(), Some(b"value".to_vec()));
            now.store(EXPIRES_AT, Ordering::SeqCst);
            assert!(is_missing(&store), "{how}");
            let left = disk.after_power_loss(|| false);
            let again = open_with(&left, &options()).unwrap();
            assert_eq!(again.get("key").unwrap(), None, "{how}, compacted: {is_compacted}");
            assert_eq!(again.count(None).unwrap(), 1, "{how}, compacted: {is_compacted}");
        }
    }
}

#[test]
fn key_overwritten_while_expiring_keeps_its_new_value() {
    const KEYS: u64 = 20;
    let now = Arc::new(AtomicU64::new(0));
    let store = open_with(&MemoryStorage::new(), &options_at(&now)).unwrap();
    for round in 1..200 {
        (0..KEYS).for_each(|key| store.set_until(key.to_string(), "old", round).unwrap());
        now.store(round, Ordering::SeqCst);
        thread::scope(|scope| {
            scope.spawn(|| (0..KEYS).for_each(|key| drop(store.get(key.to_string()).unwrap())));
            (0..KEYS).for_each(|key| store.set(key.to_string(), "new").unwrap());
        });
        for key in 0..KEYS {
            assert_eq!(store.get(key.to_string()).unwrap(), Some(b"new".to_vec()), "round {round}, key {key}");
        }
    }
}

/// Removing an expired key writes a record, which needs disk space.
#[test]
fn expired_keys_are_missing_on_a_full_disk_and_removed_later() {
    const KEYS: u64 = 80;
    let (now, is_full) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let storage = {
        let is_full = Arc::clone(&is_full);
        Hooked::new(&MemoryStorage::new(), move |call, _| {
            let is_refused = matches!(call, "create" | "reserve") && is_full.load(Ordering::SeqCst);
            if is_refused { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    };
    let options = Options { compaction_threshold_bytes: u64::MAX, ..options_at(&now) };
    let store = KvStore::open_storage(storage, options).unwrap();
    let key = |number: u64| format!("{number} {}", "x".repeat(200));
    (0..KEYS).for_each(|number| store.set_until(key(number), "value", EXPIRES_AT).unwrap());
    is_full.store(true, Ordering::SeqCst);
    now.store(EXPIRES_AT, Ordering::SeqCst);
    (0..KEYS).for_each(|number| assert_eq!(store.get(key(number)).unwrap(), None));
    assert!(store.count(None).unwrap() > 0, "the removals need more space than there is");
    is_full.store(false, Ordering::SeqCst);
    wait_until("all expired keys are removed", || {
        now.fetch_add(LATER, Ordering::SeqCst);
        store.count(None).unwrap() == 0
    });
}

#[test]
fn read_only_store_hides_expired_keys_and_changes_no_file() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options()).unwrap();
    store.set_until("key", "value", EXPIRES_AT).unwrap();
    store.set("other", "value").unwrap();
    store.close().unwrap();
    let files = || disk.list().unwrap().into_iter().map(|name| (content_of(&disk, &name), name)).collect::<Vec<_>>();
    let before = files();
    let now = Arc::new(AtomicU64::new(EXPIRES_AT));
    let store = KvStore::open_storage_to_read(Arc::new(ReadOnly(disk.clone())), options_at(&now)).unwrap();
    assert_eq!((store.get("key").unwrap(), store.entries("").count()), (None, 1));
    store.close().unwrap();
    assert!(files() == before, "a file was changed");
}

/// The store keeps no list of expiring keys in memory.
#[test]
fn a_key_takes_at_most_17_bytes_of_memory_whether_it_expires_or_not() {
    const KEYS: u64 = 200_000;
    for expiry in [Expiry::Never, Expiry::At(u64::MAX)] {
        let store = open_with(&MemoryStorage::new(), &Options::default()).unwrap();
        let keys: Vec<u64> = (0..KEYS).collect();
        for keys in keys.chunks(MAX_BATCH_OPERATIONS) {
            let set = |key: &u64| {
                let action = Action::Set { value: b"value".to_vec(), expiry };
                Operation::Update { key: key.to_string().into(), condition: Expected::Anything, action }
            };
            let operations = keys.iter().map(set).collect();
            store
                .execute(Operation::Transaction { conditions: Vec::new(), operations, stops_at_error: false })
                .unwrap();
        }
        let stats = store.stats();
        assert_eq!(stats.keys, KEYS);
        assert!(stats.index_bytes <= 17 * KEYS, "{expiry:?}: {} bytes", stats.index_bytes);
    }
}
