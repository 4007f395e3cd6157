//! Flips every single bit of every file of a small store, and opens the store after each flip. The store must never
//! return wrong data, and must report damage with file, offset and sequence.
//!
//! After a clean shutdown, every flip in a record is corruption. Opening the store might miss the flip, because
//! recovery skips the records that a checkpoint covers. Reading the record or verifying the store then reports the
//! flip. Recovery ignores a damaged checkpoint and reads the log instead.
//!
//! After kill -9, a damaged complete line is corruption too. If a bit flips in the zeros after the last record,
//! recovery truncates the file and counts the bytes as torn. `src/log/tests/every_bit.rs` tests only the segment
//! reader, and flips every bit of a 1 MiB log.

use crate::support;

use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Error, KvStore, KvsEngine, Mutation, Options};
use kvs_testing::EngineCalls as _;
use kvs_testing::sized;
use support::{
    Model, Random, content_of, copy_when_prepared, data_files, figure, is_full, open_with, tiny, wait_until,
};

/// Number of threads that flip bits. Each thread has its own copy of the store.
const FLIPPERS: usize = 2;
/// The length of a line's prefix, which precedes the JSON.
const PREFIX_BYTES: usize = 40;
/// How many bytes are appended to the example store. A compaction runs after the first third.
const BYTES: u64 = 1_000;
const BYTES_IN_FULL: u64 = 104 * 1024;
/// Each flip requires reading the whole store. So the long version (`KVS_TORTURE=full`) flips all bits only in every
/// `WHOLE_LINES`th line. In the other lines, it flips every `BIT_STEP`th bit.
const WHOLE_LINES: usize = 8;
const BIT_STEP: usize = 31;
/// The short version flips every `TAIL_STEP`th bit of the zeros after the log. `src/log/tests/every_bit.rs` flips all
/// of these bits.
const TAIL_STEP: usize = 61;

/// Options that keep the set of files constant: compactions run only on request, and a checkpoint always exists.
fn options() -> Options {
    Options { compaction_threshold_bytes: u64::MAX, checkpoint_bytes: 1, ..tiny() }
}

/// Builds a store of about `bytes` bytes, with sealed segments, a compacted segment and an active segment.
fn example(bytes: u64) -> (MemoryStorage, KvStore, Model) {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options()).unwrap();
    let mut random = Random::new(5);
    let mut model = Model::new();
    let mut compacted = false;
    while store.stats().appended_bytes < bytes {
        let key = format!("key-{}", random.below(12));
        match random.below(6) {
            0 if model.remove(&key).is_some() => store.remove(key.as_str()).unwrap(),
            1 => {
                let other = format!("key-{}", random.below(12));
                store
                    .write_batch(vec![
                        Mutation::Set { key: key.clone().into(), value: b"of a batch".to_vec() },
                        Mutation::Remove { key: other.clone().into() },
                    ])
                    .unwrap();
                model.insert(key, "of a batch".to_owned());
                model.remove(&other);
            }
            _ => {
                let value = random.text(60);
                store.set(key.as_str(), value.as_str()).unwrap();
                model.insert(key, value);
            }
        }
        if !compacted && store.stats().appended_bytes > bytes / 3 {
            store.compact().unwrap();
            compacted = true;
        }
    }
    assert!(compacted && model.len() > 4);
    (disk, store, model)
}

/// The byte range of each line in a file.
fn lines_of(name: &str, content: &[u8]) -> Vec<Range<usize>> {
    if name == "CHECKPOINT" {
        // The checkpoint is binary, so treat the whole file as one line.
        return std::iter::once(0..content.len()).collect();
    }
    let end = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let mut lines = Vec::new();
    let mut start = 0;
    for newline in (0..end).filter(|offset| content[*offset] == b'\n') {
        lines.push(start..newline + 1);
        start = newline + 1;
    }
    assert_eq!(start, end, "a file must end with a newline, optionally followed by zeros");
    lines
}

/// The positions of the bits to flip in line `number`.
fn bits_of(number: usize, line: &Range<usize>) -> impl Iterator<Item = usize> {
    let step = if is_full() && !number.is_multiple_of(WHOLE_LINES) { BIT_STEP } else { 1 };
    // Each line starts at a different bit, so that the lines together cover every position.
    (line.start * 8 + number % step..line.end * 8).step_by(step)
}

/// Parses the sequence number of a log line.
fn sequence_of(line: &[u8]) -> u64 {
    u64::from_str_radix(std::str::from_utf8(&line[18..34]).unwrap(), 16).unwrap()
}

/// The location of reported damage.
struct Damage {
    file: PathBuf,
    offset: u64,
    sequence: u64,
}

impl Damage {
    fn of(error: Error, context: &str) -> Self {
        match error {
            Error::Corruption { file, offset, sequence, .. } => Self { file, offset, sequence },
            error => panic!("{context}: {error}"),
        }
    }

    /// Asserts that the report names the damaged file, line and sequence.
    fn assert_is_in(&self, name: &str, line: &Range<usize>, content: &[u8], context: &str) {
        assert!(self.file.ends_with(name), "{context}: {} was reported", self.file.display());
        if !name.ends_with(".log") {
            return;
        }
        assert_eq!(self.offset, line.start as u64, "{context}: the offset must be the start of the damaged line");
        if line.start > 0 {
            let number = sequence_of(&content[line.clone()]);
            // The sequence of a damaged line is unreadable. The report has the previous line's sequence plus one, if
            // there is a previous line.
            assert!((0..=number).contains(&self.sequence), "{context}: {} instead of {number}", self.sequence);
        }
    }
}

/// Opens a damaged store, reads every key, and verifies the store. Panics if a read returns wrong data. Returns the
/// reported damage.
fn reported(disk: &MemoryStorage, model: &Model, context: &str) -> Option<Damage> {
    let copy = disk.after_kill();
    let store = match open_with(&copy, &options()) {
        Ok(store) => store,
        Err(error) => return Some(Damage::of(error, context)),
    };
    let mut damage = None;
    for number in 0..12 {
        let key = format!("key-{number}");
        match store.get(key.as_str()) {
            Ok(value) => {
                assert_eq!(value.as_deref(), model.get(&key).map(String::as_bytes), "{context}: wrong data of {key}");
            }
            Err(error) => damage = Some(Damage::of(error, context)),
        }
    }
    let report = store.verify().unwrap();
    let found = report.findings.into_iter().find(|finding| finding.kind.is_damage());
    // A verification must find all damage that reading finds, and may find more.
    assert!(found.is_some() || damage.is_none(), "{context}: reading found damage, but verifying did not");
    found.map(|found| Damage { file: found.file, offset: found.offset, sequence: found.sequence })
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn every_flipped_bit_is_detected_after_clean_shutdown() {
    let (disk, store, model) = example(if is_full() { BYTES_IN_FULL } else { BYTES });
    store.close().unwrap();
    drop(store);
    assert!(reported(&disk, &model, "nothing flipped").is_none());
    let files: Vec<_> = data_files(&disk)
        .into_iter()
        .map(|name| {
            let content = content_of(&disk, &name);
            let lines = lines_of(&name, &content);
            assert_eq!(lines.last().expect("no file is empty").end, content.len(), "{name} is sealed");
            (name, content, lines)
        })
        .collect();
    let logs = files.iter().filter(|(name, ..)| name.ends_with(".log")).count();
    assert!(logs > 1 && files.iter().any(|(name, ..)| name == "CHECKPOINT") && files.len() == logs + 2);
    let log_bytes: usize =
        files.iter().filter(|(name, ..)| name.ends_with(".log")).map(|(_, content, _)| content.len()).sum();
    assert!(!is_full() || log_bytes >= 64 * 1024, "a log of {log_bytes} bytes");
    let flips = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for flipper in 0..FLIPPERS {
            let disk = disk.after_kill();
            let (files, model, flips) = (&files, &model, &flips);
            scope.spawn(move || {
                for (name, content, lines) in files {
                    for (number, line) in lines.iter().enumerate() {
                        for bit in bits_of(number, line).filter(|bit| bit % FLIPPERS == flipper) {
                            flip_and_check(&disk, name, bit, line, content, model);
                            flips.fetch_add(1, Ordering::Relaxed);
                        }
                    }
                }
            });
        }
    });
    figure(&format!(
        "{flips:?} flips, {log_bytes} bytes of a log in {logs} segments and {} other files",
        files.len() - logs
    ));
    assert!(flips.into_inner() > 10_000);
    assert!(reported(&disk, &model, "nothing flipped").is_none());
}

fn flip_and_check(disk: &MemoryStorage, name: &str, bit: usize, line: &Range<usize>, content: &[u8], model: &Model) {
    let context = format!("{name}, bit {bit}");
    disk.flip_bit(name, bit as u64);
    match reported(disk, model, &context) {
        Some(damage) => damage.assert_is_in(name, line, content, &context),
        // A damaged checkpoint may go unreported: the log has all its data, and the reads were correct.
        None => assert_eq!(name, "CHECKPOINT", "{context}: the flip was not detected"),
    }
    disk.flip_bit(name, bit as u64);
}

#[test]
fn recovery_after_kill_truncates_only_an_unterminated_line() {
    let (live, _store, model) = example(if is_full() { 16 * 1024 } else { BYTES });
    // The copy must not have an incomplete file, because recovery deletes such a file without reporting damage.
    let disk = copy_when_prepared(&live);
    assert!(reported(&disk, &model, "nothing flipped").is_none());
    let (mut in_lines, mut behind) = (0, 0);
    // `every_flipped_bit_is_detected_after_clean_shutdown` covers damaged checkpoints.
    for name in data_files(&disk).into_iter().filter(|name| name != "CHECKPOINT") {
        let content = content_of(&disk, &name);
        let lines = lines_of(&name, &content);
        for line in &lines {
            for bit in (line.start * 8..line.end * 8).step_by(sized(7, 1, 1)) {
                flip_and_check(&disk, &name, bit, line, &content, &model);
                in_lines += 1;
            }
        }
        let end = lines.last().expect("no file is empty").end;
        let step = if is_full() { 1 } else { TAIL_STEP };
        for bit in (end * 8..content.len() * 8).step_by(step) {
            disk.flip_bit(&name, bit as u64);
            let store = open_with(&disk.after_kill(), &options()).unwrap_or_else(|error| panic!("bit {bit}: {error}"));
            assert!(store.stats().torn_bytes > 0, "{name}, bit {bit} after the log was not reported");
            for (key, value) in &model {
                assert_eq!(store.get(key.as_str()).unwrap().as_deref(), Some(value.as_bytes()), "{name}, bit {bit}");
            }
            disk.flip_bit(&name, bit as u64);
            behind += 1;
        }
    }
    figure(&format!("{in_lines} flips in lines, {behind} after them"));
    assert!(in_lines > sized(1_400, 10_000, 10_000) && behind > 300, "{in_lines} flips in lines, {behind} after them");
}

/// Most reads in production use memory-mapped files. `MemoryStorage` does not support them, so this test uses real
/// files.
#[test]
fn every_flipped_bit_of_a_mapped_file_is_detected() {
    const NAME: &str = "00000001.log";
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    let value = "v".repeat(300);
    (0..20).for_each(|number| store.set(format!("key-{number}"), value.as_str()).unwrap());
    let path = directory.path().canonicalize().unwrap().join(NAME);
    wait_until("the first segment is sealed, and mapped by a read", || {
        assert_eq!(store.get("key-0").unwrap().as_deref(), Some(value.as_bytes()));
        std::fs::read_to_string("/proc/self/maps").unwrap().contains(path.to_str().unwrap())
    });
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    let content = std::fs::read(&path).unwrap();
    // The first line is the header.
    let line = &lines_of(NAME, &content)[1];
    for bit in line.start * 8..line.end * 8 {
        let (place, byte) = ((bit / 8) as u64, content[bit / 8]);
        file.write_all_at(&[byte ^ 1 << (bit % 8)], place).unwrap();
        let context = format!("bit {bit}");
        let error = store.get("key-0").expect_err("the key's line is damaged");
        Damage::of(error, &context).assert_is_in(NAME, line, &content, &context);
        file.write_all_at(&[byte], place).unwrap();
    }
    assert_eq!(store.get("key-0").unwrap().as_deref(), Some(value.as_bytes()));
}

/// The newline distinguishes a torn line from a damaged line. If the last line has no newline and no data follows it,
/// the line was never completely written.
#[test]
fn last_line_after_kill_is_torn_if_truncated_and_corrupt_if_flipped() {
    let disk = MemoryStorage::new();
    let store = open_with(&disk, &options()).unwrap();
    store.set("first", "is durable and said so").unwrap();
    // The manifest that lists the next segment also records the last durable line. Wait for this manifest before the
    // last set, so that the manifest does not mark that set as durable.
    wait_until("the next segment is prepared", || store.stats().segments > 1);
    let name = "00000001.log";
    let start = lines_of(name, &content_of(&disk.after_kill(), name)).last().unwrap().end;
    store.set("last", "a @ line with bytes of one bit").unwrap();
    let killed = disk.after_kill();
    let content = content_of(&killed, name);
    let end = lines_of(name, &content).last().unwrap().end;
    assert!(end - start > PREFIX_BYTES);
    for cut in start + 1..end {
        let torn = killed.after_kill();
        torn.open(name).unwrap().write_at(&vec![0; end - cut], cut as u64).unwrap();
        let store = open_with(&torn, &options()).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
        assert_eq!(store.stats().torn_bytes, (cut - start) as u64, "cut at {cut}");
        assert_eq!(store.get("last").unwrap(), None, "cut at {cut}");
        assert!(store.get("first").unwrap().is_some(), "cut at {cut}");
    }
    for bit in start * 8..end * 8 {
        killed.flip_bit(name, bit as u64);
        let error = open_with(&killed.after_kill(), &options()).expect_err("a complete line is damaged");
        let context = format!("bit {bit}");
        Damage::of(error, &context).assert_is_in(name, &(start..end), &content, &context);
        killed.flip_bit(name, bit as u64);
    }
}
