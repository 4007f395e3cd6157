//! Classifies the end of a log after a crash: clean, a torn write, or corruption of acknowledged data. Also finds the
//! valid lines that follow damage. This module does no I/O.
//!
//! Recovery applies the first matching rule below. `expected` is the sequence that should come next after the last
//! valid line. `durable` is the highest sequence that the manifest or any valid line marks as durable, including lines
//! after the damage.
//! 1. Only zeros follow, in this segment and in all later ones: the log ends here.
//! 2. `expected <= durable`: **corruption**, because acknowledged data is damaged.
//! 3. The next line is invalid although all its sectors were written, or the file ends within a line or a group:
//!    **corruption**. A torn write leaves zeros, never a wrong byte or a shorter file.
//! 4. Otherwise it is a **torn tail**, which was never acknowledged: it is cut off, with all later bytes.
//!
//! If the last lines of an atomic group (see `format/group.rs`) are missing, the whole group is torn. Recovery cuts the
//! log at the start of the group, unless the group's first line was durable (rule 2).

use serde::de::IgnoredAny;

use crate::log::format::frame::{self, Defect};
use crate::log::format::group::Unfinished;
use crate::log::format::manifest::Sealed;
use crate::storage::{SECTOR_BYTES, is_zero};

/// After damage, the search for a valid line verifies at most this many candidate lines that end at the same newline.
/// So the search misses a valid line only if this many consecutive newlines before it are damaged.
const MAX_TRIES: usize = 64;

/// One record in the bytes of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Found {
    /// The offset of the record's line.
    pub(crate) offset: usize,
    pub(crate) sequence: u64,
}

/// How the lines of an unsealed segment end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The valid lines are followed only by zeros, or by the end of the file.
    Clean,
    /// The valid lines are followed by bytes that are not a valid line.
    Damaged(Defect),
    /// The next line is valid, but does not have the expected sequence.
    OutOfOrder,
}

/// How recovery treats a segment whose lines do not end cleanly.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// A torn tail: it is cut off, with everything after it, including later segments.
    Torn {
        /// Where to cut: after the last valid line, or at the beginning of an incomplete group.
        offset: usize,
        /// The sequence of the next record after the cut.
        expected: u64,
    },
    /// Acknowledged data is damaged. The text gives the reason.
    Corrupt(&'static str),
}

/// The result of scanning an unsealed segment.
#[derive(Debug)]
pub(crate) struct Scan {
    /// The records in order.
    pub(crate) records: Vec<Found>,
    /// Where the records begin.
    pub(crate) start: usize,
    /// Where the records end.
    pub(crate) end_offset: usize,
    /// The offset after the last non-zero byte; at least `end_offset`.
    pub(crate) used_end: usize,
    /// How the records end.
    pub(crate) end: End,
    /// The sequence that should come next.
    pub(crate) expected: u64,
    /// The highest sequence that any valid line in this segment marks as durable.
    pub(crate) durable: u64,
    /// The last group, if it is incomplete.
    pub(crate) unfinished: Option<Unfinished>,
}

impl Scan {
    /// The manifest entry for these records.
    pub(crate) fn contents(&self) -> Sealed {
        let [first, last] = [self.records.first(), self.records.last()].map(|end| end.map_or(0, |end| end.sequence));
        Sealed { bytes: self.end_offset as u64, records: self.records.len() as u64, first, last, compacted_at: None }
    }

    /// Classifies the end of the segment; `None` if it ends cleanly. The top of this file gives the rules and defines
    /// `durable`. `is_first` is true for the first unsealed segment.
    pub(crate) fn verdict(&self, bytes: &[u8], is_first: bool, durable: u64) -> Option<Verdict> {
        let (offset, expected) =
            self.unfinished.map_or((self.end_offset, self.expected), |group| (group.offset, group.sequence));
        let reason = match self.end {
            End::Clean if self.unfinished.is_none() => return None,
            End::Clean => "lines of a group are missing",
            End::Damaged(defect) => defect.reason(),
            End::OutOfOrder => "the line's sequence is not the next one",
        };
        let whole = match self.end {
            // After a torn write, at least one preallocated zero byte follows the unfinished group. If no byte follows,
            // the file was truncated.
            End::Clean => self.end_offset == bytes.len(),
            // An unexpected sequence is corruption, except in a segment's first line: there, the previous segment may
            // have a torn tail. The exception does not apply to the first unsealed segment, because the segment before
            // it is sealed and can't be torn.
            End::OutOfOrder => is_first || self.end_offset != self.start,
            End::Damaged(_) => is_whole_line(&bytes[self.end_offset..], self.end_offset),
        };
        Some(if expected <= durable || whole { Verdict::Corrupt(reason) } else { Verdict::Torn { offset, expected } })
    }
}

/// Finds the first unsealed segment that does not end cleanly, and returns its index and verdict. `segments` has the
/// scan and the bytes of each unsealed segment, in order.
pub(crate) fn first_verdict<'a>(
    segments: impl Iterator<Item = (&'a Scan, &'a [u8])>,
    durable: u64,
) -> Option<(usize, Verdict)> {
    segments.enumerate().find_map(|(index, (scan, bytes))| Some((index, scan.verdict(bytes, index == 0, durable)?)))
}

/// Reads the lines of a segment from the offset `start`. `expected` is the first line's sequence; `None` accepts any
/// sequence.
pub(crate) fn scan(bytes: &[u8], start: usize, mut expected: Option<u64>) -> Scan {
    let mut records = Vec::new();
    let mut offset = start;
    let mut durable = 0;
    let mut unfinished = None;
    let end = loop {
        let rest = &bytes[offset..];
        if rest.first().is_none_or(|byte| *byte == 0) {
            break if is_zero(rest) { End::Clean } else { End::Damaged(Defect::Incomplete) };
        }
        match frame::read_line(rest) {
            Ok(line) if expected.is_none_or(|sequence| sequence == line.sequence) => {
                durable = durable.max(line.durable_sequence());
                unfinished = Unfinished::after(unfinished, offset, line.sequence, line.payload);
                records.push(Found { offset, sequence: line.sequence });
                offset += line.bytes();
                expected = Some(line.sequence.saturating_add(1));
            }
            Ok(_) => break End::OutOfOrder,
            Err(defect) => break End::Damaged(defect),
        }
    };
    let mut used_end = offset;
    if end != End::Clean {
        used_end = bytes.iter().rposition(|byte| *byte != 0).map_or(offset, |last| last + 1);
        durable = durable.max(durable_after_damage(&bytes[offset..]));
    }
    Scan { records, start, end_offset: offset, used_end, end, expected: expected.unwrap_or(0), durable, unfinished }
}

/// Classifies the invalid line at the beginning of `rest`. Returns `true` if the line was written completely and
/// damaged or truncated later, and `false` if it is torn. `rest` extends to the end of the file, or to the first
/// trailing zero. `offset` is the position of `rest` in the file, and determines the sector boundaries.
pub(crate) fn is_whole_line(rest: &[u8], offset: usize) -> bool {
    if rest.first() == Some(&0) {
        return false;
    }
    let position = memchr::memchr2(b'\n', 0, rest).unwrap_or(rest.len());
    if rest.get(position) == Some(&b'\n') {
        return true;
    }
    // If damage has replaced the newline with another byte, the length field still shows that the line is complete.
    if frame::announced_bytes(rest) == Some(position) {
        return true;
    }
    if position == rest.len() {
        // The file ends within the line, so the file was truncated. A torn write can't cause this, because a segment is
        // preallocated to its full length before its first record.
        return true;
    }
    // The line contains a zero byte. After a torn write, the rest of that sector would be zero as well, so a non-zero
    // byte there means damage. If the zero is the last byte of its sector, check the next byte too, because a torn
    // write loses only whole sectors.
    let sector_end = ((offset + position) / SECTOR_BYTES + 1) * SECTOR_BYTES - offset;
    let is_last = position + 1 == sector_end;
    !is_zero(&rest[position..(sector_end + usize::from(is_last)).min(rest.len())])
}

/// The highest sequence that any valid line in `rest` marks as durable.
///
/// A line that follows a newline always counts. A line that follows zeros counts only if its payload is valid JSON.
///
/// The reason: after the lost sectors of a torn write, the bytes may continue in the middle of a client's value. That
/// value may imitate a log line. The imitation's payload would begin within a string and run to the end of the record.
/// It would have an odd number of quotes, so it would be invalid JSON.
fn durable_after_damage(rest: &[u8]) -> u64 {
    let mut durable = 0;
    let mut offset = 0;
    while let Some(bytes) = rest.get(offset..) {
        let is_after_zeros = offset > 0 && rest[offset - 1] == 0;
        if let Some(line) = frame::find_line(bytes).filter(|line| !is_after_zeros || is_json(line.payload)) {
            durable = durable.max(line.durable_sequence());
            offset += line.bytes();
        } else if bytes.first() == Some(&0) {
            // If sectors are missing, a line may begin after the zeros.
            offset += bytes.iter().take_while(|byte| **byte == 0).count();
        } else {
            let Some(found) = memchr::memchr2(b'\n', 0, bytes) else { break };
            offset += found + usize::from(bytes[found] == b'\n');
        }
    }
    durable
}

fn is_json(payload: &[u8]) -> bool {
    serde_json::from_slice::<IgnoredAny>(payload).is_ok()
}

/// Returns the offset of the next valid line at or after `from`, so that reading can continue after damage. Tries every
/// offset, because intact lines may follow a damaged newline or length field. A log line that is quoted inside a value
/// is rejected: its quotes are escaped, so its payload is not a record.
///
/// For each newline, at most [`MAX_TRIES`] candidates with a matching length are verified. Otherwise, a file full of
/// such candidates would take quadratic time.
pub(crate) fn next_line(bytes: &[u8], from: usize) -> Option<usize> {
    let (mut newline, mut tries) = (0, 0);
    for offset in (from..bytes.len()).filter(|offset| frame::looks_like_line(&bytes[*offset..])) {
        let payload = offset + frame::PREFIX_BYTES;
        if newline < payload {
            newline = payload + memchr::memchr(b'\n', &bytes[payload..])?;
            tries = 0;
        }
        let fits = frame::announced_bytes(&bytes[offset..]) == Some(newline + 1 - offset);
        tries += usize::from(fits);
        if fits && tries <= MAX_TRIES && frame::read_line(&bytes[offset..]).is_ok() {
            return Some(offset);
        }
    }
    None
}

/// Finds two records with the same sequence, and returns the second one. `records` has the sequence and offset of each
/// record in a file. The output of a compaction has gaps in its sequences, so a duplicate is the only sign that a
/// record was overwritten by a copy of another.
pub(crate) fn repeated(mut records: Vec<(u64, usize)>) -> Option<(u64, usize)> {
    // The records consist of a few sorted runs, which this sort merges quickly.
    records.sort();
    records.windows(2).find(|pair| pair[0].0 == pair[1].0).map(|pair| pair[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A segment with three records, followed by 600 zeros. The third record marks the first two as durable.
    fn example() -> Vec<u8> {
        let mut bytes = Vec::new();
        frame::append_line(&mut bytes, 1, 0, br#"{"set":{"key":"a","value":"1"}}"#);
        frame::append_line(&mut bytes, 2, 0, br#"{"set":{"key":"b","value":"2"}}"#);
        frame::append_line(&mut bytes, 3, 2, br#"{"rm":{"key":"a"}}"#);
        bytes.resize(bytes.len() + 600, 0);
        bytes
    }

    #[test]
    fn a_log_that_ends_in_zeros_is_clean() {
        let scan = scan(&example(), 0, Some(1));
        assert_eq!((scan.end, scan.expected, scan.durable, scan.records.len()), (End::Clean, 4, 2, 3));
    }

    #[test]
    fn durable_sequence_is_read_from_lines_after_damage() {
        let mut bytes = example();
        bytes[50] ^= 1;
        let scan = scan(&bytes, 0, Some(1));
        assert_eq!((scan.end, scan.expected), (End::Damaged(Defect::Checksum), 1));
        assert_eq!(scan.durable, 2, "according to the third line");
    }

    /// A log line that is quoted in a value must not count as a line. Otherwise, a client could write a value that
    /// prevents the store from opening after a power loss.
    #[test]
    fn a_torn_value_that_quotes_a_line_is_torn() {
        let mut quoted = Vec::new();
        frame::append_line(&mut quoted, 1 << 40, 1 << 40, br#"x"}}"#);
        let mut bytes = Vec::new();
        frame::append_line(&mut bytes, 1, 0, br#"{"rm":{"key":"a"}}"#);
        let start = bytes.len();
        // The quoted line begins at a sector boundary, and ends with the record.
        let mut payload = br#"{"set":{"key":"k","value":""#.to_vec();
        payload.resize(2 * SECTOR_BYTES - start - frame::PREFIX_BYTES, b'x');
        payload.extend_from_slice(quoted.strip_suffix(b"\n").unwrap());
        frame::append_line(&mut bytes, 2, 1, &payload);
        bytes[SECTOR_BYTES..2 * SECTOR_BYTES].fill(0);
        let end = bytes.len();
        bytes.resize(8 * SECTOR_BYTES, 0);
        let torn = scan(&bytes, 0, Some(1));
        assert_eq!(torn.verdict(&bytes, true, torn.durable), Some(Verdict::Torn { offset: start, expected: 2 }));
        // A real line after the torn record is still found.
        bytes.truncate(end);
        frame::append_line(&mut bytes, 3, 2, br#"{"rm":{"key":"a"}}"#);
        assert_eq!(scan(&bytes, 0, Some(1)).durable, 2);
    }

    /// A standalone log does not check whether its payloads are JSON.
    #[test]
    fn line_after_a_newline_counts_even_if_its_payload_is_not_json() {
        let mut bytes = Vec::new();
        frame::append_line(&mut bytes, 1, 0, b"{}");
        frame::append_line(&mut bytes, 2, 1, b"no JSON");
        bytes[0] ^= 1;
        assert_eq!(scan(&bytes, 0, Some(1)).durable, 1);
    }

    #[test]
    fn zeroed_line_end_is_torn_and_a_flipped_bit_is_not() {
        let bytes = example();
        let whole = scan(&bytes, 0, Some(1));
        let last = whole.records[2];
        let line = last.offset..whole.end_offset;
        for cut in line.clone().skip(1) {
            let mut torn = bytes.clone();
            torn[cut..].fill(0);
            assert!(!is_whole_line(&torn[last.offset..], last.offset), "cut at {cut}");
        }
        for bit in line.start * 8..line.end * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(is_whole_line(&flipped[last.offset..], last.offset), "bit {bit}");
        }
    }

    #[test]
    fn a_file_that_ends_within_a_line_is_not_torn() {
        let bytes = example();
        let whole = scan(&bytes, 0, Some(1));
        for cut in whole.records[2].offset + 1..whole.end_offset {
            let scan = scan(&bytes[..cut], 0, Some(1));
            assert!(matches!(scan.verdict(&bytes[..cut], true, 2), Some(Verdict::Corrupt(_))), "cut at {cut}");
        }
    }

    #[test]
    fn next_line_is_found_after_any_damaged_byte() {
        let bytes = example();
        let starts: Vec<usize> = scan(&bytes, 0, Some(1)).records.iter().map(|found| found.offset).collect();
        for damaged in starts[0]..starts[1] {
            let mut bytes = bytes.clone();
            bytes[damaged] ^= 0x11;
            assert_eq!(next_line(&bytes, 0), Some(starts[1]), "byte {damaged}");
        }
        assert_eq!(next_line(&bytes, 0), Some(0));
        assert_eq!(next_line(&bytes, starts[2] + 1), None);
    }

    #[test]
    fn search_after_damage_takes_linear_time() {
        // Builds many line prefixes with wrong checksums. Every length field points to the last newline.
        let example = |bytes: usize, between: &str| {
            let mut example = Vec::with_capacity(bytes);
            while example.len() + 100 < bytes {
                let length = bytes - example.len() - frame::OVERHEAD_BYTES;
                example.extend_from_slice(format!("00000000 {length:08x} {:016x} ffff {between}", 1).as_bytes());
            }
            example.resize(bytes - 1, b'x');
            example.push(b'\n');
            example
        };
        let started = std::time::Instant::now();
        for between in ["\n", "\0", "x"] {
            assert_eq!(durable_after_damage(&example(16 * 1024 * 1024, between)), 0);
            assert_eq!(next_line(&example(4 * 1024 * 1024, between), 0), None);
        }
        // In linear time, this takes a second or two; in quadratic time, many minutes.
        assert!(started.elapsed() < std::time::Duration::from_secs(60), "{:?}", started.elapsed());
    }

    #[test]
    fn sequence_gap_is_detected() {
        let mut bytes = Vec::new();
        frame::append_line(&mut bytes, 1, 0, b"{}");
        frame::append_line(&mut bytes, 3, 0, b"{}");
        let scan = scan(&bytes, 0, Some(1));
        assert_eq!((scan.end, scan.expected), (End::OutOfOrder, 2));
    }
}
