//! Verifies the files of an open store while the store serves reads and writes. It never changes a file.
//!
//! Invariants: only immutable bytes are checked. A sealed segment is checked completely, and an unsealed segment up to
//! its last durable record. A segment stays readable while it is in use, even after a compaction has unlinked the file.

use super::finding::Report;
use super::read_manifest;
use super::segments::{check_durable_prefix, check_sealed};
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::format::header::header_bytes_of;
use crate::log::format::manifest::{Holds, Sealed};
use crate::log::segments::snapshot::{Part, Snapshot};
use crate::storage::directory::sorted_names;
use crate::storage::{Storage, read_all};

/// Checks the manifest and all segments. The caller holds the lock of the log's directory.
pub(crate) fn verify<W>(log: &Log<W>) -> Result<Report> {
    let mut report = Report::default();
    read_manifest(log.storage.as_ref(), &sorted_names(log.storage.as_ref())?, Holds::Records, &mut report)?;
    for part in Snapshot::of(&log.segments, 0).parts {
        read_checked(&*log.storage, log.segments.log(), &part, &mut report)?;
    }
    Ok(report)
}

/// Reads and checks one segment of a snapshot, up to `part.end`. Returns the bytes and a summary of their records.
pub(crate) fn read_checked(
    storage: &dyn Storage,
    log: &str,
    part: &Part,
    report: &mut Report,
) -> Result<(Vec<u8>, Sealed)> {
    let Part { ref segment, sealed, end } = *part;
    let path = segment.path(storage);
    let failed = |error| Error::io(format!("reading {}", path.display()), error);
    let bytes = read_all(segment.file.as_ref(), end).map_err(failed)?;
    report.count_file(end);
    let start = usize::try_from(segment.header_bytes).expect("a header is short");
    if header_bytes_of(&bytes[..start.min(bytes.len())], log, segment.id).is_none() {
        report.add_damaged_header(&path);
    }
    let Some(sealed) = sealed else {
        let found = check_durable_prefix(&path, &bytes, start, Holds::Records, report);
        return Ok((bytes, Sealed { bytes: end, ..found }));
    };
    check_sealed(&path, &bytes, start, sealed, Holds::Records, report);
    Ok((bytes, sealed))
}
