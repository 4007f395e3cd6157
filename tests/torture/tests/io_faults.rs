//! Injects faults into every system call that changes or fsyncs a file: one-time errors, permanent errors and short
//! writes. The tests run the `workload` program or a `kvs-server` under ptrace, in temporary directories.
//!
//! Invariants: after a failed fsync, no write is acknowledged, the engine reports that it is poisoned, and a server
//! exits. All previously acknowledged writes survive. If a page of a mapped file can't be read, the process dies, and
//! only the unreadable data is lost.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use kvs_engine::{Error, KvStore, KvsEngine as _, repair};
use kvs_torture::judge::{Scratch, TracedRun, check_backup, check_reports, probe};
use kvs_torture::report::{key_of, stored, value_of};
use kvs_torture::tracer::{self, Errno, Fault, Hit, Plan, Program, Run};
use kvs_torture::{Oracle, Process, Report, Script, Task, is_full, say};

const WORKLOAD: &str = env!("CARGO_BIN_EXE_workload");
/// Number of workloads that run in parallel. After an ENOSPC, a workload mostly waits.
const WORKERS: usize = 6;
const KEYS: usize = 8;
const LARGE_KEYS: usize = 4;
/// The size of a large value, in bytes: two of them do not fit into a segment.
const LARGE_BYTES: usize = 256 * 1024;
/// The length in bytes to which the test truncates a segment, so that the pages beyond it can't be read. Works for any
/// page size.
const LEFT_BYTES: u64 = 64 * 1024;
/// How soon a server must exit after a failed fsync. Checked only in the long version, which runs alone on the machine.
const SERVER_ENDS_WITHIN: Duration = Duration::from_secs(1);
/// How long the test waits for a server to exit by itself. Includes a margin for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Number of writes that a client sends to a server, one after another.
const SERVER_SETS: u64 = 30;
/// The faults to inject. A permanent EINTR is omitted: interrupted calls are always retried, and no kernel interrupts a
/// call forever.
const FAULTS: [Fault; 7] = [
    Fault::Once(Errno::EIO),
    Fault::Always(Errno::EIO),
    Fault::Once(Errno::ENOSPC),
    Fault::Always(Errno::ENOSPC),
    Fault::Once(Errno::EINTR),
    Fault::ShortWrite,
    Fault::ShortWrites,
];

/// The results of all faults, over all worker threads.
#[derive(Default)]
struct Outcomes {
    ends: BTreeMap<String, u64>,
    failed_syncs: u64,
    injections: u64,
    reservations: u64,
    failures: Vec<String>,
}

/// Whether a fault is a failed fsync. An interrupted fsync does not count, because it can be retried.
fn is_failed_sync(fault: Fault, hit: &Hit) -> bool {
    let fails = match fault {
        Fault::Once(errno) | Fault::Always(errno) => errno != Errno::EINTR,
        Fault::Kill | Fault::KillHalfway | Fault::ShortWrite | Fault::ShortWrites => false,
    };
    fails && ["fdatasync", "fsync", "sync_file_range", "syncfs"].contains(&hit.call.name)
}

/// Checks the invariants of a run, for any fault.
fn check_invariants(traced: &TracedRun, fault: Fault) -> Result<(), String> {
    let hit = traced.run.hit.as_ref();
    if traced.run.hung {
        return Err("the workload hangs".to_owned());
    }
    if traced.run.code.is_none() || traced.errors.contains("panicked") {
        return Err(format!("the workload was killed or panicked: {}", traced.errors));
    }
    // Find the phase of the failed call. The calling thread matters too, because background threads prepare and seal
    // segments while the main thread writes.
    let mut poisoned = false;
    let mut phase = "";
    let mut phase_of_hit = "";
    for (end, report) in &traced.reports {
        match report {
            Report::Phase(name) => phase = name,
            Report::Opened(_) => poisoned = false,
            Report::Failed(_, word) if word == "poisoned" => poisoned = true,
            Report::Trouble(text) if text.contains("[poisoned]") => poisoned = true,
            Report::Done(number) if poisoned => return Err(format!("{number} was acknowledged by a poisoned store")),
            _ => {}
        }
        if hit.is_some_and(|hit| *end <= hit.output_bytes) {
            phase_of_hit = phase;
        }
    }
    let writes = ["set", "remove", "batch", "rotate", "flush", "probe"].contains(&phase_of_hit);
    let Some(hit) = hit.filter(|hit| is_failed_sync(fault, hit) && hit.call.thread == "workload" && writes) else {
        return Ok(());
    };
    // The workload's only writer made the failed fsync itself, so the next report must show that failure.
    let mut after = traced.reports.iter().filter(|(end, _)| *end > hit.output_bytes).map(|(_, report)| report);
    match after.next() {
        Some(Report::Failed(_, word)) if word == "poisoned" => Ok(()),
        Some(Report::Trouble(text)) if phase_of_hit == "flush" && text.contains("[poisoned]") => Ok(()),
        other => Err(format!("the fsync of {} failed, and the write returned {other:?}", hit.call.file)),
    }
}

/// A workload with the smallest segments, which compacts as soon as any space is reclaimable.
fn small_workload(directory: &Path) -> Task {
    Task { keys: KEYS, threshold_bytes: 1024, ..Task::new(directory, Script::EveryOperation) }
}

/// Uses values so large that segments are preallocated by reserving space instead of writing zeros.
fn large_workload(directory: &Path) -> Task {
    let segment_bytes = 2 * LARGE_BYTES as u64;
    Task {
        script: Script::Short,
        keys: LARGE_KEYS,
        segment_bytes,
        value_bytes: LARGE_BYTES,
        ..small_workload(directory)
    }
}

/// Injects one fault; returns whether the workload reached the call.
fn fail_once(
    workload: fn(&Path) -> Task,
    call: u64,
    fault: Fault,
    seed: u64,
    outcomes: &Mutex<Outcomes>,
) -> Result<bool, String> {
    let scratch = Scratch::in_memory().map_err(|error| error.to_string())?;
    let task = Task { seed, ..workload(&scratch.data()) };
    let traced = scratch.trace(Path::new(WORKLOAD), &task, Plan { call, fault }).map_err(|error| error.to_string())?;
    let Some(hit) = &traced.run.hit else { return Ok(false) };
    let context = |violation| format!("{:?} {fault:?}: {violation}", hit.call);
    let mut oracle = Oracle::new(task.keys);
    check_reports(&mut oracle, task.run, &traced.reports).map_err(context)?;
    check_invariants(&traced, fault).map_err(context)?;
    check_backup(Path::new(WORKLOAD), &task, &traced, &oracle).map_err(context)?;
    probe(Path::new(WORKLOAD), &task.probe(2), &mut oracle).map_err(context)?;
    let mut outcomes = outcomes.lock().unwrap();
    let end = match traced.reports.last() {
        Some((_, Report::End(how))) => how.clone(),
        other => return Err(format!("{:?} {fault:?}: the last report is {other:?}", hit.call)),
    };
    outcomes.injections += 1;
    outcomes.failed_syncs += u64::from(is_failed_sync(fault, hit));
    outcomes.reservations += u64::from(hit.call.name == "fallocate");
    *outcomes.ends.entry(end).or_default() += 1;
    Ok(true)
}

/// Repeats a workload with a fault in every `step`th call, beginning with `first`. Each call is tested with
/// `faults_each` faults, taken from `FAULTS` in rotation.
fn fail_everywhere(
    workload: fn(&Path) -> Task,
    seeds: u64,
    (first, step): (u64, u64),
    faults_each: u64,
    outcomes: &Mutex<Outcomes>,
) {
    for seed in 1..=seeds {
        let (next, ended) = (AtomicU64::new(first), AtomicBool::new(false));
        std::thread::scope(|scope| {
            for _ in 0..WORKERS {
                scope.spawn(|| {
                    while !ended.load(Ordering::Relaxed) {
                        let call = next.fetch_add(step, Ordering::Relaxed);
                        for turn in 0..faults_each {
                            let chosen = usize::try_from(call * faults_each + turn).unwrap() % FAULTS.len();
                            match fail_once(workload, call, FAULTS[chosen], seed, outcomes) {
                                Ok(true) => {}
                                Ok(false) => ended.store(true, Ordering::Relaxed),
                                Err(violation) => {
                                    let violation = format!("seed {seed}, call {call}: {violation}");
                                    outcomes.lock().unwrap().failures.push(violation);
                                }
                            }
                        }
                    }
                });
            }
        });
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn failed_system_calls_are_reported_and_lose_nothing() {
    let began = Instant::now();
    // The short version tests two faults per call, rotating through `FAULTS`. The long version tests every fault.
    let (seeds, faults_each) = if is_full() { (3, FAULTS.len() as u64) } else { (1, 2) };
    let least = if is_full() { 5_000 } else { 300 };
    let outcomes = Mutex::new(Outcomes::default());
    fail_everywhere(small_workload, seeds, (1, 1), faults_each, &outcomes);
    let outcomes = outcomes.into_inner().unwrap();
    say(&format!(
        "{} injected faults, {} of them failed fsyncs; the workloads ended {:?}; {:.1} s",
        outcomes.injections,
        outcomes.failed_syncs,
        outcomes.ends,
        began.elapsed().as_secs_f64()
    ));
    assert!(outcomes.failures.is_empty(), "{}", outcomes.failures.join("\n"));
    assert!(outcomes.injections >= least, "{} injected faults, expected at least {least}", outcomes.injections);
    assert!(outcomes.failed_syncs * 10 >= outcomes.injections, "too few of the injected faults hit an fsync");
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn failed_system_calls_with_fallocated_segments_lose_nothing() {
    let began = Instant::now();
    let (seeds, step, faults_each) = if is_full() { (2, 1, FAULTS.len() as u64) } else { (1, 4, 1) };
    let outcomes = Mutex::new(Outcomes::default());
    // If the short version has not hit an `fallocate` call yet, run another round with different calls.
    for first in 1..=step {
        if first == 1 || outcomes.lock().unwrap().reservations == 0 {
            fail_everywhere(large_workload, seeds, (first, step), faults_each, &outcomes);
        }
    }
    let outcomes = outcomes.into_inner().unwrap();
    say(&format!(
        "{} injected faults with large values, {} of them in fallocate calls; the workloads ended {:?}; {:.1} s",
        outcomes.injections,
        outcomes.reservations,
        outcomes.ends,
        began.elapsed().as_secs_f64()
    ));
    assert!(outcomes.failures.is_empty(), "{}", outcomes.failures.join("\n"));
    assert!(outcomes.reservations > 0, "no fallocate call failed");
}

/// Truncating a mapped file has the same effect on a reader as a bad sector: SIGBUS.
#[test]
fn unreadable_mapped_page_kills_the_process_and_the_next_open_reports_it() {
    let scratch = Scratch::in_memory().unwrap();
    // No compaction may replace the first segment, which the test truncates.
    let task = Task { script: Script::Read, threshold_bytes: u64::MAX, ..large_workload(&scratch.data()) };
    let value = |key: usize| stored(&value_of(1, key as u64), LARGE_BYTES).into_bytes();
    let store = KvStore::open_with(&task.directory, task.options()).unwrap();
    // Each of these values is so large that it needs its own segment.
    (0..LARGE_KEYS).for_each(|key| store.set(key_of(key), value(key)).unwrap());
    store.close().unwrap();

    let mut process = Process::start(Path::new(WORKLOAD), &task).unwrap();
    let mut reports = std::iter::from_fn(|| process.next_report());
    assert!(
        reports.any(|report| report == Report::Dumped),
        "the workload must read every key, which maps all segments"
    );
    let segment = task.directory.join("00000001.log");
    std::fs::File::options().write(true).open(&segment).unwrap().set_len(LEFT_BYTES).unwrap();
    for (count, report) in reports.enumerate() {
        assert!(count < 100_000, "the workload does not read the truncated segment");
        assert!(matches!(&report, Report::Read(key, found) if *found == value_of(1, *key as u64)), "{report:?}");
    }
    assert_eq!(process.finish().unwrap().0, None, "SIGBUS must kill the process");

    let error = KvStore::open_with(&task.directory, task.options()).expect_err("a damaged segment must be refused");
    let is_named = matches!(&error, Error::Corruption { file, offset: LEFT_BYTES, .. } if *file == segment);
    assert!(is_named, "{error}");
    let saved = task.directory.with_file_name("saved");
    let plan = repair::plan(&task.directory).unwrap();
    assert!(!plan.losses.is_empty() && plan.losses.iter().all(|loss| loss.finding.file == segment), "{plan:?}");
    plan.save_into(&saved).unwrap();
    let store = KvStore::open_with(&saved, task.options()).unwrap();
    for key in 0..LARGE_KEYS {
        let wanted = (key > 0).then(|| value(key));
        assert!(store.get(key_of(key)).unwrap() == wanted, "key {key} after the repair");
    }
}

/// Runs a server with a fault in one system call, and a client that writes keys one after another. The client sends
/// SIGTERM after the last write. A poisoned server must exit by itself, so it gets SIGTERM only after `TIMEOUT`.
fn fail_server(program: &Path, call: u64) -> Result<ServerEnd, String> {
    let scratch = tempfile::TempDir::with_prefix("kvs-torture-").map_err(|error| error.to_string())?;
    let (data, errors) = (scratch.path().join("data"), scratch.path().join("errors"));
    let (started, pid) = channel();
    let program = Program {
        file: program,
        arguments: ["--addr", "127.0.0.1:0", "--data-dir"]
            .map(OsString::from)
            .into_iter()
            .chain([data.clone().into()])
            .collect(),
        directory: &data,
        output: &scratch.path().join("output"),
        errors: &errors,
        time_limit: Duration::from_secs(60),
        started: Some(started),
    };
    let (stopped_at, ended) = (Mutex::new(None), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let (errors_path, stopped, has_ended) = (&errors, &stopped_at, &ended);
        let client = scope.spawn(move || {
            let pid = pid.recv().ok()?;
            let acked_at = write_until_failure(errors_path, has_ended);
            *stopped.lock().unwrap() = Some(Instant::now());
            if !has_ended.load(Ordering::SeqCst) {
                let _ = nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM);
            }
            acked_at
        });
        let run = tracer::run(&program, Plan { call, fault: Fault::Once(Errno::EIO) });
        ended.store(true, Ordering::SeqCst);
        let run = run.map_err(|error| error.to_string())?;
        let last_ack = client.join().unwrap();
        let errors = std::fs::read_to_string(&errors).unwrap_or_default();
        if run.hung || errors.contains("panicked") {
            return Err(format!("the server hung or panicked: {errors}"));
        }
        let while_serving =
            stopped_at.lock().unwrap().is_some_and(|stopped| run.hit.as_ref().is_some_and(|hit| hit.at < stopped));
        Ok(ServerEnd { run, last_ack, while_serving })
    })
}

/// The result of a server's run.
struct ServerEnd {
    run: Run,
    /// When the client received the last acknowledgement.
    last_ack: Option<Instant>,
    /// Whether the fault occurred before the server was stopped.
    while_serving: bool,
}

/// Reads the server's address from its log in `errors`, and writes keys until the server fails. Returns the time of the
/// last acknowledgement.
fn write_until_failure(errors: &Path, has_ended: &AtomicBool) -> Option<Instant> {
    let deadline = Instant::now() + TIMEOUT;
    let addr = loop {
        let log = std::fs::read_to_string(errors).unwrap_or_default();
        // The first log event with both `addr` and `data_dir` says that the server is listening.
        let mut events = log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        let event = events.find(|event| event["addr"].is_string() && event["data_dir"].is_string());
        if let Some(addr) = event.and_then(|event| Some(event["addr"].as_str()?.to_owned())) {
            break addr;
        }
        // A server that fails to start prints an error with this prefix.
        if Instant::now() > deadline || log.contains("kvs-server: ") {
            return None;
        }
        std::thread::sleep(Duration::from_millis(2));
    };
    let mut stream = std::net::TcpStream::connect(addr).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    let mut responses = BufReader::new(stream.try_clone().ok()?);
    let mut last_ack = None;
    for number in 0..SERVER_SETS {
        let request = format!("{{\"set\":{{\"key\":\"{number}\",\"value\":\"{number}\"}}}}\n");
        let mut response = String::new();
        let gone =
            stream.write_all(request.as_bytes()).is_err() || !matches!(responses.read_line(&mut response), Ok(1..));
        if gone || response.contains("\"poisoned\"") {
            let deadline = Instant::now() + TIMEOUT;
            while !has_ended.load(Ordering::SeqCst) && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(2));
            }
            return last_ack;
        }
        if response == "{\"ok\":null}\n" {
            last_ack = Some(Instant::now());
        }
    }
    last_ack
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "the tracer reads the registers of x86-64")]
fn server_exits_after_a_failed_fsync() {
    let began = Instant::now();
    let program = Path::new(WORKLOAD).with_file_name("kvs-server");
    assert!(program.exists(), "{} is missing; build it first: cargo build -p kvs-server", program.display());
    // The short version tests every seventh call, first from call 1, then from call 2, and so on. It continues until
    // enough fsyncs have failed, because thread timing decides which calls are fsyncs.
    let (step, least) = if is_full() { (1, 30) } else { (7, 4) };
    let (mut injections, mut syncs, mut slowest) = (0, 0, Duration::ZERO);
    let mut first = 1;
    let mut call = first;
    while first == 1 || (first <= step && syncs < least) {
        let end = fail_server(&program, call).unwrap_or_else(|violation| panic!("call {call}: {violation}"));
        let Some(hit) = end.run.hit else {
            assert_eq!(end.run.code, Some(0), "without a fault, the server must exit cleanly");
            first += 1;
            call = first;
            continue;
        };
        call += step;
        injections += 1;
        if !["fdatasync", "fsync"].contains(&hit.call.name) {
            continue;
        }
        syncs += 1;
        let took = end.run.ended.duration_since(hit.at);
        assert!(
            end.run.code.is_some_and(|code| code != 0),
            "{:?} failed and the exit code is {:?}",
            hit.call,
            end.run.code
        );
        let most = if is_full() { SERVER_ENDS_WITHIN } else { TIMEOUT };
        assert!(!end.while_serving || took < most, "{:?} failed, and the server kept running for {took:?}", hit.call);
        slowest = slowest.max(took);
        // The segment thread is an exception: its fsync can fail during the commit of a write, and the server may still
        // acknowledge that write.
        let own = hit.call.thread != "kvs-segments";
        let late = end.last_ack.is_some_and(|at| at > hit.at);
        assert!(!(own && late), "{:?} failed, and a write was acknowledged after it", hit.call);
    }
    say(&format!(
        "{injections} faults in a server, {syncs} of them failed fsyncs, after which it exited within {} ms; {:.1} s",
        slowest.as_millis(),
        began.elapsed().as_secs_f64()
    ));
    assert!(syncs >= least, "too few fsyncs failed: {syncs}");
}
