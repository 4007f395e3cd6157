//! Defines the checksum file of a completed backup, and the report for the program that started the backup.
//!
//! `kvs-client backup` writes the checksum file and the report. `kvs-server restore` verifies the checksums. The
//! operator reads the report from the pod's termination message. The checksum file has the format of `sha256sum`, so an
//! administrator can check it with standard tools:
//!
//! ```text
//! 3b7c..64 hexadecimal digits..  monday/00000001.log
//! ```
//!
//! Invariants: each line names a regular file in the directory of the backup, and each file appears once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Suffix of the checksum file. The backup in the directory `monday` has its checksums in `monday.sha256`.
pub const CHECKSUMS_SUFFIX: &str = ".sha256";
/// The length of a SHA-256 hash in hexadecimal digits.
pub(crate) const SHA256_DIGITS: usize = 64;
/// Maximum size of a checksum file, in bytes. This is enough for several hundred thousand files.
pub const MAX_CHECKSUMS_BYTES: u64 = 64 * 1024 * 1024;

/// Maps the name of each file in a backup to its SHA-256 hash, in lower-case hexadecimal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checksums(pub BTreeMap<String, String>);

impl Checksums {
    /// Formats the checksum file. The argument is the name of the backup's directory.
    #[must_use]
    pub fn to_text(&self, directory: &str) -> String {
        self.0.iter().map(|(name, checksum)| format!("{checksum}  {directory}/{name}\n")).collect()
    }

    /// Parses the text of a checksum file. The name of the directory is ignored, because a backup may have been moved.
    ///
    /// # Errors
    /// The number of the first invalid line.
    pub fn parse(text: &str) -> Result<Self, usize> {
        let mut checksums = BTreeMap::new();
        for (number, line) in text.lines().enumerate() {
            let parsed = line.split_once("  ").and_then(|(checksum, path)| Some((checksum, path.rsplit_once('/')?.1)));
            match parsed {
                Some((checksum, name)) if is_sha256(checksum) && !name.is_empty() && !checksums.contains_key(name) => {
                    checksums.insert(name.to_owned(), checksum.to_owned());
                }
                _ => return Err(number + 1),
            }
        }
        Ok(Self(checksums))
    }
}

/// Whether a text is a SHA-256 in lower-case hexadecimal digits.
#[must_use]
pub fn is_sha256(text: &str) -> bool {
    text.len() == SHA256_DIGITS && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// The result of a backup, as `kvs-client backup -o json` prints it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// The directory of the backup.
    pub folder: String,
    /// The number of files.
    pub files: u64,
    /// The total size of the files, in bytes.
    pub bytes: u64,
    /// The backup contains every write up to this sequence number.
    pub last_sequence: u64,
    /// The SHA-256 of the checksum file. Because that file lists all other hashes, this hash covers the whole backup.
    pub sha256: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_round_trip_and_invalid_lines_are_refused() {
        let (one, two) = ("0".repeat(64), "9f".repeat(32));
        let checksums = Checksums([("MANIFEST".to_owned(), one.clone()), ("1.log".to_owned(), two.clone())].into());
        let text = checksums.to_text("monday");
        assert_eq!(text, format!("{two}  monday/1.log\n{one}  monday/MANIFEST\n"));
        assert_eq!(Checksums::parse(&text), Ok(checksums));
        assert_eq!(Checksums::parse(""), Ok(Checksums::default()));
        for wrong in [
            "x".to_owned(),
            format!("{one} monday/1.log"),
            format!("{one}  1.log"),
            format!("{one}  monday/"),
            format!("{}  monday/1.log", "A".repeat(64)),
            format!("{one}  a/1.log\n{one}  b/1.log"),
        ] {
            assert!(Checksums::parse(&wrong).is_err(), "{wrong}");
        }
    }
}
