//! Tests process crashes and power losses at any moment. Recovery must find all acknowledged writes, and no other data.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, Storage as _};
use kvs_engine::{Backend as _, Completion, KvStore, KvsEngine as _, Operation, Options, Run, Work};
use kvs_testing::sized;

use crate::kvs_recovery::{contents, open, options, segments, step};
use crate::support::{Model, Random, content_of, replace, wait_until};
use kvs_testing::Hooked;

#[test]
fn acknowledged_writes_survive_a_clean_restart() {
    let storage = MemoryStorage::new();
    let mut random = Random::new(1);
    let mut model = Model::new();
    for _ in 0..20 {
        let store = open(&storage).unwrap();
        assert_eq!(contents(&store), model);
        for _ in 0..60 {
            model = step(&store, &mut random, &model).unwrap();
        }
        assert_eq!(store.stats().keys, model.len() as u64);
        store.close().unwrap();
    }
}

#[test]
fn acknowledged_writes_survive_a_process_crash() {
    let storage = MemoryStorage::new();
    let mut random = Random::new(2);
    let mut model = Model::new();
    let mut disk = storage;
    for _ in 0..30 {
        let store = open(&disk).unwrap();
        assert_eq!(contents(&store), model);
        for _ in 0..random.below(60) {
            model = step(&store, &mut random, &model).unwrap();
        }
        disk = disk.after_kill();
    }
}

/// Several threads replay the unsealed last segment in chunks of about 1,000 records. The last record of a key must
/// win, even if it is a removal. The order in which the threads finish must not matter.
#[test]
fn last_record_of_a_key_wins_in_parallel_replay() {
    let disk = MemoryStorage::new();
    // All records are in one file, and there is no checkpoint.
    let (segment_bytes, checkpoint_bytes, compaction_threshold_bytes) = (1024 * 1024, u64::MAX, u64::MAX);
    let options = Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes, ..Options::default() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), options.clone()).unwrap();
    let store = open(&disk);
    let mut random = Random::new(3);
    let mut model = Model::new();
    // The last chunk is short, so its thread finishes while another one is still reading earlier records.
    for number in 0..5 * 1024 + 80 {
        let key = format!("key-{}", random.below(20));
        if random.below(2) == 0 && model.remove(&key).is_some() {
            store.remove(key).unwrap();
        } else {
            store.set(key.as_str(), number.to_string()).unwrap();
            model.insert(key, number.to_string());
        }
    }
    for _ in 0..5 {
        let found = open(&disk.after_kill());
        assert_eq!(contents(&found), model);
        assert_eq!(found.stats().keys, model.len() as u64);
    }
}

/// The power fails after a random number of acknowledged operations. Each unsynced sector and directory entry is kept
/// or lost independently, in many combinations.
#[test]
fn acknowledged_writes_survive_power_loss() {
    for seed in 0..sized(12, 60, 60) {
        let mut random = Random::new(seed);
        let storage = MemoryStorage::new();
        let store = open(&storage).unwrap();
        let mut model = Model::new();
        for _ in 0..random.below(120) {
            model = step(&store, &mut random, &model).unwrap();
        }
        for _ in 0..10 {
            let kept = random.below(101);
            let disk = storage.after_power_loss(|| random.below(100) < kept);
            let found = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert_eq!(contents(&found), model, "seed {seed}");
            // The data that recovery wrote must survive the next power loss, too.
            drop(found);
            let again = open(&disk.after_power_loss(|| false)).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert_eq!(contents(&again), model, "seed {seed}, second time");
        }
    }
}

/// The power fails while several writers are active. Each writer's last acknowledged value, or a complete newer one,
/// must survive.
#[test]
fn acknowledged_writes_of_concurrent_writers_survive_power_loss() {
    for seed in 0..20_u64 {
        let storage = MemoryStorage::new();
        let store = open(&storage).unwrap();
        let acknowledged: Vec<_> = (0..4).map(|_| Arc::new(AtomicU64::new(0))).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let writers: Vec<_> = (0..4)
            .map(|writer| {
                let (store, count, stop) = (store.clone(), Arc::clone(&acknowledged[writer]), Arc::clone(&stop));
                std::thread::spawn(move || {
                    for number in 1..2_000_u64 {
                        if stop.load(Ordering::SeqCst) {
                            break;
                        }
                        store.set(format!("writer-{writer}"), number.to_string()).expect("the disk works");
                        count.store(number, Ordering::SeqCst);
                    }
                })
            })
            .collect();
        let mut random = Random::new(seed);
        while acknowledged.iter().any(|count| count.load(Ordering::SeqCst) < 20 + seed) {
            std::thread::yield_now();
        }
        let before: Vec<u64> = acknowledged.iter().map(|count| count.load(Ordering::SeqCst)).collect();
        let disk = storage.after_power_loss(|| random.below(2) == 0);
        stop.store(true, Ordering::SeqCst);
        writers.into_iter().for_each(|writer| writer.join().unwrap());
        let found = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        for (writer, before) in before.iter().enumerate() {
            let value = found.get(format!("writer-{writer}")).unwrap().expect("the write was acknowledged");
            let value: u64 = String::from_utf8(value).unwrap().parse().expect("a whole value");
            assert!(
                value >= *before,
                "seed {seed}: writer {writer} had {before} acknowledged, but the store has {value}"
            );
        }
    }
}

/// A crash during a write can leave a partial line of any length.
#[test]
fn torn_tail_of_any_length_is_truncated() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    store.set("key-1", "stays").unwrap();
    let before = storage.after_kill();
    store.set("key-2", "torn").unwrap();
    let after = storage.after_kill();
    let name = &segments(&before)[0];
    let (old, new) = (content_of(&before, name), content_of(&after, name));
    let start = old.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let end = new.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    for cut in start + 1..end {
        let disk = before.after_kill();
        disk.open(name).unwrap().write_at(&new[start..cut], start as u64).unwrap();
        let store = open(&disk).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
        assert_eq!(store.stats().torn_bytes, (cut - start) as u64);
        assert_eq!(store.get("key-1").unwrap(), Some(b"stays".to_vec()));
        assert_eq!(store.get("key-2").unwrap(), None);
        store.set("key-2", "again").unwrap();
        assert_eq!(open(&disk.after_kill()).unwrap().get("key-2").unwrap(), Some(b"again".to_vec()));
    }
}

/// The power fails during two writes. The last record of a segment is torn, but the first record of the next segment is
/// complete. Recovery must drop both records, and leave no bytes of the torn record after the new end of the log.
#[test]
fn torn_tail_also_discards_the_next_segment() {
    // Disable checkpoints, because a checkpoint would mark both records as durable.
    let options = Options { checkpoint_bytes: u64::MAX, ..options() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), options.clone()).unwrap();
    let disk = MemoryStorage::new();
    let is_blocked = Arc::new(AtomicBool::new(false));
    let storage = {
        let is_blocked = Arc::clone(&is_blocked);
        Hooked::new(&disk, move |call, name| {
            if (call, name) == ("sync", "00000001.log") {
                wait_until("the fsync may continue", || !is_blocked.load(Ordering::SeqCst));
            }
            Ok(())
        })
    };
    let store = KvStore::open_storage(storage, options.clone()).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    let manifest = content_of(&disk.after_kill(), "MANIFEST");
    store.set("first", "value").unwrap();
    // The commit thread may write `torn` at any time. Block its fsync, or `behind` could mark `torn` as durable.
    is_blocked.store(true, Ordering::SeqCst);
    for key in ["torn", "behind"] {
        let operation = Operation::Set { key: key.into(), value: vec![b'x'; 5_000] };
        store.begin(Run::now(Work::Operation(operation), Completion::call(drop)));
    }
    is_blocked.store(false, Ordering::SeqCst);
    store.flush().unwrap();
    let killed = disk.after_kill();
    // Restore the manifest from before the first segment was sealed.
    replace(&killed, "MANIFEST", &manifest);
    let name = "00000001.log";
    let end = content_of(&killed, name).iter().rposition(|byte| *byte != 0).unwrap() + 1;
    killed.open(name).unwrap().write_at(&[0; 100], end as u64 - 100).unwrap();

    let found = open(&killed);
    assert!(found.stats().torn_bytes > 5_000, "{:?}", found.stats());
    assert_eq!(found.stats().keys, 1, "the record after the torn one must be removed");
    found.set("later", "short").unwrap();
    let again = open(&killed.after_kill());
    assert_eq!((again.stats().keys, again.stats().torn_bytes), (2, 0));
}

/// Simulates a process crash or a power loss before each storage call while a store is being opened. The store's
/// previous run ended with either a clean shutdown or a crash. The next recovery must find all data.
#[test]
fn a_crash_at_any_step_of_an_opening_loses_nothing() {
    // The last segment is less than half full, so the store appends to it again after a clean shutdown.
    const KEYS: u64 = 16;
    const EIO: i32 = 5;
    // Avoid checkpoints, because their timing varies between runs.
    let options = Options { checkpoint_bytes: Options::default().checkpoint_bytes, ..options() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), options.clone());
    for clean in [true, false] {
        let disk = MemoryStorage::new();
        let store = open(&disk).unwrap();
        for number in 0..KEYS {
            store.set(format!("key-{number}"), "x".repeat(600)).unwrap();
        }
        if clean {
            store.close().unwrap();
        }
        let before = disk.after_kill();
        let mut call = 0;
        loop {
            let disk = before.after_kill();
            // From this call on, every operation of the disk fails.
            let fault = Some(Fault { call, kind: FaultKind::Errno(EIO), for_ever: true });
            let storage = FaultyStorage::new(Arc::new(disk.clone()), fault);
            let opened = KvStore::open_storage(Arc::new(storage), options.clone()).is_ok();
            for disk in [disk.after_kill(), disk.after_power_loss(|| true), disk.after_power_loss(|| false)] {
                let found = open(&disk).unwrap_or_else(|error| panic!("clean {clean}, call {call}: {error}"));
                assert_eq!(found.stats().keys, KEYS, "clean {clean}, call {call}");
            }
            if opened && call > 40 {
                break;
            }
            call += 1;
        }
    }
}

/// After a crash, the rename of the manifest may not be durable yet. Files that only the previous manifest lists must
/// be kept until the directory is fsynced.
#[test]
fn opening_fsyncs_the_directory_before_deleting_files() {
    let disk = MemoryStorage::new();
    open(&disk).unwrap().close().unwrap();
    disk.create("00000099.log").unwrap();
    let is_durable = AtomicBool::new(false);
    let storage = Hooked::new(&disk, move |call, name| {
        is_durable.fetch_or(call == "sync_folder", Ordering::SeqCst);
        let is_early = call == "remove" && name.ends_with(".log") && !is_durable.load(Ordering::SeqCst);
        if is_early { Err(std::io::Error::other("too early")) } else { Ok(()) }
    });
    KvStore::open_storage(storage, options()).unwrap();
    assert!(disk.open("00000099.log").is_err(), "the orphan file must be deleted");
}

#[test]
fn repeated_crashes_do_not_accumulate_segments() {
    let mut disk = MemoryStorage::new();
    for round in 0..30 {
        let store = open(&disk).unwrap();
        for key in 0..3 {
            store.set(format!("key-{key}"), format!("round {round}")).unwrap();
        }
        disk = disk.after_kill();
    }
    assert!(segments(&disk).len() <= 3, "{:?}", segments(&disk));
    assert_eq!(contents(&open(&disk).unwrap()).len(), 3);
}
