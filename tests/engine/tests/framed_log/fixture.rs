//! Helpers for the tests of the standalone log. They create logs with small segments, and entries whose payload
//! contains the entry's sequence number.

use std::sync::Arc;

use kvs_engine::log::{Entry, FramedLog, LogOptions, ReadLimits};
use kvs_engine::storage::{MemoryStorage, Storage};

/// Options for segments that hold only a few entries, so that a short test fills several segments.
pub(crate) fn options() -> LogOptions {
    LogOptions { segment_bytes: 4 * 1024, ..LogOptions::default() }
}

pub(crate) fn open(storage: &MemoryStorage) -> FramedLog {
    try_open(storage).unwrap_or_else(|error| panic!("the log opens: {error}"))
}

pub(crate) fn try_open(storage: &MemoryStorage) -> kvs_engine::Result<FramedLog> {
    FramedLog::open_storage(Arc::new(storage.clone()), options())
}

pub(crate) fn open_on(storage: Arc<dyn Storage>) -> FramedLog {
    FramedLog::open_storage(storage, options()).expect("the log opens")
}

/// A payload of about 500 bytes, so that seven entries fill a segment. `history` is a generation number: it
/// distinguishes entries that get the same sequence number before and after a truncation.
pub(crate) fn payload(history: u64, number: u64) -> Vec<u8> {
    format!(r#"{{"history":{history},"number":{number},"padding":"{}"}}"#, "x".repeat(450)).into_bytes()
}

/// Appends entries up to sequence number `last` and flushes them. Each payload contains the entry's sequence number.
pub(crate) fn fill(log: &FramedLog, history: u64, last: u64) {
    for sequence in log.last_sequence() + 1..=last {
        assert_eq!(log.enqueue(&payload(history, sequence)).expect("the disk works"), sequence);
    }
    log.flush().expect("the disk works");
}

/// All entries of a log, read in small batches.
pub(crate) fn contents(log: &FramedLog) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    loop {
        let next = log.first_sequence() + entries.len() as u64;
        let more = log.read(next, ReadLimits { records: 5, ..ReadLimits::default() }).expect("readable");
        if more.is_empty() {
            return entries;
        }
        entries.extend(more);
    }
}

/// The expected entries from `first` to `last`, for the generation `history`.
pub(crate) fn entries(history: u64, first: u64, last: u64) -> Vec<Entry> {
    (first..=last).map(|sequence| Entry { sequence, payload: payload(history, sequence) }).collect()
}

/// The names of the log's files, in order.
pub(crate) fn segments(storage: &MemoryStorage) -> Vec<String> {
    let mut names: Vec<_> =
        storage.list().expect("the directory is in memory").into_iter().filter(|name| name.ends_with(".log")).collect();
    names.sort();
    names
}
