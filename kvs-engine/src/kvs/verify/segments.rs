//! Verifies segment files. A sealed segment is compared with its entry in the manifest, and an unsealed segment is
//! checked by the rules in `log/recovery/scan.rs`.

use std::path::{Path, PathBuf};

use super::finding::{Finding, FindingKind, Report};
use crate::error::{Error, Result};
use crate::kvs::record;
use crate::log::format::frame;
use crate::log::format::header::{header_bytes_of, is_of_another, log_of};
use crate::log::format::manifest::{Holds, MANIFEST_NAME, Manifest, Sealed};
use crate::log::format::{MAX_FILE_BYTES, absence, id_of, name_of};
use crate::log::recovery::scan::{self, Scan, Verdict};
use crate::log::segments::used::read_used;
use crate::storage::{Storage, is_zero, read_all};
use crate::system::progress::Progress;

/// An unsealed segment, with its bytes.
struct Open {
    path: PathBuf,
    bytes: Vec<u8>,
    scan: Scan,
    holds: Holds,
}

impl Open {
    /// Checks the lines between two offsets.
    fn check(&self, start: usize, end: usize, report: &mut Report) {
        check_durable_prefix(&self.path, &self.bytes[..end], start, self.holds, report);
    }
}

/// Checks every line of every segment file in a directory that has no usable manifest.
pub(super) fn check_without_manifest(
    storage: &dyn Storage,
    names: &[String],
    holds: Holds,
    report: &mut Report,
) -> Result<()> {
    for name in names.iter().filter(|name| id_of(name).is_some()) {
        let bytes = read(storage, name, false, report)?.unwrap_or_default();
        let header = frame::read_line(&bytes).ok().filter(|line| line.sequence == 0 && log_of(&bytes).is_some());
        check_lines(&storage.path(name), &bytes, header.map_or(0, |line| line.bytes()), None, holds, report);
    }
    Ok(())
}

/// Checks the segments that a manifest lists.
pub(super) fn check_segments(storage: &dyn Storage, manifest: &Manifest, report: &mut Report) -> Result<()> {
    let mut open = Vec::new();
    let mut expected = manifest.sealed_through + 1;
    let progress = Progress::new("verifying the data", manifest.sealed_bytes());
    for entry in &manifest.segments {
        let name = name_of(entry.id);
        let path = storage.path(&name);
        let bytes = match read(storage, &name, entry.sealed.is_some(), report)? {
            Ok(bytes) if !bytes.is_empty() && !is_of_another(&bytes, &manifest.log) => bytes,
            found => {
                let reason = match found {
                    Ok(bytes) if bytes.is_empty() => "the manifest lists this file, but it is empty",
                    Ok(_) => {
                        "this file and the manifest belong to different logs: move away the one that is from another store"
                    }
                    Err(absence) => absence,
                };
                let (bytes, sequence) = entry.sealed.map_or((0, 0), |sealed| (sealed.bytes, sealed.first));
                report.add(Finding { bytes, sequence, ..Finding::of(FindingKind::MissingFile, path, reason) });
                continue;
            }
        };
        progress.add(bytes.len() as u64);
        let start = check_header(&path, &bytes, &manifest.log, entry.id, report);
        match entry.sealed {
            Some(sealed) => check_sealed(&path, &bytes, start, sealed, manifest.holds, report),
            None => {
                let scan = scan::scan(&bytes, start, Some(expected));
                expected = scan.expected;
                open.push(Open { path, bytes, scan, holds: manifest.holds });
            }
        }
    }
    check_open(storage, manifest, &open, report);
    Ok(())
}

/// Checks the header of a segment, and returns where its records begin.
fn check_header(path: &Path, bytes: &[u8], log: &str, id: u64, report: &mut Report) -> usize {
    header_bytes_of(bytes, log, id).unwrap_or_else(|| {
        report.add_damaged_header(path);
        scan::next_line(bytes, 1).unwrap_or(bytes.len())
    })
}

/// The bytes of a file, or the reason why the file is missing.
type Contents = std::result::Result<Vec<u8>, &'static str>;

/// Reads a segment file. For an unsealed segment, most of the zeros at the end are left out.
fn read(storage: &dyn Storage, name: &str, is_sealed: bool, report: &mut Report) -> Result<Contents> {
    let failed = |action, error| Error::io(format!("{action} {}", storage.path(name).display()), error);
    let file = match storage.open_to_read(name) {
        Ok(file) => file,
        Err(error) => return absence(&error).map(Err).ok_or_else(|| failed("opening", error)),
    };
    let length = file.length().map_err(|error| failed("reading", error))?;
    let read_bytes = length.min(MAX_FILE_BYTES);
    let bytes = if is_sealed { read_all(file.as_ref(), read_bytes) } else { read_used(file.as_ref(), read_bytes) };
    let bytes = bytes.map_err(|error| failed("reading", error))?;
    if length > MAX_FILE_BYTES {
        let reason = "the file is too large for a segment, and its end was not read";
        let found = Finding::of(FindingKind::WrongLength, storage.path(name), reason);
        report.add(Finding { offset: MAX_FILE_BYTES, bytes: length - MAX_FILE_BYTES, ..found });
    }
    report.count_file(read_bytes);
    Ok(Ok(bytes))
}

/// Checks a sealed segment: every damaged or missing record is a finding.
pub(super) fn check_sealed(path: &Path, bytes: &[u8], start: usize, sealed: Sealed, holds: Holds, report: &mut Report) {
    let count = |report: &Report| (report.findings.len(), report.further_damage);
    let before = count(report);
    let length = bytes.len() as u64;
    if length != sealed.bytes {
        let reason = format!("the file has {length} bytes, the manifest says {}", sealed.bytes);
        let (offset, bytes) = (length.min(sealed.bytes), sealed.bytes.saturating_sub(length));
        let found = Finding::of(FindingKind::WrongLength, path, reason);
        report.add(Finding { offset, bytes, sequence: sealed.last, ..found });
    }
    let expected = sealed.compacted_at.is_none().then_some(sealed.first);
    let found = check_lines(path, bytes, start, expected, holds, report);
    let totals = Sealed { bytes: sealed.bytes, compacted_at: sealed.compacted_at, ..found };
    if totals != sealed && count(report) == before {
        let reason = format!(
            "found {} records from sequence {} to {}, but the manifest lists {} from {} to {}",
            found.records, found.first, found.last, sealed.records, sealed.first, sealed.last
        );
        let missing = Finding::of(FindingKind::MissingRecords, path, reason);
        report.add(Finding { offset: found.bytes, sequence: sealed.last, ..missing });
    }
}

/// Checks the durable part of a segment while the store appends to it; returns a summary of that part.
pub(crate) fn check_durable_prefix(
    path: &Path,
    bytes: &[u8],
    start: usize,
    holds: Holds,
    report: &mut Report,
) -> Sealed {
    let first = bytes.get(start..).and_then(|bytes| frame::read_line(bytes).ok()).map(|line| line.sequence);
    check_lines(path, bytes, start, first, holds, report)
}

/// Checks one line after another, and continues after damage; returns a summary of the records. `expected` is the first
/// line's sequence, or `None` if the sequences may have gaps.
fn check_lines(
    path: &Path,
    bytes: &[u8],
    start: usize,
    mut expected: Option<u64>,
    holds: Holds,
    report: &mut Report,
) -> Sealed {
    let mut found = Sealed::default();
    let has_gaps = expected.is_none();
    let mut records = Vec::new();
    let mut offset = start;
    let finding = |kind, reason: &str| Finding::of(kind, path, reason);
    while offset < bytes.len() {
        let line = match frame::read_line(&bytes[offset..]) {
            Ok(line) => line,
            // Only zeros follow. The caller decides whether they are allowed.
            Err(_) if is_zero(&bytes[offset..]) => break,
            Err(defect) => {
                let end = scan::next_line(bytes, offset + 1).unwrap_or(bytes.len());
                report.add(finding(FindingKind::DamagedRecord, defect.reason()).at(offset..end, expected.unwrap_or(0)));
                offset = end;
                // It is unknown how many records were damaged, so continue with the sequence of the next valid line.
                expected = expected.and_then(|_| frame::read_line(bytes.get(end..)?).ok().map(|line| line.sequence));
                continue;
            }
        };
        let end = offset + line.bytes();
        if let Some(wanted) = expected.filter(|wanted| *wanted != line.sequence) {
            let reason = frame::out_of_order(line.sequence, wanted);
            report.add(finding(FindingKind::MissingRecords, &reason).at(offset..offset, wanted));
        }
        if holds == Holds::Records
            && let Err(error) = record::check(line.payload)
        {
            report.add(finding(FindingKind::DamagedRecord, &error.to_string()).at(offset..end, line.sequence));
        }
        if has_gaps {
            records.push((line.sequence, offset));
        }
        report.count(line.sequence);
        found.add(line.sequence, 0);
        found.bytes = end as u64;
        expected = expected.map(|_| line.sequence.saturating_add(1));
        offset = end;
    }
    if let Some((sequence, offset)) = scan::repeated(records) {
        report.add(finding(FindingKind::MissingRecords, "the record exists twice").at(offset..offset, sequence));
    }
    found
}

/// Checks the ends of the unsealed segments, as recovery does.
fn check_open(storage: &dyn Storage, manifest: &Manifest, open: &[Open], report: &mut Report) {
    let durable = open.iter().map(|open| open.scan.durable).fold(manifest.durable, u64::max);
    let Some((index, verdict)) = scan::first_verdict(open.iter().map(|open| (&open.scan, &open.bytes[..])), durable)
    else {
        open.iter().for_each(|open| open.check(open.scan.start, open.scan.end_offset, report));
        let last = open.last().map_or(manifest.sealed_through, |last| last.scan.expected - 1);
        if last < durable {
            let file = open.last().map_or_else(|| storage.path(MANIFEST_NAME), |last| last.path.clone());
            let reason = format!("durable records up to sequence {durable} are missing at the end");
            report.add(Finding { sequence: last + 1, ..Finding::of(FindingKind::MissingRecords, file, reason) });
        }
        return;
    };
    open[..=index].iter().for_each(|open| open.check(open.scan.start, open.scan.end_offset, report));
    let Open { path, bytes, scan, .. } = &open[index];
    match verdict {
        // Recovery cuts off everything after a torn tail, so later bytes are not checked.
        Verdict::Torn { offset, expected } => {
            let found = Finding::of(FindingKind::TornTail, path, "an incomplete write, interrupted by a crash");
            report.add(found.at(offset..scan.used_end, expected));
        }
        // Check the bytes after the damage separately, without an expected sequence. In those bytes, a torn tail can't
        // be distinguished from further damage.
        Verdict::Corrupt(reason) => {
            let next = scan::next_line(bytes, scan.end_offset + 1).unwrap_or(scan.used_end);
            report.add(Finding::of(FindingKind::DamagedRecord, path, reason).at(scan.end_offset..next, scan.expected));
            open[index].check(next, scan.used_end, report);
            open[index + 1..].iter().for_each(|open| open.check(open.scan.start, open.scan.used_end, report));
        }
    }
}
