//! Reserves the disk space of a new segment before records are appended to it.
//!
//! Invariants: unwritten space reads as zero; the file is extended to its full length before its header is written.

use std::io;

use crate::storage::{StorageFile, reserve_all, write_all_at};

/// The size of one write of zeros, in bytes. Linux caches the bytes of a write as one unit, and each later append and
/// fsync visits every block of its unit.
const FILL_BYTES: usize = 64 * 1024;
/// The zeros are passed to the disk in portions of this many bytes.
const WRITEBACK_BYTES: u64 = 1024 * 1024;
/// If the average commit group has at least this many bytes, the log uses `Reserved` instead of `Zeros`. At this size,
/// writing a group takes as long as the metadata update that `Reserved` adds to each fsync.
const LARGE_GROUP_BYTES: u64 = 64 * 1024;

/// How the space of a new segment is reserved before its first record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preallocation {
    /// Write zeros. The fsync of a few records is then a single device write, without a metadata update. This allows
    /// 1.4 to 2 times as many fsyncs per second as `Reserved`.
    Zeros,
    /// Reserve space without writing. This halves the bytes written, but each fsync must also update the file system's
    /// metadata. That extra cost is acceptable only for large groups.
    Reserved,
}

impl Preallocation {
    /// Chooses the faster method for a log whose fsyncs cover this many bytes on average.
    pub(crate) fn for_groups_of(bytes: u64) -> Self {
        if bytes < LARGE_GROUP_BYTES { Self::Zeros } else { Self::Reserved }
    }

    /// Reserves `capacity` bytes in an empty file, then writes the header.
    pub(super) fn fill(self, file: &dyn StorageFile, header: &[u8], capacity: u64) -> io::Result<()> {
        match self {
            Self::Reserved if capacity > 0 => extend(file, 0, capacity)?,
            _ => zero(file, 0, capacity)?,
        }
        write_all_at(file, header, 0)
    }
}

/// Extends a file from `length` to `bytes` bytes. Reserves the space if the file system supports that, and otherwise
/// writes zeros.
pub(crate) fn extend(file: &dyn StorageFile, length: u64, bytes: u64) -> io::Result<()> {
    match reserve_all(file, bytes) {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => zero(file, length, bytes),
        done => done,
    }
}

/// Writes zeros from `start` up to `end`.
pub(super) fn zero(file: &dyn StorageFile, start: u64, end: u64) -> io::Result<()> {
    let zeros = vec![0; FILL_BYTES];
    let (mut offset, mut passed) = (start, start);
    while offset < end {
        let count = usize::try_from(end - offset).unwrap_or(usize::MAX).min(zeros.len());
        write_all_at(file, &zeros[..count], offset)?;
        offset += count as u64;
        if offset - passed >= WRITEBACK_BYTES || offset == end {
            file.begin_writeback(passed, offset - passed);
            passed = offset;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::name_of;
    use crate::log::segments::segment::Segment;
    use crate::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, Storage as _};
    use crate::system::sync::Arc;

    #[test]
    fn interrupted_reservation_is_retried() {
        const EINTR: i32 = 4;
        let disk = MemoryStorage::new();
        let fault = Fault { call: 1, kind: FaultKind::Errno(EINTR), for_ever: false };
        let faulty = FaultyStorage::new(Arc::new(disk.clone()), Some(fault));
        Segment::create(&faulty, "aaaa", 1, 4096, Preallocation::Reserved).unwrap();
        assert_eq!(faulty.failed(), ["reserve 00000001.log"]);
        assert_eq!(disk.open(&name_of(1)).unwrap().length().unwrap(), 4096);
    }
}
