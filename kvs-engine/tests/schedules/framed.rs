//! Tests that a standalone log wakes each waiting caller, whichever thread makes the caller's entry durable.

use std::sync::Arc;

use kvs_engine::log::{FramedLog, LogOptions};
use shuttle::thread::{self, JoinHandle};

use crate::disk::Disk;
use crate::{SMALL_SEGMENT_BYTES, join, try_schedules};

const ENTRY: &[u8] = b"{}";

fn open(disk: &Disk) -> FramedLog {
    let options = LogOptions { segment_bytes: SMALL_SEGMENT_BYTES, ..LogOptions::default() };
    FramedLog::open_storage(Arc::new(disk.clone()), options).expect("the directory is intact")
}

/// Runs a job on a thread that the Shuttle scheduler controls.
fn go(log: &FramedLog, job: impl FnOnce(&FramedLog) + Send + 'static) -> JoinHandle<()> {
    let log = log.clone();
    thread::spawn(move || job(&log))
}

#[test]
fn waiters_wake_when_their_entry_is_durable() {
    try_schedules(|| {
        let log = open(&Disk::default());
        let waiting = [1, 2].map(|sequence| {
            go(&log, move |log| {
                log.wait_durable(sequence).unwrap();
                assert!(log.durable_sequence() >= sequence);
            })
        });
        let appending = go(&log, |log| assert!(log.append(ENTRY).unwrap() <= 2));
        let flushing = go(&log, |log| {
            log.enqueue(ENTRY).unwrap();
            log.flush().unwrap();
        });
        join(waiting.into_iter().chain([appending, flushing]));
        log.close().unwrap();
    });
}

/// A truncation waits until all entries are durable. No commit was requested, so the truncation must wake the
/// background thread.
#[test]
fn truncation_triggers_a_commit_of_enqueued_entries() {
    try_schedules(|| {
        let log = open(&Disk::default());
        log.enqueue(ENTRY).unwrap();
        log.enqueue(ENTRY).unwrap();
        log.truncate_after(1).unwrap();
        assert_eq!((log.last_sequence(), log.durable_sequence()), (1, 1));
        log.close().unwrap();
    });
}
