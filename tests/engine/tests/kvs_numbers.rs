//! Tests that a new segment never gets a number that the checkpoint lists, even after crashes. Recovery does not reread
//! the records that the checkpoint covers, so a reused number would inherit the old segment's index entries.

use crate::support;

use std::io;

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{KvStore, KvsEngine, Options};
use kvs_testing::Hooked;
use support::{content_of, data_files, open_with, tiny, wait_until};

const KEYS: u32 = 20;

/// Whether the last segment has only its header, and the checkpoint lists that segment.
fn checkpoint_lists_an_empty_segment(disk: &MemoryStorage) -> bool {
    let files = data_files(disk);
    let Some(last) = files.iter().rfind(|name| name.ends_with(".log")) else { return false };
    let id: u64 = last.trim_end_matches(".log").parse().unwrap();
    let lines = content_of(disk, last).iter().filter(|byte| **byte == b'\n').count();
    let is_known = files.iter().any(|name| name == "CHECKPOINT") && {
        let checkpoint = content_of(disk, "CHECKPOINT");
        String::from_utf8_lossy(&checkpoint).contains(&format!("\"id\":{id}}}"))
    };
    lines == 1 && is_known
}

/// A checkpoint lists the prepared, empty segment, and the process crashes. The second process drops that segment and
/// crashes before it creates another. The third process compacts, and the output must not reuse the dropped number.
#[test]
fn number_of_a_checkpointed_segment_is_never_reused() {
    let options = Options { compaction_threshold_bytes: u64::MAX, checkpoint_bytes: 1, ..tiny() };
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options).unwrap();
    for round in 0..3 {
        for key in 0..KEYS {
            store.set(format!("key-{key}"), format!("{round} {}", "x".repeat(100))).unwrap();
        }
    }
    // Wait until a checkpoint lists the last segment while that segment has no records.
    let mut killed = disk.after_kill();
    let mut number = 0;
    wait_until("a checkpoint lists the prepared segment", || {
        store.set("grows", number.to_string()).unwrap();
        number += 1;
        killed = disk.after_kill();
        checkpoint_lists_an_empty_segment(&killed)
    });
    let mut disk = killed;
    // The log prepares a new segment only if the ballast file exists. Without that file, the number of the dropped
    // segment stays unused.
    let opened = |disk: &MemoryStorage| {
        for name in disk.list().unwrap().iter().filter(|name| name.starts_with("RESERVE")) {
            disk.remove(name).unwrap();
        }
        let storage = Hooked::new(disk, |call, name| {
            let creates_ballast = call == "create" && name.starts_with("RESERVE");
            if creates_ballast { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        });
        KvStore::open_storage(storage, options.clone()).unwrap()
    };
    let check = |store: &KvStore, life: &str| {
        for key in 0..KEYS {
            let found = store.get(format!("key-{key}")).unwrap();
            assert!(found.is_some_and(|value| value.starts_with(b"2 ")), "{life}: key-{key}");
        }
    };
    let store = opened(&disk);
    check(&store, "after the first crash");
    disk = disk.after_kill();
    drop(store);
    let store = opened(&disk);
    check(&store, "after the second crash");
    store.compact().unwrap();
    check(&store, "compacted");
    check(&open_with(&disk.after_kill(), &options).unwrap(), "after the third crash");
}
