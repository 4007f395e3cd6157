//! Recovers the end of the log: cuts off a torn write by overwriting it with zeros. Also rewrites and fsyncs the
//! remaining records that may not be durable. Only the files of unsealed segments are written.
//!
//! Invariants: no acknowledged record is cut off; no record is visible before it is durable.

use super::reader::{Open, Opening, VISIT_RECORDS, last_sequence};
use super::scan::{Found, Verdict, first_verdict};
use crate::error::{Error, Result};
use crate::log::format::frame;
use crate::log::format::manifest::{MANIFEST_NAME, Manifest};
use crate::storage::write_all_at;
use crate::system::parallel;

/// The number of records in one task, when several threads visit an unsealed segment in parallel.
const SHARED_RECORDS: usize = 32 * VISIT_RECORDS;

/// Finds the end of the log and cuts off a torn tail. Then fsyncs the remaining records again and passes them to the
/// `visit` callback. Returns the number of bytes that were cut off.
pub(super) fn recover_end(opening: &Opening<'_>, manifest: &Manifest, open: &mut [Open]) -> Result<u64> {
    let durable = manifest.durable.max(opening.known.sequence);
    let durable = open.iter().map(|open| open.scan.durable).fold(durable, u64::max);
    let last = last_sequence(manifest, open);
    let torn = match first_verdict(open.iter().map(|open| (&open.scan, &open.bytes[..])), durable) {
        Some((index, Verdict::Torn { offset, expected })) => Some((index, offset, expected)),
        Some((index, Verdict::Corrupt(reason))) => {
            let Open { segment, scan, .. } = &open[index];
            return Err(segment.corruption(opening.storage, scan.end_offset as u64, scan.expected, reason));
        }
        None if last < durable => {
            let (file, reason) = match open.last() {
                Some(open) => (open.segment.path(opening.storage), "durable records are missing at the end"),
                None => (opening.storage.path(MANIFEST_NAME), "durable records are missing: no segment has them"),
            };
            return Err(Error::Corruption { file, offset: 0, sequence: last + 1, reason: reason.to_owned() });
        }
        None => None,
    };
    let mut torn_bytes = 0;
    for (index, open) in open.iter_mut().enumerate() {
        if let Some((torn_index, offset, expected)) = torn
            && index >= torn_index
        {
            let from = if index == torn_index { offset } else { open.scan.start };
            torn_bytes += truncate(open, from, expected);
        }
        write_again(opening, open, durable)?;
        open.segment.mark_visible(open.scan.end_offset as u64);
        visit_open(opening, open)?;
    }
    if torn_bytes > 0 {
        tracing::warn!(
            bytes = torn_bytes,
            "removed an incomplete write at the end of the log, which was never acknowledged"
        );
    }
    Ok(torn_bytes)
}

/// Passes the records of an unsealed segment to the `visit` callback. Call this after the torn tail has been cut off.
fn visit_open(opening: &Opening<'_>, open: &Open) -> Result<()> {
    let parts: Vec<&[Found]> = open.scan.records.chunks(SHARED_RECORDS).collect();
    parallel::share(parts.len(), opening.readers, |numbers| {
        let mut batch = Vec::with_capacity(VISIT_RECORDS);
        for found in numbers.flat_map(|number| parts[number]) {
            let line = frame::read_line(&open.bytes[found.offset..]).expect("the scan has verified this line");
            opening.push(&open.segment, (found.offset as u64, line), &mut batch)?;
        }
        (opening.visit)(&opening.table, &open.segment, &batch)
    })
}

/// Rewrites and fsyncs all records that may not be durable, and writes the zeros that replace a torn tail. After a
/// failed fsync, the operating system may return cached bytes that never reached the disk. The operating system has
/// marked these bytes as clean, so an fsync alone would not write them.
fn write_again(opening: &Opening<'_>, open: &Open, durable: u64) -> Result<()> {
    let first = open.scan.records.iter().find(|found| found.sequence > durable).map(|found| found.offset);
    let from = first.unwrap_or(open.scan.end_offset);
    let file = open.segment.file.as_ref();
    write_all_at(file, &open.bytes[from..open.scan.used_end.max(from)], from as u64)
        .and_then(|()| file.sync_data())
        .map_err(|error| Error::io(format!("making {} durable", open.segment.path(opening.storage).display()), error))
}

/// Drops the records at or after the offset `from`, in memory only; returns the number of bytes that were cut off.
fn truncate(open: &mut Open, from: usize, expected: u64) -> u64 {
    let end = open.scan.used_end.max(from);
    open.bytes[from..end].fill(0);
    open.scan.records.retain(|found| found.offset < from);
    open.scan.end_offset = from;
    open.scan.expected = expected;
    (end - from) as u64
}
