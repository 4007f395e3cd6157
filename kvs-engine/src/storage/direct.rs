//! `DirectFile` reads a file from its disk instead of the page cache (`O_DIRECT`). A cached page would hide damage on
//! the disk, and reading through the cache would evict the pages that requests use.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;

use super::{StorageFile, read_exact_at, uninterrupted, usize_of};

/// The size of one read, in bytes. A request that queues behind it waits 0.5 ms on a disk with 125 MB/s.
pub(crate) const DIRECT_READ_BYTES: usize = 64 * 1024;
/// The offset, the size and the memory of a direct read must be multiples of the disk's block size.
const BLOCK_BYTES: usize = 4096;

pub(crate) struct DirectFile<'a> {
    cached: &'a dyn StorageFile,
    /// `None` if the file system has no direct reads, or the process can't open another file.
    direct: Option<File>,
    blocks: Vec<u8>,
}

impl<'a> DirectFile<'a> {
    /// Opens a file again, even if it was renamed or deleted.
    pub(crate) fn of(cached: &'a dyn StorageFile) -> Self {
        let path = cached.descriptor().map(|file| format!("/proc/self/fd/{}", file.as_raw_fd()));
        let direct = path.and_then(|path| OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path).ok());
        Self { cached, direct, blocks: vec![0; DIRECT_READ_BYTES + 2 * BLOCK_BYTES] }
    }

    /// As [`read_exact_at`].
    pub(crate) fn read_exact_at(&mut self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let start = self.blocks.as_ptr().align_offset(BLOCK_BYTES);
        let skipped = usize_of(offset % BLOCK_BYTES as u64)?;
        for (part, offset) in buffer.chunks_mut(DIRECT_READ_BYTES).zip((offset..).step_by(DIRECT_READ_BYTES)) {
            let end = skipped + part.len();
            let blocks = &mut self.blocks[start..][..end.next_multiple_of(BLOCK_BYTES)];
            match self.direct.as_ref().map(|file| uninterrupted(|| file.read_at(blocks, offset - skipped as u64))) {
                Some(Ok(count)) if count >= end => part.copy_from_slice(&blocks[skipped..end]),
                // A disk with larger blocks reports invalid input.
                Some(Err(error)) if error.kind() != io::ErrorKind::InvalidInput => return Err(error),
                _ => read_exact_at(self.cached, part, offset)?,
            }
        }
        Ok(())
    }
}
