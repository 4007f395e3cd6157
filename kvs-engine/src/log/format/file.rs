//! Reads single framed lines from files, and encodes the JSON lines of headers, manifests, checkpoints and backups.
//!
//! Invariant: no read or allocation goes beyond the end of the file. This limit is needed because a line's length field
//! is used before its checksum is verified.

use std::io;
use std::path::Path;

use serde::Serialize;

use super::frame;
use crate::error::{Error, Result};
use crate::storage::{StorageFile, read_all, read_exact_at};

/// The size limit for a file that consists of one line, in bytes: enough to list 100,000 segments, with spare room.
const MAX_LIST_BYTES: u64 = 64 * 1024 * 1024;

/// Encodes `payload` as JSON in a framed line. The line's lag field (see `frame.rs`) is 0, which marks `sequence`
/// itself as durable.
pub(crate) fn json_line(sequence: u64, payload: &impl Serialize) -> Vec<u8> {
    let payload = serde_json::to_vec(payload).expect("numbers and text have a JSON form");
    let mut line = Vec::new();
    frame::append_line(&mut line, sequence, sequence, &payload);
    line
}

/// Reads and verifies a file that consists of one line; returns the line's sequence and payload.
///
/// # Errors
/// [`Error::Corruption`] and I/O errors, which name `path`.
pub(crate) fn read_single_line(file: &dyn StorageFile, path: &Path) -> Result<(u64, Vec<u8>)> {
    let failed = |error| Error::io(format!("reading {}", path.display()), error);
    let length = file.length().map_err(failed)?;
    if length > MAX_LIST_BYTES {
        return Err(Error::corrupt(path, "the file is too large for a list of files"));
    }
    let bytes = read_all(file, length).map_err(failed)?;
    let line = frame::read_line(&bytes).map_err(|defect| Error::corrupt(path, defect.reason()))?;
    if line.bytes() != bytes.len() {
        return Err(Error::corrupt(path, "there are extra bytes after the line"));
    }
    Ok((line.sequence, line.payload.to_vec()))
}

/// Reads the line at `offset` without verifying it, and stops at `end`.
///
/// # Errors
/// I/O errors.
pub(crate) fn line_at(file: &dyn StorageFile, offset: u64, end: u64) -> io::Result<Vec<u8>> {
    let available = usize::try_from(end.saturating_sub(offset)).unwrap_or(usize::MAX);
    let read = |bytes: usize| {
        let mut buffer = vec![0; bytes.min(available)];
        read_exact_at(file, &mut buffer, offset).map(|()| buffer)
    };
    let prefix = read(frame::PREFIX_BYTES)?;
    frame::announced_bytes(&prefix).map_or(Ok(prefix), read)
}
