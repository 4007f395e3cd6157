//! `Sink`: stores the files of a backup in progress, in a directory or in a bucket.

use crate::error::Error;

/// The storage of a backup in progress. The backup counts as complete only after [`commit`](Self::commit).
pub(super) trait Sink {
    /// Ends the current file, and begins the next one. The name is a plain file name, which may follow the directory of
    /// a part, as in `shard-0/MANIFEST`.
    fn file(&mut self, name: &str) -> Result<(), Error>;

    /// Appends to the current file.
    fn data(&mut self, bytes: &[u8]) -> Result<(), Error>;

    /// Makes all files durable, writes the checksum file with this text, and completes the backup.
    fn commit(&mut self, checksums: &str) -> Result<(), Error>;

    /// Deletes the files that were received, as a best effort.
    fn discard(&mut self);
}
