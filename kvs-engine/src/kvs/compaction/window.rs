//! `Window` reads a sealed segment from front to back through a small buffer, so that a compaction needs little memory.

use std::io;

use crate::log::format::frame;
use crate::storage::{StorageFile, read_exact_at};

/// How much is read at once, in bytes, unless a line is longer.
const READ_BYTES: usize = 256 * 1024;

/// A buffered part of a file.
pub(in crate::kvs) struct Window<'a> {
    file: &'a dyn StorageFile,
    /// Where the file's lines end.
    end: u64,
    /// Where the buffer begins in the file.
    start: u64,
    buffer: Vec<u8>,
}

impl<'a> Window<'a> {
    pub(in crate::kvs) fn new(file: &'a dyn StorageFile, end: u64) -> Self {
        Self { file, end, start: 0, buffer: Vec::new() }
    }

    /// The bytes from the line at `offset` on: the whole line, and possibly more after it. If the line is damaged, it
    /// may be incomplete; the caller must verify it.
    ///
    /// # Errors
    /// I/O errors.
    pub(in crate::kvs) fn from(&mut self, offset: u64) -> io::Result<&[u8]> {
        let held = usize::try_from(offset - self.start).ok().filter(|held| *held <= self.buffer.len());
        let rest = held.map_or(&[][..], |held| &self.buffer[held..]);
        if frame::announced_bytes(rest).is_none_or(|line_bytes| line_bytes > rest.len()) {
            self.read(offset, READ_BYTES)?;
            // The line's length field is not verified yet, so never read beyond the end of the file.
            let line_bytes = frame::announced_bytes(&self.buffer).unwrap_or(0);
            if line_bytes > self.buffer.len() {
                self.read(offset, line_bytes)?;
            }
        }
        let held = usize::try_from(offset - self.start).expect("within the buffer");
        Ok(&self.buffer[held..])
    }

    fn read(&mut self, offset: u64, count: usize) -> io::Result<()> {
        let left = usize::try_from(self.end.saturating_sub(offset)).unwrap_or(usize::MAX);
        self.start = offset;
        self.buffer.resize(count.min(left), 0);
        read_exact_at(self.file, &mut self.buffer, offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::{MemoryStorage, Storage, write_all_at};

    #[test]
    fn lines_of_any_length_are_read_completely() {
        let storage = MemoryStorage::new();
        let file = storage.create("file").unwrap();
        let mut bytes = vec![b'x'; 70];
        let lengths = [10, READ_BYTES - 200, 5, 3 * READ_BYTES, 0, 100_000, READ_BYTES, 7];
        for (sequence, length) in lengths.iter().enumerate() {
            frame::append_line(&mut bytes, sequence as u64, 0, &vec![b'{'; *length]);
        }
        write_all_at(file.as_ref(), &bytes, 0).unwrap();
        let mut window = Window::new(file.as_ref(), bytes.len() as u64);
        let mut offset = 70;
        for length in lengths {
            let line = frame::read_line(window.from(offset).unwrap()).unwrap();
            assert_eq!(line.payload.len(), length);
            offset += line.bytes() as u64;
        }
        assert_eq!(offset, bytes.len() as u64);
    }
}
