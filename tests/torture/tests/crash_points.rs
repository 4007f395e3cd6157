//! Crashes the workload at every system call that changes or fsyncs a file. Run N kills the process at call N, until a
//! run completes. After some of these crashes, the tests also crash the recovery at each of its system calls.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use kvs_torture::judge::{Scratch, TracedRun, check_backup, check_reports, probe};
use kvs_torture::tracer::{Call, Fault, Plan};
use kvs_torture::{Oracle, Report, Script, Task, is_full, say};

const WORKLOAD: &str = env!("CARGO_BIN_EXE_workload");
/// Number of workloads that run in parallel: they mostly wait for the disk and for the tracer.
const WORKERS: usize = 2;
const KEYS: usize = 8;
const LARGE_KEYS: usize = 4;
/// The size of a large value, in bytes: two of them do not fit into a segment.
const LARGE_BYTES: usize = 256 * 1024;
/// The phases of the workload. At least one crash must hit each phase.
const PHASES: [&str; 9] = ["open", "set", "remove", "batch", "rotate", "compact", "checkpoint", "backup", "close"];
/// Calls that a crash must hit, by name and file. An empty file name stands for the parent of the data directory.
///
/// The list includes fsyncs, because no other check would notice if the engine omitted one. A missing fsync loses no
/// data on an in-memory file system, and rarely any on a real disk. The list includes `openat`, `renameat` and
/// `unlinkat` to prove that the tracer intercepts directory operations.
const CALLS: [(&str, &str); 8] = [
    ("fsync", ""),
    ("fsync", "data"),
    ("fdatasync", "MANIFEST.new"),
    ("fdatasync", "CHECKPOINT"),
    ("fdatasync", "00000001.log"),
    ("openat", "MANIFEST.new"),
    ("renameat", "MANIFEST"),
    ("unlinkat", "MANIFEST.new"),
];

/// Statistics on where the crashes hit, summed over all worker threads.
#[derive(Default)]
struct Coverage {
    points: BTreeMap<String, u64>,
    calls: BTreeSet<Call>,
    /// Number of crashes in the middle of a write, and how many of them left a torn tail.
    halves: u64,
    torn: u64,
    double: u64,
    double_calls: BTreeSet<Call>,
    failures: Vec<String>,
}

/// The phase in which the process was killed. For a background thread, the thread name identifies the phase.
fn phase_of(traced: &TracedRun, call: &Call) -> String {
    let phase = traced.reports.iter().rev().find_map(|(_, report)| match report {
        Report::Phase(name) => Some(name.clone()),
        _ => None,
    });
    match call.thread.as_str() {
        _ if call.file.starts_with("CHECKPOINT") => "checkpoint".to_owned(),
        "kvs-segments" => "rotate".to_owned(),
        "kvs-compact" => "compact".to_owned(),
        _ => phase.unwrap_or_else(|| "open".to_owned()),
    }
}

/// The workload that is repeated.
#[derive(Debug, Clone, Copy)]
struct Scenario {
    seed: u64,
    /// Uses values so large that segments are preallocated by reserving space instead of writing zeros.
    large: bool,
}

impl Scenario {
    fn keys(self) -> usize {
        if self.large { LARGE_KEYS } else { KEYS }
    }

    fn task(self, scratch: &Scratch) -> Task {
        let Self { seed, large } = self;
        // Workloads with an even seed also compact automatically, as soon as any space is reclaimable.
        let threshold_bytes = if seed.is_multiple_of(2) { 1024 } else { u64::MAX };
        let task =
            Task { seed, keys: self.keys(), threshold_bytes, ..Task::new(&scratch.data(), Script::EveryOperation) };
        if !large {
            return task;
        }
        Task { script: Script::Short, value_bytes: LARGE_BYTES, segment_bytes: 2 * LARGE_BYTES as u64, ..task }
    }
}

/// Runs a workload with one crash, and returns the resulting state. Returns `None` if the workload completed without
/// reaching call number `call`.
fn crash_once(scenario: Scenario, call: u64, fault: Fault) -> Result<Option<(Scratch, Oracle, TracedRun)>, String> {
    let scratch = Scratch::in_memory().map_err(|error| error.to_string())?;
    let plan = Plan { call, fault };
    let task = scenario.task(&scratch);
    let traced = scratch.trace(Path::new(WORKLOAD), &task, plan).map_err(|error| error.to_string())?;
    let mut oracle = Oracle::new(scenario.keys());
    check_reports(&mut oracle, task.run, &traced.reports)?;
    if traced.run.hit.is_some() {
        return Ok(Some((scratch, oracle, traced)));
    }
    let is_ok =
        traced.run.code == Some(0) && traced.reports.last().map(|(_, last)| last.to_string()) == Some("end ok".into());
    if is_ok {
        Ok(None)
    } else {
        Err(format!("the workload failed without a fault: {:?} {}", traced.run, traced.errors))
    }
}

/// Crashes at every call of the recovery after a first crash.
fn crash_during_recovery(
    scratch: &Scratch,
    oracle: &Oracle,
    scenario: Scenario,
    coverage: &Mutex<Coverage>,
) -> Result<(), String> {
    for call in 1.. {
        let scratch = scratch.copy().map_err(|error| error.to_string())?;
        let mut oracle = oracle.clone();
        let task = scenario.task(&scratch).probe(2);
        let plan = Plan { call, fault: Fault::Kill };
        let traced = scratch.trace(Path::new(WORKLOAD), &task, plan).map_err(|error| error.to_string())?;
        let context = format!("then at call {call} of the recovery");
        check_reports(&mut oracle, task.run, &traced.reports).map_err(|violation| format!("{context}: {violation}"))?;
        let Some(hit) = traced.run.hit else { return Ok(()) };
        probe(Path::new(WORKLOAD), &task.probe(3), &mut oracle)
            .map_err(|violation| format!("{context}, {:?}: {violation}", hit.call))?;
        let mut coverage = coverage.lock().unwrap();
        coverage.double += 1;
        coverage.double_calls.insert(hit.call);
    }
    Ok(())
}

/// Runs one crash with all checks. With `twice`, also crashes at every call of the recovery. Returns the call that was
/// hit, or `None` if the workload completed without reaching that call.
fn crash_at(
    scenario: Scenario,
    call: u64,
    fault: Fault,
    twice: bool,
    coverage: &Mutex<Coverage>,
) -> Result<Option<Call>, String> {
    let Some((scratch, oracle, traced)) = crash_once(scenario, call, fault)? else { return Ok(None) };
    let hit = traced.run.hit.as_ref().map(|hit| hit.call.clone()).unwrap();
    let failed = |violation| format!("{fault:?} at {hit:?}: {violation}");
    if twice {
        crash_during_recovery(&scratch, &oracle, scenario, coverage).map_err(failed)?;
    }
    let task = scenario.task(&scratch);
    check_backup(Path::new(WORKLOAD), &task, &traced, &oracle).map_err(failed)?;
    let torn = probe(Path::new(WORKLOAD), &task.probe(2), &mut oracle.clone()).map_err(failed)?;
    let mut coverage = coverage.lock().unwrap();
    if fault == Fault::KillHalfway {
        coverage.halves += 1;
        coverage.torn += u64::from(torn > 0);
    } else {
        *coverage.points.entry(phase_of(&traced, &hit)).or_default() += 1;
        coverage.calls.insert(hit.clone());
    }
    Ok(Some(hit))
}

/// Crashes at every `step`-th call of a workload, beginning with `first`. If the call's number is a multiple of
/// `double_every`, also crashes at every call of the recovery.
fn crash_everywhere(scenario: Scenario, first: u64, step: u64, double_every: u64, coverage: &Mutex<Coverage>) {
    let (next, ended) = (AtomicU64::new(first), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(|| {
                while !ended.load(Ordering::Relaxed) {
                    let call = next.fetch_add(step, Ordering::Relaxed);
                    let died = crash_at(scenario, call, Fault::Kill, call % double_every == 0, coverage);
                    // If the call is a write, crash once more, after half of its bytes are in the file.
                    let outcome = died.and_then(|hit| match hit {
                        None => Ok(false),
                        Some(hit) if !["write", "pwrite64"].contains(&hit.name) => Ok(true),
                        Some(_) => crash_at(scenario, call, Fault::KillHalfway, false, coverage).map(|_| true),
                    });
                    match outcome {
                        Ok(true) => {}
                        Ok(false) => ended.store(true, Ordering::Relaxed),
                        Err(violation) => {
                            coverage.lock().unwrap().failures.push(format!("{scenario:?}, call {call}: {violation}"));
                            ended.store(true, Ordering::Relaxed);
                        }
                    }
                }
            });
        }
    });
}

/// Large segments are preallocated with `fallocate` instead of zeros, so only the header is written before the first
/// record.
#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn crash_with_fallocated_segments_loses_nothing() {
    let began = Instant::now();
    let (seeds, step) = if is_full() { (4, 1) } else { (1, 4) };
    let coverage = Mutex::new(Coverage::default());
    let reservations = |coverage: &Coverage| coverage.calls.iter().filter(|call| call.name == "fallocate").count();
    for seed in 1..=seeds {
        // If the short version has not hit an `fallocate` call yet, run another round with different calls.
        for first in 1..=step {
            if first == 1 || reservations(&coverage.lock().unwrap()) == 0 {
                crash_everywhere(Scenario { seed, large: true }, first, step, 60 + first, &coverage);
            }
        }
    }
    let coverage = coverage.into_inner().unwrap();
    let points: u64 = coverage.points.values().sum();
    let reserved = reservations(&coverage);
    say(&format!(
        "{points} crash points with large values {:?}, {reserved} of them at distinct fallocates; {} in the middle \
         of a write, of which {} left a torn tail; {} double crashes; {:.1} s",
        coverage.points,
        coverage.halves,
        coverage.torn,
        coverage.double,
        began.elapsed().as_secs_f64()
    ));
    assert!(coverage.failures.is_empty(), "{}", coverage.failures.join("\n"));
    assert!(reserved > 0, "no crash hit an fallocate call");
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "the tracer reads the registers of x86-64")]
fn a_crash_at_every_system_call_loses_nothing() {
    let began = Instant::now();
    // For every `double_every`-th crash, the recovery is interrupted as well.
    let (seeds, double_every, least_points, least_double) =
        if is_full() { (9, 24, 1_500, 200) } else { (1, 60, 100, 50) };
    let coverage = Mutex::new(Coverage::default());
    (1..=seeds).for_each(|seed| crash_everywhere(Scenario { seed, large: false }, 1, 1, double_every, &coverage));
    let coverage = coverage.into_inner().unwrap();
    let points: u64 = coverage.points.values().sum();
    let names: BTreeSet<&str> = coverage.calls.iter().chain(&coverage.double_calls).map(|call| call.name).collect();
    say(&format!(
        "{points} crash points in {seeds} workloads {:?}, {} different calls of {names:?}; {} in the middle of a \
         write, of which {} left a torn tail; {} double crashes at {} different calls of the recovery; {:.1} s",
        coverage.points,
        coverage.calls.len(),
        coverage.halves,
        coverage.torn,
        coverage.double,
        coverage.double_calls.len(),
        began.elapsed().as_secs_f64()
    ));
    assert!(coverage.failures.is_empty(), "{}", coverage.failures.join("\n"));
    for kind in PHASES {
        assert!(coverage.points.contains_key(kind), "no crash hit the phase {kind:?}");
    }
    for (name, file) in CALLS {
        let is_met = coverage.calls.iter().any(|call| call.name == name && call.file == file);
        assert!(is_met, "no crash hit {name} of {file:?}");
    }
    assert!(points >= least_points, "{points} crash points, expected at least {least_points}");
    assert!(coverage.torn > 20, "only {} crashes left a torn tail", coverage.torn);
    assert!(coverage.double >= least_double, "{} double crashes, expected at least {least_double}", coverage.double);
}
