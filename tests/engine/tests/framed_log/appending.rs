//! Appending: order, durability, notifications and errors.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::log::{FramedLog, LogOptions, ReadLimits};
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{Error, KvStore, KvsEngine, Measure};

use crate::framed_log::fixture::{contents, entries, fill, open, open_on, options, payload};
use crate::support::{content_of, wait_until};
use kvs_testing::Hooked;

/// The error number of an I/O error.
const EIO: i32 = 5;

/// Opens a log and returns it with a flag and a counter. While the flag is set, every fsync of the first segment
/// blocks. The counter counts all fsyncs of that segment after the log was opened.
fn gated(storage: &MemoryStorage) -> (FramedLog, Arc<AtomicBool>, Arc<AtomicU64>) {
    let (shut, syncs) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let (hook_shut, hook_syncs) = (Arc::clone(&shut), Arc::clone(&syncs));
    let log = open_on(Hooked::new(storage, move |call, name| {
        if call == "sync" && name == "00000001.log" {
            hook_syncs.fetch_add(1, Ordering::SeqCst);
            wait_until("the sync may continue", || !hook_shut.load(Ordering::SeqCst));
        }
        Ok(())
    }));
    syncs.store(0, Ordering::SeqCst);
    (log, shut, syncs)
}

#[test]
fn appended_entry_survives_power_loss() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    for number in 1..=20 {
        assert_eq!(log.append(&payload(1, number)).unwrap(), number);
        assert_eq!(contents(&open(&storage.after_power_loss(|| false))), entries(1, 1, number));
    }
}

#[test]
fn concurrent_appends_are_ordered_by_sequence_and_share_an_fsync() {
    let storage = MemoryStorage::new();
    let (log, shut, syncs) = gated(&storage);
    shut.store(true, Ordering::SeqCst);
    log.submit(b"{}", |_| {}).unwrap();
    wait_until("the first entry's fsync has started", || syncs.load(Ordering::SeqCst) == 1);
    let threads: Vec<_> = (0..16)
        .map(|thread| {
            let log = log.clone();
            std::thread::spawn(move || {
                let text = format!(r#"{{"thread":{thread}}}"#);
                (log.append(text.as_bytes()).unwrap(), text)
            })
        })
        .collect();
    wait_until("all threads have appended", || log.last_sequence() == 17);
    assert_eq!(log.durable_sequence(), 0);
    shut.store(false, Ordering::SeqCst);
    let mut appended: Vec<_> = threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    appended.sort();
    let found: Vec<_> = contents(&log)
        .into_iter()
        .skip(1)
        .map(|entry| (entry.sequence, String::from_utf8(entry.payload).unwrap()))
        .collect();
    assert_eq!(found, appended);
    assert_eq!(syncs.load(Ordering::SeqCst), 2, "sixteen threads share one sync");
}

/// A group commit waits for the writers of the previous group to write again, but only for a short time.
#[test]
fn commit_delay_does_not_wait_forever_for_previous_writers() {
    let log = open_on(Hooked::new(&MemoryStorage::new(), |call, _| {
        // The commit delay applies only if fsyncs take time.
        if call == "sync" {
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }));
    for entries in [3, 1, 3, 1] {
        for _ in 0..entries {
            log.submit(b"{}", |_| {}).unwrap();
        }
        wait_until("all are durable", || log.durable_sequence() == log.last_sequence());
    }
}

#[test]
fn waiters_are_notified_exactly_once_after_the_fsync() {
    let storage = MemoryStorage::new();
    let (log, shut, _) = gated(&storage);
    shut.store(true, Ordering::SeqCst);
    let notified = Arc::new(Mutex::new(Vec::new()));
    let notify = |name: &'static str| {
        let notified = Arc::clone(&notified);
        // If the test fails, dropping the log passes an error to this callback. Ignore that error, because a second
        // panic would hide the first.
        move |result: kvs_engine::Result<u64>| notified.lock().unwrap().extend(result.map(|sequence| (name, sequence)))
    };
    log.when_durable(3, notify("watch of 3")).unwrap();
    assert_eq!(log.enqueue(b"1").unwrap(), 1);
    assert_eq!(log.submit(b"2", notify("append of 2")).unwrap(), 2);
    log.when_durable(1, notify("watch of 1")).unwrap();
    let read = |log: &FramedLog| log.read(1, ReadLimits::default()).unwrap().len();
    let read_appended = |log: &FramedLog| log.read_appended(1, ReadLimits::default()).unwrap().len();
    assert_eq!((notified.lock().unwrap().len(), read(&log), read_appended(&log)), (0, 0, 2));
    shut.store(false, Ordering::SeqCst);
    log.wait_durable(2).unwrap();
    wait_until("both are notified", || notified.lock().unwrap().len() == 2);
    assert_eq!((read(&log), log.durable_sequence()), (2, 2));
    log.append(b"3").unwrap();
    wait_until("the third is notified", || notified.lock().unwrap().len() == 3);
    log.when_durable(2, notify("too late")).unwrap();
    let notified = std::mem::take(&mut *notified.lock().unwrap());
    assert_eq!(notified[2..], [("watch of 3", 3), ("too late", 2)]);
    let mut first = notified[..2].to_vec();
    first.sort_unstable();
    assert_eq!(first, [("append of 2", 2), ("watch of 1", 1)]);
}

#[test]
fn waiter_for_a_future_sequence_wakes_when_it_is_durable() {
    let log = open(&MemoryStorage::new());
    let waiting = {
        let log = log.clone();
        std::thread::spawn(move || log.wait_durable(10))
    };
    fill(&log, 1, 9);
    assert!(!waiting.is_finished());
    log.append(b"10").unwrap();
    wait_until("the waiting thread returns", || waiting.is_finished());
    waiting.join().unwrap().unwrap();
}

#[test]
fn enqueued_entry_becomes_durable_without_a_waiter() {
    let log = open(&MemoryStorage::new());
    log.enqueue(b"1").unwrap();
    wait_until("the entry is durable", || log.durable_sequence() == 1);
}

/// Each waiter takes memory, so the log limits the number of waiters. Notified waiters stop counting towards the limit.
#[test]
fn number_of_waiters_is_limited() {
    const MOST: u64 = 100_000;
    let log = open(&MemoryStorage::new());
    let notified = Arc::new(AtomicU64::new(0));
    let wait = || {
        let notified = Arc::clone(&notified);
        log.when_durable(1, move |result| {
            notified.fetch_add(u64::from(result.is_ok()), Ordering::SeqCst);
        })
    };
    for _ in 0..MOST {
        wait().unwrap();
    }
    let error = wait().unwrap_err();
    assert!(matches!(error, Error::TooLarge { what: Measure::WaitingCalls, limit_bytes: 100_000, .. }), "{error}");
    log.append(b"1").unwrap();
    wait_until("all are notified", || notified.load(Ordering::SeqCst) == MOST);
    wait().unwrap();
}

#[test]
fn invalid_payload_is_refused_and_appends_nothing() {
    let storage = MemoryStorage::new();
    let options = LogOptions { payload_bytes: 100, ..options() };
    let log = FramedLog::open_storage(Arc::new(storage), options).unwrap();
    for (payload, offset) in [
        (&b"{\n}"[..], 1),
        (b"", 0),
        (b"{\"group\":{\"lines\":3}}", 0),
        (b"{\"k\":\"a\0b\"}", 7),
        (b"{\t}", 1),
        (b"{\"k\":\"\xff\"}", 6),
    ] {
        let error = log.append(payload).unwrap_err();
        assert!(matches!(error, Error::NotALine { offset: named, .. } if named == offset), "{payload:?}: {error}");
    }
    let error = log.submit(&[b'1'; 101], |_| panic!("the callback of a refused call must not run")).unwrap_err();
    assert!(matches!(error, Error::TooLarge { what: Measure::Payload, bytes: 101, limit_bytes: 100 }), "{error}");
    assert_eq!(log.append(&[b'1'; 100]).unwrap(), 1);
    assert_eq!(log.append("\"é\"".as_bytes()).unwrap(), 2);
    assert_eq!(contents(&log).len(), 2);
}

#[test]
fn entry_larger_than_a_segment_gets_a_larger_segment() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    fill(&log, 1, 3);
    let large = format!("\"{}\"", "y".repeat(300_000)).into_bytes();
    assert_eq!(log.append(&large).unwrap(), 4);
    assert_eq!(log.append(b"5").unwrap(), 5);
    let found = contents(&open(&storage.after_power_loss(|| false)));
    assert_eq!((found.len(), &found[3].payload), (5, &large));
    log.truncate_after(4).unwrap();
    assert_eq!(contents(&open(&storage.after_power_loss(|| false)))[3].payload, large);
}

/// Sealing the first segment fails once, and meanwhile the second segment fills up. Recovery derives the first sequence
/// number of the unsealed segments from the sealed segments. So segments must be sealed in order and with all their
/// entries, even if no fsync was requested.
#[test]
fn full_segments_are_sealed_in_order_with_all_their_entries() {
    let storage = MemoryStorage::new();
    let (are_full, tries) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let log = {
        let (are_full, tries) = (Arc::clone(&are_full), Arc::clone(&tries));
        open_on(Hooked::new(&storage, move |call, _| {
            // `set_length` is the first step of sealing. Only the second attempt succeeds.
            if call != "set_length" {
                return Ok(());
            }
            wait_until("two segments are full", || are_full.load(Ordering::SeqCst));
            let fails = tries.fetch_add(1, Ordering::SeqCst) != 1;
            if fails { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        }))
    };
    // Seven entries fill a segment. After the log has prepared the next segment, it makes no further writes.
    for (segments, last) in [(2, 8), (3, 15)] {
        wait_until("the next segment is prepared", || log.stats().segments == segments);
        for sequence in log.last_sequence() + 1..=last {
            log.enqueue(&payload(1, sequence)).unwrap();
        }
    }
    are_full.store(true, Ordering::SeqCst);
    let manifest = || String::from_utf8_lossy(&content_of(&storage, "MANIFEST")).into_owned();
    wait_until("a segment is sealed", || manifest().contains("\"sealed\":{"));
    assert_eq!(contents(&open(&storage.after_power_loss(|| false))), entries(1, 1, 15));
}

/// After a failed fsync, no entry may be reported as durable, and all waiters must get the error.
#[test]
fn failed_fsync_poisons_the_log_and_fails_all_waiters() {
    let storage = MemoryStorage::new();
    let (fail, syncing) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let log = {
        let (fail, syncing) = (Arc::clone(&fail), Arc::clone(&syncing));
        open_on(Hooked::new(&storage, move |call, name| {
            if call == "sync" && name == "00000001.log" && fail.load(Ordering::SeqCst) {
                syncing.store(true, Ordering::SeqCst);
                return Err(io::Error::from_raw_os_error(5));
            }
            Ok(())
        }))
    };
    fill(&log, 1, 3);
    let responses = Arc::new(Mutex::new(Vec::new()));
    let response = || {
        let responses = Arc::clone(&responses);
        move |result: kvs_engine::Result<u64>| responses.lock().unwrap().push(result)
    };
    log.when_durable(100, response()).unwrap();
    fail.store(true, Ordering::SeqCst);
    log.submit(b"4", response()).unwrap();
    wait_until("both are notified", || responses.lock().unwrap().len() == 2);
    let poisoned = |result: &kvs_engine::Result<u64>| matches!(result, Err(Error::Poisoned { .. }));
    assert!(responses.lock().unwrap().iter().all(poisoned), "{responses:?}");
    assert!(poisoned(&log.append(b"5")));
    assert!(matches!(log.wait_durable(4), Err(Error::Poisoned { .. })));
    assert!(matches!(log.truncate_after(1), Err(Error::Poisoned { .. })));
    assert!(matches!(log.purge_before(2), Err(Error::Poisoned { .. })));
    assert!(matches!(
        log.when_durable(101, |_| panic!("the callback of a refused call must not run")),
        Err(Error::Poisoned { .. })
    ));
    assert!(log.fatal().is_some());
    // Durable entries can still be read.
    assert_eq!(contents(&log), entries(1, 1, 3));
}

#[test]
fn close_wakes_all_waiters_and_makes_all_entries_durable() {
    let storage = MemoryStorage::new();
    let log = open(&storage);
    let waiting = {
        let log = log.clone();
        std::thread::spawn(move || log.wait_durable(100))
    };
    let response = Arc::new(Mutex::new(None));
    {
        let response = Arc::clone(&response);
        log.when_durable(100, move |result| *response.lock().unwrap() = Some(result)).unwrap();
    }
    log.enqueue(&payload(1, 1)).unwrap();
    log.close().unwrap();
    log.close().unwrap();
    wait_until("the waiting thread returns", || waiting.is_finished());
    assert!(matches!(waiting.join().unwrap(), Err(Error::Closed)));
    assert!(matches!(*response.lock().unwrap(), Some(Err(Error::Closed))));
    assert!(matches!(log.append(b"2"), Err(Error::Closed)));
    assert!(matches!(log.read(1, ReadLimits::default()), Err(Error::Closed)));
    assert!(matches!(log.truncate_after(0), Err(Error::Closed)));
    drop(log);
    assert_eq!(contents(&open(&storage.after_power_loss(|| false))), entries(1, 1, 1));
}

/// After a failed close, a second call of `close` must return the error as well.
#[test]
fn closing_a_poisoned_log_fails_each_time() {
    let fails = Arc::new(AtomicBool::new(false));
    let hook_fails = Arc::clone(&fails);
    let log = open_on(Hooked::new(&MemoryStorage::new(), move |call, name| {
        let fault = call == "sync" && name.ends_with(".log") && hook_fails.load(Ordering::SeqCst);
        if fault { Err(io::Error::from_raw_os_error(EIO)) } else { Ok(()) }
    }));
    fails.store(true, Ordering::SeqCst);
    assert!(matches!(log.append(b"1"), Err(Error::Poisoned { .. })));
    for _ in 0..3 {
        assert!(matches!(log.close(), Err(Error::Poisoned { .. })));
    }
}

/// If one callback panics, the other callbacks that wait for the same entry must still be called.
#[test]
fn panicking_callback_does_not_block_other_callbacks() {
    let log = open(&MemoryStorage::new());
    // Panic only on success. If the test fails, closing the log passes an error to this callback, and a second panic
    // would abort the process.
    let fault = |durable: kvs_engine::Result<u64>| assert!(durable.is_err(), "a panic injected by a test");
    let notified = Arc::new(AtomicBool::new(false));
    let notify = Arc::clone(&notified);
    log.when_durable(1, fault).unwrap();
    log.when_durable(1, move |durable| notify.store(durable.is_ok(), Ordering::SeqCst)).unwrap();
    log.submit(b"1", fault).unwrap();
    wait_until("the other callback has run", || notified.load(Ordering::SeqCst));
}

/// If a background thread of the log panics, every waiting caller must get an error. Here, one caller waits for the
/// thread to prepare a segment, and another caller waits for a sequence number to become durable.
#[test]
fn panic_in_a_background_thread_fails_all_waiters() {
    let armed = Arc::new(AtomicBool::new(false));
    let hook_armed = Arc::clone(&armed);
    let log = open_on(Hooked::new(&MemoryStorage::new(), move |call, name| {
        let hit = call == "create" && name.ends_with(".log") && hook_armed.load(Ordering::SeqCst);
        assert!(!hit, "a panic injected by a test");
        Ok(())
    }));
    wait_until("the next segment is prepared", || log.stats().segments == 2);
    armed.store(true, Ordering::SeqCst);
    let watching = {
        let log = log.clone();
        std::thread::spawn(move || log.wait_durable(1_000))
    };
    // Append on a separate thread, because a bug could block the append forever.
    let filling = {
        let log = log.clone();
        std::thread::spawn(move || (1..1_000).find_map(|number| log.append(&payload(1, number)).err()))
    };
    wait_until("both are notified", || watching.is_finished() && filling.is_finished());
    assert!(matches!(filling.join().unwrap(), Some(Error::Poisoned { .. })));
    assert!(matches!(watching.join().unwrap(), Err(Error::Poisoned { .. })));
}

#[test]
fn open_log_cannot_be_opened_again() {
    let directory = tempfile::tempdir().unwrap();
    let log = FramedLog::open(directory.path(), options()).unwrap();
    assert!(matches!(FramedLog::open(directory.path(), options()), Err(Error::Locked { .. })));
    log.append(b"1").unwrap();
    drop(log);
    assert_eq!(FramedLog::open(directory.path(), options()).unwrap().last_sequence(), 1);
}

/// A store and a standalone log must refuse each other's directories. Otherwise, the store would treat log entries as
/// damaged records, and the log would append entries that the store can't parse.
#[test]
fn store_and_log_refuse_each_others_directories() {
    let directory = tempfile::tempdir().unwrap();
    FramedLog::open(directory.path(), options()).unwrap().append(b"1").unwrap();
    let error = KvStore::open(directory.path()).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }) && error.to_string().contains("--data-dir"), "{error}");
    let other = tempfile::tempdir().unwrap();
    KvStore::open(other.path()).unwrap().set("key", "value").unwrap();
    let error = FramedLog::open(other.path(), options()).unwrap_err();
    // The error of a standalone log must not mention `--data-dir`, because that flag applies only to stores.
    assert!(matches!(error, Error::WrongFolder { .. }) && !error.to_string().contains("--data-dir"), "{error}");
    assert_eq!(FramedLog::open(directory.path(), options()).unwrap().last_sequence(), 1);
    assert_eq!(KvStore::open(other.path()).unwrap().get("key").unwrap(), Some(b"value".to_vec()));
}
