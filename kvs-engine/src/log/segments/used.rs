//! Reads a segment's file without its trailing zeros. Skipping them saves memory: the file of an active segment is
//! mostly zeros, and another program may have extended it beyond the maximum segment size.
//!
//! Invariant: the result ends with a zero if the file does. Recovery needs that zero to distinguish a torn write from a
//! truncated file.

use std::io;

use crate::storage::{StorageFile, is_zero, read_all, read_exact_at};

/// How many bytes are read at once while skipping zeros.
const PIECE_BYTES: u64 = 1024 * 1024;

/// Reads the first `length` bytes of a file. If they end with zeros, the result keeps only one of those zeros.
///
/// # Errors
/// As [`read_exact_at`].
pub(crate) fn read_used(file: &dyn StorageFile, length: u64) -> io::Result<Vec<u8>> {
    let mut piece = Vec::new();
    let mut end = length;
    while end > 0 {
        let start = end.saturating_sub(PIECE_BYTES);
        piece.resize(usize::try_from(end - start).expect("a piece fits into memory"), 0);
        read_exact_at(file, &mut piece, start)?;
        if !is_zero(&piece) {
            end -= piece.iter().rev().take_while(|byte| **byte == 0).count() as u64;
            break;
        }
        end = start;
    }
    read_all(file, (end + 1).min(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::{MemoryStorage, Storage as _, write_all_at};

    #[test]
    fn only_one_trailing_zero_is_read() {
        let file = MemoryStorage::new().create("file").unwrap();
        write_all_at(file.as_ref(), b"a\0b", 0).unwrap();
        assert_eq!(read_used(file.as_ref(), 3).unwrap(), b"a\0b");
        for length in [4, 1_000, 3 * PIECE_BYTES] {
            file.set_length(length).unwrap();
            assert_eq!(read_used(file.as_ref(), length).unwrap(), b"a\0b\0", "{length} bytes");
        }
        write_all_at(file.as_ref(), b"c", PIECE_BYTES).unwrap();
        assert_eq!(read_used(file.as_ref(), 3 * PIECE_BYTES).unwrap().len() as u64, PIECE_BYTES + 2);
        file.set_length(0).unwrap();
        assert_eq!(read_used(file.as_ref(), 0).unwrap(), b"");
        file.set_length(10).unwrap();
        assert_eq!(read_used(file.as_ref(), 10).unwrap(), b"\0");
    }
}
