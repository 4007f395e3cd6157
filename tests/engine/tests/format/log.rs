//! Generates the fixture of a standalone log. The generator purges the log, truncates it, appends to it, and then
//! simulates a process crash.

use std::sync::Arc;

use kvs_engine::log::{Entry, FramedLog, LogOptions, ReadLimits};
use kvs_engine::storage::MemoryStorage;

use crate::format::fixture::await_quiet;

/// Options with the smallest segments. Eight entries fill a segment.
pub(crate) fn options() -> LogOptions {
    LogOptions { segment_bytes: 4 * 1024, ..LogOptions::default() }
}

/// Writes a log to memory. Returns the directory that a process crash would leave, and the log's entries.
pub(crate) fn write() -> (MemoryStorage, Vec<Entry>) {
    let disk = MemoryStorage::new();
    let log = FramedLog::open_storage(Arc::new(disk.clone()), options()).expect("the directory is empty");
    let fill = |term: u32, last: u64| {
        for number in log.last_sequence() + 1..=last {
            let text = "\\\" \\\\ \\n \u{e9}\u{20ac}\u{1f600} ".repeat(20);
            let payload = format!(r#"{{"term":{term},"number":{number},"text":"{text}"}}"#);
            log.enqueue(payload.as_bytes()).expect("the directory is in memory");
        }
        log.flush().expect("the directory is in memory");
    };
    fill(1, 30);
    log.purge_before(12).expect("the directory is in memory");
    log.truncate_after(20).expect("the directory is in memory");
    fill(2, 36);
    await_quiet(&disk);
    (disk.after_kill(), entries_of(&log))
}

/// All entries of a log.
pub(crate) fn entries_of(log: &FramedLog) -> Vec<Entry> {
    let mut entries = Vec::new();
    loop {
        let next = log.first_sequence() + entries.len() as u64;
        let more = log.read(next, ReadLimits::default()).expect("readable");
        if more.is_empty() {
            return entries;
        }
        entries.extend(more);
    }
}

/// Formats the sequence number and payload of each entry as a line of JSON.
pub(crate) fn to_lines(entries: &[Entry]) -> String {
    let pair = |entry: &Entry| (entry.sequence, String::from_utf8(entry.payload.clone()).expect("JSON text"));
    entries.iter().map(|entry| serde_json::to_string(&pair(entry)).expect("a number and text") + "\n").collect()
}

/// Parses the result of [`to_lines`].
pub(crate) fn from_lines(text: &str) -> Vec<Entry> {
    let pairs = text.lines().map(|line| serde_json::from_str::<(u64, String)>(line).expect("a pair"));
    pairs.map(|(sequence, text)| Entry { sequence, payload: text.into_bytes() }).collect()
}

#[test]
fn log_fixture_contents_survive_a_kill() {
    let (disk, entries) = write();
    assert!(
        entries[0].sequence > 1 && entries.last().map(|entry| entry.sequence) == Some(36),
        "the log was purged and appended to"
    );
    let log = FramedLog::open_storage(Arc::new(disk), options()).expect("a store opens after a crash");
    assert_eq!(entries_of(&log), entries);
    assert_eq!(from_lines(&to_lines(&entries)), entries);
}
