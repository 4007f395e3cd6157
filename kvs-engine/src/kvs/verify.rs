//! Verifies an open store while reads and writes go on.
//!
//! Invariants: only immutable bytes are checked. A sealed segment is checked completely, and an unsealed segment up to
//! its last durable record. A segment stays readable while it is in use, even after a compaction has deleted its file's
//! name.

use super::core::Core;
use super::store::KvStore;
use crate::directory::sorted_names;
use crate::error::{Error, Result};
use crate::log::format::manifest::Sealed;
use crate::log::segments::segment::Segment;
use crate::storage::read_all;
use crate::sync::atomic::Ordering;
use crate::verify::{Report, check_durable_prefix, check_sealed, read_manifest};

impl KvStore {
    /// Reads and checks every durable byte of this store, while it serves requests. For a closed directory, use
    /// [`crate::verify::verify`], which also checks the zeros after the end of the log and finds orphaned files.
    ///
    /// # Errors
    /// [`Error::Closed`] and I/O errors. Damage is not an error, but part of the report.
    pub fn verify(&self) -> Result<Report> {
        let core = self.core();
        let _lock = core.hold_directory_lock()?;
        let mut report = Report::default();
        read_manifest(core.storage.as_ref(), &sorted_names(core.storage.as_ref())?, &mut report)?;
        let mut segments = core.log.segments.all();
        segments.sort_by_key(|segment| segment.id);
        for segment in segments {
            // Read `sealed` before `written`: a segment that is sealed in between is checked up to its last visible
            // record.
            let sealed = segment.sealed.get().copied();
            let end = sealed.map_or_else(|| segment.written.load(Ordering::Acquire), |sealed| sealed.bytes);
            core.read_checked(&segment, sealed, end, &mut report)?;
        }
        Ok(report)
    }
}

impl Core {
    /// Reads and checks a segment up to `end`; returns its bytes and their summary.
    pub(super) fn read_checked(
        &self,
        segment: &Segment,
        sealed: Option<Sealed>,
        end: u64,
        report: &mut Report,
    ) -> Result<(Vec<u8>, Sealed)> {
        let path = segment.path(self.storage.as_ref());
        let failed = |error| Error::io(format!("reading {}", path.display()), error);
        let bytes = read_all(segment.file.as_ref(), end).map_err(failed)?;
        report.count_file(end);
        let start = usize::try_from(segment.header_bytes).expect("a header is short");
        if !self.log.segments.is_header_of(segment, &bytes[..start.min(bytes.len())]) {
            report.add_damaged_header(&path);
        }
        let held = match sealed {
            Some(sealed) => {
                check_sealed(&path, &bytes, start, sealed, report);
                sealed
            }
            None => Sealed { bytes: end, ..check_durable_prefix(&path, &bytes, start, report) },
        };
        Ok((bytes, held))
    }
}
