//! Reads and writes the file `BACKUP`, which lists the files of a backup. The file is one line in the log's frame
//! format. The line's sequence is the last sequence in the backup.
//!
//! Invariants: `BACKUP` lists every other file of the backup with its length and checksum. So verification detects a
//! flipped bit, a missing file or an unknown file. The frame's checksum protects the list itself.

use std::io;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::log::format::file::{json_line, read_single_line};
use crate::log::format::{BACKUP_NAME, absence, frame};
use crate::storage::{Storage, is_not_regular_file, read_exact_at, write_all_at};

/// The format version of the `BACKUP` file. This program reads and writes only this version.
const VERSION: u32 = 1;
/// How much of a file is read at once, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The list of a backup's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Contents {
    version: u32,
    /// Every mutation up to this sequence is in the backup.
    pub(crate) last: u64,
    /// Every file except `BACKUP` and `LOCK`. The manifest is the last entry.
    pub(crate) files: Vec<FileEntry>,
}

/// One file of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileEntry {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// CRC-32C of the whole file.
    pub(crate) crc32c: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Payload {
    backup: Contents,
}

impl FileEntry {
    /// Creates the entry for a file with the content `bytes`.
    pub(crate) fn of(name: &str, bytes: &[u8]) -> Self {
        Self { name: name.to_owned(), bytes: bytes.len() as u64, crc32c: crc32c::crc32c(bytes) }
    }

    /// Reads the file that this entry describes from `backup`. Passes each chunk and its offset to `show`.
    ///
    /// # Errors
    /// [`Error::Corruption`] if the file is missing or differs from this entry, I/O errors, and errors of `show`.
    pub(crate) fn read(&self, backup: &dyn Storage, mut show: impl FnMut(&[u8], u64) -> Result<()>) -> Result<()> {
        let path = backup.path(&self.name);
        let corrupt = |reason: &str| Error::corrupt(&path, reason);
        let failed = |error| match absence(&error) {
            Some(_) => corrupt("this file of the backup is missing"),
            None => Error::io(format!("reading {}", path.display()), error),
        };
        let file = backup.open_to_read(&self.name).map_err(failed)?;
        let length = file.length().map_err(failed)?;
        if length != self.bytes {
            return Err(corrupt(&format!("the file has {length} bytes, but {} in the backup's list", self.bytes)));
        }
        let (mut chunk, mut checksum) = (vec![0; CHUNK_BYTES], 0);
        for offset in (0..length).step_by(CHUNK_BYTES) {
            chunk.truncate(usize::try_from(length - offset).unwrap_or(usize::MAX));
            read_exact_at(file.as_ref(), &mut chunk, offset).map_err(failed)?;
            checksum = crc32c::crc32c_append(checksum, &chunk);
            show(&chunk, offset)?;
        }
        if checksum != self.crc32c {
            return Err(corrupt("the file's checksum differs from the one in the backup's list"));
        }
        Ok(())
    }
}

impl Contents {
    pub(crate) fn new(last: u64, files: Vec<FileEntry>) -> Self {
        Self { version: VERSION, last, files }
    }

    /// Writes and fsyncs the `BACKUP` file. The file's name becomes durable with the next fsync of the directory.
    pub(crate) fn write(&self, storage: &dyn Storage) -> io::Result<()> {
        let line = json_line(self.last, &Payload { backup: self.clone() });
        let file = storage.create(BACKUP_NAME)?;
        write_all_at(file.as_ref(), &line, 0)?;
        file.sync_data()
    }

    /// Reads the `BACKUP` file, and returns its contents and its size in bytes; `None` if the directory is not a
    /// backup.
    ///
    /// # Errors
    /// [`Error::Corruption`] if the file is damaged, [`Error::WrongFolder`] if it has an unsupported version, and I/O
    /// errors.
    pub(crate) fn read(storage: &dyn Storage) -> Result<Option<(Self, u64)>> {
        let path = storage.path(BACKUP_NAME);
        let failed = |error| Error::io(format!("reading {}", path.display()), error);
        let corrupt = |reason: &str| Error::corrupt(&path, reason);
        let file = match storage.open_to_read(BACKUP_NAME) {
            Ok(file) => file,
            // A subdirectory named `BACKUP` belongs to the user and does not mark a backup.
            Err(error) if error.kind() == io::ErrorKind::NotFound || is_not_regular_file(&error) => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        let (sequence, payload) = read_single_line(file.as_ref(), &path)?;
        let Payload { backup } = serde_json::from_slice(&payload).map_err(|error| corrupt(&error.to_string()))?;
        if backup.version != VERSION {
            let reason = format!("is a backup of version {}, this program reads version {VERSION}", backup.version);
            return Err(Error::WrongFolder { folder: storage.path(""), reason });
        }
        // Refuse names that contain a path, because they could refer to files outside the directory.
        let is_plain = |name: &str| !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0']);
        if backup.last != sequence || !backup.files.iter().all(|entry| is_plain(&entry.name)) {
            return Err(corrupt("the list of the backup is invalid"));
        }
        Ok(Some((backup, frame::line_bytes(&payload))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::MemoryStorage;

    /// Without this check, restoring a manipulated backup could overwrite any file.
    #[test]
    fn file_names_with_a_path_are_refused() {
        for (name, is_taken) in [("x", true), ("../x", false), ("/etc/x", false), ("a/b", false)] {
            let storage = MemoryStorage::new();
            Contents::new(1, vec![FileEntry::of(name, b"")]).write(&storage).unwrap();
            let read = Contents::read(&storage);
            let is_refused = matches!(read, Err(Error::Corruption { .. }));
            assert!(read.is_ok() == is_taken && is_refused != is_taken, "{name}: {read:?}");
        }
    }

    #[test]
    fn the_checksum_covers_all_chunks_of_a_file() {
        const NAME: &str = "00000001.log";
        let bytes = vec![b'x'; 2 * CHUNK_BYTES + 100];
        let storage = MemoryStorage::new();
        let file = storage.create(NAME).unwrap();
        write_all_at(file.as_ref(), &bytes, 0).unwrap();
        let entry = FileEntry::of(NAME, &bytes);
        let mut shown = Vec::new();
        let read = entry.read(&storage, |piece, offset| {
            assert_eq!(offset, shown.len() as u64);
            shown.extend_from_slice(piece);
            Ok(())
        });
        assert_eq!(read, Ok(()));
        assert!(shown == bytes);
        // Change a byte in the first, the second and the last chunk.
        for place in [0, CHUNK_BYTES, 2 * CHUNK_BYTES] {
            storage.flip_bit(NAME, place as u64 * 8);
            assert!(matches!(entry.read(&storage, |_, _| Ok(())), Err(Error::Corruption { .. })), "byte {place}");
            storage.flip_bit(NAME, place as u64 * 8);
        }
    }
}
