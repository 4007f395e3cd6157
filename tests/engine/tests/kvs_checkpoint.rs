//! Tests that the index checkpoint shortens the log replay and never contradicts the log.

use crate::support;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::storage::{MemoryStorage, Storage};
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine, Mutation, Options, Scan};
use kvs_testing::{EngineCalls as _, FlushCalls as _, Hooked};
use support::{Model, is_full, used_bytes, wait_until};

const NAME: &str = "CHECKPOINT";

fn open(storage: &MemoryStorage) -> KvStore {
    open_on(Arc::new(storage.clone()))
}

fn open_on(storage: Arc<dyn Storage>) -> KvStore {
    let (segment_bytes, checkpoint_bytes) = (8 * 1024, 6 * 1024);
    let options =
        Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes: 4 * 1024, ..Options::default() };
    KvStore::open_storage(storage, options).expect("the store opens")
}

/// A store with small segments that compacts only on request.
fn open_small(storage: &MemoryStorage, checkpoint_bytes: u64) -> KvStore {
    let (segment_bytes, compaction_threshold_bytes) = (4 * 1024, u64::MAX);
    let options = Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes, ..Options::default() };
    KvStore::open_storage(Arc::new(storage.clone()), options).expect("the store opens")
}

/// A store that compacts only on request. After `fill`, the checkpoint is large enough that the store appends deltas
/// instead of rewriting it.
fn open_large(storage: &MemoryStorage, checkpoint_bytes: u64) -> KvStore {
    open_large_on(Arc::new(storage.clone()), checkpoint_bytes)
}

fn open_large_on(storage: Arc<dyn Storage>, checkpoint_bytes: u64) -> KvStore {
    let (segment_bytes, compaction_threshold_bytes) = (64 * 1024, u64::MAX);
    let options = Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes, ..Options::default() };
    KvStore::open_storage(storage, options).expect("the store opens")
}

/// Adds keys that [`work`] does not change.
fn fill(store: &KvStore, model: &mut Model) {
    let mutations = (0..2_000).map(|number| {
        let (key, value) = (format!("filler-{number}"), "filler".to_owned());
        model.insert(key.clone(), value.clone());
        Mutation::Set { key: key.into(), value: value.into() }
    });
    store.write_batch(mutations.collect()).expect("written");
}

/// Changes some keys out of a set of 200, using single operations and batches. `round` selects the keys.
fn work(store: &KvStore, model: &mut Model, round: u64) {
    for step in 0..60_u64 {
        let number = (round * 7919 + step * 104_729) % 200;
        let key = format!("key-{number}");
        if step % 5 == 4 {
            match store.remove(key.as_str()) {
                Ok(()) => assert!(model.remove(&key).is_some()),
                Err(error) => assert!(matches!(error, Error::KeyNotFound) && !model.contains_key(&key)),
            }
        } else if step % 7 == 3 {
            let mutations = (0..12).map(|at| {
                let key = format!("key-{}", (number + at * 11) % 200);
                let value = format!("batch {round} {step} {}", "x".repeat(80));
                model.insert(key.clone(), value.clone());
                Mutation::Set { key: key.into(), value: value.into() }
            });
            store.write_batch(mutations.collect()).expect("written");
        } else {
            let value = format!("value {round} {step} {}", "y".repeat(60));
            store.set(key.as_str(), value.as_str()).expect("written");
            model.insert(key, value);
        }
    }
}

fn check(store: &KvStore, model: &Model, context: &str) {
    for number in 0..200 {
        let key = format!("key-{number}");
        let found = store.get(key.as_str()).expect("readable").map(|value| String::from_utf8(value).expect("text"));
        assert_eq!(found.as_ref(), model.get(&key), "{context}: {key}");
    }
    assert_eq!(store.stats().keys, model.len() as u64, "{context}");
}

/// Waits until the store has written a checkpoint since it was opened.
fn wait_for_checkpoint(store: &KvStore) {
    wait_until("a checkpoint is written", || store.stats().checkpoints > 0);
}

/// The output of a full compaction can trigger a checkpoint. The trigger fires only once, so the store must not miss
/// it.
#[test]
fn checkpoint_triggered_by_a_compaction_is_written() {
    let store = open_small(&MemoryStorage::new(), 64 * 1024);
    let set = |key: u32| store.set(format!("key-{key}"), "x".repeat(400)).unwrap();
    (0..90).for_each(set);
    // Overwrite some keys in each segment, so that the compaction rewrites every segment.
    (0..90).step_by(5).for_each(set);
    store.compact().unwrap();
    (1_000..3_000).for_each(set);
    wait_for_checkpoint(&store);
}

fn content_of(storage: &MemoryStorage) -> Vec<u8> {
    let file = storage.open(NAME).expect("there is a checkpoint");
    let mut bytes = vec![0; usize::try_from(file.length().expect("known")).expect("small")];
    file.read_at(&mut bytes, 0).expect("readable");
    bytes
}

/// Returns the end offset of the full checkpoint and of each delta. Each of these sections ends with a `covered` line.
fn ends_of(checkpoint: &[u8]) -> Vec<usize> {
    let is_last_line = |start: &usize| checkpoint[*start..].starts_with(b"{\"covered\":{");
    let end_of = |start: usize| Some(start + checkpoint[start..].iter().position(|byte| *byte == b'\n')? + 1);
    (0..checkpoint.len()).filter(is_last_line).filter_map(end_of).collect()
}

/// Changes and compacts the store until it has written three checkpoints, and the checkpoint file has at least two
/// deltas. Returns the directory that a crash at that moment would leave.
fn killed_with_parts(disk: &MemoryStorage, store: &KvStore, model: &mut Model) -> MemoryStorage {
    for round in 0..1_000 {
        work(store, model, round);
        let killed = disk.after_kill();
        if store.stats().checkpoints >= 3 && ends_of(&content_of(&killed)).len() >= 3 {
            return killed;
        }
        if round % 3 == 2 {
            store.compact().expect("compacted");
        }
    }
    panic!("no delta was appended to a checkpoint");
}

/// Replaces the checkpoint file with `content`.
fn put(storage: &MemoryStorage, content: &[u8]) {
    let _ = storage.remove(NAME);
    storage.create(NAME).expect("created").write_at(content, 0).expect("written");
}

/// Restarts the store after a clean shutdown, a crash and a power loss in turn. Between two restarts, the test writes
/// enough data to trigger a checkpoint.
#[test]
fn checkpoints_lose_nothing_across_shutdown_kill_and_power_loss() {
    let mut disk = MemoryStorage::new();
    let mut model = Model::new();
    for round in 0..45_u64 {
        let store = open(&disk);
        check(&store, &model, &format!("round {round}"));
        work(&store, &mut model, round);
        if round % 4 == 3 {
            store.compact().unwrap();
        }
        // In the other rounds, the restart may interrupt a checkpoint.
        if round.is_multiple_of(2) {
            wait_for_checkpoint(&store);
        }
        disk = match round % 3 {
            0 => {
                store.close().unwrap();
                disk.after_kill()
            }
            1 => disk.after_kill(),
            _ => {
                let mut flip = false;
                disk.after_power_loss(|| {
                    flip = !flip;
                    flip
                })
            }
        };
    }
    check(&open(&disk), &model, "the end");
}

/// Several crashes in a row. Each process has written a checkpoint and deltas before it crashes.
#[test]
fn changes_after_a_checkpoint_are_replayed() {
    let mut disk = MemoryStorage::new();
    let mut model = Model::new();
    fill(&open_large(&disk, 1), &mut model);
    for life in 0..6 {
        let store = open_large(&disk, 1);
        check(&store, &model, &format!("run {life}"));
        let killed = killed_with_parts(&disk, &store, &mut model);
        drop(store);
        disk = killed;
    }
    let store = open_large(&disk, 1);
    check(&store, &model, "after the last crash");
    store.close().unwrap();
    drop(store);
    assert_eq!(ends_of(&content_of(&disk)).len(), 1, "a clean shutdown leaves a checkpoint without deltas");
    check(&open_large(&disk, 1), &model, "after a clean shutdown");
}

/// The log still contains the values of the removed keys, and the full checkpoint still points to those values. In the
/// checkpoint file, only the delta records the removals.
#[test]
fn removals_in_a_checkpoint_delta_survive_a_crash() {
    let disk = MemoryStorage::new();
    let store = open_large(&disk, 1);
    let mut model = Model::new();
    fill(&store, &mut model);
    wait_for_checkpoint(&store);
    for number in 0..20 {
        let key = format!("filler-{number}");
        store.remove(key.as_str()).unwrap();
        model.remove(&key);
    }
    let deadline = Instant::now() + Duration::from_secs(20);
    let mut killed = disk.after_kill();
    while ends_of(&content_of(&killed)).len() < 2 {
        assert!(Instant::now() < deadline, "no delta was appended to a checkpoint");
        store.set("key-0", "x".repeat(1_000)).unwrap();
        model.insert("key-0".into(), "x".repeat(1_000));
        killed = disk.after_kill();
    }
    let store = open_large(&killed, 1);
    assert_eq!(store.get("filler-7").unwrap(), None);
    check(&store, &model, "with two parts");
}

/// The index passes each removal to the checkpoint writer only once. If writing a delta fails, the next delta would
/// lack the removals of the failed one. So the store must write a full checkpoint instead.
#[test]
fn removals_survive_a_failed_checkpoint_delta() {
    let disk = MemoryStorage::new();
    let fails = Arc::new(AtomicBool::new(false));
    let storage = {
        let fails = Arc::clone(&fails);
        Hooked::new(&disk, move |call, name| {
            // A full checkpoint is written under a temporary name, so only a delta is written directly to `NAME`.
            let is_hit = (call, name) == ("write", NAME) && fails.swap(false, Ordering::SeqCst);
            if is_hit { Err(io::Error::other("injected error")) } else { Ok(()) }
        })
    };
    let store = open_large_on(storage, 1);
    fill(&store, &mut Model::new());
    wait_for_checkpoint(&store);
    store.remove("filler-7").unwrap();
    fails.store(true, Ordering::SeqCst);
    let grow = || store.set("key-0", "x".repeat(1_000)).unwrap();
    wait_until("a delta fails", || {
        grow();
        !fails.load(Ordering::SeqCst)
    });
    wait_until("the next checkpoint is written", || {
        grow();
        store.stats().checkpoints > 1
    });
    assert_eq!(open_large(&disk.after_kill(), 1).get("filler-7").unwrap(), None);
}

/// Recovery must ignore a torn or damaged delta and all later deltas. Recovery must also truncate the ignored deltas
/// from the file. Otherwise, if the damage was a transient read error, the next recovery would accept the ignored
/// deltas.
#[test]
fn torn_or_damaged_delta_loses_no_data() {
    let disk = MemoryStorage::new();
    let mut model = Model::new();
    fill(&open_large(&disk, 1), &mut model);
    let store = open_large(&disk, 1);
    let killed = killed_with_parts(&disk, &store, &mut model);
    let content = content_of(&killed);
    for place in (ends_of(&content)[0]..content.len()).step_by(content.len() / 50) {
        let copy = killed.after_kill();
        copy.open(NAME).unwrap().set_length(place as u64).unwrap();
        check(&open_large(&copy, u64::MAX), &model, &format!("cut at {place}"));
        let copy = killed.after_kill();
        copy.flip_bit(NAME, place as u64 * 8 + 3);
        let store = open_large(&copy, u64::MAX);
        check(&store, &model, &format!("damaged at {place}"));
        assert!(content_of(&copy).len() <= place, "the damaged part at {place} must be removed");
    }
}

/// Any earlier checkpoint must give correct data, despite later compactions and removals.
#[test]
fn outdated_checkpoint_gives_correct_data() {
    let disk = MemoryStorage::new();
    let mut model = Model::new();
    let mut old: Vec<Vec<u8>> = Vec::new();
    for round in 0..12 {
        let store = open(&disk);
        work(&store, &mut model, round);
        wait_for_checkpoint(&store);
        if round % 3 == 2 {
            store.compact().unwrap();
        }
        store.close().unwrap();
        old.push(content_of(&disk));
    }
    for (age, content) in old.iter().rev().enumerate() {
        let copy = disk.after_kill();
        put(&copy, content);
        let store = open(&copy);
        check(&store, &model, &format!("a checkpoint of {age} rounds ago"));
        if age == 0 {
            let replayed_bytes = store.stats().replayed_bytes;
            assert!(
                replayed_bytes < 6 * 1024,
                "{replayed_bytes} bytes were replayed, more than the checkpoint threshold"
            );
        } else {
            assert!(store.stats().replayed_bytes > 0);
        }
        let mut model = model.clone();
        work(&store, &mut model, 99);
        store.compact().unwrap();
        check(&store, &model, "after more work");
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn a_checkpoint_with_any_flipped_bit_is_not_used() {
    let disk = MemoryStorage::new();
    let mut model = Model::new();
    let store = open(&disk);
    for number in 0..20 {
        model.insert(format!("key-{number}"), "value".into());
        store.set(format!("key-{number}"), "value").unwrap();
    }
    work(&store, &mut model, 1);
    store.close().unwrap();
    let bits = content_of(&disk).len() as u64 * 8;
    // Reopening the store after each flipped bit is slow. So without `KVS_TORTURE=full`, the test flips every bit in
    // the first and last 200 bytes, and every 37th bit in between.
    let step = |bit: u64| if is_full() || bit < 1600 || bit > bits - 1600 { 1 } else { 37 };
    let mut bit = 0;
    while bit < bits {
        let copy = disk.after_kill();
        copy.flip_bit(NAME, bit);
        let store = open(&copy);
        assert!(store.stats().replayed_bytes > 0, "bit {bit}: a damaged checkpoint was used");
        if bit % 101 == 0 {
            check(&store, &model, &format!("bit {bit}"));
        }
        bit += step(bit);
    }
}

#[test]
fn the_checkpoint_of_another_store_is_not_used() {
    let (one, other) = (MemoryStorage::new(), MemoryStorage::new());
    let mut model = Model::new();
    let mut other_model = Model::new();
    for (disk, model, round) in [(&one, &mut model, 1), (&other, &mut other_model, 2)] {
        let store = open(disk);
        work(&store, model, round);
        store.close().unwrap();
    }
    put(&one, &content_of(&other));
    let store = open(&one);
    assert!(store.stats().replayed_bytes > 0);
    check(&store, &model, "with another store's checkpoint");
}

/// A full disk has no space for a checkpoint. The store skips the checkpoint, and the next recovery reads more of the
/// log.
#[test]
fn full_disk_only_skips_the_checkpoint() {
    let disk = MemoryStorage::new();
    let mut model = Model::new();
    let store = open(&disk);
    work(&store, &mut model, 1);
    store.close().unwrap();
    drop(store);
    // Compactions free space, so the capacity alone does not guarantee that a checkpoint fails.
    let is_refused = Arc::new(AtomicBool::new(false));
    let store = {
        let is_refused = Arc::clone(&is_refused);
        open_on(Hooked::new(&disk, move |call, name| {
            let fails = call == "write" && name.starts_with(NAME);
            is_refused.fetch_or(fails, Ordering::SeqCst);
            if fails { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        }))
    };
    disk.set_capacity(Some(used_bytes(&disk) + 40 * 1024));
    for round in 2..40 {
        for step in 0..40 {
            let key = format!("key-{}", (round * 31 + step) % 200);
            let value = format!("{round} {step} {}", "z".repeat(100));
            match store.set(key.as_str(), value.as_str()) {
                Ok(()) => drop(model.insert(key, value)),
                Err(error) => assert!(matches!(error, Error::NoSpace), "{error}"),
            }
        }
    }
    wait_until("a checkpoint is refused", || is_refused.load(Ordering::SeqCst));
    assert_eq!(store.stats().checkpoints, 0);
    assert!(store.fatal().is_none(), "{:?}", store.fatal());
    check(&store, &model, "on a full disk");
    drop(store);
    disk.set_capacity(None);
    let store = open(&disk);
    assert!(store.stats().replayed_bytes > 0);
    check(&store, &model, "later");
}

/// Writes continue while checkpoints are written. After a crash, all acknowledged writes must be there.
#[test]
fn writes_during_a_checkpoint_are_not_lost() {
    let disk = MemoryStorage::new();
    for round in 0..6_u64 {
        let store = open(&disk);
        std::thread::scope(|scope| {
            for thread in 0..4_u64 {
                let store = &store;
                scope.spawn(move || {
                    for step in 0..120 {
                        let key = format!("{thread}-{}", step % 40);
                        if step % 9 == 8 && store.get(key.as_str()).unwrap().is_some() {
                            store.remove(key.as_str()).unwrap();
                            store.set(key.as_str(), format!("{round} again")).unwrap();
                        } else {
                            store.set(key.as_str(), format!("{round} {step} {}", "w".repeat(50))).unwrap();
                        }
                    }
                });
            }
        });
        wait_for_checkpoint(&store);
        let copy = open(&disk.after_kill());
        for thread in 0..4 {
            for number in 0..40 {
                let key = format!("{thread}-{number}");
                assert_eq!(copy.get(key.as_str()).unwrap(), store.get(key.as_str()).unwrap(), "{key}");
                assert!(
                    store
                        .get(key.as_str())
                        .unwrap()
                        .is_some_and(|value| value.starts_with(round.to_string().as_bytes()))
                );
            }
        }
        assert_eq!(copy.stats().keys, 160);
        store.close().unwrap();
    }
}

/// With `SyncPolicy::Os`, the power fails after a checkpoint was written. Writing a checkpoint must first fsync the
/// log. Otherwise, the checkpoint would refer to records that the log has lost.
#[test]
fn checkpoint_covers_only_durable_records() {
    let storage = MemoryStorage::new();
    let policy = Options { sync: kvs_engine::SyncPolicy::Os, checkpoint_bytes: 1, ..Options::default() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), policy.clone());
    let store = open(&storage).unwrap();
    let mut written = 0;
    while store.stats().checkpoints == 0 {
        store.set(format!("key-{written}"), "value").unwrap();
        written += 1;
    }
    let found = open(&storage.after_power_loss(|| false)).expect("the store opens after any crash");
    assert!(found.stats().keys > 0 && found.stats().keys <= written);
}

/// A checkpoint refers to segments by number. Even after these segments are deleted, a new segment must not get one of
/// their numbers. Otherwise, the checkpoint's index entries would point to the wrong records.
#[test]
fn segment_numbers_in_a_checkpoint_are_not_reused() {
    let storage = MemoryStorage::new();
    let open = |checkpoint_bytes| open_small(&storage, checkpoint_bytes);
    let key = |number: u64| format!("key-{number}");

    let store = open(1);
    (0..60).for_each(|number| store.set(key(number), "a".repeat(100)).expect("written"));
    store.close().expect("closed, with a checkpoint");
    drop(store);
    let checkpoint = content_of(&storage);

    // From here on, the store writes no checkpoint. Compactions then delete every segment that the last checkpoint
    // lists.
    let store = open(u64::MAX);
    (0..60).for_each(|number| store.remove(key(number)).expect("removed"));
    store.compact().expect("compacted");
    store.compact().expect("compacted, with the removals");
    store.close().expect("closed");
    drop(store);
    let store = open(u64::MAX);
    (100..160).for_each(|number| store.set(key(number), "b".repeat(77)).expect("written"));
    store.close().expect("closed");
    drop(store);
    assert_eq!(content_of(&storage), checkpoint, "the old checkpoint must still be in use");

    let store = open(u64::MAX);
    for number in 0..160 {
        let wanted = (number >= 100).then(|| "b".repeat(77).into_bytes());
        assert_eq!(store.get(key(number)).expect("readable"), wanted, "key {number}");
    }
    assert_eq!(store.stats().keys, 60);
}

/// After a store is emptied, newer checkpoints omit the old segment numbers, so new segments may reuse those numbers.
/// The test then restores an older checkpoint. Recovery must not mistake a new segment for an old segment that had the
/// same number and length.
#[test]
fn outdated_checkpoint_does_not_hide_data_of_a_refilled_store() {
    let storage = MemoryStorage::new();
    let options = Options { compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let open = || support::open_with(&storage, &options).expect("the store opens");
    // Write enough data that closing the store writes a checkpoint.
    let fill = |store: &KvStore, name: &str| {
        (0..1_000).for_each(|key| store.set(format!("{name}-{key:04}"), "x".repeat(1_200)).expect("written"));
    };
    let store = open();
    fill(&store, "old");
    store.close().expect("closed");
    let checkpoint = content_of(&storage);
    let store = open();
    fill(&store, "old");
    store.clear().expect("cleared");
    store.compact().expect("compacted");
    store.close().expect("closed");
    let store = open();
    fill(&store, "new");
    store.close().expect("closed");
    put(&storage, &checkpoint);

    let store = open();
    assert_eq!(store.get("new-0000").expect("readable"), Some("x".repeat(1_200).into_bytes()));
    assert_eq!((store.get("old-0000").expect("readable"), store.count(None).expect("counted")), (None, 1_000));
}

/// A transient read error makes recovery reject the checkpoint once. New segments then reuse the numbers that the
/// checkpoint lists. So the checkpoint must not be used later, even if it is readable again.
#[test]
fn rejected_checkpoint_is_never_used_again() {
    let storage = MemoryStorage::new();
    let open = |checkpoint_bytes| open_small(&storage, checkpoint_bytes);
    let key = |number: u64| format!("key-{number}");

    let store = open(1);
    (0..60).for_each(|number| store.set(key(number), "a".repeat(100)).expect("written"));
    store.close().expect("closed, with a checkpoint");
    drop(store);
    let checkpoint = content_of(&storage);
    let store = open(u64::MAX);
    (0..60).for_each(|number| store.remove(key(number)).expect("removed"));
    store.compact().expect("compacted");
    store.compact().expect("compacted, with the removals");
    store.close().expect("closed");
    drop(store);

    storage.flip_bit(NAME, 8 * 1000);
    // This time, recovery reads the whole log.
    let store = open(u64::MAX);
    (100..160).for_each(|number| store.set(key(number), "b".repeat(77)).expect("written"));
    (100..130).for_each(|number| store.set(key(number), "b".repeat(78)).expect("written"));
    store.compact().expect("compacted");
    store.close().expect("closed");
    drop(store);
    if storage.list().expect("listed").iter().any(|name| name == NAME) {
        put(&storage, &checkpoint);
    }

    let store = open(u64::MAX);
    for number in 0..160 {
        let wanted = (number >= 100).then(|| "b".repeat(if number < 130 { 78 } else { 77 }).into_bytes());
        assert_eq!(store.get(key(number)).expect("readable"), wanted, "key {number}");
    }
    assert_eq!(store.stats().keys, 60);
}

/// Recovery does not read the records that a checkpoint covers, so it can't detect that two of them were swapped. Reads
/// must then report corruption instead of a missing key, and compactions must not drop the records as dead.
#[test]
fn swapped_records_are_reported_as_corruption() {
    for compacted in [false, true] {
        let storage = MemoryStorage::new();
        let options = Options { compaction_threshold_bytes: u64::MAX, ..Options::default() };
        let open = || support::open_with(&storage, &options).expect("the store opens");
        let store = open();
        ["aaa", "bbb"].into_iter().for_each(|key| store.set(key, key).expect("written"));
        // Write enough data to trigger a compaction, and a checkpoint when the store closes.
        let fill = |count| (0..count).for_each(|_| store.set("filler", "x".repeat(600 * 1024)).expect("written"));
        fill(3);
        if compacted {
            store.compact().expect("compacted");
            fill(1);
        }
        store.close().expect("closed");

        let has_them = |name: &String| {
            let content = support::content_of(&storage, name);
            name.ends_with(".log") && String::from_utf8_lossy(&content).contains(r#""aaa""#)
        };
        let name = storage.list().expect("listed").into_iter().find(has_them).expect("a segment contains the records");
        let content = support::content_of(&storage, &name);
        let mut lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
        // The first line is the header.
        lines.swap(1, 2);
        support::replace(&storage, &name, &lines.concat());

        let store = open();
        let is_damaged = |key: &str| matches!(store.get(key), Err(Error::Corruption { .. }));
        assert!(is_damaged("aaa") && is_damaged("bbb"), "compacted: {compacted}");
        assert!(matches!(store.scan(&Scan::default()), Err(Error::Corruption { .. })), "compacted: {compacted}");
        assert!(matches!(store.compact(), Err(Error::Corruption { .. })), "compacted: {compacted}");
        assert!(is_damaged("aaa") && is_damaged("bbb"), "compacted: {compacted}");
        assert!(store.get("filler").expect("readable").is_some(), "compacted: {compacted}");
    }
}

/// An incomplete checkpoint wastes space. The next checkpoint would replace it, but may be written much later.
#[test]
fn incomplete_checkpoint_is_deleted_on_opening() {
    let storage = MemoryStorage::new();
    drop(open(&storage));
    storage.create("CHECKPOINT.new").unwrap();
    let store = open(&storage);
    assert!(!storage.list().unwrap().contains(&"CHECKPOINT.new".to_owned()));
    store.set("key", "value").unwrap();
}
