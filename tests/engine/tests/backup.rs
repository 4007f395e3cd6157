//! Tests that a backup is complete and consistent while the store serves requests, that every flipped bit is detected,
//! and that an incomplete backup never opens.

use crate::support;

use std::collections::BTreeMap;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_engine::backup::{restore, restore_storage};
use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, Storage};
use kvs_engine::verify::{verify, verify_storage};
use kvs_engine::{Error, KvStore, KvsEngine, Mutation, Options};
use kvs_testing::{EngineCalls as _, Hooked};
use support::{figure, is_full, wait_until};

fn options() -> Options {
    Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: 8 * 1024, ..Options::default() }
}

fn open(disk: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage(Arc::new(disk.clone()), options())
}

/// All keys and values of a store.
fn contents(store: &KvStore) -> BTreeMap<Vec<u8>, Vec<u8>> {
    store.entries("").map(|entry| entry.unwrap()).map(|entry| (entry.key, entry.value.unwrap())).collect()
}

fn fill(store: &KvStore, keys: u32) {
    for number in 0..keys {
        store.set(format!("key-{number}"), format!("value {number} {}", "x".repeat(80))).unwrap();
    }
    for number in (0..keys).step_by(3) {
        store.remove(format!("key-{number}")).unwrap();
    }
    let batch = (0..40).map(|number| Mutation::Set { key: format!("b-{number}").into(), value: vec![0xff; 50] });
    store.write_batch(batch.collect()).unwrap();
}

#[test]
fn a_backup_opens_verifies_and_restores() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    fill(&store, 100);
    disk.create("identity.json").unwrap().write_at(b"{}", 0).unwrap();
    let target = MemoryStorage::new();
    let backup = store.backup_storage(&target, &["identity.json", "not-there"]).unwrap();
    assert!(backup.records > 50 && backup.files >= 4 && backup.linked_files == 0, "{backup:?}");
    let wanted = contents(&store);

    let report = verify_storage(&target).unwrap();
    assert!(report.is_sound() && report.findings.is_empty(), "{report:?}");
    assert!(report.records == backup.records && report.last_sequence <= backup.last_sequence);

    let restored = MemoryStorage::new();
    let done = restore_storage(&target, &restored).unwrap();
    assert_eq!((done.last_sequence, done.records), (backup.last_sequence, backup.records));
    assert!(!restored.list().unwrap().contains(&"BACKUP".to_owned()), "the result is a store, not a backup");
    assert!(restored.list().unwrap().contains(&"identity.json".to_owned()));
    assert!(verify_storage(&restored).unwrap().findings.is_empty());
    let again = open(&restored.after_power_loss(|| false)).unwrap();
    assert!(contents(&again) == wanted);
    again.set("later", "goes on").unwrap();

    // A backup that is opened in place becomes a store.
    let opened = open(&target).unwrap();
    assert!(contents(&opened) == wanted);
    opened.set("later", "goes on").unwrap();
    opened.close().unwrap();
    drop(opened);
    assert!(verify_storage(&target).unwrap().is_sound());
    let error = restore_storage(&target, &MemoryStorage::new()).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }) && error.to_string().contains("BACKUP"), "{error}");
}

#[test]
fn empty_store_can_be_backed_up_and_restored() {
    let (disk, target, restored) = (MemoryStorage::new(), MemoryStorage::new(), MemoryStorage::new());
    let store = open(&disk).unwrap();
    assert_eq!(store.backup_storage(&target, &[]).unwrap().records, 0);
    restore_storage(&target, &restored).unwrap();
    assert!(contents(&open(&restored).unwrap()).is_empty());
    store.close().unwrap();
    assert!(matches!(store.backup_storage(&MemoryStorage::new(), &[]), Err(Error::Closed)));
}

#[test]
fn a_backup_shares_no_file_with_its_source() {
    let here = tempfile::tempdir().unwrap();
    let (source, target) = (here.path().join("source"), here.path().join("backup"));
    let store = KvStore::open_with(&source, options()).unwrap();
    fill(&store, 200);
    assert_eq!(store.backup(&target, &[]).unwrap().linked_files, 0);
    let wanted = contents(&store);
    store.close().unwrap();
    for entry in std::fs::read_dir(&target).unwrap().map(Result::unwrap) {
        assert_eq!(entry.metadata().unwrap().nlink(), 1, "{entry:?}");
        std::fs::write(entry.path(), "overwritten").unwrap();
    }
    assert!(verify(&source).unwrap().findings.is_empty());
    assert!(contents(&KvStore::open_with(&source, options()).unwrap()) == wanted);
}

/// A backup with hard links shares the sealed segments with its source. The backup must stay unchanged when the source
/// compacts, restarts and writes.
#[test]
fn source_never_overwrites_linked_segments() {
    let here = tempfile::tempdir().unwrap();
    let (source, target) = (here.path().join("source"), here.path().join("backup"));
    let store = KvStore::open_with(&source, options()).unwrap();
    fill(&store, 200);
    let backup = store.backup_linked(&target, &[]).unwrap();
    assert!(backup.linked_files > 2, "{backup:?}");
    let linked =
        std::fs::read_dir(&target).unwrap().filter(|entry| entry.as_ref().unwrap().metadata().unwrap().nlink() > 1);
    let linked = linked.count() as u64;
    // A compaction may have deleted one of the source's links after the backup.
    assert!(linked > 2 && linked <= backup.linked_files, "{linked} of {}", backup.linked_files);
    let wanted = contents(&store);
    store.compact().unwrap();
    store.close().unwrap();
    drop(store);
    for round in 1..4 {
        let store = KvStore::open_with(&source, options()).unwrap();
        fill(&store, 30 * round);
        store.compact().unwrap();
        store.close().unwrap();
        drop(store);
        let report = verify(&target).unwrap();
        assert!(report.findings.is_empty(), "round {round}: {report:?}");
    }
    // A store that is opened from the backup must not change the source either.
    let second = here.path().join("second");
    let store = KvStore::open_with(&source, options()).unwrap();
    store.backup_linked(&second, &[]).unwrap();
    let of_source = contents(&store);
    store.close().unwrap();
    drop(store);
    let opened = KvStore::open_with(&second, options()).unwrap();
    fill(&opened, 200);
    opened.compact().unwrap();
    opened.close().unwrap();
    drop(opened);
    assert!(verify(&source).unwrap().findings.is_empty());
    assert!(contents(&KvStore::open_with(&source, options()).unwrap()) == of_source);

    let restored = here.path().join("restored");
    restore(&target, &restored).unwrap();
    assert!(contents(&KvStore::open_with(&restored, options()).unwrap()) == wanted);
}

/// A store opened from a linked backup shares files with the source. One store may unlink a shared file and still read
/// it through an open handle. So the other store must never overwrite the file, even if the link count is 1.
#[test]
fn formerly_shared_file_is_never_overwritten() {
    for source_is_deleted in [true, false] {
        let here = tempfile::tempdir().unwrap();
        let (source, target) = (here.path().join("source"), here.path().join("backup"));
        let asked = || Options { compaction_threshold_bytes: u64::MAX, ..options() };
        let store = KvStore::open_with(&source, asked()).unwrap();
        fill(&store, 200);
        assert!(store.backup_linked(&target, &[]).unwrap().linked_files > 2);
        let segments = std::fs::read_dir(&target).unwrap().map(|entry| entry.unwrap().path());
        let linked = segments.filter(|path| path.metadata().unwrap().nlink() > 1);
        let held: Vec<_> =
            linked.map(|path| (std::fs::File::open(&path).unwrap(), std::fs::read(path).unwrap())).collect();
        let store = if source_is_deleted {
            drop(store);
            std::fs::remove_dir_all(&source).unwrap();
            KvStore::open_with(&target, asked()).unwrap()
        } else {
            std::fs::remove_dir_all(&target).unwrap();
            store
        };
        for round in 0..4 {
            // Overwrite only some keys, so that each segment keeps live records and the compaction writes an output
            // file.
            (0..200)
                .step_by(2)
                .for_each(|number| store.set(format!("key-{number}"), format!("round {round}")).unwrap());
            store.compact().unwrap();
            for (file, bytes) in &held {
                let mut found = vec![0; bytes.len() + 1];
                let count = file.read_at(&mut found, 0).unwrap();
                assert!(found[..count] == bytes[..], "round {round}: a formerly shared file was overwritten");
            }
        }
    }
}

/// If a store is closed during a backup, its directory stays locked until the backup ends. Otherwise, another process
/// could change files that the backup still has to read.
#[test]
fn running_backup_keeps_the_source_directory_locked() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    fill(&store, 10);
    let (begun, may_end) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let target = {
        let (begun, may_end) = (Arc::clone(&begun), Arc::clone(&may_end));
        Hooked::new(&MemoryStorage::new(), move |_, _| {
            begun.store(true, Ordering::SeqCst);
            while !may_end.load(Ordering::SeqCst) {
                std::thread::yield_now();
            }
            Ok(())
        })
    };
    std::thread::scope(|scope| {
        let _ends = SetWhenDropped(&may_end);
        let backup = scope.spawn(|| store.backup_storage(target.as_ref(), &[]));
        while !begun.load(Ordering::SeqCst) {
            assert!(!backup.is_finished(), "the backup ended before its first write");
            std::thread::yield_now();
        }
        store.close().unwrap();
        assert!(matches!(open(&disk), Err(Error::Locked { .. })), "the backup still reads the directory");
        assert!(matches!(store.backup_storage(&MemoryStorage::new(), &[]), Err(Error::Closed)));
        may_end.store(true, Ordering::SeqCst);
        backup.join().unwrap().unwrap();
    });
    open(&disk).expect("the directory is unlocked");
}

struct SetWhenDropped<'a>(&'a AtomicBool);

impl Drop for SetWhenDropped<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// A reopened store appends to its last sealed segment if that segment is less than half full. So the backup must copy
/// the segment instead of linking it.
#[test]
fn segment_that_may_be_appended_to_is_copied_not_linked() {
    let here = tempfile::tempdir().unwrap();
    let (source, target) = (here.path().join("source"), here.path().join("backup"));
    let store = KvStore::open_with(&source, options()).unwrap();
    for number in 0..5 {
        store.set(format!("key-{number}"), "value").unwrap();
    }
    // This seals the active segment. The compaction keeps the segment, because all its records are live.
    store.compact().unwrap();
    let backup = store.backup_linked(&target, &[]).unwrap();
    assert_eq!((backup.records, backup.linked_files), (5, 0));
    store.close().unwrap();
    drop(store);
    let store = KvStore::open_with(&source, options()).unwrap();
    store.set("later", "in the same segment").unwrap();
    assert!(verify(&target).unwrap().findings.is_empty(), "the source wrote into the backup");
}

/// Takes backups during writes, batches and compactions. Each backup must contain all previously acknowledged writes
/// and only complete batches.
#[test]
fn backup_is_consistent_during_concurrent_writes() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let (acknowledged, done) = (AtomicU64::new(0), AtomicBool::new(false));
    let write = |number: u64| {
        let set = |key: &str| Mutation::Set { key: key.into(), value: number.to_string().into() };
        store.write_batch(vec![set("one"), set("two"), set("three")]).unwrap();
        acknowledged.store(number, Ordering::SeqCst);
    };
    write(1);
    std::thread::scope(|scope| {
        scope.spawn(|| (2..).take_while(|_| !done.load(Ordering::SeqCst)).for_each(write));
        scope.spawn(|| {
            (0..).take_while(|_| !done.load(Ordering::SeqCst)).for_each(|number: u64| {
                // Let compactions keep up. Otherwise, each backup would be larger than the one before.
                while store.stats().segments > 60 && !done.load(Ordering::SeqCst) {
                    std::thread::yield_now();
                }
                store.set(format!("noise-{}", number % 20), format!("{number} {}", "x".repeat(200))).unwrap();
            });
        });
        // Stop the other threads even if this one panics.
        let _end = SetWhenDropped(&done);
        let check_backup = |round: u32| {
            let before = acknowledged.load(Ordering::SeqCst);
            let target = MemoryStorage::new();
            store.backup_storage(&target, &[]).unwrap_or_else(|error| panic!("round {round}: {error}"));
            let report = verify_storage(&target).unwrap();
            assert!(report.findings.is_empty(), "round {round}: {report:?}");
            let found = open(&target).unwrap();
            let values = ["one", "two", "three"].map(|key| {
                let value = found.get(key).unwrap().expect("the key was set before the backup");
                String::from_utf8(value).unwrap().parse::<u64>().unwrap()
            });
            assert!(values[0] >= before, "round {round}: {before} was acknowledged, but the backup has {}", values[0]);
            assert!(values.iter().all(|value| *value == values[0]), "round {round}: partial batch: {values:?}");
        };
        (0..30).for_each(check_backup);
        // On a busy machine, the first compaction may take longer than these rounds.
        let mut round = 30;
        wait_until("a compaction has run during the backups", || {
            check_backup(round);
            round += 1;
            store.stats().compactions > 0
        });
    });
}

/// While a backup copies one segment after another, compactions delete segments and write new files. The compactions
/// must not overwrite files that are still to be copied.
#[test]
fn backup_includes_segments_that_concurrent_compactions_delete() {
    let disk = MemoryStorage::new();
    let store =
        KvStore::open_storage(Arc::new(disk.clone()), Options { compaction_threshold_bytes: u64::MAX, ..options() })
            .unwrap();
    fill(&store, 200);
    let wanted = contents(&store);
    let (target, rounds) = (MemoryStorage::new(), Arc::new(AtomicU64::new(0)));
    let compacting = {
        let (store, rounds) = (store.clone(), Arc::clone(&rounds));
        Hooked::new(&target, move |call, name| {
            if call == "create" && name.ends_with(".log") {
                // Overwrite only some keys, so that each segment keeps live records and the compaction writes an output
                // file.
                let round = rounds.fetch_add(1, Ordering::SeqCst);
                (0..200).step_by(5).for_each(|key| store.set(format!("key-{key}"), format!("later {round}")).unwrap());
                store.compact().unwrap();
            }
            Ok(())
        })
    };
    store.backup_storage(compacting.as_ref(), &[]).unwrap();
    assert!(rounds.load(Ordering::SeqCst) > 3, "the backup must span several segments");
    assert!(verify_storage(&target).unwrap().findings.is_empty());
    assert!(contents(&open(&target).unwrap()) == wanted);
}

/// Flips every bit of a small backup. Both verification and restore must reject each flip.
#[test]
fn every_flipped_bit_of_a_backup_is_detected() {
    let disk = MemoryStorage::new();
    let asked = Options { compaction_threshold_bytes: u64::MAX, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), asked).unwrap();
    // Write one compacted segment and, with `KVS_TORTURE=full`, several uncompacted segments.
    for number in 0..if is_full() { 100 } else { 6 } {
        store.set(format!("key-{}", number % 50), format!("value {number}")).unwrap();
    }
    store.compact().unwrap();
    for number in 0..if is_full() { 120 } else { 2 } {
        store.set(format!("later-{number}"), format!("value {number}")).unwrap();
    }
    disk.create("identity.json").unwrap().write_at(b"{\"version\":1}", 0).unwrap();
    let target = MemoryStorage::new();
    let backup = store.backup_storage(&target, &["identity.json"]).unwrap();
    assert!(!is_full() || backup.files > 6, "{backup:?}");
    let mut flips = 0;
    for name in target.list().unwrap() {
        for bit in 0..target.open(&name).unwrap().length().unwrap() * 8 {
            target.flip_bit(&name, bit);
            let report = verify_storage(&target).unwrap();
            assert!(!report.is_sound(), "{name} bit {bit} passed a verification");
            let restored = MemoryStorage::new();
            let error = restore_storage(&target, &restored).expect_err("a damaged backup is not restored");
            assert!(matches!(error, Error::Corruption { .. }), "{name} bit {bit}: {error}");
            assert!(restored.list().unwrap().is_empty(), "{name} bit {bit}: {:?}", restored.list());
            target.flip_bit(&name, bit);
            flips += 1;
        }
    }
    figure(&format!("{flips} flips in {} files of a backup", backup.files));
    assert!(flips > if is_full() { 80_000 } else { 8_000 }, "only {flips} bits were flipped");
    restore_storage(&target, &MemoryStorage::new()).unwrap();
}

#[test]
fn missing_backup_file_is_detected() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    fill(&store, 60);
    let target = MemoryStorage::new();
    store.backup_storage(&target, &[]).unwrap();
    for name in target.list().unwrap() {
        let damaged = target.after_kill();
        damaged.remove(&name).unwrap();
        assert!(restore_storage(&damaged, &MemoryStorage::new()).is_err(), "{name}");
        // Without the `BACKUP` file, the directory is a normal store.
        assert_eq!(verify_storage(&damaged).unwrap().is_sound(), name == "BACKUP", "{name}");
    }
}

/// Creating a backup verifies every file as it is copied.
#[test]
fn backup_of_a_damaged_store_fails() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    fill(&store, 100);
    let name = disk.list().unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    disk.flip_bit(&name, 300 * 8);
    let target = MemoryStorage::new();
    let error = store.backup_storage(&target, &[]).unwrap_err();
    assert!(matches!(error, Error::Corruption { .. }), "{error}");
    assert!(restore_storage(&target, &MemoryStorage::new()).is_err());
}

#[test]
fn non_empty_target_directory_is_refused() {
    let here = tempfile::tempdir().unwrap();
    let directory = |name: &str| here.path().join(name);
    let store = KvStore::open(directory("source")).unwrap();
    store.set("key", "value").unwrap();
    std::fs::create_dir(directory("full")).unwrap();
    std::fs::write(directory("full").join("notes.txt"), "mine").unwrap();
    for error in
        [store.backup(directory("full"), &[]).unwrap_err(), store.backup(directory("source"), &[]).unwrap_err()]
    {
        assert!(matches!(error, Error::WrongFolder { .. } | Error::Locked { .. }), "{error}");
    }
    store.backup(directory("backup"), &[]).unwrap();
    let error = restore(directory("backup"), directory("full")).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }) && error.to_string().contains("notes.txt"), "{error}");
    assert!(matches!(restore(directory("backup"), directory("source")).unwrap_err(), Error::Locked { .. }));
    assert!(matches!(restore(directory("full"), directory("new")).unwrap_err(), Error::WrongFolder { .. }));
    assert!(!directory("new").exists());
}

/// A backup also contains files that do not belong to the engine, such as `identity.json`. If a power loss left only
/// `identity.json`, the directory would open as an empty store. So the backup must make the directory entries of the
/// segments durable before it creates `identity.json`.
#[test]
fn backup_interrupted_by_power_loss_never_opens_as_an_empty_store() {
    const EIO: i32 = 5;
    const NOTE: &str = "identity.json";
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    store.set("key", "value").unwrap();
    let wanted = contents(&store);
    disk.create(NOTE).unwrap().write_at(b"{}", 0).unwrap();
    let whole = MemoryStorage::new();
    store.backup_storage(&whole, &[NOTE]).unwrap();
    for restoring in [false, true] {
        for call in 0.. {
            let target = MemoryStorage::new();
            let fault = Fault { call, kind: FaultKind::Errno(EIO), for_ever: true };
            let faulty = FaultyStorage::new(Arc::new(target.clone()), Some(fault));
            let done = match restoring {
                false => store.backup_storage(&faulty, &[NOTE]).map(drop),
                true => restore_storage(&whole, &faulty).map(drop),
            };
            if done.is_ok() {
                assert!(call > 10, "{call} calls");
                break;
            }
            // In each power loss, exactly one of the unsynced directory entries survives.
            for kept in 1..4 {
                let mut asked = 0;
                let left = target.after_power_loss(|| {
                    asked += 1;
                    asked == kept
                });
                let names = left.list().unwrap();
                if !names.is_empty()
                    && let Ok(found) = open(&left)
                {
                    assert!(contents(&found) == wanted, "restoring: {restoring}, call {call}: {names:?}");
                }
            }
        }
    }
}

/// Fails each storage call of a backup and of a restore in turn, then simulates a crash and a power loss. The target
/// must be complete, empty, or impossible to open.
#[test]
fn incomplete_backup_never_opens() {
    const EIO: i32 = 5;
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    fill(&store, 60);
    let wanted = contents(&store);
    let whole = MemoryStorage::new();
    store.backup_storage(&whole, &[]).unwrap();
    for restoring in [false, true] {
        let run = |fault| {
            let target = MemoryStorage::new();
            let faulty = FaultyStorage::new(Arc::new(target.clone()), fault);
            let done = match restoring {
                false => store.backup_storage(&faulty, &[]).map(drop),
                true => restore_storage(&whole, &faulty).map(drop),
            };
            (target, faulty.calls(), done.is_ok())
        };
        let (mut complete, mut refused) = (0, 0);
        // Continue until a run finishes without reaching the failing call. The number of calls varies, because
        // background threads make some of them.
        for call in 0.. {
            // The fault is permanent, as after a crash of the process, so that nothing is cleaned up.
            let (target, calls, done) = run(Some(Fault { call, kind: FaultKind::Errno(EIO), for_ever: true }));
            if calls <= call {
                assert!(done && call > 15, "{call} calls");
                let survives = open(&target.after_power_loss(|| false)).unwrap();
                assert!(contents(&survives) == wanted, "a finished backup survives a power loss");
                break;
            }
            assert!(!done, "call {call} failed, but no error was returned");
            let mut random = kvs_testing::Random::new(call);
            let power_loss = target.after_power_loss(|| random.one_in(2));
            for left in [target.after_kill(), target.after_power_loss(|| false), power_loss] {
                if left.list().unwrap().is_empty() {
                    continue;
                }
                match open(&left) {
                    Ok(store) => {
                        assert!(contents(&store) == wanted, "call {call}: {:?}", left.list());
                        complete += 1;
                    }
                    Err(Error::Corruption { .. }) => refused += 1,
                    Err(error) => panic!("call {call}: {error}"),
                }
            }
        }
        assert!(refused > 10 && complete > 0, "{refused} refused, {complete} complete");
    }
}
