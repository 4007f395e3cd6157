//! Encodes, reads and checks the header, which is the first line of a segment file. The header has the format version,
//! the log ID and the segment number, so that recovery detects a renamed file or a file of another store.
//!
//! Invariant: a header is accepted only if it equals, byte for byte, the header that a supported version writes.

use std::io;

use serde::{Deserialize, Serialize};

use super::file::{json_line, line_at};
use super::{FORMAT_VERSION, MAX_FILE_BYTES, OLDEST_VERSION, frame, name_of};
use crate::storage::Storage;

/// The maximum length of a header line, in bytes. A header check reads this many bytes.
pub(crate) const MAX_HEADER_BYTES: usize = 256;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Header {
    Segment { version: u32, log: String, id: u64 },
}

/// The header line of a segment.
pub(crate) fn header_line(log: &str, id: u64) -> Vec<u8> {
    header_line_of(FORMAT_VERSION, log, id)
}

fn header_line_of(version: u32, log: &str, id: u64) -> Vec<u8> {
    json_line(0, &Header::Segment { version, log: log.to_owned(), id })
}

/// Returns the log ID from the header at the beginning of `bytes`. Returns `None` if there is no header, or if the
/// header's version is unsupported.
pub(crate) fn log_of(bytes: &[u8]) -> Option<String> {
    let Header::Segment { version, log, .. } = serde_json::from_slice(frame::read_line(bytes).ok()?.payload).ok()?;
    (OLDEST_VERSION..=FORMAT_VERSION).contains(&version).then_some(log)
}

/// Whether `bytes` begins with a segment header whose log ID differs from `log`.
pub(crate) fn is_of_another(bytes: &[u8], log: &str) -> bool {
    log_of(bytes).is_some_and(|named| named != log)
}

/// Classifies the first bytes of a file that is named like a segment.
pub(crate) enum Beginning {
    /// A valid header.
    Header {
        /// The log ID in the header; empty if the header has an unknown version.
        log: String,
        /// The sequence of the first record; 0 if there is none.
        first: u64,
    },
    /// The file is empty or has only a part of this segment's header, because a crash interrupted its creation.
    Unfinished,
    /// The file begins with bytes that are not a header.
    Other,
}

/// Reads and classifies the beginning of segment file `id`. `log` is the log ID in the manifest.
///
/// # Errors
/// I/O errors.
pub(crate) fn beginning_of(storage: &dyn Storage, log: &str, id: u64) -> io::Result<Beginning> {
    let file = storage.open_to_read(&name_of(id))?;
    let length = file.length()?.min(MAX_FILE_BYTES);
    let header = line_at(file.as_ref(), 0, length)?;
    if frame::read_line(&header).is_err() {
        let written = &header[..header.iter().position(|byte| *byte == 0).unwrap_or(header.len())];
        let is_part_of = |version| header_line_of(version, log, id).starts_with(written);
        let is_unfinished = (OLDEST_VERSION..=FORMAT_VERSION).any(is_part_of);
        return Ok(if is_unfinished { Beginning::Unfinished } else { Beginning::Other });
    }
    let log = log_of(&header).unwrap_or_default();
    let first = line_at(file.as_ref(), header.len() as u64, length)?;
    Ok(Beginning::Header { log, first: frame::read_line(&first).map_or(0, |line| line.sequence) })
}

/// The length of the header line at the beginning of a file; `None` if it is not the header of this segment.
pub(crate) fn header_bytes_of(bytes: &[u8], log: &str, id: u64) -> Option<usize> {
    let line = frame::read_line(bytes).ok()?;
    let header = &bytes[..line.bytes()];
    (OLDEST_VERSION..=FORMAT_VERSION).any(|version| header == header_line_of(version, log, id)).then_some(header.len())
}
