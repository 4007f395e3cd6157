//! Injects a failure into every disk operation, once or permanently, with every possible error.
//!
//! Invariants:
//! - No acknowledged data is lost, and no wrong data is returned.
//! - No write is acknowledged after a failed fsync.
//! - The kind of error tells the caller how to react.
//!
//! The main test repeats one workload, and injects the fault at a later storage call in each run. Each of the other
//! tests injects a fault at one particular call.

use crate::support;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, Storage as _};
use kvs_engine::{Backend as _, Completion, Error, KvStore, KvsEngine, Operation, Options, Outcome, Scan};
use kvs_testing::Hooked;
use kvs_testing::sized;
use support::workload::{Change, apply, ask, changes, contents, keys_of, options};
use support::{Model, Random, content_of, figure, is_full, open_with, wait_until};

const EIO: i32 = 5;
const EINTR: i32 = 4;
const ENOSPC: i32 = 28;
/// The error number for too many open files, in the process or in the system.
const EMFILE: i32 = 24;
const ENFILE: i32 = 23;
/// Number of operations in a workload.
const STEPS: u64 = 24;
const STEPS_IN_FULL: u64 = 60;
/// Number of workloads that run in parallel. Some workloads mostly wait, because the log checks for free space only
/// once a second.
const THREADS: usize = 12;

/// The result of a workload.
struct Run {
    disk: MemoryStorage,
    /// The calls that failed.
    failed: Vec<String>,
    calls: u64,
    /// The acknowledged state.
    model: Model,
    /// The changes of the write that poisoned the store. They may or may not have reached the disk.
    maybe: Option<Vec<Change>>,
    /// Whether the store was poisoned.
    poisoned: bool,
}

/// Whether one of the `failed` calls is an fsync that the store depends on. The store depends on fsyncs of the
/// directory and of segments that still exist.
fn lost_sync(failed: &[String], disk: &MemoryStorage) -> bool {
    let names = disk.list().unwrap();
    failed.iter().any(|call| match call.strip_prefix("sync ") {
        // A failed fsync of a new file is harmless: the store deletes the file before using it.
        Some(name) => name.ends_with(".log") && names.iter().any(|found| found == name),
        None => call.starts_with("sync_folder"),
    })
}

/// Runs a workload with an injected fault: opens a store, uses it and closes it, twice.
fn run_workload(seed: u64, steps: u64, fault: Option<Fault>) -> Run {
    let disk = MemoryStorage::new();
    let faulty = FaultyStorage::with_reads(Arc::new(disk.clone()), fault);
    let mut run = Run { disk, failed: Vec::new(), calls: 0, model: Model::new(), maybe: None, poisoned: false };
    let mut random = Random::new(seed);
    for _ in 0..2 {
        if let Ok(store) = KvStore::open_storage(Arc::new(faulty.clone()), options()) {
            // Ignore faults that occurred before this store was opened.
            let before = faulty.failed().len();
            for step in 0..steps / 2 {
                run_step(&store, &faulty, &mut random, &mut run, step);
            }
            check_reads(&store, &run);
            let once = fault.is_some_and(|fault| !fault.for_ever);
            if once {
                let context = format!("seed {seed}, {fault:?}, {:?}: the store is poisoned", faulty.failed());
                wait_until(&context, || store.fatal().is_some() || !lost_sync(&faulty.failed()[before..], &run.disk));
            }
            run.poisoned |= store.fatal().is_some();
            if once && !run.poisoned {
                // The injected fault has ended. A store that is not poisoned must accept writes again by itself.
                wait_until(&format!("{fault:?}: writing resumes, {:?}", faulty.failed()), || {
                    let change = vec![("0/0".to_owned(), Some("it goes on".to_owned()))];
                    let done = ask(&store, &change);
                    if done.is_ok() {
                        apply(&mut run.model, &change);
                    }
                    // The injected fault may not have fired yet, so this write can be the one that poisons the store.
                    run.maybe = run.maybe.take().or_else(|| is_poisoned(&done).then_some(change));
                    run.poisoned |= is_poisoned(&done);
                    done.is_ok() || run.poisoned
                });
            }
            let _ = store.close();
        }
        if run.poisoned {
            // A real process must exit when its store is poisoned, so do not reopen the directory in this run.
            break;
        }
    }
    run.failed = faulty.failed();
    run.calls = faulty.calls();
    run
}

fn is_poisoned<T>(result: &kvs_engine::Result<T>) -> bool {
    matches!(result, Err(Error::Poisoned { .. }))
}

fn run_step(store: &KvStore, faulty: &FaultyStorage, random: &mut Random, run: &mut Run, step: u64) {
    let changes = changes(0, random, &run.model);
    let done = ask(store, &changes);
    match &done {
        Ok(()) => {
            assert!(!run.poisoned, "acknowledged by a poisoned store");
            apply(&mut run.model, &changes);
        }
        // The write that poisoned the store may or may not have reached the disk. The store refused all later writes.
        Err(Error::Poisoned { .. }) => {
            if !run.poisoned {
                run.maybe = Some(changes);
            }
            run.poisoned = true;
            assert!(store.fatal().is_some(), "a poisoned store must report a fatal error, so that the server exits");
        }
        Err(Error::NoSpace | Error::TooManyFiles | Error::Io { .. }) => {}
        Err(error) => panic!("{error}, after {:?}", faulty.failed()),
    }
    if step % 8 == 5
        && let Err(error) = store.compact()
    {
        run.poisoned |= matches!(error, Error::Poisoned { .. });
        assert!(!matches!(error, Error::Corruption { .. } | Error::KeyNotFound), "{error}");
    }
    if step.is_multiple_of(5) {
        check_reads(store, run);
    }
}

/// A read must return acknowledged data, or an error other than corruption.
fn check_reads(store: &KvStore, run: &Run) {
    for key in keys_of(0) {
        match store.get(key.as_str()) {
            // A write with an unknown outcome must not be visible.
            Ok(value) => assert_eq!(value.as_deref(), run.model.get(&key).map(String::as_bytes), "{key}"),
            Err(Error::Io { .. } | Error::Poisoned { .. }) => {}
            Err(error) => panic!("{key}: {error}"),
        }
    }
}

/// Asserts that all acknowledged data survives a kill and a power loss.
fn check_run(run: &Run, context: &str) {
    let mut random = Random::new(run.calls);
    let disks = [
        ("power lost, nothing kept", run.disk.after_power_loss(|| false)),
        ("power lost, a part kept", run.disk.after_power_loss(|| random.below(2) == 0)),
        ("killed", run.disk.after_kill()),
    ];
    for (how, disk) in disks {
        let found = open_with(&disk, &options()).and_then(|store| contents(&store, 1));
        let found = found.unwrap_or_else(|error| panic!("{context}, {how}: {error}"));
        let mut all = run.model.clone();
        apply(&mut all, run.maybe.as_deref().unwrap_or_default());
        assert!(found == run.model || found == all, "{context}, {how}: {found:#?} instead of {:#?}", run.model);
    }
}

#[test]
fn io_errors_are_reported_and_lose_no_acknowledged_data() {
    let (steps, seeds) = if is_full() { (STEPS_IN_FULL, 1..4) } else { (STEPS, 1..2) };
    let mut faults = Vec::new();
    for seed in seeds {
        let run = run_workload(seed, steps, None);
        assert!(run.failed.is_empty() && !run.poisoned && run.maybe.is_none());
        check_run(&run, "nothing fails");
        let mut kinds = vec![FaultKind::ShortWrite];
        kinds.extend([EIO, ENOSPC, EINTR, EMFILE].map(FaultKind::Errno));
        // The store handles `ENFILE` like `EMFILE`, so test `ENFILE` only with `KVS_TORTURE=full`.
        kinds.extend(is_full().then_some(FaultKind::Errno(ENFILE)));
        for (first, kind) in (0..).zip(kinds) {
            // In the short version, each call gets one of the five kinds.
            for call in (sized(first, 0, 0)..run.calls).step_by(sized(5, 1, 1)) {
                faults.extend([false, true].map(|for_ever| (seed, Fault { call, kind, for_ever })));
            }
        }
    }
    let (next, injected) = (AtomicU64::new(0), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some((seed, fault)) =
                    faults.get(usize::try_from(next.fetch_add(1, Ordering::Relaxed)).unwrap())
                {
                    let run = run_workload(*seed, steps, Some(*fault));
                    let context = format!("seed {seed}, {fault:?}, {:?}", run.failed.first());
                    if fault.kind == FaultKind::ShortWrite {
                        assert!(!run.poisoned, "{context}: a short write is not an error");
                    }
                    check_run(&run, &context);
                    injected.fetch_add(u64::from(!run.failed.is_empty()), Ordering::Relaxed);
                }
            });
        }
    });
    let injected = injected.into_inner();
    figure(&format!("{injected} faults injected"));
    let least = sized(180, 1_000, 5_000);
    assert!(injected >= least, "only {injected} faults were injected");
}

/// One fsync fails, and all later ones succeed. The later fsyncs prove nothing, because the operating system has
/// dropped the data that it could not write. So no later write may be acknowledged as durable.
#[test]
fn no_write_is_acknowledged_after_a_failed_fsync() {
    let mut sync = 0;
    loop {
        let disk = MemoryStorage::new();
        let mut model = Model::new();
        let mut maybe = Vec::new();
        let mut random = Random::new(3);
        disk.fail_sync_after(sync);
        if let Ok(store) = open_with(&disk, &options()) {
            for step in 0..STEPS {
                let changes = changes(0, &mut random, &model);
                match ask(&store, &changes) {
                    Ok(()) => {
                        assert!(maybe.is_empty(), "sync {sync}: acknowledged by a poisoned store");
                        apply(&mut model, &changes);
                    }
                    Err(Error::Poisoned { .. }) if maybe.is_empty() => maybe = changes,
                    Err(Error::Poisoned { .. }) => {}
                    Err(error) => panic!("sync {sync}: {error}"),
                }
                if step % 8 == 5 {
                    let _ = store.compact();
                }
            }
        }
        let mut all = model.clone();
        apply(&mut all, &maybe);
        for seed in 0..4 {
            let mut random = Random::new(seed);
            let lost = disk.after_power_loss(|| seed > 0 && random.below(2) == 0);
            let found = open_with(&lost, &options()).and_then(|store| contents(&store, 1));
            let found = found.unwrap_or_else(|error| panic!("sync {sync}: {error}"));
            assert!(found == model || found == all, "sync {sync}: {found:#?} instead of {model:#?}");
        }
        if disk.awaits_failing_sync() {
            break;
        }
        sync += 1;
    }
    figure(&format!("{sync} syncs failed"));
    assert!(sync > 40, "the workload makes only {sync} syncs");
}

/// An fsync fails, and the process exits. The next process finds data in the page cache that may be missing on the
/// disk. Recovery must rewrite and fsync this data before a read returns it. If this fsync fails too, the store must
/// fail to open.
#[test]
fn recovery_makes_data_of_a_failed_fsync_durable_before_serving_it() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &quiet()).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    disk.fail_sync_after(0);
    assert!(matches!(store.set("key", "value"), Err(Error::Poisoned { .. })));
    let left = disk.after_kill();
    let mut refused = 0;
    for sync in 0.. {
        let disk = left.after_kill();
        disk.fail_sync_after(sync);
        let Ok(next) = open_with(&disk, &quiet()) else {
            refused += 1;
            continue;
        };
        let survives = open_with(&disk.after_power_loss(|| false), &quiet()).unwrap();
        for store in [&next, &survives] {
            assert_eq!(store.get("key").unwrap(), Some(b"value".to_vec()), "sync {sync} fails");
        }
        if disk.awaits_failing_sync() {
            break;
        }
    }
    assert!(
        refused > 2,
        "each segment and the manifest must be fsynced, but only {refused} failed fsyncs stopped the opening"
    );
}

/// Options with small segments. The workloads that use them write too little to trigger a compaction or checkpoint.
fn quiet() -> Options {
    Options { segment_bytes: 8 * 1024, ..Options::default() }
}

/// A slot for the result of a submitted operation.
type Response = Arc<Mutex<Option<kvs_engine::Result<Outcome>>>>;

/// Submits a set without waiting. Returns the slot that receives the result.
fn submit_set(store: &KvStore, key: &str) -> Response {
    let response = Response::default();
    let there = Arc::clone(&response);
    let completion =
        Completion::call(move |result| *there.lock().expect("no thread panics while holding the lock") = Some(result));
    store.submit(Operation::Set { key: key.into(), value: b"value".to_vec() }, completion);
    response
}

fn has_returned(response: &Response) -> bool {
    response.lock().expect("no thread panics while holding the lock").is_some()
}

/// One commit group is being written, and the next group is queued. At that moment, a manifest update fails and poisons
/// the store. The waiters of both groups must be notified.
#[test]
fn waiters_fail_when_another_thread_poisons_the_store() {
    let disk = MemoryStorage::new();
    let renames = Arc::new(AtomicU64::new(0));
    let (refuse, sync) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(true)));
    let storage = {
        let (renames, refuse, sync) = (Arc::clone(&renames), Arc::clone(&refuse), Arc::clone(&sync));
        Hooked::new(&disk, move |call, name| {
            // Opening the store writes two manifests. The third manifest lists the prepared segment.
            if call == "rename" && renames.fetch_add(1, Ordering::SeqCst) == 2 {
                wait_until("the rename may fail", || refuse.load(Ordering::SeqCst));
                return Err(io::Error::from_raw_os_error(EIO));
            }
            if call == "sync" && name == "00000001.log" {
                wait_until("the sync may continue", || sync.load(Ordering::SeqCst));
            }
            Ok(())
        })
    };
    let store = KvStore::open_storage(storage, quiet()).unwrap();
    wait_until("the next segment is prepared", || renames.load(Ordering::SeqCst) == 3);
    sync.store(false, Ordering::SeqCst);
    let committing = submit_set(&store, "committing");
    // Wait for the write, which precedes the blocked fsync.
    let is_written = || String::from_utf8_lossy(&content_of(&disk, "00000001.log")).contains("committing");
    wait_until("the first set is written", is_written);
    let queued = submit_set(&store, "queued");
    refuse.store(true, Ordering::SeqCst);
    wait_until("the store is poisoned", || store.fatal().is_some());
    wait_until("the queued set has returned", || has_returned(&queued));
    assert!(matches!(*queued.lock().unwrap(), Some(Err(Error::Poisoned { .. }))), "{queued:?}");
    sync.store(true, Ordering::SeqCst);
    wait_until("the set that was being written has returned", || has_returned(&committing));
    // This set's fsync succeeded, but only after the store was poisoned. So the set must fail too.
    assert!(matches!(*committing.lock().unwrap(), Some(Err(Error::Poisoned { .. }))), "{committing:?}");
    assert!(matches!(store.set("later", "value"), Err(Error::Poisoned { .. })));
}

/// A directory in which fsyncs of the first segment fail while `fail` is set. Fsyncs of the prepared segment succeed,
/// because a failure there would poison the store before the test appends anything.
fn with_failing_sync(fail: &Arc<AtomicBool>) -> Arc<Hooked> {
    let fail = Arc::clone(fail);
    Hooked::new(&MemoryStorage::new(), move |call, name| {
        let fails = call == "sync" && name == "00000001.log" && fail.load(Ordering::SeqCst);
        if fails { Err(io::Error::from_raw_os_error(EIO)) } else { Ok(()) }
    })
}

/// After a failed fsync, the store is poisoned, and every error must say so. The store must not report corruption,
/// because nothing on the disk is damaged.
#[test]
fn failed_fsync_is_reported_as_poisoning_not_corruption() {
    let fail = Arc::new(AtomicBool::new(false));
    let store = KvStore::open_storage(with_failing_sync(&fail), quiet()).unwrap();
    store.set("old", "value").unwrap();
    fail.store(true, Ordering::SeqCst);
    assert!(matches!(store.set("new", "value"), Err(Error::Poisoned { .. })));
    for result in [store.get("new").map(drop), store.set("new", "again"), store.remove("new")] {
        assert!(matches!(result, Err(Error::Poisoned { .. })), "{result:?}");
    }
    assert_eq!(store.get("old").unwrap(), Some(b"value".to_vec()), "durable data stays readable");
}

/// The result of a scan depends on earlier sets and removals, so the scan waits until those writes are durable. If
/// those writes can't become durable, the scan must return an error. `count` must wait and fail in the same way.
#[test]
fn scan_and_count_fail_if_pending_writes_cannot_become_durable() {
    for remove in [false, true] {
        let fail = Arc::new(AtomicBool::new(false));
        let store = KvStore::open_storage(with_failing_sync(&fail), quiet()).unwrap();
        store.set("old", "value").unwrap();
        assert_eq!(store.scan(&Scan::default()).unwrap().entries.len(), 1);
        fail.store(true, Ordering::SeqCst);
        let operation = match remove {
            true => Operation::Remove { key: b"old".to_vec() },
            false => Operation::Set { key: b"new".to_vec(), value: b"value".to_vec() },
        };
        store.submit(operation, Completion::call(drop));
        match store.scan(&Scan::default()) {
            Err(Error::Poisoned { .. }) => {}
            shown => panic!("removal: {remove}, shown: {shown:?}"),
        }
        assert!(matches!(store.count(None), Err(Error::Poisoned { .. })), "removal: {remove}");
    }
}
