//! Defines `Backup`, the summary that an engine returns after it has written a backup.

use serde::Serialize;

/// The contents of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Backup {
    /// The backup includes every mutation up to this sequence.
    pub last_sequence: u64,
    /// Number of files.
    pub files: u64,
    /// Total size of the files, in bytes.
    pub bytes: u64,
    /// Number of files that are hard links. A link takes no extra space while the source has the file.
    pub linked_files: u64,
    /// Number of records.
    pub records: u64,
}
