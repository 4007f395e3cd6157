//! Maps a file into memory, so that reading cached bytes is a copy instead of a system call.
//!
//! With two million records in the page cache, a `pread` of 250 bytes takes about 1 us, mostly in the kernel. A whole
//! get takes 0.9 us with the memory map and 1.5 us with `pread`.
//!
//! Invariants:
//! * the bytes that a caller reads never change. Callers get only the written part of a segment; the log appends behind
//!   that part, and truncates only behind it. The log overwrites a file only if this process created it, no backup shares
//!   it, and its last reader has unmapped it (`log/segments/reuse.rs`). Other processes do not write the file either: the
//!   directory is locked, and every store treats files that a backup shares as read-only;
//! * callers copy mapped bytes and verify the copy, never the mapping itself.
//!
//! The disadvantage: if the disk can't read a page, SIGBUS ends the process, whereas `pread` would return an error. The
//! crash loses no acknowledged data, and the next start reports the unreadable file.

use std::fs::File;
use std::io;

use memmap2::{Advice, Mmap};

/// Maps a whole file.
///
/// # Errors
/// I/O errors, for example if there are too many maps.
pub(super) fn map(file: &File) -> io::Result<Mmap> {
    #[expect(unsafe_code, reason = "see the head of this file")]
    // SAFETY: mapped bytes must not change while they are read. The invariants at the top of this file ensure that.
    // If another program changes the file anyway, callers detect the change, because they copy the bytes and verify the
    // copy.
    let map = unsafe { Mmap::map(file)? };
    // Reads are random, so disable read-ahead.
    map.advise(Advice::Random)?;
    Ok(map)
}
