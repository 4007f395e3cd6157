//! Tests a store on a full disk, where the remaining space is reserved for operations that free space.

use crate::support;

use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine as _, Mutation, Options};
use kvs_testing::{EngineCalls as _, FlushCalls as _, Hooked};
use support::{content_of, copy_when_prepared, open_with, used_bytes, wait_until};

/// Whether the ballast file has its full size, which covers a compaction's output plus removal records.
fn has_ballast(disk: &MemoryStorage, segment_bytes: u64) -> bool {
    let wanted_bytes = segment_bytes + (segment_bytes / 8).max(4096) + segment_bytes.min(1024 * 1024);
    disk.open("RESERVE.compaction").and_then(|file| file.length()).is_ok_and(|length| length == wanted_bytes)
}

/// On a full disk, the log periodically checks for free space. Until a check succeeds, sets must not use the rest of
/// the active segment, because removals need that space.
#[test]
fn sets_are_refused_while_the_log_checks_for_free_space() {
    let disk = MemoryStorage::new();
    let (is_full, checks, tried) =
        (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let storage = {
        let (is_full, checks, tried) = (Arc::clone(&is_full), Arc::clone(&checks), Arc::clone(&tried));
        Hooked::new(&disk, move |call, name| {
            let is_check = call == "create" && name.ends_with(".log") && is_full.load(Ordering::SeqCst);
            if is_check && !checks.swap(true, Ordering::SeqCst) {
                wait_until("a set was attempted", || tried.load(Ordering::SeqCst));
            }
            Ok(())
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk)));
    // The second value goes into the last available segment, and leaves some space there.
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 40 * 1024]).unwrap());
    wait_until("the disk is full", || store.stats().read_only);
    is_full.store(true, Ordering::SeqCst);
    wait_until("the log checks for space", || checks.load(Ordering::SeqCst));
    let mut outcomes: Vec<_> = (0..10).map(|number| store.set(format!("more-{number}"), "x")).collect();
    // A set in a batch with a removal must be refused as well.
    let set = Mutation::Set { key: b"more".to_vec(), value: b"x".to_vec() };
    outcomes.push(store.write_batch(vec![Mutation::Remove { key: b"two".to_vec() }, set]));
    tried.store(true, Ordering::SeqCst);
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Err(Error::NoSpace))), "{outcomes:?}");
    store.remove("one").unwrap();
    store.clear().unwrap();
    assert_eq!(store.count(None).unwrap(), 0);
}

/// On a copy-on-write file system, even overwriting preallocated zeros may fail for lack of space. The write then takes
/// space from the ballast file.
#[test]
fn write_without_space_uses_the_ballast_and_later_sets_are_refused() {
    let disk = MemoryStorage::new();
    let is_full = Arc::new(AtomicBool::new(false));
    let storage = {
        let (is_full, disk) = (Arc::clone(&is_full), disk.clone());
        Hooked::new(&disk.clone(), move |call, name| {
            let has_ballast_file = || disk.list().unwrap().iter().any(|name| name.starts_with("RESERVE"));
            let is_refused = match call {
                "create" => !name.starts_with("MANIFEST"),
                "write" => name.ends_with(".log") && has_ballast_file(),
                _ => false,
            };
            if is_refused && is_full.load(Ordering::SeqCst) { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    store.set("before", "value").unwrap();
    is_full.store(true, Ordering::SeqCst);
    store.set("last", "value").unwrap();
    let refused = store.set("refused", "value");
    assert!(matches!(refused, Err(Error::NoSpace)) && store.stats().read_only, "{refused:?}");
    store.remove("before").unwrap();
    assert_eq!(store.get("last").unwrap(), Some(b"value".to_vec()));
    is_full.store(false, Ordering::SeqCst);
    wait_until("there is space again", || store.set("after", "value").is_ok());
    store.close().unwrap();
    assert_eq!(open_with(&disk, &Options::default()).unwrap().count(None).unwrap(), 2);
}

/// A reopened store must extend its last segment to the full size before appending to it. If the disk lacks space for
/// that, the store does not append to this segment. The store must not leave the segment partly extended, because that
/// would waste disk space.
#[test]
fn reopening_leaves_no_partly_extended_segment() {
    const MIB: u64 = 1024 * 1024;
    let options = Options { segment_bytes: 4 * MIB, ..Options::default() };
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options).unwrap();
    wait_until("the ballast is complete", || has_ballast(&disk, 4 * MIB));
    store.set("key", "value").unwrap();
    drop(store);
    let before = used_bytes(&disk);
    disk.set_capacity(Some(before + 3 * MIB / 2));
    let store = open_with(&disk, &options).unwrap();
    wait_until("the store is read-only", || store.stats().read_only);
    // The log briefly uses more space whenever it checks for free space.
    wait_until("no partly extended segment remains", || used_bytes(&disk) < before + MIB);
    assert_eq!(store.get("key").unwrap(), Some(b"value".to_vec()));
}

/// Opens a store on a completely full disk. The cases cover a clean shutdown and a crash, each with and without the
/// ballast file. Reads must work at once, and writes must work once there is space.
#[test]
fn a_store_on_a_full_disk_can_be_opened() {
    let options = Options { segment_bytes: 8 * 1024, compaction_threshold_bytes: 8 * 1024, ..Options::default() };
    for (clean, keeps_ballast) in [(true, true), (true, false), (false, true), (false, false)] {
        for count in [5, 16] {
            let context = format!("clean {clean}, keeps_ballast {keeps_ballast}, {count} keys");
            let disk = MemoryStorage::new();
            let store = open_with(&disk, &options).unwrap();
            for number in 0..count {
                store.set(format!("key-{number}"), "x".repeat(600)).unwrap();
            }
            wait_until("the ballast is complete", || has_ballast(&disk, options.segment_bytes));
            if clean {
                store.close().unwrap();
            }
            let disk = disk.after_kill();
            if !keeps_ballast {
                disk.remove("RESERVE.compaction").unwrap();
            }
            // Without the ballast, leave some space for the manifest.
            disk.set_capacity(Some(used_bytes(&disk) + if keeps_ballast { 0 } else { 2048 }));
            let store = open_with(&disk, &options).unwrap_or_else(|error| panic!("{context}: {error}"));
            for number in 0..count {
                assert!(store.get(format!("key-{number}")).unwrap().is_some(), "{context}: key-{number}");
            }
            disk.set_capacity(None);
            wait_until(&format!("{context}: there is space again"), || store.set("later", "x".repeat(5000)).is_ok());
            drop(store);
            assert_eq!(open_with(&disk.after_kill(), &options).unwrap().stats().keys, count + 1, "{context}");
        }
    }
}

/// The ballast file may be too small after a crash or after the segment size was raised. The file must grow to fit a
/// compaction's output: one segment, plus a header and a manifest.
#[test]
fn ballast_grows_with_the_segment_size() {
    let disk = MemoryStorage::new();
    for segment_bytes in [4 * 1024, 64 * 1024] {
        let _store = open_with(&disk, &Options { segment_bytes, ..Options::default() }).unwrap();
        wait_until("the ballast is complete", || has_ballast(&disk, segment_bytes));
    }
}

fn set(store: &KvStore, number: usize) -> kvs_engine::Result<()> {
    store.set(format!("key-{number}"), vec![b'x'; 1000])
}

/// Creates a store on a full disk. Returns the disk, the store and the number of keys.
fn full_store() -> (MemoryStorage, KvStore, usize) {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 1, ..Options::default() };
    let store = open_with(&disk, &options).expect("there is space");
    disk.set_capacity(Some(4 * 1024 * 1024));
    let count = (0..).find(|number| set(&store, *number).is_err()).expect("the disk fills up");
    wait_until("the disk is full", || store.stats().read_only);
    (disk, store, count)
}

#[test]
fn a_flush_works_on_a_full_disk_and_frees_it() {
    let (disk, store, count) = full_store();
    assert_eq!(store.begin_flush(None, ""), Ok(true));
    assert_eq!(store.get("key-0"), Ok(None));

    // A step fails until a compaction has freed the space of the earlier ones.
    wait_until("the sweep has ended", || store.sweep_flushes() == Ok(false));
    wait_until("a set is accepted", || set(&store, count).is_ok());
    wait_until("the keys take no space", || used_bytes(&disk) < 1024 * 1024);
    assert_eq!(store.count(None), Ok(1));
}

/// The error message for a full disk recommends removing keys. Freeing one segment's worth of data must be enough, even
/// if that amount is far below the usual compaction threshold.
#[test]
fn writes_resume_after_keys_are_removed() {
    let (_disk, store, count) = full_store();
    (0..count / 16).for_each(|number| store.remove(format!("key-{number}")).unwrap());
    wait_until("a set is accepted", || set(&store, count).is_ok());
}

/// Writes resume once free space and reclaimable space together amount to a segment. Until then, no compaction runs.
#[test]
fn writes_resume_when_free_and_reclaimable_space_add_up_to_a_segment() {
    let (disk, store, count) = full_store();
    disk.set_capacity(Some(used_bytes(&disk) + 56 * 1024));
    let remove = |number: usize| store.remove(format!("key-{number}")).unwrap();
    (0..5).for_each(remove);
    // Longer than the interval between two checks for free space.
    std::thread::sleep(Duration::from_millis(1100));
    assert_eq!(store.stats().compactions, 0, "5 kB of reclaimable space must not start a compaction");
    // The removal records also take space, so the reclaimable space alone stays below one segment.
    (5..50).for_each(remove);
    wait_until("a set is accepted", || set(&store, count).is_ok());
}

/// Removes a key as soon as there is space for the removal.
fn remove_soon(store: &KvStore, key: &str) {
    wait_until("a removal is accepted", || store.remove(key).is_ok());
}

/// The values are short, so each removal frees little space. The removal records use up their part of the ballast
/// before the removals have freed one segment.
#[test]
fn all_keys_can_be_removed_on_a_full_disk() {
    let disk = MemoryStorage::new();
    let is_full = Arc::new(AtomicBool::new(false));
    let storage = {
        let is_full = Arc::clone(&is_full);
        Hooked::new(&disk, move |call, name| {
            // During this delay, sets fill the last segment, so that only the ballast has space for removals.
            if call == "create" && name.ends_with(".log") && is_full.load(Ordering::SeqCst) {
                std::thread::sleep(Duration::from_millis(50));
            }
            Ok(())
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 1, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    let set = |number: usize| store.set(format!("key-{number}"), "v");
    (0..14_000).for_each(|number| set(number).unwrap());
    // Wait before lowering the capacity: it must not drop below the used space while the log extends a file.
    wait_until("the next segment is prepared", || store.stats().segments == 18);
    disk.set_capacity(Some(used_bytes(&disk)));
    is_full.store(true, Ordering::SeqCst);
    let count = (14_000..).find(|number| set(*number).is_err()).unwrap();
    is_full.store(false, Ordering::SeqCst);
    (0..count).for_each(|number| remove_soon(&store, &format!("key-{number}")));
    assert_eq!(store.stats().keys, 0);
}

/// A compacted record is shorter than an appended record, so removing a key from a compacted store frees less space.
#[test]
fn removals_succeed_in_a_compacted_store_on_a_full_disk() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 1, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    for number in 0..15_000 {
        store.set(format!("key-{number}"), "v").unwrap();
        if number % 100 == 0 {
            // Create reclaimable space in each segment.
            store.set("again", "v").unwrap();
        }
    }
    store.compact().unwrap();
    disk.set_capacity(Some(used_bytes(&copy_when_prepared(&disk))));
    assert!((0..).any(|number| store.set(format!("more-{number}"), "v").is_err()));
    (0..5_000).for_each(|number| remove_soon(&store, &format!("key-{number}")));
}

/// A store that is opened on a full disk can write only into space that it takes from the ballast. The part of the
/// ballast that is reserved for removals is far smaller than a segment.
#[test]
fn removals_succeed_after_reopening_on_a_full_disk() {
    let disk = MemoryStorage::new();
    let (segment_bytes, compaction_dead_percent) = (4 * 1024 * 1024, 100);
    let options =
        Options { segment_bytes, compaction_dead_percent, compaction_threshold_bytes: 1, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    (0..20_000).for_each(|number| store.set(format!("key-{number}"), "v").unwrap());
    store.close().unwrap();
    drop(store);
    disk.set_capacity(Some(used_bytes(&disk) + 1024));
    let store = open_with(&disk, &options).unwrap();
    (0..20_000).for_each(|number| remove_soon(&store, &format!("key-{number}")));
}

/// After scattered removals, every segment still has live records. So a compaction has to write an output file.
/// Removals must not use the ballast space that is reserved for that file.
#[test]
fn removals_leave_the_compaction_part_of_an_undersized_ballast() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: 1, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    let key = |number: usize| format!("{number}-{}", "k".repeat(500));
    (0..900).for_each(|number| store.set(key(number), "v".repeat(500)).unwrap());
    store.close().unwrap();
    drop(store);
    // Simulate the smaller ballast file of an older release.
    disk.open("RESERVE.compaction").unwrap().set_length(128 * 1024).unwrap();
    disk.set_capacity(Some(used_bytes(&disk) + 6 * 1024));
    let store = open_with(&disk, &options).unwrap();
    wait_until("the disk is full", || store.stats().read_only);
    let (thirds, others): (Vec<_>, Vec<_>) = (0..900).partition(|number| number % 3 == 0);
    thirds.into_iter().chain(others).for_each(|number| remove_soon(&store, &key(number)));
}

/// The disk has no space for a value that needs its own segment, but enough for small values.
#[test]
fn large_value_without_space_does_not_block_small_values() {
    const SOON: Duration = Duration::from_millis(500);
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk) + 200 * 1024));
    // The periodic check for free space runs once a second. The store must accept small values before the next check.
    let is_taken_soon = |round: u32| {
        let outcome = store.set("large", vec![b'x'; 300 * 1024]);
        assert!(matches!(outcome, Err(Error::NoSpace)), "round {round}: {outcome:?}");
        let refused = Instant::now();
        wait_until("a small value is accepted", || store.set("small", "x").is_ok());
        refused.elapsed() < SOON
    };
    // A round that waits for the check ends just after it, so all later rounds would wait for a whole second.
    let late_rounds = (0..9).filter(|round| !is_taken_soon(*round)).count();
    assert!(late_rounds <= 4, "in {late_rounds} of 9 rounds, small values were refused until the next regular check");
}

/// A large value needs its own segment, but no file descriptor is free. The next normal segment is already prepared, so
/// small writes must continue. The statistics must not report read-only mode.
#[test]
fn large_value_without_a_descriptor_does_not_leave_the_store_read_only() {
    const EMFILE: i32 = 24;
    let disk = MemoryStorage::new();
    let is_short = Arc::new(AtomicBool::new(false));
    let storage = {
        let is_short = Arc::clone(&is_short);
        Hooked::new(&disk, move |call, name| {
            let fails = call == "create" && name.ends_with(".log") && is_short.load(Ordering::SeqCst);
            if fails { Err(std::io::Error::from_raw_os_error(EMFILE)) } else { Ok(()) }
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    is_short.store(true, Ordering::SeqCst);
    let outcome = store.set("large", vec![b'x'; 300 * 1024]);
    assert!(matches!(outcome, Err(Error::TooManyFiles)), "{outcome:?}");
    wait_until("a small value is accepted", || store.set("small", "x").is_ok());
    wait_until("the store leaves read-only mode", || !store.stats().read_only);
}

/// Each retry of the large value triggers a check for free space, at most once a second. The check must not seal the
/// active segment. Otherwise, each retry would leave a short segment.
#[test]
fn large_value_without_space_does_not_seal_the_active_segment() {
    let disk = MemoryStorage::new();
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = open_with(&disk, &options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.set_capacity(Some(used_bytes(&disk) + 200 * 1024));
    for round in 0..3 {
        store.set(format!("small-{round}"), "x").unwrap();
        let outcome = store.set("large", vec![b'x'; 300 * 1024]);
        assert!(matches!(outcome, Err(Error::NoSpace)), "round {round}: {outcome:?}");
        // Longer than the interval between two checks for free space.
        std::thread::sleep(Duration::from_millis(1100));
    }
    assert_eq!(store.stats().segments, 2, "one active segment and one prepared");
}

/// The log tries to prepare its next segment once a second. If the log can't add the new file to the manifest, it must
/// delete the file.
#[test]
fn segment_is_deleted_if_the_manifest_update_fails() {
    let disk = MemoryStorage::new();
    let is_full = Arc::new(AtomicBool::new(false));
    let storage = {
        let is_full = Arc::clone(&is_full);
        Hooked::new(&disk, move |call, name| {
            let fails = (call, name) == ("create", "MANIFEST.new") && is_full.load(Ordering::SeqCst);
            if fails { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    is_full.store(true, Ordering::SeqCst);
    // The second value goes into the next segment, which is ready.
    ["one", "two"].into_iter().for_each(|key| store.set(key, vec![b'x'; 40 * 1024]).unwrap());
    wait_until("the store is read-only", || store.stats().read_only);
    // A third segment file exists only briefly, while the log retries preparing the next segment.
    let segments = || disk.list().unwrap().iter().filter(|name| name.ends_with(".log")).count();
    wait_until("there are two files", || segments() == 2);
}

/// On a full disk, the active segment can't be sealed. Compacting the other segments frees enough space to seal it.
#[test]
fn full_compaction_proceeds_when_the_active_segment_cannot_be_sealed() {
    let disk = MemoryStorage::new();
    let full = Arc::new(AtomicBool::new(false));
    let storage = {
        let full = Arc::clone(&full);
        Hooked::new(&disk, move |call, name| match (call, name) {
            ("create", "MANIFEST.new") if full.load(Ordering::SeqCst) => Err(ErrorKind::StorageFull.into()),
            ("remove", "RESERVE.compaction") => {
                full.store(false, Ordering::SeqCst);
                Ok(())
            }
            _ => Ok(()),
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    (0..3).for_each(|_| store.set("key", vec![b'x'; 40 * 1024]).unwrap());
    wait_until("two segments are sealed", || store.stats().segments == 4 && store.stats().disk_bytes < 360_000);
    full.store(true, Ordering::SeqCst);
    let (compacting, ended) = (store.clone(), Arc::new(Mutex::new(None)));
    let told = Arc::clone(&ended);
    std::thread::spawn(move || *told.lock().unwrap() = Some(compacting.compact()));
    wait_until("the compaction ends", || ended.lock().unwrap().is_some());
    assert!(matches!(*ended.lock().unwrap(), Some(Ok(()))), "{ended:?}");
    wait_until("the ballast is restored without further writes", || has_ballast(&disk, 64 * 1024));
}

/// Concurrent removals share the space that the ballast releases. Sets must not get any of that space.
#[test]
fn ballast_space_is_shared_by_removals_and_denied_to_sets() {
    let disk = MemoryStorage::new();
    let (removing, is_used, tried) =
        (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let storage = {
        let (removing, is_used, tried) = (Arc::clone(&removing), Arc::clone(&is_used), Arc::clone(&tried));
        Hooked::new(&disk, move |call, name| {
            if (call, name) == ("set_length", "RESERVE.compaction") && !is_used.swap(true, Ordering::SeqCst) {
                wait_until("both threads have started removing", || removing.load(Ordering::SeqCst) == 2);
                // Long enough for both removals to reach the log.
                std::thread::sleep(Duration::from_millis(200));
            }
            // The log makes this call to grow the ballast again after removals have used some of its space.
            if (call, name) == ("reserve", "RESERVE.compaction") && is_used.load(Ordering::SeqCst) {
                // Wait with a timeout: on a slow machine, a removal may be blocked until this call returns.
                let end = Instant::now() + Duration::from_secs(2);
                while !tried.load(Ordering::SeqCst) && Instant::now() < end {
                    std::thread::sleep(Duration::from_millis(1));
                }
            }
            Ok(())
        })
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let store = KvStore::open_storage(storage, options).unwrap();
    let key = |number: usize| format!("{number}-{}", "k".repeat(10_000));
    // Six records fit into a segment.
    (0..20).for_each(|number| store.set(key(number), "x").unwrap());
    wait_until("the next segment is prepared", || store.stats().segments == 5);
    disk.set_capacity(Some(used_bytes(&disk)));
    assert!((20..).any(|number| store.set(key(number), "x").is_err()));
    wait_until("the disk is full", || store.stats().read_only);
    // A removal record is as long as its key, so not all removals fit into the last segment. The threads continue until
    // a removal has used the ballast.
    std::thread::scope(|scope| {
        for mut numbers in [0..10, 10..20] {
            let (store, removing, is_used) = (&store, &removing, &is_used);
            scope.spawn(move || {
                removing.fetch_add(1, Ordering::SeqCst);
                while !is_used.load(Ordering::SeqCst) {
                    store.remove(key(numbers.next().unwrap())).unwrap();
                }
            });
        }
    });
    let outcome = store.set("more", "x");
    tried.store(true, Ordering::SeqCst);
    assert!(matches!(outcome, Err(Error::NoSpace)), "{outcome:?}");
}

/// The statistics must count all files, including the ballast and the checkpoint, so that a user can see what fills a
/// volume.
#[test]
fn disk_bytes_include_all_files() {
    let disk = MemoryStorage::new();
    let wait_for_all = |store: &KvStore| {
        wait_until("all files are included", || {
            // The statistics omit only the manifest, which is short.
            store.stats().disk_bytes + content_of(&disk, "MANIFEST").len() as u64 == used_bytes(&disk)
        });
    };
    let options = Options { segment_bytes: 64 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    let key = |number: usize| format!("{number}-{}", "k".repeat(10_000));
    let store = open_with(&disk, &Options { checkpoint_bytes: 1, ..options.clone() }).unwrap();
    (0..20).for_each(|number| store.set(key(number), "x").unwrap());
    wait_until("there is a checkpoint", || store.stats().checkpoints > 0);
    wait_for_all(&store);
    drop(store);
    let store = open_with(&disk, &options).unwrap();
    wait_until("the ballast is complete", || has_ballast(&disk, options.segment_bytes));
    wait_for_all(&store);
    // Leave extra space, because the log may still be preparing the next segment.
    disk.set_capacity(Some(used_bytes(&disk) + 2 * options.segment_bytes));
    assert!((20..).any(|number| store.set(key(number), "x").is_err()));
    let mut numbers = 0..20;
    while has_ballast(&disk, options.segment_bytes) {
        store.remove(key(numbers.next().unwrap())).unwrap();
    }
    wait_for_all(&store);
}
