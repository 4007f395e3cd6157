//! Runs the engine's own code under thousands of thread schedules. At every lock, atomic, wait and storage call, a
//! scheduler chooses the next thread. The tests detect deadlocks, and results that are lost, wrong or delivered too
//! early.
//!
//! Requires a special build: `RUSTFLAGS="--cfg shuttle" cargo test -p kvs-engine --test schedules`, with its own target
//! directory. With `KVS_TORTURE=full`, the tests run a hundred times as many schedules. A failure prints its seed; to
//! begin with that seed, set `SHUTTLE_RANDOM_SEED`.
#![cfg(shuttle)]
#![expect(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

mod checkpoint;
mod closing;
mod commit;
mod compaction;
mod disk;
mod framed;
mod residents;
mod responses;
mod rotation;

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::{KvStore, Options};
use shuttle::rand::{Rng, thread_rng};
use shuttle::scheduler::{PctScheduler, RandomScheduler};
use shuttle::thread::{self, JoinHandle};
use shuttle::{Config, Runner};

use disk::Disk;

/// Number of schedules for each scenario. All scenarios together run more than 10,000.
const SCHEDULES: usize = 1_000;
/// Number of schedules for each scenario with `KVS_TORTURE=full`. All scenarios together run more than a million.
const TORTURE_SCHEDULES: usize = 100_000;
/// Number of preemptions by Shuttle's PCT (probabilistic concurrency testing) scheduler. Most concurrency bugs need one
/// or two.
const PREEMPTIONS: usize = 3;
/// Maximum delay of a thread's start, in scheduling points: about the length of a compaction.
const LATEST_START: u32 = 300;
/// The stack size of a Shuttle thread, in bytes. Shuttle's default is too small for a parser.
const STACK_BYTES: usize = 256 * 1024;
/// The smallest segment size of the engine, in bytes.
const SMALL_SEGMENT_BYTES: u64 = 4 * 1024;

/// Runs a scenario under many thread schedules. Half of the schedules are random, and the other half come from the PCT
/// scheduler.
fn try_schedules(scenario: impl Fn() + Copy + Send + Sync + 'static) {
    let torture = std::env::var("KVS_TORTURE").is_ok_and(|level| level == "full");
    let count = if torture { TORTURE_SCHEDULES } else { SCHEDULES };
    let mut config = Config::new();
    config.stack_size = STACK_BYTES;
    config.silence_warnings = true;
    Runner::new(RandomScheduler::new(count / 2), config.clone()).run(scenario);
    Runner::new(PctScheduler::new(PREEMPTIONS, count - count / 2), config).run(scenario);
}

/// Opens a store that compacts only on request, and writes no checkpoints.
fn open(disk: &Disk) -> KvStore {
    open_with(disk, u64::MAX)
}

/// Like [`open`], but writes a checkpoint after each `checkpoint_bytes` of log growth and at the close.
fn open_with(disk: &Disk, checkpoint_bytes: u64) -> KvStore {
    let segment_bytes = SMALL_SEGMENT_BYTES;
    let options =
        Options { segment_bytes, checkpoint_bytes, compaction_threshold_bytes: u64::MAX, ..Options::default() };
    KvStore::open_storage(Arc::new(disk.clone()), options).expect("the directory is intact")
}

/// Runs a job on a thread that the Shuttle scheduler controls.
fn go(store: &KvStore, job: impl FnOnce(&KvStore) + Send + 'static) -> JoinHandle<()> {
    let store = store.clone();
    thread::spawn(move || job(&store))
}

/// Delays this thread by a random number of scheduling points. Otherwise, a thread with little work would nearly always
/// finish before a busier thread reaches the conflicting step.
fn start_late() {
    for _ in 0..thread_rng().gen_range(0..LATEST_START) {
        thread::sleep(Duration::ZERO);
    }
}

fn join(threads: impl IntoIterator<Item = JoinHandle<()>>) {
    for thread in threads {
        thread.join().expect("a panicking thread ends the schedule before this join");
    }
}
