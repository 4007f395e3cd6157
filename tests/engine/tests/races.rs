//! Tests races between writes and compactions. There are two kinds:
//! - A write arrives after the compaction has copied the old value, but before the index refers to the copy.
//! - A compaction starts while the record that triggered it is still being written.

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Error, KvStore, KvsEngine, Mutation, Options};
use kvs_testing::{EngineCalls as _, Hooked};
use support::{content_of, open_with, tiny, wait_until};

const KEYS: u32 = 30;

fn key(number: u32) -> String {
    format!("key-{number}")
}

/// Whether a file is a complete compaction output that no manifest lists yet. Such a file has more than a header, and
/// ends with a complete line instead of zeros.
fn is_output(disk: &MemoryStorage, name: &str) -> bool {
    let id: u64 = name.trim_end_matches(".log").parse().unwrap();
    let manifest = String::from_utf8(content_of(disk, "MANIFEST")).unwrap();
    let listed = [",", "}"].iter().any(|end| manifest.contains(&format!("\"id\":{id}{end}")));
    let content = content_of(disk, name);
    !listed && content.len() > 1_000 && content.ends_with(b"\n")
}

/// Blocks a compaction after it has copied all records, but before it updates the index.
#[derive(Default)]
struct Hold {
    armed: AtomicBool,
    held: AtomicBool,
    go_on: AtomicBool,
}

/// A directory that blocks the first compaction after `Hold::armed` is set.
fn holding(disk: &MemoryStorage) -> (Arc<Hooked>, Arc<Hold>) {
    let hold = Arc::new(Hold::default());
    let (told, directory) = (Arc::clone(&hold), disk.clone());
    let storage = Hooked::new(disk, move |call, name| {
        let Hold { armed, held, go_on } = &*told;
        let is_output = || call == "sync" && name.ends_with(".log") && is_output(&directory, name);
        if armed.load(Ordering::SeqCst) && is_output() && armed.swap(false, Ordering::SeqCst) {
            held.store(true, Ordering::SeqCst);
            wait_until("the racing writes are done", || go_on.load(Ordering::SeqCst));
        }
        Ok(())
    });
    (storage, hold)
}

/// Runs a full compaction, and calls `write` after the compaction has copied all records.
fn compact_during(store: &KvStore, hold: &Hold, write: impl FnOnce()) {
    hold.armed.store(true, Ordering::SeqCst);
    std::thread::scope(|scope| {
        scope.spawn(|| store.compact().unwrap());
        wait_until("the compaction has copied all records", || hold.held.load(Ordering::SeqCst));
        write();
        hold.go_on.store(true, Ordering::SeqCst);
    });
}

#[test]
fn a_write_during_a_compaction_wins() {
    let disk = MemoryStorage::new();
    let (storage, hold) = holding(&disk);
    let options = Options { compaction_threshold_bytes: u64::MAX, segment_bytes: 64 * 1024, ..tiny() };
    let store = KvStore::open_storage(storage, options.clone()).unwrap();
    for round in ["older", "old"] {
        for number in 0..KEYS {
            store.set(key(number), format!("{round} {}", "x".repeat(100))).unwrap();
        }
    }
    // The first compaction seals the active segment and writes all keys to one output. The second compaction copies
    // them again.
    store.compact().unwrap();
    store.set(key(0), "makes something dead").unwrap();
    wait_until("the next segment is prepared", || store.stats().segments > 2);
    compact_during(&store, &hold, || {
        for number in 1..KEYS {
            match number % 3 {
                0 => store.remove(key(number)).unwrap(),
                1 => store.set(key(number), "new").unwrap(),
                _ => {}
            }
        }
    });
    let check = |store: &KvStore, context: &str| {
        for number in 1..KEYS {
            let found = store.get(key(number)).unwrap().map(|value| String::from_utf8(value).unwrap());
            match number % 3 {
                0 => assert_eq!(found, None, "{context}: {}", key(number)),
                1 => assert_eq!(found.as_deref(), Some("new"), "{context}: {}", key(number)),
                _ => assert!(found.is_some_and(|value| value.starts_with("old ")), "{context}: {}", key(number)),
            }
        }
    };
    check(&store, "right after the compaction");
    store.compact().unwrap();
    check(&store, "after one more compaction");
    assert!(matches!(store.remove(key(3)), Err(Error::KeyNotFound)));
    check(&open_with(&disk.after_kill(), &options).unwrap(), "opened again");
}

/// During a full compaction, the store ignores requests to compact newly reclaimable space. The store must reclaim that
/// space afterwards, even if no further write arrives.
#[test]
fn records_overwritten_during_a_full_compaction_are_reclaimed_when_idle() {
    let (storage, hold) = holding(&MemoryStorage::new());
    // Keep the default checkpoint threshold, because a due checkpoint would also wake the background thread.
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 8 * 1024, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    let write_all = || (0..KEYS).for_each(|number| store.set(key(number), "x".repeat(300)).unwrap());
    write_all();
    store.set(key(0), "makes something dead").unwrap();
    compact_during(&store, &hold, || (0..2).for_each(|_| write_all()));
    wait_until("the reclaimable space is freed", || store.stats().dead_bytes == 0);
}

/// A compaction that only copies retained removal records frees almost nothing, so the compaction stops after that
/// step. The store must still reclaim the records that were overwritten during the compaction.
#[test]
fn records_overwritten_during_a_futile_compaction_are_reclaimed_when_idle() {
    let write_all = |store: &KvStore| {
        (0..KEYS).for_each(|number| store.set(key(number), "x".repeat(3_000)).unwrap());
    };
    // Removal records are small, so the log barely grows.
    let remove_all = |store: &KvStore| (0..KEYS).for_each(|number| store.remove(key(number)).unwrap());
    for (how, change) in [("overwritten", write_all as fn(&KvStore)), ("removed", remove_all)] {
        let (storage, hold) = holding(&MemoryStorage::new());
        let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 8 * 1024, ..Options::default() };
        let store = KvStore::open_storage(storage, options).unwrap();
        // Write more than one segment. The compaction must then keep the removals, because an older segment may contain
        // their keys.
        write_all(&store);
        hold.armed.store(true, Ordering::SeqCst);
        // Use one batch, so that the removals request only one compaction.
        let removal = |number| Mutation::Remove { key: format!("nothing-{number}-{}", "x".repeat(100)).into() };
        store.write_batch((0..200).map(removal).collect()).unwrap();
        wait_until("the compaction has copied all records", || hold.held.load(Ordering::SeqCst));
        change(&store);
        hold.go_on.store(true, Ordering::SeqCst);
        // The old values take more than 64 KiB.
        wait_until(&format!("the space of {how} values is freed"), || store.stats().dead_bytes < 64 * 1024);
    }
}

/// Sets one key twice, each time with a value that fills a segment. After the first set, one storage call sleeps for
/// `delay`. `delayed` is the name of that call and the name of its file.
fn set_twice(delayed: (&'static str, &'static str), delay: Duration) -> KvStore {
    let disk = MemoryStorage::new();
    let armed = Arc::new(AtomicBool::new(false));
    let storage = {
        let armed = Arc::clone(&armed);
        Hooked::new(&disk, move |call, name| {
            if (call, name) == delayed && armed.swap(false, Ordering::SeqCst) {
                std::thread::sleep(delay);
            }
            Ok(())
        })
    };
    let store = KvStore::open_storage(storage, tiny()).unwrap();
    store.set("key", "1".repeat(3_500)).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    armed.store(true, Ordering::SeqCst);
    store.set("key", "2".repeat(3_500)).unwrap();
    wait_until("the call is delayed", || !armed.load(Ordering::SeqCst));
    store
}

/// The second record overwrites the first, but its write is slow. The background thread checks for work before that
/// write completes.
#[test]
fn record_overwritten_by_a_slow_write_is_reclaimed_when_idle() {
    let store = set_twice(("write", "00000002.log"), Duration::from_millis(300));
    wait_until("the reclaimable space is freed", || store.stats().dead_bytes == 0);
}

/// Sealing the segment with the dead record takes longer than the interval between two checks for work.
#[test]
fn segment_sealed_late_is_compacted_when_idle() {
    let store = set_twice(("set_length", "00000001.log"), Duration::from_millis(2_500));
    wait_until("the reclaimable space is freed", || store.stats().dead_bytes == 0);
}

/// A requested compaction and the background compaction both wait for the same segment to be sealed.
#[test]
fn requested_compaction_waits_for_a_segment_that_is_sealed_late() {
    let store = set_twice(("set_length", "00000001.log"), Duration::from_secs(4));
    std::thread::sleep(Duration::from_millis(2_500));
    store.compact().unwrap();
    assert_eq!(store.stats().dead_bytes, 0);
}
