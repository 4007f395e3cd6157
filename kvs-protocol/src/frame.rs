//! `FrameBuffer`: splits a stream of bytes into lines of limited length.
//!
//! Invariants: a line longer than `limit_bytes` is never stored, and each byte is searched for a line end only once.
//! The buffer starts small and doubles while a line needs more space. The buffer shrinks after a long line is consumed,
//! even if more bytes follow that line.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _};

/// Initial size of a buffer, in bytes: large enough for many requests, and small enough for 10,000 idle connections.
pub(crate) const INITIAL_BUFFER_BYTES: usize = 4 * 1024;
/// Maximum size that a buffer keeps between lines, in bytes. A buffer that grew larger for a long line shrinks
/// afterwards.
const KEPT_BUFFER_BYTES: usize = 64 * 1024;

/// The error for a line that is longer than the buffer's `limit_bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a frame is longer than the limit of {limit_bytes} bytes")]
pub struct FrameTooLarge {
    /// The limit in bytes, without the line end.
    pub limit_bytes: usize,
}

/// Buffers received bytes until they form complete lines.
#[derive(Debug)]
pub struct FrameBuffer {
    /// The buffer, which is fully initialized. The unconsumed bytes are at `[start, end)`.
    bytes: Vec<u8>,
    start: usize,
    end: usize,
    /// Number of bytes after `start` that are known to contain no line end.
    searched: usize,
    limit_bytes: usize,
}

impl FrameBuffer {
    /// An empty buffer for lines of at most `limit_bytes` bytes without their line end.
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        Self { bytes: vec![0; INITIAL_BUFFER_BYTES], start: 0, end: 0, searched: 0, limit_bytes }
    }

    /// Changes the maximum length of a line, without its line end.
    pub fn set_limit(&mut self, limit_bytes: usize) {
        self.limit_bytes = limit_bytes;
    }

    /// The next complete line without its line end; `None` if more bytes must arrive first.
    ///
    /// # Errors
    /// [`FrameTooLarge`]. The buffer can't be used afterwards.
    pub fn next_line(&mut self) -> Result<Option<&[u8]>, FrameTooLarge> {
        let too_large = FrameTooLarge { limit_bytes: self.limit_bytes };
        let arrived = &self.bytes[self.start..self.end];
        match memchr::memchr(b'\n', &arrived[self.searched..]) {
            Some(distance) => {
                let length = self.searched + distance;
                if length > self.limit_bytes {
                    return Err(too_large);
                }
                let line = self.start..self.start + length;
                self.start += length + 1;
                self.searched = 0;
                Ok(Some(&self.bytes[line]))
            }
            None if arrived.len() > self.limit_bytes => Err(too_large),
            None => {
                self.searched = arrived.len();
                Ok(None)
            }
        }
    }

    /// The received bytes that have not been consumed yet.
    #[must_use]
    pub fn pending(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    /// Removes the first `count` received bytes, for protocols that are not line-based.
    ///
    /// # Panics
    /// If the buffer has fewer than `count` unconsumed bytes.
    pub fn consume(&mut self, count: usize) {
        assert!(count <= self.end - self.start, "`count` exceeds the number of received bytes");
        self.start += count;
        self.searched = 0;
    }

    /// Overwrites the consumed bytes, because they may contain a secret. Also overwrites the unused end of the buffer,
    /// because moving bytes to the front leaves stale copies there.
    pub fn wipe_taken(&mut self) {
        self.bytes[..self.start].fill(0);
        self.bytes[self.end..].fill(0);
    }

    /// The maximum length of a line in bytes, without its line end.
    #[must_use]
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// The memory that the buffer takes, in bytes.
    #[must_use]
    pub fn capacity_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The buffer's capacity after the next call of [`space`](Self::space), in bytes.
    #[must_use]
    pub fn capacity_needed_bytes(&self) -> usize {
        let pending = self.end - self.start;
        let kept = self.kept_bytes(KEPT_BUFFER_BYTES);
        if pending < kept {
            return kept;
        }
        // Grow to at most `limit_bytes + 2`. One extra byte detects a line that is too long, and the other is for the
        // line end.
        (kept * 2).min(self.limit_bytes.saturating_add(2).max(INITIAL_BUFFER_BYTES)).max(pending + 1)
    }

    /// Returns the buffer's size after shrinking. The buffer shrinks only if it is larger than `max_bytes` and less
    /// than a quarter full. The threshold is a quarter so that a buffer that just doubled for an incomplete line does
    /// not shrink right away.
    fn kept_bytes(&self, max_bytes: usize) -> usize {
        let pending = self.end - self.start;
        if self.bytes.len() > max_bytes && pending < self.bytes.len() / 4 {
            (pending * 2).max(INITIAL_BUFFER_BYTES)
        } else {
            self.bytes.len()
        }
    }

    /// Shrinks the buffer after a long line has been consumed.
    pub fn shrink(&mut self) {
        self.shrink_above(KEPT_BUFFER_BYTES);
    }

    /// Frees all unused memory, even if the next line must allocate it again. Use this for idle connections and under
    /// memory pressure.
    pub fn shrink_fully(&mut self) {
        self.shrink_above(INITIAL_BUFFER_BYTES);
    }

    fn shrink_above(&mut self, max_bytes: usize) {
        let kept = self.kept_bytes(max_bytes);
        if kept < self.bytes.len() {
            self.move_to_front();
            self.bytes.truncate(kept);
            self.bytes.shrink_to(kept);
        }
    }

    fn move_to_front(&mut self) {
        self.bytes.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
    }

    /// Returns the free part of the buffer, which is never empty. After writing received bytes into it, pass the byte
    /// count to [`filled`](Self::filled).
    pub fn space(&mut self) -> &mut [u8] {
        self.shrink();
        let needed = self.capacity_needed_bytes();
        if self.start > 0 && (self.start == self.end || self.end == self.bytes.len()) {
            self.move_to_front();
        }
        if needed > self.bytes.len() {
            self.bytes.reserve_exact(needed - self.bytes.len());
            self.bytes.resize(needed, 0);
        }
        &mut self.bytes[self.end..]
    }

    /// Records that `count` bytes were written to the beginning of [`space`](Self::space).
    pub fn filled(&mut self, count: usize) {
        self.end += count;
        assert!(self.end <= self.bytes.len(), "`count` exceeds the free space of the buffer");
    }

    /// Reads more bytes into the buffer, and returns their number, or 0 at the end of the stream. This call is
    /// cancel-safe.
    ///
    /// # Errors
    /// Returns the I/O error of the reader.
    pub async fn fill_from(&mut self, reader: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
        let count = reader.read(self.space()).await?;
        self.filled(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn feed(buffer: &mut FrameBuffer, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let space = buffer.space();
            let count = space.len().min(bytes.len());
            space[..count].copy_from_slice(&bytes[..count]);
            buffer.filled(count);
            bytes = &bytes[count..];
        }
    }

    #[test]
    fn lines_are_reassembled_from_chunks_of_any_size() {
        let text = b"one\n\ntwo and more\nthree";
        for piece in 1..text.len() {
            let mut buffer = FrameBuffer::new(100);
            let mut lines = Vec::new();
            for bytes in text.chunks(piece) {
                feed(&mut buffer, bytes);
                while let Some(line) = buffer.next_line().unwrap() {
                    lines.push(String::from_utf8(line.to_vec()).unwrap());
                }
            }
            assert_eq!(lines, ["one", "", "two and more"], "in pieces of {piece}");
            assert_eq!(buffer.pending(), b"three");
        }
    }

    #[test]
    fn the_line_limit_is_exact() {
        for limit in [10, INITIAL_BUFFER_BYTES - 1, INITIAL_BUFFER_BYTES, 100_000] {
            let mut buffer = FrameBuffer::new(limit);
            feed(&mut buffer, &vec![b'x'; limit]);
            assert_eq!(buffer.next_line(), Ok(None));
            feed(&mut buffer, b"\n");
            assert_eq!(buffer.next_line().unwrap().unwrap().len(), limit);

            let mut buffer = FrameBuffer::new(limit);
            feed(&mut buffer, &vec![b'x'; limit + 1]);
            assert_eq!(buffer.next_line(), Err(FrameTooLarge { limit_bytes: limit }));
        }
    }

    #[test]
    fn wiping_clears_taken_bytes_and_keeps_pending_bytes() {
        let mut buffer = FrameBuffer::new(100);
        feed(&mut buffer, b"secret one\nsecret two, and more");
        assert!(buffer.next_line().unwrap().is_some());
        buffer.consume(b"secret two".len());
        buffer.wipe_taken();
        assert_eq!(buffer.pending(), b", and more");
        assert!(!buffer.bytes.windows(6).any(|bytes| bytes == b"secret"));
    }

    #[test]
    fn wiping_clears_stale_copies_of_moved_bytes() {
        let mut buffer = FrameBuffer::new(INITIAL_BUFFER_BYTES);
        let secret = b"secret one";
        feed(&mut buffer, &[&[b'x'; INITIAL_BUFFER_BYTES - 11][..], b"\n", secret].concat());
        assert!(buffer.next_line().unwrap().is_some());
        feed(&mut buffer, b"\nmore");
        assert_eq!(buffer.next_line(), Ok(Some(&secret[..])));
        buffer.wipe_taken();
        assert_eq!(buffer.pending(), b"more");
        assert!(!buffer.bytes.windows(6).any(|bytes| bytes == b"secret"));
    }

    #[test]
    fn the_buffer_grows_for_a_long_line_and_shrinks_afterwards() {
        let limit = 1024 * 1024;
        let mut buffer = FrameBuffer::new(limit);
        feed(&mut buffer, &vec![b'x'; limit]);
        assert!(buffer.capacity_bytes() <= limit + 2, "{}", buffer.capacity_bytes());
        feed(&mut buffer, b"\n");
        assert!(buffer.next_line().unwrap().is_some());
        buffer.shrink();
        assert_eq!(buffer.capacity_bytes(), INITIAL_BUFFER_BYTES);
    }

    #[test]
    fn an_unlimited_buffer_grows_by_doubling() {
        let mut buffer = FrameBuffer::new(usize::MAX);
        feed(&mut buffer, &[b'x'; 3 * INITIAL_BUFFER_BYTES]);
        assert_eq!(buffer.next_line(), Ok(None));
        assert_eq!(buffer.capacity_bytes(), 4 * INITIAL_BUFFER_BYTES);
    }

    #[test]
    fn the_buffer_shrinks_even_if_bytes_follow_a_long_line() {
        let mut buffer = FrameBuffer::new(1024 * 1024);
        feed(&mut buffer, &[&vec![b'x'; 1_000_000][..], b"\nthe next"].concat());
        assert!(buffer.next_line().unwrap().is_some());
        buffer.shrink();
        assert_eq!(buffer.capacity_bytes(), INITIAL_BUFFER_BYTES);
        feed(&mut buffer, b" line\n");
        assert_eq!(buffer.next_line(), Ok(Some(&b"the next line"[..])));
    }
}
