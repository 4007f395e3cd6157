//! Simulates a power loss by shutting down the file system under a running process. All data that was not fsynced is
//! lost, including the in-memory part of the journal. All acknowledged data must be present after the next mount.
//! Each test mounts its own file systems on loop devices, which requires root.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::path::Path;
use std::time::{Duration, Instant};

use kvs_torture::judge::probe;
use kvs_torture::{Evidence, FileSystem, LoopMount, Oracle, Process, Random, Report, Script, Task, is_full, say};

const WORKLOAD: &str = env!("CARGO_BIN_EXE_workload");
const WRITERS: u64 = 8;
const KEYS: usize = 300;
const IMAGE_MIB: u64 = 48;
/// The large workload has few keys. Its values are so large that segments are preallocated with `fallocate`.
const LARGE_KEYS: usize = 12;
const LARGE_BYTES: usize = 256 * 1024;
/// How long a process may continue after the power loss: all its writes fail, so it must exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// How many power losses on one file system interrupted each kind of work, such as a compaction.
#[derive(Default)]
struct Hits {
    cuts: u64,
    compactions: u64,
    rotations: u64,
    torn: u64,
}

/// A workload with many small writes between two power losses.
fn small(directory: &Path) -> Task {
    Task {
        writers: WRITERS,
        keys: KEYS,
        operations: u64::MAX,
        segment_bytes: 24 * 1024,
        threshold_bytes: 16 * 1024,
        checkpoint_bytes: 8 * 1024,
        ..Task::new(directory, Script::Mixed)
    }
}

fn large(directory: &Path) -> Task {
    let (segment_bytes, threshold_bytes) = (2 * LARGE_BYTES as u64, LARGE_BYTES as u64);
    Task { keys: LARGE_KEYS, value_bytes: LARGE_BYTES, segment_bytes, threshold_bytes, ..small(directory) }
}

/// Removes the results of the last commit group, which has at most one write for each writer.
///
/// If ext4 is shut down during an fdatasync of fallocated blocks, the call can succeed although the blocks stay marked
/// as unwritten. A real power loss would stop the process before it reports that result.
fn forget_last_group(reports: &mut Vec<Report>) {
    let mut writes = 0;
    for index in (0..reports.len()).rev() {
        if writes < WRITERS && matches!(reports[index], Report::Done(_) | Report::Read(..)) {
            writes += u64::from(matches!(reports.remove(index), Report::Done(_)));
        }
    }
}

/// Whether recovery truncated a torn tail, which the previous power loss left.
fn is_torn(report: &Report) -> bool {
    matches!(report, Report::Opened(bytes) if *bytes > 0)
}

fn cut_power_repeatedly(kind: FileSystem, cuts: u64, workload: fn(&Path) -> Task) -> (Hits, u64) {
    let mut mount = LoopMount::new(kind, IMAGE_MIB).unwrap();
    let directory = mount.directory().join("data");
    let task = workload(&directory);
    let mut oracle = Oracle::new(task.keys);
    let mut random = Random::new(cuts);
    let mut hits = Hits::default();
    let most_writes = if task.value_bytes > 0 { 40 } else { 400 };
    for cut in 1..=cuts {
        let context = format!("{}, power loss {cut}", kind.name());
        let task = Task { run: cut, seed: cut, ..task.clone() };
        let mut process = Process::start(Path::new(WORKLOAD), &task).unwrap();
        oracle.begin(cut);
        let wanted = oracle.acknowledged + random.below(most_writes);
        while oracle.acknowledged < wanted {
            let report =
                process.next_report().unwrap_or_else(|| panic!("{context}: the workload exited before the power loss"));
            oracle.check_report(&report).unwrap_or_else(|violation| panic!("{context}: {violation}"));
            hits.torn += u64::from(is_torn(&report));
        }
        mount.cut_power().unwrap();
        // After the power loss, the process may still report writes that completed earlier. All later writes fail, and
        // the process exits.
        let deadline = Instant::now() + EXIT_TIMEOUT;
        let next = || process.next_within(deadline.saturating_duration_since(Instant::now()));
        let mut reports: Vec<Report> = std::iter::from_fn(next).collect();
        if task.value_bytes > 0 && matches!(kind, FileSystem::Ext4Ordered | FileSystem::Ext4Writeback) {
            forget_last_group(&mut reports);
        }
        for report in &reports {
            oracle.check_report(report).unwrap_or_else(|violation| panic!("{context}: {violation}"));
            hits.torn += u64::from(is_torn(report));
        }
        assert!(Instant::now() < deadline, "{context}: the workload kept running for {EXIT_TIMEOUT:?} without a disk");
        let (code, errors) = process.finish().unwrap();
        assert!(code.is_some() && !errors.contains("panicked"), "{context}: {code:?} {errors}");
        hits.cuts += 1;
        mount.unmount().unwrap();
        mount.mount().unwrap();
        if directory.exists() {
            let evidence = Evidence::of(&directory).unwrap();
            hits.compactions += u64::from(evidence.compaction);
            hits.rotations += u64::from(evidence.rotation);
        }
    }
    let torn_bytes = probe(Path::new(WORKLOAD), &task.probe(cuts + 1), &mut oracle)
        .unwrap_or_else(|violation| panic!("{}: {violation}", kind.name()));
    hits.torn += u64::from(torn_bytes > 0);
    (hits, oracle.acknowledged)
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn acknowledged_writes_survive_power_loss() {
    let cuts = if is_full() { 500 } else { 10 };
    let began = Instant::now();
    for (index, kind) in FileSystem::ALL.into_iter().enumerate() {
        // If `cuts` is not divisible by three, the first file systems each get one extra power loss.
        let share = cuts / 3 + u64::from((index as u64) < cuts % 3);
        let (hits, acknowledged) = cut_power_repeatedly(kind, share, small);
        say(&format!(
            "{}: {} power losses, {acknowledged} acknowledged writes; {} losses interrupted a compaction, \
             {} a rotation; {} left a torn tail",
            kind.name(),
            hits.cuts,
            hits.compactions,
            hits.rotations,
            hits.torn
        ));
        assert!(
            !is_full() || (hits.compactions >= 5 && hits.rotations >= 5),
            "too few power losses hit a compaction or a rotation"
        );
    }
    say(&format!("{cuts} power losses, {:.1} s", began.elapsed().as_secs_f64()));
}

/// Covers segments that are preallocated with `fallocate`. The file system marks their blocks as written only when a
/// record is fsynced.
#[test]
#[ignore = "needs root, to mount file systems"]
fn acknowledged_writes_in_fallocated_segments_survive_power_loss() {
    let cuts = if is_full() { 20 } else { 2 };
    let began = Instant::now();
    for kind in FileSystem::ALL {
        let (hits, acknowledged) = cut_power_repeatedly(kind, cuts, large);
        say(&format!(
            "{}: {} power losses with large values, {acknowledged} acknowledged writes; {} losses left a torn tail; {:.1} s",
            kind.name(),
            hits.cuts,
            hits.torn,
            began.elapsed().as_secs_f64()
        ));
    }
}
