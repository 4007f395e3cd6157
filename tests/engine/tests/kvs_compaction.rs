//! Tests which records a compaction drops and keeps, and how much space it needs and frees. The tests cover concurrent
//! writes, a full disk, and failures.

mod support;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Error, KvStore, KvsEngine as _, Mutation, Observer, Options, SyncPolicy};
use kvs_testing::{EngineCalls as _, Hooked};
use support::{content_of, open_with, used_bytes, wait_until, wait_within};

const EIO: i32 = 5;
/// Timeout for a real disk to rewrite and fsync a few hundred small segments.
const DISK_TIMEOUT: Duration = Duration::from_secs(120);

/// Options with small segments, so that a short workload fills and compacts several segments.
fn options() -> Options {
    Options { segment_bytes: 8 * 1024, compaction_threshold_bytes: 8 * 1024, ..Options::default() }
}

fn open(disk: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    open_with(disk, &options())
}

/// Whether the file `name` contains `text`.
fn holds(disk: &MemoryStorage, name: &str, text: &str) -> bool {
    String::from_utf8_lossy(&content_of(disk, name)).contains(text)
}

/// Keys that never change fill the oldest segments, so these segments have no reclaimable space. Other keys are then
/// set and removed. Compactions must eventually drop the removal records, although the oldest segments never need a
/// compaction.
#[test]
fn removals_do_not_accumulate_behind_static_data() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    for number in 0..40 {
        store.set(format!("stays-{number}"), "x".repeat(500)).unwrap();
    }
    for number in 0..12_000 {
        store.set(format!("goes-{number}"), "y").unwrap();
        store.remove(format!("goes-{number}")).unwrap();
    }
    wait_until("the removals are gone", || {
        let stats = store.stats();
        stats.dead_bytes < 32 * 1024 && !stats.compacting
    });
    let check = |store: &KvStore| {
        assert_eq!(store.stats().keys, 40);
        assert!((0..40).all(|number| store.get(format!("stays-{number}")).unwrap().is_some()));
    };
    check(&store);
    check(&open(&disk.after_kill()).unwrap());
}

/// After each compaction, counts the files in `directory` that are unlinked but still open, and records the highest
/// count.
struct OpenDeletedFiles {
    directory: PathBuf,
    most: AtomicUsize,
}

impl Observer for OpenDeletedFiles {
    fn compacted(&self, _: Duration, _: u64, _: u64) {
        let descriptors = std::fs::read_dir("/proc/self/fd").expect("a process can list its own descriptors");
        let links = descriptors.filter_map(|entry| entry.ok()?.path().read_link().ok());
        let is_deleted =
            |path: &PathBuf| path.starts_with(&self.directory) && path.to_string_lossy().ends_with("(deleted)");
        self.most.fetch_max(links.filter(is_deleted).count(), Ordering::SeqCst);
    }
}

/// To drop removal records, a compaction rewrites the whole log. It must delete the old segments step by step, or the
/// disk usage would double.
#[test]
fn dropping_removals_does_not_double_the_disk_usage() {
    let directory = tempfile::tempdir().unwrap();
    let open_deleted =
        Arc::new(OpenDeletedFiles { directory: directory.path().canonicalize().unwrap(), most: AtomicUsize::new(0) });
    let options =
        Options { sync: SyncPolicy::Os, observer: Arc::clone(&open_deleted) as Arc<dyn Observer>, ..options() };
    let store = KvStore::open_with(directory.path(), options).unwrap();
    (0..1200).for_each(|number| store.set(format!("stays-{number}"), "x".repeat(500)).unwrap());
    let segments = store.stats().segments;
    assert!(segments > 60, "{segments}");
    for number in 0..8_000 {
        store.set(format!("goes-{number}"), "y").unwrap();
        store.remove(format!("goes-{number}")).unwrap();
    }
    // Overwritten records and removal records can each take up `compaction_dead_percent` of the log before a compaction
    // starts. So allow twice that percentage.
    let most_percent = 2 * u64::from(Options::default().compaction_dead_percent);
    wait_within(DISK_TIMEOUT, "most removals are gone", || {
        let stats = store.stats();
        stats.dead_bytes * 100 < (stats.live_bytes + stats.dead_bytes) * most_percent && !stats.compacting
    });
    let most = open_deleted.most.load(Ordering::SeqCst);
    assert!(most < 30, "{most} deleted files were still open, of {segments} segments");
}

/// Simulates another program: after each step of a compaction, creates a file with the name of the next segment.
struct Neighbour {
    disk: MemoryStorage,
    files: AtomicUsize,
}

impl Observer for Neighbour {
    fn compacted(&self, _: Duration, _: u64, _: u64) {
        let names = self.disk.list().expect("the directory is in memory");
        let numbers = names.iter().filter_map(|name| name.strip_suffix(".log")?.parse::<u64>().ok());
        let next = numbers.max().expect("the log has files") + 1;
        // This fails if the log has just used the name for a prepared segment.
        if let Ok(file) = self.disk.create(&format!("{next:08}.log")) {
            file.write_at(b"theirs", 0).expect("the file is in memory");
            self.files.fetch_add(1, Ordering::SeqCst);
        }
    }
}

/// A compaction recycles an obsolete file by renaming it to the name of the next segment. That rename must not
/// overwrite another program's file.
#[test]
fn compaction_never_renames_over_a_foreign_file() {
    let disk = MemoryStorage::new();
    let neighbour = Arc::new(Neighbour { disk: disk.clone(), files: AtomicUsize::new(0) });
    let observer = Arc::clone(&neighbour) as Arc<dyn Observer>;
    let by_hand = Options { compaction_threshold_bytes: u64::MAX, observer, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), by_hand).unwrap();
    let set = |number| store.set(format!("key-{number}"), "x".repeat(500)).unwrap();
    (0..80).for_each(set);
    // Make a little space reclaimable in each segment. The live records of two segments must not fit into one segment.
    (0..80).step_by(5).for_each(set);
    store.compact().unwrap();
    let put = neighbour.files.load(Ordering::SeqCst);
    assert!(put > 3, "the compaction must take several steps: {put}");
    // Work on a snapshot of the directory, because the open store creates and deletes files.
    let disk = disk.after_kill();
    let left = disk.list().unwrap().iter().filter(|name| content_of(&disk, name) == b"theirs").count();
    assert_eq!(left, put);
    assert_eq!(open(&disk).unwrap().stats().keys, 80);
}

/// A removal record must be kept exactly as long as an older segment may contain its key.
#[test]
fn requested_compaction_drops_removals_once_they_are_obsolete() {
    let disk = MemoryStorage::new();
    let by_hand = Options { compaction_threshold_bytes: u64::MAX, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), by_hand).unwrap();
    let fill = |count| (0..count).for_each(|number| store.set(format!("stays-{number}"), "x".repeat(500)).unwrap());
    let holds_removal = || {
        // Work on a snapshot of the directory, because the open store creates and deletes files.
        let disk = disk.after_kill();
        let names = disk.list().unwrap();
        names.iter().filter(|name| name.ends_with(".log")).any(|name| holds(&disk, name, r#"{"rm":{"key":"goes""#))
    };
    fill(40);
    store.set("goes", "y").unwrap();
    store.remove("goes").unwrap();
    store.compact().unwrap();
    assert!(holds_removal(), "without the removal, the old value would come back");
    // Overwrite the keys in all segments that are older than the removal record. Leave the keys in the removal's own
    // segment unchanged.
    fill(28);
    store.compact().unwrap();
    assert!(!holds_removal());
}

/// A compaction writes the removal records that are still needed into one file. The length of that file must be
/// limited, because a store with an oversized segment does not open.
#[test]
fn retained_removals_do_not_create_an_oversized_segment() {
    const SEGMENT_BYTES: u64 = 4 * 1024;
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: SEGMENT_BYTES, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
    for number in 0..100 {
        store.set(format!("key-{number}"), "x".repeat(60)).unwrap();
    }
    // The store must keep these removal records, because it can't rule out that earlier segments contain the keys.
    for number in 0..400 {
        let removals = (0..10).map(|at| Mutation::Remove { key: format!("nothing-{number}-{at}").into() });
        store.write_batch(removals.collect()).unwrap();
    }
    store.compact().unwrap();
    assert_eq!(store.stats().keys, 100);
    store.close().unwrap();
    let lengths = disk.list().unwrap().into_iter().filter(|name| name.ends_with(".log"));
    let lengths: Vec<u64> = lengths.map(|name| disk.open(&name).unwrap().length().unwrap()).collect();
    let all: u64 = lengths.iter().sum();
    assert!(all > 30 * SEGMENT_BYTES, "the removals must be kept: {lengths:?}");
    assert!(lengths.iter().all(|length| *length <= 17 * SEGMENT_BYTES), "{lengths:?}");
}

/// In a batch of short values, most bytes are framing. Only the line that announces a batch is reclaimable, so the rest
/// must not trigger compactions. The test checks this after the writes, after compactions have shrunk batches of ten
/// elements to one, and after a restart.
#[test]
fn framing_of_live_batches_is_not_counted_as_reclaimable() {
    let manual = Options { compaction_threshold_bytes: u64::MAX, ..options() };
    let disk = MemoryStorage::new();
    let open = || KvStore::open_storage(Arc::new(disk.clone()), manual.clone()).unwrap();
    let few_are_dead = |store: &KvStore, context: &str| {
        let stats = store.stats();
        assert!(stats.dead_bytes * 10 < stats.live_bytes, "{context}: {stats:?}");
    };
    let set = |key: String| Mutation::Set { key: key.into(), value: b"v".to_vec() };
    let store = open();
    for number in 0..200 {
        store.write_batch(vec![set(format!("single-{number}"))]).unwrap();
        store.write_batch((0..10).map(|element| set(format!("ten-{number}-{element}"))).collect()).unwrap();
    }
    few_are_dead(&store, "written");
    for number in 0..200 {
        let removals = (1..10).map(|element| Mutation::Remove { key: format!("ten-{number}-{element}").into() });
        store.write_batch(removals.collect()).unwrap();
    }
    store.compact().unwrap();
    store.compact().unwrap();
    few_are_dead(&store, "compacted");
    let before = store.stats();
    drop(store);
    let store = open();
    few_are_dead(&store, "opened again");
    assert_eq!((before.keys, before.live_bytes), (store.stats().keys, store.stats().live_bytes));
    assert_eq!(store.stats().keys, 400);
}

/// No other compaction runs during a requested full compaction. The reclaimable space that concurrent writes create in
/// that time must still stay bounded.
///
/// The writer writes only while the rate limiter pauses the compaction. Otherwise, a compaction that is starved of CPU
/// time would look like a compaction with too low a rate limit.
#[test]
fn disk_usage_is_bounded_during_a_full_compaction_of_a_busy_store() {
    const MIB: u64 = 1024 * 1024;
    /// The writer writes one 2 KB value for every `PAUSED_US` microseconds that the compaction is paused. This equals 8
    /// MB/s.
    const PAUSED_US: u64 = 250;
    // These options make the test fail if the compaction rate never rises:
    // - Space that is reclaimable at the start does not raise the rate.
    // - Compacting a segment takes several steps. At the initial rate, each step pauses for a second.
    // - The rate normally rises after the first pause. At a constant rate, there would be a dozen pauses.
    // - The writes during three pauses are enough to exceed the 27 MiB that the test allows.
    let options = Options {
        segment_bytes: MIB,
        compaction_threshold_bytes: 6 * MIB,
        compaction_bytes_per_second: 256 * 1024,
        sync: SyncPolicy::Os,
        ..Options::default()
    };
    let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
    let mut written = 0_u64;
    let mut overwrite = |count: u64| {
        for _ in 0..count {
            store.set(format!("key-{}", written % 1000), "x".repeat(2000)).unwrap();
            written += 1;
        }
    };
    overwrite(3000);
    let most_bytes = std::thread::scope(|scope| {
        let compaction = scope.spawn(|| store.compact());
        let (mut most_bytes, mut seen_us) = (0, 0);
        while !compaction.is_finished() {
            let stats = store.stats();
            most_bytes = stats.disk_bytes.max(most_bytes);
            // Count at most one second, even if the writer was delayed.
            let paused_us = (stats.compaction_throttled_us - seen_us).min(1_000_000);
            if paused_us < PAUSED_US {
                std::thread::sleep(Duration::from_millis(1));
                continue;
            }
            overwrite(paused_us / PAUSED_US);
            // Ignore pauses during the writes. Otherwise, a slow writer would never finish.
            seen_us = store.stats().compaction_throttled_us;
        }
        compaction.join().expect("the compaction did not panic").unwrap();
        most_bytes
    });
    assert!(most_bytes < 27 * MIB, "2 MB of data took {most_bytes} bytes");
    assert!(store.stats().compaction_throttled_us > 0, "the compaction never paused, so nothing was written during it");
}

/// The live records of one large segment need more space than the free space and the ballast together. The store must
/// still compact the other segments to free space.
#[test]
fn segment_larger_than_the_ballast_does_not_block_other_compactions() {
    const LARGE: usize = 16;
    for asked in [false, true] {
        let disk = MemoryStorage::new();
        let threshold = if asked { u64::MAX } else { 8 * 1024 };
        let options = Options { compaction_threshold_bytes: threshold, compaction_dead_percent: 1, ..options() };
        let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
        let set = |number| Mutation::Set { key: format!("large-{number}").into(), value: vec![b'x'; 5_000] };
        store.write_batch((0..LARGE).map(set).collect()).unwrap();
        disk.set_capacity(Some(used_bytes(&disk) + 64 * 1024));
        let mut small = 0;
        while store.set(format!("small-{small}"), "x".repeat(200)).is_ok() {
            small += 1;
        }
        // The large segment has the most reclaimable space, but its live records need four times the ballast.
        let remove = |key: String| wait_until("a removal is accepted", || store.remove(key.as_str()).is_ok());
        (0..LARGE / 2 + 1).for_each(|number| remove(format!("large-{number}")));
        (0..small).filter(|number| number % 5 < 2).for_each(|number| remove(format!("small-{number}")));
        if asked {
            let _ = store.compact();
        }
        wait_until("a compaction makes room", || store.set("more", "y".repeat(3_000)).is_ok());
        assert_eq!(store.get("large-15").unwrap(), Some(vec![b'x'; 5_000]));
    }
}

/// A compaction fails for lack of space, and no more writes follow. The store must retry the compaction automatically,
/// because only a compaction frees space.
#[test]
fn compaction_without_space_is_retried_without_a_write() {
    let full = Arc::new(AtomicBool::new(false));
    let storage = {
        let full = Arc::clone(&full);
        Hooked::new(&MemoryStorage::new(), move |call, name| {
            let fails = call == "create" && name.ends_with(".log") && full.load(Ordering::SeqCst);
            if fails { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    };
    let small = Options { compaction_threshold_bytes: 2 * 1024, ..options() };
    let store = KvStore::open_storage(storage, small).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    full.store(true, Ordering::SeqCst);
    while store.set("key", "x".repeat(300)).is_ok() {}
    wait_until("a compaction failed", || store.stats().compaction_failures > 0);
    full.store(false, Ordering::SeqCst);
    wait_until("a compaction succeeds", || store.stats().compactions > 0);
    assert_eq!(store.get("key").unwrap(), Some("x".repeat(300).into_bytes()));
}

/// A compaction fails with an I/O error, and no more writes follow. The store must retry the compaction automatically,
/// as its log message promises.
#[test]
fn failed_compaction_is_retried_without_a_write() {
    let (began, written) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let storage = {
        let (began, written) = (Arc::clone(&began), Arc::clone(&written));
        Hooked::new(&MemoryStorage::new(), move |call, name| {
            let is_output = name.ends_with(".log") && std::thread::current().name() == Some("kvs-compact");
            if call != "create" || !is_output || began.swap(true, Ordering::SeqCst) {
                return Ok(());
            }
            // The first compaction fails after the last write, so no later write can request another compaction.
            wait_until("writing ended", || written.load(Ordering::SeqCst));
            Err(io::Error::other("injected error"))
        })
    };
    let small = Options { compaction_threshold_bytes: 2 * 1024, ..options() };
    let store = KvStore::open_storage(storage, small).unwrap();
    while !began.load(Ordering::SeqCst) {
        store.set("key", "x".repeat(300)).unwrap();
        // Wait for the compaction to begin, so that the store does not queue a second compaction request.
        std::thread::sleep(Duration::from_millis(20));
    }
    written.store(true, Ordering::SeqCst);
    wait_until("a compaction succeeds", || store.stats().compactions > 0);
    assert_eq!(store.stats().compaction_failures, 1);
    assert_eq!(store.get("key").unwrap(), Some("x".repeat(300).into_bytes()));
}

/// The fsync of the directory fails after a compaction's manifest was renamed. Either the old or the new manifest may
/// survive, so the files of both manifests must be kept.
#[test]
fn failed_compaction_keeps_the_files_of_both_manifests() {
    let disk = MemoryStorage::new();
    let storage = {
        let disk = disk.clone();
        Hooked::new(&disk.clone(), move |call, _| {
            let fails =
                call == "sync_folder" && disk.open("MANIFEST").is_ok() && holds(&disk, "MANIFEST", "compacted_at");
            if fails { Err(io::Error::from_raw_os_error(EIO)) } else { Ok(()) }
        })
    };
    let manual = Options { compaction_threshold_bytes: u64::MAX, ..options() };
    let store = KvStore::open_storage(storage, manual).unwrap();
    for number in 0..60 {
        store.set(format!("key-{}", number % 7), format!("{number}{}", "x".repeat(300))).unwrap();
    }
    let error = store.compact().expect_err("the directory can't be synced");
    assert!(matches!(error, Error::Poisoned { .. }), "{error}");
    for disk in [disk.after_kill(), disk.after_power_loss(|| true), disk.after_power_loss(|| false)] {
        let found = open(&disk).unwrap();
        for number in 53..60 {
            let value = found.get(format!("key-{}", number % 7)).unwrap().expect("the write was acknowledged");
            assert_eq!(value, format!("{number}{}", "x".repeat(300)).into_bytes());
        }
    }
}

/// A bit flips in a dead record. Compactions can't delete the damaged segment, but must continue with all other
/// segments.
#[test]
fn damaged_segment_does_not_block_other_compactions() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    store.set("twice", "once").unwrap();
    store.set("twice", "again").unwrap();
    let overwrite = || (0..60).for_each(|number| store.set(format!("key-{number}"), "x".repeat(300)).unwrap());
    overwrite();
    // Flip a bit in the first record, which follows the 114-byte header.
    disk.flip_bit("00000001.log", 150 * 8);
    // Make all records of the damaged segment dead, so that it is the best candidate for a compaction.
    store.set("twice", "at last").unwrap();
    while store.stats().compaction_failures == 0 {
        overwrite();
    }
    let failed = store.stats();
    wait_until("other segments are compacted", || {
        overwrite();
        store.stats().compactions > failed.compactions + 10
    });
    wait_until("the dead records are deleted", || store.stats().disk_bytes < 200 * 1024);
    assert_eq!(store.stats().compaction_failures, failed.compaction_failures, "the damaged segment is not retried");
    assert!(matches!(store.compact(), Err(Error::Corruption { .. })), "a requested compaction reports the damage");
    assert_eq!(store.get("twice").unwrap().unwrap(), b"at last");
}
