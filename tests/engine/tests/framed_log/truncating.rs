//! Truncating and purging: which entries stay, and how the log continues after every kind of restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use kvs_engine::log::{FramedLog, LogOptions, ReadLimits};
use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Error, SyncPolicy};

use crate::framed_log::fixture::{contents, entries, fill, open, open_on, options, payload, segments};
use crate::support::{content_of, copy_when_prepared, used_bytes, wait_until};
use kvs_testing::Hooked;

/// The directory as the next process finds it: after a clean shutdown, after kill -9, and after a power loss.
fn reopenings(storage: &MemoryStorage) -> [(&'static str, MemoryStorage); 3] {
    let clean = storage.after_kill();
    drop(open(&clean));
    [("clean shutdown", clean), ("kill", storage.after_kill()), ("power loss", storage.after_power_loss(|| false))]
}

#[test]
fn log_can_be_truncated_at_any_entry_and_appended_to() {
    for after in 0..=30 {
        let storage = MemoryStorage::new();
        let log = open(&storage);
        fill(&log, 1, 30);
        log.truncate_after(after).unwrap();
        assert_eq!((log.first_sequence(), log.last_sequence(), log.durable_sequence()), (1, after, after));
        assert_eq!(contents(&log), entries(1, 1, after), "after {after}");
        for (how, disk) in reopenings(&storage) {
            assert_eq!(contents(&open(&disk)), entries(1, 1, after), "after {after}, {how}");
        }
        fill(&log, 2, after + 12);
        let expected = [entries(1, 1, after), entries(2, after + 1, after + 12)].concat();
        assert_eq!(contents(&log), expected, "after {after}");
        for (how, disk) in reopenings(&storage) {
            assert_eq!(contents(&open(&disk)), expected, "after {after} and more appends, {how}");
        }
    }
}

/// A segment may already be at its maximum size. If a truncation made the segment longer, the log could not be opened
/// again.
#[test]
fn truncation_never_lengthens_a_segment() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    for _ in 0..100 {
        log.enqueue(b"1").unwrap();
    }
    // About 90 entries fill the first segment.
    for after in (80..100).rev() {
        log.truncate_after(after).unwrap();
        // Work on a snapshot of the directory, because the log prepares the next segment concurrently.
        let disk = storage.after_kill();
        for name in segments(&disk) {
            let length = disk.open(&name).unwrap().length().unwrap();
            assert!(length <= options().segment_bytes, "{name} has {length} bytes after a truncation after {after}");
        }
    }
}

/// A truncation copies the remaining entries into a new segment. Here, files of another program already use the names
/// of the next segments.
#[test]
fn truncation_skips_file_names_that_are_taken() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    wait_until("the next segment is prepared", || segments(&storage).len() == 2);
    let theirs = ["00000003.log", "00000004.log", "00000006.log"];
    for name in theirs {
        let file = storage.create(name).unwrap();
        file.write_at(b"theirs", 0).and_then(|_| file.sync_data()).unwrap();
    }
    fill(&log, 1, 5);
    log.truncate_after(3).unwrap();
    fill(&log, 2, 30);
    let expected = [entries(1, 1, 3), entries(2, 4, 30)].concat();
    assert_eq!(contents(&log), expected);
    for (how, disk) in reopenings(&storage) {
        assert_eq!(contents(&open(&disk)), expected, "{how}");
        assert!(theirs.iter().all(|name| content_of(&disk, name) == b"theirs"), "{how}");
    }
}

/// If no caller blocks on an entry, the background thread commits it. After a truncation, that thread must still detect
/// queued entries, although their sequence numbers are lower than before the truncation.
#[test]
fn background_commits_continue_after_truncation() {
    let log = open(&MemoryStorage::new());
    fill(&log, 1, 30);
    log.truncate_after(5).unwrap();
    let (sender, notified) = std::sync::mpsc::channel();
    let sequence = log.enqueue(&payload(2, 6)).unwrap();
    log.when_durable(sequence, move |result| sender.send(result).unwrap()).unwrap();
    assert_eq!(notified.recv_timeout(Duration::from_secs(60)).expect("the callback runs").unwrap(), 6);
}

/// A truncation makes the remaining entries durable, even if no fsync was requested.
#[test]
fn truncation_makes_remaining_entries_durable_under_any_sync_policy() {
    for after in [26, 27, 29] {
        let storage = MemoryStorage::new();
        let options = LogOptions { sync: SyncPolicy::Os, ..options() };
        let log = FramedLog::open_storage(Arc::new(storage.clone()), options).unwrap();
        for sequence in 1..=30 {
            log.append(&payload(1, sequence)).unwrap();
        }
        log.truncate_after(after).unwrap();
        let left = open(&storage.after_power_loss(|| false));
        assert_eq!(contents(&left), entries(1, 1, after), "after {after}");
    }
}

#[test]
fn truncation_works_in_sealed_and_unsealed_segments() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 40);
    drop(log);
    // On reopening, segments 1 to 5 are sealed, and the last segment is active again.
    let log = open(&storage);
    for (history, after) in [(2, 33), (3, 12), (4, 9), (5, 8), (6, 1)] {
        log.truncate_after(after).unwrap();
        fill(&log, history, after + 30);
        let found = contents(&log);
        assert_eq!(found.len() as u64, after + 30);
        assert_eq!(found[usize::try_from(after).unwrap()..], entries(history, after + 1, after + 30));
        for (how, disk) in reopenings(&storage) {
            assert_eq!(contents(&open(&disk)), found, "after {after}, {how}");
        }
    }
}

#[test]
fn truncation_past_the_end_is_a_no_op_and_before_the_start_is_refused() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    log.truncate_after(0).unwrap();
    fill(&log, 1, 20);
    log.truncate_after(20).unwrap();
    log.truncate_after(u64::MAX).unwrap();
    assert_eq!(contents(&log), entries(1, 1, 20));
    log.purge_before(10).unwrap();
    let first = log.first_sequence();
    assert!((2..=10).contains(&first), "{first}");
    let error = log.truncate_after(first - 2).unwrap_err();
    assert!(matches!(error, Error::NotInLog { first: named, next: 21, .. } if named == first), "{error}");
    assert_eq!(contents(&log), entries(1, first, 20));
    log.truncate_after(first - 1).unwrap();
    assert_eq!((log.first_sequence(), log.last_sequence()), (first, first - 1));
}

/// If a truncation removes an entry, the entry's callbacks must run before the truncation. The callbacks must not run
/// again for a new entry with the same sequence number.
#[test]
fn truncation_waits_for_pending_callbacks() {
    let storage = MemoryStorage::new();
    let truncating = Arc::new(AtomicBool::new(false));
    let log = {
        let truncating = Arc::clone(&truncating);
        open_on(Hooked::new(&storage, move |call, name| {
            // An empty log has segments 1 and 2, so the truncation creates segment 3.
            if call == "create" && name == "00000003.log" {
                truncating.store(true, Ordering::SeqCst);
            }
            Ok(())
        }))
    };
    wait_until("the next segment is prepared", || segments(&storage).len() == 2);
    let (entered, notified) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    for number in 1..=5 {
        let (entered, notified, truncating) = (Arc::clone(&entered), Arc::clone(&notified), Arc::clone(&truncating));
        log.submit(&payload(1, number), move |result| {
            entered.store(true, Ordering::SeqCst);
            // If the truncation did not wait for this callback, the truncation would start before this deadline.
            let deadline = Instant::now() + Duration::from_millis(100);
            while !truncating.load(Ordering::SeqCst) && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(1));
            }
            assert!(!truncating.load(Ordering::SeqCst), "truncated while {number} was being notified");
            assert_eq!(result.unwrap(), number);
            notified.fetch_add(1, Ordering::SeqCst);
        })
        .unwrap();
    }
    wait_until("the first callback runs", || entered.load(Ordering::SeqCst));
    log.truncate_after(2).unwrap();
    assert_eq!(notified.load(Ordering::SeqCst), 5);
    assert_eq!(contents(&log), entries(1, 1, 2));
}

/// An append during a truncation must wait for the truncation. The appended entry must then follow the new last entry.
#[test]
fn append_during_truncation_follows_the_new_last_entry() {
    let storage = MemoryStorage::new();
    let truncating = Arc::new(AtomicBool::new(false));
    let appended = Arc::new(AtomicU64::new(0));
    let log = {
        let (truncating, appended) = (Arc::clone(&truncating), Arc::clone(&appended));
        open_on(Hooked::new(&storage, move |call, name| {
            if call == "create" && name == "00000003.log" {
                truncating.store(true, Ordering::SeqCst);
                // If the append did not wait for the truncation, the append would finish before this deadline.
                let deadline = Instant::now() + Duration::from_millis(200);
                while appended.load(Ordering::SeqCst) == 0 && Instant::now() < deadline {
                    std::thread::sleep(Duration::from_millis(1));
                }
            }
            Ok(())
        }))
    };
    wait_until("the next segment is prepared", || segments(&storage).len() == 2);
    fill(&log, 1, 6);
    let append = {
        let (log, truncating, appended) = (log.clone(), Arc::clone(&truncating), Arc::clone(&appended));
        std::thread::spawn(move || {
            wait_until("the truncation has started", || truncating.load(Ordering::SeqCst));
            appended.store(log.append(&payload(2, 4)).expect("the disk works"), Ordering::SeqCst);
        })
    };
    log.truncate_after(3).unwrap();
    append.join().unwrap();
    assert_eq!(appended.load(Ordering::SeqCst), 4);
    let expected = [entries(1, 1, 3), entries(2, 4, 4)].concat();
    assert_eq!(contents(&log), expected);
    assert_eq!(contents(&open(&storage.after_power_loss(|| false))), expected);
}

/// Several threads append while the log is truncated again and again. Sequence numbers must have no gaps, and the final
/// entries must survive every kind of restart.
#[test]
fn concurrent_appends_and_truncations_leave_no_gaps() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..3)
        .map(|_| {
            let (log, stop) = (log.clone(), Arc::clone(&stop));
            std::thread::spawn(move || {
                let mut count = 0;
                while !stop.load(Ordering::SeqCst) {
                    log.append(&payload(1, 0)).expect("the disk works");
                    count += 1;
                }
                count
            })
        })
        .collect();
    for _ in 0..40 {
        let last = log.last_sequence();
        wait_until("others append", || log.last_sequence() >= last + 6 || writers.iter().any(JoinHandle::is_finished));
        let after = log.last_sequence() - 4;
        log.truncate_after(after).unwrap();
        assert!(log.first_sequence() <= after);
    }
    stop.store(true, Ordering::SeqCst);
    let appended: u64 = writers.into_iter().map(|writer| writer.join().expect("the writer did not panic")).sum();
    assert!(appended > log.last_sequence(), "{appended} appended, {} left", log.last_sequence());
    let found = contents(&log);
    assert!(found.iter().map(|entry| entry.sequence).eq(1..=log.last_sequence()));
    for (how, disk) in reopenings(&storage) {
        assert_eq!(contents(&open(&disk)), found, "{how}");
    }
}

#[test]
fn purge_deletes_whole_segments() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 40);
    let files = segments(&storage).len();
    log.purge_before(1).unwrap();
    assert_eq!(log.first_sequence(), 1);
    for before in 2..=40 {
        log.purge_before(before).unwrap();
        let first = log.first_sequence();
        assert!(first <= before && first + 8 > before, "purged before {before}, begins at {first}");
        assert_eq!(contents(&log), entries(1, first, 40));
        let error = log.read(first - 1, ReadLimits::default()).unwrap_err();
        assert!(matches!(error, Error::NotInLog { .. }), "{error}");
    }
    assert!(files >= 6, "{files} files");
    wait_until("only the active and the prepared segment remain", || segments(&storage).len() == 2);
    for (how, disk) in reopenings(&storage) {
        let found = open(&disk);
        assert_eq!(contents(&found), contents(&log), "{how}");
        fill(&found, 2, 45);
        assert_eq!(found.last_sequence(), 45);
    }
}

#[test]
fn an_empty_log_keeps_its_next_sequence() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 20);
    log.purge_before(21).unwrap();
    for (how, disk) in reopenings(&storage) {
        let found = open(&disk);
        assert_eq!((found.first_sequence(), found.last_sequence()), (21, 20), "{how}");
        assert_eq!(found.append(br#"{"after":"purge"}"#).unwrap(), 21, "{how}");
        assert_eq!(open(&disk.after_power_loss(|| false)).last_sequence(), 21, "{how}");
    }
    assert_eq!(contents(&log), []);
}

/// A Raft snapshot from another node can be ahead of the log. The log must then continue after the snapshot.
#[test]
fn purge_past_the_end_restarts_the_log_at_that_sequence() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    log.purge_before(1_000).unwrap();
    assert_eq!((log.first_sequence(), log.last_sequence(), log.durable_sequence()), (1_000, 999, 999));
    fill(&log, 1, 1_020);
    log.purge_before(5_000).unwrap();
    fill(&log, 2, 5_010);
    log.truncate_after(5_004).unwrap();
    fill(&log, 3, 5_020);
    let expected = [entries(2, 5_000, 5_004), entries(3, 5_005, 5_020)].concat();
    assert_eq!(contents(&log), expected);
    for (how, disk) in reopenings(&storage) {
        assert_eq!(contents(&open(&disk)), expected, "{how}");
    }
}

/// A purge past the end of the log skips sequence numbers, which never get an entry. The purge must notify callers that
/// wait for these numbers. Otherwise, they would block until the log is closed.
#[test]
fn purge_wakes_waiters_for_purged_sequences() {
    let log = open(&MemoryStorage::new());
    let (sender, notified) = std::sync::mpsc::channel();
    log.when_durable(10, move |result| sender.send(result).unwrap()).unwrap();
    log.purge_before(100).unwrap();
    assert_eq!(notified.recv_timeout(Duration::from_secs(10)).expect("the callback runs").unwrap(), 10);
}

/// A caller might pass `u64::MAX` to remove everything. If the log accepted that value as its next sequence number, the
/// log could not be opened again.
#[test]
fn purge_to_an_unreachable_sequence_is_refused() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 20);
    for before in [u64::MAX, 1 << 62] {
        let error = log.purge_before(before).unwrap_err();
        assert!(matches!(error, Error::NotInLog { sequence, first: 1, next: 21 } if sequence == before), "{error}");
    }
    fill(&log, 1, 22);
    for (how, disk) in reopenings(&storage) {
        assert_eq!(contents(&open(&disk)), entries(1, 1, 22), "{how}");
    }
}

/// A purge needs a few hundred bytes for its manifest. Purges and truncations must still work on a full disk.
#[test]
fn reads_truncation_and_purge_work_on_a_full_disk() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 20);
    storage.set_capacity(Some(used_bytes(&copy_when_prepared(&storage))));
    let mut last = 20;
    let error = loop {
        match log.append(&payload(1, last + 1)) {
            Ok(sequence) => last = sequence,
            Err(error) => break error,
        }
    };
    assert!(matches!(error, Error::NoSpace), "{error}");
    assert_eq!(contents(&log), entries(1, 1, last));
    log.truncate_after(last - 2).unwrap();
    assert_eq!(contents(&log), entries(1, 1, last - 2));
    log.purge_before(last - 2).unwrap();
    let first = log.first_sequence();
    assert!(first > 1);
    wait_until("appending resumes", || log.append(&payload(1, log.last_sequence() + 1)).is_ok());
    assert_eq!(contents(&log), entries(1, first, last - 1));
    assert_eq!(contents(&open(&storage.after_power_loss(|| false))), entries(1, first, last - 1));
}
