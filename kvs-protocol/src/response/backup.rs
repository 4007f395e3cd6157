//! Defines the sequence of responses to `backup`. For each file, the server sends the name and then the data in chunks.
//! The last part has the totals and a checksum.
//!
//! Invariants: a backup without its last part is incomplete and must not be used.

use serde::{Deserialize, Serialize};

use crate::text;

/// One response of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupPart {
    /// Starts a new file, and gives its base name: `{"file":"MANIFEST"}`.
    File(String),
    /// The next bytes of the file: `{"data64":"..."}`.
    Data(Vec<u8>),
    /// All files are complete: `{"end":{..}}`.
    End(BackupEnd),
}

/// The totals and the checksum of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupEnd {
    /// The number of files.
    pub files: u64,
    /// The total size of the files, in bytes.
    pub bytes: u64,
    /// CRC-32C of the contents of all files, in the order in which they were sent.
    pub crc32c: u32,
    /// The backup contains every write up to this sequence number.
    pub last_sequence: u64,
}

impl BackupPart {
    /// Appends this part to `out` as a JSON object.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::File(name) => text::write_serialized(out, "file", name),
            Self::Data(bytes) => {
                out.extend_from_slice(b"{\"data64\":");
                text::write_base64(out, bytes);
            }
            Self::End(end) => text::write_serialized(out, "end", end),
        }
        out.push(b'}');
    }
}
