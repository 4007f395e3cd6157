//! Defines the options, read limits and result types of a [`FramedLog`](crate::log::FramedLog).

use crate::error::{Measure, Result};
use crate::interface::limits::{self, DEFAULT_MAX_PAYLOAD_BYTES, HIGHEST_MAX_PAYLOAD_BYTES};
use crate::interface::stats::{NoObserver, Observer};
use crate::options::{Options, SyncPolicy};
use crate::system::sync::Arc;

/// The allowed segment sizes, in bytes. The minimum leaves room for a header and a few entries. The maximum exists
/// because recovery must hold a whole segment in memory.
const SEGMENT_BYTES: std::ops::RangeInclusive<u64> = 4 * 1024..=1024 * 1024 * 1024;

/// Options for opening a [`FramedLog`](crate::log::FramedLog).
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// When an entry counts as durable; default [`SyncPolicy::Always`].
    pub sync: SyncPolicy,
    /// The size of one file of the log, in bytes; default 8 MiB, at least 4 KiB, at most 1 GiB. An entry that exceeds
    /// this size gets its own file. A purge deletes whole files, and a truncation copies at most one file.
    pub segment_bytes: u64,
    /// The longest payload, in bytes; default 32 MiB, at most 512 MiB.
    pub payload_bytes: usize,
    /// Whether appends may use the disk space that the log reserves for a full disk; default `false`. With this option,
    /// the caller must check [`is_read_only`](crate::log::FramedLog::is_read_only). While the log is read-only, append
    /// only entries that help to free space.
    pub uses_reserve: bool,
    /// Receives events about writes and fsyncs.
    pub observer: Arc<dyn Observer>,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            sync: SyncPolicy::Always,
            segment_bytes: Options::default().segment_bytes,
            payload_bytes: DEFAULT_MAX_PAYLOAD_BYTES,
            uses_reserve: false,
            observer: Arc::new(NoObserver),
        }
    }
}

impl LogOptions {
    /// The options for the underlying log.
    ///
    /// # Errors
    /// [`Error::TooLarge`](crate::Error::TooLarge) if a limit is higher than the format supports.
    pub(super) fn checked(&self) -> Result<Options> {
        limits::check(Measure::PayloadLimit, self.payload_bytes, HIGHEST_MAX_PAYLOAD_BYTES)?;
        Ok(Options {
            sync: self.sync,
            segment_bytes: self.segment_bytes.clamp(*SEGMENT_BYTES.start(), *SEGMENT_BYTES.end()),
            observer: Arc::clone(&self.observer),
            ..Options::default()
        })
    }
}

/// The limits for one read. The first entry is returned whatever its size, so that a reader always makes progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadLimits {
    /// The maximum number of entries; default 1,000.
    pub records: usize,
    /// The maximum total size of the payloads, in bytes; default 1 MiB.
    pub bytes: usize,
}

impl Default for ReadLimits {
    fn default() -> Self {
        Self { records: 1_000, bytes: 1024 * 1024 }
    }
}

/// One entry, as it was appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The sequence of the entry.
    pub sequence: u64,
    /// JSON text.
    pub payload: Vec<u8>,
}

/// Statistics of a log at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogStats {
    /// Size of the files on disk in bytes, preallocated space included.
    pub disk_bytes: u64,
    /// Number of segment files.
    pub segments: u64,
    /// Bytes appended since the log was opened.
    pub appended_bytes: u64,
    /// Number of fsyncs since the log was opened.
    pub syncs: u64,
    /// Bytes of an incomplete write that were cut off when the log was opened.
    pub torn_bytes: u64,
    /// Whether appends are refused because the disk is full.
    pub read_only: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Error;
    use crate::log::format::MAX_FILE_BYTES;

    #[test]
    fn options_cannot_exceed_the_maximum_file_size() {
        let segment_bytes_of =
            |segment_bytes| LogOptions { segment_bytes, ..LogOptions::default() }.checked().unwrap().segment_bytes;
        assert_eq!([0, 65_536, u64::MAX].map(segment_bytes_of), [4 * 1024, 65_536, MAX_FILE_BYTES]);
        let long = LogOptions { payload_bytes: HIGHEST_MAX_PAYLOAD_BYTES + 1, ..LogOptions::default() };
        assert!(matches!(long.checked(), Err(Error::TooLarge { what: Measure::PayloadLimit, .. })));
    }
}
