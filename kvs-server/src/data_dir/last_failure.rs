//! Writes the time and the cause of the last engine failure to a file in the data directory. The failed process exits
//! within a second, usually before Prometheus scrapes it again. The next process therefore reads the file and exports
//! the failure as a metric.
//!
//! ```text
//! last-failure.json  {"atS":1700000000,"cause":"..."}
//! ```
//!
//! Invariant: the file is only informational. Writing it may fail, and a file that can't be read counts as missing.

use std::path::Path;
use std::time::UNIX_EPOCH;

use kvs_engine::storage::write_file;
use serde::{Deserialize, Serialize};

use super::small_file;

const NAME: &str = "last-failure.json";
/// Maximum length of the cause that is written to the file, in bytes.
const MAX_CAUSE_BYTES: usize = 4096;
/// Maximum number of bytes that are read from the file. A cause of `MAX_CAUSE_BYTES` always fits, because JSON escapes
/// a byte with at most six bytes.
const MAX_BYTES: u64 = 64 * 1024;

/// The last failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LastFailure {
    /// The time of the failure, in seconds since 1970.
    pub(crate) at_s: u64,
    /// The engine's error.
    pub(crate) cause: String,
}

impl LastFailure {
    /// Reads the failure that is recorded in a directory.
    pub(crate) fn read(directory: &Path) -> Option<Self> {
        serde_json::from_slice(&small_file::read(&directory.join(NAME), MAX_BYTES).ok()??).ok()
    }

    /// Records a failure at the current time. Skips the fsync, because the cause of the failure is often the disk, and
    /// the next process can read the file from the page cache.
    pub(crate) fn write(directory: &Path, cause: &str) {
        let at_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let failure = Self { at_s, cause: cause[..cause.floor_char_boundary(MAX_CAUSE_BYTES)].to_owned() };
        let text = serde_json::to_vec(&failure).expect("numbers and text always have a JSON form");
        if let Err(error) = write_file(&directory.join(NAME), &text) {
            tracing::warn!(%error, "cannot record the failure in the data directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn invalid_or_oversized_file_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(LastFailure::read(directory.path()), None);
        fs::write(directory.path().join(NAME), "{\"atS\":").unwrap();
        assert_eq!(LastFailure::read(directory.path()), None);
        LastFailure::write(directory.path(), &"ü".repeat(MAX_CAUSE_BYTES));
        let failure = LastFailure::read(directory.path()).unwrap();
        assert!(failure.at_s > 1_700_000_000 && failure.cause.len() <= MAX_CAUSE_BYTES);
        LastFailure::write(&directory.path().join("nowhere"), "the write fails without a panic");
        let text = fs::read_to_string(directory.path().join(NAME)).unwrap();
        fs::write(directory.path().join(NAME), " ".repeat(64 * 1024) + &text).unwrap();
        assert_eq!(LastFailure::read(directory.path()), None, "a file beyond the limit is ignored");
    }
}
