//! Flips every single bit of a log of 1 MiB, and checks what the segment reader reports.
//!
//! The effect of a flipped bit depends only on its line and, after a crash, on the bytes that follow the line. So the
//! main test reads one line per flip, and all eight million flips take seconds. Another test reopens the segment after
//! each flip. That test takes a minute or two for all bits, so by default it flips only some bits. `tests/engine`
//! tests whole directories, but with less data.

use crate::error::Error;
use crate::log::format::frame;
use crate::log::format::header::header_line;
use crate::log::format::manifest::{Manifest, SegmentEntry};
use crate::log::format::name_of;
use crate::log::recovery::checkpoint_state::CheckpointState;
use crate::log::recovery::reader::Opening;
use crate::log::recovery::scan::{self, End};
use crate::log::segments::table::SegmentTable;
use crate::log::{FramedLog, LogOptions};
use crate::storage::{MemoryStorage, SECTOR_BYTES};
use crate::system::parallel;
use crate::system::sync::Arc;

/// The size of the log, in bytes.
const LOG_BYTES: usize = 1024 * 1024;
/// The number of zero bytes after the log. They span several sectors, so that a flip can be at any position in a
/// sector.
const TAIL_BYTES: usize = 4 * SECTOR_BYTES;
/// The segment size, in bytes, for the test that reopens a segment after each flip. It is the smallest allowed size.
const SEGMENT_BYTES: u64 = 4 * 1024;
/// Unless `KVS_TORTURE=full` is set, the reopening test writes this many lines and flips every `SHORT_STEP`th bit.
const SHORT_LINES: usize = 200;
const SHORT_STEP: usize = 61;

/// Single-byte and multi-byte characters, some with many set bits and some with few. One flipped bit can turn some of
/// their bytes into a zero, a newline or a space.
const CHARACTERS: [char; 12] = ['a', 'z', '0', '9', ' ', ' ', '@', 'J', '*', '\u{c0}', '\u{2000}', '\\'];

/// A log with records of many lengths, and the offset of each line.
fn example() -> (Vec<u8>, Vec<usize>) {
    let mut bytes = header_line("0123456789abcdef0123456789abcdef", 1);
    let mut starts = Vec::new();
    let mut sequence = 1;
    let mut random = kvs_testing::Random::new(1);
    while bytes.len() < LOG_BYTES {
        starts.push(bytes.len());
        let mut value = String::new();
        for _ in 0..40 + sequence % 173 {
            value.push(CHARACTERS[random.index(CHARACTERS.len())]);
        }
        let payload = serde_json::json!({"set": {"key": format!("key-{sequence}"), "value": value}}).to_string();
        frame::append_line(&mut bytes, sequence, sequence - 1, payload.as_bytes());
        sequence += 1;
    }
    starts.push(bytes.len());
    bytes.resize(bytes.len() + TAIL_BYTES, 0);
    (bytes, starts)
}

#[test]
fn every_flipped_bit_is_corruption_and_not_a_torn_write() {
    let (mut bytes, starts) = example();
    let mut flips = 0_u64;
    for line in starts.windows(2) {
        let (start, end) = (line[0], line[1]);
        for bit in start * 8..end * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            let rest = &bytes[start..];
            // After a clean shutdown, the segment is sealed: a line that can't be read is corruption.
            assert!(frame::read_line(rest).is_err(), "bit {bit} was accepted");
            // After a crash, the line and the bytes after it determine whether the line counts as corrupt or torn.
            assert!(
                scan::is_whole_line(rest, start),
                "bit {bit}, {} in its line, was classified as torn",
                bit / 8 - start
            );
            bytes[bit / 8] ^= 1 << (bit % 8);
            flips += 1;
        }
    }
    assert!(flips > 8_000_000, "only {flips} bits");
}

/// Writes the example lines to a log with small segments, and closes the log. After each flip, reopens the damaged
/// segment, so that recovery checks its header, length and lines.
#[test]
fn recovery_rejects_a_segment_with_any_flipped_bit() {
    let is_full = std::env::var("KVS_TORTURE").is_ok_and(|value| value == "full");
    let (lines, step, least) = if is_full { (usize::MAX, 1, 8_000_000) } else { (SHORT_LINES, SHORT_STEP, 300_000) };
    let disk = MemoryStorage::new();
    let options = LogOptions { segment_bytes: SEGMENT_BYTES, ..LogOptions::default() };
    let log = FramedLog::open_storage(Arc::new(disk.clone()), options).unwrap();
    let (bytes, starts) = example();
    for line in starts.windows(2).take(lines) {
        log.enqueue(frame::read_line(&bytes[line[0]..]).unwrap().payload).unwrap();
    }
    log.close().unwrap();

    let manifest = Manifest::read(&disk).unwrap().expect("every log has a manifest");
    let bits_of = |entry: &SegmentEntry| entry.sealed.expect("a clean shutdown seals every segment").bytes * 8;
    let bits: u64 = manifest.segments.iter().map(bits_of).sum();
    assert!(bits > least, "only {bits} bits");
    let known = CheckpointState::default();
    parallel::share(manifest.segments.len(), parallel::threads(), |numbers| {
        for entry in numbers.map(|number| manifest.segments[number]) {
            let alone = Manifest { segments: vec![entry], ..manifest.clone() };
            let open = || {
                let table = SegmentTable::default();
                let mut opening =
                    Opening { storage: &disk, known: &known, readers: 1, visit: &|_, _, _| Ok(()), table };
                opening.read_segments(&alone).map(drop)
            };
            open()?;
            let name = name_of(entry.id);
            for bit in (0..bits_of(&entry)).step_by(step) {
                disk.flip_bit(&name, bit);
                match open() {
                    Err(Error::Corruption { file, offset, .. }) if file.ends_with(&name) && offset <= bit / 8 => {}
                    other => panic!("{name}, bit {bit}: {other:?}"),
                }
                disk.flip_bit(&name, bit);
            }
        }
        Ok::<(), Error>(())
    })
    .unwrap();
}

/// Places the start of a line at every offset within a sector. A flipped bit must count as corruption at every offset.
#[test]
fn flipped_bit_is_corruption_at_every_sector_alignment() {
    let mut line = Vec::new();
    frame::append_line(&mut line, 1, 0, br#"{"set":{"key":"a  @@","value":"  b @ c"}}"#);
    let mut bytes = line.clone();
    bytes.resize(line.len() + TAIL_BYTES, 0);
    for start in 0..SECTOR_BYTES {
        for bit in 0..line.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(scan::is_whole_line(&bytes, start), "bit {bit} of a line at {start} was classified as torn");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

/// A line with a missing sector or a missing end is torn, at any position.
#[test]
fn line_with_a_missing_sector_or_end_is_torn() {
    let mut line = Vec::new();
    let payload = serde_json::json!({"set": {"key": "key", "value": " @".repeat(700)}}).to_string();
    frame::append_line(&mut line, 1, 0, payload.as_bytes());
    for start in (0..SECTOR_BYTES).step_by(7) {
        let end = start + line.len();
        for sector in start / SECTOR_BYTES..=(end - 1) / SECTOR_BYTES {
            let mut bytes = line.clone();
            let lost = (sector * SECTOR_BYTES).max(start) - start..((sector + 1) * SECTOR_BYTES).min(end) - start;
            bytes[lost].fill(0);
            bytes.resize(line.len() + TAIL_BYTES, 0);
            assert!(frame::read_line(&bytes).is_err());
            assert!(!scan::is_whole_line(&bytes, start), "a line at {start} without sector {sector}");
        }
        for cut in 1..line.len() {
            let mut bytes = line[..cut].to_vec();
            bytes.resize(line.len() + TAIL_BYTES, 0);
            assert!(!scan::is_whole_line(&bytes, start), "a line at {start} that was cut at {cut}");
        }
    }
}

#[test]
fn every_flipped_bit_after_the_log_is_detected() {
    let (mut bytes, starts) = example();
    // It is enough to test the last lines, because earlier lines are read in the same way.
    let last = starts[starts.len() - 3];
    let end = starts[starts.len() - 1];
    for bit in end * 8..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let scan = scan::scan(&bytes, last, None);
        assert!(matches!(scan.end, End::Damaged(_)), "bit {bit} after the log was not detected");
        assert_eq!((scan.end_offset, scan.records.len()), (end, 2), "bit {bit} after the log removed a record");
        assert!(!scan::is_whole_line(&bytes[end..], end), "bit {bit} after the log counted as a line");
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
}
