//! Tests the guarantees of each sync policy after a process crash and after a power loss. The tests cover both a store
//! and a standalone log.
//!
//! With every policy, the recovered data is a prefix of the acknowledged writes, without gaps or additional data.

use crate::support;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::log::{FramedLog, LogOptions, ReadLimits};
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{
    Backend as _, Complete, Completion, KvStore, KvsEngine, Observer, Operation, Options, Outcome, Run, SyncPolicy,
    Work,
};
use kvs_testing::Hooked;
use support::{Random, wait_until};

/// An fsync interval that is longer than any test, so that the periodic fsync never runs.
const NEVER: Duration = Duration::from_secs(3_600);
/// An fsync interval that is short enough for the periodic fsync to run during a test.
const SOON: Duration = Duration::from_millis(20);

fn store(disk: &MemoryStorage, sync: SyncPolicy) -> KvStore {
    let options = Options { sync, segment_bytes: 8 * 1024, ..Options::default() };
    KvStore::open_storage(Arc::new(disk.clone()), options).expect("the store opens")
}

fn log(disk: &MemoryStorage, sync: SyncPolicy) -> FramedLog {
    let options = LogOptions { sync, segment_bytes: 8 * 1024, ..LogOptions::default() };
    FramedLog::open_storage(Arc::new(disk.clone()), options).expect("the log opens")
}

fn key(number: u64) -> String {
    format!("key-{number:03}")
}

/// Sets keys one after another, and waits for each acknowledgement. Returns the directory and the open store.
fn acknowledged(sync: SyncPolicy, numbers: std::ops::Range<u64>) -> (MemoryStorage, KvStore) {
    let disk = MemoryStorage::new();
    let store = store(&disk, sync);
    for number in numbers {
        store.set(key(number), "v".repeat(50)).expect("the disk works");
    }
    (disk, store)
}

/// Opens a store and returns its number of keys. Asserts that the recovered keys are a prefix of the written keys.
fn found(disk: &MemoryStorage) -> u64 {
    let store = store(disk, SyncPolicy::Always);
    let count = store.stats().keys;
    for number in 0..count {
        assert!(
            store.get(key(number)).expect("readable").is_some(),
            "{count} keys survived, but {} is missing",
            key(number)
        );
    }
    count
}

/// Simulates several power losses, and returns the number of surviving keys after each power loss. The power losses
/// keep none, all or random parts of the unsynced data.
fn losses(disk: &MemoryStorage) -> Vec<u64> {
    let mut random = Random::new(3);
    let mut left = vec![found(&disk.after_power_loss(|| false)), found(&disk.after_power_loss(|| true))];
    for kept in (5..100).step_by(5) {
        left.push(found(&disk.after_power_loss(|| random.below(100) < kept)));
    }
    left
}

#[test]
fn policy_always_survives_process_crash_and_power_loss() {
    let (disk, _store) = acknowledged(SyncPolicy::Always, 0..40);
    assert_eq!(found(&disk.after_kill()), 40);
    assert!(losses(&disk).iter().all(|left| *left == 40));
}

#[test]
fn policy_interval_survives_process_crash_but_may_lose_recent_writes_on_power_loss() {
    let (disk, store) = acknowledged(SyncPolicy::Interval(NEVER), 0..40);
    assert_eq!(found(&disk.after_kill()), 40);
    assert_eq!(found(&disk.after_power_loss(|| false)), 0, "no fsync was due yet");
    assert!(losses(&disk).iter().any(|left| (1..40).contains(left)), "some power losses must keep a partial prefix");
    // `flush` makes everything durable.
    store.flush().unwrap();
    assert!(losses(&disk).iter().all(|left| *left == 40));
    store.set(key(40), "not synced").unwrap();
    assert_eq!(found(&disk.after_power_loss(|| false)), 40);
}

/// The test requests no fsync, so only the interval can trigger one.
#[test]
fn policy_interval_makes_writes_durable_after_the_interval() {
    let (disk, _store) = acknowledged(SyncPolicy::Interval(SOON), 0..40);
    wait_until("the periodic fsync has run", || found(&disk.after_power_loss(|| false)) == 40);
}

/// The interval starts at the last fsync, not at the last write. So continuous writes do not postpone the fsync.
#[test]
fn policy_interval_fsyncs_during_continuous_writes() {
    const INTERVAL: Duration = Duration::from_millis(100);
    let disk = MemoryStorage::new();
    // Everything fits into one segment, because sealing a segment would make everything durable.
    let options = Options { sync: SyncPolicy::Interval(INTERVAL), segment_bytes: 64 * 1024, ..Options::default() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
    let began = Instant::now();
    while began.elapsed() < INTERVAL {
        store.set(key(0), "v").unwrap();
        std::thread::sleep(Duration::from_millis(1));
    }
    // The interval has elapsed. If no fsync has run yet, this write triggers the fsync.
    store.set(key(0), "v").unwrap();
    assert_eq!(found(&disk.after_power_loss(|| false)), 1);
}

#[test]
fn policy_os_survives_process_crash_but_not_power_loss() {
    let (disk, store) = acknowledged(SyncPolicy::Os, 0..40);
    assert_eq!(found(&disk.after_kill()), 40);
    assert_eq!(found(&disk.after_power_loss(|| false)), 0);
    assert!(losses(&disk).iter().any(|left| (1..40).contains(left)), "some power losses must keep a partial prefix");
    store.flush().unwrap();
    assert!(losses(&disk).iter().all(|left| *left == 40));
}

#[test]
fn close_makes_all_writes_durable_under_any_policy() {
    for sync in [SyncPolicy::Always, SyncPolicy::Interval(NEVER), SyncPolicy::Os] {
        let (disk, store) = acknowledged(sync, 0..40);
        store.close().unwrap();
        assert!(losses(&disk).iter().all(|left| *left == 40), "{sync:?}");
    }
}

/// The process crashes while its writes are only in the page cache. The next process opens the directory, and then the
/// power fails. All data that the second process recovered must survive.
#[test]
fn recovered_writes_survive_a_later_power_loss() {
    for sync in [SyncPolicy::Interval(NEVER), SyncPolicy::Os] {
        let disk = MemoryStorage::new();
        let dead = Arc::new(AtomicBool::new(false));
        let process = {
            let dead = Arc::clone(&dead);
            Hooked::new(
                &disk,
                move |_, _| if dead.load(Ordering::SeqCst) { Err(io::Error::other("dead")) } else { Ok(()) },
            )
        };
        let options = Options { sync, segment_bytes: 8 * 1024, ..Options::default() };
        let first = KvStore::open_storage(process, options).unwrap();
        (0..40).for_each(|number| first.set(key(number), "v".repeat(50)).unwrap());
        dead.store(true, Ordering::SeqCst);
        drop(first);
        assert_eq!(found(&disk.after_power_loss(|| false)), 0, "the first process must not have fsynced its writes");
        let second = store(&disk, sync);
        assert_eq!(second.stats().keys, 40);
        assert_eq!(found(&disk.after_power_loss(|| false)), 40, "{sync:?}");
    }
}

/// The standalone log reports an entry as durable according to its sync policy, with the same guarantees as a store.
#[test]
fn standalone_log_follows_the_same_policies() {
    let left = |disk: &MemoryStorage| {
        let log = log(disk, SyncPolicy::Always);
        let limits = ReadLimits { records: 1_000, bytes: usize::MAX };
        let entries = log.read(1, limits).expect("readable");
        for (entry, number) in entries.iter().zip(1..) {
            assert_eq!((entry.sequence, &entry.payload[..]), (number, number.to_string().as_bytes()));
        }
        entries.len()
    };
    for (sync, at_once) in [(SyncPolicy::Always, 100), (SyncPolicy::Interval(NEVER), 0), (SyncPolicy::Os, 0)] {
        let disk = MemoryStorage::new();
        let log = log(&disk, sync);
        for number in 1..=100_u64 {
            assert_eq!(log.append(number.to_string().as_bytes()).unwrap(), number);
        }
        assert_eq!(log.durable_sequence(), 100);
        assert_eq!(left(&disk.after_kill()), 100, "{sync:?}");
        assert_eq!(left(&disk.after_power_loss(|| false)), at_once, "{sync:?}");
        let mut random = Random::new(5);
        for _ in 0..20 {
            assert!((at_once..=100).contains(&left(&disk.after_power_loss(|| random.below(2) == 0))), "{sync:?}");
        }
        // A truncation is durable when it returns, whatever the policy.
        log.truncate_after(60).unwrap();
        assert_eq!(left(&disk.after_power_loss(|| false)), 60, "{sync:?}");
        assert_eq!(log.append(b"61").unwrap(), 61);
        log.flush().unwrap();
        assert_eq!(left(&disk.after_power_loss(|| false)), 61, "{sync:?}");
    }
    let disk = MemoryStorage::new();
    let log = log(&disk, SyncPolicy::Interval(SOON));
    log.append(b"1").unwrap();
    wait_until("the periodic fsync has run", || left(&disk.after_power_loss(|| false)) == 1);
}

/// Counts the records and bytes that fsyncs have made durable.
#[derive(Default)]
struct Durable {
    records: AtomicU64,
    bytes: AtomicU64,
}

impl Observer for Durable {
    fn synced(&self, _took: Duration, records: u64, bytes: u64) {
        self.records.fetch_add(records, Ordering::SeqCst);
        self.bytes.fetch_add(bytes, Ordering::SeqCst);
    }
}

#[test]
fn observer_receives_the_records_and_bytes_of_each_fsync() {
    for sync in [SyncPolicy::Always, SyncPolicy::Interval(NEVER), SyncPolicy::Os] {
        let durable = Arc::new(Durable::default());
        let observer = Arc::clone(&durable) as Arc<dyn Observer>;
        let options = Options { sync, observer, ..Options::default() };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        (0..40).for_each(|number| store.set(key(number), "v").unwrap());
        store.flush().unwrap();
        let told = [&durable.records, &durable.bytes].map(|figure| figure.load(Ordering::SeqCst));
        assert_eq!(told, [40, store.stats().appended_bytes], "{sync:?}");
    }
}

/// Counts the results of operations.
#[derive(Default)]
struct Returned(AtomicU64);

impl Complete for Returned {
    fn complete(&self, _token: u64, result: kvs_engine::Result<Outcome>) {
        result.expect("the disk works");
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

/// The idle commit thread writes all queued lines once a second. That write can split a group, or hide a missing commit
/// of a long queue. So a run counts only if it ends within a second after the store was opened.
#[test]
fn enqueued_writes_share_an_fsync_and_a_long_queue_commits_without_a_kick() {
    const IDLE_TICK: Duration = Duration::from_secs(1);
    wait_until("a run ends before the first idle tick of the commit thread", || {
        let began = Instant::now();
        // Everything fits into one segment, because sealing a segment would also commit the queue.
        let options = Options { segment_bytes: 256 * 1024, ..Options::default() };
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), options).unwrap();
        let returned = Arc::new(Returned::default());
        let enqueue = |number: u64| {
            let completion = Completion::new(Arc::clone(&returned) as Arc<dyn Complete>, number);
            store.begin(Run::now(
                Work::Operation(Operation::Set { key: key(number).into(), value: b"v".to_vec() }),
                completion,
            ));
        };
        (0..10).for_each(enqueue);
        store.kick();
        wait_until("all writes have completed", || returned.0.load(Ordering::SeqCst) == 10);
        let syncs = store.stats().syncs;
        assert!(syncs == 1 || began.elapsed() >= IDLE_TICK, "{syncs} fsyncs for 10 enqueued writes");
        // The test does not request a commit with `kick`, so the log must start writing by itself.
        (10..1_000).for_each(enqueue);
        wait_until("nearly all writes have completed", || returned.0.load(Ordering::SeqCst) >= 900);
        began.elapsed() < IDLE_TICK
    });
}
