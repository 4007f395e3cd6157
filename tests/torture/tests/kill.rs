//! Repeatedly kills a workload with SIGKILL at a random moment, and restarts it on the same directory. No acknowledged
//! write may be lost, no overwritten value may come back, and the store must always open.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::path::Path;
use std::time::{Duration, Instant};

use kvs_torture::judge::{Scratch, probe};
use kvs_torture::{Evidence, Oracle, Process, Random, Report, Script, Task, is_full, say};

const WORKLOAD: &str = env!("CARGO_BIN_EXE_workload");
const WRITERS: u64 = 8;
const KEYS: usize = 400;
/// The test waits for a target number of acknowledgements, and then kills the process after a random delay. This is the
/// maximum delay, in microseconds. It spans several fsyncs.
const LATEST_KILL_US: u64 = 3_000;
/// Some kills aim at the process while it opens the store. This is their maximum delay after the process starts, in
/// microseconds.
const LATEST_EARLY_KILL_US: u64 = 12_000;

/// How many kills interrupted each kind of work, such as a compaction.
#[derive(Debug, Default)]
struct Coverage {
    kills: u64,
    acknowledged: u64,
    compactions: u64,
    rotations: u64,
    manifests: u64,
    checkpoints: u64,
    openings: u64,
}

const SMALL: Coverage = Coverage {
    kills: 100,
    acknowledged: 10_000,
    compactions: 10,
    rotations: 10,
    manifests: 0,
    checkpoints: 3,
    openings: 5,
};
const FULL: Coverage = Coverage {
    kills: 2_000,
    acknowledged: 1_000_000,
    compactions: 200,
    rotations: 200,
    manifests: 0,
    checkpoints: 60,
    openings: 100,
};
/// Kills land at random, so the test continues until it reaches the coverage goal. The test gives up after
/// `MAX_KILL_FACTOR * planned kills`.
const MAX_KILL_FACTOR: u64 = 10;

impl Coverage {
    fn reaches(&self, goal: &Self) -> bool {
        self.kills >= goal.kills
            && self.acknowledged >= goal.acknowledged
            && self.compactions >= goal.compactions
            && self.rotations >= goal.rotations
            && self.checkpoints >= goal.checkpoints
            && self.openings >= goal.openings
    }
}

#[test]
fn acknowledged_writes_survive_sigkill() {
    let goal = if is_full() { FULL } else { SMALL };
    let scratch = Scratch::on_disk().unwrap();
    let began = Instant::now();
    let mut random = Random::new(4_711);
    let mut oracle = Oracle::new(KEYS);
    let mut seen = Coverage::default();
    // The average number of acknowledgements to wait for before a kill, so that the test reaches its goal.
    let share = goal.acknowledged * 3 / 2 / goal.kills;
    while !seen.reaches(&goal) {
        assert!(seen.kills < goal.kills * MAX_KILL_FACTOR, "the coverage goal was not reached: {seen:?}");
        seen.kills += 1;
        let cycle = seen.kills;
        let task = Task {
            run: cycle,
            seed: cycle,
            writers: WRITERS,
            keys: KEYS,
            operations: u64::MAX,
            segment_bytes: 32 * 1024,
            threshold_bytes: 16 * 1024,
            checkpoint_bytes: 16 * 1024,
            ..Task::new(&scratch.data(), Script::Mixed)
        };
        let mut process = Process::start(Path::new(WORKLOAD), &task).unwrap();
        oracle.begin(cycle);
        // One in eight processes is killed while it opens the directory, or soon after.
        let early = random.below(8) == 0;
        let wanted = oracle.acknowledged + if early { 0 } else { share / 2 + random.below(share) };
        let latest_us = if early { LATEST_EARLY_KILL_US } else { LATEST_KILL_US };
        let mut has_dumped = false;
        let mut check_report = |report: &Report, oracle: &mut Oracle| {
            has_dumped |= *report == Report::Dumped;
            oracle.check_report(report).unwrap_or_else(|violation| panic!("cycle {cycle}: {violation}"));
            assert!(!matches!(report, Report::End(_) | Report::Trouble(_)), "cycle {cycle}: {report:?}");
        };
        while oracle.acknowledged < wanted {
            let Some(report) = process.next_report() else { break };
            check_report(&report, &mut oracle);
        }
        let deadline = Instant::now() + Duration::from_micros(random.below(latest_us));
        while let Some(report) = process.next_within(deadline.saturating_duration_since(Instant::now())) {
            check_report(&report, &mut oracle);
        }
        process.kill();
        while let Some(report) = process.next_report() {
            check_report(&report, &mut oracle);
        }
        let (code, errors) = process.finish().unwrap();
        assert_eq!(code, None, "cycle {cycle}: the workload exited before the kill: {errors}");
        seen.openings += u64::from(!has_dumped);
        seen.acknowledged = oracle.acknowledged;
        let evidence = Evidence::of(&scratch.data()).unwrap();
        seen.compactions += u64::from(evidence.compaction);
        seen.rotations += u64::from(evidence.rotation);
        seen.manifests += u64::from(evidence.manifest);
        seen.checkpoints += u64::from(evidence.checkpoint);
    }
    let last = Task { keys: KEYS, ..Task::new(&scratch.data(), Script::Probe) };
    probe(Path::new(WORKLOAD), &last.probe(seen.kills + 1), &mut oracle).unwrap();
    say(&format!("{WRITERS} writers, {seen:?}, {:.1} s", began.elapsed().as_secs_f64()));
}
